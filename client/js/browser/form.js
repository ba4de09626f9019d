/** @import { ErrorDetail } from "./types.js" */
import { Grant } from "./grant.js";
import { Base, now, pseudonymOf, report, warn } from "./page.js";
import { attach, detach, refresh } from "./reader.js";

const TIMEOUT = 8000;
const DOUBLE_CLICK = 1000;
const MARKUP = "cloak-field needs a text input in a form in cloak-form";

/** One input with `cloak-field`. It is a view of that field if the form has `prefill`. */
class Field {
  id = "";
  /** The stored value, as far as the form knows it. */
  stored = "";
  /** Whether a write has carried the input's value. */
  sent = false;

  /** @param {HTMLInputElement} element */
  constructor(element) {
    this.element = element;
    this.field = element.getAttribute("cloak-field") ?? "";
  }

  /** Leaves alone what the user has typed. @param {string} text */
  show(text) {
    if (this.element.value !== this.stored) return;
    if (text !== this.stored) this.element.value = text;
    // An input may refuse or trim a value, and that must not count as an edit.
    this.stored = this.element.value;
    this.sent = false;
  }
}

/** `<cloak-form>` stores the inputs that have `cloak-field`, and then submits the form with the pseudonym. */
export class CloakForm extends Base {
  static observedAttributes = ["pseudonym", "cloak-grant", "prefill"];

  #grant = new Grant();
  /** @type {Map<HTMLInputElement, Field>} */
  #fields = new Map();
  #message = document.createElement("div");
  /** The values of the last successful write, until the user edits the form. */
  #written = "";
  #busy = false;
  #resubmitting = false;
  #quietUntil = 0;

  constructor() {
    super();
    this.#message.part = "message";
    this.#message.setAttribute("role", "alert");
    this.attachShadow({ mode: "open" }).append(document.createElement("slot"), this.#message);
    new MutationObserver(() => this.#scan()).observe(this, {
      subtree: true,
      childList: true,
      attributeFilter: ["cloak-field", "name"],
    });
    // The window does not see the submit events of a shadow tree.
    this.addEventListener("submit", this.#onSubmit, true);
    this.addEventListener("input", ({ target }) => {
      this.#fields.get(/** @type {HTMLInputElement} */ (target))?.element.setCustomValidity("");
      this.#written = "";
      this.#quietUntil = 0;
    });
    // A reset empties the inputs after its event. That is no wish to erase their values.
    this.addEventListener("reset", (event) =>
      setTimeout(() => {
        if (event.defaultPrevented) return;
        this.#fields.forEach(this.#release);
        this.#scan();
      }),
    );
  }

  connectedCallback() {
    // This listener runs before those of any framework.
    addEventListener("submit", this.#onSubmit, true);
    this.#scan();
  }

  disconnectedCallback() {
    removeEventListener("submit", this.#onSubmit, true);
    this.#scan();
  }

  /** @param {string} name @param {string | null} before @param {string | null} after */
  attributeChangedCallback(name, before, after) {
    if (before === after) return;
    this.#grant = new Grant();
    this.#written = "";
    if (name !== "cloak-grant") this.#fields.forEach(this.#release);
    this.#scan();
  }

  /** Takes the stored value out of an input, and forgets the input. @param {Field} field */
  #release = (field) => {
    detach(field);
    field.show("");
    field.element.setCustomValidity("");
    this.#fields.delete(field.element);
  };

  /** Brings the fields up to date with the inputs. */
  #scan() {
    for (const [input, field] of this.#fields) {
      if (!this.isConnected || !this.contains(input) || field.field !== input.getAttribute("cloak-field")) {
        this.#release(field);
      }
    }
    if (!this.isConnected) return;
    for (const input of /** @type {NodeListOf<HTMLInputElement>} */ (this.querySelectorAll("[cloak-field]"))) {
      if (input.name) warn("an input with cloak-field must have no name");
      input.removeAttribute("name");
      if (!this.contains(input.form) || /checkbox|radio|file/.test(input.type)) {
        warn(MARKUP);
      } else if (!this.#fields.has(input)) {
        const field = new Field(input);
        this.#fields.set(input, field);
        if (this.hasAttribute("prefill")) attach(field, pseudonymOf(this));
      }
    }
  }

  #onSubmit = (/** @type {SubmitEvent} */ event) => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    if (this.#resubmitting || !this.contains(form)) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    if (this.#busy || now() < this.#quietUntil) return;
    this.#busy = true;
    // A form ignores requestSubmit until this event is over.
    setTimeout(() => this.#submit(form, /** @type {HTMLButtonElement | null} */ (event.submitter)));
  };

  /**
   * @param {HTMLFormElement} form
   * @param {HTMLButtonElement | null} button
   */
  async #submit(form, button) {
    const grant = this.#grant;
    const given = pseudonymOf(this);
    // The renewed grant for a new person has a new pseudonym.
    const id = () => grant.renewed?.id ?? given;
    this.#message.textContent = "";
    form.ariaBusy = "true";
    // An input that the form cannot store must not be lost in silence.
    const error =
      this.querySelectorAll("[cloak-field]").length > this.#fields.size
        ? { code: "markup", message: MARKUP }
        : await this.#store(form, grant, id);
    form.ariaBusy = null;
    this.#busy = false;
    if (error) return this.#fail(error);

    const hidden =
      /** @type {HTMLInputElement | null} */ (form.querySelector("input[name=pseudonym]")) ??
      form.appendChild(Object.assign(document.createElement("input"), { type: "hidden", name: "pseudonym" }));
    hidden.value = id();
    this.#quietUntil = now() + DOUBLE_CLICK;
    this.#resubmitting = true;
    form.requestSubmit(button?.form === form ? button : null);
    this.#resubmitting = false;
  }

  /**
   * @param {HTMLFormElement} form
   * @param {Grant} grant
   * @param {() => string} id
   * @returns {Promise<ErrorDetail | undefined>}
   */
  async #store(form, grant, id) {
    /** @type {Record<string, string | null>} */
    const fields = {};
    /** @type {Field[]} */
    const changed = [];
    for (const [input, field] of this.#fields) {
      if (input.form !== form || input.matches(":disabled")) continue;
      if (!field.sent && input.value === field.stored) continue;
      fields[field.field] = input.value || null;
      field.sent = true;
      changed.push(field);
    }
    const values = JSON.stringify(fields);
    if (!changed.length || values === this.#written) return;

    const { error } = await grant.send(this, TIMEOUT, () => ["PATCH", `subjects/${id()}`, { fields }]);
    if (error) return error;
    this.#written = values;
    for (const field of changed) if (field.id) field.stored = fields[field.field] ?? "";
    refresh();
  }

  /** @param {ErrorDetail} error */
  #fail(error) {
    if (!report(this, error)) return;
    /** @type {HTMLInputElement | undefined} */
    let first;
    for (const [input, { field }] of this.#fields) {
      const fault = error.faults?.find((fault) => fault.field === field);
      if (!fault) continue;
      input.setCustomValidity(fault.reason);
      first ??= input;
    }
    first?.reportValidity();
    let advice = /denied|expired|renewal|erased|rate/.test(error.code) ? "reload the page" : "try again later";
    if (first) advice = "correct the marked fields";
    this.#message.textContent = `Your details could not be saved. Please ${advice}.`;
  }
}
