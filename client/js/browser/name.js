import { Base, BIDI_CONTROLS, pseudonymOf } from "./page.js";
import { attach, detach } from "./reader.js";

/** `<cloak-name>` shows one field of one person, or else its children. */
export class CloakName extends Base {
  static observedAttributes = ["pseudonym", "field"];

  // The host and its children never change, so hydration and page snapshots see only the fallback.
  // The root is closed because session-replay scripts record open ones.
  #root = this.attachShadow({ mode: "closed" });
  /** @type {string | undefined} */
  #text;
  #connected = false;
  #view = { element: this, id: "", field: "", show: (/** @type {string} */ text) => this.#show(text) };

  connectedCallback() {
    this.#connected = true;
    this.attributeChangedCallback();
  }

  disconnectedCallback() {
    this.#connected = false;
    detach(this.#view);
    this.#show("");
  }

  attributeChangedCallback() {
    if (this.#connected) attach(this.#view, pseudonymOf(this), this.getAttribute("field") || "display_name");
  }

  /** @param {string} text */
  #show(text) {
    // A refresh must not disturb a selection or a screen reader.
    if (text === this.#text) return;
    this.#text = text;
    const child = document.createElement(text ? "bdi" : "slot");
    child.part = text ? "name" : "fallback";
    if (text) child.translate = false;
    child.textContent = text.replace(BIDI_CONTROLS, "");
    // Only for long words, because this also lets a table squeeze its column.
    if (/\S{40}/.test(text)) child.style.overflowWrap = "anywhere";
    this.#root.replaceChildren(child);
  }
}
