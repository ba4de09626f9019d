// The dialog in which the user confirms every change.

/** @import { Action, Inputs } from "./types.js" */
import { CallError, kindOf } from "./api.js";
import { render } from "./lit-html.js";
import { html } from "./markup.js";
import { command, inputsOf, problem, submit } from "./parts.js";
import { notify, redraw, refreshNow, state } from "./state.js";

/**
 * Asks the user to type a name before something that cannot be undone. A double click cannot do that.
 * @param {string} name
 */
export const typeToConfirm = (name) =>
  html`<label>Type <code>${name}</code> to confirm
    <input required autocomplete="off" spellcheck="false" pattern=${name.replace(/[.*+?^${}()|[\]\\]/g, "\\$&")}></label>`;

/**
 * Explains an action, shows its command, and runs it once if the user confirms.
 * @param {Action} action
 */
export function confirm(action) {
  if (document.querySelector("dialog")) return;
  const dialog = document.body.appendChild(document.createElement("dialog"));
  dialog.setAttribute("aria-labelledby", "dialog-title");
  /** @type {Inputs} */
  let inputs = {};
  /** @type {unknown} */
  let error;
  let busy = false;

  /** @param {Inputs} given */
  async function run(given) {
    if (busy || kindOf(error) === "outcome-unknown") return;
    [busy, error] = [true, undefined];
    draw();
    try {
      notify(await action.run(given));
      dialog.close();
    } catch (failed) {
      // The console may have passed the change on before it ended.
      error =
        kindOf(failed) === "no-console"
          ? new CallError({ kind: "outcome-unknown", text: "`cloakroom ui` gave no answer." })
          : failed;
    }
    busy = false;
    draw();
    refreshNow();
  }

  function readInputs() {
    inputs = inputsOf(/** @type {HTMLFormElement} */ (dialog.querySelector("form")));
    draw();
  }

  function draw() {
    const unknown = kindOf(error) === "outcome-unknown";
    render(
      html`<form @submit=${submit(run)} @input=${readInputs}>
        <h2 id="dialog-title">${action.title}</h2>
        ${action.body}
        ${command(action.command(inputs), action.holder, action.api)}
        ${problem(error)}
        <footer>
          <span>As ${action.holder.grant.name}</span>
          <button type="button" aria-disabled=${busy} @click=${() => busy || dialog.close()}>${unknown ? "Close" : "Cancel"}</button>
          <button class=${action.danger ? "danger" : "primary"} aria-disabled=${busy || unknown}>${busy ? "Working…" : action.verb}</button>
        </footer>
      </form>`,
      dialog,
    );
  }

  // The second click of a double click on the opening button may land on one of the dialog's.
  dialog.addEventListener("click", ignoreRepeatedClick, { capture: true });
  dialog.addEventListener("cancel", (event) => busy && event.preventDefault());
  dialog.addEventListener("close", () => {
    if (busy) return dialog.showModal(); // a second Escape cannot be prevented, and the result must be seen
    dialog.remove();
    redraw();
  });
  state.notice.until = 0;
  draw();
  readInputs();
  dialog.showModal();
  /** @type {HTMLElement} */ (dialog.querySelector('input:not([type="hidden"]), select, footer button')).focus();
}

/** @param {MouseEvent} event */
function ignoreRepeatedClick(event) {
  if (event.detail > 1 && event.target instanceof HTMLButtonElement) {
    event.preventDefault();
    event.stopPropagation();
  }
}
