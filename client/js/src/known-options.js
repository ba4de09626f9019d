// The options of each public call. Plain JavaScript has no compiler that would notice a misspelt one.

const READ = ["purpose", "after", "linearizable"];
const RESOLVE = [...READ, "form", "partialBudget"];
const NAME = [...RESOLVE, "context", "field", "noun"];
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
  names: NAME,
  resolve: [...RESOLVE, "context"],
  get: [...READ, "context"],
  findByEmail: [...READ, "field", "domain"],
  arrange: [...READ, "contains", "order", "locale"],
  deposit: [...WRITE, ...NEW_PERSON],
  signUp: ["ttl", "context", ...NEW_PERSON],
  update: [...WRITE, "version"],
  erase: [],
  scheduleErasure: ["blockSource"],
  cancelErasure: ["takeBack"],
  findOrCreate: [...WRITE, "domain"],
  lookUp: ["domain"],
  mintRead: [...RESOLVE, "origin", "ttl", "fields"],
  mintDeposit: [...MINT, ...NEW_PERSON],
  mintUpdate: MINT,
  hide: ["purpose", "map", "spans", "spanUnit"],
  reveal: ["purpose"],
  revealStream: ["purpose"],
  revealMarkers: [...NAME, "format"],
};

const LIKE_CONSISTENCY = /^(linear|consisten)/i;
/** Any other key may be data that was passed in the wrong place, so no warning quotes it. */
const LIKE_OPTION = /^[a-z_]{1,30}$/i;
const MAX_WARNINGS = 100;
const warned = new Set();

/**
 * Warns once of each option that the call does not know, and returns the options to use. An unknown option that looks
 * like a consistency makes a read linearizable, unless it names the lease read or the caller has set `linearizable`.
 * It does not throw, because released programs pass such options.
 * @template T
 * @param {keyof typeof KNOWN} call
 * @param {T} options
 * @returns {T}
 */
function checkOptions(call, options) {
  /** @type {string[]} */
  const known = KNOWN[call];
  if (typeof options === "string") warnOnce(`${call} ignores a string in place of its options`);
  if (!options || typeof options !== "object") return options;
  const given = /** @type {Record<string, unknown>} */ (options);
  const mayGuess = known.includes("linearizable") && given.linearizable === undefined;
  let used = options;
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue;
    const value = given[name];
    if (value === undefined) continue;
    const unknown = `${call} has no option ${LIKE_OPTION.test(name) ? `"${name}"` : "of such a name"}`;
    const isLease = typeof value === "string" && value.toLowerCase() === "lease";
    if (mayGuess && value && !isLease && LIKE_CONSISTENCY.test(name)) {
      warnOnce(`${unknown}, and takes it for "linearizable"`);
      used = { ...options, linearizable: true };
    } else {
      warnOnce(`${unknown}, and ignores it. Its options: ${known.join(", ") || "none"}`);
    }
  }
  return used;
}

/** @param {string} message */
function warnOnce(message) {
  if (warned.has(message) || warned.size >= MAX_WARNINGS) return;
  warned.add(message);
  process.emitWarning(message, { type: "CloakroomWarning", code: "unknown-option" });
}

module.exports = { checkOptions, warnOnce };
