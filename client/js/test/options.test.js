import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";
import { Cloakroom } from "cloakroom-client";
import { Sealer } from "cloakroom-client/sealed";
import { hide, reveal, revealMarkers } from "cloakroom-client/text";
import { connect, everyoneIsAda, fake, ID, json, problem, silent } from "./fakes.js";

const source = { issuer: "https://login.example.org", subject: "1" };

function warnings(t) {
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  return () => mock.calls.map((call) => call.arguments[0]);
}

test("a misspelt option of the client warns once, and the client works", async (t) => {
  const warned = warnings(t);
  const node = await fake(t, everyoneIsAda);
  for (let i = 0; i < 2; i++) {
    const client = connect(t, [node], { readTimout: 500, unset: undefined });
    assert.equal(await client.as("e7").name(ID), "Ada");
  }
  connect(t, [await fake(t, silent)], { cache: { maxage: 1 } });
  new Sealer({ fields: { diagnosis: { lable: "" } }, key: [] });
  const named = warned().map((message) => message.split(",")[0]);
  assert.deepEqual(named, [
    'Cloakroom has no option "readTimout"',
    'cache has no option "maxage"',
    'Sealer has no option "key"',
    'a sealed field has no option "lable"',
  ]);
  assert.match(warned()[0], /Its options: .*readTimeout/);
});

test("a misspelt consistency warns, and gets the stricter read", async (t) => {
  const warned = warnings(t);
  const node = await fake(t, problem(403, "denied"));
  const client = connect(t, [node], { onError() {} });
  for (const options of [{ linearisable: true }, { consistency: "strong" }]) {
    await Promise.allSettled([client.name(ID, options)]);
    await Promise.allSettled([
      client.resolve([ID], ["email"], options),
      client.get(ID, options),
      client.arrange([ID], "email", options),
      client.mintRead([ID], { origin: "https://shop.example", ...options }),
      client.findByEmail("ada@example.org", options),
    ]);
  }
  const sent = node.requests.map(({ headers }) => headers["cloakroom-consistency"]);
  assert.deepEqual(sent, Array(12).fill("linearizable"));
  assert.equal(warned().length, 12);
  assert.equal(warned()[0], 'names has no option "linearisable", and takes it for "linearizable"');
});

test("the consistency `lease` warns once, and no guess overrides `linearizable`", async (t) => {
  const warned = warnings(t);
  const node = await fake(t, everyoneIsAda);
  const client = connect(t, [node]);
  for (const [options, want] of [
    [{ consistency: "lease" }, undefined],
    [{ consistency: "Lease" }, undefined],
    [{ consistency: "lease", linearizable: false }, undefined],
    [{ consistency: "lease", linearizable: true }, "linearizable"],
    [{ consistency: "strong", linearizable: false }, undefined],
  ]) {
    assert.equal(await client.name(ID, options), "Ada");
    assert.equal(node.requests.at(-1).headers["cloakroom-consistency"], want, JSON.stringify(options));
  }
  assert.equal(warned().length, 1);
  assert.match(warned()[0], /^names has no option "consistency", and ignores it/);
});

test("every call warns of an unknown option, and quotes no data", async (t) => {
  const warned = warnings(t);
  const client = connect(t, [await fake(t, problem(403, "denied"))]);
  const options = { odd: "secret" };
  const calls = {
    deposit: () => client.deposit({}, options),
    signUp: () => client.signUp({}, "0123456789abcdef", silent, options),
    update: () => client.update(ID, {}, options),
    erase: () => client.erase(ID, options),
    scheduleErasure: () => client.scheduleErasure(ID, options),
    cancelErasure: () => client.cancelErasure(ID, options),
    findOrCreate: () => client.findOrCreate(source, {}, options),
    lookUp: () => client.lookUp(source, options),
    mintDeposit: () => client.mintDeposit([], options),
    mintUpdate: () => client.mintUpdate(ID, [], options),
    hide: () => hide(client, "", [], [], options),
    reveal: () => reveal(client, "", {}, options),
    revealMarkers: () => revealMarkers(client, [], [], options),
  };
  for (const call of Object.values(calls)) await Promise.allSettled([call()]);
  const named = warned().map((message) => message.split(",")[0]);
  const want = Object.keys(calls).map((call) => `${call} has no option "odd"`);
  assert.deepEqual(named, want);

  await Promise.allSettled([client.get(ID, { "secret@example.org": 1 }), client.get(ID, "secret")]);
  assert.equal(warned().length, want.length + 2);
  assert.doesNotMatch(warned().join(), /secret/);
});

test("the client knows every option that its types declare", () => {
  const read = (file) => readFileSync(`node_modules/cloakroom-client/${file}`, "utf8");
  const types = ["index.d.ts", "text.d.ts", "sealed.d.ts"].map(read).join("");
  const blocks = types.matchAll(/^export interface (?!Page)(?:\w*Options|NewPerson|SealedField)\b.*?^}/gms);
  const declared = [...blocks].flatMap(([block]) => block.match(/(?<=^ {2})\w+(?=\??:)/gm));
  assert.ok(declared.includes("readTimeout"));
  const known = read("src/known-options.js");
  const unknown = declared.filter((name) => !known.includes(`"${name}"`));
  assert.deepEqual(unknown, []);
});

test("an error names the path, the address or the node that it is about", async (t) => {
  const create = (options) => () => new Cloakroom({ addresses: "https://localhost", ...options });
  for (const tokenFile of ["app.token", "../data/token", "/var/run/no-such-folder/sa", "test/text.json"]) {
    assert.throws(create({ tokenFile }), ({ message }) => message.endsWith(resolve(tokenFile)));
  }
  for (const tokenFile of ["/9s3cret+Qx/Zz=", "eyJhbGc.eyJzdWI.s3cretSig"]) {
    assert.throws(create({ tokenFile }), { message: "tokenFile is not usable: ENOENT" });
  }
  assert.throws(create({ token: "t", addresses: "https://a,http://b" }), /number 2 in addresses/);

  assert.throws(create({}), /token is not usable: it is missing/);
  const { url } = await fake(t, problem(404, "no-route"));
  await assert.rejects(connect(t, [{ url: `${url}/v1` }]).get(ID), /address is 127.0.0.1:\d+\/v1$/);
  await assert.rejects(connect(t, [{ url: url.replace("http", "https") }]).get(ID), /speak TLS/);

  for (const answer of [silent, json(404, "a proxy's page")]) {
    const node = await fake(t, answer);
    const client = connect(t, [node], { readTimeout: answer === silent ? 20 : 60_000 });
    await assert.rejects(client.get(ID), ({ message }) => message.endsWith(`from ${new URL(node.url).host}`));
  }
});
