// The view "Privacy": finding a person, whom a principal has read, receipts, and the schema.

/** @import { Field, Found, Inputs, Loaded, Verified, View } from "./types.js" */
import { openID } from "./kept.js";
import { html } from "./markup.js";
import {
  badge,
  button,
  card,
  choice,
  command,
  count,
  listOf,
  NOBODY,
  problem,
  submit,
  table,
  terminal,
  time,
  whoseJob,
} from "./parts.js";
import { openPerson, person, refreshPerson, unsavedReceipts } from "./person.js";
import { seenBy } from "./seen.js";
import { holder, holders, load, redraw, state } from "./state.js";

/** @type {Loaded<{ fields: Field[] }>} */
const schema = {};
let schemaLoaded = 0;
/** @type {Loaded<Found> & { args?: string[], scope?: string, everywhere?: boolean }} */
let found = {};
/** @type {Loaded<Verified>} */
let verified = {};

/** @type {View} */
export const privacy = {
  title: "Privacy",
  refresh: () => Promise.all([refreshPerson(), refreshSchema()]),
  render:
    () => html`<header class="title"><h1 tabindex="-1">Privacy</h1><p>This page shows pseudonyms, and never a personal value.</p></header>
    ${card("Find a person", finder())}
    ${person(liveFields().flatMap((f) => f.purposes ?? []))}
    ${unsavedReceipts()}
    ${card("Whom has a principal read?", seenBy())}
    ${card("Verify a receipt", verifier())}
    ${card("Schema", holder("schema-read") ? fieldList() : whoseJob("Reviewing the schema", "schema-read"))}`,
};

async function refreshSchema() {
  const reader = holder("schema-read");
  if (!reader || Date.now() - schemaLoaded < (schema.error ? 10_000 : 600_000)) return; // each call is audited
  schemaLoaded = Date.now();
  await load(schema, "schema", { as: reader.as });
}

const liveFields = () => schema.value?.fields.filter((f) => !f.retired) ?? [];

const PSEUDONYM = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** What is meant as a marker, a mention or an alias, and not as somebody's address. The server reads it. */
const MARKER = /^@?ck([^@]*$|[a-z0-9]{25,27}@)/i;

const searcherOf = () => holders("search").find((h) => h.grant.actions.includes("rights")) ?? holder("search");

function finder() {
  const searcher = searcherOf();
  const granted = (/** @type {Field} */ f) => searcher?.grant.all_fields || searcher?.grant.fields?.includes(f.name);
  const fields = liveFields().flatMap((f) =>
    f.type === "email" && (f.search || f.unique) && granted(f) ? f.name : [],
  );
  // Another card may have opened somebody whom the last search did not find.
  const belongs = !openID() || found.value?.hits.some((h) => h.id === openID());
  return html`<form class="row" @submit=${submit(find)}>
      <label class="wide">${searcher ? "E-mail address, pseudonym or marker" : "Pseudonym or marker"}<input name="text" required autocomplete="off" spellcheck="false"></label>
      ${searcher ? [choice("Field", "field", fields.length > 0 ? fields : ["email"]), choice("Purpose", "purpose", searcher.grant.purposes)] : ""}
      <button class="primary">${found.busy ? "Searching…" : "Find"}</button>
    </form>
    ${searcher ? "" : whoseJob("Finding a person by e-mail address", "search")}
    ${belongs ? problem(found.error) : ""}
    <div role="status">${belongs ? hitList() : ""}</div>
    ${belongs && searcher && found.args ? command(found.args, searcher, true) : ""}`;
}

/**
 * @param {Inputs} inputs
 * @param {HTMLFormElement} form
 */
async function find({ text, field, purpose }, form) {
  const [query, searcher, lister] = [text.trim(), searcherOf(), holder("schema-read", "audit", "access")];
  const clear = () => {
    /** @type {HTMLInputElement} */ (form.elements.namedItem("text")).value = ""; // an address is a personal value
  };
  found = {};
  if (PSEUDONYM.test(query)) {
    clear();
    return openPerson(query.toLowerCase());
  }
  openPerson("");
  const mine = found; // a later search must not get this one's answer
  if (MARKER.test(query)) {
    /** @type {Loaded<string>} */
    const id = {};
    await load(id, "pseudonym", { text: query });
    if (mine !== found) return;
    mine.error = id.error;
    if (id.value) clear();
    return openPerson(id.value ?? "");
  }
  if (!searcher || !query.includes("@")) {
    found.error = new Error(`That is no ${searcher ? "e-mail address, no " : ""}pseudonym and no marker.`);
    return redraw();
  }
  const { all_domains, domains: granted = ["default"] } = searcher.grant;
  /** @type {Loaded<string[]>} */
  const existing = {};
  if (lister) await load(existing, "domains", { as: lister.as });
  const includeHidden = searcher.grant.actions.includes("rights");
  const domains = all_domains ? (existing.value ?? [""]) : granted; // with includeHidden, "" means all
  await load(mine, "find", { as: searcher.as, text: query, field, domains, purpose, includeHidden });
  if (mine !== found || !mine.value) return;
  const all = domains[0] === "" && mine.value.hidden;
  mine.scope = all
    ? "all domains"
    : `the ${domains.length > 1 ? "domains" : "domain"} ${listOf(domains.map((d) => d || "default"))}`;
  mine.everywhere = all || existing.value?.every((d) => domains.includes(d));
  const domain = mine.value.hits[0]?.domain ?? domains[0];
  mine.args = [
    "search",
    field,
    "--equals",
    "-",
    ...(mine.value.hidden ? ["--include-hidden"] : []),
    ...(["", "default"].includes(domain) ? [] : ["--domain", domain]),
    ...(purpose ? ["--purpose", purpose] : []),
  ];
  clear();
  await openPerson(mine.value.hits.length === 1 ? mine.value.hits[0].id : "");
}

