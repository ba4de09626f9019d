// The frame of the page: the sign-in, the navigation, and the loop that keeps the views current.

/** @import { View } from "./types.js" */
import { access } from "./access.js";
import { CallError, call, kindOf, signIn } from "./api.js";
import { cluster } from "./cluster.js";
import { repairFocus } from "./focus.js";
import { render } from "./lit-html.js";
import { html } from "./markup.js";
import { followJoin, nodes } from "./nodes.js";
import { ago, badge, capital, problem, prose } from "./parts.js";
import { privacy } from "./privacy.js";
import { closure, holder, isOld, loadSnapshot, state } from "./state.js";

/** @type {Record<string, View>} */
const views = { "#cluster": cluster, "#nodes": nodes, "#access": access, "#privacy": privacy };
const INTERVAL = 1000;

/** Without a choice, the page opens where the tokens have work. */
function home() {
  if (holder("operate")) return cluster;
  if (holder("audit", "rights", "search", "erase", "schedule-erase")) return privacy;
  if (holder("custody")) return nodes;
  return holder("access") ? access : cluster;
}

/** @type {View | undefined} */
let first;
const currentView = () => views[location.hash] ?? first ?? cluster;
const signedOut = () => kindOf(state.snapshot.error) === "signed-out";

function healthBadge() {
  const { value, error } = state.snapshot;
  if (!value) return "";
  if (error || value.report.problems[0]?.code === "unreachable") return badge("no answer", "warn");
  const closed = closure();
  if (closed) return badge(closed.code, "bad");
  if (!value.report.well) return badge("not well", "bad");
  if (!value.status) return badge("node is well", "good");
  return badge(value.report.warnings.some((f) => !f.note) ? "well, with warnings" : "well", "good");
}

function header() {
  const callers = state.snapshot.value?.callers ?? [];
  return html`<header class="top">
    <span class="brand"><img src="icon.svg" alt="" width="24" height="24">Cloakroom</span>
    <nav aria-label="Views">${Object.entries(views).map(
      ([hash, view]) =>
        html`<a href=${hash} aria-current=${view === currentView() ? "page" : "false"}>${view.title}</a>`,
    )}</nav>
    <span class="tokens">${callers.flatMap((c) => (c.grant && !c.refused ? c.grant.name : [])).join(", ")}</span>
    ${healthBadge()}
  </header>`;
}

/** Says what makes the page less true than it looks. */
function banners() {
  const refused = (state.snapshot.value?.callers ?? []).filter((c) => c.refused);
  const closed = closure();
  return [
    closed && currentView() !== cluster
      ? html`<p class="problem" role="alert"><b>${capital(closed.text)}.</b> ${prose(capital(closed.action))}.</p>`
      : "",
    problem(state.snapshot.error),
    refused.map(
      (c) =>
        html`<p class="banner" role="alert">The token ${c.grant ? `of ${c.grant.name}` : `in ${c.file}`} is refused: ${c.refused}.</p>`,
    ),
    state.known && isOld()
      ? html`<p class="banner">${closed && currentView() === cluster ? `${capital(closed.text)}. ` : ""}The figures on this page are old: a node last gave them ${ago(state.known.at)}.</p>`
      : "",
  ];
}

function page() {
  if (signedOut()) {
    const { error } = state.snapshot;
    const advised = error instanceof CallError && error.hint;
    return html`<main class="signed-out"><img src="icon.svg" alt="" width="48" height="48"><h1>Not signed in</h1>
      ${problem(error)}
      ${advised ? "" : html`<p>${prose("Open the last address that `cloakroom ui` has printed. Each address signs in one page.")}</p>`}</main>`;
  }
  return html`${header()}<main>
    ${banners()}
    <p class="notice" role="status">${Date.now() < state.notice.until ? prose(state.notice.text) : ""}</p>
    ${state.snapshot.value ? currentView().render() : html`<h1>Asking the cluster…</h1>`}
  </main>`;
}

function draw() {
  if (state.snapshot.value) first ??= home();
  document.title = `${currentView().title} – Cloakroom`;
  render(page(), document.body);
  repairFocus();
}

let wake = () => {};

async function poll() {
  for (;;) {
    const pause = new Promise((resolve) => {
      wake = () => resolve(undefined);
      setTimeout(wake, INTERVAL);
    });
    if (!signedOut()) await loadSnapshot();
    followJoin();
    if (!state.snapshot.error) currentView().refresh?.();
    await pause;
  }
}

async function start() {
  try {
    await signIn();
    state.actions = await call("actions");
    state.snapshot.error = undefined;
  } catch (error) {
    state.snapshot.error = error;
  }
}

addEventListener("redraw", draw);
addEventListener("refresh", () => wake());
addEventListener("hashchange", async () => {
  document.querySelector("dialog")?.close();
  state.notice.until = 0;
  if (location.hash.startsWith("#code=")) {
    await start();
    if (!state.snapshot.error) return location.reload(); // the views hold what the earlier user has opened
  }
  draw();
  wake();
});
setInterval(draw, INTERVAL); // the age of the figures grows also while a call hangs
await start();
draw();
poll();
