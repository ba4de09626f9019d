// Takes people's values out of a text, and puts them back. _text.py in the Python client follows the same rules.
/** @import * as api from "../text.js" */
/** @import { Cloakroom } from "../index.js" */
const { CloakroomError } = require("./errors.js");
const { canonical, label } = require("./ids.js");
const { checkOptions } = require("./known-options.js");
const { revealMarkers } = require("./markers.js");
const { UrlWatch } = require("./urls.js");

/**
 * @typedef {{ id: string, field: string, value: string }} Stored
 * @typedef {{ next: Map<string, Trie>, values: Stored[] }} Trie
 * @typedef {{ text: string }} Piece What the characters that share this object become.
 */

/** A placeholder, or the escape for a text that only looks like one. After "+" is how much of the value to leave out. */
const TOKEN = /\[(?:¬|([A-Z0-9_]{1,40}_\d{1,9})(?:\+(\d{1,6}))?\])/g;
/** An end that the next chunk may turn into a placeholder, or into a host name with one. */
const UNDECIDED = /\[[\w[\]+-]{0,199}[.@]?$/;
const REST_OF_HOST = /[\w[\]+-]{120}|[\w[\]+-]{0,119}[.@][\w[]/y;
const SEALED = /^AQ[A-Za-z0-9+/=]{166,}$/;
/** A shorter value must be a whole word. */
const LONG = 8;

/** @type {typeof api.hide} */
async function hide(client, text, people, fields, options = {}) {
  const { map = {}, spans = [], spanUnit = "utf-16", purpose } = checkOptions("hide", options);
  if (typeof people === "string" || !Array.isArray(fields)) throw new TypeError("expected lists of people and fields");
  const pieces = labelSpans(text, spans, spanUnit);
  const ids = [...people];
  const subjects = await read(client, ids, fields, { purpose, linearizable: true });
  /** @type {Stored[]} */
  const values = [];
  for (const [index, id] of ids.entries()) {
    const person = subjects.get(id);
    if (!person) throw new CloakroomError("not-found", `people[${index}] is erased, restricted or unknown`);
    for (const [field, value] of leaves(person)) values.push({ id: id.toLowerCase(), field, value });
  }
  const sealed = values.find(({ value }) => SEALED.test(value));
  if (sealed) throw new CloakroomError("cannot-open", `${sealed.field} is sealed, and the client has no key for it`);
  for (const field of fields) {
    // A node leaves out a field that the grant does not cover, unless it is the only one. Then it refuses.
    const seen = subjects.values().some((person) => Object.hasOwn(person, field));
    if (!seen && fields.length > 1) await read(client, ids.slice(0, 1), [field], { purpose, linearizable: true });
  }
  return replace(text, values, pieces, map);
}

/** @type {typeof api.reveal} */
async function reveal(client, text, map, options) {
  const purpose = checkOptions("reveal", options)?.purpose;
  const named = new Set(text.matchAll(TOKEN).map((match) => `[${match[1]}]`));
  const used = Object.fromEntries(Object.entries(map).filter(([placeholder]) => named.has(placeholder)));
  let whole = "";
  for await (const part of revealStream(client, [text], used, { purpose })) whole += part;
  return whole;
}

/** @type {typeof api.revealStream} */
async function* revealStream(client, chunks, map, options) {
  checkOptions("revealStream", options);
  const entries = Object.values(map);
  const [ids, fields] = [entries.map(({ id }) => id), new Set(entries.map(({ field }) => field.split(".")[0]))];
  const subjects = await read(client, ids, [...fields].sort(), { purpose: options?.purpose });
  const values = new Map([...subjects].map(([id, person]) => [id, new Map(leaves(person))]));
  const noun = await client.name(undefined); // the label of no id
  const urls = new UrlWatch();
  /** @type {(text: string, end: number) => [string, string]} Returns the revealed text up to end, and the rest. */
  const restore = (text, end) => {
    let [out, from] = ["", 0];
    for (const { 0: token, 1: name, 2: skip, index } of text.matchAll(TOKEN)) {
      if (index >= end) break;
      out += urls.pass(text.slice(from, index));
      from = REST_OF_HOST.lastIndex = index + token.length;
      const entry = map[`[${name}]`];
      if (!entry || urls.inside || REST_OF_HOST.test(text)) {
        out += urls.pass(name ? token : "[");
        continue;
      }
      const value = values.get(entry.id)?.get(entry.field);
      out += urls.pass(value ? value.slice(skip ? fold(value).at[Number(skip)] : 0) : label(entry.id, noun));
    }
    return [out + urls.pass(text.slice(from, end)), text.slice(Math.max(from, end))];
  };
  let [out, held] = ["", ""];
  for await (const chunk of chunks) {
    if (typeof chunk !== "string") throw new TypeError("expected chunks of text");
    held += chunk;
    [out, held] = restore(held, held.length - (UNDECIDED.exec(held.slice(-201))?.[0].length ?? 0));
    if (out) yield out;
  }
  if (held) yield restore(held, held.length)[0];
}

/**
 * Returns the people who exist. It rejects unless the cluster has answered for everybody.
 * @param {Cloakroom} client
 * @param {string[]} ids
 * @param {readonly string[]} fields
 * @param {import("../index.js").ReadOptions} options
 */
async function read(client, ids, fields, options) {
  if (!ids.every(canonical)) throw new CloakroomError("malformed-id", "an id is not a version-4 UUID");
  const result = await client.resolve(ids, fields, { ...options, form: "plain", partialBudget: false });
  if (result.unavailable.length) throw new CloakroomError("unavailable", "a shard did not answer", { status: 503 });
  return result.subjects;
}

/**
 * Returns the texts and whole numbers in a person's fields, with names such as "address.city".
 * @param {unknown} value
 * @returns {[string, string][]}
 */
function leaves(value, name = "") {
  if (value instanceof CloakroomError) throw value;
  if (value instanceof Date) return [[name, value.toISOString().slice(0, 10)]];
  if (typeof value === "string" || Number.isSafeInteger(value)) return [[name, String(value).trim()]];
  const members = Object.entries(value ?? {}).sort(([a], [b]) => (a < b ? -1 : 1));
  return members.flatMap(([key, member]) => leaves(member, name ? `${name}.${key}` : key));
}

/**
 * Returns text in one letter case, decomposed, and with one space for each run of white space.
 * `at` has the offset in text for each character that begins one of text, and for the end.
 * @param {string} text
 */
function fold(text) {
  /** @type {{ chars: string[], at: (number | undefined)[] }} */
  const { chars, at } = { chars: [], at: [] };
  let offset = 0;
  for (const char of text) {
    // Without the dot above, the Turkish İ equals i.
    let folded = char.toLowerCase().toUpperCase().toLowerCase().normalize("NFD").replace("\u0307", "");
    if (char === "’") folded = "'"; // phones type this apostrophe
    if (/\s/.test(char)) folded = chars.at(-1) === " " ? "" : " ";
    for (const [index, part] of [...folded].entries()) {
      chars.push(part);
      at.push(index ? undefined : offset);
    }
    offset += char.length;
  }
  return { chars, at: [...at, offset] };
}

/** @type {(char?: string) => boolean} Scripts without letter case often have no spaces, so their letters do not count. */
const inWord = (char = "") => /\d|[\u0300-\u036f]/.test(char) || char !== char.toUpperCase();

/**
 * Returns the piece for each offset of text that a span covers.
 * @param {string} text
 * @param {Iterable<api.Span>} spans
 * @param {string} unit
 */
function labelSpans(text, spans, unit) {
  if (!["utf-16", "code-point"].includes(unit)) throw new TypeError('spanUnit must be "utf-16" or "code-point"');
  const offsets = [0];
  let offset = 0;
  for (const char of text) {
    offset += char.length;
    offsets[unit === "utf-16" ? offset : offsets.length] = offset;
  }
  /** @type {(Piece | undefined)[]} */
  const pieces = new Array(text.length).fill(undefined);
  let covered = 0;
  for (const span of [...spans].sort((a, b) => a.start - b.start || b.end - a.end)) {
    const [start, end] = [offsets[span.start], offsets[span.end]];
    if (!(start <= end)) throw new RangeError("a span is outside the text, or splits a character");
    const piece = start < covered ? pieces[start] : { text: `{${capitals(span.label || "hidden")}}` };
    pieces.fill(piece, Math.max(start, covered), end);
    covered = Math.max(covered, end);
  }
  return pieces;
}

/** @param {string} name */
const capitals = (name) => name.replace(/\W/gu, "_").toUpperCase().slice(0, 40);

/**
 * Yields the longest value at each place, unless earlier ones cover it. `skip` is the part that they cover.
 * @param {string} text
 * @param {Stored[]} values
 */
function* find(text, values) {
  /** @type {Trie} */
  const root = { next: new Map(), values: [] };
  for (const stored of values) {
    let node = root;
    for (const char of fold(stored.value).chars) {
      const child = node.next.get(char) ?? { next: new Map(), values: [] };
      node.next.set(char, child);
      node = child;
    }
    if (!node.values.some(({ value }) => value === stored.value)) node.values.push(stored);
  }
  const { chars, at } = fold(text);
  const splitsWord = (/** @type {number} */ i) => inWord(chars[i - 1]) && inWord(chars[i]);
  for (let start = 0, covered = 0; start < chars.length; start++) {
    let [end, equal] = [0, root.values];
    let node = at[start] === undefined ? undefined : root.next.get(chars[start]);
    for (let i = start + 1; node; node = node.next.get(chars[i++])) {
      if (!node.values.length || at[i] === undefined) continue;
      if (i - start >= LONG || !(splitsWord(start) || splitsWord(i))) [end, equal] = [i, node.values];
    }
    if (end <= covered) continue;
    const spelled = text.slice(at[start], at[end]);
    const stored = equal.find(({ value }) => value === spelled) ?? equal[0];
    yield { stored, skip: Math.max(covered - start, 0), from: at[Math.max(start, covered)], to: at[end] };
    covered = end;
  }
}

/**
 * @param {string} text
 * @param {Stored[]} values
 * @param {(Piece | undefined)[]} pieces
 * @param {api.Placeholders} earlier
 */
function replace(text, values, pieces, earlier) {
  const map = { ...earlier };
  const names = new Map(Object.entries(map).map(([name, { id, field }]) => [id + field, name.slice(1, -1)]));
  const numbers = new Map(Object.entries(map).map(([name, { id }]) => [id, Number(/(\d+)\]$/.exec(name)?.[1])]));
  let last = [...numbers.values()].reduce((a, b) => Math.max(a, b), 0);
  for (const { index } of text.matchAll(TOKEN)) pieces[index] ??= { text: "[¬" };
  for (const { stored, skip, from, to } of find(text, values)) {
    const { id, field } = stored;
    if (!names.has(id + field)) {
      if (!numbers.has(id)) numbers.set(id, ++last);
      let name = `${capitals(field)}_${numbers.get(id)}`;
      while (map[`[${name}]`]) name = `${capitals(field)}_${++last}`; // two fields have the same capitals
      names.set(id + field, name);
      map[`[${name}]`] = { id, field };
    }
    pieces.fill({ text: `[${names.get(id + field)}${skip ? `+${skip}` : ""}]` }, from, to);
  }
  const parts = pieces.map((piece, i) => (!piece ? text[i] : piece === pieces[i - 1] ? "" : piece.text));
  return { text: parts.join(""), map };
}

module.exports = { hide, reveal, revealMarkers, revealStream };
