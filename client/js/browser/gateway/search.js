// Asks the gateway for people by name.
import { parse } from "./marker.js";
import { asText, labelOf, TIMEOUT } from "./reader.js";
import { offerSignIn, options, post, signedOut, user } from "./session.js";

/** The script tag's attributes replace these, such as data-picker-none. */
export const TEXTS = {
  pickerHint: "Type a name.",
  pickerNone: "Nobody was found.",
  pickerFound: "People found:",
  pickerMore: "There are more. Keep typing.",
  pickerRequired: "Choose a person from the list.",
  pickerSignIn: "Sign in to search.",
  pickerDenied: "You may not search for people.",
  pickerBudget: "You have seen too many people. Try again later.",
  pickerFailed: "The search is not available. Try again later.",
  ...options,
};

/** @type {Record<number, string>} By status. A text with too few letters gets 400. */
const REFUSALS = { 400: TEXTS.pickerHint, 401: TEXTS.pickerSignIn, 403: TEXTS.pickerDenied, 429: TEXTS.pickerBudget };

/** @typedef {{ marker: string, name: string, detail: string }} Choice */

/**
 * Returns a message for the reader, and the choices. It never rejects.
 * @param {string} contains
 * @returns {Promise<[string, Choice[]]>}
 */
export async function search(contains) {
  if (signedOut) return [TEXTS.pickerSignIn, []];
  const body = JSON.stringify({ contains, user });
  const response = await post("v1/search", { body, signal: AbortSignal.timeout(TIMEOUT) }).catch(() => {});
  /** @type {{ people?: { marker: string, fields: Record<string, unknown> }[], more?: boolean }} */
  const { people, more } = (await response?.json().catch(() => {})) ?? {};
  if (people || response?.status === 401) offerSignIn(!people);
  if (!people) return [REFUSALS[response?.status ?? 0] ?? TEXTS.pickerFailed, []];
  const choices = people.map(({ marker, fields: { display_name, ...others } }) => ({
    marker,
    name: asText(display_name) || labelOf(parse(marker)),
    detail: Object.values(others).map(asText).join(", "),
  }));
  const alike = choices.filter((a) => choices.some((b) => a !== b && a.name === b.name && a.detail === b.detail));
  for (const choice of alike) choice.detail = `${choice.detail} ${labelOf(parse(choice.marker))}`.trim();
  if (more) return [TEXTS.pickerMore, choices];
  return [choices.length ? `${TEXTS.pickerFound} ${choices.length}` : TEXTS.pickerNone, choices];
}
