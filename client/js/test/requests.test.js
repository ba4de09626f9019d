import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { inspect } from "node:util";
import { Cloakroom, label } from "cloakroom-client";
import { connect, everyoneIsAda, fake, hangUp, ID, json, problem, silent, stored, until } from "./fakes.js";

test("the default warning is text, because Jest's errors belong to another realm", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {});
  const client = new Cloakroom({ addresses: "http://127.0.0.1:1", token: () => "" });
  assert.equal(await client.name(ID), label(ID));
  assert.equal(typeof warn.mock.calls[0].arguments[0], "string");
});

test("a label shows four digits of a UUID and nothing of other text", () => {
  assert.equal(label(ID.toUpperCase()), "Customer 63b6");
  assert.equal(label(`{${ID}}`, "Guest"), "Guest 63b6");
  for (const id of [null, 4711, "", "abed@example.org"]) assert.equal(label(id), "Customer");
});

test("bad options are refused without being quoted", () => {
  const addresses = [[], "secret", "http://secret.invalid", "http://127.0.0.1.invalid", "https://a:secret@localhost"];
  const others = [{ token: "secret\nx" }, { token: undefined }, { ca: "ca.pem" }, { readTimeout: NaN }];
  for (const bad of [...addresses.map((addresses) => ({ addresses })), ...others]) {
    assert.throws(
      () => new Cloakroom({ addresses: "https://localhost", token: "t", ...bad }),
      (error) => !inspect(error).includes("secret"),
    );
  }
});

test("the calls of one tick share a request for each query", async (t) => {
  const node = await fake(t, everyoneIsAda);
  const client = connect(t, [node]);
  const calls = [ID, ID.toUpperCase(), randomUUID(), null].map((id) => client.name(id));
  calls.push(client.name(ID, { form: "masked" }));
  assert.deepEqual(await Promise.all(calls), ["Ada", "Ada", "Ada", "Customer", "Ada"]);
  assert.deepEqual(node.requests.map(({ body }) => body.ids.length).sort(), [1, 2]);
});

test("a long list goes in parts on one connection, and an outage keeps what was answered", async (t) => {
  const node = await fake(t, everyoneIsAda, problem(503, "sealed"));
  const result = await connect(t, [node]).resolve(
    Array.from({ length: 2500 }, () => randomUUID()),
    ["display_name"],
  );
  assert.deepEqual([result.subjects.size, result.unavailable.length, node.requests.length], [1000, 1500, 2]);
  assert.equal(node.requests[0].port, node.requests[1].port);
});

test("a slow node's answer counts after the next node was asked", async (t) => {
  const second = await fake(t, silent);
  const slow = await fake(t, (...request) => until(() => second.requests.length).then(() => everyoneIsAda(...request)));
  assert.equal(await connect(t, [slow, second], { attemptTimeout: 1 }).name(ID), "Ada");
  assert.equal(slow.requests.length, 1);
});

test("silence everywhere gives labels and one report", async (t) => {
  const codes = [];
  const client = connect(t, [await fake(t, silent)], { readTimeout: 20, onError: ({ code }) => codes.push(code) });
  assert.deepEqual(await Promise.all([client.name(ID), client.name(ID)]), ["Customer 63b6", "Customer 63b6"]);
  assert.deepEqual(codes, ["unreachable"]);
  await assert.rejects(client.resolve([ID], ["email"]), { code: "unreachable", outcomeUnknown: false });
});

test("a deposit moves on with the same key, and the next call stays there", async (t) => {
  for (const failure of [
    hangUp,
    json(502, ""),
    problem(503, "sealed"),
    problem(504, "outcome-unknown"),
    problem(404, "no-route"),
  ]) {
    const nodes = [await fake(t, failure), await fake(t, stored)];
    const client = connect(t, nodes);
    await client.deposit({});
    await client.deposit({});
    const [first, second] = nodes.map(({ requests }) => requests.map(({ headers }) => headers["idempotency-key"]));
    assert.deepEqual(first, [second[0]]);
    assert.notEqual(second[0], second[1]);
  }
});

test("each attempt of a deposit says when its key was drawn, unless the key is the caller's", async (t) => {
  const nodes = [await fake(t, hangUp), await fake(t, stored)];
  const client = connect(t, nodes);
  const before = Date.now();
  await client.deposit({});
  await client.deposit({}, { idempotencyKey: "own" });
  const [first, retry, own] = nodes.flatMap((node) => node.requests.map(({ headers }) => headers["cloakroom-drawn"]));
  const [, at] = /^at=(\d+), age=\d+$/.exec(first);
  assert.ok(before <= at && at <= Date.now());
  assert.ok(retry.startsWith(`at=${at}, age=`));
  assert.equal(own, undefined);
});

test("an update that may have arrived is repeated only with a version", async (t) => {
  const nodes = [await fake(t, hangUp), await fake(t, stored)];
  await assert.rejects(connect(t, nodes).update(ID, {}), { outcomeUnknown: true });
  assert.equal(nodes[1].requests.length, 0);
  await connect(t, nodes).update(ID, {}, { version: "01" });
});

