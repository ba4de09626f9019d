// Formats and small pieces of markup that several views use. lit-html shows every value as text.

/** @import { Content, Holder, Inputs } from "./types.js" */
import { CallError } from "./api.js";
import { html } from "./markup.js";
import { notify, state } from "./state.js";

/** @param {number} n */
export const number = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });

/**
 * @param {number} n
 * @param {string} one
 */
export const count = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 4);
  return `${number(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {string | number} moment */
export const time = (moment) => `${new Date(moment).toISOString().slice(0, 16).replace("T", " ")} UTC`;

/** @param {string | number} moment */
export function ago(moment) {
  const seconds = Math.max(Math.round((Date.now() - new Date(moment).getTime()) / 1000), 0);
  if (seconds < 120) return `${count(seconds, "second")} ago`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} minutes ago`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} hours ago` : `${Math.round(seconds / 86_400)} days ago`;
}

/** @param {string[]} words */
export const listOf = (words) => new Intl.ListFormat("en-GB").format(words);

/** @param {string} text */
export const capital = (text) => text.replace(/^[a-z]+(?=[ ;,:])/, (word) => word[0].toUpperCase() + word.slice(1));

/**
 * Shows the parts of a text that are in backquotes as code.
 * @param {string} text
 */
export const prose = (text) => text.split("`").map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

/**
 * @param {string} text
 * @param {"good" | "warn" | "bad" | "plain"} [tone]
 */
export const badge = (text, tone = "plain") => html`<span class="badge ${tone}">${text}</span>`;

/**
 * Shows the name of a node or a principal in a table, where a long one wraps.
 * @param {string} name
 */
export const longName = (name) => html`<span class="name">${name}</span>`;

/**
 * @param {string} title
 * @param {Content} body
 * @param {Content} [aside] stands beside the title
 */
export const card = (title, body, aside) =>
  html`<section class="card"><header><h2>${title}</h2>${aside || ""}</header>${body}</section>`;

/**
 * A heading that begins with ">" belongs to a column of numbers. The first cell of a row is its heading.
 * @param {string} label
 * @param {string[]} headings
 * @param {Content[][]} rows
 */
export function table(label, headings, rows) {
  const align = (/** @type {number} */ i) => (headings[i].startsWith(">") ? "end" : "");
  const cell = (/** @type {Content} */ content, /** @type {number} */ i) =>
    i === 0
      ? html`<th scope="row">${content}</th>`
      : html`<td class=${align(i)} data-label=${headings[i].replace(">", "")}>${content || ""}</td>`;
  return html`<div class="scroll" role="region" aria-label=${label} tabindex="0"><table class="records">
    <thead><tr>${headings.map((text, i) => html`<th scope="col" class=${align(i)}>${text.replace(">", "")}</th>`)}</tr></thead>
    <tbody>${rows.map((row) => html`<tr>${row.map(cell)}</tr>`)}</tbody>
  </table></div>`;
}

/**
 * @param {string} text
 * @param {() => void} click
 * @param {{ of?: string, style?: string }} [options] `of` tells a screen reader which row the button is in
 */
export const button = (text, click, { of, style = "" } = {}) =>
  html`<button type="button" class=${style} aria-label=${of ? `${text} ${of}` : text} @click=${click}>${text}</button>`;

/** @type {Record<string, string>} */
const JOBS = {
  status: "an operator or an auditor",
  operate: "an operator",
  custody: "a custodian",
  access: "an access manager",
  audit: "an auditor",
  "schema-read": "an auditor",
};

/**
 * Says whose job something is that no token of the console may do.
 * @param {string} what
 * @param {...string} actions all of which it needs
 */
export function whoseJob(what, ...actions) {
  if (!state.snapshot.value?.callers.some((c) => c.grant || c.refused)) {
    return html`<p class="job">${what} needs a node that is ready, and can check your tokens.</p>`;
  }
  return html`<p class="job">${what} is the job of ${JOBS[actions[0]] ?? "data-protection staff"}.
    It needs a token with ${prose(listOf(actions.map((a) => `\`${a}\``)))}.</p>`;
}

/** @type {Record<string, string>} Advice that replaces the command line's. */
const HINTS = {
  "outcome-unknown":
    "Nobody knows yet whether this was done. Close this, and look at the current state before you repeat it.",
  held: "Nothing was changed. Data-protection staff must lift the legal hold first.",
  "not-found": "The pseudonym is mistyped, has expired, or is of a domain that your token does not cover.",
  unauthenticated: "That token is no longer valid. Start the console again with a new one.",
  "approval-needed": "A second person approves it in their console, under Access. Then repeat exactly this.",
};

/** @param {unknown} error */
export function problem(error) {
  if (!error) return "";
  const hint = error instanceof CallError ? (HINTS[error.kind] ?? error.hint) : "";
  const text = error instanceof Error ? error.message : String(error);
  return html`<div class="problem" role="alert"><p>${prose(capital(text))}</p>${hint && html`<p>${prose(hint)}</p>`}</div>`;
}

/** Explains a receipt for a pseudonym that was unknown. */
export const NOBODY =
  "The erasure found nobody under this pseudonym, which a restore or a loss may have dropped. The person may remain under other pseudonyms: erase those too.";

/** @param {string} word */
const quote = (word) => (/^[\w./:@,=+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * Shows the command that does what the page does.
 * @param {string[]} args
 * @param {Holder} holder
 * @param {boolean} [api] it calls the API port
 */
export function command(args, { file }, api) {
  const { addr = "", api_addr = "", flags = "" } = state.snapshot.value ?? {};
  const words = ["cloakroom", ...args, "--addr", api ? api_addr : addr, ...(file ? ["--token-file", file] : [])];
  return terminal(`${words.map(quote).join(" ")} ${flags}`.trim());
}

/** @param {string} text */
export function terminal(text) {
  const copy = () => navigator.clipboard.writeText(text).then(() => notify("The command is copied."));
  return html`<div class="command"><p>The same in a terminal ${button("Copy", copy, { of: "the command" })}</p><pre>${text}</pre></div>`;
}

/**
 * @param {HTMLFormElement} form
 * @returns {Inputs}
 */
export const inputsOf = (form) => /** @type {Inputs} */ (Object.fromEntries(new FormData(form)));

/**
 * Returns a handler for the submission of a form.
 * @param {(inputs: Inputs, form: HTMLFormElement) => unknown} handle
 */
export const submit = (handle) => (/** @type {SubmitEvent} */ event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.currentTarget);
  handle(inputsOf(form), form);
};

/**
 * Offers a choice, and makes it silently if there is only one.
 * @param {string} label
 * @param {string} name
 * @param {string[] | undefined} options
 */
export function choice(label, name, options = []) {
  if (options.length < 2) return html`<input type="hidden" name=${name} value=${options[0] ?? ""}>`;
  return html`<label>${label}<select name=${name}>${options.map((o) => html`<option>${o}</option>`)}</select></label>`;
}

/**
 * Saves a text as a file. The browser never shows it as a page of the console.
 * @param {string} name
 * @param {string} text
 */
export function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
