import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { startNode } from "cloakroom-client/testing";
import { until } from "./fakes.js";

const gone = (address) => fetch(address).then(() => false, Boolean);

test("a node ends with its process, and does not keep it alive", async () => {
  for (const end of ["", "process.kill(process.pid, 'SIGKILL')"]) {
    const code = `require("cloakroom-client/testing").startNode().then((n) => { console.log(n.address); ${end} })`;
    const { stdout, error } = spawnSync(process.execPath, ["-e", code], { encoding: "utf8", timeout: 60_000 });
    assert.ifError(error);
    assert.match(stdout, /^http:/);
    await until(() => gone(stdout.trim()));
  }
});

test("a node has the fields of its schema file", async (t) => {
  writeFileSync("pets.yaml", "fields:\n  - { name: pet, type: text, purposes: [display], max_retention: 1y }\n");
  const { client, stop } = await startNode({ schema: "pets.yaml" });
  t.after(stop);
  const { id } = await client.deposit({ pet: "Rex" });
  assert.equal(await client.name(id, { field: "pet" }), "Rex");
});

test("a reset empties the node, and fails once the node has ended", async (t) => {
  const { client, reset, stop } = await startNode();
  t.after(stop);
  for (const resets of [1, 2]) {
    const { id } = await client.deposit({ display_name: `Ada ${resets}` }, { idempotencyKey: "same" });
    await Promise.all(Array.from({ length: resets }, reset));
    assert.equal(await client.get(id), undefined);
  }
  await stop();
  await assert.rejects(reset(), /ended before it was empty/);
});

test("a node that cannot start says why", async () => {
  await assert.rejects(startNode({ program: "/nowhere/cloakroom" }), /ENOENT.*CLOAKROOM_PROGRAM/);
  await assert.rejects(startNode({ schema: "nowhere.yaml" }), /before it was ready.*no such file/s);
});
