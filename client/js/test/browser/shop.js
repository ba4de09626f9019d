// What the tests of the elements share: people, grants, and pages whose clock moves only when a test says so.
import { after } from "node:test";
import { openPage, serve, shown, startBrowser, startCluster, until } from "./rig.js";

export async function startShop(options) {
  const [cluster, browser] = await Promise.all([
    startCluster({ after }, options),
    startBrowser({ after }, { ignoreDefaultArgs: ["--disable-back-forward-cache"] }),
  ]);
  // The tests of a file share one tab and one origin, because a new one takes longer than most of them.
  const page = await openPage({ after }, browser);
  await page.addInitScript(installClock);
  const headers = {};
  const app = await serve({ after }, {}, headers);
  const [node] = cluster.browserUrls;
  const script = `<script src="${node}/cloakroom.js" defer></script>`;
  const add = async (display_name, more) =>
    (await cluster.call("POST", "subjects", { fields: { display_name, ...more } })).id;
  const erase = (id) => cluster.call("DELETE", `subjects/${id}`);

  /** Begins with an empty page and an application without routes. `sent` has the page's requests to nodes. */
  async function visit(policy = "") {
    for (const path in app.routes) delete app.routes[path];
    app.routes["/"] = "<script>sessionStorage.clear()</script>";
    headers["Content-Security-Policy"] = "";
    await page.context().setOffline(false);
    await page.goto(app.origin);
    headers["Content-Security-Policy"] = policy;
    app.requests.length = 0;
    const sent = [];
    page.logged.length = 0;
    page.removeAllListeners("request").on("request", (request) => {
      if (request.url().includes("/v1/")) sent.push({ url: request.url(), ...request.postDataJSON() });
    });
    const mint = (ids, more) => {
      const signUp = !ids && { provisional: true };
      const request = { ids, fields: ["display_name"], origin: app.origin, ...signUp, ...more };
      return cluster.call("POST", "browser-grants", request);
    };
    return {
      app,
      page,
      sent,
      mint,
      shows: (...want) => until(() => shown(page), want),
      pass: (seconds) => page.evaluate(`clock.pass(${seconds})`),
      warnings: () => page.logged.filter((line) => line.startsWith("Cloakroom")),
      async expired(ids, more) {
        const minted = await mint(ids, { ...more, ttl: "1s" });
        await until(() => Date.now() > Date.parse(minted.expires) + 100);
        return minted;
      },
      open(body, head = script) {
        app.routes["/"] = `<!doctype html><html lang="en"><title>Shop</title>${head}<main>${body}</main>`;
        return page.goto(app.origin);
      },
    };
  }
  return { cluster, browser, node, script, add, erase, visit };
}

/** Runs in the page. It stops the date, and all timers of a second or more, so a slow machine causes no timeout. */
export function installClock() {
  const { fetch, setTimeout, clearTimeout } = globalThis;
  const timers = new Map();
  let [date, elapsed, lastId, pending] = [Date.now(), 0, 0, 0];
  Date.now = () => date;
  globalThis.setTimeout = (run, delay = 0) => {
    if (delay < 1000) return setTimeout(run, delay);
    timers.set(--lastId, { run, at: elapsed + delay });
    return lastId;
  };
  globalThis.clearTimeout = (id) => timers.delete(id) || clearTimeout(id);
  AbortSignal.timeout = (delay) => {
    const controller = new AbortController();
    globalThis.setTimeout(() => controller.abort(), delay);
    return controller.signal;
  };
  /** Keeps `clock.pass` waiting until the promise has settled. */
  function track(promise) {
    pending++;
    return promise.finally(() => pending--);
  }
  async function fetchWithBody(...args) {
    const response = await fetch(...args);
    const body = await response.clone().text();
    return Object.assign(response, { json: async () => JSON.parse(body) });
  }
  globalThis.fetch = (...args) => track(fetchWithBody(...args));
  // After a failed request, the elements ask for permissions before they report it. Another process answers that.
  const { query } = Permissions.prototype;
  Permissions.prototype.query = function (descriptor) {
    return track(query.call(this, descriptor));
  };
  async function idle() {
    for (let quiet = 0; quiet < 2; quiet = pending ? 0 : quiet + 1) await new Promise((next) => setTimeout(next));
  }
  globalThis.clock = {
    /** Changes the date, and runs no timer. */
    shift: (seconds) => (date += seconds * 1000),
    /** Runs the timers of the next seconds, also if a request is on its way. */
    jump(seconds) {
      elapsed += seconds * 1000;
      clock.shift(seconds);
      for (const [id, { run, at }] of [...timers]) if (at <= elapsed && timers.delete(id)) run();
    },
    /** Lets seconds pass, in which requests take no time. */
    async pass(seconds) {
      for (await idle(); seconds > 0; seconds--) {
        clock.jump(1);
        await idle();
      }
    },
  };
}

export const name = (id, more = "") => `<cloak-name pseudonym="${id}" ${more}>?</cloak-name>`;

export const under = ({ grant }, body, more = "") => `<div cloak-grant="${grant}" ${more}>${body}</div>`;

/** Starts a stand-in for a node, for the answers that real ones do not give on demand. */
export function fakeNode(t, answer) {
  const cors = ["Allow-Origin", "Allow-Methods", "Expose-Headers"].map((header) => [`Access-Control-${header}`, "*"]);
  const route = (request, response) => (request.method === "OPTIONS" ? "" : answer(request, response));
  return serve(t, new Proxy({}, { get: () => route }), {
    ...Object.fromEntries(cors),
    "Access-Control-Allow-Headers": "Authorization, Content-Type",
  });
}

/** Returns the role and name of everything that a screen reader finds. */
export async function accessibilityTree(page) {
  const session = await page.context().newCDPSession(page);
  const { nodes } = await session.send("Accessibility.getFullAXTree");
  return nodes
    .filter((node) => !node.ignored)
    .map(({ role, name, properties }) => {
      const invalid = properties.some(({ name, value }) => name === "invalid" && value.value === "true");
      return `${role.value}: ${name?.value}${invalid ? " (invalid)" : ""}`;
    });
}

/** Allows nothing inline, and no HTML from strings. */
export const strictPolicy = (node) =>
  `default-src 'none'; script-src ${node}; connect-src ${node}; require-trusted-types-for 'script'; trusted-types 'none'`;
