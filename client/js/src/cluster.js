/** @import { Answer, Call } from "./node.js" */
const { Addresses } = require("./addresses.js");
const { Attempts, firstWithin } = require("./attempts.js");
const { BackgroundReads } = require("./background.js");
const { Breaker, OPEN_AFTER } = require("./breaker.js");
const { CloakroomError, isNodeRefusal, isOutage } = require("./errors.js");
const { Latency } = require("./latency.js");
const { checkAtLeast, parseAddresses } = require("./options.js");
const { isKeptAlive } = require("./process.js");
const { Token } = require("./token.js");

/** At an address of a name while others are untried. TCP resends after 1 s. */
const CONNECT_TIMEOUT = 1500;
/** The longest wait of a page while the breaker is open. */
const BRIEF_TIME = 1000;
/** No page waits for the first trial when it is older. */
const FIRST_TRIAL_WAIT = 2000;
/** A trial counts its time in such steps, so that a freeze of the process uses up only one. */
const TRIAL_STEP = 250;
const PROBE_EVERY = 1000;
/** After a call so long ago, the next may still follow. */
const RECENT_CALL = 500;
/** A process that notices a deadline so late was not running. */
const FROZEN_AFTER = 1000;
/** An attempt that fails in less time has not made its caller wait. */
const SLOW_ATTEMPT = 1000;
/** These may concern only one shard, budget or actor. */
const PARTIAL_REFUSALS = ["unavailable", "budget-unavailable", "overloaded", "directory-stale"];
const PAGE_IDS = 200;

const closed = () => new CloakroomError("closed", "the client is closed");

/**
 * @typedef {object} Trial
 * @property {number} wait How long its page waits.
 * @property {boolean} [isProbe] It has no page.
 * @property {boolean} [isCancelled] Newer reads need its place, so it ends at its next step.
 * @property {CloakroomError} [failure] The error so far.
 */

