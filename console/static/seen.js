// The card "Whom has a principal read?".

/** @import { Coverage, Holder, Inputs, Loaded, Principal, Seen } from "./types.js" */
import { html } from "./markup.js";
import { button, bytes, command, count, download, number, problem, submit, table, time, whoseJob } from "./parts.js";
import { gapsOf, openPerson } from "./person.js";
import { holder, load, redraw } from "./state.js";

/** @typedef {{ total: number, shown: Seen["people"], csv: string, gaps: Coverage["gaps"] }} List */

/** @type {Loaded<Seen> & { query?: Inputs, list?: List }} */
let seen = {};

const SHOWN = 1000;
const DAY = 86_400_000;
const day = (/** @type {number} */ at) => new Date(at).toISOString().slice(0, 10);

export function seenBy() {
  const auditor = holder("audit");
  if (!auditor) return whoseJob("Listing whom a principal has read", "audit");
  const { query, list } = seen;
  const busy = query && !list && !seen.error;
  const progress = busy && seen.value?.progress;
  const flags = Object.entries(query ?? {}).flatMap(([name, value]) => (value ? [`--${name}`, value] : []));
  return html`<p class="job">A principal is a service or a member of staff. Unless one person runs the cluster, a second person must approve this list.</p>
    <form class="row" @submit=${submit((inputs) => ask(auditor, inputs))}>
      <label class="wide">Principal<input name="principal" required autocomplete="off" spellcheck="false"></label>
      <label>From<input name="from" type="date" required value=${day(Date.now() - 7 * DAY)}></label>
      <label>To<input name="to" type="date" required value=${day(Date.now())}></label>
      <label>IP address (optional)<input name="address" autocomplete="off" spellcheck="false"></label>
      <button>${busy ? "Searching…" : "List people"}</button>
    </form>
    ${problem(seen.error)}
    ${progress ? html`<p>Searched ${bytes(progress.done)} of ${bytes(progress.total)}.</p>` : ""}
    ${list && query ? result(list, query) : ""}
    ${query ? command(["audit", "query", ...flags], auditor) : ""}`;
}

/**
 * Fetches every page of a list. A later question ends it.
 * @param {Holder} auditor
 * @param {Inputs} inputs
 */
async function ask({ as }, inputs) {
  const [principal, address] = [inputs.principal.trim(), inputs.address.trim()];
  seen = { query: { ...inputs, principal, address } };
  const mine = seen;
  /** @type {Loaded<Principal[]>} */
  const known = {};
  await load(known, "principals", { as });
  if (mine === seen && known.value?.every((p) => p.name !== principal)) {
    seen = { error: new Error("No principal has that name. The view Access lists them.") }; // nobody should approve a typing error
  }
  const [from, to] = [new Date(inputs.from), new Date(Date.parse(inputs.to) + DAY)];
  const query = { principal, address, from, to, after: "", search: String(Math.random()) };
  /** @type {List} */
  const list = { total: 0, shown: [], csv: "id,first,last,fields,addresses\n", gaps: [] };
  while (mine === seen && !mine.list) {
    await load(mine, "seen", { as, seen: query });
    const page = mine.value;
    if (mine.error || !page) break;
    if (page.progress) continue;
    list.total += page.people.length;
    list.shown.push(...page.people.slice(0, SHOWN - list.shown.length));
    list.csv += page.people.map(csvRow).join("");
    list.gaps.push(...page.gaps.filter((g) => !list.gaps.some((h) => h.node === g.node && h.detail === g.detail)));
    if (page.next) query.after = page.next;
    else mine.list = list;
  }
  redraw();
}

/** @param {Seen["people"][number]} person */
const addressesOf = ({ addresses = [], more_addresses }) => [
  ...addresses.map((address) => address || "none"),
  ...(more_addresses || addresses.length === 0 ? ["..."] : []),
];

/**
 * No cell needs quotes: none holds text that a caller chooses.
 * @param {Seen["people"][number]} p
 */
const csvRow = (p) => `${[p.id, p.first, p.last, p.fields?.join(" "), addressesOf(p).join(" ")].join(",")}\n`;

/**
 * @param {List} list
 * @param {Inputs} query
 */
function result({ total, shown, csv, gaps }, { principal }) {
  const rows = shown.map((p) => [
    button(p.id, () => openPerson(p.id), { style: "link" }),
    time(p.first),
    time(p.last),
    p.fields?.join(", "),
    addressesOf(p).join(", "),
  ]);
  const save = () => download(`read-by-${principal}${gaps.length > 0 ? "-incomplete" : ""}.csv`, csv);
  return html`${gapsOf(gaps)}
    <p role="status">${count(total, "person", "people")}${total > SHOWN ? `, of whom the table shows ${number(SHOWN)}` : ""}</p>
    ${total > 0 ? html`<div class="actions start">${button("Download the list", save)}</div>` : ""}
    ${total > 0 ? html`<div class="long">${table("People who were read", ["Pseudonym", "First read", "Last read", "Fields", "IP addresses"], rows)}</div>` : ""}`;
}
