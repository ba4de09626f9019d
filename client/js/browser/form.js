/** @import { ErrorDetail } from "./types.js" */
import { Field } from "./field.js";
import { checkSealed, Grant } from "./grant.js";
import { advise, describeFault } from "./messages.js";
import { Base, now, pseudonymOf, report, settings, warn } from "./page.js";
import { attach, detach, refresh } from "./reader.js";

const TIMEOUT = 8000;
const DOUBLE_CLICK = 1000;
const MARKED = "[cloak-field],[cloak-sealed]:not(cloak-name)";

/** @param {Element} input */
const fieldOf = (input) => input.getAttribute("cloak-field");

/** @param {Element} input */
const badMarkup = (input) =>
  fieldOf(input) ? `cloak-field="${fieldOf(input)}" needs a text input in a form` : "cloak-sealed needs cloak-field";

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
    this.#message.role = "alert";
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
    addEventListener("pagehide", this.#onPageHide);
    this.#scan();
  }

  disconnectedCallback() {
    removeEventListener("submit", this.#onSubmit, true);
    removeEventListener("pagehide", this.#onPageHide);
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

  /** Empties the inputs that may hold a stored value, so that the back button cannot show it. */
  #onPageHide = () => {
    for (const [input, field] of this.#fields) {
      if (!field.sent && !field.stored) continue;
      input.value = field.stored = "";
      field.show("");
    }
    this.#written = "";
  };

  #inputs() {
    return /** @type {HTMLInputElement[]} */ ([...this.querySelectorAll(MARKED)]);
  }

  /** Brings the fields up to date with the inputs. */
  #scan() {
    for (const [input, field] of this.#fields) {
      if (!this.isConnected || !this.contains(input) || field.field !== fieldOf(input)) {
        this.#release(field);
      }
    }
    if (!this.isConnected) return;
    for (const input of this.#inputs()) {
      if (input.name) warn("an input with cloak-field must have no name");
      input.removeAttribute("name");
      if (!fieldOf(input) || !this.contains(input.form) || /checkbox|radio|file|multiple/.test(input.type)) {
        warn(badMarkup(input));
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
    // Spaces alone must not satisfy `required`.
    for (const [input, field] of this.#fields) {
      if (field.value || !input.value) continue;
      input.value = "";
      if (!input.reportValidity()) return;
    }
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
    const unusable = this.#inputs().find((input) => !this.#fields.has(input));
    const error = unusable ? { code: "markup", message: badMarkup(unusable) } : await this.#store(form, grant, id);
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
      const refusal = checkSealed(field);
      if (refusal) return refusal;
      if (!field.sent && field.value === field.stored) continue;
      fields[field.field] = field.value || null;
      field.sent = true;
      changed.push(field);
    }
    const values = JSON.stringify(fields);
    if (!changed.length || values === this.#written) return;

    const { error } = await grant.send(this, TIMEOUT, () => ["PATCH", `subjects/${id()}`, { fields }]);
    if (error?.code === "denied") error.message += `; it has the fields ${Object.keys(fields)}`;
    if (error) return error;
    this.#written = values;
    for (const field of changed) {
      const value = fields[field.field] ?? "";
      if (field.id) field.stored = value;
      field.keepFromHistory(value);
    }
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
      input.setCustomValidity(settings.message?.(error.code, fault) || describeFault(fault.reason));
      first ??= input;
    }
    first?.reportValidity();
    const advice = first ? "Please correct the marked fields" : advise(error.code);
    this.#message.textContent = settings.message?.(error.code) || `Your details could not be saved. ${advice}.`;
  }
}
