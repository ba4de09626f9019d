// Follows the page, and puts names where it has markers.
/** @import { View } from "./reader.js" */
import { split } from "./marker.js";
import { Name } from "./name.js";
import { attach, detach, FIELD, labelOf, repaint, textOf } from "./reader.js";
import { restoreSelection, saveSelection } from "./selection.js";
import { people, sortLater } from "./sort.js";

/** What is in these is code, or goes back to the server. The last is the copy in which an editor measures its text. */
const SKIP = `script,style,noscript,textarea,pre,code,kbd,samp,cloak-marker,[cloak-skip],[role=textbox],.CodeMirror,
.monaco-editor,.ace_editor,[contenteditable]:not([contenteditable=false]),
:is(textarea,input)~[aria-hidden=true]>[style*="visibility: hidden"]`;
const ATTRIBUTES = ["title", "aria-label", "label"];
/** These also apply to all that is inside their element. */
const INHERITED = ["contenteditable", "cloak-skip", "cloak-sort"];
/** A text with more markers gets only labels. An element for each would take 0.1 ms, or seconds for one comment. */
const MAX_IN_TEXT = 500;

/**
 * @typedef {object} Wrapped
 * @property {string} text What the node held.
 * @property {Element} wrapper
 * @property {Text} witness An empty node in the wrapper.
 * @property {boolean} growing The parser may have more text for the node.
 * @property {{ size: number }} crowd
 * @property {number} count Its part of the crowd.
 */

/** @type {WeakMap<Node, Wrapped>} By the emptied node. */
const wrapped = new WeakMap();
/** @type {WeakMap<Node, View & { written: string }>} Attributes and text that hold names. */
const overwritten = new WeakMap();
/** @type {WeakMap<Element, { size: number }>} How many markers the wrappers in an element hold. */
const crowds = new WeakMap();
/** @type {WeakMap<Element, string>} The options whose label follows their text, with the text that it last got. */
const labelled = new WeakMap();
/** @type {WeakMap<Node, string>} What attributes and text held after their markers were put back. */
const restored = new WeakMap();
/** @type {Map<string, string>} What was written for a marker and a name, */
const stamps = new Map();
/** @type {Map<string, [string, string]>} and by its isolate, the marker and what was written before the isolate. */
const markers = new Map();
/** @type {WeakSet<Node>} New wrappers that the observer has yet to report. Their content needs no visit. */
const inserted = new WeakSet();

/** Each wrapper is a copy of this one, so that the browser parses the style only once. */
const WRAPPER = document.createElement("cloak-text");
// The page's element stays the target, so a click also arrives if a patch comes while the button is down.
WRAPPER.style.pointerEvents = "none";

const observer = new MutationObserver(follow);
let parsing = document.readyState === "loading";
/** Attributes and text hold their markers for a moment, while a library saves the page. */
let namesHidden = false;

/** @param {MutationRecord[]} records */
function follow(records) {
  /** @type {Set<Node>} */
  const nodes = new Set();
  /** @type {Set<Node>} */
  const rewritten = new Set();
  for (const record of records) {
    if (record.type === "childList") {
      const { removedNodes, addedNodes } = record;
      // An index is faster than the iterator of a NodeList.
      for (let i = 0; i < removedNodes.length; i++) collect(removedNodes[i], nodes);
      for (let i = 0; i < addedNodes.length; i++) if (!inserted.delete(addedNodes[i])) collect(addedNodes[i], nodes);
      continue;
    }
    const { target, attributeName } = record;
    // A write to an emptied node replaces the text.
    if (!attributeName && !record.oldValue) rewritten.add(target);
    // A tooltip library moves a title into an attribute of its own. With the marker there, the tooltip is text like any other.
    if (attributeName?.startsWith("data-")) takeBack(/** @type {Element} */ (target).getAttributeNode(attributeName));
    if (attributeName && INHERITED.includes(attributeName)) collect(target, nodes);
  }
  for (const { target } of records) nodes.add(target);
  const kept = [];
  for (const node of rewritten) {
    // Each patch of a morphing library writes the same text again, and removes the wrapper. The same one goes back.
    const state = wrapped.get(node);
    if (state?.text === node.nodeValue && state.text === state.wrapper.textContent) {
      node.nodeValue = "";
      kept.push(state.wrapper);
    } else unwrap(node);
  }
  for (const node of nodes) visit(node);
  restoreSelection(kept);
}

/** Alpine's morph pairs children by position, and would replace all that follow a wrapper. So they leave before it looks. */
function followAlpine() {
  Reflect.get(globalThis, "Alpine")?.interceptClone?.((/** @type {Element} */ element) => {
    for (const node of element.childNodes) {
      const state = wrapped.get(node);
      if (!state || node.nodeValue) continue;
      node.nodeValue = state.text;
      state.wrapper.remove();
    }
  });
}

