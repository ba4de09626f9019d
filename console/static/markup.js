// The template tags of all views. They escape the characters that are invisible, or that turn the text around them.

import * as lit from "./lit-html.js";

/** Format and control characters, and the separators of lines and paragraphs, apart from tabs and newlines. */
const INVISIBLE = /(?![\t\n])[\p{Cf}\p{Cc}\p{Zl}\p{Zp}]/gu;

/**
 * Writes a character as JSON does, such as \u202e.
 * @param {string} character
 */
const escaped = (character) =>
  character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

/**
 * @param {unknown} value
 * @returns {unknown}
 */
function visible(value) {
  if (Array.isArray(value)) return value.map(visible);
  return typeof value === "string" ? value.replace(INVISIBLE, escaped) : value;
}

/** @type {typeof lit.html} */
export const html = (strings, ...values) => lit.html(strings, ...values.map(visible));

/** @type {typeof lit.svg} */
export const svg = (strings, ...values) => lit.svg(strings, ...values.map(visible));
