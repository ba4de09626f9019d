// Keeps the reader's selection while a patch takes the script's elements out of the page.
import { hostOf } from "../page.js";
import { roots } from "./name.js";

/** @type {{ ends: [Node, number, Node, number], focused: Element | null } | undefined} */
let saved;

export function saveSelection() {
  const [selection, focused] = [getSelection(), document.activeElement];
  saved = undefined;
  // A control has its own selection, which a new one in the document would end.
  if (!selection?.anchorNode || !selection.focusNode || focused?.matches("input,textarea,cloak-picker")) return;
  saved = { ends: [selection.anchorNode, selection.anchorOffset, selection.focusNode, selection.focusOffset], focused };
  // A browser with this method reveals an end inside a name only to a caller who has the shadow root.
  const outer = selection.getComposedRanges?.()[0];
  if (!outer) return;
  const hosts = [
    outer.startContainer.childNodes[outer.startOffset],
    outer.endContainer.childNodes[outer.endOffset - 1],
  ];
  const [range] = selection.getComposedRanges({ shadowRoots: hosts.flatMap((host) => roots.get(host) ?? []) });
  const { startContainer: start, startOffset, endContainer: end, endOffset } = range;
  const backward = selection.direction === "backward";
  saved.ends = backward ? [end, endOffset, start, startOffset] : [start, startOffset, end, endOffset];
}

/** @param {Element[]} wrappers They were removed, and are back with the same nodes. */
export function restoreSelection(wrappers) {
  if (!saved || !wrappers.length || saved.focused !== document.activeElement) return;
  const [anchor, , focus] = saved.ends;
  const ends = [anchor, focus].flatMap((node) => [node, hostOf(node) ?? node]);
  const moved = wrappers.some((wrapper) => ends.some((node) => wrapper.contains(node) || wrapper.parentNode === node));
  if (!moved || !anchor.isConnected || !focus.isConnected) return;
  try {
    getSelection()?.setBaseAndExtent(...saved.ends);
  } catch {
    // The patch has shortened the text at the other end.
  }
}
