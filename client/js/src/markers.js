// Replaces the markers in texts that visitors wrote. _markers.py in the Python client follows the same rules.
/** @import * as api from "../text.js" */
const { tagRanges } = require("./html-tags.js");
const { canonical, label, parseMarker } = require("./ids.js");
const { checkOptions } = require("./known-options.js");

/** It ends at a space, at an angle bracket, or with the ASCII. */
const URL_REST = /(?::\/\/|\bwww\.)[!-;=?-~]*/;
const WORD = /(?<![a-z0-9])ck[a-z2-7]{26}(?![a-z0-9])/;
/** After an @ it can have an ending, as in the German "@Adas", unless it begins the host of an e-mail address. */
const MENTION = /(?<=@)(?!(?<=[a-z0-9]@)[a-z0-9-]*\.[a-z])ck[a-z2-7]{26}/;
/** With an @ and a host after it, a marker is an e-mail alias. */
const NO_ALIAS = /(?![a-z0-9]*@[a-z0-9-]{1,63}\.[a-z])/;
/** URLs match too, so that the markers in them are passed over. A name there could reach another server. */
const TOKEN = new RegExp(`${URL_REST.source}|(${WORD.source}|${MENTION.source})${NO_ALIAS.source}`, "gi");
/** The blocks of the right-to-left scripts, and the direction marks. */
const RIGHT_TO_LEFT = /[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}\u200e\u200f]/u;
/** Embeddings, overrides and isolates. They can end an isolate early, or keep it open. */
const BIDI_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;
// biome-ignore lint/suspicious/noControlCharactersInRegex: each of them ends an isolate
const PARAGRAPH_ENDS = /[\n\r\x1c-\x1e\x85\u2029]/g;
/** So one text can neither use up a budget nor overflow the caller's query. */
const MAX_PEOPLE_IN_TEXT = 100;
let warnedOfPeople = false;

/** @type {typeof api.revealMarkers} */
async function revealMarkers(client, texts, people, options = {}) {
  const { format = String, ...given } = checkOptions("revealMarkers", options);
  const { field, noun, form, purpose, after, linearizable, partialBudget, context } = given;
  if (typeof texts === "string") throw new TypeError("texts must be a list, not a string");
  if (typeof people !== "function") checkList(people);

  const all = [...texts];
  const mentioned = [...new Set(all.flatMap(firstPeople))];
  if (!mentioned.length) return all;

  // Without an `await` for a list, the read shares a request with the caller's other reads.
  const allowed = pseudonymsIn(typeof people === "function" ? await people([...mentioned]) : people);
  const ids = mentioned.filter((id) => allowed.has(id));
  const names = await client.names(ids, { field, noun, form, purpose, after, linearizable, partialBudget, context });
  const firstWord = await client.name(undefined, { noun }); // the label of no id

  /** @param {string} id */
  const show = (id) => {
    const name = names.get(id) ?? label(id, firstWord);
    const shown = format(name, id);
    if (typeof shown !== "string") throw new TypeError("format must return a string, and cannot be async");
    return hasDirection(String(name)) ? isolate(shown) : shown;
  };
  return all.map((text) => text && replaceMarkers(text, show));
}

/**
 * @param {string} text
 * @param {(id: string) => string} show
 */
function replaceMarkers(text, show) {
  let result = "";
  let from = 0;
  for (const { id, start, end } of markersIn(text)) {
    result += text.slice(from, start) + show(id);
    from = end;
  }
  return result + text.slice(from);
}

/**
 * Yields the markers that are outside of tags, URLs and e-mail addresses.
 * @param {string} text
 */
function* markersIn(text) {
  const tags = tagRanges(text);
  /** @type {[number, number] | undefined} */
  let tag = [0, 0];
  for (const { 1: word, index } of text.matchAll(TOKEN)) {
    const id = parseMarker(word);
    if (!id) continue;
    while (tag && tag[1] <= index) tag = tags.next().value;
    if (!tag || index < tag[0]) yield { id, start: index, end: index + word.length };
  }
}

/** @param {string} name */
function hasDirection(name) {
  return RIGHT_TO_LEFT.test(name) || name.search(BIDI_CONTROLS) >= 0;
}

/**
 * Keeps a name from reordering the text around it.
 * @param {string} shown
 */
function isolate(shown) {
  return `\u2068${shown.replace(BIDI_CONTROLS, "").replace(PARAGRAPH_ENDS, " ")}\u2069`;
}

/** @param {string | null} text A database has null for a comment without a text. */
function firstPeople(text) {
  /** @type {Set<string>} */
  const ids = new Set();
  for (const { id } of markersIn(text ?? "")) {
    ids.add(id);
    if (ids.size === MAX_PEOPLE_IN_TEXT) break;
  }
  return [...ids];
}

/** @param {Iterable<unknown>} people */
function checkList(people) {
  const isList = typeof people === "object" && !!people?.[Symbol.iterator];
  if (!isList) throw new TypeError("people must be a list of pseudonyms, or a function that returns one");
}

/** @param {Iterable<unknown>} people */
function pseudonymsIn(people) {
  checkList(people);
  const ids = new Set([...people].filter(Boolean).map(canonical));
  if (ids.has(undefined) && !warnedOfPeople) {
    warnedOfPeople = true;
    const message = "revealMarkers ignores people that are no pseudonyms, such as rows or markers";
    process.emitWarning(message, { type: "CloakroomWarning", code: "unknown-option" });
  }
  return ids;
}

module.exports = { revealMarkers };