test("retries end, and a later 503 does not hide an unknown outcome", async (t) => {
  const node = await fake(t, hangUp, problem(503, "overloaded", { "Retry-After": "1" }));
  await assert.rejects(connect(t, [node], { retries: 1 }).deposit({}), { code: "overloaded", outcomeUnknown: true });
  assert.equal(node.requests.length, 2);
});

test("a 429 is not retried, and a redirect is not followed", async (t) => {
  const other = await fake(t, stored);
  const node = await fake(t, problem(429, "rate", { "Retry-After": "1" }), json(307, "", { Location: other.url }));
  const client = connect(t, [node, other]);
  await assert.rejects(client.deposit({}), { code: "rate", retryAfter: 1000, outcomeUnknown: false });
  await assert.rejects(client.deposit({}), { code: "bad-answer", status: 307 });
  assert.equal(other.requests.length, 0);
});

test("a resolve over its budget fails without waiting or asking another node", async (t) => {
  const other = await fake(t, everyoneIsAda);
  const node = await fake(t, problem(429, "budget", { "Retry-After": "2678400" }));
  const client = connect(t, [node, other], { attemptTimeout: 60_000 });
  await assert.rejects(client.resolve([ID], ["display_name"]), { code: "budget", retryAfter: 2_678_400_000 });
  assert.equal(other.requests.length, 0);
});

test("errors and the client show no value or token", async (t) => {
  for (const answer of [
    (r) => r.end('{"id":secret'),
    (r) => r.socket.end("secret\r\n"),
    json(400, { title: "secret" }),
  ]) {
    const client = connect(t, [await fake(t, answer)], { retries: 0 });
    await assert.rejects(
      client.deposit({ email: "secret" }),
      (error) => !inspect([error, client], true, 9).includes("secret"),
    );
  }
});

test("a call over the budget does not fail the others of its batch", async (t) => {
  for (const refusal of [problem(429, "budget"), problem(413, "too-large")]) {
    const node = await fake(t, (response, body) => (body.ids.length > 2 ? refusal : everyoneIsAda)(response, body));
    const client = connect(t, [node], { partialBudget: false });
    const refused = assert.rejects(client.resolve([randomUUID(), randomUUID(), randomUUID()], ["display_name"]));
    assert.deepEqual(await Promise.all([client.name(ID), client.name(ID), refused]), ["Ada", "Ada", undefined]);
    assert.deepEqual(
      node.requests.map(({ body }) => body.ids.length),
      [4, 1, 3],
    );
  }
});

test("a denial is not asked again for each call of a batch", async (t) => {
  const node = await fake(t, problem(403, "denied"));
  const client = connect(t, [node], { onError: silent });
  await Promise.all([client.name(ID), client.name(randomUUID())]);
  assert.equal(node.requests.length, 1);
});

test("an answer to another request is dropped with its connection", async (t) => {
  const person = (name, id) =>
    json(200, { id: ID, fields: { name } }, { "X-Request-Id": "from-a-proxy", "Cloakroom-Request-Id": id });
  const own = (response) => person("Ada", response.req.headers["cloakroom-request-id"])(response);
  const node = await fake(t, person("Bo", "another"), own, person("Bo", "another"));
  const client = connect(t, [node], { retries: 1 });
  assert.deepEqual((await client.get(ID)).fields, { name: "Ada" });
  assert.notEqual(node.requests[0].port, node.requests[1].port);
  await assert.rejects(client.deposit({}), { message: /another request/, outcomeUnknown: true });
  assert.equal(new Set(node.requests.map(({ headers }) => headers["cloakroom-request-id"])).size, 4);
});

test("one timeout drops all dead connections of an address", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const dead = new Set();
  const node = await fake(t, async (response, body) => {
    await until(() => node.requests.length >= 4);
    if (dead.has(response.socket.remotePort)) now += 1000;
    else everyoneIsAda(response, body);
  });
  const client = connect(t, [node], { readTimeout: 100, onError: silent });
  await Promise.all([..."abcd"].map((purpose) => client.name(ID, { purpose })));
  for (const { port } of node.requests) dead.add(port);
  assert.deepEqual([await client.name(ID), await client.name(ID)], ["Customer 63b6", "Ada"]);
});

test("a value that JSON would change is refused by its field", async (t) => {
  const node = await fake(t, stored);
  const client = connect(t, [node]);
  const cycle = {};
  cycle.secret = cycle;
  const numbers = [NaN, -Infinity, Object(NaN), 1n];
  const objects = [new Date("secret"), { toJSON: () => null }, new Map([["secret", 1]]), new Set(), Promise.resolve()];
  for (const value of [...numbers, ...objects, cycle, () => {}, Symbol("secret"), [undefined], "secret\ud800"]) {
    for (const born of [value, { secret: [value] }]) {
      await assert.rejects(client.update(ID, { email: null, born }), (error) => {
        return error instanceof TypeError && error.message.startsWith('"born"') && !inspect(error).includes("secret");
      });
    }
  }
  await assert.rejects(client.deposit(new Map([["email", "secret"]])), /"fields"/);
  await assert.rejects(client.deposit({}, { ttl: NaN }), /"ttl"/);

  const address = { list: [0, "", false, null, {}, []], since: new Date(0), flat: undefined, sign: Object("🏠") };
  await client.update(ID, { email: null, phone: undefined, address });
  assert.deepEqual(
    node.requests.map(({ body }) => body),
    [JSON.parse(JSON.stringify({ fields: { email: null, address } }))],
  );
});

