import type { Sealer } from "./sealed.js";

export type Json = string | number | boolean | null | Json[] | { [member: string]: Json };

/**
 * A person's values by field name. A CloakroomError stands in the place of a sealed value that cannot be opened, and a
 * Date in the fields of the option `dates`. Check for both with `instanceof`.
 */
export type Fields = Record<string, Json>;

/** A write rejects with a TypeError if a value holds NaN, an invalid Date or a Map. */
export type NewFields = Record<string, Json | Date>;

/** The type T without what JSON cannot carry. */
type Storable<T> = T extends Json | Date | undefined
  ? T
  : T extends bigint | symbol | ((...args: never) => unknown)
    ? never
    : { [K in keyof T]: Storable<T[K]> };

/** The fields of a write. Their type may be an interface. An undefined value counts as not given. */
export type FieldsToWrite<F> = NewFields | (F & object & Storable<F>);

/** All times are in milliseconds. An unknown option, here or in a call, is a TypeError. */
export interface Options {
  /**
   * A URL whose name has an address for each node, or URLs of the nodes or of a proxy, as a list or separated by commas.
   * Only loopback may use `http:`. The constructor throws for `undefined`, which an environment variable may be.
   */
  addresses: string | readonly string[] | undefined;
  /** Asks the nodes in the given order, and leaves one only when it fails. By default, clients spread over the nodes. */
  keepOrder?: boolean;
  /**
   * The token, or false to send none because a proxy adds it, or a function that returns the current one.
   * The function runs for every call, and reads share a request only if their callers have the same token.
   * It is meant for rotation: if it fails, the client sends the last token. So use one client for each principal.
   */
  token?: string | false | (() => string | Promise<string>);
  /** Instead of `token`: a file that holds it. The client reads it again after a second, and after a 401. */
  tokenFile?: string;
  /** PEM certificates to trust instead of the default ones. `cloakroom nodes ca` prints the cluster's. */
  ca?: string | Uint8Array;
  /** The module "undici", from version 5 on. `name`, `names` and `resolve` then use it, and are faster. */
  undici?: { Client: new (origin: string, options: object) => object };
  /** Why you call. Required if the grant lists purposes. */
  purpose?: string;
  /** On whose behalf all calls are made, in a program that serves one person. A server uses `as`. */
  actor?: string;
  /** The first word of a fallback label. Default: "Customer". */
  noun?: string;
  /** Keeps resolved values in this process. The grant needs the action `events`. Default: off. */
  cache?: boolean | CacheOptions;
  /**
   * Over the budget, a resolve still returns the people who count or fit, and lists the others.
   * Default: true for `name`, `names` and `mintRead`, and false for `resolve`.
   */
  partialBudget?: boolean;
  /**
   * The fields that hold a day. Reads return a Date at midnight in UTC for them. Writes take a Date at midnight, in UTC
   * or in local time, and reject any other with a TypeError. Default: none.
   */
  dates?: readonly string[];
  /** Seals and opens the fields that it names. It comes from "cloakroom-client/sealed". */
  sealed?: Sealer;
  /** Limits a read with all its attempts. Default: 6000. */
  readTimeout?: number;
  /** Limits a write with all its attempts. Default: 30000. */
  writeTimeout?: number;
  /**
   * How long a node may be silent before the next one is asked too.
   * Default: 300 for a read of up to 200 ids, and an equal share of `writeTimeout` for a write.
   */
  attemptTimeout?: number;
  /** How often a call goes back to a node that it has already asked. Default: 4. */
  retries?: number;
  /** Receives the errors behind fallback labels and a stopped cache. It must not throw. Default: a process warning. */
  onError?: (error: CloakroomError) => void;
}

export interface CacheOptions {
  /** Limits the cache's memory. Default: 32 MiB. */
  maxBytes?: number;
  /** How long an answer is kept. Default: 60000. */
  maxAge?: number;
  /** The longest time for which an erased value can still be served. Default: 5000, at least 2000. */
  silence?: number;
}

export interface CacheStats {
  /** Hits and misses count ids. */
  hits: number;
  misses: number;
  bytes: number;
  /** The event stream is recent enough for the cache to serve. */
  live: boolean;
}

