// Finds the parts of a text where a name would land in an HTML attribute. _html_tags.py in the Python client follows the same rules.
// It splits tags as a browser does, and reads the text once, whatever is left unclosed.

const TAG_START = /<(\/?[a-z][^\t\n\f\r />]*)/gi;
const ATTRIBUTE =
  /[\t\n\f\r /]*([^\t\n\f\r />][^\t\n\f\r />=]*)(?:[\t\n\f\r ]*=[\t\n\f\r ]*("[^"]*"|'[^']*'|[^\t\n\f\r >]*))?/y;
const TAG_END = /[\t\n\f\r /]*>/y;
const USUAL_NAME = /^[@:]?[a-z_](?:[\w:.-]*\w)?$/i;

/** @typedef {{ name: string, value?: string, end: number }} Attribute */

/**
 * Yields the start and end of each tag, in order. Of prose such as "a<b, so x -> y", it yields only the attribute values
 * that a browser would see. A browser sees none if the text ends before the tag does.
 * @param {string} text
 * @returns {Generator<[number, number], undefined>}
 */
function* tagRanges(text) {
  let start = matchAt(TAG_START, text, 0);
  while (start) {
    const afterName = start.index + start[0].length;
    const attributes = attributesAt(text, afterName);
    const end = attributes.at(-1)?.end ?? afterName;
    const closed = matchAt(TAG_END, text, end);
    if (closed && isTag(start[1], attributes)) {
      yield [start.index, end];
    } else {
      for (const { value, end } of attributes) {
        if (value && (closed || mayHideTag(value))) yield [end - value.length, end];
      }
    }
    start = matchAt(TAG_START, text, end);
  }
}

/**
 * @param {string} text
 * @param {number} from
 */
function attributesAt(text, from) {
  /** @type {Attribute[]} */
  const attributes = [];
  let match = matchAt(ATTRIBUTE, text, from);
  while (match) {
    const end = match.index + match[0].length;
    attributes.push({ name: match[1], value: match[2], end });
    match = matchAt(ATTRIBUTE, text, end);
  }
  return attributes;
}

/**
 * A tag is well-formed, or begins as `<a href=x` does. An end tag has no attributes, and no tag runs into the next.
 * @param {string} name
 * @param {Attribute[]} attributes
 */
function isTag(name, attributes) {
  if (attributes.some(({ value }) => mayHideTag(value))) return true;
  if (attributes.some((one) => one.name.includes("<"))) return false;
  const wellFormed = attributes.map((one) => USUAL_NAME.test(one.name) && one.value !== "");
  const beginsWithValue = wellFormed[0] && !!attributes[0].value;
  return USUAL_NAME.test(name) && (beginsWithValue || wellFormed.every(Boolean));
}

/**
 * A quote with a > in it may have begun in an HTML comment, and so hide the start of a real tag.
 * @param {string} [value]
 */
function mayHideTag(value) {
  return !!value?.includes(">");
}

/**
 * @param {RegExp} pattern
 * @param {string} text
 * @param {number} from
 */
function matchAt(pattern, text, from) {
  pattern.lastIndex = from;
  return pattern.exec(text);
}

module.exports = { tagRanges };
