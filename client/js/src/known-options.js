// The options of each public call. Plain JavaScript has no compiler that would notice a misspelt one.

const READ = ["purpose", "after", "linearizable"];
const RESOLVE = [...READ, "form", "partialBudget"];
const NAME = [...RESOLVE, "context", "field", "noun"];
const ORDER = ["order", "orderBy", "locale"];
const SEARCH = [...READ, "equals", "contains", "limit", "cursor", "fields", "domain", "context", ...ORDER];
const WRITE = ["ttl", "context", "idempotencyKey"];
const NEW_PERSON = ["domain", "provisional"];
const MINT = ["origin", "ttl", "purpose"];
const CONNECTION = ["addresses", "keepOrder", "token", "tokenFile", "ca", "undici"];
const DEFAULTS = ["purpose", "actor", "noun", "partialBudget", "dates", "sealed", "cache", "onError"];
const LIMITS = ["readTimeout", "writeTimeout", "attemptTimeout", "retries"];

const KNOWN = {
  Cloakroom: [...CONNECTION, ...DEFAULTS, ...LIMITS],
  cache: ["maxBytes", "maxAge", "silence"],
  Sealer: ["fields", "keys"],
  "a sealed field": ["readers", "label"],
  name: NAME,
  names: NAME,
  resolve: [...RESOLVE, "context"],
  get: [...READ, "context"],
  search: SEARCH,
  searchPages: SEARCH,
  findByEmail: [...READ, "field", "domain"],
  arrange: [...READ, "contains", "order", "locale"],
  deposit: [...WRITE, ...NEW_PERSON],
  signUp: ["ttl", "context", ...NEW_PERSON],
  claim: [],
  claimAll: [],
  update: [...WRITE, "version"],
  erase: [],
  scheduleErasure: ["blockSource"],
  erasureStatus: [],
  cancelErasure: [],
  findOrCreate: [...WRITE, "domain"],
  lookUp: ["domain"],
  tieSource: [],
  mintRead: [...RESOLVE, "origin", "ttl", "fields"],
  mintDeposit: [...MINT, ...NEW_PERSON],
  mintUpdate: MINT,
  hide: ["purpose", "map", "spans", "spanUnit"],
  reveal: ["purpose"],
  revealStream: ["purpose"],
  revealMarkers: [...NAME, "format"],
};

/** Any other key may be data that was passed in the wrong place, so no error quotes it. */
const LIKE_OPTION = /^[a-z_]{1,30}$/i;

/**
 * Returns the options, or throws a TypeError if the call does not know one. An undefined value counts as not given.
 * @template T
 * @param {keyof typeof KNOWN} call
 * @param {T} options
 * @returns {T}
 */
function checkOptions(call, options) {
  /** @type {string[]} */
  const known = KNOWN[call];
  if (typeof options === "string") throw new TypeError(`${call} takes its options as an object, not as a string`);
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value === undefined || known.includes(name)) continue;
    const which = LIKE_OPTION.test(name) ? `"${name}"` : "of such a name";
    throw new TypeError(`${call} has no option ${which}. Its options: ${known.join(", ") || "none"}`);
  }
  return options;
}

module.exports = { checkOptions };