export interface ReadOptions {
  purpose?: string;
  /** The `index` of a write by another client that this read must see. Bypasses the cache. */
  after?: string;
  /** Sees every acknowledged write. Bypasses the cache. Default: true for `get`, and false for most other reads. */
  linearizable?: boolean;
}

export interface ResolveOptions extends ReadOptions {
  /** Default: the fullest form that the grant allows. */
  form?: "plain" | "masked";
  /** Default: the client's option. */
  partialBudget?: boolean;
}

/** What the writer gave as `context`. Several people need a function, whose undefined means the default. */
export type Context = string | ((id: string) => string | undefined);

export interface OpenOptions {
  /** For sealed values. Default: the pseudonym. */
  context?: Context;
}

export interface NameOptions extends ResolveOptions, OpenOptions {
  /** Default: "display_name". */
  field?: string;
  noun?: string;
}

/**
 * `equals` ignores case. `contains` also ignores accents and punctuation, and wants every word somewhere in the value.
 * With `contains`, a search takes a list of up to 4 fields. If the text is too short for a search, such as one Latin
 * letter, the error has `tooShort`.
 */
export type Match = { equals: string | Date; contains?: undefined } | { contains: string; equals?: undefined };

/** With `order` and without a query, a search lists everybody who has a value in the field. */
export type SearchOptions = (Match | { equals?: undefined; contains?: undefined; order: Order }) & PageOptions;

/** Both follow the Unicode Collation Algorithm, and put people without a value last. */
export type Order = "ascending" | "descending";

export interface PageOptions extends ReadOptions {
  /** Default: an arbitrary order. */
  order?: Order;
  /** Up to 4 fields to sort by. Default: the searched field. */
  orderBy?: string | readonly string[];
  /** The reader's language for `order`, such as "sv-SE". */
  locale?: string;
  /** Hits on one page. Default: 20, at most 1000. */
  limit?: number;
  /** The `cursor` of the previous page. */
  cursor?: string;
  /** Values to return with each hit. */
  fields?: readonly string[];
  domain?: string;
  /** For sealed values among `fields`. Default: the pseudonym. */
  context?: Exclude<Context, string>;
}

export interface FindOptions extends ReadOptions {
  /** Default: "email". */
  field?: string;
  domain?: string;
  /** Default: true, so that a login right after a sign-up works. */
  linearizable?: boolean;
}

export interface ArrangeOptions extends ReadOptions {
  /** Keeps only the people whose value has all these words. An empty string keeps everybody. */
  contains?: string;
  /** Default: the given order. */
  order?: Order;
  /** The reader's language for `order`, such as "sv-SE". */
  locale?: string;
}

export interface WriteOptions {
  /** How long to keep the values, such as "8760h": for all fields, or by field name. */
  ttl?: string | Record<string, string>;
  /**
   * Lets you repeat the call yourself. Default: a random key, which covers the client's own retries.
   * A deposit with a sealed value needs a random UUID, and its repetition has `created: false` and an empty version.
   */
  idempotencyKey?: string;
  /** Ties sealed values to their person, in 1 to 255 bytes. Default: the pseudonym. `findOrCreate` has no default. */
  context?: string;
}

export interface MintOptions {
  /** Of the page, as a browser sends it, such as "https://shop.example". */
  origin: string;
  /** How long the grant lasts. Default: "2m", at most "10m". */
  ttl?: string;
  purpose?: string;
}

export interface MintReadOptions extends MintOptions, ResolveOptions {
  /** Default: ["display_name"]. */
  fields?: readonly string[];
}

/**
 * What a page needs to read or write people itself. It is a plain object, which a page's loader or a renew endpoint can
 * return. `console.log` hides its values, because the grant is a credential. A member that does not apply is empty.
 */
export interface BrowserGrant {
  /** For the attribute `cloak-grant`. */
  grant: string;
  /** In RFC 3339. */
  expires: string;
  /** The people of a read. Join them with spaces for the attribute `cloak-ids`. */
  ids: string[];
  /** The person of a write, for the attribute `pseudonym`. */
  id: string;
}

