// One person in the view "Privacy": who has read them, their flags, and what staff can do.

/** @import { AuditedCall, Cancellation, Content, Coverage, Holder, Loaded, Person, Readers } from "./types.js" */
import { CallError, call, kindOf } from "./api.js";
import { confirm, typeToConfirm } from "./dialog.js";
import { forgetReceipt, keepOpenID, keepReceipt, keptReceipt, openID, unsavedIDs } from "./kept.js";
import { html } from "./markup.js";
import {
  badge,
  button,
  card,
  choice,
  command,
  count,
  download,
  listOf,
  NOBODY,
  problem,
  table,
  time,
  whoseJob,
} from "./parts.js";
import { confirmFor, eraserOf, isCurrent, isUnconfirmed, keepCurrent, loadPerson } from "./person-state.js";
import { closure, holder, holders, notify, redraw, state } from "./state.js";

/** @type {Person | undefined} */
let open;

/**
 * @param {string} id
 * @returns {Person}
 */
function newPerson(id) {
  const receipt = keptReceipt(id);
  return { id, receipt, erased: Boolean(receipt), readers: {} };
}

/**
 * Shows the person with that pseudonym, or nobody for "".
 * @param {string} id
 */
export async function openPerson(id) {
  open = id ? newPerson(id) : undefined;
  keepOpenID(id);
  notify(""); // the last notice was about somebody else
  if (!open) return;
  /** @type {HTMLElement | null} */ (document.querySelector("#person"))?.focus();
  await loadPerson(open);
}

/** Opens the person again after a reload, and keeps the card current. */
export async function refreshPerson() {
  if (open) return keepCurrent(open);
  if (!openID()) return;
  open = newPerson(openID());
  await loadPerson(open);
}

/** @param {string[]} purposes those of the schema, as far as they are known */
export function person(purposes) {
  if (!open) return "";
  const [p, auditor] = [open, holder("audit")];
  return html`<div id="person" tabindex="-1">${card(
    "Person",
    html`<p class="pseudonym"><code>${p.id}</code> ${badgesOf(p)}</p>
      ${p.erased ? receiptOf(p) : [bannersOf(p), problemOf(p), actionsOf(p, [...new Set(purposes)])]}
      <h3>Who has seen this person?</h3>
      ${auditor ? [readersOf(p.readers), command(["audit", "query", "--subject", p.id], auditor)] : whoseJob("Answering that", "audit")}`,
    button("Close", () => openPerson("")),
  )}</div>`;
}

/** @param {string} purpose */
const purposeName = (purpose) => (purpose === "*" ? "all purposes" : purpose);

/** @param {Person} person */
const isMissing = ({ error }) => kindOf(error) === "not-found";

/** @param {Person} person */
function badgesOf(person) {
  const { erased, flags, held, error } = person;
  const unknown = badge("state unknown", "warn");
  if (erased) return badge("erased", "bad");
  if (!isCurrent(person)) return error || state.snapshot.error ? unknown : badge("checking…");
  const badges = [
    ...Object.keys(flags?.restrictions ?? {}).map((p) => badge(`restricted for ${purposeName(p)}`, "warn")),
    ...Object.keys(flags?.objections ?? {}).map((p) => badge(`objects to ${purposeName(p)}`, "warn")),
    ...(held ? [badge("legal hold", "warn")] : []),
  ];
  if (isMissing(person)) return [...badges, badge("not found", "warn")];
  if (error) return [...badges, unknown];
  if (isUnconfirmed(person)) return [...badges, badge("last change not confirmed", "warn")];
  return flags && badges.length === 0 ? badge("no restriction or hold") : badges;
}

/** @param {Person} person */
function problemOf({ error }) {
  if (!(error instanceof CallError) || error.kind !== "unavailable") return problem(error);
  // The usual hint says that nothing was done, which the user would take to be about their last change.
  return problem(new CallError({ text: error.message, hint: "This page keeps asking." }));
}

