// <cloak-picker> follows the pattern "editable combobox with list autocomplete" of the ARIA Authoring Practices.
/** @import { Choice } from "./search.js" */
import { now, words } from "../page.js";
import { parse } from "./marker.js";
import { attach, detach, FIELD, labelOf, MAX_AGE, remember, textOf } from "./reader.js";
import { search, TEXTS } from "./search.js";

/** Each hit costs the reader's budget, so a search waits so many milliseconds for the next key. */
const PAUSE = 150;
/** The events that tell what somebody types. */
export const TYPING = `keydown keypress keyup beforeinput input textInput compositionstart compositionupdate
compositionend paste cut copy drop`.split(/\s/);
const STYLE = `:host(:not([hidden])){display:inline-block}*{box-sizing:border-box}
input{width:100%;height:100%;font:inherit}
[popover]{inset:auto;margin:0;padding:0;border:0;border-radius:4px;max-width:min(30em,100vw);overflow-wrap:anywhere}
[popover]:has(p:not(:empty)){border:1px solid #767676;box-shadow:0 2px 8px #0004}
p{margin:0}p,small{display:block;font-size:.85em}p:not(:empty),[role=option]{padding:5px 10px}
[role=option]{cursor:pointer}[role=option]:hover{background:#8883}
[role=option][aria-selected=true]{background:#0b57d0;color:#fff;outline:2px solid #0000;outline-offset:-2px}`;

/** A form control whose value is a marker. The typed text and the names stay in a closed shadow root. */
export class Picker extends HTMLElement {
  static formAssociated = true;
  static observedAttributes = ["value", "required", "placeholder", "aria-label"];

