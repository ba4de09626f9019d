// The Python client's test_mentions.py has the same cases.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { label, toMarker } from "cloakroom-client";
import { startNode } from "cloakroom-client/testing";
import { revealMarkers } from "cloakroom-client/text";
import { connect, everyoneIsAda, fake, hangUp, ID, problem, silent } from "./fakes.js";

const vectors = JSON.parse(readFileSync("test/text.json", "utf8"));
const node = await startNode({ schema: "test/text.yaml" });
after(node.stop);
const client = connect({ after }, [{ url: node.address }], { token: node.token, noun: "Guest" });
const add = async (display_name) => (await client.deposit({ display_name })).id;
const ada = await add("Ada");
const withAda = (pattern) => pattern.replaceAll("%", toMarker(ada));

test("a marker becomes a name, except in a URL, a tag or a longer word", async () => {
  const replaced = vectors.aroundMarkers;
  const kept = [...vectors.noMarkers.map(withAda), null];
  const got = await revealMarkers(client, [...replaced.map(withAda), ...kept], [ada]);
  assert.deepEqual(got, [...replaced.map((pattern) => pattern.replaceAll("%", "Ada")), ...kept]);
  assert.deepEqual(await revealMarkers(client, [toMarker(ada).toUpperCase()], [ada.toUpperCase(), null]), ["Ada"]);
});

test("a pasted marker looks the same for a hidden, erased, restricted and invented person", async () => {
  const [hidden, erased, restricted] = [await add("Bo"), await add("Cy"), await add("Di")];
  await client.erase(erased);
  const args = ["restrict", "--all", restricted, "--addr", node.address, "--token-file", "-"];
  execFileSync(process.env.CLOAKROOM_PROGRAM, args, { input: node.token, env: {} });
  const ids = [hidden, erased, restricted, ID];
  const got = await revealMarkers(client, ids.map(toMarker), [erased, restricted, ID]);
  const labels = ids.map((id) => label(id, "Guest"));
  assert.deepEqual(got, labels);
});

test("one request reads only the allowed people who are mentioned, together with the page's authors", async (t) => {
  const server = await fake(t, everyoneIsAda);
  const reader = connect(t, [server]);
  const [author, stranger, unmentioned] = [randomUUID(), randomUUID(), randomUUID()];
  const texts = [`${toMarker(ID)} ${toMarker(stranger)}`, toMarker(ID)];
  await Promise.all([reader.names([author]), revealMarkers(reader, texts, [ID, unmentioned])]);
  await revealMarkers(reader, [toMarker(stranger)], [ID]);
  await revealMarkers(reader, ["nobody"], () => assert.fail("there is nobody to ask about"));
  const asked = server.requests.filter(({ url }) => url === "/v1/resolve").map(({ body }) => body.ids);
  assert.deepEqual(asked, [[author, ID]]);
});

test("a text full of markers costs at most 100 people, and spares the other texts", async () => {
  const flood = Array.from({ length: 5000 }, () => toMarker(randomUUID())).join(" ");
  let asked;
  const members = async (mentioned) => {
    asked = mentioned;
    return [ada];
  };
  const got = await revealMarkers(client, [flood, withAda("@%")], members);
  assert.deepEqual([asked.length, got[1]], [101, "@Ada"]);
  assert.doesNotMatch(got[0], /ck/);
});

test("a name is inserted once, as it is", async () => {
  const odd = `$& <b>${toMarker(ada)}`;
  const id = await add(odd);
  assert.deepEqual(await revealMarkers(client, [toMarker(id)], [id, ada]), [odd]);
  const format = (name, id) => `<a href="/people/${id}">${name}</a>`;
  const link = format("Ada", ada);
  assert.deepEqual(await revealMarkers(client, [withAda("%,%")], [ada], { format }), [`${link},${link}`]);
});

test("a name with a direction is isolated, after the format has got it unchanged", async () => {
  for (const [name, inside] of vectors.isolatedNames) {
    const id = await add(name);
    const texts = [`@${toMarker(id)}s 3`];
    assert.deepEqual(await revealMarkers(client, texts, [id]), [`@\u2068${inside}\u2069s 3`]);
    const format = (given) => `<b>${given === name}</b>`;
    assert.deepEqual(await revealMarkers(client, texts, [id], { format }), ["@\u2068<b>true</b>\u2069s 3"]);
  }
  const other = await add("Zoë 森川 😀");
  assert.deepEqual(await revealMarkers(client, [toMarker(other)], [other]), ["Zoë 森川 😀"]);
});

test("a refusal or an outage gives labels", async (t) => {
  for (const answer of [problem(429, "budget"), hangUp]) {
    const errors = [];
    const reader = connect(t, [await fake(t, answer)], { retries: 0, onError: (error) => errors.push(error) });
    assert.deepEqual(await revealMarkers(reader, [toMarker(ID)], [ID], { noun: "Member" }), ["Member 63b6"]);
    assert.equal(errors.length, 1);
  }
});

test("no random text fails or shows a person who is not allowed", async () => {
  let seed = 1;
  const below = (n) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const marker = toMarker(ada);
  const words = [...vectors.words, ...vectors.inUrls, ...vectors.noMarkers, marker, marker.slice(0, 9), "\ud800", "\0"];
  const text = () => Array.from({ length: below(30) }, () => words[below(words.length)]).join("");
  const texts = Array.from({ length: 500 }, () => withAda(text()));
  assert.match((await revealMarkers(client, texts, [ada])).join(), /Ada/);
  assert.doesNotMatch((await revealMarkers(client, texts, [ID])).join(), /Ada/);
});

test("a caller who does not say whose names may appear learns it at once", async () => {
  for (const people of [undefined, ada, {}]) await assert.rejects(revealMarkers(client, [], people), /people must be/);
  await assert.rejects(revealMarkers(client, "one text", []), /texts must be/);
});

test("a mistake in the people or the format has a message", async (t) => {
  const texts = [toMarker(ada)];
  await assert.rejects(revealMarkers(client, texts, silent), /people must be/);
  await assert.rejects(revealMarkers(client, texts, [ada], { format: async (name) => name }), /format must/);
  const { mock } = t.mock.method(process, "emitWarning", silent);
  assert.deepEqual(await revealMarkers(client, texts, [{ pseudonym: ada }]), [label(ada, "Guest")]);
  assert.match(mock.calls[0].arguments[0], /such as rows/);
});

test("a long text of tags that never close is left as it is", async () => {
  const pieces = ["<a ", '<a "', `<a"'`, `<a"<a'`, '""', '<a x="', " ", "/", "x-", "a@b"];
  const texts = pieces.map((piece) => withAda(`% <a ${piece.repeat(200_000)}, %`));
  const got = await revealMarkers(client, texts, [ada]);
  assert.ok(got.every((text, i) => text === texts[i].replaceAll(toMarker(ada), "Ada")));
});
