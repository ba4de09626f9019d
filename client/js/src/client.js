/** @import * as api from "../index.js" */
/** @import { Call } from "./node.js" */
const { crypto } = require("./builtins.js");
const { checkClaim, claimAll } = require("./claim.js");
const { formatDates, parseDates, toDay } = require("./dates.js");
const { encode } = require("./encode.js");
const { CloakroomError, isOutage } = require("./errors.js");
const { canonical, label } = require("./ids.js");
const { checkOptions } = require("./known-options.js");
const { browserGrant, mint, pseudonyms } = require("./mint.js");
const { parseActor } = require("./options.js");
const { keyOf, namesOf, readHeaders, sortOut } = require("./resolver.js");
const { arrange, onlyHit, search, searchPages } = require("./search.js");
const { Shared } = require("./shared.js");
const { claimCommitted, signUpKey, sorted } = require("./sign-up.js");

/** Hot reloading may evaluate this module again, so the shared clients are kept on globalThis. */
const CLIENTS = Symbol.for("cloakroom.clients");

/**
 * The public calls. index.d.ts documents them.
 * @implements {api.Cloakroom}
 */
class Cloakroom {
  #shared;
  /** @type {string | undefined} As the header carries it. */
  #actor;
  #isView;
  /** @param {Call} call */
  #send = (call) => this.#shared.send({ ...call, actor: this.#actor });

