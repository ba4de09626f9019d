// Scripted servers, for the answers that real nodes do not give on demand.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { Cloakroom } from "cloakroom-client";

export const ID = "63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b";
export const PATIENT = { readTimeout: 60_000, writeTimeout: 60_000, attemptTimeout: 60_000 };
/** undici.test.js puts the option `undici` here. */
export const transport = {};

export const json = (status, body, headers) => (response) =>
  response.writeHead(status, headers).end(JSON.stringify(body));
export const problem = (status, code, headers) => json(status, { type: `/problems/${code}`, title: code }, headers);
export const stored = json(201, { id: ID, version: "01" });
export const silent = () => {};
export const hangUp = (response) => response.destroy();

export function everyoneIsAda(response, { ids }) {
  json(200, { subjects: Object.fromEntries(ids.map((id) => [id, { display_name: "Ada" }])), missing: [] })(response);
}

/** Starts a server that gives the answers in order, and repeats the last. */
export async function fake(t, ...answers) {
  const requests = [];
  const server = createServer(async (request, response) => {
    const body = JSON.parse((await text(request).catch(() => "")) || '{"ids":[]}');
    requests.push({ url: request.url, headers: request.headers, body, port: request.socket.remotePort });
    answers[Math.min(requests.length, answers.length) - 1](response, body);
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, requests };
}

export function connect(t, nodes, options) {
  const client = new Cloakroom({
    addresses: nodes.map(({ url }) => url),
    token: "secret",
    ...PATIENT,
    ...transport,
    ...options,
  });
  t.after(() => client.close());
  return client;
}

export async function until(condition) {
  const signal = AbortSignal.timeout(60_000);
  while (!(await condition())) await setTimeout(20, undefined, { signal });
}

/** Returns an X25519 `publicKey` and `privateKey` in PEM. */
export const keyPair = (type = "x25519") =>
  generateKeyPairSync(type, {
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
