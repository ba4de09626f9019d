import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { label } from "cloakroom-client";
import { connect, everyoneIsAda, fake, ID, silent, stored, transport, until } from "./fakes.js";

/** Returns a client, and a function that reads a name and reports whether that sent nothing. */
function impatient(t, nodes) {
  let message;
  const client = connect(t, nodes, { readTimeout: 200, attemptTimeout: 1, onError: (e) => (message = e.message) });
  return [client, async () => (await client.name(ID)) === label(ID) && /since a read timed out/.test(message)];
}

describe("nodes that hang", { concurrency: true }, () => {
  test("close ends a read that waits", async (t) => {
    let dropped = false;
    const node = await fake(t, (response) => response.on("close", () => (dropped = true)));
    const client = connect(t, [node], { readTimeout: 600_000 });
    const refused = assert.rejects(client.resolve([ID], ["display_name"]), { code: "closed" });
    await until(() => node.requests.length);
    client.close();
    await until(() => dropped);
    await refused;
  });

  test("only calls with labels give up, and a page finds the node that is back", async (t) => {
    let answer = silent;
    const nodes = [await fake(t, silent), await fake(t, (...request) => answer(...request))];
    const [client, givesUp] = impatient(t, nodes);
    assert.equal(await givesUp(), false);
    await until(givesUp);
    assert.equal((await client.mintRead([ID], { origin: "https://shop.example" })).grant, "");
    const resolved = assert.rejects(client.resolve([ID], ["display_name"]), { message: /within 200 ms/ });
    assert.ok(await givesUp(), "a page must not join the resolve of its tick");
    await resolved;
    answer = everyoneIsAda;
    await until(async () => (await client.name(ID)) === "Ada");
    assert.ok(nodes.every((node) => node.requests.every(({ url }) => url === "/v1/resolve")));
  });

  test("a write is sent, and its answer ends it too", async (t) => {
    const node = await fake(t, (response) => response.req.url === "/v1/subjects" && stored(response));
    const [client, givesUp] = impatient(t, [node]);
    await until(givesUp);
    await client.deposit({});
    assert.equal(await givesUp(), false);
  });

  test("the process exits, although its reads get no connection", async (t) => {
    const listen = `require("node:net").createServer().listen({ host: "127.0.0.1", backlog: 1, port: 0 }, function () {
      require("node:fs").writeSync(1, String(this.address().port)); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60000); })`;
    const stopped = spawn(process.execPath, ["--eval", listen]);
    t.after(() => stopped.kill("SIGKILL"));
    const [port] = await once(stopped.stdout, "data");
    const program = `const { Cloakroom } = require("cloakroom-client"), undici = ${!!transport.undici} && require("undici");
      const client = new Cloakroom({ addresses: "http://127.0.0.1:${port}", token: "t", readTimeout: 100, undici, onError() {} });
      for (const purpose of "abcd") client.name("${ID}", { purpose }); // they fill the backlog`;
    await promisify(execFile)(process.execPath, ["--input-type=commonjs", "--eval", program], { timeout: 30_000 });
  });
});
