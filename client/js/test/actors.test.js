import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, everyoneIsAda, fake, ID, stored, until } from "./fakes.js";

const actorOf = ({ headers }) => Buffer.from(headers["cloakroom-actor"] ?? "", "latin1").toString();

test("a view names its actor in UTF-8, on the client's connection", async (t) => {
  const node = await fake(t, stored);
  const client = connect(t, [node], { actor: "job" });
  const view = client.as("Zoë 李");
  await view.deposit({ display_name: "Émile" });
  await view.get(ID);
  view.close();
  await client.get(ID);
  assert.deepEqual(node.requests.map(actorOf), ["Zoë 李", "Zoë 李", "job"]);
  assert.equal(new Set(node.requests.map(({ port }) => port)).size, 1);
});

test("a bad actor is refused without being quoted", async (t) => {
  const client = connect(t, [await fake(t)]);
  client.as("é".repeat(128));
  for (const actor of [undefined, 7, "", "é".repeat(129), "secret\r\n", "secret\x85", "secret\ud800", " secret"]) {
    assert.throws(() => client.as(actor), /^TypeError: an actor(?!.*secret)/);
  }
});

test("actors share neither a request nor a cached value", async (t) => {
  const node = await fake(t, (response, body) => {
    if (response.req.method === "POST") return everyoneIsAda(response, body);
    response.write('event: alive\ndata: {"at_ms":0}\n\n');
  });
  const client = connect(t, [node], { cache: { silence: 60_000 } });
  await until(() => client.cacheStats().live);
  await Promise.all(["a", "a", "b"].map((actor) => client.as(actor).name(ID)));
  for (const reader of [client.as("a"), client.as("c"), client]) await reader.name(ID);
  assert.deepEqual(node.requests.slice(1).map(actorOf).sort(), ["", "a", "b", "c"]);
  assert.equal(client.cacheStats().hits, 1);
});
