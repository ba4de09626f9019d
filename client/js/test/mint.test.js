import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { inspect } from "node:util";
import { connect, fake, hangUp, ID, json, problem } from "./fakes.js";

const origin = "https://shop.example";
const answer = { grant: "ckg1_secret", expires: "2030-01-02T03:04:05Z" };
const EMPTY = { grant: "", expires: "", ids: [], id: "" };

test("a read grant takes ids as a database gives them, and the client's settings", async (t) => {
  const node = await fake(t, json(201, { id: ID, version: "01" }, { "Cloakroom-Index": "i1" }), json(200, answer));
  const client = connect(t, [node], { purpose: "care" });
  await client.deposit({});
  const other = randomUUID();
  const asked = [ID.toUpperCase(), null, undefined, 4711, { toString: () => other }, ID];
  const grant = await client.as("e7").mintRead(asked, { origin, ttl: "5m" });
  const { body, headers } = node.requests[1];
  const ids = [ID, other];
  assert.deepEqual(body, { ids, fields: ["display_name"], origin, ttl: "5m", purpose: "care", partial_budget: true });
  assert.deepEqual([headers["cloakroom-actor"], headers["cloakroom-index"]], ["e7", "i1"]);
  assert.deepEqual(JSON.parse(JSON.stringify(grant)), { ...answer, ids, id: "" });
  assert.doesNotMatch(`${grant} ${inspect({ grant })}`, /secret/);
});

test("a grant is plain data without symbols, which frameworks pass to a page", async (t) => {
  const client = connect(t, [await fake(t, json(200, { ...answer, id: ID }))]);
  const mints = [client.mintRead([ID], { origin }), client.mintDeposit(["email"], { origin, provisional: true })];
  for (const grant of await Promise.all([...mints, client.mintRead([], { origin })])) {
    assert.equal(Object.getPrototypeOf(grant), Object.prototype);
    assert.deepEqual(Reflect.ownKeys(grant), Object.keys(EMPTY));
    assert.deepEqual(structuredClone(grant), JSON.parse(JSON.stringify(grant)));
    assert.doesNotMatch(inspect(grant, { showHidden: true }), /secret|63b6/);
    grant.grant = "renewed";
    assert.equal({ ...grant }.grant, "renewed");
    assert.throws(() => Object.assign(Object.freeze(grant), { id: "" }), TypeError);
  }
});

test("a page gets an empty grant if it has nobody or minting fails", async (t) => {
  const node = await fake(t, problem(403, "denied"));
  const errors = [];
  const client = connect(t, [node], { onError: ({ code }) => errors.push(code) });
  const crowd = Array.from({ length: 1000 }, () => randomUUID());
  for (const ids of [[], [null], [...crowd, ...crowd]]) {
    assert.deepEqual({ ...(await client.mintRead(ids, { origin })) }, EMPTY);
  }
  await assert.rejects(client.mintRead([ID, ...crowd], { origin }), /RangeError.*at most 1000 people, not 1001/);
  await assert.rejects(client.mintRead(ID, { origin }), TypeError);
  assert.deepEqual([errors, node.requests.length], [["denied"], 1]);
});

test("a write grant is retried as a read, and its failure rejects", async (t) => {
  const written = json(200, { ...answer, id: ID });
  const node = await fake(t, written, written, problem(403, "denied"));
  const client = connect(t, [await fake(t, hangUp), node], { partialBudget: true });
  const created = await client.mintDeposit(["email"], { origin, domain: "shop", provisional: false });
  assert.deepEqual({ ...created }, { ...answer, ids: [], id: ID });
  await client.mintUpdate(ID.toUpperCase(), ["email"], { origin });
  assert.deepEqual(node.requests[0].body, {
    write: true,
    fields: ["email"],
    origin,
    domain: "shop",
    provisional: false,
  });
  assert.deepEqual(node.requests[1].body, { write: true, fields: ["email"], origin, ids: [ID] });
  await assert.rejects(client.mintUpdate(null, ["email"], { origin }), { code: "malformed-id" });
  await assert.rejects(client.mintDeposit(["email"], { origin }), /TypeError.*needs provisional/);
  const denied = client.mintDeposit(["email"], { origin, provisional: true });
  await assert.rejects(denied, { code: "denied", outcomeUnknown: false });
});
