import { parse } from "./marker.js";
import { attach, detach, FIELD, labelOf, textOf } from "./reader.js";

/** @type {WeakMap<Node, ShadowRoot>} */
export const roots = new WeakMap();

/**
 * `<cloak-name>` shows one field of one person, or else its children. `<cloak-marker>` is the same for a marker in text.
 * The value is in a closed shadow root, so whoever reads or copies the page's nodes gets only the children.
 */
export class Name extends HTMLElement {
  static observedAttributes = ["pseudonym", "field"];

  /** How many markers stand together with this one. */
  markers = 1;
  #root = this.attachShadow({ mode: "closed" });
  /** @type {string | undefined} */
  #text;
  #label = "";
  /** @type {import("./reader.js").View | undefined} */
  #view;

  connectedCallback() {
    roots.set(this, this.#root);
    detach(this.#view);
    const id = parse(this.getAttribute("pseudonym") ?? "");
    const field = this.getAttribute("field") || FIELD;
    const label = id && labelOf(id);
    const paint = () => this.#show(textOf(id, field), label);
    this.#view = { element: this, ids: id ? [id] : [], field, markers: this.markers, paint };
    attach(this.#view);
  }

  disconnectedCallback() {
    detach(this.#view);
    this.#view = undefined;
    // After a patch the element is back at once, and a selection needs the same nodes.
    queueMicrotask(() => this.isConnected || this.#show("", ""));
  }

  attributeChangedCallback() {
    if (this.#view) this.connectedCallback();
  }

  /**
   * @param {string} text
   * @param {string} label
   */
  #show(text, label) {
    // A refresh must not disturb a selection or a screen reader.
    if (this.#text === text && this.#label === label) return;
    this.#text = text;
    this.#label = label;
    // A slot shows its own text if the element has no children.
    const child = document.createElement(text || this.localName === "cloak-marker" ? "bdi" : "slot");
    child.setAttribute("part", text ? "name" : "fallback");
    if (text) child.translate = false;
    child.textContent = text || label;
    // Only for long words, because this also lets a table squeeze its column.
    if (/\S{40}/.test(text)) child.style.overflowWrap = "anywhere";
    this.#root.replaceChildren(child);
  }
}
