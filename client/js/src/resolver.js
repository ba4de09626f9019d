/** @import * as api from "../index.js" */
const { timers } = require("./builtins.js");
const { badAnswer, CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");

/**
 * @typedef {api.ResolveOptions & { fields: readonly string[], actor?: string, token?: string }} Query
 * A query has its caller's token unless the client's token is fixed.
 * @typedef {string | api.Fields} Packed Fields that `unpack` copies, so that callers share no object.
 * @typedef {Map<string, Packed | null>} People Null means missing.
 * @typedef {{ people: People, overBudget: Map<string, CloakroomError>, error?: CloakroomError }} Fetched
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

/**
 * With the actor in the key, two actors share neither a request nor a cached value.
 * @param {Query} query
 */
function keyOf({ fields, form, purpose, after, linearizable, partialBudget, actor }) {
  return JSON.stringify([fields, form, purpose, after, !!linearizable, !!partialBudget, actor]);
}

/** Answers from the cache, and gathers the other ids of one tick into one request. */
class Resolver {
  #cluster;
  #cache;
  /** @type {Map<string, { calls: string[][], fetched: Promise<Map<string[], Fetched>> }>} */
  #batches = new Map();

  /**
   * @param {Pick<import("./cluster.js").Cluster, "send" | "token" | "limits">} cluster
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
    const { token, limits } = this.#cluster;
    /** @type {Fetched | undefined} */
    let fetched;
    try {
      if (token.varies) query = { ...query, token: token.recent ?? (await token.within(limits.readTimeout)) };
    } catch (error) {
      fetched = { people: new Map(), overBudget: new Map(), error: /** @type {CloakroomError} */ (error) };
    }
    const key = keyOf(query);
    const distinct = [...new Set(asked)];
    const ids = distinct.map(canonical);
    const cached = this.#cacheFor(query, query.token)?.get(ids, key) ?? [];
    const wanted = /** @type {string[]} */ (ids.filter((id, i) => id && !cached[i]));
    if (wanted.length) fetched ??= await this.#join(wanted, query, key);

    /** @type {api.Resolved<Id>} */
    const result = { subjects: new Map(), missing: [], unavailable: [], invalid: [] };
    if (query.partialBudget) result.overBudget = [];
    let refusal;
    for (let i = 0; i < ids.length; i++) {
      const given = distinct[i];
      const id = ids[i];
      const packed = id && (cached[i] ?? fetched?.people.get(id));
      if (packed) result.subjects.set(given, unpack(packed));
      else if (!id) result.invalid.push(given);
      else if (packed === null) result.missing.push(given);
      else if (fetched?.overBudget.has(id)) {
        result.overBudget?.push(given);
        refusal = fetched.overBudget.get(id);
      } else result.unavailable.push(given);
    }
    if (refusal) result.retryAfter = refusal.retryAfter;
    return { result, error: result.unavailable.length ? fetched?.error : refusal };
  }

  /**
   * @param {Query} query
   * @param {string} [token]
   */
  #cacheFor({ after, linearizable }, token) {
    if (this.#cluster.token.varies && !this.#cache?.serves(token)) return undefined;
    return after || linearizable ? undefined : this.#cache;
  }

  /**
   * Never joins a request that is under way: it may have begun before an erasure.
   * @param {string[]} wanted
   * @param {Query} query
   * @param {string} key
   */
  async #join(wanted, query, key) {
    const batchKey = query.token ? key + query.token : key;
    let batch = this.#batches.get(batchKey);
    if (!batch) {
      /** @type {string[][]} */
      const calls = [];
      const fetched = timers.setImmediate().then(() => {
        this.#batches.delete(batchKey);
        return this.#fetchBatch(calls, query, key);
      });
      batch = { calls, fetched };
      this.#batches.set(batchKey, batch);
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
    let fetched = await this.#fetch(calls.length > 1 ? calls.flat() : calls[0], query, key);
    const alone = (fetched.overBudget.size || refusedForSize(fetched.error)) && new Set(calls.map(String)).size > 1;
    /** @type {Map<string[], Fetched>} */
    const results = new Map();
    for (const ids of calls.sort((a, b) => a.length - b.length)) {
      // Any other error holds for the remaining calls too.
      const { people, error } = fetched;
      if (alone && (!error || refusedForSize(error))) fetched = await this.#fetch(ids, query, key, people);
      results.set(ids, fetched);
    }
    return results;
  }

  /**
   * @param {string[]} wanted
   * @param {Query} query
   * @param {string} key
   * @param {People} people What is known already. The answers are added to it.
   * @returns {Promise<Fetched>}
   */
  async #fetch(wanted, query, key, people = new Map()) {
    const ids = [...new Set(wanted)].filter((id) => !people.has(id));
    const overBudget = new Map();
    for (let from = 0; from < ids.length; from += MAX_IDS) {
      const part = ids.slice(from, from + MAX_IDS);
      try {
        const begun = performance.now();
        const { body, retryAfter, token } = await this.#cluster.send(resolveCall(part, query));
        const values = body.values ?? part.map((id) => body.subjects[id]);
        if (values.length !== part.length) throw badAnswer(200);
        for (let i = 0; i < part.length; i++) if (values[i]) people.set(part[i], pack(values[i]));
        this.#cacheFor(query, token)?.keep(part, people, key, begun);
        for (const id of body.missing ?? []) people.set(id, null);
        if (!body.over_budget?.length) continue;
        const refusal = new CloakroomError("budget", "some people are over the budget", { status: 429, retryAfter });
        for (const id of body.over_budget) overBudget.set(id, refusal);
      } catch (error) {
        if (!(error instanceof CloakroomError)) throw error;
        if (!query.partialBudget || error.code !== "budget") return { people, overBudget, error };
        for (const id of part) overBudget.set(id, error); // an older node refuses the whole request
      }
    }
    if (ids.every((id) => people.has(id) || overBudget.has(id))) return { people, overBudget };
    return { people, overBudget, error: new CloakroomError("unavailable", "a shard did not answer", { status: 503 }) };
  }
}

/**
 * Keeps fields of text as they are, because a copy of them takes a tenth of the time of JSON.
 * @param {api.Fields} fields
 * @returns {Packed}
 */
function pack(fields) {
  for (const name in fields) if (typeof fields[name] !== "string") return JSON.stringify(fields);
  return fields;
}

/** @param {Packed} packed */
function unpack(packed) {
  return typeof packed === "string" ? JSON.parse(packed) : { ...packed };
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
function resolveCall(ids, { fields, form, purpose, after, linearizable, partialBudget, actor, token }) {
  const ends = [',"partial":true,"partial_budget":true}', ',"partial":true}', "}"].slice(partialBudget ? 0 : 1);
  const start = `{"ids":["${ids.join('","')}"],`; // they need no escapes
  const query = JSON.stringify({ fields, form, purpose }).slice(1, -1);
  const [body, ...olderBodies] = ends.map((end) => start + query + end);
  return {
    method: "POST",
    path: "/v1/resolve",
    headers: { ...readHeaders({ after, linearizable }), Prefer: "ordered" },
    body,
    olderBodies,
    actor,
    token,
    about: ids,
    expect: "subjects",
    reads: ids.length,
  };
}

module.exports = { keyOf, MAX_IDS, readHeaders, Resolver };
