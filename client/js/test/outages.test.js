// Runs the scenarios that all clients share, on a simulated clock. testdata/outages.txt explains their lines.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Cloakroom, CloakroomError } from "cloakroom-client";
import { Node, read } from "../src/node.js";
import { ID } from "./fakes.js";

/** Replaces the clocks and setTimeout. */
class Clock {
  now = 0;
  /** What the wall clock is ahead. */
  jump = 0;
  #timers = new Set();

  constructor(t, [frozenFrom, frozenUntil] = []) {
    t.mock.method(performance, "now", () => this.now);
    t.mock.method(Date, "now", () => this.now + this.jump);
    t.mock.method(globalThis, "clearTimeout", (timer) => this.#timers.delete(timer));
    t.mock.method(globalThis, "setTimeout", (run, delay) => {
      const due = this.now + delay;
      const timer = { run, at: frozenFrom < due && due < frozenUntil ? frozenUntil : due, unref() {} };
      this.#timers.add(timer);
      return timer;
    });
  }

  sleep = (delay) => new Promise((resolve) => setTimeout(resolve, delay));

  /** Fires the timers in order, until none is left. */
  async run() {
    while (this.#timers.size) {
      const timer = [...this.#timers].reduce((first, other) => (other.at < first.at ? other : first));
      this.#timers.delete(timer);
      this.now = timer.at;
      timer.run();
      await setImmediate();
      await setImmediate(); // the client waits for one to gather the reads of a tick
    }
  }
}

/** Reads "1" or "1..2". */
function parseRange(text) {
  const [least, most = least] = text.split("..").map(Number);
  return [least, most];
}

function inRange(number, text) {
  const [least, most] = parseRange(text);
  return least <= number && number <= most;
}

/** Returns what a node does with a request that begins at `now`, and when. */
function behaviour(phases, node, now) {
  let kind;
  let at;
  for (const [from, ...nodes] of phases) {
    if (Number(from) > now && kind !== "hangs") break;
    const [word, delay = 0] = nodes[node].split(":");
    kind = word;
    at = Math.max(now, from) + Number(delay);
  }
  return { kind, at: kind === "hangs" || kind === "loses" ? at + 3_600_000 : at };
}

function respond(kind) {
  if (kind === "down") throw new CloakroomError("unreachable", "ECONNREFUSED");
  const answer = (statusCode, body, headers = {}) =>
    read({ statusCode, headers, chunks: [Buffer.from(JSON.stringify(body))] }, "node", "subjects");
  if (kind === "ok") return answer(200, { subjects: { [ID]: { display_name: "Ada" } } });
  if (kind === "proxy") return answer(502, "");
  return answer(503, { type: `/problems/${kind}` }, { "retry-after": "1" });
}

/** Returns a line for each call that did not go as expected. `prepare` may change the clock. */
async function runScenario(t, text, prepare = () => {}) {
  const lines = text.split("\n").map((line) => line.trim().split(" "));
  const linesOf = (word) => lines.filter(([first]) => first === word).map((words) => words.slice(1));
  const phases = linesOf("nodes");
  const clock = new Clock(t, linesOf("frozen")[0]?.map(Number));
  const addresses = phases[0].slice(1).map((_, i) => `http://127.0.0.1:${i + 1}`);
  const readTimeout = Number(linesOf("timeout")[0] ?? 6000);
  const client = new Cloakroom({ addresses, token: "secret", keepOrder: true, readTimeout, onError() {} });
  const requests = [];
  const nodes = []; // in the order of their first request, which is that of the addresses
  const open = new Set();
  t.mock.method(Node.prototype, "ask", async function ({ body }, abort) {
    requests.push(JSON.parse(body).purpose);
    if (!nodes.includes(this)) nodes.push(this);
    const { kind, at } = behaviour(phases, nodes.indexOf(this), clock.now);
    const request = {};
    open.add(request);
    abort.listeners.add(() => open.delete(request));
    await clock.sleep(at - clock.now);
    open.delete(request);
    return respond(kind);
  });
  const ask = {
    page: async (options) => (await client.name(ID, options)) === "Ada",
    resolve: (options) => client.resolve([ID], ["display_name"], options).catch(() => false),
  };
  const faults = [];
  async function check(at, words) {
    const [call, , wantResult, wantTime, wantRequests] = words;
    await clock.sleep(at);
    if (call === "open") {
      if (!inRange(open.size, words[2])) faults.push(`${words.join(" ")} at ${at}: got ${open.size}`);
      return;
    }
    const purpose = `${call}-${at}`;
    const result = (await ask[call]({ purpose })) ? "names" : "none";
    const took = clock.now - at;
    const count = requests.filter((one) => one === purpose).length;
    const asExpected = result === wantResult && inRange(took, wantTime) && inRange(count, wantRequests);
    if (!asExpected) faults.push(`${words.join(" ")} at ${at}: got ${result} after ${took} ms and ${count} requests`);
  }
  const calls = [];
  for (const words of lines.filter(([first]) => first in ask || first === "open")) {
    const [times, step = 1] = words[1].split("/");
    const [first, last] = parseRange(times);
    for (let at = first; at <= last; at += Number(step)) calls.push(check(at, words));
  }
  prepare(clock);
  await clock.run();
  await Promise.all(calls);
  return faults;
}

for (const text of readFileSync("testdata/outages.txt", "utf8").split("\nscenario ").slice(1)) {
  const [name] = text.split("\n");
  test(name, async (t) => assert.deepEqual(await runScenario(t, text.slice(name.length)), []));
}

for (const [name, jump, page] of [
  ["a machine that was suspended forgets a hang", 60_000, "page 10800 names 0 1"],
  ["a clock that is set back does not delay the next trial", -60_000, "page 10800 none 0 0\npage 11100 names 0 1"],
]) {
  test(name, async (t) => {
    const text = `nodes 0 loses\nnodes 10700 ok\npage 0 none 6000 2\npage 6100 none 1000 1\n${page}`;
    const setClock = (clock) => setTimeout(() => (clock.jump = jump), 8500);
    assert.deepEqual(await runScenario(t, text, setClock), []);
  });
}
