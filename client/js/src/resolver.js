/** @import * as api from "../index.js" */
const { timers } = require("./builtins.js");
const { badAnswer, CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");

/**
 * @typedef {api.ResolveOptions & { fields: readonly string[], actor?: string, token?: string, withheld?: Set<string>, hasLabels?: boolean }} Query
 * A query has its caller's token unless the client's token is fixed. `withheld` collects the fields that its answers withhold.
 * @typedef {string | api.Fields} Packed Fields that `unpack` copies, so that callers share no object.
 * @typedef {Map<string, Packed | null>} People Null means missing.
 * @typedef {{ people: People, overBudget: Map<string, CloakroomError>, error?: CloakroomError, all?: Packed[] }} Fetched
 * A call that shares nothing, and whose people were all found, gets them in `all`, in order, instead of in `people`.
 */

/**
 * What is known about the ids as the caller gave them. `ids` has their pseudonyms, and `found` some of their fields.
 * @template Id
 * @typedef {{ given: Id[], ids: (string | undefined)[], found: (Packed | undefined)[], fetched?: Fetched }} Known
 */

const MAX_IDS = 1000;

/**
 * @param {api.ReadOptions} options
 * @returns {Record<string, string | undefined>}
 */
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
function keyOf({ fields, form, purpose, after, linearizable, actor }) {
  return JSON.stringify([fields, form, purpose, after, !!linearizable, actor]);
}

/** Answers from the cache, and gathers the other ids of one tick into one request. */
class Resolver {
  #cluster;
  #cache;
  /** @type {Map<string, { calls: string[][], common: Query & { withheld: Set<string> }, fetched: Promise<Map<string[], Fetched>> }>} */
  #batches = new Map();

  /**
   * @param {Pick<import("./cluster.js").Cluster, "send" | "token" | "limits" | "breaker">} cluster
   * @param {import("./cache.js").Cache} [cache]
   */
  constructor(cluster, cache) {
    this.#cluster = cluster;
    this.#cache = cache;
  }

  /**
   * @template Id
   * @param {Id[]} given No two are the same.
   * @param {Query} query
   * @param {boolean} [hasLabels] The caller shows labels, which is better than to wait for nodes that hang.
   * @returns {Promise<Known<Id>>}
   */
  async read(given, query, hasLabels) {
    const { token, limits } = this.#cluster;
    let error;
    try {
      if (token.varies) query = { ...query, token: token.recent ?? (await token.within(limits.readTimeout)) };
    } catch (caught) {
      error = /** @type {CloakroomError} */ (caught);
    }
    const key = keyOf(query);
    const ids = given.map(canonical);
    const cached = this.#cacheFor(query, query.token)?.get(ids, key, query.withheld) ?? [];
    const wanted = /** @type {string[]} */ (ids.filter((id, i) => id && !cached[i]));
    const unshared = !this.#cache && ids.every((id, i) => !id || id === given[i]); // no person has two spellings
    /** @type {Fetched | undefined} */
    let fetched = error && { people: new Map(), overBudget: new Map(), error };
    if (wanted.length) fetched ??= await this.#join(wanted, query, key, unshared, hasLabels);
    const all = fetched?.all;
    let next = 0;
    return { given, ids, found: all ? ids.map((id) => (id ? all[next++] : undefined)) : cached, fetched };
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
   * @param {boolean} unshared The ids are distinct, and no cache keeps their fields.
   * @param {boolean} [hasLabels]
   */
  async #join(wanted, query, key, unshared, hasLabels) {
    let batchKey = query.token ? key + query.token : key;
    if (query.partialBudget) batchKey += " partial"; // a resolve that fails as a whole must use up no budget
    if (hasLabels && this.#cluster.breaker.open) batchKey += " page"; // it must not join a resolve that waits
    let batch = this.#batches.get(batchKey);
    if (!batch) {
      /** @type {string[][]} */
      const calls = [];
      const { fields, form, purpose, after, linearizable, partialBudget, actor, token } = query;
      const withheld = new Set();
      const common = { fields, form, purpose, after, linearizable, partialBudget, actor, token, withheld, hasLabels };
      const fetched = timers.setImmediate().then(() => {
        this.#batches.delete(batchKey);
        if (calls.length > 1 || !unshared) return this.#fetchBatch(calls, common, key);
        return this.#fetch(wanted, common, key).then((fetched) => new Map([[wanted, fetched]]));
      });
      batch = { calls, fetched, common };
      this.#batches.set(batchKey, batch);
    }
    batch.calls.push(wanted);
    batch.common.hasLabels &&= hasLabels;
    const results = await batch.fetched;
    for (const name of batch.common.withheld) query.withheld?.add(name);
    return results.get(wanted);
  }

  /**
   * Answers several calls with one request. If it is refused for its size, each asks alone, the smallest first.
   * @param {string[][]} calls
   * @param {Query} query
   * @param {string} key
   */
  async #fetchBatch(calls, query, key) {
    let fetched = await this.#fetch(calls.length > 1 ? calls.flat() : calls[0], query, key, new Map());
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
   * @param {People} [shared] What the calls of a batch know already. The answers are added to it.
   * @returns {Promise<Fetched>}
   */
  async #fetch(wanted, query, key, shared) {
    const people = shared ?? new Map();
    const ids = shared ? [...new Set(wanted)].filter((id) => !people.has(id)) : wanted;
    const overBudget = new Map();
    for (let from = 0; from < ids.length; from += MAX_IDS) {
      const part = ids.slice(from, from + MAX_IDS);
      try {
        const begun = performance.now();
        const { body, retryAfter, token, withheld } = await this.#cluster.send(resolveCall(part, query));
        for (const name of withheld ?? []) query.withheld?.add(name);
        const values = body.values ?? part.map((id) => body.subjects[id]);
        if (values.length !== part.length) throw badAnswer(200);
        if (!shared && part.length === ids.length && values.every(Boolean)) return { people, overBudget, all: values };
        for (let i = 0; i < part.length; i++) if (values[i]) people.set(part[i], pack(values[i]));
        this.#cacheFor(query, token)?.keep(part, people, key, begun, withheld);
        for (const id of body.missing ?? []) people.set(id, null);
        if (!body.over_budget?.length) continue;
        const refusal = new CloakroomError("budget", "some people are over the budget", { status: 429, retryAfter });
        for (const id of body.over_budget) overBudget.set(id, refusal);
      } catch (error) {
        if (!(error instanceof CloakroomError)) throw error;
        return { people, overBudget, error };
      }
    }
    if (ids.every((id) => people.has(id) || overBudget.has(id))) return { people, overBudget };
    return { people, overBudget, error: new CloakroomError("unavailable", "a shard did not answer", { status: 503 }) };
  }
}

/**
 * Fills in the names, and reports whether everybody has one. That needs no lists and no copies of the fields.
 * @template Id
 * @param {Known<Id>} known
 * @param {string} field
 * @param {Map<Id, string>} names
 */
function namesOf({ given, ids, found, fetched }, field, names) {
  for (let i = 0; i < ids.length; i++) {
    const packed = found[i] ?? fetched?.people.get(ids[i] ?? "");
    const name = typeof packed === "object" && packed?.[field];
    if (!name || typeof name !== "string") return false;
    names.set(given[i], name);
  }
  return true;
}

/**
 * Returns the lists of a resolve, and the error that kept some ids unavailable or over the budget.
 * @template Id
 * @param {Known<Id>} known
 * @param {boolean} [partialBudget]
 */
function sortOut({ given, ids, found, fetched }, partialBudget) {
  /** @type {api.Resolved<Id>} */
  const result = { subjects: new Map(), missing: [], unavailable: [], invalid: [] };
  if (partialBudget) result.overBudget = [];
  let refusal;
  for (let i = 0; i < ids.length; i++) {
    const id = ids[i];
    const packed = id && (found[i] ?? fetched?.people.get(id));
    if (packed) result.subjects.set(given[i], unpack(packed));
    else if (!id) result.invalid.push(given[i]);
    else if (packed === null) result.missing.push(given[i]);
    else if (fetched?.overBudget.has(id)) {
      result.overBudget?.push(given[i]);
      refusal = fetched.overBudget.get(id);
    } else result.unavailable.push(given[i]);
  }
  if (refusal) result.retryAfter = refusal.retryAfter;
  return { result, error: result.unavailable.length ? fetched?.error : refusal };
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
function resolveCall(ids, { fields, form, purpose, after, linearizable, partialBudget, actor, token, hasLabels }) {
  const end = partialBudget ? ',"partial":true,"partial_budget":true}' : ',"partial":true}';
  const start = `{"ids":["${ids.join('","')}"],`; // they need no escapes
  const query = JSON.stringify({ fields, form, purpose }).slice(1, -1);
  const headers = readHeaders({ after, linearizable });
  headers.Prefer = "ordered";
  return {
    method: "POST",
    path: "/v1/resolve",
    headers,
    body: start + query + end,
    actor,
    token,
    about: ids,
    expect: "subjects",
    reads: ids.length,
    hasLabels,
  };
}

module.exports = { keyOf, MAX_IDS, namesOf, readHeaders, Resolver, sortOut };
