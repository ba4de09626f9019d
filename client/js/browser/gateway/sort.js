// Puts the people of a list with `cloak-sort` into the order of their names.
import { FIELD, textOf, whenIdle } from "./reader.js";

/** @type {WeakMap<Node, string>} The person for whom an option stands. */
export const people = new WeakMap();
/** @type {Set<Element>} Lists and groups. */
const unsorted = new Set();
const { compare } = new Intl.Collator(undefined, { numeric: true });

/** Sorts an option and its siblings once their names have loaded. @param {Element} option */
export function sortLater({ parentElement: parent }) {
  if (!parent || unsorted.has(parent) || !parent.closest("[cloak-sort]")) return;
  unsorted.add(parent);
  whenIdle.add(sortAll);
}

function sortAll() {
  for (const parent of unsorted) sort(parent);
  unsorted.clear();
}

/** People swap places, and all other nodes stay. @param {Element} parent */
function sort(parent) {
  const nodes = [...parent.childNodes];
  const entries = nodes.flatMap((node) => {
    const id = people.get(node);
    return id ? { node, id, name: textOf(id, FIELD) } : [];
  });
  // People without a name come last, by pseudonym. Their old place would give a hint of an erased name.
  entries.sort((a, b) => +!a.name - +!b.name || compare(a.name, b.name) || +(a.id > b.id) - +(a.id < b.id));
  let next = 0;
  const sorted = nodes.map((node) => (people.has(node) ? entries[next++].node : node));
  if (sorted.every((node, i) => node === nodes[i])) return;

  const select = parent.closest("select");
  const selected = new Set(select?.selectedOptions);
  const single = select && !select.multiple;
  // A reset of the form chooses the first option of a drop-down list, unless another one has the attribute.
  if (single && select.size < 2 && !select.querySelector("[selected]")) {
    select.querySelector("option:enabled")?.setAttribute("selected", "");
  }
  // Firefox searches a single-choice list for its selection after each change, which takes 4 s for 10,000 options.
  if (single) select.multiple = true;
  const fragment = new DocumentFragment();
  parent.replaceChildren();
  for (const node of sorted) fragment.append(node);
  parent.append(fragment);
  if (single) select.multiple = false;
  if (select && !selected.size) select.selectedIndex = -1;
  for (const option of selected) if (!option.selected) option.selected = true;
}