/** @param {Person} person */
function bannersOf({ eraseAt, held, cancelled }) {
  if (!eraseAt) return cancelled ? lossesOf(cancelled) : "";
  if (held)
    return html`<p class="banner">This person is hidden. Their erasure waits until the legal hold is lifted.</p>`;
  return html`<p class="banner">This person is hidden, and will be erased after ${time(eraseAt)}.</p>`;
}

/** @param {Cancellation} cancellation */
function lossesOf({ sources_taken, value_taken }) {
  if (!sources_taken && !value_taken) return "";
  return html`<p class="banner" role="status">
    ${value_taken ? "This person lacks a unique value, which somebody else has taken." : ""}
    ${sources_taken ? "This person has no login, because it has gone to somebody else." : ""}
    The customer may have signed up again. Unless they want this account back, schedule its erasure again.</p>`;
}

/** @param {Person} person */
const foundNobody = ({ receipt }) => Boolean(receipt && JSON.parse(receipt).receipt.unknown);

/**
 * @param {Person} person
 * @param {string} receipt
 */
function noteErased(person, receipt) {
  person.erased = true;
  person.receipt = receipt;
  keepReceipt(person.id, receipt);
}

/**
 * @param {string} id
 * @param {string} receipt
 */
function saveReceipt(id, receipt) {
  download(`receipt-${id}.json`, receipt);
  forgetReceipt(id);
  redraw();
}

/** Lists the receipts that no card shows and nobody has saved. No search finds their people again. */
export function unsavedReceipts() {
  const shown = open?.erased ? open.id : "";
  const rows = unsavedIDs()
    .filter((id) => id !== shown)
    .map((id) => [
      html`<code>${id}</code>`,
      button("Save", () => saveReceipt(id, keptReceipt(id) ?? ""), { of: `the receipt of ${id}` }),
    ]);
  if (rows.length === 0) return "";
  return card("Receipts that you have not saved", table("Unsaved receipts", ["Erased person", ">Actions"], rows));
}

/** @param {Person} person */
function receiptOf(person) {
  const { id, receipt } = person;
  const eraser = eraserOf();
  const offer = receipt
    ? button("Save the receipt", () => saveReceipt(id, receipt), { style: "primary" })
    : eraser && button("Get the receipt", () => renewReceipt(eraser, person));
  const text = foundNobody(person) ? NOBODY : "No node serves this person any more. A signed receipt proves that.";
  return html`<p>${text}</p><div class="actions start">${offer}${eraser && button("Receipt about files", () => filesReceipt(eraser, person))}</div>`;
}

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function filesReceipt(holder, { id }) {
  confirm({
    title: "Download the receipt about files?",
    verb: "Download",
    api: true,
    holder,
    body: html`<p>It states that the person has left the nodes' files, and says whether backups still contain them.</p>`,
    command: () => ["erase", "--status", id],
    async run() {
      const receipt = await call("files-receipt", { as: holder.as, id });
      if (!receipt) return "The nodes' files may still contain this person. Ask again in a day.";
      download(`files-receipt-${id}.json`, receipt);
      return "The receipt is saved as a file.";
    },
  });
}

/** @param {Coverage["gaps"]} gaps */
export function gapsOf(gaps) {
  if (gaps.length === 0) return "";
  return html`<div class="banner"><p><b>This answer may be incomplete.</b></p><ul>${gaps.map((g) => html`<li>${g.node && `${g.node}: `}${g.detail}</li>`)}</ul></div>`;
}

/** @param {AuditedCall} entry */
const who = ({ principal, actor }) =>
  html`${principal}${actor && html` <small title="The service has named this employee. Cloakroom cannot check that.">says: for ${actor}</small>`}`;

/** @type {Record<string, string>} Words for the calls that change nothing. */
const LOOKUPS = {
  flags: "looked at restrictions",
  receipt: "asked if erased",
  "query-readers": "asked who has read",
  "repeat-check": "repeated a write with other values",
  "source-check": "tried to give their login to somebody else",
  "unique-check": "tried to give their value to somebody else",
};

