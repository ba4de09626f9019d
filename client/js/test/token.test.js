import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { connect, fake, ID, problem, silent, stored } from "./fakes.js";

const tokens = (node) => node.requests.map(({ headers }) => headers.authorization.replace("Bearer ", ""));
const refuse = problem(401, "unauthenticated");

function tokenFile(t, text) {
  const folder = mkdtempSync(join(tmpdir(), "token"));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "token"), text);
  return { token: undefined, tokenFile: join(folder, "token") };
}

test("a token file is followed, and may be empty or missing for a while", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const node = await fake(t, stored);
  const options = tokenFile(t, "\ufeffold\r\n");
  const client = connect(t, [node], options);
  for (const text of ["", undefined, "new\n"]) {
    if (text === undefined) rmSync(options.tokenFile);
    else writeFileSync(options.tokenFile, text);
    now += 1000;
    await client.get(ID);
  }
  assert.deepEqual(tokens(node), ["old", "old", "new"]);
});

test("a call and the stream are repeated once if the file is replaced in mid-request", async (t) => {
  for (const cache of [false, true]) {
    const options = tokenFile(t, "old");
    const replace = (text) => (response) => {
      writeFileSync(options.tokenFile, text);
      refuse(response);
    };
    const node = await fake(t, replace("new"), replace("newer"));
    const error = await new Promise((onError) => {
      const client = connect(t, [node], { ...options, cache: cache && { silence: 60_000 }, onError });
      if (!cache) client.update(ID, {}).catch(onError);
    });
    assert.deepEqual([error.code, error.outcomeUnknown, tokens(node)], ["unauthenticated", false, ["old", "new"]]);
  }
});

test("a token that has not changed is not sent again", async (t) => {
  const node = await fake(t, refuse);
  await assert.rejects(connect(t, [node], { token: async () => "same\n" }).deposit({}), { status: 401 });
  assert.deepEqual(tokens(node), ["same"]);
});

test("a token function that fails or hangs ends the call, and is not quoted", async (t) => {
  const node = await fake(t, stored);
  const discreet = (error) => /token/.test(error.message) && !inspect(error).includes("secret");
  for (const token of [() => "secret\nx", () => JSON.parse("secret"), () => Promise.reject("secret"), silent]) {
    await assert.rejects(connect(t, [node], { token }).get(ID), discreet);
  }
  assert.throws(() => connect(t, [node], { token: undefined, tokenFile: "secret" }), discreet);
  const hanging = connect(t, [node], { token: () => new Promise(silent), readTimeout: 20 });
  await assert.rejects(hanging.get(ID), { code: "unreachable" });
  assert.equal(node.requests.filter(({ url }) => url !== "/readyz").length, 0);
});
