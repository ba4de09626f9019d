const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/;

/** @param {string | readonly string[]} addresses */
export function parseAddresses(addresses) {
  const list = typeof addresses === "string" ? addresses.split(",") : addresses;
  if (!list?.length) throw new TypeError("addresses is empty");
  return list.map((address) => {
    const url = URL.canParse(address) ? new URL(address) : undefined;
    const safe = url?.protocol === "https:" || (url?.protocol === "http:" && LOOPBACK.test(url.hostname));
    if (!safe || url.href !== url.origin + url.pathname) {
      throw new TypeError("an address must be https://host:port, or http:// on loopback");
    }
    return url;
  });
}

/** @param {unknown} token */
export function parseToken(token) {
  const text = typeof token === "string" ? token.trim() : "";
  if (!/^[!-~]+$/.test(text)) throw new TypeError("token must be a string of visible ASCII");
  return text;
}

/**
 * @param {number} least
 * @param {Record<string, number | undefined>} options
 */
export function checkAtLeast(least, options) {
  for (const [name, value = least] of Object.entries(options)) {
    if (!Number.isFinite(value) || value < least) throw new RangeError(`${name} must be a number of at least ${least}`);
  }
}
