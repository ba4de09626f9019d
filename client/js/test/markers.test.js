import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { fromMarker, toMarker } from "cloakroom-client";

const [ID, MARKER] = ["0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "ckbnob6pukjvhg7gzkpsgz4dy2fm"];

test("the marker of a pseudonym never changes", () => {
  assert.deepEqual([toMarker(ID), toMarker(ID.toUpperCase()), fromMarker(MARKER)], [MARKER, MARKER, ID]);
  assert.equal(toMarker("00000000-0000-4000-8000-000000000000"), "ckaaaaaaaaabaabaaaaaaaaaaaaa");
});

test("every pseudonym comes back from its marker", () => {
  for (let seed = 0; seed < 2000; seed++) {
    const hex = createHash("md5").update(String(seed)).digest("hex");
    const id = hex.replace(/(.{8})(.{4}).(.{3}).(.{3})/, `$1-$2-4$3-${"89ab"[seed % 4]}$4-`);
    assert.equal(fromMarker(toMarker(id)), id);
    assert.equal(fromMarker(toMarker(id).toUpperCase()), id);
  }
});

test("a pseudonym has only one marker, and no error repeats the text", () => {
  const [unusedBits, version1, variant] = [`${MARKER.slice(0, 27)}n`, "aaiabaaa", "abaabqaa"];
  const forms = [version1, variant].map((middle) => `ckaaaaaaaa${middle}aaaaaaaaaa`);
  const others = ["", null, [MARKER], ID, `x${MARKER.slice(1)}`, `${MARKER}\n`, `@${MARKER}`];
  for (const text of [unusedBits, ...forms, ...others, `${MARKER}a`, `${MARKER}@people.invalid`])
    assert.throws(() => fromMarker(text), new TypeError("expected a marker"));
  for (const id of ["", null, MARKER, ID.replace("-4e", "-1e"), ID.replaceAll("-", "")])
    assert.throws(() => toMarker(id), new TypeError("expected a pseudonym"));
});
