const { checkAtLeast } = require("./options.js");

const BUCKETS = 1 << 14;
const ENTRY_BYTES = 300; // beside the texts

/** @param {string} id */
const bucket = (id) => Number.parseInt(id.slice(0, 4), 16) % BUCKETS;

/** Keeps answers as JSON text. Times alone decide whether one is valid: client/DESIGN.md has the argument. */
class Cache {
  /** @type {Map<string, { text: string, begun: number, bytes: number }>} Oldest first. */
  #entries = new Map();
  #lastEvent = new Float64Array(BUCKETS).fill(-Infinity);
  #lastReset = -Infinity;
  /** How long after an event another node may still serve the old value. */
  #hold = 0;
  /** Every erasure before this time has been reported. */
  #known = { monotonic: -Infinity, wall: -Infinity };
  #counts = { hits: 0, misses: 0, bytes: 0 };

  /** @param {import("../index.js").CacheOptions} options */
  constructor({ maxBytes = 32 << 20, maxAge = 60_000, silence = 5000 }) {
    checkAtLeast(1, { maxBytes, maxAge });
    checkAtLeast(2000, { silence });
    this.maxBytes = maxBytes;
    this.maxAge = maxAge;
    this.silence = silence;
  }

  /** Checks two clocks: one stops while the machine sleeps, and the other can be set. */
  get #live() {
    return Math.max(performance.now() - this.#known.monotonic, Date.now() - this.#known.wall) < this.silence;
  }

  stats() {
    return { ...this.#counts, live: this.#live };
  }

  /**
   * @param {string} id
   * @param {string} query
   */
  get(id, query) {
    const entry = this.#entries.get(id + query);
    const text = entry && this.#valid(id, entry.begun) ? entry.text : undefined;
    this.#counts[text ? "hits" : "misses"]++;
    return text;
  }

  /**
   * @param {Map<string, string>} texts
   * @param {string} query
   * @param {number} begun When the read began.
   */
  keep(texts, query, begun) {
    for (const [id, text] of texts) {
      const key = id + query;
      const bytes = ENTRY_BYTES + 2 * (key.length + text.length);
      if (!this.#valid(id, begun) || bytes > this.maxBytes) continue;
      this.#delete(key);
      this.#entries.set(key, { text, begun, bytes });
      this.#counts.bytes += bytes;
    }
    this.trim();
  }

  /** @param {string} id */
  forget(id) {
    this.#lastEvent[bucket(id)] = performance.now();
  }

  /** @param {import("./events.js").Event} event */
  apply({ reset, lease = 0, ids = [], known }) {
    this.#hold = Math.max(this.#hold, 2 * lease);
    if (reset) this.reset();
    for (const id of ids) this.forget(id);
    if (known) this.#known = known;
    this.trim();
  }

  /** Drops everything, and serves nothing until the stream is heard again. */
  reset() {
    this.#lastReset = performance.now();
    this.#known = { monotonic: -Infinity, wall: -Infinity };
    this.trim();
  }

  trim() {
    const oldest = this.#live ? performance.now() - this.maxAge : Infinity;
    for (const [key, { begun }] of this.#entries) {
      if (begun > oldest && this.#counts.bytes <= this.maxBytes) break;
      this.#delete(key);
    }
  }

  /**
   * @param {string} id
   * @param {number} begun
   */
  #valid(id, begun) {
    const settled = Math.max(this.#lastReset, this.#lastEvent[bucket(id)]) + this.#hold;
    return this.#live && begun > settled && performance.now() - begun < this.maxAge;
  }

  /** @param {string} key */
  #delete(key) {
    this.#counts.bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }
}

module.exports = { Cache };
