import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";
import { Cloakroom } from "cloakroom-client";
import { Sealer } from "cloakroom-client/sealed";
import { hide, reveal, revealMarkers, revealStream } from "cloakroom-client/text";
import { connect, fake, ID, json, problem, silent } from "./fakes.js";

const source = { issuer: "https://login.example.org", subject: "1" };

test("a misspelt option of a constructor throws, also a nested one", () => {
  const good = { addresses: "https://localhost", token: "t", unset: undefined };
  assert.throws(
    () => new Cloakroom({ ...good, readTimout: 500 }),
    /TypeError.*"readTimout". Its options: .*readTimeout/,
  );
  assert.throws(() => new Cloakroom({ ...good, cache: { maxage: 1 } }), /cache has no option "maxage"/);
  assert.throws(() => new Sealer({ fields: { diagnosis: {} }, key: [] }), /Sealer has no option "key"/);
  assert.throws(() => new Sealer({ fields: { diagnosis: { lable: "" } } }), /a sealed field has no option "lable"/);
  const first = Cloakroom.shared("options", good);
  assert.throws(() => Cloakroom.shared("options", { ...good, nuon: "Member" }), /Cloakroom has no option "nuon"/);
  first.close();
});

test("every call rejects an unknown option, sends nothing, and quotes no data", async (t) => {
  const node = await fake(t, problem(403, "denied"));
  const client = connect(t, [node], { purpose: "login" });
  const options = { ifMatch: "secret" };
  const calls = [
    () => client.name(ID, options),
    () => client.names([ID], options),
    () => client.resolve([ID], ["email"], options),
    () => client.get(ID, options),
    () => client.search("email", options),
    () => client.searchPages("email", options).next(),
    () => client.findByEmail("ada@example.org", options),
    () => client.arrange([ID], "email", options),
    () => client.deposit({}, options),
    () => client.signUp({}, "0123456789abcdef", silent, options),
    () => client.claim(ID, options),
    () => client.claimAll([ID], options),
    () => client.update(ID, {}, options),
    () => client.erase(ID, options),
    () => client.scheduleErasure(ID, options),
    () => client.erasureStatus(ID, options),
    () => client.cancelErasure(ID, options),
    () => client.findOrCreate(source, {}, options),
    () => client.lookUp(source, options),
    () => client.tieSource(ID, source, options),
    () => client.mintRead([ID], options),
    () => client.mintDeposit([], options),
    () => client.mintUpdate(ID, [], options),
    () => hide(client, "", [], [], options),
    () => reveal(client, "", {}, options),
    () => revealStream(client, [], {}, options).next(),
    () => revealMarkers(client, [], [], options),
  ];
  for (const call of calls) {
    const [, name] = `${call}`.match(/(\w+)\(/);
    await assert.rejects(call, RegExp(`^TypeError: ${name} has no option "ifMatch". Its options: `), name);
  }
  for (const data of [{ "secret@example.org": 1 }, "secret"]) {
    await assert.rejects(client.get(ID, data), (error) => error instanceof TypeError && !/secret/.test(error.message));
  }
  assert.equal(node.requests.length, 0);
});

test("the client knows every option that its types declare", () => {
  const read = (file) => readFileSync(`node_modules/cloakroom-client/${file}`, "utf8");
  const types = ["index.d.ts", "text.d.ts", "sealed.d.ts"].map(read).join("");
  const blocks = types.matchAll(/^export interface (?:\w*Options|NewPerson|SealedField)\b.*?^}/gms);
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
