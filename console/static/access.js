// The view "Access": requests that wait for approval, and the principals.

/** @import { Approval, Content, Grant, Holder, Loaded, Principal, PrincipalRequest, View } from "./types.js" */
import { call } from "./api.js";
import { confirm, typeToConfirm } from "./dialog.js";
import { html } from "./markup.js";
import {
  ago,
  badge,
  button,
  capital,
  card,
  count,
  listOf,
  longName,
  number,
  problem,
  table,
  time,
  whoseJob,
} from "./parts.js";
import { holder, holders, isReady, load, redraw, state } from "./state.js";

/** @type {Loaded<Principal[] | null>} */
const principals = {};
/** @type {Loaded<PrincipalRequest[] | null>} */
const requests = {};
/** @type {Loaded<Approval[] | null>} */
const approvals = {};

const PAGE = 50;
let [filter, shown] = ["", PAGE];

const reviewer = () => holder("access", "custody", "audit");

/** @type {View} */
export const access = {
  title: "Access",
  refresh: () =>
    Promise.all([
      reload(principals, "principals", holder("access", "audit")),
      reload(requests, "requests", reviewer()),
      reload(approvals, "approvals", reviewer()),
    ]),
  render: () => html`<header class="title"><h1 tabindex="-1">Access</h1></header>
    ${isReady() ? "" : html`<p class="banner">No node is ready, so these lists may be old or empty. The view Cluster says why.</p>`}
    ${card("Waiting for approval", reviewer() ? waiting() : whoseJob("Approving requests", "access"))}
    ${holder("access", "audit") ? principalList() : card("Principals", whoseJob("Managing principals", "access"))}`,
};

/**
 * A node that is not ready would refuse, and audit each refusal.
 * @param {Loaded<unknown>} into
 * @param {string} name
 * @param {Holder | undefined} holder
 */
const reload = (into, name, holder) => holder && isReady() && !into.busy && load(into, name, { as: holder.as });

/** @type {Record<string, string>} */
const WINDOWS = { s: "second", m: "minute", h: "hour", d: "day" };

/**
 * Turns "2000/24h" into "2,000 people in 24 hours".
 * @param {string} budget
 */
function budgetInWords(budget) {
  const [, people, length, unit] = budget.match(/^(\d+)\/(\d+)([smhd])$/) ?? [];
  return people ? `${count(Number(people), "person", "people")} in ${count(Number(length), WINDOWS[unit])}` : budget;
}

/**
 * Describes every part of a grant in words.
 * @param {Grant} grant
 */
function grantInWords(grant) {
  const reads = grant.actions.some((a) => ["resolve", "read", "search"].includes(a));
  const some = (/** @type {boolean | undefined} */ all, /** @type {string[] | undefined} */ names) =>
    all ? "all, also future ones" : names && listOf(names);
  const budgets = grant.budgets?.filter((b) => b !== "none") ?? [];
  const fields = some(grant.all_fields, grant.fields);
  const ofPeople = fields || grant.actions.some((a) => ["events", "erase", "schedule-erase", "rights"].includes(a));
  /** @type {[string, Content][]} */
  const parts = [
    ["May", html`<ul>${grant.actions.map((a) => html`<li>${state.actions[a] ?? a} <small>${a}</small></li>`)}</ul>`],
    ["Fields", fields],
    ["Values", reads && (grant.form === "masked" ? "masked" : "in full")],
    ["Purposes", ofPeople && (grant.purposes ? listOf(grant.purposes) : "any")],
    ["Domains", ofPeople && some(grant.all_domains, grant.domains)],
    ["Logins of", some(grant.all_issuers, grant.issuers)],
    [
      "Reads at most",
      reads && (budgets.length > 0 ? listOf(budgets.map(budgetInWords)) : html`<b>any number of people</b>`),
    ],
    [
      "Each employee",
      grant.actor_budgets
        ? `reads at most ${listOf(grant.actor_budgets.map(budgetInWords))}`
        : grant.require_actor && "must be named",
    ],
    ["Changes at most", grant.change_budgets && listOf(grant.change_budgets.map(budgetInWords))],
    ["Erases at most", grant.erase_budgets && listOf(grant.erase_budgets.map(budgetInWords))],
    ["Scheduled erasures", grant.erase_delay && `wait ${grant.erase_delay}`],
    ["Ends", grant.expires ? time(grant.expires) : "never"],
    ["Workload", grant.workload && html`<code>${grant.workload}</code>`],
    ["Single-use code", grant.wrap && `lasts ${grant.wrap}, and its requester knows it`],
    [grant.wrap ? "Hash of its code" : "Hash of its token", grant.token_hash && html`<code>${grant.token_hash}</code>`],
  ];
  return html`<dl class="grant">${parts.map(([name, value]) => (value ? html`<dt>${name}</dt><dd>${value}</dd>` : ""))}</dl>`;
}

