// The Node.js program of startPagers in image_failover_test.go.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { argv, stdin } from "node:process";
import { text } from "node:stream/consumers";
import { Cloakroom } from "../../../../client/js/src/index.js";

const [addresses, caFile, tokenFile, id] = argv.slice(2);
const clients = Array.from({ length: 12 }, () => new Cloakroom({ addresses, tokenFile, ca: readFileSync(caFile) }));

async function pages() {
  let slowest = 0;
  for (const client of clients) {
    const begun = performance.now();
    assert.equal(await client.name(id), "Ada Lovelace");
    slowest = Math.max(slowest, performance.now() - begun);
  }
  return Math.round(slowest);
}

await pages();
console.log("running");
await text(stdin);
console.log(`slowest ${await pages()} ms`);
process.exit(); // without waiting for the frozen pod
