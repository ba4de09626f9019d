import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash, createPublicKey, randomUUID } from "node:crypto";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, test } from "node:test";
import { inspect } from "node:util";
import { Aes256Gcm, CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } from "@hpke/core";
import { CloakroomError, label } from "cloakroom-client";
import { Sealer } from "cloakroom-client/sealed";
import { startNode } from "cloakroom-client/testing";
import { connect, fake, hangUp, ID, json, keyPair, stored, until } from "./fakes.js";

const [doctor, nurse, stranger] = [keyPair(), keyPair(), keyPair()];
const field = { readers: [doctor.publicKey, nurse.publicKey] };
const sealer = (...pairs) =>
  new Sealer({ fields: { diagnosis: field, notes: field }, keys: pairs.map((pair) => pair.privateKey) });
const sealed = sealer(doctor);
const node = await startNode({ schema: "test/protected.yaml", sealed });
after(() => node.stop());
const client = (t, options) => connect(t, [{ url: node.address }], { token: node.token, ...options });

function closed(error, reason, code = "cannot-open") {
  assert.ok(error instanceof CloakroomError, inspect(error));
  assert.deepEqual([error.code, error.faults[0].field], [code, "diagnosis"]);
  assert.match(error.message, reason);
  assert.doesNotMatch(inspect(error), /asthma/);
  return true;
}

test("every write seals, and every read opens", async (t) => {
  const [app, raw] = [client(t, { sealed }), client(t)];
  const { id, created } = await app.deposit({ display_name: "Zebulon", diagnosis: "asthma", notes: null });
  assert.ok(created);
  assert.deepEqual((await app.get(id.toUpperCase())).fields, { display_name: "Zebulon", diagnosis: "asthma" });
  assert.equal(await sealer(nurse).open("diagnosis", (await raw.get(id)).fields.diagnosis, id), "asthma");

  await app.update(id.toUpperCase(), { toJSON: () => ({ diagnosis: "gout" }) });
  assert.equal(await app.as("nurse").name(id, { field: "diagnosis" }), "gout");
  assert.equal(await app.name(id, { field: "diagnosis", form: "masked" }), "***");
  const query = { contains: "zebulon", fields: ["diagnosis"] };
  await until(async () => (await app.search("display_name", query)).ids.length);
  assert.equal((await app.searchPages(["display_name"], query).next()).value.subjects.get(id).diagnosis, "gout");
  await app.update(id, { diagnosis: null });
  assert.deepEqual((await app.get(id)).fields, { display_name: "Zebulon" });
});

test("a value from the cache is opened too", async (t) => {
  const app = client(t, { sealed, cache: true });
  const { id } = await app.deposit({ diagnosis: "asthma" });
  await until(async () => {
    assert.equal(await app.name(id, { field: "diagnosis" }), "asthma");
    return app.cacheStats().hits;
  });
});

test("a bad value gets an error of its own, and hides nothing else", async (t) => {
  const errors = [];
  const [app, raw] = [client(t, { sealed, onError: (error) => errors.push(error) }), client(t)];
  const good = (await app.deposit({ diagnosis: "asthma" })).id;
  const strangers = new Sealer({ fields: { diagnosis: { readers: [stranger.publicKey] } } });
  const cases = [
    [/other readers/, (id) => strangers.seal("diagnosis", "asthma", id)],
    [/another person/, () => sealed.seal("diagnosis", "asthma", good)],
    [/another person, field.*label/, (id) => sealed.seal("notes", "asthma", id)],
  ];
  const ids = [];
  for (const [, make] of cases) {
    const { id } = await app.deposit({ display_name: "Ada", notes: "fine" });
    await raw.update(id, { diagnosis: await make(id) });
    ids.push(id);
  }
  const fresh = { linearizable: true };
  const options = { ...fresh, field: "diagnosis" };
  const { subjects, missing } = await app.resolve([...ids, good], ["display_name", "diagnosis", "notes"], fresh);
  assert.deepEqual([subjects.get(good), missing], [{ diagnosis: "asthma" }, []]);
  for (const [i, [reason]] of cases.entries()) {
    const { diagnosis, ...others } = subjects.get(ids[i]);
    closed(diagnosis, reason);
    assert.deepEqual(others, { display_name: "Ada", notes: "fine" });
  }
  assert.deepEqual([...(await app.names([ids[0], good], options)).values()], [label(ids[0]), "asthma"]);
  closed(errors[0], /other readers/);
  closed((await client(t, { sealed: sealer() }).get(good)).fields.diagnosis, /no private key/);
  await assert.rejects(app.update(ids[0], subjects.get(ids[0])), { code: "cannot-seal" });
  await assert.rejects(app.update(good, { diagnosis: "x".repeat(2000) }), { code: "schema", message: /diagnosis/ });
});