/** Each distinct id is in exactly one member, spelled as you gave it. */
export interface Resolved<Id = string> {
  /** `JSON.stringify` leaves a Map empty, which keeps values out of logs. `Object.fromEntries` converts it. */
  subjects: Map<Id, Fields>;
  /** Unknown, expired, erased, or outside the grant. */
  missing: Id[];
  /** The cluster could not answer. Ask again later. */
  unavailable: Id[];
  /** Not a version-4 UUID. */
  invalid: Id[];
  /** Not read, because the budget is used up. Present with the option `partialBudget`. */
  overBudget?: Id[];
  /** Present if `overBudget` has ids: the milliseconds until they fit, or 0 if so many never do. */
  retryAfter?: number;
  /** Present if the grant or the purpose withholds requested fields, which may have values. A last "*" stands for more. */
  withheld?: string[];
}

/** One page of a search. */
export interface Hits extends Pick<Resolved, "withheld"> {
  /** In the `order` of the search, or in an arbitrary but stable one. */
  ids: string[];
  /** Empty without the option `fields`. */
  subjects: Map<string, Fields>;
  /** False if the cluster could not look everywhere. The last page says whether the search has missed anybody. */
  complete: boolean;
  /** Present if more hits may follow. */
  cursor: string | undefined;
}

/** The ids are spelled as you gave them. An id that the filter rejects is in no member. */
export interface Arranged<Id = string> extends Pick<Resolved<Id>, "missing" | "unavailable" | "invalid"> {
  ids: Id[];
}

export interface NewPerson {
  domain?: string;
  /** The person vanishes unless you `claim` them: within seven days, or a time such as "24h". */
  provisional?: boolean | string;
}

/** Each distinct id is in exactly one member, as you gave it. */
export interface Claimed<Id = string> {
  claimed: Id[];
  /** Kept too, but another sign-up has taken over a unique value. Each claim says so until they get a new one. */
  valueTaken: Id[];
  /** Unknown, expired, erased, in another domain, or no pseudonym. */
  missing: Id[];
  /** The cluster could not answer. Claim them again later. */
  unavailable: Id[];
}

/** A login identity: the identity provider's `iss` and `sub`. */
export interface Source {
  issuer: string;
  subject: string;
}

export interface Found {
  id: string;
  version: string;
}

export interface Person extends Found {
  fields: Fields;
}

export interface Written extends Found {
  /** The pseudonym is new. */
  created: boolean;
  /** Another client passes it as `after` to read this write. This client needs no help. */
  index: string | undefined;
}

/** The signed proof of an erasure. */
export interface Receipt {
  receipt: {
    format: number;
    cluster: string;
    id: string;
    erased: string;
    version: string;
    statement: string;
    /** The id led to nobody, after a loss or a restore. The person may remain under another pseudonym. */
    unknown?: boolean;
  };
  signed: string;
  signature: string;
  key: string;
}

export interface ErasureStatus {
  id: string;
  state: "none" | "scheduled" | "cancelled" | "erased";
  erase_at?: string;
  /** The erasure waits for the end of a legal hold. */
  held?: boolean;
  receipt?: Receipt;
  /** After a cancellation: somebody else has taken over a unique value, which this person now lacks. */
  value_taken?: boolean;
  /** After a cancellation: somebody else has taken over a login, and this person now has none. */
  sources_taken?: boolean;
  /** The erasure is scheduled, but nobody is stored under the pseudonym: a memory-only cluster may have lost them. */
  unknown?: boolean;
  /** After `blockSource`: how many logins are blocked. */
  blocked_sources?: number;
}

export interface Fault {
  field?: string;
  reason: string;
}

/** The problem types of a node. A newer node may add more, so give a `switch` a default. */
// biome-ignore format: one code on each line is too long
export type NodeErrorCode =
  | "malformed-id" | "malformed" | "incomplete-body" | "unauthenticated" | "denied" | "purpose" | "not-found"
  | "no-route" | "method-not-allowed" | "slow-body" | "erased" | "held" | "blocked" | "value-taken" | "conflict"
  | "approval-needed" | "version" | "too-large" | "media-type" | "schema" | "not-random-id" | "idempotency" | "rate"
  | "budget" | "budget-unavailable" | "sealed" | "starting" | "overloaded" | "memory-full" | "unavailable"
  | "directory-stale" | "audit-unavailable" | "schema-stale" | "outcome-unknown" | "internal";

