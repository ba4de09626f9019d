import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { Writes } from "../src/writes.js";
import { connect, fake, hangUp, ID, json } from "./fakes.js";

const demand = ({ headers }) => headers["cloakroom-consistency"] ?? headers["cloakroom-index"];
const wrote = (id, index) => json(200, { id, version: "01" }, { "Cloakroom-Index": index });
const nobody = (response, { ids }) => json(200, { id: ID, ids: [], subjects: {}, missing: ids })(response);

test("for one lease, reads of a person carry the index of their write", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const node = await fake(t, wrote(ID, "i1"), nobody);
  const client = connect(t, [node]);
  await client.as("nurse").deposit({});
  const calls = [
    () => Promise.all([client.name(randomUUID()), client.name(ID.toUpperCase())]),
    () => client.resolve([ID.toUpperCase()], ["name"]),
    () => client.arrange([ID], "name"),
    () => client.search("name", { equals: "Ada" }),
    () => client.lookUp({ issuer: "i", subject: "s" }),
  ];
  for (now of [3000, 4000]) {
    for (const call of calls) await call();
    await client.name(randomUUID());
  }
  assert.deepEqual(node.requests.slice(1).map(demand), [...calls.map(() => "i1"), ...Array(7).fill(undefined)]);
});

test("a read that one index cannot cover is linearizable", async (t) => {
  const [bo, cy] = [randomUUID(), randomUUID()];
  const node = await fake(t, wrote(ID, "i1"), wrote(bo, "i2"), hangUp, nobody);
  t.mock.method(performance, "now", () => 0);
  const client = connect(t, [node]);
  await client.deposit({});
  await client.deposit({});
  await assert.rejects(client.update(cy, {}), { outcomeUnknown: true });
  await client.name(bo);
  await client.names([ID, bo]);
  await client.name(ID, { after: "of-another-client" });
  await client.name(cy);
  await client.search("name", { equals: "Ada" });
  assert.deepEqual(node.requests.slice(3).map(demand), ["i2", ...Array(4).fill("linearizable")]);
});

test("an index that the cluster does not know fails no read", async (t) => {
  t.mock.method(performance, "now", () => 0);
  const unknown = json(400, { type: "/problems/malformed", detail: "header Cloakroom-Index is not one that…" });
  const node = await fake(t, wrote(ID, "i1"), unknown, nobody);
  const client = connect(t, [node]);
  await client.deposit({});
  await client.name(ID);
  assert.deepEqual(node.requests.slice(1).map(demand), ["i1", "linearizable"]);
});

test("writes that do not fit into memory are seen too", async (t) => {
  t.mock.method(performance, "now", () => 0);
  const writes = new Writes();
  for (let i = 0; i <= 10_000; i++) writes.add(`id${i}`, `i${i}`);
  const { headers } = await writes.send({ about: ["id10000"] }, (call) => call);
  assert.deepEqual(headers, { "Cloakroom-Consistency": "linearizable" });
});

test("a get asks for a lease only if told, and then still sees the client's writes", async (t) => {
  const person = json(200, { id: ID, version: "01", fields: {} });
  const node = await fake(t, person, person, json(200, { id: ID, version: "02" }, { "Cloakroom-Index": "i1" }), person);
  const client = connect(t, [node]);
  await client.get(ID);
  await client.get(ID, { linearizable: false });
  t.mock.method(performance, "now", () => 0);
  await client.update(ID, {});
  await client.get(ID, { linearizable: false });
  assert.deepEqual(node.requests.map(demand), ["linearizable", "lease", undefined, "lease"]);
  assert.equal(node.requests[3].headers["cloakroom-index"], "i1");
});
