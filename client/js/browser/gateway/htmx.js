// Keeps names out of the copies of the page that htmx stores for the back button. After a reload, nothing could find them there.
import { hideNames } from "./watch.js";

export function followHtmx() {
  // htmx 1 and 2
  addEventListener("htmx:beforeHistorySave", beforeSave, true);
  addEventListener("htmx:historyItemCreated", showNames, true);
  // The extension history-cache of htmx 4
  addEventListener("htmx:history:cache:before:save", beforeSave, true);
  addEventListener("htmx:history:cache:after:save", showNames, true);
}

/** @param {Event} event */
function beforeSave(event) {
  hideNames(true);
  // No further event comes if htmx then saves nothing.
  queueMicrotask(showNames);
  const { detail } = /** @type {CustomEvent<{ head?: string } | null>} */ (event);
  if (detail?.head) detail.head = document.head.outerHTML;
}

function showNames() {
  hideNames(false);
}
