/** @import { Answer, Call } from "./node.js" */
const { Attempts } = require("./attempts.js");
const { CloakroomError, isOutage } = require("./errors.js");
const { Node } = require("./node.js");
const { checkAtLeast, parseAddresses } = require("./options.js");
const { Token } = require("./token.js");

/** Chooses the nodes for a call, and retries it. */
class Cluster {
  #nodes;
  #preferred = 0;
  #limits;
  #closed = false;

  /** @param {import("../index.js").Options} options */
  constructor(options) {
    const { addresses, ca, readTimeout = 6000, writeTimeout = 30_000, attemptTimeout, retries = 4 } = options;
    checkAtLeast(1, { readTimeout, writeTimeout, attemptTimeout });
    checkAtLeast(0, { retries });
    if (ca && !Buffer.from(ca).includes("-----BEGIN")) throw new TypeError("ca must be PEM text, not a path");
    this.#limits = { readTimeout, writeTimeout, attemptTimeout, retries };
    const urls = parseAddresses(addresses);
    const token = new Token(options);
    this.#nodes = urls.map((url) => new Node(url, token, ca));
  }

  /** The nodes in the order in which to ask them. */
  get nodes() {
    return [...this.#nodes.slice(this.#preferred), ...this.#nodes.slice(0, this.#preferred)];
  }

  /**
   * Asks the next node when one fails or is silent. The silent one may only be slow, so its answer still counts.
   * @param {Call} call
   * @returns {Promise<Answer>}
   */
  async send(call) {
    const { timeout, patience } = this.#times(call);
    const deadline = performance.now() + timeout;
    const queue = this.nodes.map((node) => ({ node, due: 0 }));
    const attempts = new Attempts();
    let nextStart = 0;
    let retries = 0;
    let failure;
    try {
      while ((queue.length || attempts.running.size) && performance.now() < deadline) {
        if (this.#closed) throw new CloakroomError("closed", "the client is closed");
        const wait = Math.min(Math.max(nextStart, queue[0]?.due ?? deadline), deadline) - performance.now();
        const next = wait <= 0 && performance.now() < deadline && queue.shift();
        if (next) {
          this.#avoid(attempts.running.keys());
          attempts.start(next.node, call, patience);
          nextStart = call.once ? deadline : performance.now() + patience;
          continue;
        }
        const outcome = await attempts.next(wait);
        if (!outcome) continue;
        if ("answer" in outcome) {
          this.#preferred = this.#nodes.indexOf(outcome.node);
          return outcome.answer;
        }
        failure = outcome.error;
        if (!anotherNodeMayHelp(failure)) throw failure;
        this.#avoid([outcome.node]);
        if (call.once && failure.outcomeUnknown) throw failure;
        nextStart = 0;
        const due = performance.now() + pause(failure, retries);
        if (due < deadline && retries++ < this.#limits.retries) queue.push({ node: outcome.node, due });
      }
      this.#avoid(attempts.running.keys());
      throw failure ?? new CloakroomError("unreachable", `no answer within ${timeout} ms`);
    } catch (error) {
      if (error instanceof CloakroomError) error.outcomeUnknown = !call.reads && attempts.mayHaveArrived;
      throw error;
    } finally {
      attempts.abort();
    }
  }

  /** @param {Call} call */
  #times({ reads }) {
    const timeout = reads ? this.#limits.readTimeout : this.#limits.writeTimeout;
    const usual = reads ? 300 * Math.ceil(reads / 200) : timeout;
    return { timeout, patience: this.#limits.attemptTimeout ?? Math.min(usual, timeout / this.#nodes.length) };
  }

  /** @param {Iterable<Node>} nodes */
  #avoid(nodes) {
    for (const node of nodes) {
      if (this.#nodes[this.#preferred] === node) this.#preferred = (this.#preferred + 1) % this.#nodes.length;
    }
  }

  close() {
    this.#closed = true;
    for (const node of this.#nodes) node.close();
  }
}

/**
 * During an upgrade, another node may have a route that this one lacks.
 * @param {CloakroomError} error
 */
function anotherNodeMayHelp(error) {
  return isOutage(error) || error.code === "no-route" || error.code === "method-not-allowed";
}

/**
 * Returns how long to wait before asking the same node again.
 * @param {CloakroomError} error
 * @param {number} retries
 */
function pause({ retryAfter, outcomeUnknown }, retries) {
  if (!retryAfter && !outcomeUnknown) return Infinity;
  return retryAfter + 50 * 2 ** Math.min(retries, 5) * (1 + Math.random());
}

module.exports = { Cluster };
