import { cloakroom } from "./cloakroom.js";
import { hash, matches, sql } from "./db.js";

/** @typedef {{ id: number, pseudonym: string }} User */
/** @typedef {Record<string, string>} Form */

/** The fields of schema.yaml that the forms ask for. */
export const FIELDS = ["display_name", "email"];
export const REQUIRED = ["display_name", "email", "password"];

/** A read with these options fails instead of giving masked, old or no values. */
const EXACT = /** @type {const} */ ({ form: "plain", linearizable: true });

/**
 * An empty input erases an optional field, and the node refuses it for a required one.
 * @param {Form} form
 */
export const fieldsOf = (form, names = FIELDS) =>
  Object.fromEntries(names.map((name) => [name, form[name] || (REQUIRED.includes(name) ? "" : null)]));

const INSERT = `INSERT INTO users (pseudonym, password_hash) VALUES ($1, $2)
  ON CONFLICT (pseudonym) DO UPDATE SET pseudonym = excluded.pseudonym RETURNING *`;

/**
 * Creates an account. A form that is sent again finds its row, so the password is checked.
 * @param {Record<string, string | null>} fields
 * @param {string} password
 * @param {string} key
 */
export async function signUp(fields, password, key) {
  /** @param {string} pseudonym */
  const commit = async (pseudonym) => sql(INSERT, pseudonym, await hash(password));
  const [row] = await cloakroom.signUp(fields, key, commit).catch(async (error) => {
    if (error.code === "value-taken" && error.pseudonym) {
      // Another form has taken the address at the same moment.
      await cloakroom.scheduleErasure(error.pseudonym);
      await sql("DELETE FROM users WHERE pseudonym = $1", error.pseudonym);
    }
    throw error;
  });
  return checkPassword(row, password);
}

/** Completes the sign-ups that a crash has interrupted after their commit. */
export async function claimRecent() {
  const rows = await sql("SELECT * FROM users WHERE created > now() - interval '30 days'");
  const { valueTaken, unavailable, missing } = await cloakroom.claimAll(rows.map((row) => row.pseudonym));
  const lost = [];
  for (const id of missing) {
    // A deleted account is missing too, but is no loss.
    const { state } = await cloakroom.erasureStatus(id).catch(() => ({ state: "unknown" }));
    if (state !== "scheduled" && state !== "erased") lost.push(id);
  }
  if (lost.length || valueTaken.length || unavailable.length) {
    console.warn("Some recent users were not claimed:", { lost, valueTaken, unavailable });
  }
}

/**
 * @param {string} email
 * @param {string} password
 */
export async function logIn(email, password) {
  const pseudonym = await cloakroom.findByEmail(email, { purpose: "login" });
  const [row] = await sql("SELECT * FROM users WHERE pseudonym = $1", pseudonym);
  return checkPassword(row, password);
}

/**
 * @param {import("./db.js").Row | undefined} row
 * @param {string} password
 * @returns {Promise<User | undefined>}
 */
async function checkPassword(row, password) {
  return row && (await matches(password, row.password_hash)) ? { id: row.id, pseudonym: row.pseudonym } : undefined;
}

/**
 * Returns the names of the newest customers, or of those whose name contains the text.
 * @param {User} viewer
 * @param {string} text
 */
export async function customers(viewer, text) {
  const reader = cloakroom.as(`user-${viewer.id}`);
  const hits = text && (await reader.search("display_name", { contains: text, limit: 50 }));
  const rows = hits
    ? await sql("SELECT * FROM users WHERE pseudonym = ANY($1) ORDER BY id DESC", hits.ids)
    : await sql("SELECT * FROM users ORDER BY id DESC LIMIT 50");
  const names = await reader.names(rows.map((row) => row.pseudonym));
  return rows.map((row) => names.get(row.pseudonym));
}

/**
 * Returns the customer's version and the fields that the shop may read, or undefined if they are restricted or have left.
 * @param {User} user
 * @returns {Promise<Form | undefined>}
 */
export async function profile({ pseudonym }) {
  // The version is read first, so that it is never newer than the values. An old one would make the next edit fail.
  const person = await cloakroom.get(pseudonym);
  const { subjects, withheld } = await cloakroom.resolve([pseudonym], FIELDS, EXACT);
  const values = subjects.get(pseudonym);
  if (!person || !values) return undefined;
  const shown = FIELDS.filter((name) => name in values || !(withheld?.includes(name) || withheld?.includes("*")));
  return { ...Object.fromEntries(shown.map((name) => [name, String(values[name] ?? "")])), version: person.version };
}

/**
 * Saves the fields that the customer has changed. It fails if the form's version is out of date.
 * @param {User} user
 * @param {Form} me the current profile
 * @param {Form} form
 */
export async function edit(user, me, form) {
  const changed = FIELDS.filter((name) => name in form && form[name] !== (me[name] ?? ""));
  if (changed.length) await cloakroom.update(user.pseudonym, fieldsOf(form, changed), { version: form.version });
}

/**
 * Keeps the row, so that the customer can log in again if the erasure is cancelled.
 * @param {User} user
 */
export const deleteAccount = (user) => cloakroom.scheduleErasure(user.pseudonym);
