import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { inspect } from "node:util";
import { Sealer } from "cloakroom-client/sealed";
import { startNode } from "cloakroom-client/testing";
import { connect, fake, hangUp, ID, json, keyPair, problem, stored } from "./fakes.js";

const common = "purposes: [display], max_retention: 1y";
writeFileSync(
  "sign-up.yaml",
  `fields:
  - { name: display_name, type: text, search: partial, ${common} }
  - { name: email, type: email, unique: true, compare: canonical, ${common} }
  - { name: diagnosis, type: sealed, ${common} }`,
);
const { publicKey, privateKey } = keyPair();
const sealed = new Sealer({ fields: { diagnosis: { readers: [publicKey] } }, keys: [privateKey] });
const { client, stop } = await startNode({ schema: "sign-up.yaml", safe: true, sealed });
after(stop);

const newForm = () => [{ display_name: "Ada", email: `${randomUUID()}@example.org` }, randomUUID()];
const same = (id) => id;
const rollback = new Error("rolled back");
const fail = () => Promise.reject(rollback);

test("300 visitors who submit twice at once get 300 rows", async () => {
  const rows = new Set();
  async function visit() {
    const form = newForm();
    await Promise.all([1, 2].map(() => client.signUp(...form, (id) => rows.add(id))));
  }
  for (let i = 0; i < 30; i++) await Promise.all(Array.from({ length: 10 }, visit));
  assert.equal(rows.size, 300);
  assert.equal((await client.scheduleErasure([...rows][0])).state, "scheduled");
});

test("a form that is sent again gives the same person, and undoes no edit", async () => {
  const [{ display_name, email }, key] = newForm();
  const id = await client.signUp({ display_name, email }, key, same);
  assert.equal(await client.signUp({ email, display_name, diagnosis: undefined }, key, same), id);
  await assert.rejects(client.signUp({ email }, randomUUID(), fail), { code: "value-taken", field: "email" });
  await client.update(id, { display_name: "Ada King", email: `new-${email}` });
  assert.equal(await client.signUp({ display_name, email }, key, same), id);
  assert.deepEqual((await client.get(id)).fields, { display_name: "Ada King", email: `new-${email}` });
});

test("a form that is sent again does not bring back a person who has left", async () => {
  const form = newForm();
  const id = await client.signUp(...form, same);
  await client.scheduleErasure(id);
  await assert.rejects(client.signUp(...form, fail), { code: "erased" });
  assert.equal((await client.erasureStatus(id)).state, "scheduled");
  assert.equal(await client.findByEmail(form[0].email, { purpose: "display" }), undefined);
});

test("a failed commit leaves the address free", async () => {
  for (const [change, otherKey] of [[{}], [{ display_name: "Ada King" }], [{}, randomUUID()]]) {
    const [fields, key] = newForm();
    await assert.rejects(client.signUp(fields, key, fail), (error) => error === rollback && !error.pseudonym);
    const id = await client.signUp({ ...fields, ...change }, otherKey ?? key, same);
    assert.equal(await client.findByEmail(fields.email, { purpose: "display" }), id);
  }
});

test("the loser of two forms gets its pseudonym, which a log leaves out", async () => {
  const [fields, key] = newForm();
  let loser, winner;
  const error = await client
    .signUp(fields, key, async (id) => {
      [loser, winner] = [id, await client.signUp(fields, randomUUID(), same)];
    })
    .catch(same);
  assert.deepEqual([error.code, error.pseudonym], ["value-taken", loser]);
  assert.ok(!(inspect(error) + JSON.stringify(error)).includes(loser));
  assert.equal(await client.findByEmail(fields.email, { purpose: "display" }), winner);
});

test("a sign-up with a sealed value can be repeated", async () => {
  for (let i = 0; i < 10; i++) {
    const [fields, key] = newForm();
    const submit = () => client.signUp({ ...fields, diagnosis: "gout" }, key, same);
    const ids = [...(await Promise.all([submit(), submit()])), await submit()];
    assert.equal(new Set(ids).size, 1);
    assert.equal((await client.get(ids[0])).fields.diagnosis, "gout");
  }
});

test("a sign-up needs a long key and a function", async () => {
  const [fields, key] = newForm();
  for (const bad of [undefined, "x".repeat(15), [key]])
    await assert.rejects(client.signUp(fields, bad, fail), TypeError);
  await assert.rejects(client.signUp(fields, key), TypeError);
  assert.equal(await client.findByEmail(fields.email, { purpose: "display" }), undefined);
});

test("a claim is repeated during an outage, and its last error has the pseudonym", async (t) => {
  const later = json(200, { claimed: [], unavailable: [ID] });
  const node = await fake(t, stored, later, hangUp, json(200, { claimed: [ID] }));
  const [fields, key] = newForm();
  assert.equal(await connect(t, [node]).signUp(fields, key, same), ID);
  assert.match(node.requests[0].headers["idempotency-key"], /^[0-9a-f]{64}$/);
  assert.ok(!JSON.stringify(node.requests).includes(key));
  for (const [answer, code, requests] of [
    [later, "unavailable", 3],
    [problem(403, "denied"), "denied", 2],
  ]) {
    const node = await fake(t, stored, answer);
    await assert.rejects(connect(t, [node], { retries: 1 }).signUp(fields, key, same), { code, pseudonym: ID });
    assert.equal(node.requests.length, requests);
  }
});

test("a safe node refuses to erase at once", async () => {
  await assert.rejects(client.erase(await client.signUp(...newForm(), same)), { code: "denied" });
});

test("a query that is too short differs from a mistake", async () => {
  const short = { code: "malformed", tooShort: true };
  for (const contains of ["v", "--"]) await assert.rejects(client.search("display_name", { contains }), short);
  await assert.rejects(client.search("display_name", { contains: "voss", cursor: "x" }), { ...short, tooShort: false });
});
