// Tests the copy of a shop of examples in the current folder, against a node that is killed and started again.
// internal/test/hosts runs this file once for each shop, and sets SHOP, PORT and NODE_PORT.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { openPage, startBrowser, until } from "./rig.js";

const { SHOP, PORT, NODE_PORT } = process.env;
const ORIGIN = `http://127.0.0.1:${PORT}`;
const data = mkdtempSync(join(tmpdir(), "shop-"));

/** Starts a program, waits until it has printed `ready`, and returns a function that kills it. */
async function launch(ready, [program, ...args], env = {}) {
  const child = spawn(program, args, { env: { ...process.env, ...env } });
  const ended = once(child, "close");
  let output = "";
  const printed = new Promise((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk) => {
        output += chunk;
        if (ready.test(output)) resolve();
      });
    }
  });
  await Promise.race([printed, ended]);
  assert.match(output, ready);
  return () => {
    child.kill("SIGKILL");
    return ended;
  };
}

/** The shop reaches its node through a relay, so that the node can die before its answer to `lastRequest` arrives. */
const node = {
  port: 0,
  lastRequest: undefined,
  async start() {
    const folders = [`${data}/node`, `--share-file=${data}/share`, `--backup-to=${data}/backups`];
    const up = ["cloakroom", "up", ...folders, "--schema=schema.yaml", `--listen=127.0.0.1:${NODE_PORT}`];
    this.kill = await launch(/^ready /m, up);
    this.sockets = [];
    this.relay = createServer((socket) => this.forward(socket));
    await once(this.relay.listen(this.port, "127.0.0.1"), "listening");
    this.port = this.relay.address().port;
  },
  forward(socket) {
    const upstream = connect(NODE_PORT, "127.0.0.1");
    let isLast = false;
    socket.on("data", (chunk) => {
      isLast ||= this.lastRequest?.test(chunk);
      upstream.write(chunk);
    });
    upstream.on("data", (chunk) => (isLast ? this.stop() : socket.write(chunk)));
    socket.on("error", () => {}).on("close", () => upstream.destroy());
    upstream.on("error", () => {}).on("close", () => socket.destroy());
    this.sockets.push(socket);
  },
  stop() {
    this.lastRequest = undefined;
    this.relay.close();
    for (const socket of this.sockets) socket.destroy();
    return this.kill();
  },
};

let stopShop;
after(async () => {
  await Promise.all([stopShop?.(), node.relay && node.stop()]);
  rmSync(data, { recursive: true });
});
await node.start();
writeFileSync("with-node", '#!/bin/sh\nexec "$@"\n'); // the real one would stop the shop together with its node
stopShop = await launch(/The shop is at/, ["./start"], {
  SHOP_DATA: data,
  CLOAKROOM_ADDR: `http://127.0.0.1:${node.port}`,
  CLOAKROOM_TOKEN: readFileSync(`${data}/node/app.token`, "utf8").trim(),
});
const browser = await startBrowser({ after });

const input = (page, action, name) => page.locator(`form[action="${action}"] [name="${name}"]`);
const value = (page, action, name) => input(page, action, name).inputValue();
const text = (page) => page.locator("main").innerText();
const names = (page) => page.locator("#customers li").allInnerTexts();

/** Types into a form, sends it, and waits for the next page. */
async function send(page, action, values = {}) {
  if (action === "/delete") await page.locator("details").evaluate((details) => details.setAttribute("open", ""));
  for (const [name, typed] of Object.entries(values)) await input(page, action, name).fill(typed);
  const control = action === "/search" ? input(page, action, "q") : page.locator(`form[action="${action}"] button`);
  await Promise.all([page.waitForEvent("load"), control.press("Enter")]);
}

const account = (name) => ({ display_name: name, email: `${name.toLowerCase()}@example.org`, password: " secret " });

/** Opens the shop in a new tab of the page's browser. */
async function newTab(page) {
  const tab = await page.context().newPage();
  await tab.goto(ORIGIN);
  return tab;
}

async function guest(t) {
  const page = await openPage(t, browser);
  await page.goto(ORIGIN);
  return page;
}

async function customer(t, name) {
  const page = await guest(t);
  await send(page, "/sign-up", account(name));
  assert.equal(await value(page, "/edit", "display_name"), name);
  return page;
}

