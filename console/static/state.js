// What all views share: the last snapshot of the cluster, and the tokens.

/** @import { Holder, Loaded, Node, Sample, Snapshot, Status } from "./types.js" */
import { call } from "./api.js";

/** The charts cover this many milliseconds. */
export const CHART_SPAN = 5 * 60_000;

export const state = {
  /** @type {Loaded<Snapshot>} */
  snapshot: {},
  /**
   * The last figures that a node gave. They stay when no node answers any more.
   * @type {{ at: number, status?: Status, nodes: Node[] } | undefined}
   */
  known: undefined,
  /** Grows with every failure and recovery, and whenever a token becomes valid or is refused. */
  period: 0,
  /** @type {Sample[]} */
  samples: [],
  /** @type {Record<string, string>} What each action allows. */
  actions: {},
  /** The result of the last change, and until when the page shows it. */
  notice: { text: "", until: 0 },
};

/** Asks main.js to render the page. */
export const redraw = () => dispatchEvent(new Event("redraw"));

/**
 * Shows a sentence for a while.
 * @param {string} text
 */
export function notify(text) {
  state.notice = { text, until: Date.now() + 20_000 };
  redraw();
}

/** Asks main.js to load everything now. */
export const refreshNow = () => dispatchEvent(new Event("refresh"));

/**
 * Makes a call, and keeps its answer or its error in `into`.
 * @template T
 * @param {Loaded<T>} into
 * @param {string} name
 * @param {object} [args]
 */
export async function load(into, name, args) {
  into.busy = true;
  try {
    into.value = await call(name, args);
    into.error = undefined;
  } catch (error) {
    into.error = error;
  }
  into.busy = false;
  redraw();
}

/** Returns a text that changes when `state.period` should. */
function condition() {
  const { value, error } = state.snapshot;
  if (error || !value) return "";
  const problems = new Set(value.report.problems.map((f) => f.code));
  const valid = value.callers.map((c) => Boolean(c.grant && !c.refused));
  return JSON.stringify([isReady(), [...problems].toSorted(), valid]);
}

export async function loadSnapshot() {
  const earlier = condition();
  await load(state.snapshot, "snapshot");
  if (condition() !== earlier) {
    state.period++;
    redraw();
  }
  const { status, nodes } = state.snapshot.value ?? {};
  if (state.snapshot.error || !(status || nodes)) return;
  const before = state.known;
  state.known = { at: Date.now(), status, nodes: nodes ?? before?.nodes ?? [] };
  if (before?.status && status) addSample(before.status, status, state.known.at - before.at);
  redraw();
}

/**
 * Adds the rates between two statuses. A node that was silent in either, or has restarted, counts as idle.
 * @param {Status} before
 * @param {Status} now
 * @param {number} elapsed
 */
function addSample(before, now, elapsed) {
  const sample = { at: Date.now(), reads: 0, writes: 0 };
  for (const node of now.nodes) {
    const was = before.nodes.find((n) => n.name === node.name);
    if (!was?.version || !node.version) continue;
    for (const kind of /** @type {const} */ (["reads", "writes"])) {
      sample[kind] += (Math.max((node[kind] ?? 0) - (was[kind] ?? 0), 0) * 1000) / Math.max(elapsed, 1);
    }
  }
  state.samples = [...state.samples.filter((s) => s.at > sample.at - CHART_SPAN), sample];
}

/** Reports whether a node that the console calls serves requests. */
export const isReady = () => Boolean(state.snapshot.value?.asked.some((a) => a.ready));

/** Returns the finding that the cluster is sealed or restored, which explains all else. */
export function closure() {
  const { value, error } = state.snapshot;
  return error ? undefined : value?.report.problems.find((f) => f.code === "sealed" || f.code === "restored");
}

/** Reports whether the figures are from an earlier snapshot than the last, or that is overdue. */
export function isOld() {
  const { value, error } = state.snapshot;
  return Boolean(state.known && (error || !(value?.status || value?.nodes) || Date.now() - state.known.at > 6000));
}

/**
 * Returns the valid tokens that have one of the actions.
 * @param {...string} actions
 * @returns {Holder[]}
 */
export function holders(...actions) {
  return (state.snapshot.value?.callers ?? []).flatMap(({ file, grant, refused }, as) =>
    grant && !refused && actions.some((a) => grant.actions.includes(a)) ? [{ as, file, grant }] : [],
  );
}

/**
 * @param {...string} actions
 * @returns {Holder | undefined}
 */
export const holder = (...actions) => holders(...actions)[0];
