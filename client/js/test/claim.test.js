import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { startNode } from "cloakroom-client/testing";

const schema = "fields:\n  - { name: email, type: email, unique: true, purposes: [contact], max_retention: 1y }\n";

test("a claim says what became of each person", async (t) => {
  writeFileSync("claim.yaml", schema);
  const { client, stop } = await startNode({ schema: "claim.yaml" });
  t.after(stop);
  const values = { email: "ada@example.org" };
  const lost = (await client.deposit(values, { provisional: true })).id;
  const kept = (await client.deposit(values, { provisional: "1h" })).id;
  const grant = await client.mintDeposit(["email"], { origin: "https://shop.example", provisional: true });
  await client.claim(kept);
  await assert.rejects(client.claim(lost), { code: "value-taken" });
  await assert.rejects(client.claim(grant.id), { code: "not-found" });
  await assert.rejects(client.deposit(values), { code: "value-taken" });
  const missing = [...Array.from({ length: 1500 }, () => randomUUID()), null];
  const claimed = [kept, kept.toUpperCase()];
  const result = await client.claimAll([lost, ...missing, ...claimed]);
  assert.deepEqual(result, { claimed, valueTaken: [lost], missing, unavailable: [] });
});

test("an id may be a driver's UUID object, and an empty address finds nobody", async (t) => {
  const { client, stop } = await startNode();
  t.after(stop);
  const { id } = await client.deposit({ display_name: "Ada" });
  const uuid = { toString: () => id.toUpperCase() };
  const others = [[id], Object.create(null), { toString: 1 }];
  await client.update(uuid, { display_name: "Ada King" });
  const names = await client.names([uuid, ...others]);
  assert.deepEqual([...names], [[uuid, "Ada King"], ...others.map((other) => [other, "Customer"])]);
  assert.deepEqual((await client.arrange([uuid], "display_name")).ids, [uuid]);
  assert.equal((await client.get(uuid)).id, id);
  await client.erase(uuid);
  assert.equal(await client.name(uuid), `Customer ${id.slice(0, 4)}`);
  for (const address of ["", " \t", null, undefined]) {
    assert.equal(await client.findByEmail(address, { purpose: "contact" }), undefined);
  }
  await assert.rejects(client.deposit({ birth_date: new Date(0) }), { code: "schema" }); // without the option dates
});
