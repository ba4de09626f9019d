// Keeps typing from the page, and lays a picker over each input that data-picker selects while that has the focus.
import { warn } from "../page.js";
import { accessibleName, emitChange, Picker, setPixels, TYPING } from "./picker.js";
import { TEXTS } from "./search.js";
import { options } from "./session.js";

/** @type {{ picker: Picker, input: HTMLInputElement } | undefined} */
let overlay;
/** The focus is on its way back to the page's input. */
let returning = false;

export function watchInputs() {
  // Capturing listeners on the window run before all others, in the order in which they were added.
  for (const type of [...TYPING, "focusin", "click"]) addEventListener(type, route, true);
}

/** @param {Event} event */
function route(event) {
  // Chromium does not mark its own compositionend as trusted.
  if (!event.isTrusted && event.type !== "compositionend") return;
  const [target] = event.composedPath();
  const { type, key = "", isComposing, inputType, data } = /** @type {KeyboardEvent & InputEvent} */ (event);
  const typing = TYPING.includes(type);
  if (target instanceof Picker) {
    // Tab goes on from the page's input, and Enter submits its form.
    const done = key === "Tab" || (key === "Enter" && target.validity.valid);
    if (target === overlay?.picker && type === "keydown" && !isComposing && done) return close(true);
    if (typing) target.handleEvent(event);
    if (target === overlay?.picker && type === "keydown" && key === "Escape" && !event.cancelBubble) close(true);
  } else if (!returning && wantsPicker(target) && !/^(Tab|Enter|Escape|Shift|Arrow)/.test(key)) {
    if (typing) event.stopImmediatePropagation();
    if (type === "keyup" || type === "textInput" || inputType === "insertLineBreak") return;
    open(target);
    // A key follows the focus. Text that comes without a key does not.
    if (type === "beforeinput" || type === "drop") event.preventDefault();
    if (type === "beforeinput") document.execCommand("insertText", false, data ?? "");
  }
}

/** @param {EventTarget} target @returns {target is HTMLInputElement} */
function wantsPicker(target) {
  try {
    return target instanceof HTMLInputElement && !target.readOnly && !!options.picker && target.matches(options.picker);
  } catch {
    warn("data-picker is not a CSS selector, so it has no effect");
    return false;
  }
}

/** @param {HTMLInputElement} input */
function open(input) {
  close(false);
  const picker = new Picker();
  overlay = { picker, input };
  picker.popover = "manual";
  picker.value = input.value;
  picker.ariaLabel = accessibleName(input, input.labels);
  picker.setAttribute("placeholder", input.placeholder || TEXTS.pickerHint);
  const { font, colorScheme } = getComputedStyle(input);
  Object.assign(picker.style, {
    font,
    colorScheme,
    inset: "auto",
    margin: 0,
    padding: 0,
    border: 0,
    overflow: "visible",
  });
  // The page would take these for a click or a focus outside its menu or dialog.
  for (const type of ["focusin", "pointerdown", "mousedown", "click", "input", "change"]) {
    picker.addEventListener(type, (event) => event.stopPropagation());
  }
  picker.onblur = () => overlay?.picker === picker && document.activeElement !== picker && close(false);
  picker.onchange = () => {
    if (picker.value) close(true);
    // React ignores an event after a write through the setter that it puts on the element.
    Reflect.set(HTMLInputElement.prototype, "value", picker.value, input);
    emitChange(input);
  };
  // No patch reaches beyond the body, but everything outside a modal dialog is inert.
  (input.closest("dialog,[popover]") ?? document.documentElement).append(picker);
  picker.showPopover();
  const follow = () => {
    if (overlay?.picker !== picker) return;
    const { left, top, width, height } = input.getBoundingClientRect();
    if (!width || !picker.isConnected) return close(true);
    setPixels(picker, { left, top, width, height });
    requestAnimationFrame(follow);
  };
  follow();
  picker.focus();
}

/** @param {boolean} refocus */
function close(refocus) {
  const closing = overlay;
  overlay = undefined;
  returning = true;
  if (refocus) closing?.input.focus();
  closing?.picker.remove();
  returning = false;
}
