// Times pages through the Node.js client and through iovalkey. bench/clients.go describes the input and the output.
const { createInterface } = require("node:readline");
const { Valkey } = require("iovalkey");
const { Cloakroom } = require("cloakroom-client");

async function main() {
  const undici = process.argv[2] === "undici" ? require("undici") : undefined;
  const options = { addresses: `${process.env.NODE_URL}`, token: process.env.NODE_TOKEN, purpose: "display", undici };
  const [plain, cached] = [new Cloakroom(options), new Cloakroom({ ...options, cache: true })];
  const peer = new Valkey(`redis://${process.env.PEER_ADDRESS}`);
  for await (const line of createInterface(process.stdin)) {
    const { through, pages } = JSON.parse(line);
    const client = through === "cache" ? cached : plain;
    const [micros, names] = [/** @type {number[]} */ ([]), /** @type {unknown[]} */ ([])];
    for (const ids of pages) {
      const begun = performance.now();
      const answer = await (through === "peer" ? peer.mget(ids) : client.names(ids));
      micros.push(1000 * (performance.now() - begun));
      names.push([...answer.values()].join("\n"));
    }
    console.log(JSON.stringify({ micros, names, misses: cached.cacheStats()?.misses }));
  }
  process.exit();
}

main();