/** Chooses the nodes for a call, and retries it. */
class Cluster {
  #closed = false;
  #latency = new Latency();
  #background = new BackgroundReads();
  breaker = new Breaker();
  /** @type {Promise<unknown> | undefined} Ends when other pages no longer wait for a trial. */
  #trialWait;
  /** @type {Call | undefined} What the probes repeat, while they are being sent. */
  #probe;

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
  }

  /** @param {Call} call */
  send(call) {
    const begun = performance.now();
    if (this.breaker.admit(call.hasLabels)) return this.#sendTrial(call, begun);
    return call.hasLabels && this.breaker.open ? this.#sendBetweenTrials(call, begun) : this.#send(call, begun);
  }

  /**
   * Waits briefly for requests that then go on in the background.
   * @param {Call} call
   * @param {number} begun
   */
  async #sendTrial(call, begun) {
    const { breaker } = this;
    const { readTimeout } = this.limits;
    const patience = this.#patience(call, readTimeout, this.#latency.slowWait(), readTimeout);
    const isFirst = !breaker.tried;
    breaker.tried = true;
    /** @type {Trial} */
    const trial = { wait: Math.min(breaker.hang && !isFirst ? patience : BRIEF_TIME, BRIEF_TIME, readTimeout) };
    const answer = this.#send({ ...call, dialsOn: this.#dialsOn }, begun, false, trial);
    const ended = Promise.allSettled([answer]).then(() => true); // the client must not keep the values
    if (breaker.trials === 1) this.#trialWait = firstWithin([ended], isFirst ? FIRST_TRIAL_WAIT : trial.wait, true);
    const hasEnded = await firstWithin([ended], trial.wait);
    this.#probeWith(call);
    if (hasEnded) return answer;
    if (breaker.open) throw trial.failure ?? this.#noAnswer(trial.wait);
    return this.#send(call, begun);
  }

  /**
   * @param {Call} call
   * @param {number} begun
   */
  async #sendBetweenTrials(call, begun) {
    const { breaker } = this;
    if (breaker.hang && this.#trialWait) await firstWithin([this.#trialWait], BRIEF_TIME);
    if (breaker.open && breaker.hang) {
      throw new CloakroomError("unreachable", "no node has answered since a read timed out");
    }
    return this.#send(call, begun, breaker.open);
  }

  /**
   * Returns when a page, or any read of slow nodes, is overdue and sends a probe. No page could wait for a slow trial.
   * @param {Call} call
   */
  #earlyProbeDue(call) {
    const slowWait = this.#latency.slowWait();
    const { readTimeout } = this.limits;
    const overdue = Math.max(readTimeout - OPEN_AFTER, 0.75 * slowWait, BRIEF_TIME);
    const wanted = call.hasLabels || slowWait > BRIEF_TIME;
    return wanted && overdue < readTimeout ? performance.now() + overdue : Infinity;
  }

  /**
   * Repeats a page's read each second while the breaker is open, in place of an earlier page's.
   * @param {Call} call
   */
  #probeWith(call) {
    if (!call.hasLabels || !this.breaker.open) return;
    const repeat = () => {
      if (!this.breaker.wantsProbe()) this.#probe = undefined;
      if (!this.#probe) return;
      setTimeout(repeat, PROBE_EVERY).unref();
      this.#sendProbe(this.#probe);
    };
    if (!this.#probe) setTimeout(repeat, PROBE_EVERY / 2).unref();
    this.#probe = call;
  }

  /**
   * Repeats a read in the background. No page waits for it, and only an answer changes the breaker.
   * @param {Call} call
   */
  #sendProbe(call) {
    const probe = { wait: BRIEF_TIME, isProbe: true };
    this.#send({ ...call, dialsOn: this.#dialsOn }, performance.now(), false, probe).catch(() => {});
  }

  /** Reports whether the process is not about to exit, so that a trial or a probe may go on connecting. */
  #dialsOn = () => performance.now() - this.breaker.updated < RECENT_CALL || isKeptAlive();

  /**
   * Asks the next node when one fails or is silent. The silent one may only be slow, so its answer still counts.
   * @param {Call} call
   * @param {number} begun
   * @param {boolean} [brief] It is a page between two trials.
   * @param {Trial} [trial] It asks all nodes at once. It can fail long after a node is back, so it avoids none.
   * @returns {Promise<Answer>}
   */
  async #send(call, begun, brief, trial) {
    const { addresses } = this;
    const wholeTime = call.reads ? this.limits.readTimeout : this.limits.writeTimeout;
    const timeout = brief ? Math.min(wholeTime, BRIEF_TIME) : wholeTime;
    let deadline = begun + timeout;
    const lookup = !trial && addresses.refresh(timeout); // its requests for /readyz would keep the process alive
    if (lookup) await lookup;
    if (trial && addresses.hasNames) await addresses.lookUp(trial.wait);
    const usual = !brief && !trial;
    const slowWait = call.reads && usual ? this.#latency.wait() : 0;
    const maxRetries = usual ? this.limits.retries : 0;
    const nodes = addresses.inOrder;
    const queue = nodes.map((node) => ({ node, due: 0 }));
    const attempts = new Attempts();
    const hurried = new Set(); // they may only be slow to connect, so they get another turn
    let nextStart = 0;
    let retries = 0;
    let lookUpNext = false; // when the latest attempt fails or is silent
    let failure;
    let waited = false;
    let refusedInPart = false;
    const isSmallRead = call.reads && call.reads <= PAGE_IDS;
    let probeDue = isSmallRead && usual ? this.#earlyProbeDue(call) : Infinity;
    if (trial) this.#background.add(trial);
    try {
      while ((queue.length || attempts.running.size || lookUpNext) && performance.now() < deadline) {
        if (this.#closed) throw closed();
        if (trial?.isCancelled) throw this.#noAnswer(timeout);
        if (performance.now() >= probeDue) {
          probeDue = Infinity;
          if (this.breaker.admitEarlyProbe()) this.#sendProbe(call);
        }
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
          if (!trial) addresses.avoid(attempts.running.keys());
          const patience = trial ? 0 : this.#patience(call, timeout, slowWait, deadline - performance.now());
          const hurry = next.node.ip && attempts.count + 1 < nodes.length && patience > CONNECT_TIMEOUT;
          if (hurry) hurried.add(next.node);
          attempts.start(next.node, call, hurry ? CONNECT_TIMEOUT : call.once ? patience : 0);
          nextStart = call.once ? deadline : performance.now() + patience;
          lookUpNext = addresses.hasNames && !trial;
          continue;
        }
        const stepEnd = performance.now() + TRIAL_STEP;
        const step = trial ? TRIAL_STEP : probeDue - performance.now();
        const outcome = await attempts.next(Math.min(wait, step), !!trial);
        if (trial) deadline += Math.max(performance.now() - stepEnd, 0);
        if (!outcome) continue;
        if ("answer" in outcome) {
          if (attempts.count > 1) addresses.preferred = outcome.node;
          if (isSmallRead) this.#latency.measure(performance.now() - outcome.begun);
          this.breaker.answered();
          return outcome.answer;
        }
        const error = this.#closed ? closed() : outcome.error;
        if (!anotherNodeMayHelp(error)) {
          if (error.status) this.breaker.answered();
          throw error;
        }
        if (isNodeRefusal(error) || !isNodeRefusal(failure)) failure = error;
        if (trial) {
          error.outcomeUnknown = false; // it is a read
          trial.failure = failure;
        }
        waited ||= performance.now() - outcome.begun >= SLOW_ATTEMPT;
        refusedInPart ||= PARTIAL_REFUSALS.includes(error.code);
        if (brief && refusedInPart) {
          addresses.preferred = outcome.node; // the others may hang
          throw error;
        }
        if (!trial) addresses.avoid([outcome.node]);
        if (call.once && error.outcomeUnknown) throw error;
        nextStart = 0;
        const again = hurried.delete(outcome.node) && error.code === "unreachable";
        const due = performance.now() + (again ? 0 : pause(error, retries));
        if (due < deadline && retries++ < maxRetries) queue.push({ node: outcome.node, due });
      }
      if (!trial) addresses.avoid(attempts.running.keys());
      waited ||= attempts.running.size > 0;
      const wasFrozen = performance.now() - deadline > FROZEN_AFTER;
      const hang = waited && !refusedInPart;
      if (trial && !trial.isProbe) this.breaker.trialFailed(begun, hang);
      if (call.reads && usual && !wasFrozen) this.breaker.failed(begun, hang, this.#latency.slowWait());
      if (usual) this.#probeWith(call);
      throw failure ?? this.#noAnswer(timeout);
    } catch (error) {
      if (error instanceof CloakroomError) error.outcomeUnknown = !call.reads && attempts.mayHaveArrived;
      throw error;
    } finally {
      attempts.abort();
      if (trial) this.#background.delete(trial);
    }
  }

  /**
   * Returns how long one node may be silent. A slow node gets longer, but a fifth of the time stays for the next.
   * @param {Call} call
   * @param {number} timeout
   * @param {number} slowWait
   * @param {number} timeLeft
   */
  #patience({ reads }, timeout, slowWait, timeLeft) {
    const usual = reads ? 300 * Math.ceil(reads / PAGE_IDS) : timeout;
    const share = Math.min(usual, timeout / this.addresses.nodes.length);
    return this.limits.attemptTimeout ?? Math.max(share, Math.min(slowWait, 0.8 * timeLeft));
  }

  /** @param {number} time */
  #noAnswer(time) {
    const asked = new Set(this.addresses.nodes.map(({ address }) => address));
    return new CloakroomError("unreachable", `no answer within ${Math.round(time)} ms from ${[...asked].join(", ")}`);
  }

  close() {
    this.#closed = true;
    this.breaker.answered(); // so that pages report that the client is closed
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

exports.Cluster = Cluster;