/** @param {string[] | undefined} warnings */
const warningsOf = (warnings) => warnings?.map((text) => html`<p class="banner">${capital(text)}</p>`);

/**
 * Returns a token that may approve what `by` has asked for. A second access manager comes before a custodian.
 * @param {string} by
 */
const approverFor = (by) => [...holders("access"), ...holders("custody")].find((h) => h.grant.name !== by);

function waiting() {
  const items = [...(requests.value ?? []).map(requestItem), ...(approvals.value ?? []).map(approvalItem)];
  const loaded = requests.value !== undefined && approvals.value !== undefined;
  return html`${problem(requests.error ?? approvals.error)}
    ${items.length > 0 ? html`<ul class="requests">${items}</ul>` : html`<p class="empty">${loaded ? "Nothing waits." : "Not loaded yet."}</p>`}`;
}

/** @param {PrincipalRequest} request */
function requestItem({ principal, hash, by, at, warnings }) {
  const [{ name }, approver, manager] = [principal, approverFor(by), holder("access")];
  const confirmed = principal.workload
    ? `The service's owner has confirmed this workload. ${by} could have named one of their own.`
    : `The future holder has told me this hash. ${by} could have named a token of their own.`;
  const approve = (/** @type {Holder} */ holder) =>
    confirm({
      title: `Give ${name} these rights?`,
      verb: "Approve",
      holder,
      body: html`${grantInWords(principal)}${warningsOf(warnings)}
        <label class="check"><input type="checkbox" required>${confirmed}</label>`,
      command: () => ["principals", "approve", name, hash],
      run: () => call("approve-principal", { as: holder.as, name, hash }).then(() => `${name} is approved.`),
    });
  const reject = (/** @type {Holder} */ holder) =>
    confirm({
      title: `Reject the request for ${name}?`,
      verb: "Reject",
      holder,
      body: html`<p>The request is withdrawn. If somebody has approved it in this moment, ${name} is revoked.</p>`,
      command: () => ["principals", "revoke", name],
      run: () => call("revoke", { as: holder.as, name }).then(() => `The request for ${name} is withdrawn.`),
    });
  return html`<li><div><h3>${by} asks for a new principal, ${name} <small>${ago(at)}</small></h3>${grantInWords(principal)}${warningsOf(warnings)}</div>
    <div class="actions">${manager ? button("Reject", () => reject(manager), { of: name }) : ""}
      ${approver ? button("Approve", () => approve(approver), { of: name, style: "primary" }) : html`<small>An access manager other than ${by} approves this.</small>`}</div></li>`;
}

/** @param {Approval} approval */
function approvalItem({ hash, description, by, at, expires, approved_by }) {
  const approver = approverFor(by);
  const rejecter = approver ?? holders("access", "audit", "schema-write", "operate").find((h) => h.grant.name === by);
  const decide = (/** @type {Holder} */ holder, /** @type {"approve" | "reject"} */ verdict) =>
    confirm({
      title: verdict === "approve" ? `Let ${by} do this?` : `Reject the request of ${by}?`,
      verb: verdict === "approve" ? "Approve" : "Reject",
      holder,
      body: html`<blockquote>${capital(description)}</blockquote>${verdict === "approve" ? html`<p>${by} can then repeat exactly that call, within 24 hours.</p>` : ""}`,
      command: () => ["approvals", verdict, hash],
      run: () =>
        call(verdict, { as: holder.as, hash }).then(() =>
          verdict === "approve" ? `Approved: ${by} can now repeat the call.` : "The request is rejected.",
        ),
    });
  const of = `the request of ${by}`;
  const approve = approver
    ? button("Approve", () => decide(approver, "approve"), { of, style: "primary" })
    : html`<small>An access manager other than ${by} approves this.</small>`;
  return html`<li><div><h3>${by} asks for permission <small>${ago(at)}</small></h3><blockquote>${capital(description)}</blockquote></div>
    <div class="actions">${rejecter ? button("Reject", () => decide(rejecter, "reject"), { of }) : ""}
      ${approved_by ? html`<small>Approved by ${approved_by}, until ${time(expires)}</small>` : approve}</div></li>`;
}

