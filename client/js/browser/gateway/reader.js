// Decides whom to ask the gateway for, and how long a value may stay.
import { BIDI_CONTROLS, emit, now, report, warn } from "../page.js";
import { offerSignIn, options, post, signedOut, user } from "./session.js";

export const FIELD = "display_name";
const TICK = 1000;
const REFRESH = 15_000;
/** Counted from the start of the request. With one tick on top, an erased value is gone within 30 seconds. */
export const MAX_AGE = 28_000;
const MAX_BACKOFF = 30_000;
export const TIMEOUT = 10_000;
/** The gateway takes no more ids in one request. */
const MAX_IDS = 1000;

// Anybody can type markers into a comment, and each one costs the reader's budget, whether the person exists or not.
/** A page asks for so many people, */
const MAX_PEOPLE = Number(options.limit) || 200;
/** and at most so many of them can turn out not to exist. */
const MAX_UNKNOWN = 100;
/** With more markers in sight than that, it asks in such steps. After so many unknown ones it leaves out crowds. */
const STEP = 20;
/** More markers than this in one element are a crowd. An author's name is seldom in one. */
const CROWD = 5;

/**
 * A view shows one field of some people.
 * @typedef {object} View
 * @property {Element} element The people are asked for when it comes near the screen.
 * @property {string[]} ids
 * @property {string} field
 * @property {number} markers How many stand together with these.
 * @property {boolean} [listed] It is an option for one person, and `element` is its list.
 * @property {() => void} paint
 */

/**
 * @typedef {object} Answer
 * @property {Record<string, Record<string, unknown>>} [subjects] Absent after a failure.
 * @property {string[]} [unavailable]
 * @property {string[]} [over_budget]
 * @property {string} [type]
 * @property {string} [title]
 * @property {string} [detail]
 */

/** @type {Map<string, Reader>} By field, so that one address on a page does not read everybody's. */
const readers = new Map();
/** @type {WeakMap<Element, Set<View>>} The views that have not been near the screen yet. */
const far = new WeakMap();
const sight = new IntersectionObserver(
  (entries) => {
    for (const { target, isIntersecting } of entries) {
      unmeasured.delete(target);
      if (isIntersecting) reveal(target);
    }
    tick();
  },
  { rootMargin: "200%" },
);
/** @type {Set<Element>} The browser has yet to say where these are. A request waits for that, so that one is enough. */
const unmeasured = new Set();
/** An answer is dropped if this changed while it was on its way. */
let generation = 0;
/** @type {Set<() => void>} Each runs once, when no request for names is under way. */
export const whenIdle = new Set();

/** Keeps the values of one field fresh, with one request at a time. */
class Reader {
  /** @type {Set<View>} */
  views = new Set();
  /** @type {Set<View>} */
  near = new Set();
  /** @type {Map<string, { text: string, until: number }>} */
  values = new Map();
  due = 0;
  notBefore = 0;
  busy = false;
  /** @type {string[]} Whom the current refresh has yet to read. */
  #stale = [];
  /** @type {Set<string>} The people of whole lists in the current request. The page's limits do not count them. */
  #listed = new Set();
  /** @type {Map<string, "counted" | "unknown" | "refused">} Whoever counts against the budget is free to read again. */
  #asked = new Map();
  /** What is left to the page at `path`. `room` is the most that the budget may still take at once. */
  #left = { path: "", people: 0, unknown: 0, room: 0 };
  #failures = 0;
  #field;

  /** @param {string} field */
  constructor(field) {
    this.#field = field;
  }

  /** Drops the values that end before `time`. @param {number} time */
  expire(time) {
    const before = this.values.size;
    for (const [id, { until }] of this.values) if (until <= time) this.values.delete(id);
    if (this.values.size < before) for (const view of this.views) view.paint();
  }

