// Real nodes, an application's server and Chromium. `make clients` runs every *.test.js of this folder.
// Each function takes the test's context, or { after } from node:test, and stops what it started.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { chromium } from "playwright-core";

export const PROGRAM = process.env.CLOAKROOM_PROGRAM || "cloakroom";
const TIMEOUT = 60_000;

export function findProgram(name) {
  const path = process.env.PATH.split(delimiter)
    .map((folder) => join(folder, name))
    .find(existsSync);
  assert.ok(path, `the browser tests need ${name} on PATH`);
  return path;
}

// Chromium draws the pop-ups of its address bar as web pages, which costs a second for each new context.
export const ADDRESS_BAR_FEATURES = ["WebUIOmniboxPopup", "WebUIOmniboxAimPopup"];

// Chromium reads only the last --disable-features, so ours must repeat what Playwright turns off.
const PLAYWRIGHT_FEATURES = [
  "AimEnabled",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "PreconnectToSearch",
  "SuppressFullscreenFromUnfocusedView",
  "ThirdPartyStoragePartitioning",
];

/** Starts Chromium from PATH, and returns Playwright's Browser. */
export async function startBrowser(t, { args = [], ...options } = {}) {
  const disabled = [...PLAYWRIGHT_FEATURES, ...ADDRESS_BAR_FEATURES];
  // Playwright turns the sandbox off, which would need user namespaces and refuses root.
  const browser = await chromium.launch({
    executablePath: findProgram("chromium"),
    args: [`--disable-features=${disabled.join()}`, ...args],
    ...options,
  });
  t.after(() => browser.close());
  return browser;
}

/** Runs in a page. A test cannot see into closed shadow roots, so the page keeps them for `shown`. */
export function keepShadowRoots() {
  const roots = new WeakMap();
  const { attachShadow } = Element.prototype;
  Element.prototype.attachShadow = function (init) {
    roots.set(this, attachShadow.call(this, init));
    return roots.get(this);
  };
  globalThis.shownBy = (element) => roots.get(element)?.textContent || element.textContent;
}

/** Opens a page with storage of its own. `page.logged` collects warnings and errors. */
export async function openPage(t, browser, options) {
  const context = await browser.newContext(options);
  t.after(() => browser.isConnected() && context.close());
  context.setDefaultTimeout(TIMEOUT);
  await context.addInitScript(keepShadowRoots);
  const page = await context.newPage();
  page.logged = [];
  page.on("pageerror", (error) => page.logged.push(String(error)));
  page.on("console", (message) => {
    if (/warning|error/.test(message.type())) page.logged.push(message.text());
  });
  return page;
}

/** Returns what each <cloak-name> shows: its value, or its fallback. */
export function shown(page, selector = "cloak-name") {
  return page.evaluate((selector) => [...document.querySelectorAll(selector)].map(globalThis.shownBy), selector);
}

/** Waits until `get` returns `want`. */
export async function until(get, want = true) {
  const deadline = Date.now() + TIMEOUT;
  for (let pause = 10; ; pause = Math.min(pause * 1.25, 100)) {
    try {
      return assert.deepEqual(await get(), want);
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await setTimeout(pause);
  }
}

/** Runs `cloakroom dev` with browser listeners. `args` are further flags, and `output` has the lines it printed. */
export async function startCluster(t, { nodes = 1, args = [] } = {}) {
  const folder = mkdtempSync(join(tmpdir(), "dev-"));
  const control = `--control=${join(folder, "s")}`;
  const listen = ["--listen=127.0.0.1:0", "--browser-listen=127.0.0.1:0"];
  const child = spawn(PROGRAM, ["dev", "--watch-stdin", `--nodes=${nodes}`, control, ...listen, ...args]);
  const ended = once(child, "close");
  t.after(async () => {
    child.kill();
    await ended;
    rmSync(folder, { recursive: true });
  });
  const output = [];
  const complaint = text(child.stderr);
  createInterface(child.stdout).on("line", (line) => output.push(line));
  const printed = (word) => output.filter((line) => line.startsWith(`${word} `)).map((line) => line.split(" ")[1]);
  await until(() => child.exitCode !== null || (printed("token").length > 0 && printed("browser").length === nodes));
  if (child.exitCode !== null) assert.fail(await complaint);
  const [[address], [token]] = [printed("ready"), printed("token")];

  /** Calls the API of the first node, and returns the answer's JSON. */
  async function call(method, path, body) {
    const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
    const response = await fetch(`${address}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    const answer = await response.text();
    assert.ok(response.ok, answer);
    return answer && JSON.parse(answer);
  }
  const dev = (...args) => execFileSync(PROGRAM, ["dev", control, ...args]);
  return { address, token, browserUrls: printed("browser"), output, call, dev };
}

/**
 * Serves an application, and records its requests. `routes` maps a path to a text or to a function of
 * (request, response). A function that returns nothing answers by itself. An object is sent as JSON.
 */
export async function serve(t, routes = {}, headers = {}) {
  const requests = [];
  const server = createServer(async (request, response) => {
    const { pathname } = new URL(request.url, "http://localhost");
    if (pathname === "/favicon.ico") return response.writeHead(204).end();
    request.body = await text(request).catch(() => "");
    requests.push({ method: request.method, url: request.url, headers: request.headers, body: request.body });
    const route = routes[pathname];
    if (route === undefined) return response.writeHead(404).end();
    const type = pathname.endsWith(".js") ? "text/javascript" : "text/html";
    response.setHeaders(new Headers({ "Content-Type": `${type}; charset=utf-8`, ...headers }));
    const answer = typeof route === "function" ? await route(request, response) : route;
    if (answer !== undefined) response.end(typeof answer === "string" ? answer : JSON.stringify(answer));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { origin: `http://127.0.0.1:${server.address().port}`, routes, requests };
}

/** Returns the elements with the module for sealed fields, as a script that defines `Sealed`. */
export function bundleSealed() {
  const input = 'export * from "cloakroom-client/browser/sealed";';
  return execFileSync("esbuild", ["--bundle", "--minify", "--global-name=Sealed"], { input, encoding: "utf8" });
}
