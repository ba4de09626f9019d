// Runs against real nodes, which TestClients in internal/test/hosts starts. The last test kills the first node.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { env } from "node:process";
import { test } from "node:test";
import { label } from "cloakroom-client";
import undici from "undici";
import { connect, ID, until } from "./fakes.js";

const addresses = env.CLOAKROOM_ADDR.split(",");
const ca = readFileSync(env.CLOAKROOM_CACERT);
const real = (t, options) =>
  connect(t, [], { addresses, ca, token: env.CLOAKROOM_TOKEN, attemptTimeout: undefined, retries: 100, ...options });

const untilCached = (client, id) =>
  until(async () => {
    const { hits } = client.cacheStats();
    await client.name(id);
    return client.cacheStats().hits > hits;
  });

test("a person is stored, changed, tied to a login and erased", async (t) => {
  const client = real(t);
  const source = { issuer: "https://login.example.org", subject: randomUUID() };
  const { id, version } = await client.deposit({ display_name: "Ada", email: "ada@example.org" }, { ttl: "1h" });
  const { index } = await client.update(id, { display_name: "Zoë 李", email: null }, { version });
  await assert.rejects(client.update(id, { display_name: "Late" }, { version }), { status: 412 });
  await assert.rejects(client.deposit({ birth_date: "soon" }), ({ faults }) => faults[0].field === "birth_date");
  await assert.rejects(client.deposit({ birth_date: "soon" }), /schema: birth_date is not a date/);
  const signUp = { origin: "https://shop.example", provisional: true };
  await assert.rejects(client.mintDeposit(["displayname"], signUp), /schema: displayname /);
  await until(async () => (await client.name(id, { form: "masked", after: index })) === "Z***");

  assert.equal(await client.lookUp(source), undefined);
  await client.tieSource(id, source);
  await until(async () => (await client.lookUp(source))?.id === id);
  const login = await client.findOrCreate(source, { display_name: "Ada" });
  assert.deepEqual([login.id, login.created], [id, false]);
  assert.deepEqual((await client.get(id, { linearizable: true })).fields, { display_name: "Zoë 李" });

  assert.equal((await client.erase(id)).receipt.id, id);
  assert.equal(await client.get(id), undefined);
});

test("a taken value is refused, and every page of a search comes", async (t) => {
  const client = real(t);
  const names = ["Anna Straße", "Bo STRASSE", "Çelik Strasse"];
  const ids = [];
  for (const display_name of names) ids.push((await client.deposit({ display_name, email: "two@example.org" })).id);
  await client.update(ids[0], { phone: "+493012345" });
  await assert.rejects(client.deposit({ phone: "+493012345" }), { code: "value-taken", status: 409 });
  await assert.rejects(client.findByEmail("two@example.org", { purpose: "contact" }), { code: "ambiguous" });
  assert.equal(await client.findByEmail("nobody@example.org", { purpose: "contact" }), undefined);

  const hits = [];
  const query = { contains: "strasse", limit: 1, linearizable: true };
  for await (const page of client.searchPages("display_name", query)) hits.push(...page.ids);
  const sorted = await client.arrange([...hits, ID], "display_name", { order: "ascending", linearizable: true });
  assert.deepEqual(sorted, { ids, missing: [ID], unavailable: [], invalid: [] });

  const listed = [];
  const order = { order: "descending", orderBy: ["email", "display_name"], locale: "sv" };
  for await (const page of client.searchPages("display_name", { ...query, ...order })) listed.unshift(...page.ids);
  assert.deepEqual(listed, ids);
});

for (const [kind, options] of Object.entries({ "node:http": {}, undici: { undici } })) {
  test(`odd ids take no name off a page with ${kind}`, async (t) => {
    const client = real(t, options);
    const { id, index } = await client.deposit({ display_name: "Ada" });
    const invalid = [null, 4711, "", "01890a5d-ac96-774b-bcce-b302099a8057"];
    let result;
    await until(async () => {
      result = await client.resolve([id.toUpperCase(), ID, ID, ...invalid], ["display_name"], { after: index });
      return !result.unavailable.length;
    });
    const subjects = new Map([[id.toUpperCase(), { display_name: "Ada" }]]);
    assert.deepEqual(result, { subjects, missing: [ID], unavailable: [], invalid });
    assert.equal((await client.names([])).size, 0);
  });
}

test("each actor has a budget of their own", async (t) => {
  const client = real(t, { token: async () => env.WARD_TOKEN, partialBudget: true });
  await assert.rejects(client.deposit({ display_name: "Ada" }), { code: "denied" });
  const [zoe, li] = [client.as("Zoë"), client.as("李")];
  const [ada, bo] = await Promise.all(["Ada", "Bo"].map((display_name) => zoe.deposit({ display_name })));
  assert.deepEqual(await Promise.all([zoe.name(ada.id), li.name(bo.id)]), ["Ada", "Bo"]);
  const { subjects, overBudget } = await zoe.resolve([ada.id, bo.id], ["display_name"]);
  assert.deepEqual([[...subjects.keys()], overBudget], [[ada.id], [bo.id]]);
});

test("a node's certificate is refused without its CA", async (t) => {
  await assert.rejects(real(t, { addresses: addresses[0], ca: undefined }).get(ID), /CERT|VERIFY/);
  await assert.rejects(real(t, { addresses: addresses[0], ca: undefined, undici }).resolve([ID], []), /CERT|VERIFY/);
});

test("calls and the cache go on when a node falls silent and dies", async (t) => {
  const reader = real(t, { cache: { silence: 2000, maxAge: 3_600_000 } });
  const writer = real(t, { undici });
  const [ada, bo, cy] = await Promise.all(["Ada", "Bo", "Cy"].map((name) => writer.deposit({ display_name: name })));
  await untilCached(reader, ada.id);
  await reader.erase(ada.id);
  assert.equal(await reader.name(ada.id), label(ada.id));
  await untilCached(reader, bo.id);

  process.kill(Number(env.FIRST_PID), "SIGSTOP");
  await until(async () => (await writer.name(bo.id)) === "Bo"); // its shard may need a new leader
  await writer.erase(bo.id);
  await until(async () => (await reader.name(bo.id)) === label(bo.id));
  await untilCached(reader, cy.id); // the stream has moved to another node
  await writer.erase(cy.id);
  await until(async () => (await reader.name(cy.id)) === label(cy.id));

  process.kill(Number(env.FIRST_PID), "SIGKILL");
  assert.ok((await real(t).deposit({ display_name: "Di" })).id);
  await assert.rejects(real(t, { addresses: addresses[0] }).update(ID, {}), { outcomeUnknown: false });
});
