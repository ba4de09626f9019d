/** @import * as api from "../index.js" */
import { setImmediate as endOfTick } from "node:timers/promises";
import { CloakroomError } from "./errors.js";
import { canonical } from "./ids.js";

/**
 * @typedef {api.ResolveOptions & { fields: readonly string[] }} Query
 * @typedef {Map<string, string | null>} Texts Fields as JSON, so that callers share no object. Null means missing.
 * @typedef {{ texts: Texts, error?: CloakroomError }} Fetched
 */

const MAX_IDS = 1000;

/** @param {api.ReadOptions} options */
export function readHeaders({ purpose, after, linearizable }) {
  return {
    "Cloakroom-Purpose": purpose,
    "Cloakroom-Index": after,
    "Cloakroom-Consistency": linearizable ? "linearizable" : undefined,
  };
}

/** Answers from the cache, and gathers the other ids of one tick into one request. */
export class Resolver {
  #cluster;
  #cache;
  /** @type {Map<string, { calls: string[][], fetched: Promise<Map<string[], Fetched>> }>} */
  #batches = new Map();

  /**
   * @param {import("./cluster.js").Cluster} cluster
   * @param {import("./cache.js").Cache} [cache]
   */
  constructor(cluster, cache) {
    this.#cluster = cluster;
    this.#cache = cache;
  }

  /**
   * Returns what is known, and the error that kept the rest unavailable.
   * @template Id
   * @param {Id[]} asked
   * @param {Query} query
   */
  async resolve(asked, query) {
    const key = JSON.stringify([query.fields, query.form, query.purpose, query.after, !!query.linearizable]);
    const ids = new Map(asked.map((given) => [given, canonical(given)]));
    const cached = new Map();
    const wanted = [];
    for (const id of ids.values()) {
      if (!id) continue;
      const text = this.#cacheFor(query)?.get(id, key);
      if (text) cached.set(id, text);
      else wanted.push(id);
    }
    const fetched = wanted.length ? await this.#join(wanted, query, key) : undefined;

    /** @type {api.Resolved<Id>} */
    const result = { subjects: new Map(), missing: [], unavailable: [], invalid: [] };
    for (const [given, id] of ids) {
      const text = id && (cached.get(id) ?? fetched?.texts.get(id));
      if (text) result.subjects.set(given, JSON.parse(text));
      else if (!id) result.invalid.push(given);
      else if (text === null) result.missing.push(given);
      else result.unavailable.push(given);
    }
    return { result, error: result.unavailable.length ? fetched?.error : undefined };
  }

  /** @param {Query} query */
  #cacheFor({ after, linearizable }) {
    return after || linearizable ? undefined : this.#cache;
  }

  /**
   * Never joins a request that is under way: it may have begun before an erasure.
   * @param {string[]} wanted
   * @param {Query} query
   * @param {string} key
   */
  async #join(wanted, query, key) {
    let batch = this.#batches.get(key);
    if (!batch) {
      /** @type {string[][]} */
      const calls = [];
      const fetched = endOfTick().then(() => {
        this.#batches.delete(key);
        return this.#fetchBatch(calls, query, key);
      });
      batch = { calls, fetched };
      this.#batches.set(key, batch);
    }
    batch.calls.push(wanted);
    return (await batch.fetched).get(wanted);
  }

  /**
   * Answers several calls with one request. If it is refused for its size, each asks alone, the smallest first.
   * @param {string[][]} calls
   * @param {Query} query
   * @param {string} key
   */
  async #fetchBatch(calls, query, key) {
    let { texts, error } = await this.#fetch(calls.flat(), query, key);
    const alone = refusedForSize(error) && new Set(calls.map(String)).size > 1;
    /** @type {Map<string[], Fetched>} */
    const results = new Map();
    for (const ids of calls.sort((a, b) => a.length - b.length)) {
      // Any other error holds for the remaining calls too.
      if (alone && (!error || refusedForSize(error))) ({ error } = await this.#fetch(ids, query, key, texts));
      results.set(ids, { texts, error });
    }
    return results;
  }

  /**
   * @param {string[]} wanted
   * @param {Query} query
   * @param {string} key
   * @param {Texts} texts What is known already. The answers are added to it.
   * @returns {Promise<Fetched>}
   */
  async #fetch(wanted, query, key, texts = new Map()) {
    const ids = [...new Set(wanted)].filter((id) => !texts.has(id));
    try {
      for (let from = 0; from < ids.length; from += MAX_IDS) {
        const begun = performance.now();
        const { body } = await this.#cluster.send(resolveCall(ids.slice(from, from + MAX_IDS), query));
        const found = new Map(Object.entries(body.subjects).map(([id, fields]) => [id, JSON.stringify(fields)]));
        this.#cacheFor(query)?.keep(found, key, begun);
        for (const [id, text] of found) texts.set(id, text);
        for (const id of body.missing ?? []) texts.set(id, null);
      }
      if (ids.every((id) => texts.has(id))) return { texts };
      return { texts, error: new CloakroomError("unavailable", "a shard did not answer", { status: 503 }) };
    } catch (error) {
      if (error instanceof CloakroomError) return { texts, error };
      throw error;
    }
  }
}

/** @param {CloakroomError} [error] */
function refusedForSize(error) {
  return error?.code === "budget" || error?.status === 413;
}

/**
 * @param {string[]} ids
 * @param {Query} query
 */
function resolveCall(ids, { fields, form, purpose, after, linearizable }) {
  const body = { ids, fields, form, purpose };
  return {
    method: "POST",
    path: "/v1/resolve",
    headers: readHeaders({ after, linearizable }),
    body: JSON.stringify({ ...body, partial: true }),
    oldBody: JSON.stringify(body),
    expect: "subjects",
    reads: ids.length,
  };
}
