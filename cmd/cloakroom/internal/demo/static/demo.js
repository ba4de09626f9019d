// Sends the page's forms, and puts the answers in place. It never touches a name.

const code = () => new URLSearchParams(location.hash.slice(1)).get("code") ?? "";
const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const [search, signUp] = /** @type {HTMLFormElement[]} */ ([byId("search"), byId("sign-up")]);

/**
 * Returns the text of the answer, or throws the server's sentence.
 * @param {string} path
 * @param {Record<string, unknown>} [fields] Of a POST.
 */
async function send(path, fields) {
  const body = new URLSearchParams(/** @type {Record<string, string>} */ (fields));
  const response = await fetch(path, fields && { method: "POST", body });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

/**
 * Gives elements of the page the content and attributes that their ids have in the answer.
 * @param {string} html
 */
function update(html) {
  const focused = document.activeElement?.id;
  for (const fresh of new DOMParser().parseFromString(html, "text/html").querySelectorAll("body > [id]")) {
    const old = byId(fresh.id);
    if (old.innerHTML !== fresh.innerHTML) old.replaceChildren(...fresh.childNodes);
    for (const { name, value } of fresh.attributes) old.setAttribute(name, value);
  }
  if (focused && document.activeElement === document.body) byId(focused)?.focus({ preventScroll: true });
}

/**
 * Runs work, and shows its failure in the element with this id.
 * @param {string} id
 * @param {() => Promise<unknown>} work
 */
async function attempt(id, work) {
  byId(id).textContent = await work().then(
    () => "",
    (error) => (error instanceof TypeError ? "The shop does not answer. Is cloakroom dev running?" : error.message),
  );
}

let latest = 0;
function loadOrders() {
  const mine = ++latest;
  return attempt("orders-error", async () => {
    const html = await send("/demo/orders", Object.fromEntries(new FormData(search)));
    if (mine === latest) update(html);
  });
}

const loadNodes = async () => update(await send("/demo/nodes"));

// A grant to write needs the code, so the script asks for the first one and for each renewal.
const mintSignUp = async () => JSON.parse(await send("/demo/sign-up/grant", { code: code() }));
/** @type {any} */ (globalThis).Cloakroom.configure({ renew: mintSignUp });

async function beginSignUp() {
  const element = signUp?.closest("cloak-form");
  if (!element) return; // the schema lacks the fields
  const { grant, id, expires } = await mintSignUp();
  element.setAttribute("cloak-grant", grant);
  element.setAttribute("cloak-expires", expires);
  element.setAttribute("pseudonym", id);
  element.querySelector("button")?.removeAttribute("disabled");
}

/** @type {Record<string, (post: () => Promise<void>) => Promise<void>>} */
const actions = {
  "/demo/orders": loadOrders,
  "/demo/sign-up": (post) =>
    attempt("sign-up-error", async () => {
      await post();
      signUp.reset();
      search.reset();
      await Promise.all([loadOrders(), beginSignUp()]);
    }),
  "/demo/erase": async (post) => {
    await attempt("erase-error", post);
    await loadOrders();
    // The visitor should see the name go, so the page scrolls only to an error.
    byId("receipt").focus({ preventScroll: !byId("erase-error").textContent });
  },
  "/demo/nodes": (post) =>
    attempt("nodes-error", async () => {
      // The request may break off if it goes to the port of that node.
      await post().catch((error) => error instanceof TypeError || Promise.reject(error));
      await loadNodes();
      await loadOrders(); // with a new grant, so the living nodes must answer
    }),
};

document.addEventListener("submit", (event) => {
  event.preventDefault();
  if (event.submitter?.ariaDisabled === "true") return;
  const form = /** @type {HTMLFormElement} */ (event.target);
  const path = new URL(form.action).pathname;
  const fields = { ...Object.fromEntries(new FormData(form, event.submitter)), code: code() };
  actions[path](async () => update(await send(path, fields)));
});

let typing = 0;
search.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(loadOrders, 150);
});

addEventListener("hashchange", () => attempt("sign-up-error", beginSignUp));
attempt("sign-up-error", beginSignUp);
// `cloakroom dev kill` changes the nodes too.
setInterval(() => document.hidden || loadNodes().catch(() => {}), 1000);
