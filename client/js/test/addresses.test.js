import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import https from "node:https";
import net from "node:net";
import { test } from "node:test";
import { connect, fake, ID, json, problem, stored, until } from "./fakes.js";

const NAME = "cloakroom.test";
const [A, B, SEALED, HANGS, REFUSES] = [2, 3, 4, 5, 6].map((n) => `127.0.0.${n}`);
const pem = execSync(
  `openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=test -addext subjectAltName=DNS:${NAME}`,
  { stdio: "pipe" },
);

/** Starts servers on one port. The name has the addresses in `ips`, and a good server answers with its own as the version. */
async function named(t, host = NAME) {
  let port = 0;
  for (const ip of [A, B, SEALED, HANGS]) {
    const answer =
      ip === SEALED
        ? problem(503, "sealed")
        : json(200, { id: ID, version: ip, subjects: {}, values: [{ display_name: ip }] });
    const serve = (request, response) => {
      assert.deepEqual([request.headers.host, request.socket.servername], [`${host}:${port}`, NAME]);
      answer(response);
    };
    const server =
      ip === HANGS ? net.createServer((s) => s.unref()) : https.createServer({ key: pem, cert: pem }, serve);
    await once(server.listen(port, ip), "listening");
    port = server.address().port;
    t.after(() => server.close());
  }
  const name = {
    ips: [],
    connect: (options) => connect(t, [{ url: `https://${host}:${port}` }], { ca: pem, ...options }),
  };
  t.mock.method(dns, "lookup", (_name, _options, done) => {
    const found = name.ips?.map((address) => ({ address, family: 4 }));
    if (found) setImmediate(() => (found.length ? done(null, found) : done(new Error("no answer"))));
  });
  return name;
}

/** Returns a function that moves the clock ahead. */
function clock(t) {
  const now = performance.now.bind(performance);
  let ahead = 0;
  t.mock.method(performance, "now", () => now() + ahead);
  return (ms) => {
    ahead += ms;
  };
}

/** undici.test.js imports this file with a query. The tests that make no resolve need not run again. */
const testOnce = import.meta.url.includes("?") ? () => {} : test;

const where = async (client) => (await client.update(ID, {})).version;

test("a name may end with a dot", async (t) => {
  const name = await named(t, `${NAME}.`);
  name.ips = [A];
  assert.equal(await where(name.connect()), A);
  assert.equal(await name.connect().name(ID), A);
});

testOnce("a call passes over the bad addresses of a name", async (t) => {
  const name = await named(t);
  name.ips = [HANGS, REFUSES, SEALED, A];
  assert.equal(await where(name.connect({ keepOrder: true })), A);
});

test("a resolve passes over the bad addresses of a name", async (t) => {
  const name = await named(t);
  name.ips = [HANGS, REFUSES, SEALED, A];
  assert.equal(await name.connect({ keepOrder: true }).name(ID), A);
});

testOnce(
  "a call looks the name up when all addresses fail, and the last answer outlasts the name servers",
  async (t) => {
    const [name, skip] = [await named(t), clock(t)];
    const client = name.connect({ attemptTimeout: 1000 });
    for (name.ips of [[], [REFUSES, SEALED], [HANGS]]) await assert.rejects(where(client), { outcomeUnknown: false });
    for (name.ips of [[A], [], undefined]) {
      assert.equal((await client.get(ID)).version, A);
      skip(60_000);
    }
  },
);

testOnce("clients spread, and some move to a new node", async (t) => {
  const [name, skip] = [await named(t), clock(t)];
  const many = () => Array.from({ length: 24 }, () => name.connect());
  const used = async (clients) => {
    const nodes = new Set();
    for (const client of clients) nodes.add(await where(client));
    return nodes.size;
  };
  const running = many();
  name.ips = [A];
  assert.equal(await used(running), 1);
  name.ips = [A, B, SEALED];
  assert.equal(await used(many()), 2);
  skip(10_000);
  await until(async () => (await used(running)) === 2);
});

testOnce("clients with a list begin at its first address, and then spread", async (t) => {
  const [nodes, skip] = [[await fake(t, stored), await fake(t, json(200, { id: ID, version: "02" }))], clock(t)];
  const clients = Array.from({ length: 24 }, () => connect(t, nodes));
  const moved = async () => (await Promise.all(clients.map(where))).includes("02");
  assert.equal(await moved(), false);
  skip(10_000);
  await until(moved);
});
