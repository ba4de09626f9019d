// Seals and opens single values, as docs/reference/sealed-format.md defines them. Browsers run this file too.
/** @import { CipherSuite } from "@hpke/core" */
/** @import { SealedOptions } from "../sealed.js" */
/** @typedef {Awaited<ReturnType<typeof crypto.subtle.importKey>>} Key */
/** @typedef {(code: "cannot-seal" | "cannot-open", field: string, reason: string) => Error} Fail */

const FORMAT = 1;
const MAX_READERS = 8;
const ID_BYTES = 8;
const ENC_BYTES = 32;
const OVERHEAD = ENC_BYTES + 16;
const BLOCK = 64;
const MASK = "***";

// An X25519 key has a fixed prefix in DER, so a wrong key is refused at once, although importing it is asynchronous.
const PEM = {
  PUBLIC: /-----BEGINPUBLICKEY-----(MCowBQYDK2VuAyEA[A-Za-z\d+/]{43}=)-----ENDPUBLICKEY-----/g,
  PRIVATE: /-----BEGINPRIVATEKEY-----(MC4CAQAwBQYDK2VuBCIEI[A-Za-z\d+/]{43})-----ENDPRIVATEKEY-----/g,
};

/** Holds the readers of each sealed field, and the private keys. */
class Keys {
  #suite;
  #fail;
  /** @type {Map<string, { label: string, readers: (() => ReturnType<typeof importReader>)[] }>} */
  #fields = new Map();
  #pairs;

  /**
   * @param {Pick<CipherSuite, "seal" | "open">} suite
   * @param {Fail} fail Makes the errors. A reason can follow the field's name.
   * @param {SealedOptions} options
   */
  constructor(suite, fail, { fields, keys = [] }) {
    this.#suite = suite;
    this.#fail = fail;
    for (const [name, { readers = [], label: given }] of Object.entries(fields ?? {})) {
      const label = given || name;
      const ders = readers.flatMap((pem) => parsePem(pem, "PUBLIC", `a reader of ${name}`));
      if (ders.length > MAX_READERS) throw new RangeError(`${name} has more than ${MAX_READERS} readers`);
      if (!fits(label, 64) || label.includes("\0")) {
        throw new RangeError(`the label of ${name} must have at most 64 bytes, and no zero byte`);
      }
      this.#fields.set(name, { label, readers: ders.map((der) => once(() => importReader(der))) });
    }
    if (!this.#fields.size) throw new TypeError("fields must name the sealed fields");
    const privateKeys = keys.flatMap(parsePrivateKey);
    this.#pairs = once(async () => new Map(await Promise.all(privateKeys.map(importPair))));
  }

  /** @param {string} field */
  has(field) {
    return this.#fields.has(field);
  }

  /**
   * @param {string} field
   * @param {unknown} value
   * @param {string | undefined} context
   */
  async seal(field, value, context) {
    const fail = (/** @type {string} */ reason) => this.#fail("cannot-seal", field, `cannot be sealed: ${reason}`);
    const { label = "", readers = [] } = this.#fields.get(field) ?? {};
    if (!readers.length) throw fail("the configuration has no readers for it");
    if (!isText(value)) throw fail("the value must be a string of valid Unicode");
    if (!fits(context, 255)) throw fail("it needs a context of 1 to 255 bytes; a login has no default");
    const plaintext = pad(utf8(value));
    const length = plaintext.length + OVERHEAD;
    if (length > 0xffff) throw fail("the value is too large");
    let sealed = String.fromCharCode(FORMAT, readers.length);
    for (const reader of readers) {
      const { id, key } = await reader();
      const { enc, ct } = await this.#suite
        .seal({ recipientPublicKey: key, info: info(label, context) }, plaintext)
        .catch(() => Promise.reject(fail("a reader's public key is not usable")));
      sealed += id + String.fromCharCode(length >> 8, length & 0xff) + toBinary(enc) + toBinary(ct);
    }
    return btoa(sealed);
  }

  /**
   * @param {string} field
   * @param {unknown} sealed
   * @param {string} context
   */
  async open(field, sealed, context) {
    if (sealed === MASK) return MASK;
    const fail = (/** @type {string} */ reason) => this.#fail("cannot-open", field, `cannot be opened: ${reason}`);
    const label = this.#fields.get(field)?.label;
    if (!label) throw fail("the configuration does not name it");
    if (!fits(context, 255)) throw fail("a context must have 1 to 255 bytes");
    const messages = parse(sealed, fail);
    const pairs = await this.#pairs();
    if (!pairs.size) throw fail("the configuration has no private key");
    let reason = "it is sealed for other readers";
    for (const { id, message } of messages) {
      const recipientKey = pairs.get(id);
      if (!recipientKey) continue;
      const params = { recipientKey, enc: message.slice(0, ENC_BYTES), info: info(label, context) };
      const plaintext = await this.#suite.open(params, message.slice(ENC_BYTES)).catch(() => undefined);
      if (plaintext) return unpad(new Uint8Array(plaintext), fail);
      reason =
        "it was altered, or sealed for another person, field or context; " +
        "under a login or another domain's pseudonym, give the writer's context; " +
        "a renamed field needs its old name as the label";
    }
    throw fail(reason);
  }
}

/**
 * Checks the whole structure, and returns each reader's key id and message.
 * @param {unknown} sealed
 * @param {(reason: string) => Error} fail
 */
function parse(sealed, fail) {
  const isBase64 = typeof sealed === "string" && sealed.length % 4 === 0 && /^[A-Za-z\d+/]+={0,2}$/.test(sealed);
  if (!isBase64) throw fail("it is not a sealed value");
  const binary = atob(sealed);
  const bytes = toBytes(binary);
  if (bytes[0] !== FORMAT) throw fail("it has an unknown format");
  const damaged = () => fail("it is truncated or damaged");
  if (!(bytes[1] >= 1 && bytes[1] <= MAX_READERS)) throw damaged();
  const messages = [];
  let at = 2;
  while (messages.length < bytes[1]) {
    const start = at + ID_BYTES + 2;
    const length = (bytes[start - 2] << 8) | bytes[start - 1];
    if (length <= OVERHEAD || (length - OVERHEAD) % BLOCK) throw damaged();
    messages.push({ id: binary.slice(at, at + ID_BYTES), message: bytes.subarray(start, start + length) });
    at = start + length;
  }
  if (at !== bytes.length) throw damaged();
  return messages;
}

/** @param {Uint8Array} value */
function pad(value) {
  const padded = new Uint8Array(value.length + BLOCK - (value.length % BLOCK));
  padded.set(value);
  padded[value.length] = 0x80;
  return padded;
}

/**
 * @param {Uint8Array} padded
 * @param {(reason: string) => Error} fail
 */
function unpad(padded, fail) {
  let end = padded.length - 1;
  while (padded[end] === 0) end--;
  if (padded[end] !== 0x80 || padded.length - end > BLOCK) throw fail("its padding is wrong");
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(padded.subarray(0, end));
  } catch {
    throw fail("it is not UTF-8");
  }
}