test("a node refuses a malformed value, and one from an older node gets an error of its own", async (t) => {
  const { id } = await node.client.deposit({ display_name: "Ada" });
  const whole = await sealed.seal("diagnosis", "asthma", ID);
  for (const [reason, diagnosis] of [
    [/truncated/, whole.slice(0, 200)],
    [/unknown format/, `B${whole.slice(1)}`],
  ]) {
    await assert.rejects(client(t).update(id, { diagnosis }), { code: "schema" });
    const older = await fake(t, json(200, { subjects: { [ID]: { display_name: "Ada", diagnosis } }, missing: [] }));
    const { subjects } = await connect(t, [older], { sealed }).resolve([ID], ["display_name", "diagnosis"]);
    closed(subjects.get(ID).diagnosis, reason);
    assert.equal(subjects.get(ID).display_name, "Ada");
  }
});

test("a login needs a context, and a page one for each person", async () => {
  const source = { issuer: "https://login.example.org", subject: "7" };
  const { id } = await node.client.findOrCreate(source, { diagnosis: "asthma" }, { context: "patient-7" });
  closed((await node.client.get(id)).fields.diagnosis, /another domain's pseudonym, give the writer's context/);
  assert.equal((await node.client.get(id, { context: "patient-7" })).fields.diagnosis, "asthma");
  const ids = [id, (await node.client.deposit({ diagnosis: "gout" })).id];
  const context = (asked) => (asked === id ? "patient-7" : undefined);
  assert.deepEqual([...(await node.client.names(ids, { field: "diagnosis", context })).values()], ["asthma", "gout"]);
  await assert.rejects(node.client.resolve(ids, ["diagnosis"], { context: "patient-7" }), TypeError);
});

test("what cannot be sealed is not sent", async (t) => {
  const server = await fake(t, stored);
  const app = connect(t, [server], { sealed });
  const reader = connect(t, [server], { sealed: new Sealer({ fields: { diagnosis: {} } }) });
  const weak = `-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VuAyEA${"A".repeat(43)}=\n-----END PUBLIC KEY-----`;
  const fields = { diagnosis: "asthma" };
  for (const [reason, call] of [
    [/no readers/, () => reader.deposit(fields)],
    [/no readers/, () => reader.update(ID, fields)],
    [/context/, () => app.findOrCreate({ issuer: "i", subject: "s" }, fields)],
    [/context/, () => app.update(ID, fields, { context: "" })],
    [/context/, () => app.deposit(fields, { context: "é".repeat(128) })],
    [/string/, () => app.deposit({ diagnosis: ["asthma"] })],
    [/too large/, () => app.deposit({ diagnosis: "asthma".repeat(11_000) })],
    [/random UUID/, () => app.deposit(fields, { idempotencyKey: "signup-17" })],
    [/cannot search/, () => app.search("diagnosis", { equals: "asthma" })],
    [/cannot search/, () => app.search(["display_name", "diagnosis"], { contains: "asthma" })],
    [/cannot search/, () => app.arrange([ID], "diagnosis", { contains: "asthma" })],
    [/not usable/, () => new Sealer({ fields: { diagnosis: { readers: [weak] } } }).seal("diagnosis", "asthma", ID)],
  ]) {
    await assert.rejects(call, (error) => closed(error, reason, "cannot-seal"));
  }
  await assert.rejects(app.deposit(Object.entries(fields)), TypeError);
  assert.deepEqual(server.requests, []);
});

test("a retry sends the same bytes, and can only create", async (t) => {
  const server = await fake(t, hangUp, stored);
  await connect(t, [server], { sealed }).deposit({ diagnosis: "asthma" });
  const [first, second] = server.requests.map(({ headers: h, body }) => [
    h["if-none-match"],
    h["idempotency-key"],
    body,
  ]);
  assert.deepEqual([first[0], second], ["*", first]);
});

test("a repeated idempotency key finds its person, and writes nothing", async (t) => {
  const options = { idempotencyKey: randomUUID() };
  const { id } = await node.client.deposit({ diagnosis: "asthma" }, options);
  const repeat = () => client(t, { sealed }).deposit({ diagnosis: "asthma" }, options);
  assert.deepEqual(await repeat(), { id, version: "", index: undefined, created: false });
  const update = () => node.client.update(id, { diagnosis: "gout" }, { idempotencyKey: "visit-2" });
  await update();
  await assert.rejects(update, { code: "idempotency" });
  assert.equal((await repeat()).id, id);
  assert.equal((await node.client.get(id)).fields.diagnosis, "gout");
  await node.client.erase(id);
  await assert.rejects(repeat, { code: "erased" });
  // The client for Python derives the same one.
  assert.equal(
    (await node.client.deposit({ notes: "" }, { idempotencyKey: ID })).id,
    "52bd4c13-0087-43c6-85d2-081d8707659e",
  );
});

