import { checkSealed, Grant } from "./grant.js";
import { closest, emit, hostOf, now, report, warn, words } from "./page.js";

const TICK = 1000;
const REFRESH = 15_000;
/** Counted from the start of the request. With one tick on top, an erased value is gone within 30 seconds. */
const MAX_AGE = 28_000;
const MAX_BACKOFF = 30_000;

/**
 * A view shows one field of one person.
 * @typedef {object} View
 * @property {Element} element
 * @property {(text: string, structured?: boolean) => void} show Gets "" if there is no value.
 * @property {string} id
 * @property {string} field
 * @property {string} [form] If it is set, the view shows only values that were requested in this form.
 * @property {Reader} [reader]
 */

/** @type {Set<View>} */
const views = new Set();
/** @type {Map<string, Reader>} By the value of `cloak-grant`. */
const readers = new Map();
/** @type {MutationObserver | undefined} */
let observer;
let timer = 0;
let soon = false;
/** An answer is dropped if this changed while it was on its way. */
let generation = 0;

/** Keeps the values of all views under one grant fresh, with one request at a time. */
class Reader {
  /** @type {Set<View>} */
  views = new Set();
  /** @type {Map<string, { values: Record<string, unknown>, until: number, form?: string }>} */
  people = new Map();
  due = 0;
  failures = 0;
  /** A reader outlasts its views for a while, because they may come back. */
  keepUntil = 0;
  #grant = new Grant();
  /** @type {{ ids?: string[], fields: string[], form?: string }} What a node has accepted. It outlasts the views that asked. */
  #accepted = { fields: [] };
  #lastQuery = "";
  #notBefore = 0;
  #busy = false;

  /** @param {View} view */
  paint(view) {
    const known = this.people.get(view.id);
    const value = view.form && !known?.form ? "" : (known?.values[view.field] ?? "");
    const refusal = value && checkSealed(view);
    const structured = typeof value !== "string";
    view.show(refusal ? "" : structured ? JSON.stringify(value) : value, structured);
    if (refusal) report(view.element, refusal);
  }

  /** Drops the values that end before `time`. @param {number} time */
  expire(time) {
    const before = this.people.size;
    for (const [id, { until }] of this.people) if (until < time) this.people.delete(id);
    if (this.people.size < before) for (const view of this.views) this.paint(view);
  }

