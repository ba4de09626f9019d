// Repeats the tests that resolve, with the option `undici`. cluster.test.js uses it with real nodes.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { inspect } from "node:util";
import { connect, everyoneIsAda, fake, ID, stored, transport } from "./fakes.js";

const suites = {
  undici5: ["requests", "addresses"],
  undici6: ["requests", "addresses"],
  undici7: ["requests", "addresses"],
  undici: ["requests", "addresses", "actors", "budget", "callers", "hang", "names", "own-writes", "token"],
};

for (const [version, files] of Object.entries(suites)) {
  test(`tracing sees a resolve through ${version}, can add a header, and gets no value`, async (t) => {
    transport.undici = await import(version); // for the tests below too
    const seen = [];
    const trace = ({ request }) => seen.push(request.addHeader("traceparent", "00-01"));
    subscribe("undici:request:create", trace);
    t.after(() => unsubscribe("undici:request:create", trace));
    const node = await fake(t, stored, everyoneIsAda);
    const client = connect(t, [node]);
    await client.deposit({ display_name: "Ada" });
    assert.equal(await client.name(ID), "Ada");
    assert.deepEqual([seen.map(({ path }) => path), node.requests[1].headers.traceparent], [["/v1/resolve"], "00-01"]);
    assert.doesNotMatch(`${seen[0].body}${inspect(seen[0].headers)}`, /Ada/);
  });
  test(`${version} keeps no closed sockets`, async (t) => {
    const signals = [];
    class Client extends transport.undici.Client {
      constructor(origin, options) {
        super(origin, options);
        signals.push(options.connect.signal);
      }
    }
    const node = await fake(t, (response, body) => everyoneIsAda(response.setHeader("Connection", "close"), body));
    const client = connect(t, [node], { undici: { Client } });
    for (let i = 0; i < 9; i++) assert.equal(await client.name(ID), "Ada");
    assert.ok(signals.flatMap((signal) => getEventListeners(signal, "abort")).length <= 2);
  });
  for (const file of files) await import(`./${file}.test.js?${version}`);
}

test("a module that cannot dispatch, as Bun's, leaves the calls to node:http", async (t) => {
  const node = await fake(t, everyoneIsAda);
  assert.equal(await connect(t, [node], { undici: { Client: class {} } }).name(ID), "Ada");
  assert.throws(() => connect(t, [node], { undici: true }), /undici must be the module/);
});