function hitList() {
  if (!found.value) return "";
  const { hits, complete, hidden } = found.value;
  const links = hits.map(
    (h) =>
      html`<li>${button(h.id, () => openPerson(h.id), { style: "link" })} <small>${h.domain && `in ${h.domain}`}</small> ${h.state && h.state !== "stored" ? badge(h.state.replace("-", " "), "warn") : ""}</li>`,
  );
  return html`<p>${hits.length === 0 ? "Nobody was found" : `${count(hits.length, "pseudonym was", "pseudonyms were")} found`}. The search covered ${found.scope}${found.everywhere ? "" : ", and no other"}.
      ${hidden ? "It included people who have objected, are restricted or await erasure." : ""}
      ${hits.length === 0 && hidden ? "The person may be erased, or stored with another address." : ""}
      ${hits.length === 0 && !hidden ? html`<b>That does not prove that nothing is stored:</b> this search leaves out people who have objected, are restricted or await erasure. A token with both search and rights finds them.` : ""}
      ${new Set(hits.map((h) => h.domain)).size > 1 ? "One person has another pseudonym in each domain." : ""}
      ${complete ? "" : html`<b>The search was incomplete, so more people may have that address.</b>`}</p>
    ${hits.length > 1 ? html`<ul>${links}</ul>` : ""}`;
}

function verifier() {
  /** @param {Event} event */
  async function verify(event) {
    const input = /** @type {HTMLInputElement} */ (event.target);
    const file = input.files?.[0];
    if (!file) return;
    verified = {};
    const bytes = new Uint8Array(await file.slice(0, 70_000).arrayBuffer());
    input.value = ""; // so that the same file can be chosen again
    await load(verified, "verify", { text: new TextDecoder(bytes[0] === 0xff ? "utf-16le" : "utf-8").decode(bytes) });
  }
  const { receipt, compromised, earlier } = verified.value ?? {};
  return html`<label>The receipt of an erasure, as a file<input type="file" @change=${verify}></label>
    ${problem(verified.error)}
    <div role="status">${
      receipt
        ? html`<p>${compromised ? badge("signed by a stolen key", "warn") : badge("valid", "good")}
          This cluster has signed that ${receipt.fields ? `${listOf(receipt.fields)} of ` : ""}<code>${receipt.id}</code> was erased on ${time(receipt.erased)}: ${receipt.statement}.
          ${receipt.unknown ? NOBODY : ""}
          ${earlier ? "It was signed by the history from which this cluster was restored or recovered, so erase the person again if that came after the backup." : ""}
          ${compromised ? "The thief could have made this receipt too. Erase the person again for a new one." : ""}</p>
          ${terminal(`cloakroom receipts keys --addr ${state.snapshot.value?.api_addr} ${state.snapshot.value?.flags} > keys.json\ncloakroom receipts verify --keys keys.json FILE`)}`
        : ""
    }</div>`;
}

/**
 * Turns whole days of a Go duration, such as "87600h0m0s", into years or days.
 * @param {string} duration
 */
function retention(duration) {
  const days = Number(duration.match(/^(\d+)h(0m0s)?$/)?.[1]) / 24;
  if (!Number.isInteger(days)) return duration;
  return days % 365 === 0 ? count(days / 365, "year") : count(days, "day");
}

function fieldList() {
  const rows = (schema.value?.fields ?? []).map((f) => [
    f.name,
    f.type,
    f.purposes?.join(", "),
    f.max_retention &&
      `${retention(f.max_retention)} from ${f.retention_from === "collection" ? "collection" : "the last write"}`,
    [
      f.retired && badge("retired", "warn"),
      f.unique && badge("unique"),
      f.compare && badge(f.compare),
      f.region && badge(`region ${f.region}`),
      f.search && badge(`${f.search} search`),
      f.protection && badge(f.protection),
    ].filter(Boolean),
  ]);
  return html`${problem(schema.error)}${table("Fields", ["Field", "Type", "Purposes", "Kept for at most", "Notes"], rows)}`;
}
