// Checks revealMarkers against a browser's HTML parser and its layout of right-to-left text.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { toMarker } from "cloakroom-client";
import { startNode } from "cloakroom-client/testing";
import { revealMarkers } from "cloakroom-client/text";
import { connect } from "../fakes.js";
import { openPage, startBrowser } from "./rig.js";

const vectors = JSON.parse(readFileSync("test/text.json", "utf8"));
const node = await startNode({ schema: "test/text.yaml" });
after(node.stop);
const client = connect({ after }, [{ url: node.address }], { token: node.token });
const browser = await startBrowser({ after });
const add = async (display_name) => (await client.deposit({ display_name })).id;

test("no name reaches an attribute's value, and a reader sees no marker of a mention", async (t) => {
  let seed = 1;
  const below = (n) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const ada = await add("Ada");
  const piece = () => vectors.htmlPieces[below(vectors.htmlPieces.length)].replace("%", toMarker(ada));
  const texts = Array.from({ length: 10_000 }, () => Array.from({ length: below(25) }, piece).join(""));
  const page = await openPage(t, browser);
  const parse = (htmls) =>
    page.evaluate((all) => {
      const template = document.createElement("template");
      return all.map((html) => {
        template.innerHTML = html;
        const attributes = [...template.content.querySelectorAll("*")].flatMap((element) => [...element.attributes]);
        return { values: attributes.map(({ value }) => value).join(), text: template.content.textContent };
      });
    }, htmls);

  const before = await parse(texts);
  const revealed = await parse(await revealMarkers(client, texts, [ada]));
  assert.ok(before.filter(({ values }) => values.includes(toMarker(ada))).length > 250);
  const leaks = texts.filter((_, i) => revealed[i].values.includes("Ada"));
  assert.deepEqual(leaks, []);
  const raw = texts.filter((_, i) => revealed[i].text.includes(` @${toMarker(ada)}s `));
  assert.deepEqual(raw, []);
});

test("the words after a name stay in their order", async (t) => {
  const page = await openPage(t, browser);
  for (const [name] of vectors.isolatedNames) {
    const id = await add(name);
    const [html] = await revealMarkers(client, [`<i>@${toMarker(id)}</i> <i>3</i> <i>items</i> <i>left</i>`], [id]);
    await page.setContent(html);
    const ends = await page.$$eval("i", (words) => words.map((word) => word.getBoundingClientRect().right));
    const sorted = ends.toSorted((a, b) => a - b);
    assert.deepEqual([ends, new Set(ends).size], [sorted, 4], name);
  }
});
