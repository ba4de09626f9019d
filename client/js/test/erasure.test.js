import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { startNode } from "cloakroom-client/testing";

const source = { issuer: "https://id.example", subject: "kim" };

test("a scheduled erasure blocks a login until it is cancelled", async (t) => {
  const { client, stop } = await startNode();
  t.after(stop);
  const logIn = () => client.findOrCreate(source, { display_name: "Kim" });
  const { id } = await logIn();
  assert.equal((await client.scheduleErasure(id, { blockSource: true })).blocked_sources, 1);
  await assert.rejects(logIn(), { code: "blocked" });
  await assert.rejects(client.cancelErasure(id, { takeBack: true }), TypeError);
  assert.equal((await client.cancelErasure(id)).state, "cancelled");
  assert.equal((await logIn()).id, id);
});

test("the error of a login during the delay lets a site keep the account", async (t) => {
  const { client, stop } = await startNode({ safe: true });
  t.after(stop);
  const logIn = () => client.findOrCreate(source, { display_name: "Kim" });
  const { id } = await logIn();
  const { erase_at } = await client.scheduleErasure(id);
  const error = await logIn().catch((error) => error);
  assert.deepEqual([error.code, error.status, error.eraseAt, error.pseudonym], ["erased", 409, erase_at, id]);
  assert.ok(!(inspect(error) + JSON.stringify(error)).includes(id));
  assert.equal((await client.cancelErasure(error.pseudonym)).state, "cancelled");
  assert.equal((await logIn()).id, id);
});