  poll() {
    if (this.busy || now() < this.notBefore) return;
    if (this.#left.path !== location.pathname) {
      this.#left = { path: location.pathname, people: MAX_PEOPLE, unknown: MAX_UNKNOWN, room: MAX_UNKNOWN };
    }
    if (now() >= this.due) this.#left.room ||= 1; // the budget may have room again
    const ids = new Set(this.#choose());
    if (now() >= this.due) {
      // Unknown people count against the budget already, and come back if their erasure is cancelled.
      const shown = new Set([...this.views].flatMap((view) => view.ids));
      this.#stale = [...shown].filter((id) => (this.#asked.get(id) ?? "refused") !== "refused");
      if (ids.size || this.#stale.length) this.due = now() + REFRESH;
    }
    for (const id of this.#stale.splice(0, MAX_IDS - ids.size)) ids.add(id);
    if (ids.size) this.#load([...ids].slice(0, MAX_IDS));
  }

  /** Returns the people near the screen who do not count against the budget yet, as far as the page may ask for them. */
  #choose() {
    const left = this.#left;
    const views = [...this.near].filter((view) => view.markers <= CROWD);
    const crowds = left.unknown > MAX_UNKNOWN - STEP ? [...this.near] : [];
    const all = [...new Set([...views, ...crowds].flatMap((view) => view.ids))];
    // A person whose view went and came back has missed the last refresh.
    const back = all.filter((id) => this.#asked.get(id) === "counted" && !this.values.has(id));
    const isNew = (/** @type {string} */ id) => !this.#asked.has(id);
    const whole = wholeLists(views);
    const inWhole = (/** @type {View} */ view) => view.listed && whole.has(view.element);
    const fresh = [...new Set([...views, ...crowds].flatMap((view) => (inWhole(view) ? [] : view.ids)))].filter(isNew);
    this.#listed.clear();
    const most = Math.min(left.people, left.unknown, fresh.length > MAX_UNKNOWN ? STEP : MAX_UNKNOWN);
    if (fresh.length && most) return [...back, ...fresh.slice(0, most)];
    // Lists come last, so that they do not take the budget from the rest of the page.
    this.#listed = new Set(views.flatMap((view) => (inWhole(view) ? view.ids : [])).filter(isNew));
    if (this.#listed.size) return [...back, ...this.#listed];
    if (fresh.length) warn("the page has too many markers, so the others keep their labels");
    const refused = all.filter((id) => this.#asked.get(id) === "refused");
    return [...back, ...refused.slice(0, Math.min(left.room, left.unknown))];
  }

  /** @param {string[]} ids */
  async #load(ids) {
    const [until, sentIn] = [now() + MAX_AGE, generation];
    const body = JSON.stringify({ ids, fields: [this.#field], partial_budget: true, user });
    this.busy = true;
    const response = await post("v1/resolve", { body, signal: AbortSignal.timeout(TIMEOUT) }).catch(() => {});
    /** @type {Answer} */
    const answer = (await response?.json().catch(() => {})) ?? {};
    this.busy = false;
    if (sentIn === generation) {
      if (answer.subjects) this.#accept(ids, answer, until);
      else this.#fail(answer, Number(response?.headers.get("Retry-After")) * 1000);
    }
    // A hidden tab runs a timer that repeats only once a minute.
    setTimeout(() => this.expire(until), until - now());
    tick();
  }

  /**
   * @param {string[]} ids
   * @param {Answer} answer
   * @param {number} until
   */
  #accept(ids, { subjects = {}, unavailable = [], over_budget: refused = [] }, until) {
    const left = this.#left;
    for (const id of ids) {
      const was = this.#asked.get(id);
      const away = unavailable.includes(id);
      const is = refused.includes(id) ? "refused" : subjects[id] || away ? "counted" : "unknown";
      if (!this.#listed.has(id)) {
        if (!was) left.people--;
        if (is === "unknown" && (!was || was === "refused")) left.unknown--;
      }
      this.#asked.set(id, is);
      const text = asText(subjects[id]?.[this.#field]);
      // An entry without text keeps the next tick from asking again.
      if (!away || !this.values.has(id)) this.values.set(id, { text, until });
    }
    this.#failures = 0;
    this.expire(now());
    for (const view of this.views) view.paint();
    offerSignIn(false);
    if (refused.length) {
      left.room = 0;
      report(document.documentElement, { code: "budget", message: "some people are over the reader's budget" });
    }
    emit(document.documentElement, "cloak-load");
  }

  /**
   * @param {Answer} problem
   * @param {number} retryAfter
   */
  #fail({ type, title, detail }, retryAfter) {
    const code = type?.split("/").pop() ?? "unreachable";
    this.due = 0;
    this.notBefore = now() + Math.min(Math.max(TICK * 2 ** this.#failures++, retryAfter || 0), MAX_BACKOFF);
    if (code === "denied") this.expire(Infinity);
    if (code === "unauthenticated") {
      generation++;
      for (const reader of readers.values()) reader.expire(Infinity);
      offerSignIn(true);
    }
    const message = detail ?? title ?? `the gateway does not answer, or ${location.origin} is not among its origins`;
    report(document.documentElement, { code, message });
  }
}

/** Returns the lists that the page wants sorted, which get all their names. @param {View[]} views */
function wholeLists(views) {
  const lists = [...new Set(views.filter((view) => view.listed).map((view) => view.element))];
  return new Set(lists.filter((list) => list.closest("[cloak-sort]")));
}

/**
 * Returns the value, or "" if there is none.
 * @param {string} id
 * @param {string} field
 */
export function textOf(id, field) {
  return readers.get(field)?.values.get(id)?.text ?? "";
}

/** @param {string} id */
export function labelOf(id) {
  return `${options.label ?? "Person"} ${id.slice(0, 4)}`;
}

/** @param {unknown} value */
export function asText(value) {
  value ??= "";
  return (typeof value === "string" ? value : JSON.stringify(value)).replace(BIDI_CONTROLS, "");
}

/** Keeps a name that a search has found. @param {string} id @param {string} text @param {number} until */
export function remember(id, text, until) {
  readerOf(FIELD).values.set(id, { text, until });
}

/** @param {string} field */
function readerOf(field) {
  const reader = readers.get(field) ?? new Reader(field);
  readers.set(field, reader);
  return reader;
}

/** @param {View} view */
export function attach(view) {
  const reader = readerOf(view.field);
  reader.views.add(view);
  if (!far.has(view.element)) unmeasured.add(view.element);
  far.set(view.element, (far.get(view.element) ?? new Set()).add(view));
  sight.observe(view.element);
  view.paint();
}

/** @param {View | undefined} view */
export function detach(view) {
  if (!view) return;
  readers.get(view.field)?.views.delete(view);
  readers.get(view.field)?.near.delete(view);
  const others = far.get(view.element);
  if (others?.delete(view) && !others.size) unobserve(view.element);
}

/** Paints all views of names again. */
export function repaint() {
  for (const view of readerOf(FIELD).views) view.paint();
}

/** Lets the people of an element be asked for. @param {Element} element */
function reveal(element) {
  for (const view of far.get(element) ?? []) readers.get(view.field)?.near.add(view);
  unobserve(element);
}

/** @param {Element} element */
function unobserve(element) {
  far.delete(element);
  unmeasured.delete(element);
  sight.unobserve(element);
}

/** @param {boolean} [timed] The timer waits neither for the parser nor for the layout. */
export function tick(timed) {
  if (timed) setTimeout(() => tick(true), TICK);
  // A datalist is never on the screen by itself.
  const focused = document.activeElement;
  if (focused instanceof HTMLInputElement && focused.list) reveal(focused.list);
  const wait = signedOut || document.hidden || (!timed && (unmeasured.size || document.readyState === "loading"));
  for (const reader of readers.values()) {
    reader.expire(now());
    if (!wait) reader.poll();
  }
  if (readers.get(FIELD)?.busy || unmeasured.size || document.readyState === "loading") return;
  for (const run of whenIdle) if (whenIdle.delete(run)) run();
}

/** Reads all values again. */
export function refresh() {
  generation++;
  for (const reader of readers.values()) reader.due = reader.notBefore = 0;
  setTimeout(tick);
}

/** Drops all values, so that the back button cannot show them again. */
export function forget() {
  for (const reader of readers.values()) reader.expire(Infinity);
  refresh();
}
