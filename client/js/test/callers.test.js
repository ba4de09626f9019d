import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { createRequire } from "node:module";
import { test } from "node:test";
import { connect, everyoneIsAda, fake, ID, json, problem, silent, until } from "./fakes.js";

const tokenOf = ({ req }) => req.headers.authorization.slice("Bearer ".length);

/** Starts a server at which each person has the name of the token that asks. */
async function echo(t) {
  const streams = [];
  const node = await fake(t, (response) => {
    if (response.req.url !== "/v1/events") {
      return json(200, { subjects: { [ID]: { display_name: tokenOf(response) } } })(response);
    }
    const beat = () => response.write('event: heartbeat\ndata: {"at_ms":1e9}\n\n');
    streams.push({ token: tokenOf(response), beat });
    beat();
  });
  return { ...node, streams };
}

test("reads share a request only if their callers have the same token", async (t) => {
  const [node, current] = [await echo(t), new AsyncLocalStorage()];
  const client = connect(t, [node], { token: async () => current.getStore() });
  const tokens = ["staff", "kiosk", "staff", "kiosk"];
  assert.deepEqual(await Promise.all(tokens.map((token) => current.run(token, () => client.name(ID)))), tokens);
  assert.equal(node.requests.length, 2);
});

test("the cache serves only the token of its stream, and follows a rotation", async (t) => {
  const [node, current] = [await echo(t), new AsyncLocalStorage()];
  let usual = "old";
  const client = connect(t, [node], { token: () => current.getStore() ?? usual, cache: { silence: 60_000 } });
  for (usual of ["old", "new"]) {
    const { hits } = client.cacheStats();
    await until(async () => {
      assert.equal(await client.name(ID), usual);
      node.streams.at(-1)?.beat();
      return client.cacheStats().hits > hits;
    });
    assert.equal(await current.run("kiosk", () => client.name(ID)), "kiosk");
    assert.equal(await client.name(ID), usual);
  }
  assert.deepEqual(
    node.streams.map(({ token }) => token),
    ["old", "new"],
  );
});

test("a token function that fails or hangs gives labels", async (t) => {
  const node = await fake(t, everyoneIsAda);
  const codes = [];
  for (const token of [silent, () => new Promise(silent)]) {
    const client = connect(t, [node], { token, readTimeout: 20, onError: ({ code }) => codes.push(code) });
    assert.equal(await client.name(ID), "Customer 63b6");
  }
  assert.deepEqual(codes, ["no-token", "unreachable"]);
});

test("a client sends no token only if told so", async (t) => {
  const node = await fake(t, everyoneIsAda);
  assert.equal(await connect(t, [node], { token: false }).name(ID), "Ada");
  assert.ok(!("authorization" in node.requests[0].headers));
  for (const token of [undefined, null, ""]) assert.throws(() => connect(t, [node], { token }), TypeError);
});

test("a shared client and its errors survive a reload of the package", async (t) => {
  const require = createRequire(import.meta.url);
  function reload() {
    for (const file in require.cache) delete require.cache[file];
    return require("cloakroom-client");
  }
  const options = { addresses: (await fake(t, problem(403, "denied"))).url, token: "secret" };
  const first = reload().Cloakroom.shared("shop", options);
  const { Cloakroom, CloakroomError } = reload();
  assert.equal(Cloakroom.shared("shop", options), first);
  assert.notEqual(Cloakroom.shared("mailer", options), first);
  const error = await first.get(ID).catch((error) => error);
  assert.ok(error instanceof CloakroomError);
  assert.ok(!(error instanceof class extends CloakroomError {}) && !(new Error() instanceof CloakroomError));
  first.close();
  assert.notEqual(Cloakroom.shared("shop", options), first);
});