test("forms trim spaces and refuse a blank name, and a search keeps its text", async (t) => {
  const page = await guest(t);
  await send(page, "/sign-up", { ...account("Ada"), display_name: "  " });
  assert.match(await text(page), /Please check “Name”|is required/);
  await send(page, "/sign-up", { display_name: " Ada ", email: " ada@example.org ", password: " secret " });
  assert.equal(await value(page, "/edit", "display_name"), "Ada");
  await send(page, "/edit", { display_name: "  " });
  assert.match(await text(page), /Please check “Name”|is required/);

  await send(page, "/log-out");
  await send(page, "/log-in", { email: "ada@example.org", password: "secret" });
  assert.match(await text(page), /Wrong address or password/);
  await send(page, "/log-in", { email: " ada@example.org ", password: " secret " });
  for (const [q, want] of [
    [" ada ", /^Ada$/m],
    ['"><b>zz', /Nobody was found/],
    ["a", /Please type more letters/],
  ]) {
    await send(page, "/search", { q });
    assert.match(await text(page), want);
    assert.equal(await value(page, "/search", "q"), q.trim());
    assert.equal(page.url(), `${ORIGIN}/search`);
  }
});

test("the forms of an old tab do not act on the next customer", async (t) => {
  const page = await customer(t, "Bo");
  const tabs = { "/edit": await newTab(page), "/delete": await newTab(page) };
  await send(page, "/log-out");
  await send(page, "/sign-up", account("Cy"));
  await input(tabs["/edit"], "/edit", "display_name").fill("Bob");
  for (const [action, tab] of Object.entries(tabs)) {
    await send(tab, action);
    assert.match(await text(tab), /somebody else is logged in|This form has expired/);
    assert.equal(await tab.locator("main form").count(), 0);
  }
  await page.reload();
  assert.equal(await value(page, "/edit", "display_name"), "Cy");
  assert.deepEqual((await names(page)).slice(0, 2), ["Cy", "Bo"]);
});

test("a deletion is confirmed, also after a double click", async (t) => {
  const page = await customer(t, "Di");
  const tab = await newTab(page);
  // The browser drops the answers to all clicks but the last. Here, two arrive at once, and one after them.
  const answers = await page.locator('form[action="/delete"]').evaluate((form) => {
    const click = () => fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)) });
    return Promise.all([click(), click()].map(async (answer) => (await answer).text()));
  });
  await send(tab, "/delete");
  for (const answer of [...answers, await text(tab)]) assert.match(answer, /You have deleted your account/);
  await page.reload();
  await send(page, "/log-in", { email: "di@example.org", password: " secret " });
  assert.match(await text(page), /Wrong address or password/);
});

test("while the node is down, forms keep what was typed, pages show labels, and customers can log out", async (t) => {
  const page = await customer(t, "Eve");
  const other = await newTab(page);
  const leaving = await customer(t, "Flo");
  const newcomer = await guest(t);
  await node.stop();

  await send(page, "/edit", { display_name: "Eve Lund" });
  assert.match(await text(page), /Nothing was saved/);
  assert.equal(await value(page, "/edit", "display_name"), "Eve Lund");
  await send(other, "/search", { q: "flo" });
  assert.match(await text(other), /Please try again/);
  assert.equal(await value(other, "/search", "q"), "flo");
  await send(newcomer, "/log-in", { email: "eve@example.org", password: " secret " });
  assert.equal(await value(newcomer, "/log-in", "email"), "eve@example.org");
  await send(newcomer, "/sign-up", account("Gus"));
  assert.match(await text(newcomer), /Nothing was saved/);

  await leaving.reload();
  assert.match((await names(leaving)).join(), /^(Customer \w{4},?)+$/);
  assert.equal(await input(leaving, "/edit", "display_name").count(), 0);
  await send(leaving, "/delete");
  assert.match(await text(leaving), /Nothing was deleted/);
  await send(leaving, "/log-out");
  assert.match(await text(leaving), /Returning customer/);

  await node.start();
  await until(async () => (await other.goto(ORIGIN)).status(), 200);
  await send(page, "/edit");
  await send(newcomer, "/sign-up", { password: "secret" });
  assert.equal(await value(newcomer, "/edit", "email"), "gus@example.org");
  assert.deepEqual((await names(newcomer)).slice(0, 3), ["Gus", "Flo", "Eve Lund"]);
});

test("a form does not say that nothing was saved if the node dies before it answers", async (t) => {
  const page = await customer(t, "Hal");
  node.lastRequest = /^PATCH /;
  await send(page, "/edit", { display_name: "Hal Berg" });
  assert.doesNotMatch(await text(page), /Nothing was saved/);
  // Django has committed the write to its database, so it has no doubt.
  if (SHOP !== "django") {
    assert.match(await text(page), /We cannot tell/);
    assert.equal(await value(page, "/edit", "display_name"), "Hal Berg");
  }
  assert.equal(node.relay.listening, false);
  await node.kill();
  await node.start();
  await until(async () => (await page.goto(ORIGIN)).status(), 200);
  assert.equal(await value(page, "/edit", "display_name"), "Hal Berg");
});
