// Finds markers in text, and turns them into pseudonyms.

/**
 * The first two branches use up URLs, also those of git. The last one is a marker, which the application may have
 * shortened. It can follow a slash only in the title of a wiki's page, such as Special:Contributions/MARKER.
 */
const IN_TEXT =
  /\w:\/\/\S+|\w@[\w.-]+:\S+|(?:(?<![\w/=?&.#%-]|[\w/]@)|(?<=(?:^|[\s"(])[a-z]+:[^\s\d/:]+\/))(ck[a-z2-7]{12,26})(?:(?![\w@]|\.\w)(…|\.\.\.)?)/gi;
const PSEUDONYM = /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/;
/** The gateway's claim family_name is the invisible U+2060. It goes with the marker, so no space or comma is left. */
const LAST_NAME_FIRST = /\u2060(,\s*| )?$/;
const LAST_NAME = " \u2060";
const BASE32 = "abcdefghijklmnopqrstuvwxyz234567";

/**
 * Returns the pseudonym for a marker or a pseudonym, and "" for any other text.
 * @param {string} text
 */
export function parse(text) {
  let id = text.toLowerCase();
  if (/^ck[a-z2-7]{25}[aeimquy4]$/i.test(text)) {
    const marker = id;
    id = "";
    // Four letters are five hexadecimal digits.
    for (let i = 2; i < 28; i += 4) {
      let bits = 1; // keeps the leading zeros
      for (let k = i; k < i + 4; k++) bits = bits * 32 + BASE32.indexOf(marker[k] ?? "a");
      id += bits.toString(16).slice(1);
    }
    id = `${id.slice(0, 8)}-${id.slice(8, 12)}-${id.slice(12, 16)}-${id.slice(16, 20)}-${id.slice(20, 32)}`;
  }
  return PSEUDONYM.test(id) ? id : "";
}

/** @typedef {{ before: string, marker: string, id: string }} Piece */

/**
 * Returns each marker with the text before it, and the text after the last one.
 * @param {string} text
 * @param {Element} element A link around it completes a shortened marker.
 * @returns {[Piece[], string]}
 */
export function split(text, element) {
  const pieces = [];
  let end = 0;
  // matchAll would copy the expression for each text.
  IN_TEXT.lastIndex = 0;
  for (let match = IN_TEXT.exec(text); match; match = IN_TEXT.exec(text)) {
    const { 0: all, 1: letters, 2: dots, index } = match;
    if (!letters) continue;
    const short = dots && letters.length < 28;
    const link = (short && element.closest("a")?.getAttribute("href")?.toLowerCase()) || "";
    const start = link.indexOf(letters.toLowerCase());
    const id = parse(start < 0 ? letters : link.slice(start, start + 28));
    if (!id) continue;
    const before = text.slice(end, index).replace(LAST_NAME_FIRST, "");
    const from = end + before.length;
    end = index + (short ? all : letters).length;
    if (from === index && text.startsWith(LAST_NAME, end)) end += LAST_NAME.length;
    pieces.push({ before, marker: text.slice(from, end), id });
  }
  return [pieces, text.slice(end)];
}
