/** @import * as api from "../index.js" */
/** @import { Answer, Call } from "./node.js" */
const { encode } = require("./encode.js");
const { CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");
const { readHeaders } = require("./resolver.js");

/** @typedef {(call: Call) => Promise<Answer>} Send */

/**
 * @param {Send} send
 * @param {string | readonly string[]} field
 * @param {api.SearchOptions} options
 * @returns {Promise<api.Hits>}
 */
async function search(send, field, options) {
  const { equals, contains, limit, fields, cursor, domain, order, orderBy, locale } = options;
  const sorted = { order, order_by: orderBy, locale };
  // A first page often has its cursor from an empty form field or query parameter.
  const body = encode({ field, equals, contains, limit, fields, cursor: cursor || undefined, domain, ...sorted });
  const { body: page, withheld } = await post(
    send,
    { path: "/v1/search", body, reads: Math.max(limit || 1, 1) },
    options,
  );
  const subjects = new Map(Object.entries(page.subjects ?? {}));
  return { ids: page.ids, subjects, complete: page.complete, cursor: page.cursor, ...(withheld && { withheld }) };
}

/**
 * @param {(cursor: string | undefined) => Promise<api.Hits>} search
 * @param {string} [cursor]
 */
async function* searchPages(search, cursor) {
  let complete;
  do {
    const page = await search(cursor);
    ({ cursor, complete } = page);
    yield page;
  } while (cursor);
  if (!complete) throw new CloakroomError("incomplete", "the search could not look at everybody");
}

/**
 * Returns the only hit of a search, or undefined.
 * @param {AsyncIterable<api.Hits>} pages
 */
async function onlyHit(pages) {
  const ids = [];
  for await (const page of pages) {
    ids.push(...page.ids);
    if (ids.length > 1) throw new CloakroomError("ambiguous", "several people have this value");
    if (ids.length && !page.cursor) break; // a hit counts even if the search is incomplete
  }
  return ids[0];
}

/**
 * @template Id
 * @param {Send} send
 * @param {Id[]} asked
 * @param {string} field
 * @param {api.ArrangeOptions} options
 * @returns {Promise<api.Arranged<Id>>}
 */
async function arrange(send, asked, field, options) {
  /** @type {Map<string, Id[]>} */
  const spellings = new Map();
  const invalid = [];
  for (const given of new Set(asked)) {
    const id = canonical(given);
    if (id) spellings.set(id, [...(spellings.get(id) ?? []), given]);
    else invalid.push(given);
  }
  const about = [...spellings.keys()];
  const { contains, order, locale } = options;
  const body = encode({ ids: about, field, contains: contains || undefined, order, locale });
  const answer = about.length
    ? (await post(send, { path: "/v1/arrange", body, reads: about.length, about }, options)).body
    : {};
  const asGiven = (/** @type {string[]} */ ids = []) => ids.flatMap((id) => spellings.get(id) ?? []);
  return {
    ids: asGiven(answer.ids),
    missing: asGiven(answer.missing),
    unavailable: asGiven(answer.unavailable),
    invalid,
  };
}

/**
 * @param {Send} send
 * @param {Omit<Call, "method">} call
 * @param {api.ReadOptions} options
 */
function post(send, call, options) {
  return send({ ...call, method: "POST", headers: readHeaders(options), expect: "ids" });
}

module.exports = { arrange, onlyHit, search, searchPages };
