// Visits the shop of docs/use/browser.md, which internal/test/hosts has set up from the page's blocks.
import assert from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { openPage, shown, startBrowser, until } from "../browser/rig.js";
import { db } from "./people.js";

const SHOP = "https://shop.example";
const NAMES = ["Grace Hopper", "<b>Zoë</b> Müllerbach", "Ada Lovelace"];
const { SHOP_ADDR, PROXY_ADDR, NODE_PID } = process.env;

const key = new X509Certificate(readFileSync("fullchain.pem")).publicKey.export({ type: "spki", format: "der" });
const args = [
  "--no-proxy-server",
  `--host-resolver-rules=MAP shop.example ${SHOP_ADDR}, MAP names.shop.example ${PROXY_ADDR}, MAP * ~NOTFOUND`,
  `--ignore-certificate-errors-spki-list=${createHash("sha256").update(key).digest("base64")}`,
];
const browser = await startBrowser({ after }, { args });

async function visit(t, path) {
  const page = await openPage(t, browser);
  const response = await page.goto(SHOP + path);
  assert.equal(response.headers()["cache-control"], "no-store");
  return page;
}

/** Makes the elements renew every grant of the page before they use it again. */
function expireGrants(page) {
  return page.evaluate(() => {
    for (const scope of document.querySelectorAll("[cloak-grant]")) scope.setAttribute("cloak-expires", "2000-01-01");
    Cloakroom.refresh();
  });
}

function post(page, path, form) {
  const send = async ([path, form]) => (await fetch(path, { method: "POST", body: new URLSearchParams(form) })).status;
  return page.evaluate(send, [path, form]);
}

async function submit(page, values) {
  for (const [label, value] of Object.entries(values)) await page.getByLabel(label).fill(value);
  await page.getByRole("button").click();
}

const profile = (page) => page.locator("[cloak-field]").evaluateAll((inputs) => inputs.map(({ value }) => value));

test("both lists show the names, and a renewal covers the same rows", async (t) => {
  const page = await visit(t, "/staff-login");
  await until(() => shown(page), NAMES);
  await page.goto(`${SHOP}/react`);
  await until(() => shown(page), NAMES);
  assert.deepEqual(page.logged, []);

  await page.goto(`${SHOP}/orders`);
  await db.query("INSERT INTO orders (user_id, total) SELECT 1, 1 FROM generate_series(1, 50)");
  const [renewal] = await Promise.all([page.waitForResponse(/orders\/grant/), expireGrants(page)]);
  const { grant, ids } = await renewal.json();
  assert.equal(ids.length, NAMES.length);
  await page.waitForResponse((r) => r.ok() && r.request().headers().authorization === `Bearer ${grant}`);
  assert.deepEqual(await shown(page), NAMES);
  await db.query("DELETE FROM orders WHERE total = 1");
});

test("a visitor signs up and changes their profile, under renewed grants", async (t) => {
  const page = await visit(t, "/sign-up");
  await expireGrants(page);
  await submit(page, { Name: "Hedy Kiesler", "E-mail": "ada@people.example", Password: "frequency-hopping" });
  await page.getByText("could not be saved").waitFor();
  await submit(page, { "E-mail": "hedy@people.example" });
  await page.waitForURL(`${SHOP}/profile`);
  await until(() => profile(page), ["Hedy Kiesler", "hedy@people.example"]);

  await Promise.all([page.waitForResponse((r) => r.ok() && r.url().endsWith("/profile/read")), expireGrants(page)]);
  await Promise.all([page.waitForEvent("load"), submit(page, { Name: "Hedy Lamarr" })]);
  await until(() => profile(page), ["Hedy Lamarr", "hedy@people.example"]);
  assert.equal(await post(page, "/orders/grant"), 403);
});

test("a visitor can claim neither somebody else nor a person who was never stored", async (t) => {
  const page = await visit(t, "/sign-up");
  const [other] = (await db.query("SELECT pseudonym FROM users")).rows;
  const own = await page.getAttribute("cloak-form", "pseudonym");
  assert.equal(await post(page, "/sign-up", { pseudonym: other.pseudonym, password: "long enough" }), 403);
  assert.equal(await post(page, "/sign-up", { pseudonym: own, password: "long enough" }), 400);
  assert.equal(await post(page, "/profile/write"), 403);
});

test("neither a refusal nor a lost form blocks the address, and the claim ends the grant", async (t) => {
  const page = await visit(t, "/sign-up");
  const joan = { Name: "Joan Clarke", "E-mail": "joan@people.example" };
  await submit(page, { ...joan, Password: "short" });
  await page.getByText("needs 8 characters").waitFor();
  await page.goto(`${SHOP}/sign-up`);
  const lost = await page.getAttribute("cloak-form", "pseudonym");
  await page.route(`${SHOP}/sign-up`, (route) => route.fulfill({ status: 502, body: "Bad gateway" }), { times: 1 });
  await submit(page, { ...joan, Password: "long enough" });
  await page.getByText("Bad gateway").waitFor();
  await page.goto(`${SHOP}/sign-up`);
  const pseudonym = await page.getAttribute("cloak-form", "pseudonym");
  const written = page.waitForRequest((r) => r.method() === "PATCH");
  await submit(page, { ...joan, Password: "long enough" });
  await page.waitForURL(`${SHOP}/profile`);
  const write = await written;
  const again = async ([url, { authorization }]) => {
    const headers = { authorization, "Content-Type": "application/json" };
    return (await fetch(url, { method: "PATCH", headers, body: '{"fields":{"display_name":"Mallory"}}' })).status;
  };
  assert.equal(await page.evaluate(again, [write.url(), write.headers()]), 409);
  assert.equal(await post(page, "/sign-up", { pseudonym: lost, password: "long enough" }), 409);
  assert.equal(await post(page, "/sign-up", { pseudonym, password: "short" }), 400);
  assert.equal(await post(page, "/sign-up", { pseudonym, password: "long enough" }), 200);
  await page.reload();
  await until(() => profile(page), Object.values(joan));
});

test("the proxy leaves a dead node", async (t) => {
  process.kill(Number(NODE_PID), "SIGKILL");
  for (let i = 0; i < 3; i++) {
    const page = await visit(t, "/staff-login");
    // The first page may have labels, if the mint needs the dead node.
    await until(async () => (await page.getAttribute("ul", "cloak-grant")) !== "" || !(await page.reload()));
    await until(() => shown(page), NAMES);
  }
});

test("the shop's server has received no name and no address", () => {
  const received = readFileSync("received", "utf8");
  for (const other of ["frequency-hopping", "9.99", '"grant":"ckg1_']) assert.ok(received.includes(other), other);
  assert.doesNotMatch(received, /Hopper|llerbach|Lovelace|Kiesler|Lamarr|people\.example/);
});
