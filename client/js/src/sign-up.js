/** @import * as api from "../index.js" */
const { crypto, timers } = require("./builtins.js");
const { encode } = require("./encode.js");
const { CloakroomError, isOutage } = require("./errors.js");

/**
 * Returns the idempotency key of a sign-up. It depends on the fields, because a node refuses one key with two bodies,
 * and a visitor may correct a form. It reveals no value to somebody who lacks the form's key.
 * @param {string} key
 * @param {object} fields In the order in which they are sent.
 * @param {boolean} asUuid A deposit with sealed values takes only a version-4 UUID.
 */
function signUpKey(key, fields, asUuid) {
  if (typeof key !== "string" || key.length < 16) {
    throw new TypeError("the key of a sign-up must be a random string of at least 16 characters, new for each form");
  }
  const hex = crypto.createHmac("sha256", key).update(encode({ fields })).digest("hex");
  return asUuid ? hex.replace(/(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, "$1-$2-4$3-8$4-$5") : hex;
}

/**
 * Returns a copy with the members in a fixed order, so that equal fields give equal bytes.
 * @param {object} fields
 */
function sorted(fields) {
  return JSON.parse(encode({ fields }), (_, value) => {
    if (!value || typeof value !== "object" || Array.isArray(value)) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  }).fields;
}

/**
 * Claims a person whose row is committed. Repeats the claim during an outage, and adds the pseudonym to the error.
 * @param {Pick<api.Cloakroom, "claim">} client
 * @param {string} id
 * @param {{ retries: number, writeTimeout: number }} limits
 */
async function claimCommitted(client, id, { retries, writeTimeout }) {
  const deadline = performance.now() + writeTimeout;
  for (let retry = 0; ; retry++) {
    try {
      return await client.claim(id);
    } catch (error) {
      const pause = 100 * 2 ** retry * (1 + Math.random());
      const outage = error instanceof CloakroomError && (error.code === "unavailable" || isOutage(error));
      if (!outage || retry >= retries || performance.now() + pause > deadline) {
        throw Object.defineProperty(error, "pseudonym", { value: id }); // not enumerable, so that logs leave it out
      }
      await timers.setTimeout(pause);
    }
  }
}

module.exports = { claimCommitted, signUpKey, sorted };
