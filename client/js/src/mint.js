/** @import * as api from "../index.js" */
/** @import { Send } from "./search.js" */
const { encode } = require("./encode.js");
const { canonical } = require("./ids.js");
const { MAX_IDS, readHeaders } = require("./resolver.js");

/** @implements {api.BrowserGrant} */
class BrowserGrant {
  /** @param {Partial<api.BrowserGrant>} members */
  constructor({ grant = "", expires = "", ids = [], id = "" } = {}) {
    this.grant = grant;
    this.expires = expires;
    this.ids = ids;
    this.id = id;
  }

  /** Keeps the grant, which is a credential, out of console.log. */
  [Symbol.for("nodejs.util.inspect.custom")]() {
    return "[browser grant]";
  }
}

/**
 * Returns the distinct pseudonyms among the ids.
 * @param {unknown[]} asked
 */
function pseudonyms(asked) {
  const ids = [...new Set(asked.flatMap((id) => canonical(id) ?? []))];
  if (ids.length > MAX_IDS) throw new RangeError(`one grant covers at most ${MAX_IDS} people, not ${ids.length}`);
  return ids;
}

/**
 * It is retried as a read, also for a grant to write, because a node stores nothing.
 * @param {Send} send
 * @param {{ ids?: string[], write?: true } & Record<string, unknown>} members
 * @param {api.MintOptions & api.ReadOptions} options
 */
async function mint(send, members, options) {
  const { origin, ttl, purpose } = options;
  const about = members.ids ?? [];
  const { body } = await send({
    method: "POST",
    path: "/v1/browser-grants",
    headers: readHeaders(options),
    body: encode({ ...members, origin, ttl, purpose }),
    about,
    expect: "grant",
    reads: about.length || 1,
    hasLabels: !members.write,
  });
  return new BrowserGrant({ ...body, ids: members.write ? [] : about });
}

module.exports = { BrowserGrant, mint, pseudonyms };
