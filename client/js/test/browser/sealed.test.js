import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Sealer } from "cloakroom-client/sealed";
import { keyPair } from "../fakes.js";
import { bundleSealed, until } from "./rig.js";
import { name, startShop, strictPolicy, under } from "./shop.js";

const { cluster, node, script, visit } = await startShop({ args: ["--schema=test/protected.yaml"] });
const { publicKey, privateKey } = keyPair();
const fields = { diagnosis: { readers: [publicKey] } };
const sealer = new Sealer({ fields, keys: [privateKey] });
const bundle = bundleSealed();
const ownScript = '<script src="/sealed.js" defer></script>';
const WRITE = { write: true, fields: ["display_name", "diagnosis"] };
const READ = { fields: ["display_name", "diagnosis"] };
const diagnosis = (id) => name(id, 'field="diagnosis" cloak-sealed');

/** Opens a page under the strict policy. `errors` returns its error events. */
async function start() {
  const shop = await visit(strictPolicy(`'self' ${node}`));
  Object.assign(shop.app.routes, { "/sealed.js": bundle, "/done": "done" });
  const { page } = shop;
  return {
    ...shop,
    async open(body, head = ownScript) {
      await shop.open(`<div cloak-nodes="${node}">${body}</div>`, head);
      await page.evaluate(() => {
        globalThis.errors = [];
        addEventListener("cloak-error", ({ detail }) => errors.push(detail));
      });
    },
    errors: () => page.evaluate("errors"),
    configure: (options) => page.evaluate((options) => Sealed.configureSealed(options), options),
    submitted: () => shop.app.requests.find(({ url }) => url === "/done")?.body,
    async submit(value) {
      await page.fill("[cloak-sealed]", value);
      await page.click("button");
    },
  };
}

const form = ({ grant, id }, more = "") => `<cloak-form cloak-grant="${grant}" pseudonym="${id}" ${more}>
  <form method="post" action="/done"><input cloak-field="display_name" value="Ada">
  <input cloak-field="diagnosis" cloak-sealed><button>Save</button></form></cloak-form>`;

async function add(value, context) {
  const id = randomUUID();
  const sealed = await sealer.seal("diagnosis", value, context ?? id);
  await cluster.call("PUT", `subjects/${id}`, { fields: { display_name: "Ada", diagnosis: sealed } });
  return id;
}

const stored = async (id) => (await cluster.call("GET", `subjects/${id}`)).fields.diagnosis;

test("a form seals, and after a renewal it seals for the new pseudonym", async () => {
  const shop = await start();
  const renewed = await shop.mint(undefined, WRITE);
  shop.app.routes["/renew"] = renewed;
  await shop.open(form(await shop.expired(undefined, WRITE), 'cloak-renew="/renew"'));
  await shop.configure({ fields });
  await shop.submit("asthma");
  await shop.page.waitForURL("**/done");
  assert.equal(shop.submitted(), `pseudonym=${renewed.id}`);
  assert.equal(await sealer.open("diagnosis", await stored(renewed.id), renewed.id), "asthma");
  assert.doesNotMatch(JSON.stringify([shop.sent, shop.app.requests]), /asthma/);
  assert.doesNotMatch(shop.page.logged.join(), /Content.Security|Trusted/);
});

for (const [what, code, head, prepare] of [
  ["a node's script", "no-keys", script, (shop) => shop.page.evaluate("Cloakroom.configure({sealed: ['diagnosis']})")],
  ["a module that is not configured", "no-keys", ownScript, () => {}],
  [
    "a module for other fields",
    "no-keys",
    ownScript,
    (shop) => shop.configure({ fields: { notes: fields.diagnosis } }),
  ],
  ["a module without readers", "cannot-seal", ownScript, (shop) => shop.configure({ fields: { diagnosis: {} } })],
  [
    "a module after a node's script",
    "no-keys",
    script + ownScript,
    (shop) => assert.rejects(shop.configure({ fields }), /another script/),
  ],
]) {
  test(`${what} sends nothing`, async () => {
    const shop = await start();
    await shop.open(form(await shop.mint(undefined, WRITE)), head);
    await prepare(shop);
    await shop.submit("asthma");
    await until(async () => (await shop.errors()).map((error) => error.code), [code]);
    assert.deepEqual([shop.sent, shop.submitted()], [[], undefined]);
  });
}