export function watch() {
  const attributeFilter = [...ATTRIBUTES, ...INHERITED];
  observer.observe(document, { subtree: true, childList: true, characterDataOldValue: true, attributeFilter });
  for (const node of collect(document, new Set())) visit(node);
  followAlpine();
  document.addEventListener("alpine:init", followAlpine);
  document.addEventListener("selectionchange", saveSelection);
  document.addEventListener("readystatechange", () => {
    follow(observer.takeRecords());
    parsing = false;
  });
}

/** Puts the markers, or the names again, into all attributes and text that hold names. @param {boolean} hidden */
export function hideNames(hidden) {
  follow(observer.takeRecords());
  if (namesHidden === hidden) return;
  namesHidden = hidden;
  repaint();
}

/**
 * Adds a node and all below it.
 * @param {Node} root
 * @param {Set<Node>} nodes
 */
function collect(root, nodes) {
  if (nodes.has(root)) return nodes;
  if (!root.firstChild) return nodes.add(root);
  const walker = document.createTreeWalker(root);
  for (let node = /** @type {Node | null} */ (root); node; node = walker.nextNode()) nodes.add(node);
  return nodes;
}

/** Brings one node up to date, whether it came, changed or went. A second call changes nothing. @param {Node} node */
function visit(node) {
  if (node instanceof Element) {
    if (node instanceof HTMLOptionElement) label(node);
    for (const name of ATTRIBUTES) {
      const attribute = node.getAttributeNode(name);
      if (attribute && (name !== "label" || node.matches("option,optgroup"))) overwrite(attribute, node);
    }
    if (people.has(node)) sortLater(node);
  } else if (node instanceof Text) {
    const parent = node.parentElement;
    if (parent instanceof HTMLOptionElement) label(parent);
    else if (overwritten.has(node) || (parent && !(parent instanceof HTMLElement && parent.localName !== "title"))) {
      overwrite(node, parent);
    } else wrap(node, parent);
  }
}

/**
 * @param {Element | null} element
 * @returns {element is Element}
 */
function fillable(element) {
  return !!element?.isConnected && !element.closest(SKIP);
}

/**
 * Empties a text node, and adds a sibling that has the same text, with an element around each marker. The page still reads
 * markers from its nodes, as for a quote, and a framework still finds its node where it left it.
 * @param {Text} node
 * @param {Element | null} parent
 */
function wrap(node, parent) {
  const state = wrapped.get(node);
  if (state) {
    // normalize() drops all empty nodes, also the witness. The page did not mean to drop the text.
    if (!parent && !state.witness.parentNode) state.wrapper.before(node);
    if (!fillable(node.parentElement)) node.data = unwrap(node);
    else if (node.nextSibling !== state.wrapper) node.after(state.wrapper);
    if (!state.witness.parentNode) state.wrapper.append(state.witness);
    return;
  }
  // The parser would have added this text to the emptied node, and may have stopped in the middle of a marker.
  const first = parsing && node.previousSibling?.previousSibling;
  if (first && wrapped.get(first)?.growing) {
    node.data = unwrap(first) + node.data;
    first.remove();
  }
  const text = withMarkers(node.data);
  if (!/ck/i.test(text) || !parent) return;
  const [pieces, rest] = split(text, parent);
  if (!pieces.length || !fillable(parent) || parent.localName === "cloak-text") return;

  const crowd = crowds.get(parent) ?? { size: 0 };
  crowds.set(parent, crowd);
  crowd.size += pieces.length;
  const wrapper = /** @type {Element} */ (WRAPPER.cloneNode());
  if (pieces.length > MAX_IN_TEXT) {
    wrapper.append(text);
    wrapper
      .attachShadow({ mode: "closed" })
      .append(pieces.map(({ before, id }) => before + labelOf(id)).join("") + rest);
  } else {
    for (const { before, marker, id } of pieces) {
      const name = new Name();
      name.markers = crowd.size;
      name.setAttribute("pseudonym", id);
      name.textContent = marker;
      if (before) wrapper.append(before);
      wrapper.appendChild(name);
    }
    if (rest) wrapper.append(rest);
  }
  const witness = wrapper.appendChild(document.createTextNode(""));
  wrapped.set(node, { text, wrapper, witness, growing: !node.nextSibling, crowd, count: pieces.length });
  node.data = "";
  inserted.add(wrapper);
  node.after(wrapper);
}

/** Removes the sibling of an emptied node, and returns the text. @param {Node} node */
function unwrap(node) {
  const state = wrapped.get(node);
  if (!state) return "";
  wrapped.delete(node);
  state.crowd.size -= state.count;
  state.wrapper.remove();
  state.wrapper.replaceChildren(); // The page may hold on to it.
  return state.text;
}

/** An option without a value submits its text, so its label gets the name. @param {HTMLOptionElement} option */
function label(option) {
  const text = option.text || (option.closest("datalist") ? option.value : "");
  const attribute = option.getAttributeNode("label");
  if (attribute && !labelled.has(option)) return;
  // The label cannot tell whether the text has changed, because a user's text can look like a name that the script wrote.
  if (attribute?.value && labelled.get(option) === text) return;
  if (split(text, option)[0].length && fillable(option)) {
    labelled.set(option, text);
    option.label = text;
  } else if (labelled.delete(option)) {
    option.removeAttribute("label");
    people.delete(option);
  }
}

