// background.go and _background.py follow the same rule, which client/DESIGN.md has.
/** @import { Trial } from "./cluster.js" */

/** Enough for all trials and probes of six seconds. */
const MAX_BACKGROUND_READS = 8;
/** So many trials stay when probes need room. */
const KEPT_TRIALS = 3;

/** Bounds the trials and probes that are under way. */
class BackgroundReads {
  /** @type {Set<Trial>} Oldest first. */
  #reads = new Set();

  /**
   * Notes a read that begins, and cancels another if there are too many. The oldest trial keeps its whole time, so
   * that it finds the slowest node.
   * @param {Trial} read
   */
  add(read) {
    this.#reads.add(read);
    if (this.#reads.size <= MAX_BACKGROUND_READS) return;
    const reads = [...this.#reads];
    const trials = reads.filter((one) => !one.isProbe);
    const probes = reads.filter((one) => one.isProbe);
    const cancelled = trials.length > KEPT_TRIALS ? trials[1] : probes[0];
    cancelled.isCancelled = true;
    this.delete(cancelled);
  }

  /** @param {Trial} read */
  delete(read) {
    this.#reads.delete(read);
  }
}

module.exports = { BackgroundReads };
