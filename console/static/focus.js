// Keeps the focus off a button that has got another meaning. lit-html reuses a row's elements for the next row.

/**
 * The last control outside a dialog that had the focus, its label then, and the table or card around it.
 * @type {{ control: HTMLElement, label: string | null, around?: HTMLElement | null } | undefined}
 */
let last;

addEventListener("focusin", ({ target }) => {
  const control = /** @type {HTMLElement} */ (target);
  // A dialog that closes returns the focus to its button, whose label may have changed meanwhile.
  if (control === last?.control || control.closest("dialog")) return;
  last = { control, label: control.ariaLabel, around: control.parentElement?.closest("[tabindex]") };
});

/** Moves the focus to the table, card or heading if its control has gone or has another label. */
export function repairFocus() {
  if (!last || document.querySelector("dialog[open]")) return;
  const { control, label, around } = last;
  if (control.isConnected && control.ariaLabel === label) return;
  last = undefined;
  const next = around?.isConnected ? around : document.querySelector("main")?.querySelector("h1");
  next?.focus({ preventScroll: true });
}
