/** @import { Packed } from "./resolver.js" */
const { checkAtLeast } = require("./options.js");

const BUCKETS = 1 << 14;
const ENTRY_BYTES = 396; // beside the texts

/** @param {string} id */
const bucket = (id) => Number.parseInt(id.slice(0, 4), 16) % BUCKETS;

/**
 * @typedef {{ id: string, query: string, packed: Packed, name?: string, begun: number, bucket: number, bytes: number, withheld?: string[] }} Entry
 * `name` is the text of the first field, unless it is empty.
 */

/** Keeps answers. Times alone decide whether one is valid: client/DESIGN.md has the argument. */
class Cache {
  /** @type {Set<Entry>} Oldest first. */
  #entries = new Set();
  /** @type {Map<string, Map<string, Entry>>} One key of query and id would have to be built and hashed for each id. */
  #byQuery = new Map();
  #lastEvent = new Float64Array(BUCKETS).fill(-Infinity);
  #lastReset = -Infinity;
  /** How long after an event another node may still serve the old value. */
  #hold = 0;
  /** Every erasure before this time has been reported. */
  #known = { monotonic: -Infinity, wall: -Infinity };
  #counts = { hits: 0, misses: 0, bytes: 0 };
  /** @type {string | undefined} The token of the event stream. */
  #token;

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

  /** @param {string} token The one with which a new stream has been opened. */
  useToken(token) {
    if (this.#token !== undefined && this.#token !== token) this.reset();
    this.#token = token;
  }

  /** @param {string | undefined} token */
  serves(token) {
    return token !== undefined && token === this.#token;
  }

  stats() {
    return { ...this.#counts, live: this.#live };
  }

  /**
   * Returns the valid answer for each id, or undefined.
   * @param {(string | undefined)[]} ids
   * @param {string} query
   * @param {Set<string>} [withheld] Gets the fields that those answers withheld.
   */
  get(ids, query, withheld) {
    const entries = this.#byQuery.get(query);
    const since = this.#validSince();
    return ids.map((id) => {
      if (!id) return undefined;
      const entry = entries?.get(id);
      if (entry && this.#valid(entry, since)) {
        this.#counts.hits++;
        if (entry.withheld) for (const name of entry.withheld) withheld?.add(name);
        return entry.packed;
      }
      this.#counts.misses++;
      return undefined;
    });
  }

  /**
   * Returns the name of each id, for a query of one field. If any has none, it returns undefined and counts nothing.
   * The cache holds only pseudonyms, so the ids need no check.
   * @param {any[]} ids
   * @param {string} query
   */
  names(ids, query) {
    const entries = this.#byQuery.get(query);
    const since = this.#validSince();
    // In short loops, the processor waits for the memory of several entries at once.
    const found = ids.map((id) => entries?.get(id));
    if (!found.every((entry) => entry?.name !== undefined && this.#valid(entry, since))) return undefined;
    const names = new Map();
    for (let i = 0; i < ids.length; i++) names.set(ids[i], found[i]?.name);
    this.#counts.hits += names.size;
    return names;
  }

  /**
   * @param {string[]} ids
   * @param {import("./resolver.js").People} people
   * @param {string} query
   * @param {number} begun When the read began.
   * @param {string[]} [withheld]
   */
  keep(ids, people, query, begun, withheld) {
    const since = this.#validSince();
    // The caller's ids may be slices of a large text, which V8 would keep with them.
    for (const id of JSON.parse(JSON.stringify(ids))) {
      const packed = people.get(id);
      if (!packed) continue;
      const entry = {
        id,
        query,
        packed,
        withheld,
        name: (typeof packed !== "string" && /** @type {string} */ (Object.values(packed)[0])) || undefined,
        begun,
        bucket: bucket(id),
        bytes: ENTRY_BYTES + 2 * (query.length + JSON.stringify(packed).length),
      };
      if (!this.#valid(entry, since) || entry.bytes > this.maxBytes) continue;
      this.#delete(this.#byQuery.get(query)?.get(id));
      this.#byQuery.set(query, (this.#byQuery.get(query) ?? new Map()).set(id, entry));
      this.#entries.add(entry);
      this.#counts.bytes += entry.bytes;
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
    for (const entry of this.#entries) {
      if (entry.begun > oldest && this.#counts.bytes <= this.maxBytes) break;
      this.#delete(entry);
    }
  }

  /** Returns the time after which a read must have begun. An event for its person makes that later. */
  #validSince() {
    return this.#live ? Math.max(this.#lastReset + this.#hold, performance.now() - this.maxAge) : Infinity;
  }

  /**
   * @param {Entry} entry
   * @param {number} since
   */
  #valid({ begun, bucket }, since) {
    return begun > since && begun > this.#lastEvent[bucket] + this.#hold;
  }

  /** @param {Entry} [entry] */
  #delete(entry) {
    if (!entry) return;
    const entries = this.#byQuery.get(entry.query);
    entries?.delete(entry.id);
    if (!entries?.size) this.#byQuery.delete(entry.query);
    this.#entries.delete(entry);
    this.#counts.bytes -= entry.bytes;
  }
}

exports.Cache = Cache;