test("the example of elements.md seals and opens", async () => {
  const [, section] = readFileSync(`${process.env.REPOSITORY}/docs/use/elements.md`, "utf8").split("## Sealed fields");
  const block = (language) => section.split(`\`\`\`${language}\n`)[1].split("```")[0];
  const shop = await start();
  const input = block("js").replace("https://names.shop.example", node).replace("PUBLIC KEY IN PEM", publicKey);
  shop.app.routes["/app.js"] = execFileSync("esbuild", ["--bundle"], { input, encoding: "utf8" });
  const { grant, id } = await shop.mint(undefined, WRITE);
  const read = await shop.mint([id], READ);
  const html = block("html").replaceAll("ID", id).replace("WRITE GRANT", grant).replace("READ GRANT", read.grant);
  await shop.open(html.replace("<form ", '<form action="/done" '), "");
  await shop.submit("asthma");
  await shop.page.waitForURL("**/done");
  await shop.open(html, "");
  await shop.page.setInputFiles("#key", {
    name: "doctor.key",
    mimeType: "text/plain",
    buffer: Buffer.from(privateKey),
  });
  await shop.shows("asthma");
});

test("a value that is too large marks its input", async () => {
  const shop = await start();
  await shop.open(form(await shop.mint(undefined, WRITE)));
  await shop.configure({ fields });
  await shop.submit("x".repeat(2000));
  await until(() => shop.page.$eval("[cloak-sealed]", (input) => /long/.test(input.validationMessage)));
});

test("names open with a key that cannot be exported, and a bad value keeps its fallback", async () => {
  const shop = await start();
  const good = await add("asthma");
  const [copied, login] = [await add("gout", good), await add("flu", "patient-7")];
  const body = diagnosis(good) + diagnosis(copied) + name(copied) + diagnosis(login);
  await shop.open(under(await shop.mint([good, copied, login], READ), body));
  await shop.shows("?", "?", "Ada", "?");
  await shop.page.evaluate(
    async ([der, login]) => {
      const key = await crypto.subtle.importKey("pkcs8", new Uint8Array(der), "X25519", false, ["deriveBits"]);
      const context = (id) => (id === login ? "patient-7" : undefined);
      errors.length = 0;
      Sealed.configureSealed({ fields: { diagnosis: {} }, keys: [key], context });
    },
    [[...Buffer.from(privateKey.split("\n")[1], "base64")], login],
  );
  await shop.shows("asthma", "?", "Ada", "flu");
  const [{ code, pseudonym, message }, ...others] = await shop.errors();
  assert.deepEqual([code, pseudonym, others], ["cannot-open", copied, []]);
  assert.match(message, /^diagnosis .*another person/);

  await shop.configure({ fields }); // as after a logout
  await until(async () => /no private key/.test((await shop.errors()).at(-1).message));
  await shop.shows("?", "?", "Ada", "?");
});

test("a node's script shows no ciphertext", async () => {
  const shop = await start();
  const id = await add("asthma");
  await shop.open(under(await shop.mint([id], READ), name(id) + diagnosis(id)), script);
  await shop.shows("Ada", "?");
  assert.deepEqual(shop.warnings(), ["Cloakroom: diagnosis needs configureSealed"]);
});

test("a form is prefilled with the opened value, and an emptied one is erased", async () => {
  const shop = await start();
  const id = await add("asthma");
  await shop.open(under(await shop.mint([id], READ), form(await shop.mint([id], WRITE), "prefill")));
  await shop.configure({ fields, keys: [privateKey] });
  await until(() => shop.page.inputValue("[cloak-sealed]"), "asthma");
  await shop.submit("");
  await shop.page.waitForURL("**/done");
  assert.equal(await stored(id), undefined);
});

test("the elements of a grant never ask for more slow values than it was minted for", async () => {
  const shop = await start();
  const ids = [];
  while (ids.length < 17) ids.push((await cluster.call("POST", "subjects", { fields: { passport: "C01" } })).id);
  const mint = (ids) => shop.mint(ids, { fields: ["passport"] });
  await assert.rejects(mint(ids), /at most 16/);
  const list = async (ids) =>
    under(await mint(ids), [...ids, ...ids].map((id) => name(id, 'field="passport"')).join(""));
  await shop.open((await list(ids.slice(0, 16))) + (await list(ids.slice(16))), script);
  await shop.shows(...Array(34).fill("C01"));
});
