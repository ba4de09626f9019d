"""Replaces the markers in texts that visitors wrote. markers.js in the Node.js client follows the same rules."""

import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain

from ._html_tags import tag_ranges
from ._ids import canonical, from_marker, label

_URL_REST = r"(?:://|\bwww\.)[!-;=?-~]*"  # it ends at a space, at an angle bracket, or with the ASCII
_WORD = r"(?<![a-z0-9])ck[a-z2-7]{26}(?![a-z0-9])"
# After an @ it can have an ending, as in the German "@Adas", unless it begins the host of an e-mail address.
_MENTION = r"(?<=@)(?!(?<=[a-z0-9]@)[a-z0-9-]*\.[a-z])ck[a-z2-7]{26}"
# With an @ and a host after it, a marker is an e-mail alias.
_NO_ALIAS = r"(?![a-z0-9]*@[a-z0-9-]{1,63}\.[a-z])"
# URLs match too, so that the markers in them are passed over. A name there could reach another server.
_TOKEN = re.compile(f"{_URL_REST}|({_WORD}|{_MENTION}){_NO_ALIAS}", re.ASCII | re.IGNORECASE)
# The blocks of the right-to-left scripts, and the direction marks.
_RIGHT_TO_LEFT = re.compile(
    r"[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\U00010800-\U00010fff\U0001e800-\U0001efff\u200e\u200f]"
)
# Embeddings, overrides and isolates. They can end an isolate early, or keep it open.
_BIDI_CONTROLS = re.compile(r"[\u202a-\u202e\u2066-\u2069]")
_PARAGRAPH_ENDS = re.compile(r"[\n\r\x1c-\x1e\x85\u2029]")  # each of them ends an isolate
_MAX_PEOPLE_IN_TEXT = 100  # so one text can neither use up a budget nor overflow the caller's query

Format = Callable[[str, str], str]
"""Gets a name or label, and the pseudonym. Returns the text that replaces the marker."""


class MarkedTexts:
    """Texts, and the people whom they mention. A text may be None, as a database has for a comment without one."""

    def __init__(self, texts: Iterable[str]) -> None:
        if isinstance(texts, str):
            raise TypeError("texts must be a list, not a string")
        self.texts = list(texts)
        self._mentioned = dict.fromkeys(chain.from_iterable(_first_people(text or "") for text in self.texts))

    def mentioned(self) -> list[str]:
        return list(self._mentioned)

    def mentioned_among(self, people: Iterable[object]) -> list[str]:
        check_people(people)
        allowed = {canonical(id) for id in people if id}
        if None in allowed:
            warnings.warn("reveal_markers ignores people that are no pseudonyms, such as rows or markers", stacklevel=3)
        return [id for id in self._mentioned if id in allowed]

    def replace(self, names: Mapping[str, str], noun: str, format: Format | None) -> list[str]:
        def show(id: str) -> str:
            name = names.get(id) or label(id, noun)
            shown = format(name, id) if format else name
            return _isolate(shown) if _has_direction(name) else shown

        return [text and _replace_markers(text, show) for text in self.texts]


def check_people(people: object) -> None:
    """Fail on every page, and not only on the first one that has a marker."""
    if isinstance(people, str) or not isinstance(people, Iterable | Callable):
        raise TypeError("people must be a list of pseudonyms, or a function that returns one")


def _pseudonym(token: re.Match[str]) -> str | None:
    try:
        return str(from_marker(token[1])) if token[1] else None
    except ValueError:
        return None


def _markers_in(text: str) -> Iterator[tuple[str, int, int]]:
    """Yield the pseudonym, start and end of each marker that is outside of tags, URLs and e-mail addresses."""
    tags = tag_ranges(text)
    tag: tuple[int, int] | None = (0, 0)
    for token in _TOKEN.finditer(text):
        if not (id := _pseudonym(token)):
            continue
        while tag and tag[1] <= token.start():
            tag = next(tags, None)
        if not tag or token.start() < tag[0]:
            yield id, token.start(), token.end()


def _replace_markers(text: str, show: Callable[[str], str]) -> str:
    parts: list[str] = []
    done = 0
    for id, start, end in _markers_in(text):
        parts += text[done:start], show(id)
        done = end
    return "".join([*parts, text[done:]])


def _has_direction(name: str) -> bool:
    return bool(_RIGHT_TO_LEFT.search(name) or _BIDI_CONTROLS.search(name))


def _isolate(shown: str) -> str:
    """Keep a name from reordering the text around it."""
    inside = _PARAGRAPH_ENDS.sub(" ", _BIDI_CONTROLS.sub("", shown))
    return f"\u2068{inside}\u2069"


def _first_people(text: str) -> Iterable[str]:
    ids: dict[str, None] = {}
    for id, _, _ in _markers_in(text):
        ids[id] = None
        if len(ids) == _MAX_PEOPLE_IN_TEXT:
            break
    return ids
