/** @import * as api from "../index.js" */
/** @import * as sealed from "../sealed.js" */
const { crypto } = require("./builtins.js");
const { encode } = require("./encode.js");
const { CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");
const { Keys } = require("./keys.js");
const { checkOptions } = require("./known-options.js");

/**
 * Seals and opens the fields of a client's calls. Only `seal` and `open` are public.
 * @implements {sealed.Sealer}
 */
class Sealer {
  #keys;

  /** @param {sealed.SealedOptions} options */
  constructor(options) {
    checkOptions("Sealer", options);
    for (const field of Object.values(options.fields ?? {})) checkOptions("a sealed field", field);
    this.#keys = new Keys(newSuite(), fail, options);
  }

  /** @type {sealed.Sealer["seal"]} */
  seal(field, value, context) {
    return this.#keys.seal(field, value, context);
  }

  /** @type {sealed.Sealer["open"]} */
  open(field, value, context) {
    return this.#keys.open(field, value, context);
  }

  /**
   * Returns the fields as they may be sent.
   * @param {api.NewFields} given
   * @param {string | undefined} context
   */
  async sealFields(given, context) {
    const { fields, names } = this.#split(given);
    for (const name of names) fields[name] = await this.#keys.seal(name, fields[name], context);
    return fields;
  }

  /**
   * Returns the pseudonym for a deposit, or undefined if it has no sealed value. A repeated key must give the same
   * pseudonym in every process, or it would create a second person. So the key must be as random as a pseudonym.
   * @param {api.NewFields} fields
   * @param {string} idempotencyKey
   */
  pseudonym(fields, idempotencyKey) {
    const [name] = this.#split(fields).names;
    if (!name) return undefined;
    if (!canonical(idempotencyKey)) {
      throw fail("cannot-seal", name, "cannot be sealed: the idempotency key of a deposit must be a random UUID");
    }
    const sum = crypto.createHash("sha256").update(`cloakroom/sealed/id\0${idempotencyKey}`).digest();
    sum[6] = (sum[6] & 0x0f) | 0x40;
    sum[8] = (sum[8] & 0x3f) | 0x80;
    return sum.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  /**
   * Replaces each sealed value with its plaintext, or with the error that kept it closed.
   * @param {Iterable<[unknown, Record<string, unknown>]>} people
   * @param {api.Context | undefined} context
   * @param {number} count How many people the call may return.
   */
  async openPeople(people, context, count) {
    if (typeof context === "string" && count > 1) throw new TypeError("for several people, context must be a function");
    const opening = [...people].flatMap(([id, fields]) =>
      Object.keys(fields)
        .filter((name) => this.#keys.has(name))
        .map(async (name) => {
          const given = typeof context === "function" ? context(String(id)) : context;
          fields[name] = await this.#keys.open(name, fields[name], given ?? String(id).toLowerCase()).catch((e) => e);
        }),
    );
    await Promise.all(opening);
  }

  /** @param {string} field */
  has(field) {
    return this.#keys.has(field);
  }

  /** A query would carry a part of the value in clear. @param {string} field */
  refuseQuery(field) {
    if (this.#keys.has(field)) throw fail("cannot-seal", field, "is sealed, so a node cannot search or sort it");
  }

  /**
   * Returns the fields as JSON has them, so that a `toJSON` cannot add a value later, and the names to seal.
   * @param {api.NewFields} given
   */
  #split(given) {
    /** @type {api.Fields} */
    const fields = JSON.parse(encode({ fields: given })).fields;
    if (typeof fields !== "object" || !fields || Array.isArray(fields)) throw new TypeError("fields must be an object");
    return { fields, names: Object.keys(fields).filter((name) => this.#keys.has(name) && fields[name] !== null) };
  }
}

/** @type {import("./keys.js").Fail} */
function fail(code, field, reason) {
  return new CloakroomError(code, `${field} ${reason}`, { faults: [{ field, reason }] });
}

function newSuite() {
  try {
    const { Aes256Gcm, CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } = require("@hpke/core");
    return new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes256Gcm() });
  } catch (cause) {
    throw new Error('sealed fields need a library: run "npm install @hpke/core", and keep it out of a bundle', {
      cause,
    });
  }
}

exports.Sealer = Sealer;
