import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { Cache } from "../src/cache.js";
import { messages, toEvent } from "../src/events.js";
import { ID } from "./fakes.js";

/** Returns a cache that holds ID, ten seconds into a stream, on clocks that the test moves. */
function warm(t, options = {}) {
  const clock = { now: 0, slept: 0 };
  t.mock.method(performance, "now", () => clock.now);
  t.mock.method(Date, "now", () => clock.now + clock.slept);
  const cache = new Cache(options);
  const hear = (now, event, data = { at_ms: now }) => {
    clock.now = now;
    cache.apply(toEvent({ event, data: JSON.stringify(data) }, { monotonic: 0, wall: 0 }));
  };
  const keep = (begun, id = ID) => cache.keep([id], new Map([[id, { a: "Ada" }]]), "q", begun);
  const serves = () => {
    const name = cache.names([ID], "q")?.get(ID);
    assert.equal(name, cache.get([ID], "q")[0]?.a);
    return name !== undefined;
  };
  hear(0, "hello", { lease_ms: 3000 });
  hear(10_000, "alive");
  keep(10_000);
  assert.ok(serves());
  return { cache, clock, hear, keep, serves };
}

for (const [event, data] of [
  ["changes", { erased: [ID] }],
  ["changes", { changed: [ID] }],
  ["reset", {}],
]) {
  test(`${Object.keys(data)[0] ?? event} voids the reads of the next two leases`, (t) => {
    const { hear, keep, serves } = warm(t);
    hear(11_000, event, data);
    assert.ok(!serves());
    hear(18_000, "alive");
    keep(17_000);
    assert.ok(!serves());
    keep(17_001);
    assert.ok(serves());
  });
}

test("silence counts from at_ms, not from an event's arrival", (t) => {
  const { cache, clock, hear, serves } = warm(t);
  hear(14_000, "alive", { at_ms: 10_500 });
  hear(15_499, "changes", {});
  assert.ok(serves());
  clock.now++;
  assert.ok(!serves());
  cache.trim();
  assert.equal(cache.stats().bytes, 0);
});

test("a sleep stops the cache and ends the stream", (t) => {
  const { clock, hear, serves } = warm(t);
  clock.slept = 5000;
  assert.ok(!serves());
  assert.throws(() => hear(10_001, "alive"), /slept/);
});

test("the cache keeps to its query, size and age", (t) => {
  const { cache, hear, keep, serves } = warm(t, { maxBytes: 2000 });
  assert.equal(cache.get([ID], "other")[0], undefined);
  for (let i = 0; i < 100; i++) keep(10_000, randomUUID());
  assert.ok(!serves() && cache.stats().bytes <= 2000);
  hear(70_000, "alive");
  assert.equal(cache.stats().bytes, 0);
});

test("events may be split anywhere, and a line has a limit", async () => {
  const { value } = await messages([...": comment\n\nevent: alive\r\nid: 7\ndata: {}\n\n"]).next();
  assert.deepEqual(value, { event: "alive", id: "7", data: "{}" });
  await assert.rejects(messages(["x".repeat(2 << 20)]).next());
});
