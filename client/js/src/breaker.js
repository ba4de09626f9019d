// breaker.go and _breaker.py follow the same rules, which client/DESIGN.md has.
const { CloakroomError } = require("./errors.js");

/** Longer than an election. */
const OPEN_AFTER = 3000;
const TRIAL_EVERY = 5000;
const FORGET_OUTAGE_AFTER = 30_000;

const notSent = () => new CloakroomError("unreachable", "no node has answered since a read timed out");

/** The circuit breaker that keeps pages from waiting in an outage. */
class Breaker {
  #lastAnswer = 0;
  /** @type {number | undefined} Since when all reads have failed. */
  #since;
  #open = false;
  /** The last read that failed waited in vain. */
  #hang = false;
  /** @type {number | undefined} The next trial is due TRIAL_EVERY after this. */
  #trial;
  /** When a read last began or failed. */
  #updated = 0;
  /** The same by the wall clock, because the monotonic one stops while a machine is suspended. */
  #updatedWall = 0;

  /** Returns the error for a page that is not sent. */
  refusal() {
    return this.#decide() === "nothing" ? notSent() : undefined;
  }

  /**
   * Decides how a read is sent, or throws if it is not.
   * @param {boolean} [hasLabels]
   */
  admit(hasLabels) {
    const decision = this.#decide();
    if (!hasLabels) return "usual";
    if (decision === "nothing") throw notSent();
    if (decision === "trial") this.#trial = performance.now();
    return decision;
  }

  /** Closes the breaker. */
  answered() {
    this.#lastAnswer = performance.now();
    this.#forget();
  }

  /**
   * Notes a read that no node has served.
   * @param {number} begun
   * @param {boolean} hang It waited in vain.
   */
  failed(begun, hang) {
    const now = performance.now();
    this.#since ??= Math.max(begun, this.#lastAnswer);
    this.#open = now - this.#since >= OPEN_AFTER;
    this.#hang = hang;
    const trial = this.#trial ?? Infinity;
    const isLatestTrial = begun >= trial;
    if (isLatestTrial && now - trial >= TRIAL_EVERY) this.#trial = now;
    this.#update();
  }

  /** Forgets what is too old, and returns what a page would send now. */
  #decide() {
    const now = performance.now();
    const age = Math.max(now - this.#updated, Date.now() - this.#updatedWall);
    this.#update();
    if (age > TRIAL_EVERY) this.#hang = false;
    if (age > FORGET_OUTAGE_AFTER) this.#forget();
    if (!this.#open) return "usual";
    if (now - (this.#trial ?? -Infinity) >= TRIAL_EVERY) return "trial";
    return this.#hang ? "nothing" : "brief";
  }

  #forget() {
    this.#since = undefined;
    this.#trial = undefined;
    this.#open = false;
  }

  #update() {
    this.#updated = performance.now();
    this.#updatedWall = Date.now();
  }
}

module.exports = { Breaker };
