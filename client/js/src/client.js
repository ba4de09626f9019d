/** @import * as api from "../index.js" */
/** @import { Call } from "./node.js" */
import { randomUUID } from "node:crypto";
import { Cache } from "./cache.js";
import { Cluster } from "./cluster.js";
import { encode } from "./encode.js";
import { CloakroomError, isOutage, warner } from "./errors.js";
import { follow } from "./events.js";
import { canonical, label } from "./ids.js";
import { Resolver, readHeaders } from "./resolver.js";
import { arrange, onlyHit, search, searchPages } from "./search.js";

/**
 * The public calls. index.d.ts documents them.
 * @implements {api.Cloakroom}
 */
export class Cloakroom {
  #cluster;
  #cache;
  #resolver;
  #purpose;
  #noun;
  #onError;
  #reported = new WeakSet();
  #closing = new AbortController();

  /** @param {api.Options} options */
  constructor(options) {
    const { cache, purpose, noun, onError = warner() } = options;
    this.#cluster = new Cluster(options);
    this.#cache = cache ? new Cache(cache === true ? {} : cache) : undefined;
    this.#resolver = new Resolver(this.#cluster, this.#cache);
    this.#purpose = purpose;
    this.#noun = noun;
    this.#onError = onError;
    if (this.#cache) follow(this.#cluster.nodes, this.#cache, this.#closing.signal, onError);
  }

  /** @type {api.Cloakroom["name"]} */
  async name(id, options) {
    const [name] = (await this.names([id], options)).values();
    return name;
  }

  /** @type {api.Cloakroom["names"]} */
  async names(ids, options) {
    const { field = "display_name", noun = this.#noun, purpose = this.#purpose } = options ?? {};
    const asked = list(ids);
    const { result, error } = await this.#resolver.resolve(asked, { ...options, purpose, fields: [field] });
    if (error && !this.#reported.has(error)) {
      this.#reported.add(error); // the calls of a batch share it
      this.#onError(error);
    }
    const names = new Map();
    for (const id of asked) {
      const name = result.subjects.get(id)?.[field];
      names.set(id, name && typeof name === "string" ? name : label(id, noun));
    }
    return names;
  }

  /** @type {api.Cloakroom["resolve"]} */
  async resolve(ids, fields, options) {
    const query = { ...this.#withPurpose(options), fields: list(fields) };
    const { result, error } = await this.#resolver.resolve(list(ids), query);
    const answered = result.subjects.size + result.missing.length;
    if (error && !(answered && isOutage(error))) throw error;
    return result;
  }

  /** @type {api.Cloakroom["get"]} */
  async get(id, options) {
    const headers = readHeaders(this.#withPurpose(options));
    return this.#find({ method: "GET", path: pathOf(id), headers });
  }

  /** @type {api.Cloakroom["search"]} */
  async search(field, options) {
    return search(this.#cluster, field, this.#withPurpose(options));
  }

  /** @type {api.Cloakroom["searchPages"]} */
  searchPages(field, options) {
    return searchPages(this.#cluster, field, this.#withPurpose(options));
  }

  /** @type {api.Cloakroom["findByEmail"]} */
  async findByEmail(equals, options) {
    const { field = "email", linearizable = true, domain, purpose, after } = options ?? {};
    return onlyHit(this.searchPages(field, { equals, limit: 2, linearizable, domain, purpose, after }));
  }

  /** @type {api.Cloakroom["arrange"]} */
  async arrange(ids, field, options) {
    return arrange(this.#cluster, list(ids), field, this.#withPurpose(options));
  }

  /** @type {api.Cloakroom["deposit"]} */
  async deposit(fields, options) {
    const body = encode({ fields, domain: options?.domain, ttl: options?.ttl });
    return written(await this.#write({ method: "POST", path: "/v1/subjects", headers: keyHeader(options), body }));
  }

  /** @type {api.Cloakroom["update"]} */
  async update(id, fields, options) {
    const { version, ttl } = options ?? {};
    const headers = { ...keyHeader(options), "If-Match": version && `"${version}"` };
    const body = encode({ fields, ttl });
    return written(await this.#write({ method: "PATCH", path: pathOf(id), headers, body, once: !version }, id));
  }

  /** @type {api.Cloakroom["erase"]} */
  async erase(id) {
    return (await this.#write({ method: "DELETE", path: pathOf(id), expect: "receipt" }, id)).body;
  }

  /** @type {api.Cloakroom["findOrCreate"]} */
  async findOrCreate({ issuer, subject }, fields, options) {
    const body = encode({ issuer, subject, fields, domain: options?.domain, ttl: options?.ttl });
    const headers = keyHeader(options);
    return written(await this.#write({ method: "POST", path: "/v1/subjects/by-source", headers, body }));
  }

  /** @type {api.Cloakroom["lookUp"]} */
  async lookUp({ issuer, subject }, options) {
    const body = encode({ issuer, subject, domain: options?.domain });
    const headers = { "Cloakroom-Purpose": this.#purpose };
    return this.#find({ method: "POST", path: "/v1/subjects/by-source/lookup", headers, body });
  }

  /** @type {api.Cloakroom["tieSource"]} */
  async tieSource(id, { issuer, subject }) {
    const body = encode({ issuer, subject });
    return written(await this.#write({ method: "PUT", path: `${pathOf(id)}/source`, body }));
  }

  cacheStats() {
    return this.#cache?.stats();
  }

  close() {
    this.#closing.abort();
    this.#cache?.reset();
    this.#cluster.close();
  }

  /**
   * @template {api.ReadOptions} T
   * @param {T} [options]
   */
  #withPurpose(options) {
    return /** @type {T} */ ({ ...options, purpose: options?.purpose ?? this.#purpose });
  }

  /** @param {Call} call */
  async #find(call) {
    try {
      return (await this.#cluster.send({ ...call, reads: 1 })).body;
    } catch (error) {
      if (error instanceof CloakroomError && error.code === "not-found") return undefined;
      throw error;
    }
  }

  /**
   * @param {Call} call
   * @param {string} [changes] The id to drop from the cache, even if the call fails.
   */
  async #write(call, changes) {
    try {
      return await this.#cluster.send({ ...call, headers: { ...call.headers, "Cloakroom-Purpose": this.#purpose } });
    } finally {
      if (changes) this.#cache?.forget(changes);
    }
  }
}

/**
 * @template T
 * @param {Iterable<T>} items
 */
function list(items) {
  if (typeof items === "string") throw new TypeError("expected a list, not a string");
  return [...items];
}

/** @param {string} id */
function pathOf(id) {
  if (!canonical(id)) throw new CloakroomError("malformed-id", "the id is not a version-4 UUID");
  return `/v1/subjects/${canonical(id)}`;
}

/** @param {api.WriteOptions} [options] */
function keyHeader(options) {
  return { "Idempotency-Key": options?.idempotencyKey || randomUUID() };
}

/** @param {import("./node.js").Answer} answer */
function written({ status, index, body: { id, version } }) {
  return { id, version, index, created: status === 201 };
}