  /** @param {api.Options | Shared} options */
  constructor(options) {
    this.#isView = options instanceof Shared;
    if (!this.#isView) checkOptions("Cloakroom", options);
    if ("actor" in options && options.actor !== undefined) this.#actor = parseActor(options.actor);
    this.#shared = options instanceof Shared ? options : new Shared(options);
  }

  /** @type {typeof api.Cloakroom.shared} */
  static shared(name, options) {
    checkOptions("Cloakroom", options); // also if the client exists
    const holder = /** @type {{ [CLIENTS]?: Map<string, { client: Cloakroom, closing: { fired: boolean } }> }} */ (
      globalThis
    );
    holder[CLIENTS] ??= new Map();
    const known = holder[CLIENTS].get(name);
    if (known && !known.closing.fired) return known.client;
    const client = new Cloakroom(options);
    holder[CLIENTS].set(name, { client, closing: client.#shared.closing });
    return client;
  }

  /** @type {api.Cloakroom["as"]} */
  as(actor) {
    const view = new Cloakroom(this.#shared);
    view.#actor = parseActor(actor);
    return view;
  }

  /** @type {api.Cloakroom["name"]} */
  async name(id, options) {
    const [name] = (await this.names([id], checkOptions("name", options))).values();
    return name;
  }

  /** @type {api.Cloakroom["names"]} */
  async names(ids, options) {
    checkOptions("names", options);
    const { field = "display_name", noun = this.#shared.defaults.noun } = options ?? {};
    const asked = list(ids);
    const query = this.#query([field], options, true);
    const { cache, resolver, sealer, token } = this.#shared;
    const plain = !sealer?.has(field) && typeof query.context !== "string";
    const usable = cache && (!token.varies || cache.serves(token.recent));
    const cached = usable && plain && cache.names(asked, keyOf(query));
    if (cached) return cached;
    const names = new Map(); // it also removes repeated ids, which saves a Set
    for (const id of asked) names.set(id, "");
    const known = await resolver.read(names.size < asked.length ? [...names.keys()] : asked, query, true);
    if (plain && namesOf(known, field, names)) return names;
    const { result, error } = await this.#open(known, query);
    if (error) this.#shared.report(error);
    for (const id of asked) {
      const name = result.subjects.get(id)?.[field];
      if (name instanceof CloakroomError) this.#shared.report(name);
      names.set(id, name && typeof name === "string" ? name : label(id, noun));
    }
    return names;
  }

  /** @type {api.Cloakroom["resolve"]} */
  async resolve(ids, fields, options) {
    checkOptions("resolve", options);
    const query = { ...this.#query(list(fields), options), withheld: new Set() };
    const { result, error } = await this.#open(await this.#shared.resolver.read([...new Set(list(ids))], query), query);
    const answered = result.subjects.size + result.missing.length + (result.overBudget?.length ?? 0);
    if (error && result.unavailable.length && !(answered && isOutage(error))) throw error;
    parseDates(result.subjects.values(), this.#shared.dates);
    if (query.withheld.size) result.withheld = [...query.fields, "*"].filter((name) => query.withheld.delete(name));
    return result;
  }

  /** @type {api.Cloakroom["get"]} */
  async get(id, options) {
    checkOptions("get", options);
    const headers = readHeaders(this.#withPurpose(options));
    headers["Cloakroom-Consistency"] = options?.linearizable === false ? "lease" : "linearizable";
    const person = await this.#find({ method: "GET", path: pathOf(id), headers, about: [checkId(id)] });
    if (person) await this.#shared.sealer?.openPeople([[id, person.fields]], options?.context, 1);
    if (person) parseDates([person.fields], this.#shared.dates);
    return person;
  }

  /** @type {api.Cloakroom["search"]} */
  async search(field, options) {
    const { context, ...query } = this.#withPurpose(checkOptions("search", options));
    for (const name of [field].flat()) this.#shared.sealer?.refuseQuery(name);
    if (query.equals && this.#shared.dates.includes(`${field}`)) query.equals = toDay(query.equals, `${field}`);
    const hits = await search(this.#send, field, query);
    await this.#shared.sealer?.openPeople(hits.subjects, context, Infinity);
    parseDates(hits.subjects.values(), this.#shared.dates);
    return hits;
  }

  /** @type {api.Cloakroom["searchPages"]} */
  searchPages(field, options) {
    return searchPages(
      (cursor) => this.search(field, { ...checkOptions("searchPages", options), cursor }),
      options?.cursor,
    );
  }

  /** @type {api.Cloakroom["findByEmail"]} */
  async findByEmail(equals, options) {
    checkOptions("findByEmail", options);
    const { field = "email", linearizable = true, domain, purpose, after } = this.#withPurpose(options);
    // Without a purpose, the search would miss everybody who has objected to anything.
    if (!purpose) throw new TypeError('findByEmail needs a purpose: pass one, such as { purpose: "login" }');
    if (equals === undefined || equals === null || !String(equals).trim()) return undefined;
    return onlyHit(this.searchPages(field, { equals, limit: 2, linearizable, domain, purpose, after }));
  }

  /** @type {api.Cloakroom["arrange"]} */
  async arrange(ids, field, options) {
    checkOptions("arrange", options);
    this.#shared.sealer?.refuseQuery(field);
    return arrange(this.#send, list(ids), field, this.#withPurpose(options));
  }

  /** @type {api.Cloakroom["deposit"]} */
  async deposit(fields, options) {
    checkOptions("deposit", options);
    const { domain, ttl, context, provisional } = options ?? {};
    const drawn = options?.idempotencyKey ? undefined : { monotonic: performance.now(), wall: Date.now() };
    const headers = keyHeader(options);
    const id = this.#shared.sealer?.pseudonym(/** @type {api.NewFields} */ (fields), headers["Idempotency-Key"]);
    const body = await this.#encode({ fields, domain, ttl, provisional: provisional || undefined }, context ?? id);
    if (!id) return this.#store({ method: "POST", path: "/v1/subjects", headers, body, drawn });
    try {
      return await this.#store({
        method: "PUT",
        path: pathOf(id),
        headers: { ...headers, "If-None-Match": "*" },
        body,
        drawn,
      });
    } catch (error) {
      // Only this key leads to the pseudonym. So an earlier call has stored the person, in other bytes.
      if (!(error instanceof CloakroomError && ["idempotency", "version"].includes(error.code))) throw error;
      this.#shared.writes.add(id);
      return { id, version: "", index: undefined, created: false };
    }
  }

  /** @type {api.Cloakroom["signUp"]} */
  async signUp(given, key, commit, options) {
    checkOptions("signUp", options);
    if (typeof commit !== "function") throw new TypeError("commit must be a function");
    const { dates, sealer, limits } = this.#shared;
    const fields = sorted(formatDates(/** @type {api.NewFields} */ (given), dates));
    const sealed = Object.keys(fields ?? {}).some((name) => sealer?.has(name));
    const idempotencyKey = signUpKey(key, fields, sealed);
    const { domain, ttl, context } = options ?? {};
    const provisional = options?.provisional || true;
    const { id } = await this.deposit(fields, { domain, ttl, context, provisional, idempotencyKey });
    const row = await commit(id);
    await claimCommitted(this, id, limits);
    return row;
  }

  /** @type {(id: string, options?: unknown) => Promise<void>} */
  async claim(id, options) {
    checkOptions("claim", options);
    checkClaim(await this.claimAll([checkId(id)]));
  }

  /** @type {<Id>(ids: Iterable<Id>, options?: unknown) => Promise<api.Claimed<Id>>} */
  async claimAll(ids, options) {
    checkOptions("claimAll", options);
    return claimAll((call) => this.#write(call), list(ids));
  }

  /** @type {api.Cloakroom["update"]} */
  async update(id, fields, options) {
    checkOptions("update", options);
    const { version, ttl } = options ?? {};
    const headers = { ...keyHeader(options), "If-Match": version && `"${version}"` };
    const body = await this.#encode({ fields, ttl }, options?.context ?? checkId(id));
    return this.#store({ method: "PATCH", path: pathOf(id), headers, body, once: !version }, checkId(id));
  }

  /** @type {(id: string, options?: unknown) => Promise<api.Receipt>} */
  async erase(id, options) {
    checkOptions("erase", options); // such as the `blockSource` of scheduleErasure
    return (await this.#write({ method: "DELETE", path: pathOf(id), expect: "receipt" }, checkId(id))).body;
  }

  /** @type {api.Cloakroom["scheduleErasure"]} */
  async scheduleErasure(id, options) {
    checkOptions("scheduleErasure", options);
    const path = `${pathOf(id)}/erasure${options?.blockSource ? "?block_source=true" : ""}`;
    return (await this.#write({ method: "POST", path }, checkId(id))).body;
  }

  /** @type {(id: string, options?: unknown) => Promise<api.ErasureStatus>} */
  async erasureStatus(id, options) {
    checkOptions("erasureStatus", options);
    return (await this.#write({ method: "GET", path: `${pathOf(id)}/erasure` })).body;
  }

  /** @type {(id: string, options?: unknown) => Promise<api.ErasureStatus>} */
  async cancelErasure(id, options) {
    checkOptions("cancelErasure", options);
    return (await this.#write({ method: "POST", path: `${pathOf(id)}/erasure/cancel` }, checkId(id))).body;
  }

  /** @type {api.Cloakroom["findOrCreate"]} */
  async findOrCreate({ issuer, subject }, fields, options) {
    checkOptions("findOrCreate", options);
    const { domain, ttl, context } = options ?? {};
    const body = await this.#encode({ issuer, subject, fields, domain, ttl }, context);
    const headers = keyHeader(options);
    return this.#store({ method: "POST", path: "/v1/subjects/by-source", headers, body });
  }

  /** @type {api.Cloakroom["lookUp"]} */
  async lookUp({ issuer, subject }, options) {
    checkOptions("lookUp", options);
    const body = encode({ issuer, subject, domain: options?.domain });
    const headers = { "Cloakroom-Purpose": this.#purpose };
    return this.#find({ method: "POST", path: "/v1/subjects/by-source/lookup", headers, body });
  }

  /** @type {(id: string, source: api.Source, options?: unknown) => Promise<api.Written>} */
  async tieSource(id, { issuer, subject }, options) {
    checkOptions("tieSource", options);
    const body = encode({ issuer, subject });
    return this.#store({ method: "PUT", path: `${pathOf(id)}/source`, body }, checkId(id));
  }

  /** @type {api.Cloakroom["mintRead"]} */
  async mintRead(asked, options) {
    checkOptions("mintRead", options);
    const { fields = ["display_name"], form, partialBudget = this.#shared.defaults.partialBudget ?? true } = options;
    const members = { ids: pseudonyms(list(asked)), fields: list(fields), form, partial_budget: partialBudget };
    try {
      if (members.ids.length) return await mint(this.#send, members, this.#withPurpose(options));
    } catch (error) {
      if (!(error instanceof CloakroomError)) throw error;
      this.#shared.report(error);
    }
    return browserGrant();
  }

  /** @type {api.Cloakroom["mintDeposit"]} */
  async mintDeposit(fields, options) {
    checkOptions("mintDeposit", options);
    const { domain, provisional } = options;
    if (!provisional && provisional !== false) {
      throw new TypeError("mintDeposit needs provisional: true if you claim the person after your commit, or false");
    }
    return mint(this.#send, { write: true, fields: list(fields), domain, provisional }, this.#withPurpose(options));
  }

  /** @type {api.Cloakroom["mintUpdate"]} */
  async mintUpdate(id, fields, options) {
    checkOptions("mintUpdate", options);
    const members = { ids: [checkId(id)], fields: list(fields) };
    return mint(this.#send, { write: true, ...members }, this.#withPurpose(options));
  }

  cacheStats() {
    return this.#shared.cache?.stats();
  }

  close() {
    if (!this.#isView) this.#shared.close();
  }

  get #purpose() {
    return this.#shared.defaults.purpose;
  }

  /**
   * @param {string[]} fields
   * @param {api.ResolveOptions & api.OpenOptions} [options]
   * @param {boolean} [hasLabels] The caller shows labels, so by default it takes the people who fit the budget.
   */
  #query(fields, options, hasLabels) {
    const { form, after, linearizable, context } = options ?? {};
    const purpose = options?.purpose ?? this.#purpose;
    const partialBudget = options?.partialBudget ?? this.#shared.defaults.partialBudget ?? hasLabels;
    return { fields, form, purpose, after, linearizable, partialBudget, context, actor: this.#actor };
  }

  /**
   * @template Id
   * @param {import("./resolver.js").Known<Id>} known
   * @param {import("./resolver.js").Query & api.OpenOptions} query
   */
  async #open(known, query) {
    const answer = sortOut(known, query.partialBudget);
    await this.#shared.sealer?.openPeople(answer.result.subjects, query.context, known.given.length);
    return answer;
  }

  /**
   * Makes the body of a write. Every value that the client sends passes through here.
   * @param {{ fields: object } & Record<string, unknown>} body
   * @param {string | undefined} context
   */
  async #encode(body, context) {
    const { sealer, dates } = this.#shared;
    const fields = formatDates(/** @type {api.NewFields} */ (body.fields), dates);
    return encode({ ...body, fields: sealer ? await sealer.sealFields(fields, context) : fields });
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
      return (await this.#send({ ...call, reads: 1 })).body;
    } catch (error) {
      if (error instanceof CloakroomError && error.code === "not-found") return undefined;
      throw error;
    }
  }

  /**
   * Writes values, and remembers the write for later reads.
   * @param {Call} call
   * @param {string} [changes]
   */
  async #store(call, changes) {
    try {
      const { status, index, body } = await this.#write(call, changes);
      if (index) this.#shared.writes.add(body.id, index);
      return { id: body.id, version: body.version, index, created: status === 201 };
    } catch (error) {
      if (changes && error instanceof CloakroomError && error.outcomeUnknown) this.#shared.writes.add(changes);
      throw error;
    }
  }

  /**
   * @param {Call} call
   * @param {string} [changes] The id to drop from the cache, even if the call fails.
   */
  async #write(call, changes) {
    try {
      return await this.#send({ ...call, headers: { ...call.headers, "Cloakroom-Purpose": this.#purpose } });
    } finally {
      if (changes) this.#shared.cache?.forget(changes);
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
function checkId(id) {
  const pseudonym = canonical(id);
  if (!pseudonym) throw new CloakroomError("malformed-id", "the id is not a version-4 UUID");
  return pseudonym;
}

/** @param {string} id */
function pathOf(id) {
  return `/v1/subjects/${checkId(id)}`;
}

/** @param {api.WriteOptions} [options] */
function keyHeader(options) {
  return { "Idempotency-Key": options?.idempotencyKey || crypto.randomUUID() };
}

module.exports = { Cloakroom };