/** A node's problem type, or one that the client adds. */
// biome-ignore format: as above
export type ErrorCode = NodeErrorCode
  | "unreachable" | "bad-answer" | "closed" | "no-token" | "incomplete" | "ambiguous" | "cannot-seal" | "cannot-open";

/** A failed call. It holds no value, query or token, and prints no pseudonym. */
export class CloakroomError extends Error {
  code: ErrorCode;
  /** The HTTP status, or 0 if there was no answer. */
  status: number;
  /** The write may have been applied. */
  outcomeUnknown: boolean;
  /** How many milliseconds the server asks you to wait, or 0. */
  retryAfter: number;
  /** The request's id, which an operator can look up. */
  instance: string | undefined;
  /** The fields that do not fit the schema, or that cannot be sealed or opened. */
  faults: Fault[];
  /** The field that a node has refused with "value-taken" or "schema". A claim does not name the field. */
  field?: string | undefined;
  /** The text of a search is too short, or only punctuation. The code is "malformed". */
  tooShort?: boolean;
  /** With "erased" from a login: the person awaits erasure, which is due at this RFC 3339 time. */
  eraseAt?: string | undefined;
  /**
   * Present if `signUp` fails after its commit. With "value-taken" or "not-found", delete this person's row.
   * With `eraseAt`, it is the id for `cancelErasure`, if the person has one in the login's domain.
   */
  readonly pseudonym?: string;
}

