import assert from "node:assert/strict";
import { test } from "node:test";
import { startNode } from "cloakroom-client/testing";

test("a scheduled erasure blocks a login, and a cancellation takes one back", async (t) => {
  const { client, stop } = await startNode();
  t.after(stop);
  const logIn = () => client.findOrCreate({ issuer: "https://id.example", subject: "kim" }, { display_name: "Kim" });
  const { id } = await logIn();
  assert.equal((await client.scheduleErasure(id, { blockSource: true })).blocked_sources, 1);
  await assert.rejects(logIn(), { code: "blocked" });
  await assert.rejects(client.cancelErasure(id, { takeBack: true }), { code: "not-found" });
  assert.equal((await client.cancelErasure(id)).state, "cancelled");

  await client.scheduleErasure(id, { blockSource: false });
  const second = await logIn();
  assert.equal((await client.cancelErasure(id, { takeBack: false })).sources_taken, true);
  assert.deepEqual((await client.cancelErasure(id, { takeBack: true })).taken_from, [second.id]);
  assert.equal((await logIn()).id, id);
});
