import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, fake, ID, json, problem } from "./fakes.js";

const OTHER = "00000000-0000-4000-8000-000000000002";
const page = (ids, complete, cursor) => json(200, { ids, complete, cursor });

test("pages follow the cursor to another node, and a gap is an error at the end", async (t) => {
  const subjects = { [ID]: { email: "a@b.c" } };
  const first = await fake(t, json(200, { ids: [ID], subjects, complete: true, cursor: "c1" }), problem(503, "sealed"));
  const second = await fake(t, page([OTHER], false));
  const client = connect(t, [first, second], { purpose: "care" });
  const seen = [];
  await assert.rejects(
    async () => {
      const options = { contains: "ad", limit: 1, fields: ["email"], domain: "shop", after: "i7" };
      for await (const { ids, subjects } of client.searchPages("name", options)) seen.push(ids, subjects.get(ID));
    },
    { code: "incomplete" },
  );
  assert.deepEqual(seen, [[ID], { email: "a@b.c" }, [OTHER], undefined]);
  const [{ body, headers }] = second.requests;
  assert.deepEqual(body, { field: "name", contains: "ad", limit: 1, fields: ["email"], cursor: "c1", domain: "shop" });
  assert.deepEqual([headers["cloakroom-purpose"], headers["cloakroom-index"]], ["care", "i7"]);
});

test("findByEmail never guesses", async (t) => {
  for (const [want, ...answers] of [
    [ID, page([ID], true)],
    [ID, page([], false, "c"), page([ID], false)],
    [undefined, page([], false, "c"), page([], true)],
    ["incomplete", page([], false)],
    ["ambiguous", page([ID, OTHER], true, "c")],
    ["ambiguous", page([ID], false, "c"), page([OTHER], true)],
    ["no-route", page([ID], false, "c"), problem(404, "no-route")],
    ["bad-answer", json(200, { complete: true })],
  ]) {
    const node = await fake(t, ...answers);
    const client = connect(t, [node], { retries: 0 });
    assert.equal(await client.findByEmail("ada@example.org", { purpose: "login" }).catch(({ code }) => code), want);
    assert.deepEqual(node.requests[0].body, { field: "email", equals: "ada@example.org", limit: 2 });
    assert.equal(node.requests[0].headers["cloakroom-consistency"], "linearizable");
  }
});

test("arrange sends distinct pseudonyms, and answers with the ids as given", async (t) => {
  const node = await fake(t, json(200, { ids: [ID], missing: [], unavailable: [OTHER] }));
  const client = connect(t, [node]);
  assert.deepEqual(await client.arrange([null], "name"), { ids: [], missing: [], unavailable: [], invalid: [null] });
  const result = await client.arrange([ID.toUpperCase(), OTHER, 7, ID, ID], "name", {
    contains: "",
    order: "ascending",
  });
  assert.deepEqual(result, { ids: [ID.toUpperCase(), ID], missing: [], unavailable: [OTHER], invalid: [7] });
  assert.deepEqual(
    node.requests.map(({ body }) => body),
    [{ ids: [ID, OTHER], field: "name", order: "ascending" }],
  );
});

test("a query that cannot be sent is in no error", async (t) => {
  const client = connect(t, [await fake(t)]);
  await assert.rejects(client.search("name", { contains: "Love\ud800" }), ({ message }) =>
    /^"contains"(?!.*Love)/.test(message),
  );
});

test("search refuses an option that it does not know", async (t) => {
  const client = connect(t, [await fake(t)]);
  await assert.rejects(client.search("name", { contains: "ad", sort: "ascending" }), /no option "sort"/);
  await assert.rejects(client.searchPages("name", { contains: "ad", limt: 5 }).next(), /no option "limt"/);
});

test("search and arrange send the order", async (t) => {
  const node = await fake(t, page([ID], true), json(200, { ids: [ID], missing: [] }));
  const client = connect(t, [node]);
  await client.search("name", { order: "descending", orderBy: ["last", "first"], locale: "sv" });
  await client.arrange([ID], "name", { order: "ascending", locale: "sv" });
  assert.deepEqual(
    node.requests.map(({ body }) => body),
    [
      { field: "name", order: "descending", order_by: ["last", "first"], locale: "sv" },
      { ids: [ID], field: "name", order: "ascending", locale: "sv" },
    ],
  );
});

test("findByEmail needs the purpose of the call or of the client", async (t) => {
  const node = await fake(t, json(200, { ids: [ID], complete: true }));
  await assert.rejects(connect(t, [node]).findByEmail("ada@example.org"), /TypeError.*purpose: "login"/);
  assert.equal(await connect(t, [node], { purpose: "shop" }).findByEmail("ada@example.org"), ID);
  assert.deepEqual(
    node.requests.map(({ headers }) => headers["cloakroom-purpose"]),
    ["shop"],
  );
});
