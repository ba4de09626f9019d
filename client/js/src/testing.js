/** @import * as api from "../testing.js" */
const { Cloakroom } = require("./client.js");

const { spawn } = process.getBuiltinModule("node:child_process");
const { createInterface } = process.getBuiltinModule("node:readline");

const START_TIMEOUT = 60_000;

/** @type {typeof api.startNode} */
async function startNode(options = {}) {
  const {
    program = process.env.CLOAKROOM_PROGRAM || "cloakroom",
    schema,
    budget = [],
    safe,
    sealed,
    dates,
    ...others
  } = options;
  for (const name in others) throw new TypeError(`startNode has no option "${name}"`);
  // The system closes the node's standard input when this process ends, however it ends.
  const args = ["dev", "--listen=127.0.0.1:0", "--watch-stdin"];
  if (safe) args.push("--safe");
  if (schema) args.push(`--schema=${schema}`);
  for (const one of [budget].flat()) args.push(`--budget=${one}`);
  // The settings for a real cluster must not reach the node.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("CLOAKROOM_")));
  const child = spawn(program, args, { env });
  const ended = new Promise((resolve) => child.on("close", resolve));
  const { address, token } = await ready(child, program);
  const handles = /** @type {{ ref?(): void, unref?(): void }[]} */ ([child, ...child.stdio]);
  for (const handle of handles) handle.unref?.(); // under Bun, standard input has no unref

  const client = new Cloakroom({ addresses: address, token, sealed, dates });
  /** @type {((done: boolean) => void)[]} */
  const waiting = [];
  createInterface(child.stdout).on("line", (line) => line === "reset done" && waiting.shift()?.(true));
  child.stdin.on("error", () => {}); // the node has ended, which `reset` reports
  async function reset() {
    const timer = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT); // it also keeps this process alive
    child.stdin.write("reset\n");
    const done = await Promise.race([new Promise((resolve) => waiting.push(resolve)), ended]);
    clearTimeout(timer);
    if (done !== true) throw new Error(`"${program} dev" ended before it was empty`);
  }
  async function stop() {
    client.close();
    for (const handle of handles) handle.ref?.();
    child.kill();
    await ended;
  }
  return { address, token, client, reset, stop };
}

/**
 * @param {import("node:child_process").ChildProcessWithoutNullStreams} child
 * @param {string} program
 * @returns {Promise<{ address: string, token: string }>}
 */
function ready(child, program) {
  let out = "";
  let complaint = "";
  const timer = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT);
  return new Promise((resolve, reject) => {
    child.stdout.setEncoding("utf8").on("data", (text) => {
      out += text;
      const [, address, token] = /^ready (\S+)\ntoken (\S+)\n/m.exec(out) ?? [];
      if (token) resolve({ address, token });
    });
    child.stderr.setEncoding("utf8").on("data", (text) => {
      complaint = (complaint + text).slice(-4096);
    });
    child.on("error", (/** @type {NodeJS.ErrnoException} */ { code }) => {
      reject(new Error(`cannot run "${program}" (${code}): put cloakroom on PATH, or set CLOAKROOM_PROGRAM`));
    });
    child.on("close", (code, signal) => {
      reject(new Error(`"${program} dev" ended (${signal ?? code}) before it was ready: ${complaint.trim()}`));
    });
  }).finally(() => clearTimeout(timer));
}

module.exports = { startNode };
