// Sends the page's forms, and puts the answers in place. It never touches a name.
"use strict";

const code = () => new URLSearchParams(location.hash.slice(1)).get("code") ?? "";
const byId = (/** @type {string} */ id) => document.getElementById(id);

/** Returns the text of the answer, or throws the server's sentence. @param {string} path @param {Iterable<[string, string]>} [fields] */
async function send(path, fields) {
  const response = await fetch(path, fields && { method: "POST", body: new URLSearchParams([...fields]) });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

/** Gives each element of the page the content and attributes that its id has in html. @param {string} html */
function update(html) {
  const focused = document.activeElement?.id;
  for (const fresh of new DOMParser().parseFromString(html, "text/html").querySelectorAll("body > [id]")) {
    const old = byId(fresh.id);
    if (old.innerHTML !== fresh.innerHTML) old.replaceChildren(...fresh.childNodes);
    for (const { name, value } of fresh.attributes) old.setAttribute(name, value);
  }
  if (focused && document.activeElement === document.body) byId(focused)?.focus({ preventScroll: true });
}

/** Runs work, and shows its failure in the element with this id. @param {string} id @param {() => Promise<unknown>} work */
async function attempt(id, work) {
  try {
    await work();
    byId(id).textContent = "";
  } catch (error) {
    byId(id).textContent = error instanceof TypeError ? "The shop does not answer. Is cloakroom dev running?" : error.message;
  }
}

let latest = 0;
function loadOrders() {
  const mine = ++latest;
  return attempt("orders-error", async () => {
    const html = await send("/demo/orders", new FormData(byId("search")));
    if (mine === latest) update(html);
  });
}

const loadNodes = async () => update(await send("/demo/nodes"));

// A grant to write needs the code, so the page asks for it, and for each renewal.
const mintSignUp = async () => JSON.parse(await send("/demo/sign-up/grant", [["code", code()]]));
Cloakroom.configure({ renew: mintSignUp });

async function beginSignUp() {
  const form = byId("sign-up");
  if (!form) return;
  const { grant, id, expires } = await mintSignUp();
  form.parentElement.setAttribute("cloak-grant", grant);
  form.parentElement.setAttribute("cloak-expires", expires);
  form.parentElement.setAttribute("pseudonym", id);
  form.querySelector("button").disabled = false;
}

/** @type {Record<string, (post: () => Promise<void>) => Promise<void>>} */
const actions = {
  "/demo/orders": loadOrders,
  "/demo/sign-up": (post) =>
    attempt("sign-up-error", async () => {
      await post();
      byId("sign-up").reset();
      byId("search").reset();
      await Promise.all([loadOrders(), beginSignUp()]);
    }),
  "/demo/erase": async (post) => {
    await attempt("erase-error", post);
    await loadOrders();
    byId("receipt").focus();
  },
  "/demo/nodes": (post) =>
    attempt("nodes-error", async () => {
      // The request breaks off if it goes to the node that dies.
      await post().catch((error) => (error instanceof TypeError ? loadNodes() : Promise.reject(error)));
      await loadOrders(); // with a new grant, so the living nodes must answer
      await loadNodes();
    }),
};

document.addEventListener("submit", (event) => {
  event.preventDefault();
  if (event.submitter?.ariaDisabled === "true") return;
  const path = event.target.getAttribute("action");
  const fields = [...new FormData(event.target, event.submitter), ["code", code()]];
  actions[path](async () => update(await send(path, fields)));
});

let typing = 0;
byId("search").addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(loadOrders, 150);
});

addEventListener("hashchange", () => attempt("sign-up-error", beginSignUp));
attempt("sign-up-error", beginSignUp);
// `cloakroom dev kill` changes the nodes too.
setInterval(() => document.hidden || loadNodes().catch(() => {}), 1000);