test("a bad configuration fails at once, and shows no key", async (t) => {
  const secret = doctor.privateKey.split("\n")[1];
  for (const options of [
    { diagnosis: field },
    { fields: { diagnosis: { readers: ["doctor.pub"] } } },
    { fields: { diagnosis: { readers: [doctor.privateKey] } } },
    { fields: { diagnosis: { readers: [doctor.publicKey + keyPair("ed25519").publicKey] } } },
    { fields: { diagnosis: { readers: [doctor.publicKey.repeat(9)] } } },
    { fields: { diagnosis: { label: "a\0b" } } },
    { fields: { diagnosis: { label: "x".repeat(65) } } },
    { fields: { diagnosis: field }, keys: [doctor.publicKey] },
  ]) {
    assert.throws(
      () => new Sealer(options),
      (error) => /must|more than|no option/.test(error.message) && !inspect(error).includes(secret),
    );
  }
  assert.throws(() => client(t, { sealed: { fields: { diagnosis: field } } }), TypeError);
  assert.equal(inspect(sealed, { depth: 9, showHidden: true }).includes(secret), false);
});

test("every length survives, also under a label", async () => {
  const renamed = new Sealer({ fields: { finding: { label: "diagnosis" } }, keys: [Buffer.from(nurse.privateKey)] });
  for (const value of ["", "\0", "\x80\0", "\ufeffZoë 🩺", ...[63, 64, 65, 65_471].map((n) => "x".repeat(n))]) {
    assert.equal(await renamed.open("finding", await sealed.seal("diagnosis", value, "c"), "c"), value);
  }
});

test("a writer's bad plaintext is refused", async () => {
  const suite = new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes256Gcm() });
  const raw = createPublicKey(doctor.publicKey).export({ type: "spki", format: "der" }).subarray(-32);
  const recipientPublicKey = await suite.kem.deserializePublicKey(new Uint8Array(raw));
  for (const [reason, start, length] of [
    [/padding/, [], 64],
    [/padding/, [65], 64],
    [/padding/, [65, 0x80], 128],
    [/UTF-8/, [0xff, 0x80], 64],
  ]) {
    const info = Buffer.from("cloakroom/sealed/v1\0diagnosis\0c");
    const { enc, ct } = await suite.seal({ recipientPublicKey, info }, Buffer.concat([Buffer.from(start)], length));
    const parts = [[1, 1], createHash("sha256").update(raw).digest().subarray(0, 8), [0, length + 48], enc, ct];
    const value = Buffer.concat(parts.map((part) => Buffer.from(part))).toString("base64");
    await assert.rejects(sealed.open("diagnosis", value, "c"), (error) => closed(error, reason));
  }
});

test("a changed value never opens to anything else", async () => {
  const original = Buffer.from(await sealed.seal("diagnosis", "asthma", "c"), "base64");
  let seed = 9180;
  function random(below) {
    seed = (seed * 48_271) % 0x7fffffff;
    return seed % below;
  }
  for (let round = 0; round < 2000; round++) {
    const bytes = Buffer.concat([original], random(2) ? original.length : random(2 * original.length));
    for (let n = 1 + random(3); n; n--) bytes[random(random(2) ? 13 : original.length)] = random(random(2) ? 9 : 256);
    const text = [...bytes.toString("base64")];
    if (!random(4)) text.splice(random(text.length + 1), random(2), "=\n-é"[random(4)]);
    const opened = await sealed.open("diagnosis", text.join(""), "c").catch((error) => error);
    if (opened !== "asthma") closed(opened, /cannot be opened/); // a change may hit only the other reader's message
  }
});

test("without the library, the message says what to install", (t) => {
  const cwd = mkdtempSync(`${tmpdir()}/alone-`);
  t.after(() => rmSync(cwd, { recursive: true }));
  cpSync("node_modules/cloakroom-client", `${cwd}/node_modules/cloakroom-client`, { recursive: true });
  const input = 'require("cloakroom-client"); new (require("cloakroom-client/sealed").Sealer)({ fields: { a: {} } })';
  assert.match(spawnSync("node", { cwd, input, encoding: "utf8" }).stderr, /Error: .*npm install @hpke\/core/);
});

test("reads of a slow field succeed, although together they exceed the limit", async (t) => {
  const app = client(t);
  const ids = [];
  while (ids.length < 20) ids.push((await app.deposit({ passport: "C01X00T47" })).id);
  const strangers = Array.from({ length: 17 }, () => randomUUID());
  const tooMany = assert.rejects(app.resolve(strangers, ["passport"]), { code: "schema", message: /at most 16/ });
  const values = await Promise.all(ids.map((id) => app.name(id, { field: "passport" })));
  assert.deepEqual(new Set(values), new Set(["C01X00T47"]));
  await tooMany;
});