/** @param {Loaded<Readers>} readers */
function readersOf({ value, error }) {
  if (error) return problem(error);
  if (!value) return html`<p class="empty">Searching the audit logs…</p>`;
  const names = [...new Set(value.reads.map((r) => r.principal))];
  const hours = (/** @type {number[]} */ list) =>
    list.length > 1 ? html` <small>in ${list.length} hours of that day</small>` : "";
  const reads = value.reads
    .toReversed()
    .map((r) => [
      [time(r.first), hours(r.hours)],
      who(r),
      r.action,
      r.fields?.join(", "),
      r.purpose || "none named",
      r.form === "plain" ? "in full" : r.form,
    ]);
  const calls = value.history
    .toReversed()
    .map((c) => [
      time(c.time),
      who(c),
      LOOKUPS[c.action] ?? c.action,
      [c.fields?.join(", "), c.cleared && `(cleared: ${c.cleared.join(", ")})`].filter(Boolean).join(" "),
      c.purpose,
      c.action === "receipt" && c.outcome === "conflict" ? "not erased" : c.outcome,
    ]);
  return html`${gapsOf([...value.gaps, ...value.history_gaps])}
    <p>${names.length > 0 ? `${count(names.length, "service or person has", "services or people have")} read this person: ${listOf(names)}. A search counts as a read, also yours.` : `${value.complete ? "Nobody has" : "The logs show nobody who has"} read this person.`}</p>
    ${reads.length > 0 ? html`<div class="long">${table("Reads", ["First read of the day", "Who", "Action", "Fields", "Purpose", "Shown"], reads)}</div>` : ""}
    ${calls.length > 0 ? html`<h3>Changes and other calls</h3><div class="long">${table("Changes", ["Time", "Who", "Action", "Fields", "Purpose", "Outcome"], calls)}</div>` : ""}`;
}

/**
 * @param {Person} person
 * @param {string[]} purposes
 */
function actionsOf(person, purposes) {
  const [officer, eraser, flags] = [holder("rights"), eraserOf(), person.flags];
  const reporter = holders("rights").find((h) => h.grant.actions.includes("read"));
  const hasAnswer = flags || person.error || isCurrent(person);
  if (!hasAnswer) return ""; // or the buttons would move under the pointer
  // A restore drops people, whose erasures must be repeated all the same.
  const erasable = !isMissing(person) || closure()?.code === "restored";
  /** @type {Content[]} */
  const list = [];
  if (reporter && (flags || !isMissing(person))) list.push(button("Download report", () => report(reporter, person)));
  if (officer && flags) {
    list.push(button("Record objection", () => object(officer, person, [...purposes, "*"], true)));
    const objected = Object.keys(flags.objections);
    if (objected.length > 0) list.push(button("Lift objection", () => object(officer, person, objected, false)));
    list.push(button("Restrict", () => restrict(officer, person, ["*", ...purposes], true)));
    const restricted = Object.keys(flags.restrictions);
    if (restricted.length > 0)
      list.push(button("Lift restriction", () => restrict(officer, person, restricted, false)));
    list.push(button(flags.hold ? "Lift hold" : "Place hold", () => hold(officer, person, !flags.hold)));
  }
  if (officer && person.eraseAt) list.push(button("Cancel erasure", () => cancelErasure(officer, person)));
  if (eraser && erasable && !person.eraseAt)
    list.push(button("Schedule erasure", () => scheduleErasure(eraser, person)));
  if (eraser && erasable && holder("erase"))
    list.push(button("Erase", () => erase(eraser, person), { style: "danger" }));
  return html`<div class="actions start">${list}</div>
    ${officer ? "" : whoseJob("Restricting and holding", "rights")}
    ${reporter ? "" : whoseJob("Making a person's report", "rights", "read")}
    ${eraser ? "" : whoseJob("Erasing", "erase")}`;
}

