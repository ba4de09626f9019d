"""Finds the parts of a text where a name would land in an HTML attribute.

It splits tags as a browser does, and reads the text once, whatever is left unclosed. html-tags.js in the Node.js client
follows the same rules.
"""

import re
from collections.abc import Iterator, Sequence

_TAG_START = re.compile(r"<(?P<name>/?[a-zA-Z][^\t\n\f\r />]*)")
_ATTRIBUTE = re.compile(
    r"[\t\n\f\r /]*(?P<name>[^\t\n\f\r />][^\t\n\f\r />=]*)"
    r"""(?:[\t\n\f\r ]*=[\t\n\f\r ]*(?P<value>"[^"]*"|'[^']*'|[^\t\n\f\r >]*))?"""
)
_TAG_END = re.compile(r"[\t\n\f\r /]*>")
_USUAL_NAME = re.compile(r"[@:]?[a-z_](?:[\w:.-]*\w)?", re.ASCII | re.IGNORECASE)


def tag_ranges(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each tag, in order.

    Of prose such as "a<b, so x -> y", yield only the attribute values that a browser would see. A browser sees
    none if the text ends before the tag does.
    """
    end = 0
    while start := _TAG_START.search(text, end):
        end = start.end()
        attributes: list[re.Match[str]] = []
        while attribute := _ATTRIBUTE.match(text, end):
            attributes.append(attribute)
            end = attribute.end()
        closed = _TAG_END.match(text, end)
        if closed and _is_tag(start["name"], attributes):
            yield start.start(), end
        else:
            yield from (one.span("value") for one in attributes if one["value"] and (closed or _may_hide_tag(one)))


def _is_tag(name: str, attributes: Sequence[re.Match[str]]) -> bool:
    """A tag is well-formed, or begins as `<a href=x` does.

    An end tag has no attributes, and no tag runs into the next.
    """
    if any(map(_may_hide_tag, attributes)):
        return True
    if any("<" in one["name"] for one in attributes):
        return False
    well_formed = [bool(_USUAL_NAME.fullmatch(one["name"])) and one["value"] != "" for one in attributes]
    begins_with_value = bool(attributes and well_formed[0] and attributes[0]["value"])
    return bool(_USUAL_NAME.fullmatch(name)) and (begins_with_value or all(well_formed))


def _may_hide_tag(attribute: re.Match[str]) -> bool:
    """A quote with a > in it may have begun in an HTML comment, and so hide the start of a real tag."""
    return ">" in (attribute["value"] or "")
