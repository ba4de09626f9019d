const PSEUDONYM = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/i;
const ANY_UUID = /^\{?([0-9a-f]{4})[0-9a-f-]{28,32}\}?$/i;

/**
 * Returns the id in lower case, or undefined if it is no pseudonym.
 * @param {unknown} id
 */
function canonical(id) {
  return typeof id === "string" && PSEUDONYM.test(id) ? id.toLowerCase() : undefined;
}

/** @param {unknown} id */
function label(id, noun = "Customer") {
  const digits = typeof id === "string" && ANY_UUID.exec(id)?.[1];
  return digits ? `${noun} ${digits.toLowerCase()}` : noun;
}

module.exports = { canonical, label };
