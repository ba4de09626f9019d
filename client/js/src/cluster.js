/** @import { Answer, Call } from "./node.js" */
const { Addresses } = require("./addresses.js");
const { Attempts } = require("./attempts.js");
const { CloakroomError, isOutage } = require("./errors.js");
const { Hang } = require("./hang.js");
const { History } = require("./history.js");
const { checkAtLeast, parseAddresses } = require("./options.js");
const { Token } = require("./token.js");

/** At an address of a name while others are untried. TCP resends after 1 s. */
const CONNECT_TIMEOUT = 1500;
/** A node that refuses a read in less time does not hang. */
const QUICK_REFUSAL = 1000;
const PAGE_IDS = 200;

const closed = () => new CloakroomError("closed", "the client is closed");

/** Chooses the nodes for a call, and retries it. */
class Cluster {
  #closed = false;
  #history = new History();

  /** @param {import("../index.js").Options} options */
  constructor(options) {
    const { addresses, ca, readTimeout = 6000, writeTimeout = 30_000, attemptTimeout, retries = 4 } = options;
    checkAtLeast(1, { readTimeout, writeTimeout, attemptTimeout });
    checkAtLeast(0, { retries });
    if (ca && !Buffer.from(ca).includes("-----BEGIN")) throw new TypeError("ca must be PEM text, not a path");
    if (options.undici && !options.undici.Client) throw new TypeError("undici must be the module");
    this.limits = { readTimeout, writeTimeout, attemptTimeout, retries };
    const urls = parseAddresses(addresses);
    this.token = new Token(options);
    this.addresses = new Addresses(urls, this.token, options);
    this.hang = new Hang(this.addresses);
  }

  /**
   * Asks the next node when one fails or is silent. The silent one may only be slow, so its answer still counts.
   * @param {Call} call
   * @returns {Promise<Answer>}
   */
  async send(call) {
    const { addresses } = this;
    const timeout = call.reads ? this.limits.readTimeout : this.limits.writeTimeout;
    const deadline = performance.now() + timeout;
    const lookup = addresses.refresh(timeout);
    if (lookup) await lookup;
    const patience = this.#patience(call, timeout);
    const maxRetries = call.hasLabels && this.#history.inOutage() ? 0 : this.limits.retries;
    const nodes = addresses.inOrder;
    const queue = nodes.map((node) => ({ node, due: 0 }));
    const attempts = new Attempts();
    const hurried = new Set(); // they may only be slow to connect, so they get another turn
    let nextStart = 0;
    let retries = 0;
    let lookUpNext = false; // when the latest attempt fails or is silent
    let suspectAt = call.reads ? deadline - timeout / 2 : Infinity;
    let failure;
    try {
      while ((queue.length || attempts.running.size || lookUpNext) && performance.now() < deadline) {
        if (this.#closed) throw closed();
        if (lookUpNext && performance.now() >= nextStart) {
          lookUpNext = false;
          await addresses.lookUp(deadline - performance.now(), attempts.count < nodes.length ? 50 : 1000);
          const added = addresses.nodes.filter((node) => !nodes.includes(node));
          nodes.push(...added);
          queue.unshift(...added.map((node) => ({ node, due: 0 })));
          continue;
        }
        const start = lookUpNext ? nextStart : Math.max(nextStart, queue[0]?.due ?? deadline);
        const wait = Math.min(start, deadline) - performance.now();
        const next = wait <= 0 && performance.now() < deadline && queue.shift();
        if (next) {
          addresses.avoid(attempts.running.keys());
          const hurry = next.node.ip && attempts.count + 1 < nodes.length && patience > CONNECT_TIMEOUT;
          if (hurry) hurried.add(next.node);
          attempts.start(next.node, call, hurry ? CONNECT_TIMEOUT : call.once ? patience : 0);
          nextStart = call.once ? deadline : performance.now() + patience;
          lookUpNext = addresses.hasNames;
          continue;
        }
        if (performance.now() >= suspectAt) {
          suspectAt = Infinity;
          this.hang.suspect(false);
        }
        const outcome = await attempts.next(Math.min(wait, suspectAt - performance.now()));
        if (!outcome) continue;
        if ("answer" in outcome) {
          if (attempts.count > 1) addresses.preferred = outcome.node;
          this.hang.clear();
          this.#note(call, outcome.begun, true);
          return outcome.answer;
        }
        failure = this.#closed ? closed() : outcome.error;
        if (!anotherNodeMayHelp(failure)) throw failure;
        const refusedAtOnce = failure.status === 503 && performance.now() - outcome.begun < QUICK_REFUSAL;
        if (call.reads && refusedAtOnce) this.hang.clear();
        addresses.avoid([outcome.node]);
        if (call.once && failure.outcomeUnknown) throw failure;
        nextStart = 0;
        const again = hurried.delete(outcome.node) && failure.code === "unreachable";
        const due = performance.now() + (again ? 0 : pause(failure, retries));
        if (due < deadline && retries++ < maxRetries) queue.push({ node: outcome.node, due });
      }
      addresses.avoid(attempts.running.keys());
      this.#note(call, deadline - timeout, false);
      if (call.reads && (attempts.running.size || this.hang.suspected)) this.hang.suspect(true);
      throw failure ?? new CloakroomError("unreachable", `no answer within ${timeout} ms`);
    } catch (error) {
      if (error instanceof CloakroomError) error.outcomeUnknown = !call.reads && attempts.mayHaveArrived;
      throw error;
    } finally {
      attempts.abort();
    }
  }

  /**
   * Adds a read to the history.
   * @param {Call} call
   * @param {number} begun
   * @param {boolean} served
   */
  #note({ reads }, begun, served) {
    if (!reads) return;
    this.#history.end(begun, served);
    if (reads <= PAGE_IDS && !this.hang.suspected) this.#history.measure(performance.now() - begun);
  }

  /**
   * Returns how long one node may be silent.
   * @param {Call} call
   * @param {number} timeout
   */
  #patience({ reads }, timeout) {
    const usual = reads ? 300 * Math.ceil(reads / PAGE_IDS) : timeout;
    const share = Math.min(usual, timeout / this.addresses.nodes.length);
    const least = reads ? this.#history.begin() : 0;
    return this.limits.attemptTimeout ?? Math.max(share, least);
  }

  close() {
    this.#closed = true;
    this.hang.clear();
    this.addresses.close();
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
