// The Python client's test_text.py reads text.json too.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { label } from "cloakroom-client";
import { Sealer } from "cloakroom-client/sealed";
import { startNode } from "cloakroom-client/testing";
import { hide, reveal, revealStream } from "cloakroom-client/text";
import { connect, fake, ID, keyPair } from "./fakes.js";

const vectors = JSON.parse(readFileSync("test/text.json", "utf8"));
const FIELDS = ["display_name", "email", "address"];
const node = await startNode({ schema: "test/text.yaml" });
after(node.stop);
const client = connect({ after }, [{ url: node.address }], { token: node.token, noun: "Guest" });
const people = [];
for (const fields of vectors.people) people.push((await client.deposit(fields)).id);
const ADA = { "[NAME_1]": { id: people[1], field: "display_name" } };

async function streamed(chunks, map) {
  let whole = "";
  for await (const part of revealStream(client, chunks, map)) whole += part;
  return whole;
}

test("the shared texts are hidden, and come back", async () => {
  for (const { why, text, hidden, back = text, spans, unit } of vectors.hide) {
    const got = await hide(client, text, people, FIELDS, { spans, spanUnit: unit });
    assert.equal(got.text, hidden, why);
    assert.equal(await reveal(client, got.text, got.map), back, why);
    assert.equal(await streamed(got.text.split(""), got.map), back, why);
  }
});

test("nothing comes back inside a URL, wherever the stream is cut", async () => {
  for (const pattern of [...vectors.inUrls, ...vectors.outsideUrls]) {
    const text = pattern.replaceAll("%", "[NAME_1]");
    const want = vectors.inUrls.includes(pattern) ? text : pattern.replaceAll("%", "Ada");
    const cuts = [...text].map((_, at) => streamed([text.slice(0, at), text.slice(at)], ADA));
    assert.deepEqual(new Set(await Promise.all([...cuts, streamed([...text], ADA)])), new Set([want]));
  }
});

test("random turns of a conversation come back, through random cuts", async () => {
  let seed = 1;
  const below = (n) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const words = [...vectors.words, ...vectors.people.map((person) => person.display_name)];
  let map = {};
  for (let turn = 0; turn < 150; turn++) {
    // The spaces keep a run of placeholders shorter than a host name.
    const text = Array.from({ length: below(40) }, (_, i) => words[below(words.length)] + (i % 3 ? "" : " ")).join("");
    const got = await hide(client, text, people, FIELDS, { map: turn % 5 ? map : {} });
    assert.doesNotMatch(got.text, /Lovelace|example|Weiß|山田/);
    map = JSON.parse(JSON.stringify(got.map));
    const chunks = [];
    for (let rest = got.text; rest; rest = rest.slice(chunks.at(-1).length)) chunks.push(rest.slice(0, 1 + below(20)));
    assert.equal(await streamed(chunks, map), text);
  }
});

test("a later turn extends a copy of the map, and only the map's placeholders come back", async () => {
  const first = await hide(client, "Ada Lovelace", people, FIELDS);
  const second = await hide(client, "Ada, ada@example.org", people, FIELDS, { map: first.map });
  assert.deepEqual(second.map, {
    "[DISPLAY_NAME_1]": { id: people[0], field: "display_name" },
    "[DISPLAY_NAME_2]": { id: people[1], field: "display_name" },
    "[EMAIL_1]": { id: people[0], field: "email" },
  });
  assert.equal(await reveal(client, second.text, first.map), second.text);
});

test("a stream yields what is certain before it reads on", async () => {
  const parts = [];
  for await (const part of revealStream(client, ["Dear [NA", "ME_1]", ", hi"], ADA)) parts.push(part);
  assert.deepEqual(parts, ["Dear ", "Ada, hi"]);
});

test("erased and restricted people come back as labels, and cannot be hidden", async () => {
  for (const command of [["erase"], ["restrict", "--all"]]) {
    const { id } = await client.deposit({ display_name: "Bo" });
    const { text, map } = await hide(client, "Hi Bo", [id], FIELDS);
    const args = [...command, id, "--addr", node.address, "--token-file", "-"];
    execFileSync(process.env.CLOAKROOM_PROGRAM, args, { input: node.token, env: {} });
    assert.equal(await reveal(client, text, map), `Hi ${label(id, "Guest")}`);
    await assert.rejects(hide(client, "Bo", [people[0], id], FIELDS), { code: "not-found", message: /people\[1\]/ });
  }
});

test("hide fails unless it has read every field of everybody", async (t) => {
  await assert.rejects(hide(client, "", people, FIELDS, { purpose: "display" }), { code: "purpose" });
  await assert.rejects(hide(client, "", people, ["display_name", "emial"]), { status: 422 });
  await assert.rejects(hide(client, "", ["guest"], FIELDS), { code: "malformed-id" });

  const sealed = new Sealer({ fields: { diagnosis: { readers: [keyPair().publicKey] } } });
  const writer = connect(t, [{ url: node.address }], { token: node.token, sealed });
  const { id } = await writer.deposit({ diagnosis: "flu" });
  for (const one of [client, writer]) await assert.rejects(hide(one, "", [id], ["diagnosis"]), { code: "cannot-open" });

  const poor = await startNode({ budget: "1/1h" });
  t.after(poor.stop);
  const partial = connect(t, [{ url: poor.address }], { token: poor.token, partialBudget: true });
  await assert.rejects(hide(partial, "", people, FIELDS), { code: "budget" });

  const away = randomUUID();
  const half = await fake(t, (response) =>
    response.end(JSON.stringify({ subjects: { [ID]: {} }, unavailable: [away] })),
  );
  await assert.rejects(hide(connect(t, [half]), "", [ID, away], FIELDS), { code: "unavailable" });
});

test("a span must fit the text", async () => {
  for (const span of [{ start: 0, end: 1 }, { start: 2, end: 4 }, { start: 3, end: 2 }, { start: -1, end: 2 }, {}])
    await assert.rejects(hide(client, "😀!", [], FIELDS, { spans: [span] }), RangeError);
});
