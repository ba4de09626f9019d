const { types } = require("./builtins.js");

/**
 * Makes the body of a request. It refuses what JSON.stringify would store as another value: NaN or an
 * invalid Date as null, which erases a field, and a Map as {}. An undefined member counts as not given.
 * @param {Record<string, unknown>} body
 */
function encode(body) {
  let name = "";
  /**
   * @this {Record<string, unknown>}
   * @param {string} key
   * @param {unknown} value What `toJSON` returned, if the member has it.
   */
  function check(key, value) {
    if (this === body || this === body.fields) name = key;
    const given = this[key];
    if (given === null || (given === undefined && !Array.isArray(this)) || survives(value)) return value;
    throw new TypeError();
  }
  try {
    return JSON.stringify(body, check);
  } catch {
    // The error of a cycle quotes members of the value.
    throw new TypeError(`"${name}" holds a value that JSON cannot carry, such as NaN, an invalid Date or a Map`);
  }
}

/** @param {unknown} given */
function survives(given) {
  const value = types.isBoxedPrimitive(given) ? Object(given).valueOf() : given;
  if (typeof value === "string") return value.isWellFormed();
  if (!value || typeof value !== "object") return Number.isFinite(value) || typeof value === "boolean";
  return /Object|Array]/.test(Object.prototype.toString.call(value)) || Object.keys(value).length > 0;
}

module.exports = { encode };