/**
 * Returns the DER of each key in the text.
 * @param {unknown} pem
 * @param {keyof typeof PEM} kind
 * @param {string} what
 */
function parsePem(pem, kind, what) {
  const text = (ArrayBuffer.isView(pem) ? toBinary(/** @type {Uint8Array} */ (pem)) : String(pem)).replace(/\s/g, "");
  const ders = [...text.matchAll(PEM[kind])].map((match) => toBytes(atob(match[1])));
  if (ders.length && ders.length === text.split("-----BEGIN").length - 1) return ders;
  throw new TypeError(`${what} must be the PEM text of an X25519 ${kind} KEY, not a path or another key`);
}

/**
 * @param {unknown} given
 * @returns {(Key | Uint8Array<ArrayBuffer>)[]}
 */
function parsePrivateKey(given) {
  const key = /** @type {Key} */ (given);
  if (!key?.algorithm) return parsePem(given, "PRIVATE", "a key");
  if (key.algorithm.name === "X25519" && key.usages.includes("deriveBits")) return [key];
  throw new TypeError('a CryptoKey must be a private X25519 key with the usage "deriveBits"');
}

/** @param {Uint8Array<ArrayBuffer>} der */
function importReader(der) {
  return importPublic(der.slice(-32));
}

/** @param {Uint8Array<ArrayBuffer>} raw */
async function importPublic(raw) {
  const id = toBinary(await crypto.subtle.digest("SHA-256", raw)).slice(0, ID_BYTES);
  return { id, key: await crypto.subtle.importKey("raw", raw, "X25519", true, []) };
}

/** @param {Key | Uint8Array<ArrayBuffer>} given */
async function importPair(given) {
  const { subtle } = crypto;
  const privateKey =
    "algorithm" in given ? given : await subtle.importKey("pkcs8", given, "X25519", false, ["deriveBits"]);
  // A key that cannot be exported still gives its public key: that is its secret with the base point, 9.
  const base = await importPublic(toBytes("\x09".padEnd(32, "\0")));
  const raw = await subtle.deriveBits({ name: "X25519", public: base.key }, privateKey, 256);
  const { id, key } = await importPublic(new Uint8Array(raw));
  return /** @type {const} */ ([id, { privateKey, publicKey: key }]);
}

/**
 * @template T
 * @param {() => T} make
 */
function once(make) {
  /** @type {T | undefined} */
  let made;
  return () => (made ??= make());
}

/** @type {(label: string, context: string) => Uint8Array} */
const info = (label, context) => utf8(`cloakroom/sealed/v1\0${label}\0${context}`);

/**
 * A lone surrogate has no UTF-8.
 * @param {unknown} text
 * @returns {text is string}
 */
const isText = (text) => typeof text === "string" && !/\p{Cs}/u.test(text);

/**
 * @param {unknown} text
 * @param {number} maxBytes
 * @returns {text is string}
 */
const fits = (text, maxBytes) => isText(text) && text !== "" && utf8(text).length <= maxBytes;

/** @param {string} text */
const utf8 = (text) => new TextEncoder().encode(text);

/** @param {string} binary One byte in each character. */
const toBytes = (binary) => Uint8Array.from(binary, (character) => character.charCodeAt(0));

/** @param {ArrayBuffer | Uint8Array} bytes */
const toBinary = (bytes) => Array.from(new Uint8Array(bytes), (byte) => String.fromCharCode(byte)).join("");

exports.Keys = Keys;
