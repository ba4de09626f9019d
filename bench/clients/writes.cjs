// Times writes through the Node.js client and pg. bench/client_writes.go describes the input and the output.
const { randomUUID } = require("node:crypto");
const { createInterface } = require("node:readline");
const { Cloakroom } = require("cloakroom-client");

/** @typedef {(name: string) => Promise<string>} Write */

/** @returns {Promise<Write>} */
async function connectToColumn() {
  const { Client } = require("pg");
  const postgres = new Client(process.env.POSTGRES_URL);
  await postgres.connect();
  const prepared = { name: "write", text: "INSERT INTO plain VALUES ($1, $2)" };
  return async (name) => {
    const id = randomUUID();
    await postgres.query({ ...prepared, values: [id, name] });
    return id;
  };
}

async function main() {
  const undici = process.argv[2] === "undici" ? require("undici") : undefined;
  const options = { addresses: `${process.env.NODE_URL}`, token: process.env.NODE_TOKEN, purpose: "display", undici };
  const client = new Cloakroom(options);
  /** @type {Record<string, Write>} */
  const sources = { node: async (name) => (await client.deposit({ display_name: name })).id };
  if (process.env.POSTGRES_URL) sources.column = await connectToColumn();
  for await (const line of createInterface(process.stdin)) {
    const { through, names } = JSON.parse(line);
    const ids = [];
    const begun = performance.now();
    for (const name of names) ids.push(await sources[through](name));
    const micros = 1000 * (performance.now() - begun);
    console.log(JSON.stringify({ micros, ids }));
  }
  process.exit();
}

main();
