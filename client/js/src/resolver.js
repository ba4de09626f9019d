/** @import * as api from "../index.js" */
const { timers } = require("./builtins.js");
const { CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");

/**
 * @typedef {api.ResolveOptions & { fields: readonly string[], actor?: string }} Query
 * @typedef {Map<string, string | null>} Texts Fields as JSON, so that callers share no object. Null means missing.
 * @typedef {{ texts: Texts, overBudget: Map<string, CloakroomError>, error?: CloakroomError }} Fetched
 */

const MAX_IDS = 1000;

/** @param {api.ReadOptions} options */
function readHeaders({ purpose, after, linearizable }) {
  return {
    "Cloakroom-Purpose": purpose,
    "Cloakroom-Index": after,
    "Cloakroom-Consistency": linearizable ? "linearizable" : undefined,
  };
}

/** Answers from the cache, and gathers the other ids of one tick into one request. */
class Resolver {
  #cluster;
  #cache;
  /** @type {Map<string, { calls: string[][], fetched: Promise<Map<string[], Fetched>> }>} */
  #batches = new Map();

  /**
   * @param {Pick<import("./cluster.js").Cluster, "send">} cluster
   * @param {import("./cache.js").Cache} [cache]
   */
  constructor(cluster, cache) {
    this.#cluster = cluster;
    this.#cache = cache;
  }

  /**
   * Returns what is known, and the error that kept the rest unavailable or over the budget.
   * @template Id
   * @param {Id[]} asked
   * @param {Query} query
   */
  async resolve(asked, query) {
    const { fields, form, purpose, after, linearizable, partialBudget, actor } = query;
    // With the actor in the key, two actors share neither a request nor a cached value.
    const key = JSON.stringify([fields, form, purpose, after, !!linearizable, !!partialBudget, actor]);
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
    if (partialBudget) result.overBudget = [];
    let refusal;
    for (const [given, id] of ids) {
      const text = id && (cached.get(id) ?? fetched?.texts.get(id));
      if (text) result.subjects.set(given, JSON.parse(text));
      else if (!id) result.invalid.push(given);
      else if (text === null) result.missing.push(given);
      else if (fetched?.overBudget.has(id)) {
        result.overBudget?.push(given);
        refusal = fetched.overBudget.get(id);
      } else result.unavailable.push(given);
    }
    if (refusal) result.retryAfter = refusal.retryAfter;
    return { result, error: result.unavailable.length ? fetched?.error : refusal };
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
      const fetched = timers.setImmediate().then(() => {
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
    let fetched = await this.#fetch(calls.flat(), query, key);
    const alone = (fetched.overBudget.size || refusedForSize(fetched.error)) && new Set(calls.map(String)).size > 1;
    /** @type {Map<string[], Fetched>} */
    const results = new Map();
    for (const ids of calls.sort((a, b) => a.length - b.length)) {
      // Any other error holds for the remaining calls too.
      const { texts, error } = fetched;
      if (alone && (!error || refusedForSize(error))) fetched = await this.#fetch(ids, query, key, texts);
      results.set(ids, fetched);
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
    const overBudget = new Map();
    for (let from = 0; from < ids.length; from += MAX_IDS) {
      const part = ids.slice(from, from + MAX_IDS);
      try {
        const begun = performance.now();
        const { body, retryAfter } = await this.#cluster.send(resolveCall(part, query));
        const found = new Map(Object.entries(body.subjects).map(([id, fields]) => [id, JSON.stringify(fields)]));
        this.#cacheFor(query)?.keep(found, key, begun);
        for (const [id, text] of found) texts.set(id, text);
        for (const id of body.missing ?? []) texts.set(id, null);
        if (!body.over_budget?.length) continue;
        const refusal = new CloakroomError("budget", "some people are over the budget", { status: 429, retryAfter });
        for (const id of body.over_budget) overBudget.set(id, refusal);
      } catch (error) {
        if (!(error instanceof CloakroomError)) throw error;
        if (!query.partialBudget || error.code !== "budget") return { texts, overBudget, error };
        for (const id of part) overBudget.set(id, error); // an older node refuses the whole request
      }
    }
    if (ids.every((id) => texts.has(id) || overBudget.has(id))) return { texts, overBudget };
    return { texts, overBudget, error: new CloakroomError("unavailable", "a shard did not answer", { status: 503 }) };
  }
}

/** @param {CloakroomError} [error] */
function refusedForSize(error) {
  const tooSlow = error?.faults.some(({ reason }) => reason.startsWith("is slow, and one call"));
  return tooSlow || error?.code === "budget" || error?.status === 413;
}

/**
 * @param {string[]} ids
 * @param {Query} query
 */
function resolveCall(ids, { fields, form, purpose, after, linearizable, partialBudget, actor }) {
  const members = [{ partial: true, partial_budget: true }, { partial: true }, {}].slice(partialBudget ? 0 : 1);
  const [body, ...olderBodies] = members.map((newer) => JSON.stringify({ ids, fields, form, purpose, ...newer }));
  return {
    method: "POST",
    path: "/v1/resolve",
    headers: readHeaders({ after, linearizable }),
    body,
    olderBodies,
    actor,
    about: ids,
    expect: "subjects",
    reads: ids.length,
  };
}

module.exports = { MAX_IDS, readHeaders, Resolver };
