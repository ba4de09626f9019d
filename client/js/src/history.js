// history.go and _history.py follow the same rules. client/DESIGN.md has the reasons.
const FORGET_AFTER = 30_000;
/** Longer than an election. */
const OUTAGE_AFTER = 4000;
/** With five slow nodes, the trials add a tenth to the requests. */
const TRIAL_EVERY = 40;

/** Remembers how the recent reads went, to ration the attempts of the next. */
class History {
  #reads = 0;
  #average = 0;
  #lastEnd = 0;
  /** The start of the first read that has failed since one succeeded. */
  #failingSince = Infinity;

  /** Counts a read, and returns how long it must at least wait for one node before it asks another. */
  begin() {
    if (performance.now() - this.#lastEnd > FORGET_AFTER) {
      this.#average = 0;
      this.#failingSince = Infinity;
    }
    this.#reads++;
    return this.#reads % TRIAL_EVERY ? 2 * this.#average : 0;
  }

  /** @param {number} took The duration of a small read. */
  measure(took) {
    this.#average += (took - this.#average) / 8;
  }

  /**
   * @param {number} begun
   * @param {boolean} served
   */
  end(begun, served) {
    this.#lastEnd = performance.now();
    if (served) this.#failingSince = Infinity;
    else if (this.#failingSince === Infinity) this.#failingSince = begun;
  }

  /** Reports whether all reads have failed for some seconds. */
  inOutage() {
    return this.#lastEnd - this.#failingSince >= OUTAGE_AFTER;
  }
}

module.exports = { History };
