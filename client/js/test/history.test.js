import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { connect, everyoneIsAda, fake, ID, json, problem, until } from "./fakes.js";

const refuse = problem(503, "budget-unavailable", { "Retry-After": "1" });
const late = (ms, answer) => (response, body) => setTimeout(answer, ms, response, body);
const withProbes = (status, answer) => (response, body) =>
  (response.req.url === "/readyz" ? json(status, {}) : answer)(response, body);
/** Reads a name in so many requests at once. */
const pages = (client, length) => Promise.all(Array.from({ length }, (_, i) => client.name(ID, { purpose: `p${i}` })));
/** Returns the number of resolves since its last call. */
const resolves = (nodes) => nodes.flatMap((node) => node.requests.splice(0)).filter((r) => r.url !== "/readyz").length;

describe("slow and refusing nodes", { concurrency: true }, () => {
  test("slow nodes get few second attempts, and one that has recovered is found", async (t) => {
    const slow = late(1000, everyoneIsAda);
    let answer = slow;
    const nodes = [await fake(t, slow), await fake(t, (...request) => answer(...request))];
    const client = connect(t, nodes, { attemptTimeout: undefined, keepOrder: true });
    await pages(client, 20);
    resolves(nodes);
    assert.deepEqual(await pages(client, 19), Array(19).fill("Ada"));
    assert.equal(resolves(nodes), 19);
    answer = everyoneIsAda;
    await client.name(ID);
    assert.equal(resolves([nodes[1]]), 1);
  });

  test("only pages stop retrying in an outage, until a read succeeds", async (t) => {
    let answers = [];
    const next = (...request) => (answers.shift() ?? refuse)(...request);
    const nodes = [await fake(t, withProbes(503, next))];
    const client = connect(t, nodes, { onError() {} });
    await client.name(ID);
    assert.equal(resolves(nodes), 5);
    await client.name(ID);
    await client.mintRead([ID], { origin: "https://shop.example" });
    assert.equal(resolves(nodes), 2);
    answers = [refuse, everyoneIsAda, refuse, everyoneIsAda];
    await Promise.all([client.name(ID), client.resolve([ID], ["display_name"])]);
    assert.equal(await client.name(ID), "Ada");
  });

  for (const [status, want] of [
    [200, "budget-unavailable"],
    [503, "unreachable"],
  ]) {
    test(`after a slow refusal and probes that get ${status}, a page gets ${want}`, async (t) => {
      let answer = withProbes(status, late(5000, refuse));
      let code;
      const node = await fake(t, (...request) => answer(...request));
      const client = connect(t, [node], { readTimeout: 6000, retries: 0, onError: (error) => (code = error.code) });
      await client.name(ID);
      answer = withProbes(status, refuse);
      await client.name(ID);
      assert.equal(code, want);
      answer = everyoneIsAda;
      await until(async () => (await client.name(ID)) === "Ada");
    });
  }
});