  #internals = this.attachInternals();
  #root = this.attachShadow({ mode: "closed", delegatesFocus: true });
  #input = make("input", {
    part: "input",
    role: "combobox",
    "aria-autocomplete": "list",
    "aria-controls": "list",
    autocomplete: "off",
    spellcheck: "false",
  });
  #list = make("div", { id: "list", role: "listbox", translate: "no" });
  #status = make("p", { part: "status", role: "status" });
  #popup = make("div", { part: "popup", popover: "manual", tabindex: "-1" }, this.#list, this.#status);
  #value = "";
  /** @type {Choice[]} */
  #choices = [];
  #active = -1;
  /** When the names in the list end. */
  #until = 0;
  /** A search is dropped if this changed while it waited. */
  #generation = 0;
  #frame = 0;
  /** @type {import("./reader.js").View | undefined} */
  #view;

  constructor() {
    super();
    const sheet = new CSSStyleSheet();
    sheet.replaceSync(STYLE);
    this.#root.adoptedStyleSheets = [sheet];
    this.#root.append(this.#input, this.#popup);
    // The listener on the window cannot see a picker inside the page's closed shadow roots.
    for (const type of TYPING) this.#root.addEventListener(type, this);
    this.#popup.onmousedown = (event) => event.preventDefault(); // The input keeps the focus.
    this.#input.onfocus = () => {
      this.#describe();
      if (this.#value) this.#input.select();
      this.#popup.showPopover();
      this.#place();
    };
    this.#input.onblur = () => {
      this.#offer();
      this.#popup.hidePopover();
    };
  }

  get form() {
    return this.#internals.form;
  }

  get name() {
    return this.getAttribute("name") ?? "";
  }

  set name(name) {
    this.setAttribute("name", name);
  }

  get validity() {
    return this.#internals.validity;
  }

  get value() {
    return this.#value;
  }

  set value(value) {
    // A framework writes back the value that it has just been told, while the reader goes on typing.
    if ((value ?? "") !== this.#value) this.#reset(value);
  }

  connectedCallback() {
    this.#set(this.#value);
  }

  disconnectedCallback() {
    this.#reset(this.#value);
  }

  /** @param {string} name @param {string | null} old @param {string | null} value */
  attributeChangedCallback(name, old, value) {
    if (name === "value" && value !== old) this.value = value ?? "";
    this.#describe();
  }

  formResetCallback() {
    this.#reset(this.getAttribute("value"));
  }

  /** @param {string} value */
  formStateRestoreCallback(value) {
    this.value = value;
  }

  /** @param {boolean} disabled */
  formDisabledCallback(disabled) {
    this.#input.disabled = disabled;
  }

  /** Handles an event of TYPING, and keeps it from the page. @param {Event} event */
  handleEvent(event) {
    const key = event instanceof KeyboardEvent && !event.isComposing ? event.key : "";
    // The page's dialogs need these two, and they tell nothing.
    if (key === "Tab" || (key === "Escape" && !this.#status.textContent)) return;
    event.stopImmediatePropagation();
    if (event.type === "input") this.#search();
    if (event.type !== "keydown") return;
    const count = this.#choices.length;
    if (key === "Escape") this.#offer();
    else if (key === "Enter" && count) this.#choose(this.#choices[count > 1 ? this.#active : 0]);
    else if (key === "Enter") submit(this.form);
    else if (key !== "ArrowDown" && key !== "ArrowUp") return;
    else if (count)
      this.#activate((key === "ArrowUp" ? Math.max(this.#active, 0) + count - 1 : this.#active + 1) % count);
    else if (!this.#value) this.#search();
    event.preventDefault();
  }

  async #search() {
    const text = this.#input.value.trim();
    this.#change(markerIn(text));
    if (this.#value) return;
    if (!text) return this.#offer(TEXTS.pickerHint);
    const generation = this.#generation;
    await new Promise((done) => setTimeout(done, PAUSE));
    if (generation !== this.#generation) return;
    this.#until = now() + MAX_AGE;
    const answer = await search(text);
    if (generation === this.#generation) this.#offer(...answer);
  }

  /** Replaces the list, or without arguments closes it. @param {Choice[]} choices */
  #offer(message = "", choices = []) {
    this.#generation++;
    this.#choices = choices;
    this.#status.textContent = message;
    this.#list.replaceChildren();
    for (const [i, choice] of choices.entries()) {
      const detail = make("small", { part: "detail" }, choice.detail);
      const option = make("div", { id: `option${i}`, role: "option" }, make("bdi", {}, choice.name), " ", detail);
      this.#list.appendChild(option).onclick = () => this.#choose(choice);
    }
    this.#list.hidden = !choices.length;
    this.#input.ariaExpanded = `${choices.length > 0}`;
    this.#activate(-1);
  }

  /** @param {number} index */
  #activate(index) {
    this.#active = index;
    for (const [i, option] of [...this.#list.children].entries()) {
      option.ariaSelected = `${i === index}`;
      option.part = i === index ? "option active" : "option";
    }
    this.#input.setAttribute("aria-activedescendant", this.#list.children[index]?.id ?? "");
    this.#list.children[index]?.scrollIntoView({ block: "nearest" });
  }

  /** @param {Choice | undefined} choice */
  #choose(choice) {
    if (!choice) return;
    remember(parse(choice.marker), choice.name, this.#until);
    this.#change(choice.marker);
  }

  /** Sets the value as the reader's doing. @param {string} value */
  #change(value) {
    const changed = value !== this.#value;
    this.#set(value);
    if (changed) emitChange(this);
  }

  /** Sets the value, and drops the typed text. @param {string | null} value */
  #reset(value) {
    this.#input.value = "";
    this.#set(markerIn(`${value}`));
  }

  /** @param {string} value */
  #set(value) {
    this.#value = value;
    this.#internals.setFormValue(value);
    this.#offer();
    this.#describe();
    detach(this.#view);
    if (!value || !this.isConnected) return;
    const id = parse(value);
    const paint = () => {
      const whole = !this.#input.selectionStart && this.#root.activeElement;
      this.#input.value = textOf(id, FIELD) || labelOf(id);
      if (whole) this.#input.select(); // The next key replaces the name, as it would have replaced the label.
    };
    this.#view = { element: this, ids: [id], field: FIELD, markers: 1, paint };
    attach(this.#view);
  }

  /** Tells screen readers and the form about the control. */
  #describe() {
    const [input, required] = [this.#input, this.hasAttribute("required")];
    input.placeholder = this.getAttribute("placeholder") ?? "";
    input.ariaLabel = this.#list.ariaLabel = accessibleName(this, this.#internals.labels);
    input.ariaRequired = `${required}`;
    const faults = this.#value ? {} : { valueMissing: required, badInput: !!input.value };
    this.#internals.setValidity(faults, TEXTS.pickerRequired || " ", input);
  }

  /** Runs for each frame while the input has the focus. The list goes to the side that has room. */
  #place() {
    cancelAnimationFrame(this.#frame);
    if (!this.#root.activeElement) return;
    if (this.#choices.length && now() >= this.#until) this.#offer();
    const { left, top, bottom, width } = this.#input.getBoundingClientRect();
    const above = innerHeight - bottom < Math.min(top, this.#popup.scrollHeight);
    setPixels(this.#popup, { minWidth: width, maxHeight: above ? top : innerHeight - bottom });
    const { offsetWidth, offsetHeight } = this.#popup;
    setPixels(this.#popup, {
      left: Math.min(left, innerWidth - offsetWidth),
      top: above ? top - offsetHeight : bottom,
    });
    this.#frame = requestAnimationFrame(() => this.#place());
  }
}

/** Returns the marker in lower case, or "" for any other text. @param {string} text */
function markerIn(text) {
  return /^ck/i.test(text) && parse(text) ? text.toLowerCase() : "";
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {Record<string, string>} attributes @param {(Node | string)[]} children
 */
function make(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const name in attributes) element.setAttribute(name, attributes[name]);
  element.append(...children);
  return element;
}

/** Does what Enter does in an input. @param {HTMLFormElement | null} form */
function submit(form) {
  const button = /** @type {HTMLButtonElement[]} */ ([...(form?.elements ?? [])]).find(({ type }) => type === "submit");
  if (button) button.click();
  else form?.requestSubmit();
}

/** A label does not reach into a shadow root, so its text is copied. @param {Element} control @param {NodeList | null} labels */
export function accessibleName(control, labels) {
  const named = words(control.getAttribute("aria-labelledby"))?.map((id) => document.getElementById(id));
  const text = [...(named ?? labels ?? [])].map((label) => label?.textContent).join(" ");
  return control.ariaLabel || text.trim() || control.getAttribute("placeholder") || TEXTS.pickerHint;
}

/** @param {Element} control */
export function emitChange(control) {
  for (const type of ["input", "change"]) control.dispatchEvent(new Event(type, { bubbles: true }));
}

/** @param {HTMLElement} element @param {Record<string, number>} lengths */
export function setPixels(element, lengths) {
  for (const name in lengths) Object.assign(element.style, { [name]: `${lengths[name]}px` });
}