/**
 * Writes names into an attribute, or into SVG, where no element can stand. The page's title gets only labels, because the
 * browser's history and analytics keep it.
 * @param {Attr | Text} node
 * @param {Element | null} owner
 */
function overwrite(node, owner) {
  const [value, old] = [node.nodeValue ?? "", overwritten.get(node)];
  if (old?.written === value && fillable(owner)) return;
  detach(old);
  overwritten.delete(node);
  const option = owner instanceof HTMLOptionElement && node.nodeName === "label" ? owner : undefined;
  if (option) people.delete(option);
  const original = originalOf(node);
  const [pieces, rest] = owner ? split(original, owner) : [[], ""];
  if (!pieces.length || !fillable(owner)) return takeBack(node);
  // Options and titles have no box of their own.
  const list = owner.closest("select,datalist");
  const shownBy = list ?? (owner.matches("title,desc") ? owner.parentElement : owner);
  if (option && pieces.length === 1) people.set(option, pieces[0].id);
  // A browser compares what the reader types with the start of an option, so no isolate may stand there.
  const mark = option && !pieces[0].before ? (owner.closest("[dir]")?.matches("[dir=rtl]") ? "\u200f" : "\u200e") : "";
  const named = owner.localName !== "title" || owner instanceof SVGElement;
  const view = {
    element: shownBy ?? owner,
    ids: named ? pieces.map(({ id }) => id) : [],
    field: FIELD,
    markers: pieces.length,
    listed: !!option && people.has(option),
    written: value,
    paint() {
      if (node instanceof Attr && !node.ownerElement) return detach(view);
      // The page may have written since, and the observer has yet to hear of it.
      if (node.nodeValue !== view.written) return;
      view.written = namesHidden
        ? original
        : pieces.map(({ before, marker, id }, i) => before + stamp(marker, id, i ? "" : mark, named)).join("") + rest;
      if (node.nodeValue === view.written) return;
      node.nodeValue = view.written;
      if (option) sortLater(option);
    },
  };
  overwritten.set(node, view);
  if (node instanceof Attr) observer.observe(list ?? owner, { attributes: true, subtree: !!list });
  attach(view);
}

/**
 * Returns the name or the label between bidi isolates. They keep it from turning its neighbours, and let withMarkers find
 * it in a copy. Invisible characters tell two people of one name apart.
 * @param {string} marker
 * @param {string} id
 * @param {string} mark With a direction mark, the name stands before the isolates, and the mark protects what follows.
 * @param {boolean} named False gives the label, even if the name is known.
 */
function stamp(marker, id, mark, named) {
  const text = ((named && textOf(id, FIELD)) || labelOf(id)) + mark;
  let written = stamps.get(marker + text);
  if (!written) {
    const [outside, inside] = mark ? [collapse(text), ""] : ["", collapse(text)];
    let isolate = `\u2068${inside}\u2069`;
    for (let n = markers.size; markers.has(isolate); n++) {
      isolate = `\u2068${inside}${n.toString(4).replace(/./g, (digit) => "\u2060\u2061\u2062\u2063"[+digit])}\u2069`;
    }
    written = outside + isolate;
    stamps.set(marker + text, written);
    markers.set(isolate, [collapse(marker), outside]);
  }
  return written;
}

/**
 * Collapses white space. A copy may do that to a name, which withMarkers must still find. And a marker with a last name
 * may contain any amount, which withMarkers would repeat for each isolate in a user's text.
 * @param {string} text
 */
function collapse(text) {
  return text.replace(/\s\s+|[\t-\r]/g, " ");
}

/** Puts the markers back into text that the page has copied from an attribute or a title. @param {string} text */
export function withMarkers(text) {
  if (!markers.size || !text.includes("\u2068")) return text;
  const parts = text.split(/(\u2068[^\u2068\u2069]*\u2069)/);
  for (let i = 1; i < parts.length; i += 2) {
    const [marker, outside = ""] = markers.get(parts[i]) ?? [];
    if (!marker || !parts[i - 1].endsWith(outside)) continue;
    parts[i - 1] = parts[i - 1].slice(0, parts[i - 1].length - outside.length);
    parts[i] = marker;
  }
  return parts.join("");
}

/**
 * Returns a node's value with markers. It converts a value only once: a name can itself be a marker, and each level of nested
 * isolates would then cost another round of the observer.
 * @param {Attr | Text} node
 */
function originalOf(node) {
  const value = node.nodeValue ?? "";
  return restored.get(node) === value ? value : withMarkers(value);
}

/** Replaces the names in a node with their markers. @param {Attr | Text | null} node */
function takeBack(node) {
  if (!node) return;
  const original = originalOf(node);
  if (original === node.nodeValue) return;
  restored.set(node, original);
  node.nodeValue = original;
}
