// What both elements need from the page: settings, time, and a way to report errors.
/** @import { ErrorDetail, Options } from "./types.js" */

/** A server has no HTMLElement, and must still be able to import the elements. */
export const Base = globalThis.HTMLElement ?? Object;

/** Embeddings, overrides, isolates and the paragraph separator can end a `<bdi>` early, and turn the text after it. */
export const BIDI_CONTROLS = /[\u2029-\u202e\u2066-\u2069]/g;

/** @type {Options} */
export const settings = {};

/** @type {Set<string>} */
const warned = new Set();
let lastDate = Date.now();
let elapsed = 0;

/** Returns milliseconds that go on while the computer sleeps, and never go back. `performance.now` may stop. */
export function now() {
  const date = Date.now();
  elapsed += Math.abs(date - lastDate);
  lastDate = date;
  return elapsed;
}

/**
 * Like `element.closest`, but it also looks beyond shadow roots.
 * @param {Element | undefined} element
 * @param {string} selector
 * @returns {Element | undefined}
 */
export function closest(element, selector) {
  return element && (element.closest(selector) ?? closest(hostOf(element), selector));
}

/**
 * @param {Node} element
 * @returns {Element | undefined}
 */
export function hostOf(element) {
  const root = element.getRootNode();
  return root instanceof ShadowRoot ? root.host : undefined;
}

/** @param {Element} element */
export function pseudonymOf(element) {
  return element.getAttribute("pseudonym")?.toLowerCase() ?? "";
}

/** @param {string | null | undefined} list */
export function words(list) {
  return list?.match(/[^\s,]+/g);
}

/**
 * Returns false if a listener cancelled the event.
 * @param {Element} element
 * @param {string} type
 * @param {object} [detail]
 */
export function emit(element, type, detail) {
  return element.dispatchEvent(new CustomEvent(type, { detail, bubbles: true, composed: true, cancelable: true }));
}

/**
 * Logs a message once for each page. A message must hold no value and no grant.
 * @param {string} message
 * @param {Element[]} element The console links to it, and shows its attributes.
 */
export function warn(message, ...element) {
  if (!warned.has(message)) console.warn(`Cloakroom: ${message}`, ...element);
  warned.add(message);
}

/**
 * Sends `cloak-error`, and warns unless a listener cancels it. Returns false if one did.
 * @param {Element} element
 * @param {ErrorDetail} error
 */
export function report(element, error) {
  const unhandled = emit(element, "cloak-error", error);
  if (unhandled) warn(error.faults ? `${error.message} ${JSON.stringify(error.faults)}` : error.message);
  return unhandled;
}
