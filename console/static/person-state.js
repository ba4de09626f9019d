// Loads the state of the open person, and loads it again whenever it may have changed.

/** @import { Action, ErasureStatus, Flags, Loaded, Person } from "./types.js" */
import { kindOf } from "./api.js";
import { confirm } from "./dialog.js";
import { holder, holders, load, redraw, state } from "./state.js";

/** A change without an answer can still take effect for this many milliseconds. */
const UNCONFIRMED_FOR = 40_000;
const MIN_PAUSE = 1000;
const MAX_PAUSE = 30_000;
/** Asking again does not mend these errors, and each attempt is audited. */
const FINAL = ["not-found", "denied", "purpose", "unauthenticated"];

export const eraserOf = () =>
  holders("erase").find((h) => h.grant.all_fields) ?? holder("erase") ?? holder("schedule-erase");

/** @param {Person} person */
export const isUnconfirmed = ({ unconfirmedUntil = 0 }) => Date.now() < unconfirmedUntil;

/**
 * Reports whether neither a change nor a failure or recovery has come after the last answer.
 * @param {Person} person
 */
export const isCurrent = (person) => person.loadedIn === state.period;

/**
 * Asks for all that the tokens may know about a person.
 * @param {string} id
 */
async function ask(id) {
  const officer = holder("rights");
  const eraser = eraserOf();
  /** @type {Loaded<boolean>} */
  const erased = {};
  /** @type {Loaded<Flags>} */
  const flags = {};
  /** @type {Loaded<ErasureStatus>} */
  const erasure = {};
  // The status of the erasure has its date, which otherwise comes with the flags. And only that call takes a purpose.
  const purpose = eraser?.grant.purposes?.[0];
  const byStatus = !officer || purpose;
  await Promise.all([
    officer && load(flags, "flags", { as: officer.as, id }),
    eraser && !byStatus && load(erased, "erased", { as: eraser.as, id }),
    eraser && byStatus && load(erasure, "erasure", { as: eraser.as, id, purpose }),
  ]);
  return {
    erased: erasure.value ? erasure.value.state === "erased" : erased.value,
    flags: flags.value,
    eraseAt: flags.value?.erase_at ?? erasure.value?.erase_at,
    held: flags.value?.hold ?? erasure.value?.held,
    error: flags.error ?? erased.error ?? erasure.error,
  };
}

/**
 * Loads the state, and plans the next attempt if the answer may not be the last word.
 * @param {Person} person
 * @param {number} pause the milliseconds until that attempt
 */
async function loadState(person, pause) {
  const period = state.period;
  const asking = ask(person.id);
  person.asking = asking;
  const answer = await asking;
  if (person.asking !== asking) return; // a later question has overtaken this one
  answer.erased ??= person.erased; // an outage undoes no erasure
  Object.assign(person, answer, { asking: undefined, loadedIn: period });
  const failed = answer.error && !FINAL.includes(kindOf(answer.error));
  person.retry = failed || isUnconfirmed(person) ? { at: Date.now() + pause, pause } : undefined;
  redraw();
}

/** @param {Person} person */
async function loadReaders({ id, readers }) {
  const auditor = holder("audit");
  if (auditor) await load(readers, "readers", { as: auditor.as, id });
}

/**
 * Loads the whole card. Its calls are audited, so the page does not poll them.
 * @param {Person} person
 */
export async function loadPerson(person) {
  person.loadedIn = undefined;
  redraw();
  await loadState(person, MIN_PAUSE);
  await loadReaders(person);
}

/**
 * Loads the state again after a failure or a recovery, and with growing pauses while it is unknown.
 * @param {Person} person
 */
export async function keepCurrent(person) {
  const { asking, retry, readers } = person;
  if (asking) return;
  if (!isCurrent(person)) await loadState(person, MIN_PAUSE);
  else if (retry && retry.at <= Date.now()) await loadState(person, Math.min(2 * retry.pause, MAX_PAUSE));
  else return;
  const hasReaders = readers.value?.complete && !readers.error;
  if (!hasReaders && !person.error && !readers.busy) await loadReaders(person);
}

/**
 * Opens the dialog of an action on a person, and loads the card again however the action ends.
 * @param {Person} person
 * @param {Action} action
 */
export function confirmFor(person, action) {
  confirm({
    ...action,
    async run(inputs) {
      try {
        const result = await action.run(inputs);
        person.unconfirmedUntil = undefined;
        return result;
      } catch (error) {
        const mayBeDone = ["outcome-unknown", "no-console"].includes(kindOf(error));
        if (mayBeDone) person.unconfirmedUntil = Date.now() + UNCONFIRMED_FOR;
        throw error;
      } finally {
        loadPerson(person);
      }
    },
  });
}
