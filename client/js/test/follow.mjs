// Reads and writes until its input ends. TestReplacingEveryMachineFailsNoClientCall in internal/test/hosts runs it.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { argv, stdin } from "node:process";
import { setTimeout } from "node:timers/promises";
import { Cloakroom } from "../src/index.js";

const [addresses, caFile, tokenFile, count] = argv.slice(2);
const options = { addresses, tokenFile, ca: readFileSync(caFile) };
const clients = Array.from({ length: Number(count) }, () => new Cloakroom(options));
const [idle, cached] = [new Cloakroom(options), new Cloakroom({ ...options, cache: true })];
const ada = await idle.deposit({ display_name: "Ada" });

let rounds = 0;
for (stdin.resume(); !stdin.readableEnded; await setTimeout(50)) {
  const client = clients[rounds++ % clients.length];
  try {
    const { id } = await client.deposit({ display_name: "Bo" });
    await client.update(id, { display_name: "Cy" }); // not safe to repeat
    assert.equal(await client.name(id), "Cy");
  } catch (error) {
    console.log("failed:", error);
  }
  if (rounds === clients.length) console.log("running");
}
assert.equal(await idle.name(ada.id), "Ada");
for (; !cached.cacheStats().hits; await setTimeout(50)) assert.equal(await cached.name(ada.id), "Ada");
console.log(3 * rounds, "calls");