  /** Sends a request if one is due, or if the views need something else than the last one asked for. */
  poll() {
    const all = [...this.views];
    const scope = scopeOf(all[0].element);
    if (!scope || this.#busy || now() < this.#notBefore) return;
    const listed = words(scope.getAttribute("cloak-ids")?.toLowerCase());
    // The grant needs all of its ids, and the parser may have more to come.
    if (!listed && document.readyState === "loading") return;
    const ids = distinct(listed ?? this.#accepted.ids ?? all.map((view) => view.id).filter((id) => id.length === 36));
    const fields = distinct([...this.#accepted.fields, ...all.map((view) => view.field)]);
    const granted = new Set(ids);
    const stray = all.find((view) => !granted.has(view.id));
    if (stray) warn("a pseudonym is not among the ids of its grant", stray.element);
    const form = this.#accepted.form ?? all.find((view) => view.form)?.form;
    const query = `${ids} ${fields} ${form}`;
    if (!ids.length || (query === this.#lastQuery && now() < this.due)) return;
    this.#lastQuery = query;
    this.#load(scope, ids, fields, form);
  }

  /**
   * @param {Element} scope
   * @param {string[]} ids
   * @param {string[]} fields
   * @param {string} [form]
   */
  async #load(scope, ids, fields, form) {
    const [started, sentIn] = [now(), generation];
    this.#busy = true;
    // A user waits for the first request, so it gives up on a node early. Later ones allow for a slow network.
    const timeout = this.due || this.failures ? 10_000 : 3000;
    this.due = started + REFRESH;
    const answer = await this.#grant.send(scope, timeout, (send) =>
      send(["POST", "resolve", { ids: this.#grant.renewed?.ids ?? ids, fields, form, partial_budget: true }]),
    );
    this.#busy = false;
    schedule();
    if (sentIn !== generation) return;
    if (answer.error) return this.#fail(scope, fields, answer.error, answer.retryAfter);

    const unavailable = new Set(answer.unavailable);
    for (const id of this.people.keys()) if (!unavailable.has(id)) this.people.delete(id);
    const until = started + MAX_AGE;
    if (now() < until) {
      for (const [id, values] of Object.entries(answer.subjects ?? {})) this.people.set(id, { values, until, form });
    }
    if (unavailable.size) this.due = now() + REFRESH / 3;
    this.#accepted = { ids, fields, form };
    this.failures = 0;
    for (const view of this.views) this.paint(view);
    if (answer.over_budget?.length) report(scope, { code: "budget", message: "some ids are over the budget" });
    emit(scope, "cloak-load");
  }

  /**
   * @param {Element} scope
   * @param {string[]} fields
   * @param {import("./types.js").ErrorDetail} error
   * @param {number} [retryAfter]
   */
  #fail(scope, fields, error, retryAfter) {
    const backoff = Math.min(TICK * 2 ** this.failures++, MAX_BACKOFF);
    if (/denied|malformed|expired/.test(error.code)) {
      // The same request would fail again.
      this.due = Infinity;
      if (error.code !== "expired")
        error.message += `; prefill needs a plain grant; the page must have exactly the grant's ids, and only its fields; it has the fields ${fields}`;
    } else {
      this.due = now() + backoff;
      this.#notBefore = now() + Math.min(retryAfter || 0, MAX_BACKOFF);
    }
    report(scope, error);
  }
}

/** @param {string[]} list */
function distinct(list) {
  return [...new Set(list)].sort();
}

/** The grant of a form is for writing. @param {Element} element */
function scopeOf(element) {
  return closest(element, "[cloak-grant]:not(cloak-form)");
}

/**
 * Puts a view under the grant of its nearest ancestor, and shows what is known.
 * @param {View} view
 */
export function attach(view, id = view.id, field = view.field) {
  const known = view.reader?.people.get(id);
  detach(view);
  Object.assign(view, { id, field });
  views.add(view);
  observe(view.element);
  const scope = scopeOf(view.element);
  const token = scope?.getAttribute("cloak-grant");
  if (!scope) warn("an element has no ancestor with cloak-grant");
  if (!token || !id) return view.show("");

  const reader = readers.get(token) ?? new Reader();
  readers.set(token, reader);
  // A value stays while a new grant is on its first request, so that it does not flicker.
  if (known && !reader.due) reader.people.set(id, known);
  view.reader = reader;
  reader.views.add(view);
  reader.paint(view);
  schedule();
}

/** @param {View} view */
export function detach(view) {
  views.delete(view);
  view.reader?.views.delete(view);
  view.reader = undefined;
}

/** Follows the attributes of all ancestors. @param {Element | undefined} element */
function observe(element) {
  observer ??= new MutationObserver(() => {
    for (const view of [...views]) attach(view);
  });
  for (; element; element = hostOf(element)) {
    observer.observe(element.getRootNode(), { subtree: true, attributeFilter: ["cloak-grant"] });
  }
}

/** Ticks after the current task, so that all its changes share one request. */
function schedule() {
  if (!soon) setTimeout(tick);
  soon = true;
}

export function tick() {
  soon = false;
  clearTimeout(timer);
  for (const [token, reader] of readers) {
    reader.expire(now());
    if (reader.views.size) {
      reader.keepUntil = now() + MAX_AGE;
      if (!document.hidden) reader.poll();
    } else if (reader.keepUntil < now()) {
      readers.delete(token);
    }
  }
  if (readers.size) timer = setTimeout(tick, TICK);
}

/** Reads all values again. */
export function refresh() {
  generation++;
  for (const reader of readers.values()) reader.due = 0;
  schedule();
}

/** Repeats the requests that failed, at the next tick. */
export function retry() {
  for (const reader of readers.values()) if (reader.failures) reader.due = 0;
}

/** Drops all values, so that the back button cannot show them again. */
export function forget() {
  for (const reader of readers.values()) reader.expire(Infinity);
  refresh();
}
