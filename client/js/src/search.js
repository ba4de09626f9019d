/** @import * as api from "../index.js" */
/** @import { Cluster } from "./cluster.js" */
import { encode } from "./encode.js";
import { CloakroomError } from "./errors.js";
import { canonical } from "./ids.js";
import { readHeaders } from "./resolver.js";

/**
 * @param {Cluster} cluster
 * @param {string} field
 * @param {api.SearchOptions} options
 * @returns {Promise<api.Hits>}
 */
export async function search(cluster, field, options) {
  const { equals, contains, limit, fields, cursor, domain } = options;
  // A first page often has its cursor from an empty form field or query parameter.
  const body = encode({ field, equals, contains, limit, fields, cursor: cursor || undefined, domain });
  const page = await post(cluster, "/v1/search", body, options, Math.max(limit || 1, 1));
  const subjects = new Map(Object.entries(page.subjects ?? {}));
  return { ids: page.ids, subjects, complete: page.complete, cursor: page.cursor };
}

/**
 * @param {Cluster} cluster
 * @param {string} field
 * @param {api.SearchOptions} options
 */
export async function* searchPages(cluster, field, options) {
  let { cursor } = options;
  let complete;
  do {
    const page = await search(cluster, field, { ...options, cursor });
    ({ cursor, complete } = page);
    yield page;
  } while (cursor);
  if (!complete) throw new CloakroomError("incomplete", "the search could not look at everybody");
}

/**
 * Returns the only hit of a search, or undefined.
 * @param {AsyncIterable<api.Hits>} pages
 */
export async function onlyHit(pages) {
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
 * @param {Cluster} cluster
 * @param {Id[]} asked
 * @param {string} field
 * @param {api.ArrangeOptions} options
 * @returns {Promise<api.Arranged<Id>>}
 */
export async function arrange(cluster, asked, field, options) {
  /** @type {Map<string, Id[]>} */
  const spellings = new Map();
  const invalid = [];
  for (const given of new Set(asked)) {
    const id = canonical(given);
    if (id) spellings.set(id, [...(spellings.get(id) ?? []), given]);
    else invalid.push(given);
  }
  const body = encode({
    ids: [...spellings.keys()],
    field,
    contains: options.contains || undefined,
    order: options.order,
  });
  const answer = spellings.size ? await post(cluster, "/v1/arrange", body, options, spellings.size) : {};
  const asGiven = (/** @type {string[]} */ ids = []) => ids.flatMap((id) => spellings.get(id) ?? []);
  return {
    ids: asGiven(answer.ids),
    missing: asGiven(answer.missing),
    unavailable: asGiven(answer.unavailable),
    invalid,
  };
}

/**
 * @param {Cluster} cluster
 * @param {string} path
 * @param {string} body
 * @param {api.ReadOptions} options
 * @param {number} reads
 */
async function post(cluster, path, body, options, reads) {
  return (await cluster.send({ method: "POST", path, headers: readHeaders(options), body, reads, expect: "ids" })).body;
}