/** A client for one cluster. Create one for the whole process. */
export class Cloakroom {
  constructor(options: Options);
  /**
   * Returns the process's client of this name, and creates it unless it is open. So hot reloading leaves no second
   * client behind. Only the first call's options count. Give each principal its own name.
   */
  static shared(name: string, options: Options): Cloakroom;
  /**
   * Returns a view whose calls the audit log records on behalf of the actor, such as an employee's id. A view is
   * cheap and shares the connections. The actor has 1 to 256 bytes, no control characters and no outer spaces.
   */
  as(actor: string): Cloakroom;
  /** Returns the name, or the fallback label if there is none or the request fails. */
  name(id: unknown, options?: NameOptions): Promise<string>;
  /** Does the same for each id. */
  names<Id>(ids: Iterable<Id>, options?: NameOptions): Promise<Map<Id, string>>;
  /** Turns ids into values. Calls of one tick share a request. Rejects on a refusal, or if no id was answered. */
  resolve<Id>(
    ids: Iterable<Id>,
    fields: readonly string[],
    options?: ResolveOptions & OpenOptions,
  ): Promise<Resolved<Id>>;
  /** Reads all granted fields and the version. Returns undefined if there is no such person. */
  get(id: string, options?: ReadOptions & OpenOptions): Promise<Person | undefined>;
  /** Returns one page of the people whose field matches. The grant needs the action `search`. Never cached. */
  search(field: string | readonly string[], options: SearchOptions): Promise<Hits>;
  /** Yields every page; some may be empty. Throws "incomplete" after the last one if that is not complete. */
  searchPages(field: string | readonly string[], options: SearchOptions): AsyncGenerator<Hits, void, undefined>;
  /**
   * Returns the id of the person with this address, or undefined. Rejects with "ambiguous" if it finds several,
   * and with "incomplete" if it finds nobody but could not look everywhere. An empty address finds nobody.
   * It needs a purpose, here or in the client's options, because without one any objection would hide a person.
   */
  findByEmail(address: string | null | undefined, options?: FindOptions): Promise<string | undefined>;
  /** Filters and sorts up to 5,000 ids by a field. Every id counts against the budget. Never cached. */
  arrange<Id>(ids: Iterable<Id>, field: string, options?: ArrangeOptions): Promise<Arranged<Id>>;
  /** Stores a person under a new pseudonym. */
  deposit<F>(fields: FieldsToWrite<F>, options?: WriteOptions & NewPerson): Promise<Written>;
  /**
   * Stores a provisional person, calls `commit` with their pseudonym, claims them, and returns what `commit` returned.
   * The key is random for each rendered form, and has at least 16 characters. The same key and fields give the same
   * pseudonym, so `commit` must accept a row that exists. If it throws, the person expires and their address stays free.
   * Rejects with "value-taken" if somebody has a unique value. An error after the commit has a `pseudonym`.
   */
  signUp<F, Row>(
    fields: FieldsToWrite<F>,
    key: string,
    commit: (pseudonym: string) => Row | PromiseLike<Row>,
    options?: Omit<WriteOptions, "idempotencyKey"> & NewPerson,
  ): Promise<Row>;
  /**
   * Keeps a provisional person. Call it after your database has committed their pseudonym. You can repeat it.
   * Rejects with "not-found" if the person is missing, and with "value-taken" if they are kept, but another sign-up
   * has taken over a unique value.
   */
  claim(id: string): Promise<void>;
  /** Claims any number of people, such as the newest rows of your table. Check the result's lists. */
  claimAll<Id>(ids: Iterable<Id>): Promise<Claimed<Id>>;
  /** Replaces the named fields; null erases one. With `version`, it fails if somebody else has written since. */
  update<F>(id: string, fields: FieldsToWrite<F>, options?: WriteOptions & { version?: string }): Promise<Written>;
  /** Erases a person permanently. Repeating it returns the same receipt. */
  erase(id: string): Promise<Receipt>;
  /**
   * Hides a person at once, and erases them after the delay of your grant. Repeating it keeps the first date.
   * With `blockSource`, their logins create no new person unless the erasure is cancelled. That needs the action `erase`.
   */
  scheduleErasure(id: string, options?: { blockSource?: boolean }): Promise<ErasureStatus>;
  /** Returns the date of a scheduled erasure, or the receipt once the person is erased. */
  erasureStatus(id: string): Promise<ErasureStatus>;
  /**
   * Cancels a scheduled erasure, or fails with "erased" if it is too late. Without the action `rights`, it fails with
   * "denied" unless only your principal has asked for the erasure, and with "conflict" if the person has lost a unique value.
   */
  cancelErasure(id: string): Promise<ErasureStatus>;
  /**
   * Returns the pseudonym for a login. It stores the fields only if the person is new.
   * While the person awaits erasure, it fails with "erased", and the error has `eraseAt` and `pseudonym`.
   */
  findOrCreate<F>(
    source: Source,
    fields: FieldsToWrite<F>,
    options?: WriteOptions & { domain?: string },
  ): Promise<Written>;
  /** Returns the pseudonym for a login, or undefined. It changes nothing. */
  lookUp(source: Source, options?: { domain?: string }): Promise<Found | undefined>;
  /** Ties a login to an existing person. */
  tieSource(id: string, source: Source): Promise<Written>;
  /**
   * Lets a browser read these people, who count against the budget now. Pass only ids that the server has chosen.
   * If none is a pseudonym, or the request fails, the grant is empty and the page shows its fallbacks. `onError` gets
   * the error. More than 1,000 different people are a RangeError. The token needs the action `delegate`.
   */
  mintRead(ids: Iterable<unknown>, options: MintReadOptions): Promise<BrowserGrant>;
  /**
   * Lets a browser store these fields of one new person. Keep the `id` in the session: the person does not exist yet.
   * The claim of a provisional person ends the grant. With `provisional: false`, the first write does.
   */
  mintDeposit(
    fields: readonly string[],
    options: MintOptions & NewPerson & { provisional: boolean | string },
  ): Promise<BrowserGrant>;
  /** Lets a browser replace or erase these fields of this person. */
  mintUpdate(id: string, fields: readonly string[], options: MintOptions): Promise<BrowserGrant>;
  /** Returns undefined without a cache. */
  cacheStats(): CacheStats | undefined;
  /** Drops the cache, ends waiting reads and closes the connections, for all views too. On a view it does nothing. */
  close(): void;
}

/** Returns the fallback label, such as "Customer 63b6". An id that is no UUID gets the noun alone. */
export function label(id: unknown, noun?: string): string;

/** Returns the marker of a pseudonym: "ck" and 26 characters. Throws a TypeError if the id is no pseudonym. */
export function toMarker(id: string): string;

/** Returns the pseudonym of a marker in any letter case. Throws a TypeError for any other text, also for an alias. */
export function fromMarker(marker: string): string;
