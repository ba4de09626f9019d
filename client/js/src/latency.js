// latency.go and _latency.py follow the same rules. client/DESIGN.md has the reasons.
const FORGET_AFTER = 30_000;
/** With five slow nodes, these reads add a tenth to the requests. */
const USUAL_WAIT_EVERY = 40;

/** Remembers how long the last small read took, so that slow nodes get few second attempts. */
class Latency {
  #reads = 0;
  #last = 0;
  #measured = 0;

  /** Counts a read, and returns how long it should wait for one node before it asks another. 0 means the usual time. */
  wait() {
    this.#reads++;
    const forgotten = performance.now() - this.#measured > FORGET_AFTER;
    return forgotten || this.#reads % USUAL_WAIT_EVERY === 0 ? 0 : 2 * this.#last;
  }

  /** @param {number} took */
  measure(took) {
    this.#last = took;
    this.#measured = performance.now();
  }
}

module.exports = { Latency };