/**
 * @param {Holder} holder
 * @param {Person} person
 * @param {object} flags
 */
async function setFlags(holder, person, flags) {
  person.flags = await call("set-flags", { as: holder.as, id: person.id, flags });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 * @param {string[]} purposes
 * @param {boolean} place
 */
function restrict(holder, person, purposes, place) {
  const effect = place
    ? "The values stay. Readers with that purpose, and those who name none, find the person missing."
    : "Readers with that purpose find the person again.";
  confirmFor(person, {
    title: place ? "Restrict this person?" : "Lift the restriction?",
    verb: place ? "Restrict" : "Lift",
    api: true,
    holder,
    body: html`<p>${effect}</p><label>For<select name="purpose">${purposes.map((p) => html`<option value=${p}>${purposeName(p)}</option>`)}</select></label>`,
    command: ({ purpose = "*" }) => [
      "restrict",
      person.id,
      ...(purpose === "*" ? ["--all"] : ["--purpose", purpose]),
      ...(place ? [] : ["--lift"]),
    ],
    async run({ purpose }) {
      await setFlags(holder, person, { restrictions: { [purpose]: place } });
      return `The restriction for ${purposeName(purpose)} ${place ? "holds" : "is lifted"} on every node.`;
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 * @param {string[]} purposes
 * @param {boolean} place
 */
function object(holder, person, purposes, place) {
  const effect = place
    ? "The values stay. Readers with that purpose, and those who name none, find the person missing."
    : "Readers with that purpose find the person again, unless a restriction or another objection covers it.";
  // No purpose is chosen in advance, because the wrong one can lock a customer out.
  const prompt = place || purposes.length > 1 ? html`<option value="">Choose a purpose</option>` : "";
  confirmFor(person, {
    title: place ? "Record this person's objection?" : "Lift the objection?",
    verb: place ? "Record" : "Lift",
    api: true,
    holder,
    body: html`<p>${effect}</p><label>Objection to<select name="purpose" required>${prompt}${purposes.map((p) => html`<option value=${p}>${purposeName(p)}</option>`)}</select></label>
      ${place && purposes.length === 1 ? whoseJob("Listing the single purposes", "schema-read") : ""}`,
    command: ({ purpose }) => [
      "object",
      person.id,
      ...(purpose === "*" ? ["--all"] : ["--purpose", purpose || "PURPOSE"]),
      ...(place ? [] : ["--lift"]),
    ],
    async run({ purpose }) {
      await setFlags(holder, person, { objections: { [purpose]: place } });
      return `The objection to ${purposeName(purpose)} ${place ? "holds" : "is lifted"} on every node.`;
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 * @param {boolean} place
 */
function hold(holder, person, place) {
  confirmFor(person, {
    title: place ? "Place a legal hold?" : "Lift the legal hold?",
    verb: place ? "Place hold" : "Lift hold",
    danger: !place,
    api: true,
    holder,
    body: html`<p>${place ? "Nobody can erase the person, and their values are kept beyond their retention." : "The person can be erased again. Values that have expired meanwhile are wiped for good."}</p>`,
    command: () => ["hold", person.id, ...(place ? [] : ["--lift"])],
    run: () =>
      setFlags(holder, person, { hold: place }).then(() =>
        place ? "The person is under a legal hold." : "The legal hold is lifted.",
      ),
  });
}

/** @param {string | undefined} purpose */
const purposeFlag = (purpose) => (purpose ? ["--purpose", purpose] : []);

const BLOCK_LOGINS = html`<label class="check"><input type="checkbox" name="block">Also block their logins, so that no sync or sign-in brings them back</label>`;
const OTHER_RECORDS = html`<p>This does not cover what your application stores as separate people, such as a customer's addresses. Ask it for their pseudonyms.</p>`;

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function erase(holder, person) {
  confirmFor(person, {
    title: "Erase this person?",
    verb: "Erase",
    danger: true,
    api: true,
    holder,
    body: html`<p>Every value of <code>${person.id}</code> is removed for good, under all of the person's pseudonyms. You get a signed receipt.</p>
      ${OTHER_RECORDS}
      ${choice("Purpose", "purpose", holder.grant.purposes)}
      ${BLOCK_LOGINS}
      ${typeToConfirm("erase")}`,
    command: ({ purpose, block }) => [
      "erase",
      person.id,
      ...purposeFlag(purpose),
      ...(block ? ["--block-source"] : []),
    ],
    async run({ purpose, block }) {
      noteErased(person, await call("erase", { as: holder.as, id: person.id, purpose, blockSource: Boolean(block) }));
      if (foundNobody(person)) return NOBODY;
      return "The person is erased. Save the receipt as proof.";
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function scheduleErasure(holder, person) {
  confirmFor(person, {
    title: "Schedule this person's erasure?",
    verb: "Schedule",
    danger: true,
    api: true,
    holder,
    body: html`<p>The person is hidden at once, and erased after the delay of your grant, which is seven days by default. Until then, the erasure can be cancelled.</p>
      <p>Download their report first if they want it. <b>Write down their pseudonym</b>, because you need it for the receipts.</p>
      ${OTHER_RECORDS}
      ${choice("Purpose", "purpose", holder.grant.purposes)}
      ${holder.grant.actions.includes("erase") ? BLOCK_LOGINS : ""}`,
    command: ({ purpose, block }) => [
      "erase",
      "--schedule",
      person.id,
      ...purposeFlag(purpose),
      ...(block ? ["--block-source"] : []),
    ],
    async run({ purpose, block }) {
      const args = { as: holder.as, id: person.id, purpose, blockSource: Boolean(block) };
      const status = await call("schedule-erase", args);
      person.eraseAt = status.erase_at;
      const blocks = status.blocked_sources ? "Their logins are blocked." : "They have no login, so none was blocked.";
      return `The person is hidden on every node.${block ? ` ${blocks}` : ""}`;
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function cancelErasure(holder, person) {
  confirmFor(person, {
    title: "Keep this person?",
    verb: "Keep the person",
    api: true,
    holder,
    body: html`<p>Readers find the person again. Do this only if they have asked for it, or the erasure was a mistake.</p>`,
    command: () => ["erase", "--cancel", person.id],
    async run() {
      person.cancelled = await call("cancel-erase", { as: holder.as, id: person.id });
      person.eraseAt = undefined;
      return "The person is back.";
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function renewReceipt(holder, person) {
  const erases = holder.grant.actions.includes("erase");
  confirm({
    title: "Get the receipt?",
    verb: "Get receipt",
    api: true,
    holder,
    body: html`<p>It states that no node serves this person any more. Getting it changes nothing.</p>${choice("Purpose", "purpose", holder.grant.purposes)}`,
    command: ({ purpose }) => ["erase", ...(erases ? [] : ["--status"]), person.id, ...purposeFlag(purpose)],
    async run({ purpose }) {
      const answer = await call(erases ? "erase" : "erasure", { as: holder.as, id: person.id, purpose });
      noteErased(person, erases ? answer : JSON.stringify(answer.receipt));
      return "";
    },
  });
}

/**
 * @param {Holder} holder
 * @param {Person} person
 */
function report(holder, person) {
  confirmFor(person, {
    title: "Download this person's report?",
    verb: "Download",
    api: true,
    holder,
    body: html`<p><b>The file holds personal data</b>: the person's values, their purposes and expiry, and who has read them.
      The download is audited. Send it to the person, and then delete it.</p>
      ${OTHER_RECORDS}
      ${choice("Only the fields for the purpose", "purpose", holder.grant.purposes)}`,
    command: ({ purpose }) => ["report", person.id, "--html", ...purposeFlag(purpose)],
    async run({ purpose }) {
      download(`report-${person.id}.html`, await call("report", { as: holder.as, id: person.id, purpose }));
      return "The report is saved as a file.";
    },
  });
}
