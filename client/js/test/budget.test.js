import assert from "node:assert/strict";
import { test } from "node:test";
import { label } from "cloakroom-client";
import { startNode } from "cloakroom-client/testing";
import { connect } from "./fakes.js";

test("over the budget, the people who count keep their names", async (t) => {
  const { address, token, client: strict, stop } = await startNode({ budget: "2/1h" });
  t.after(stop);
  const errors = [];
  const client = connect(t, [{ url: address }], { token, partialBudget: true, onError: (error) => errors.push(error) });
  const ids = [];
  for (const display_name of ["Ada", "Bo", "Cy", "Di"]) ids.push((await client.deposit({ display_name })).id);
  const [ada, bo, cy, di] = ids;
  assert.deepEqual((await client.resolve([ada], ["display_name"])).overBudget, []);

  // The first new person fits, and the others do not.
  const [small, large] = await Promise.all([client.name(bo), client.names([ada, cy, di])]);
  assert.deepEqual([...large.values(), small], ["Ada", label(cy), label(di), "Bo"]);
  assert.deepEqual(
    errors.map(({ code }) => code),
    ["budget"],
  );

  const { subjects, retryAfter, ...rest } = await client.resolve([ada, cy.toUpperCase()], ["display_name"]);
  assert.deepEqual(rest, { missing: [], unavailable: [], invalid: [], overBudget: [cy.toUpperCase()] });
  assert.ok(subjects.has(ada) && retryAfter > 0);
  assert.deepEqual([...(await strict.names([ada, cy])).values()], ["Ada", label(cy)]);
  assert.deepEqual([...(await strict.names([ada, cy], { partialBudget: false })).values()], [label(ada), label(cy)]);
  await assert.rejects(strict.resolve([ada, cy], ["display_name"]), { code: "budget" });
});
