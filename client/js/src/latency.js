// latency.go and _latency.py follow the same rules. client/DESIGN.md has the reasons.
const FORGET_AFTER = 30_000;
/** With five slow nodes, these reads add a tenth to the requests. */
const USUAL_WAIT_EVERY = 40;
const RECENT_READS = 8;
/** Half of the usual wait. */
const QUICK_READ = 150;

/** Remembers how long the last small reads took, so that slow nodes get few second attempts. */
class Latency {
  #reads = 0;
  /** @type {number[]} Newest first. */
  #recent = [];
  #measured = 0;

  /** Counts a read, and returns how long it should wait for one node before it asks another. 0 means the usual time. */
  wait() {
    this.#reads++;
    return this.#reads % USUAL_WAIT_EVERY === 0 ? 0 : this.slowWait();
  }

  /** Returns twice the time of the last read, or of the second slowest if that is more. */
  slowWait() {
    if (performance.now() - this.#measured > FORGET_AFTER) this.#recent = [];
    const second = this.#recent.toSorted((a, b) => b - a)[1] ?? 0;
    return 2 * Math.max(this.#recent[0] ?? 0, second);
  }

  /**
   * Notes the time of a read. Two quick ones in a row show that the nodes are no longer slow.
   * @param {number} took
   */
  measure(took) {
    if (took < QUICK_READ && this.#recent[0] < QUICK_READ) this.#recent = [];
    this.#recent = [took, ...this.#recent].slice(0, RECENT_READS);
    this.#measured = performance.now();
  }
}

module.exports = { Latency };
