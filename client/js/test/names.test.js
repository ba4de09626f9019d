import assert from "node:assert/strict";
import { test } from "node:test";
import { label } from "cloakroom-client";
import { connect, fake, ID, json, until } from "./fakes.js";

const [BO, CY, NAMELESS, EMPTY, NUMBER, MISSING] = [0, 1, 2, 3, 4, 5].map((n) => `000${n}${ID.slice(4)}`);
const IDS = [ID, BO, CY, NAMELESS, EMPTY, NUMBER, MISSING, ID.toUpperCase(), { toString: () => BO }, null, "", [ID]];

test("names from the cache agree with resolve", async (t) => {
  const people = { [ID]: "Ada", [BO]: "Bo", [CY]: "Cy", [NAMELESS]: undefined, [EMPTY]: "", [NUMBER]: 7 };
  let stream;
  const say = (event, data) => stream.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  const node = await fake(
    t,
    (response) => {
      stream = response.writeHead(200, { "Content-Type": "text/event-stream" });
      say("hello", { lease_ms: 1 });
      say("alive", { at_ms: 0 });
    },
    (response, { ids }) => {
      const values = ids.map((id) => (id in people ? { display_name: people[id] } : null));
      json(200, { subjects: {}, values, missing: ids.filter((id) => !(id in people)) })(response);
    },
  );
  const client = connect(t, [node], { cache: { silence: 600_000, maxAge: 600_000 } });
  await until(() => client.cacheStats().live);
  await until(async () => (await client.names(IDS)) && client.cacheStats().hits);
  const agree = async () => {
    const { subjects } = await client.resolve(IDS, ["display_name"], { linearizable: true });
    const name = (id, value = subjects.get(id)?.display_name) => (typeof value === "string" && value) || label(id);
    for (const ids of [[], ...IDS.map((id) => [id]), ...IDS.map((id) => [id, CY, id])]) {
      assert.deepEqual([...(await client.names(ids.values()))], [...new Map(ids.map((id) => [id, name(id)]))]);
    }
  };
  await agree();

  const before = client.cacheStats();
  await client.names([ID, ID, BO]);
  await client.names([ID, MISSING]);
  for (const options of [{ linearizable: true }, { after: "index" }]) await client.names([ID], options);
  assert.deepEqual(client.cacheStats(), { ...before, hits: before.hits + 3, misses: before.misses + 1 });

  delete people[ID];
  delete people[BO]; // restricted
  say("changes", { erased: [ID], changed: [BO] });
  await until(async () => (await client.resolve([ID], ["display_name"])).missing.length);
  await agree();

  delete people[CY];
  const later = Date.now() + 600_000; // the stream has been silent since
  t.mock.method(Date, "now", () => later);
  await agree();
});