test("a closed client sends nothing", async (t) => {
  const client = connect(t, [await fake(t, stored)]);
  client.close();
  await assert.rejects(client.deposit({}), { code: "closed" });
});

test("the stream resumes at its cursor, starts over if that is refused, and reports a denial", async (t) => {
  const stream = (response) => response.end("event: reset\nid: c1\ndata: {}\n\nevent: alive\nid: cut-off\ndata: {}\n");
  const node = await fake(t, stream, problem(400, "malformed"), problem(403, "denied"));
  const error = await new Promise((onError) => connect(t, [node], { cache: { silence: 60_000 }, onError }));
  assert.match(error.message, /"events": denied/);
  assert.deepEqual(
    node.requests.slice(0, 3).map(({ headers }) => headers["last-event-id"]),
    [undefined, "c1", undefined],
  );
});

test("a stream that began late is replaced", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const late = (response) => {
    now = 400_000;
    response.write("event: hello\ndata: {}\n\n");
  };
  const node = await fake(t, late, silent);
  connect(t, [node], { cache: { silence: 600_000 } });
  await until(() => node.requests.length > 1);
});

test("values belong to the ids by position, and a list of another length is refused", async (t) => {
  const ids = [ID, randomUUID(), randomUUID()];
  const values = [{ display_name: "Ada" }, null, { address: { lines: [] } }];
  const answer = (values) => json(200, { subjects: {}, values, missing: [ids[1]] });
  const node = await fake(t, answer(values), answer(values.slice(1)));
  const client = connect(t, [node]);
  const [one, other] = await Promise.all([0, 1].map(() => client.resolve(ids, ["display_name", "address"])));
  assert.deepEqual([ids.map((id) => one.subjects.get(id) ?? null), one.missing], [values, [ids[1]]]);
  assert.notEqual(one.subjects.get(ID), other.subjects.get(ID));
  assert.notEqual(one.subjects.get(ids[2]).address.lines, other.subjects.get(ids[2]).address.lines);
  assert.equal(node.requests[0].headers.prefer, "ordered");
  await assert.rejects(client.resolve(ids, ["display_name"]), { code: "bad-answer" });
});

test("a resolve drops a wrong or broken answer with its connection, and never quotes it", async (t) => {
  const wrong = json(200, { subjects: {}, values: [{ display_name: "Bo" }] }, { "Cloakroom-Request-Id": "another" });
  const cut = (r) => r.socket.end("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nsecret");
  for (const bad of [wrong, cut, hangUp, (r) => r.socket.end("secret\r\n")]) {
    const node = await fake(t, bad, bad, everyoneIsAda);
    const refused = connect(t, [node], { retries: 0 }).resolve([ID], ["display_name"]);
    await assert.rejects(refused, (error) => !inspect(error, true, 9).includes("secret"));
    assert.equal(await connect(t, [node]).name(ID), "Ada");
    assert.notEqual(node.requests[1].port, node.requests[2].port);
  }
});

test("a page keeps each name with its id, among repeated ids, other spellings and no ids", async (t) => {
  const node = await fake(t, (response, { ids }) =>
    json(200, { subjects: {}, values: ids.map((id) => ({ display_name: id })) })(response),
  );
  const [client, other] = [connect(t, [node]), randomUUID()];
  const nearly = [..."/:@`g"].flatMap((char) => [char + ID.slice(1), ID.slice(0, 19) + char + ID.slice(20)]);
  for (const ids of [
    [null, ID, ...nearly, other, ID],
    [ID.toUpperCase(), ID, other],
  ]) {
    const name = (id) => [ID, other].find((known) => known === id?.toLowerCase()) ?? label(id);
    assert.deepEqual([...(await client.names(ids))], [...new Map(ids.map((id) => [id, name(id)]))]);
    assert.deepEqual(node.requests.at(-1).body.ids, [ID, other]);
  }
});

test("a failed call reports a node's refusal, and not a later dead address or proxy", async (t) => {
  for (const later of [hangUp, json(502, "")]) {
    const nodes = [await fake(t, problem(503, "sealed")), await fake(t, later)];
    const client = () => connect(t, nodes, { retries: 0 });
    await assert.rejects(client().get(ID), { code: "sealed", outcomeUnknown: false });
    await assert.rejects(client().deposit({}), { code: "sealed", outcomeUnknown: true });
  }
});