function principalList() {
  const all = principals.value ?? [];
  const matches = all
    .filter((p) =>
      [p.name, p.state, ...p.actions, ...(p.fields ?? [])].some((word) => word.toLowerCase().includes(filter)),
    )
    .toSorted(
      (a, b) =>
        Number(a.state === "revoked") - Number(b.state === "revoked") ||
        a.name.localeCompare(b.name, "en", { numeric: true }),
    );
  const manager = holder("access");
  const rows = matches
    .slice(0, shown)
    .map((p) => [
      longName(p.name),
      badge(
        p.state,
        /** @type {const} */ ({ live: "good", suspended: "warn", expired: "plain", revoked: "plain" })[p.state],
      ),
      html`<details><summary>${p.actions.join(", ")}${p.warnings ? html` ${badge("warning", "warn")}` : ""}</summary>${grantInWords(p)}${warningsOf(p.warnings)}</details>`,
      budgetUse(p),
      manager && p.state !== "revoked" && actionsOf(manager, p),
    ]);
  /** @param {InputEvent} event */
  const onFilter = (event) => {
    [filter, shown] = [/** @type {HTMLInputElement} */ (event.target).value.trim().toLowerCase(), PAGE];
    redraw();
  };
  const more = () => {
    shown += 4 * PAGE;
    redraw();
  };
  return card(
    "Principals",
    html`${problem(principals.error)}${table("Principals", ["Name", "State", "Grant", "Budget used", ">Actions"], rows)}
      <footer>${Math.min(shown, matches.length)} of ${number(matches.length)} ${matches.length > shown ? button("Show more", more) : ""}</footer>
      ${manager ? "" : whoseJob("Suspending and revoking", "access")}`,
    html`<input type="search" aria-label="Filter the principals" placeholder="Name, action or field" value=${filter} @input=${onFilter}>`,
  );
}

/** @param {Principal} principal */
function budgetUse({ name, used = [], budgets }) {
  const meters = used.map(({ budget, people, kind }) => {
    const part = people / Number.parseInt(budget, 10);
    return html`<div class="budget"><meter class=${part >= 0.8 ? "low" : ""} value=${part} aria-label="Budget of ${name}"></meter> ${kind ? `${kind}d ` : ""}${number(people)} of ${budgetInWords(budget)}</div>`;
  });
  if (!budgets?.includes("none")) return meters;
  return [badge(used.length > 0 ? "no limit on reads" : "no limit", "warn"), ...meters];
}

const CHANGES = {
  suspend: {
    verb: "Suspend",
    done: "suspended",
    effect: "Every node refuses its token until you resume it. Services that use it fail meanwhile.",
  },
  resume: {
    verb: "Resume",
    done: "resumed",
    effect: "Its token works again. This may need a second person's approval.",
  },
  revoke: {
    verb: "Revoke",
    done: "revoked",
    effect: "Every node refuses its token for good. Its name cannot be used again.",
  },
};

/**
 * @param {Holder} holder
 * @param {Principal} principal
 */
function actionsOf(holder, { name, state }) {
  /** @param {keyof typeof CHANGES} change */
  const offer = (change) => {
    const { verb, done, effect } = CHANGES[change];
    const open = () =>
      confirm({
        title: `${verb} ${name}?`,
        verb,
        danger: change !== "resume",
        holder,
        body: html`<p>${effect}</p>${name === holder.grant.name ? html`<p class="banner">This is the token that you are using.</p>` : ""}
          ${change === "revoke" ? typeToConfirm(name) : ""}`,
        command: () => ["principals", change, name],
        run: () => call(change, { as: holder.as, name }).then(() => `${name} is ${done}.`),
      });
    return button(verb, open, { of: name });
  };
  return html`<div class="actions">${offer(state === "suspended" ? "resume" : "suspend")}${offer("revoke")}</div>`;
}
