// What the tests of the gateway's script share: a gateway, people, and a page whose clock moves only when a test says so.
import { createHash } from "node:crypto";
import { after } from "node:test";
import { toMarker } from "cloakroom-client";
import puppeteer from "puppeteer-core";
import { signIn, startGateway } from "./gateway-rig.js";
import { ADDRESS_BAR_FEATURES, findProgram, serve, until } from "./rig.js";
import { installClock } from "./shop.js";

// Neither browser can resolve another name, so their background services reach nobody.
export const launches = {
  chromium: {
    browser: "chrome",
    args: [
      "--no-sandbox",
      "--no-proxy-server",
      `--disable-features=${ADDRESS_BAR_FEATURES.join()}`, // Puppeteer adds these to its own
      "--host-resolver-rules=MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    ],
  },
  "firefox-esr": {
    browser: "firefox",
    extraPrefsFirefox: { "network.dns.disabled": true, "network.proxy.type": 0, "network.trr.mode": 5 },
  },
};

/** A person is their marker in a template. */
export function person(id) {
  const marker = toMarker(id);
  return { id, marker, label: `Person ${id.slice(0, 4)}`, toString: () => marker };
}

let invented = 0;

/** Returns people who do not exist. */
export const invent = (count) =>
  Array.from({ length: count }, () => {
    const hex = createHash("md5").update(`${invented++}`).digest("hex");
    return person(hex.replace(/(.{8})(.{4}).(.{3}).(.{3})/, "$1-$2-4$3-8$4-"));
  });

export async function startSite() {
  const headers = {};
  const app = await serve({ after }, { "/away": "<!doctype html>away" }, headers);
  const origin = app.origin.replace("127.0.0.1", "app.shop.localhost");
  const gateway = await startGateway(
    { after },
    {
      applications: [{ id: "app", origins: [origin], redirect_uris: [`${origin}/callback`] }],
      readers: [
        { who: "signed-in", fields: ["display_name", "email"], budget: "500/24h", search: true },
        { who: { provider: "staff", group: "planners" }, fields: ["display_name"], budget: "20000/24h" },
      ],
    },
  );
  const access = `--addr ${gateway.node.operator} --token-file cloakroom-data/access.token`;
  await gateway.place.run(`principals create eraser --action erase --out cloakroom-data/eraser.token ${access}`);
  async function call(method, path, body, token = "app") {
    const response = await fetch(`http://${gateway.node.api}/v1/${path}`, {
      method,
      headers: {
        Authorization: `Bearer ${gateway.place.read(`cloakroom-data/${token}.token`).trim()}`,
        "Content-Type": "application/json",
      },
      body: JSON.stringify(body),
    });
    const answer = await response.text();
    if (!response.ok) throw new Error(answer);
    return answer && JSON.parse(answer);
  }
  const add = async (display_name, more) =>
    person((await call("POST", "subjects", { fields: { display_name, ...more } })).id);
  const tag = (more = "") => `<script src="${gateway.url}/cloakroom.js" ${more}></script>`;
  let readers = 0;

  /** Starts a browser with one tab. `prepare` runs in each page before its scripts. */
  async function startTab(program, prepare = installClock) {
    const options = { executablePath: findProgram(program), timeout: 120_000, ...launches[program] };
    const browser = await puppeteer.launch(options);
    const page = await browser.newPage(); // Firefox's first tab never has the focus
    page.setDefaultTimeout(60_000);
    await page.evaluateOnNewDocument(`(${prepare})(); (${installProbes})()`);
    return {
      browser,
      page,
      /** Signs in as somebody new, who has a whole budget. */
      async signInAnew(...groups) {
        const sub = `reader${++readers}`;
        gateway.provider.accounts[sub] = { name: `Reader ${readers}`, groups: ["employees", ...groups] };
        await browser.deleteCookie(...(await browser.cookies()));
        await signIn(page, gateway, sub, `${origin}/away`);
        return sub;
      },
      open(body, head = `<title>Shop</title>${tag()}`, policy = {}) {
        for (const name in headers) delete headers[name];
        Object.assign(headers, policy);
        app.routes["/"] = `<!doctype html><html lang="en">${head}<main>${body}</main>`;
        return page.goto(origin);
      },
      /** Waits until the elements show these texts. */
      shows: (want, selector = "main") =>
        until(() => page.evaluate(`[...document.querySelectorAll("${selector}")].map(shown)`), [want].flat()),
      gives: (expression, want) => until(() => page.evaluate(expression), want),
      pass: (seconds) => page.evaluate(`clock.pass(${seconds})`),
      sent: () => page.evaluate("sent"),
    };
  }
  return { app, origin, gateway, call, add, tag, startTab };
}

/** Runs in the page. `shown` is the text on screen, `sent` has the script's requests, and `faults` its errors. */
function installProbes() {
  const roots = new WeakMap();
  const { attachShadow } = Element.prototype;
  Element.prototype.attachShadow = function (init) {
    roots.set(this, attachShadow.call(this, init));
    return roots.get(this);
  };
  globalThis.plain = (text) => text.replace(/[\u200e\u200f\u2060-\u2063\u2068\u2069]/g, "");
  globalThis.shown = (node) => {
    const assigned = node.assignedNodes?.() ?? [];
    return node.data ?? [...(assigned.length ? assigned : (roots.get(node) ?? node).childNodes)].map(shown).join("");
  };
  globalThis.$ = (selector) => document.querySelector(selector);
  globalThis.inPicker = (selector) => [...roots.get($("cloak-picker")).querySelectorAll(selector)];
  globalThis.sent = [];
  const { fetch } = globalThis;
  globalThis.fetch = (url, init) => {
    sent.push({ path: new URL(url, location).pathname, ...JSON.parse(init.body ?? "{}") });
    return fetch(url, init);
  };
  globalThis.faults = [];
  addEventListener("error", (event) => faults.push(event.message));
  addEventListener("unhandledrejection", (event) => faults.push(`${event.reason}`));
  addEventListener("securitypolicyviolation", (event) => faults.push(event.violatedDirective));
}
