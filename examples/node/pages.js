/** @import { Form, User } from "./shop.js" */
import { randomUUID } from "node:crypto";
import { FIELDS, REQUIRED } from "./shop.js";

/**
 * A request that has failed: its form's action, the message, and what the visitor has typed.
 * @typedef {{ action?: string, message?: string, typed?: Form }} Failure
 */

/** @type {Record<string, string>} */
const LABELS = { display_name: "Name", email: "E-mail address" };

/** @param {string} name */
export const label = (name) => LABELS[name] ?? name.replaceAll("_", " ").replace(/./, (c) => c.toUpperCase());

/** @param {unknown} text */
const escapeHtml = (text) => String(text).replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`);

/** @type {(name: string, value?: unknown, type?: string) => string} */
const input = (name, value = "", type = "text") =>
  `<label>${label(name)} <input name="${name}" value="${escapeHtml(value)}" type="${type}" ${REQUIRED.includes(name) ? "required" : ""}></label>`;

/** @type {(name: string, value: unknown) => string} */
const hidden = (name, value) => `<input name="${name}" value="${escapeHtml(value)}" type="hidden">`;

/** @type {(failed: Failure, action?: string) => string} */
export const alert = (failed, action = failed.action) =>
  failed.action === action ? `<p role="alert">${escapeHtml(failed.message)}</p>` : "";

/** @type {(failed: Failure, action: string, button: string, ...inputs: string[]) => string} */
const form = (failed, action, button, ...inputs) =>
  `<form method="post" action="${action}">${alert(failed, action)}${inputs.join("")}<button>${button}</button></form>`;

/** @type {(main: string, menu?: string) => string} */
export const page = (main, menu = "") => `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Shop</title>
<link rel="stylesheet" href="/style.css">
<link rel="icon" href="data:,">
<header><h1><a href="/">Shop</a></h1>${menu}</header>
<main>${main}</main>`;

/**
 * Each sign-up form has a new key, so this page must not be cached.
 * @param {Failure} failed
 */
export function welcome(failed) {
  /** @type {(action: string, names: string[]) => string[]} */
  const inputs = (action, names) => [
    ...names.map((name) => input(name, failed.action === action ? failed.typed?.[name] : "")),
    input("password", "", "password"),
  ];
  const key = hidden("key", failed.typed?.key || randomUUID()); // a second try completes the same sign-up
  return page(`
    <section><h2>New customer</h2>
      ${form(failed, "/sign-up", "Sign up", key, ...inputs("/sign-up", FIELDS))}
    </section>
    <section><h2>Returning customer</h2>
      ${form(failed, "/log-in", "Log in", ...inputs("/log-in", ["email"]))}
    </section>`);
}

export const deleted = () =>
  page(`<p role="status">You have deleted your account. Your details are erased after seven days.</p>`);

/**
 * @param {User} user
 * @param {Form} me is empty if the account cannot be read
 * @param {unknown[]} names
 * @param {string} search
 * @param {Failure} failed
 */
export function account(user, me, names, search, failed = {}) {
  const owner = hidden("user", user.id);
  const values = failed.action === "/edit" ? { ...me, ...failed.typed } : me;
  const inputs = FIELDS.filter((name) => name in values).map((name) => input(name, values[name]));
  const edit = values.version
    ? form(failed, "/edit", "Save", owner, hidden("version", values.version), ...inputs)
    : "<p>Your details cannot be shown right now.</p>";
  const main = `
    <section><h2>Your account</h2>
      ${alert(failed, "/")}${edit}
      <details ${failed.action === "/delete" ? "open" : ""}><summary>Delete the account</summary>
        <p>Do you want to delete your account? Your details are erased after seven days.</p>
        ${form(failed, "/delete", "Yes, delete it", owner)}
      </details>
    </section>
    <section><h2>Customers</h2>
      <form method="post" action="/search">${alert(failed, "/search")}
        <label>Search by name <input name="q" value="${escapeHtml(search)}" type="search" autocomplete="off"></label>
      </form>
      ${names.length ? "" : `<p role="status">Nobody was found.</p>`}
      <ul id="customers">${names.map((name) => `<li>${escapeHtml(name)}</li>`).join("")}</ul>
    </section>`;
  return page(main, form(failed, "/log-out", "Log out"));
}
