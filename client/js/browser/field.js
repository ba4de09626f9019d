/** One input with `cloak-field`. It is a view of that field if the form has `prefill`. */
export class Field {
  id = "";
  /** The stored value, as far as the form knows it. */
  stored = "";
  /** Whether a write has carried the input's value. */
  sent = false;
  #autocomplete;

  /** @param {HTMLInputElement} element */
  constructor(element) {
    this.element = element;
    this.field = element.getAttribute("cloak-field") ?? "";
    this.#autocomplete = element.autocomplete;
  }

  /** The text to store. A phone number loses its separators, and a "(0)" after the country code. */
  get value() {
    const text = this.element.value.trim();
    if (this.element.type !== "tel") return text;
    return text.replace(/(\+\d{1,3}\W*)\(0\)/, "$1").replace(/[\s()./\p{Pd}\p{Cf}]/gu, "") || text;
  }

  /** Leaves alone what the user has typed. @param {string} text */
  show(text) {
    if (this.value !== this.stored) return;
    if (text !== this.stored) this.element.value = text;
    // An input may refuse or trim a value, and that must not count as an edit.
    this.stored = this.value;
    this.sent = false;
    this.keepFromHistory(text);
  }

  /**
   * A browser saves inputs in its history unless they have `autocomplete="off"`. That also ends autofill, so an input
   * has it only while it holds a stored value.
   * @param {string} storedValue
   */
  keepFromHistory(storedValue) {
    const autocomplete = storedValue ? "off" : this.#autocomplete;
    if (this.element.autocomplete !== autocomplete) this.element.autocomplete = autocomplete;
  }
}
