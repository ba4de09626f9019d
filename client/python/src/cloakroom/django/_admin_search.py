"""The admin's search in personal fields.

Django wants each word in some field. A node finds the people who have all words in the fields of one request, and
that answers most searches. What remains are the rows whose words are spread over columns, tables or further fields.

A complete search for each word would find them, but "Nagel gmail.com" would count half of the people against the
budget. So each word is searched with a growing limit, until few enough rows remain. Only their values are read, and
compared here with all words, which also serves the words that are too short for a node.

If one request covers the personal fields, only the rows with a word in a column remain. So the limit grows no further
than their number, and they are read instead if each word has more hits than that.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q
from django.utils.text import smart_split, unescape_string_literal

from .. import CloakroomError
from . import _connection
from ._admin_sources import Source, is_number
from ._connection import BadInputError, batched, check_count
from ._pending import UPDATE, PendingWrite, read_current

_FIRST_LIMIT = 4
_GROWTH = 4
_MAX_SEARCHED_WORDS = 8  # the others are only compared
_DIGITS_OF_WHOLE_NUMBER = 10
_GROUPS_OF_NUMBER = 3
_REFUSALS = "malformed", "schema", "too-many"


class Condition(NamedTuple):
    """Django's test for one word in the columns, and the aliases that it refers to."""

    test: Q
    aliases: dict[str, Any]


class Search:
    """One search for a text. The caller adds the rows that have all words in their columns."""

    def __init__(
        self, queryset: Any, sources: Sequence[Source], text: str, condition: Callable[[str], Condition]
    ) -> None:
        self.warnings: dict[Source | None, str] = {}
        self.over_budget: CloakroomError | None = None
        self.searched_whole_text = False  # true if the budget has sufficed for that
        self._db = queryset.db
        self._text = text
        self._sources = sources
        self._indexed = [source for source in sources if source.indexed]
        self._columns: dict[str, Q] = {}  # by word
        aliases: dict[str, Any] = {}
        for typed in smart_split(text):
            of_word = condition(typed)
            self._columns[_unquote(typed)] = of_word.test
            aliases.update(of_word.aliases)
        self._rows = queryset.alias(**aliases).order_by()
        self._too_many = False  # true if too many people have the whole text
        self._words = sorted(self._columns, key=len, reverse=True)
        self._whole: dict[Source, set[UUID]] = {}  # the people who have the whole text
        self._hits: dict[tuple[Source, str], list[UUID]] = {}  # the complete results for single words
        self._refused: set[tuple[Source, str]] = set()

    def run(self) -> Q:
        """Return the condition for the rows that were found. Add a warning for what could not be searched."""
        for source in self._sources:
            self._find_whole_text(source)
        self.searched_whole_text = self.over_budget is None
        found = Q(pk__in=[])
        for source, people in self._whole.items():
            found |= _among(source, list(people))
        try:
            if self._may_find_more():
                found |= Q(pk__in=self._find_spread_words().values("pk"))
        except CloakroomError as error:
            if error.code not in ("too-many", "too-short", "budget"):
                raise
            self._note_budget(error)
            self.warnings[None] = f"Rows that have the words in different fields may be missing: {error}"
        return found

    def _note_budget(self, error: CloakroomError) -> None:
        if error.code == "budget":
            self.over_budget = error

    def _find_whole_text(self, source: Source) -> None:
        if source.indexed and source.lookup in ("startswith", "endswith"):
            return
        try:
            self._whole[source] = set(source.find(self._db, self._text))
        except CloakroomError as error:
            if error.code not in (*_REFUSALS, "budget"):
                raise
            self._note_budget(error)
            self.warnings[source] = f"{', '.join(source.fields)} was not searched: {error}"
            self._too_many |= error.code == "too-many"

    def _may_find_more(self) -> bool:
        """Report whether a row can match without having the whole text in its columns or in one source."""
        if self._too_many or self.over_budget or self._is_one_phone_number():
            return False
        if self._compares_ends():
            return True
        has_exact_source = any(source.lookup == "exact" for source in self._indexed)
        text = self._text if has_exact_source else self._text.strip()
        if not self._indexed or self._words == [text]:
            return False
        return self._with_a_word_in_a_column().exists() or self._needs_single_words()

    def _compares_ends(self) -> bool:
        return any(source.lookup in ("startswith", "endswith") for source in self._indexed)

    def _with_a_word_in_a_column(self) -> Any:
        return self._rows.filter(Q(*self._columns.values(), _connector=Q.OR))

    def _needs_single_words(self) -> bool:
        """Report whether the search for the whole text can miss a row that has all words in personal fields."""
        if self._compares_ends():
            return True
        holders = self._indexed if len(self._indexed) == 1 else list(filter(self._may_have_a_word, self._indexed))
        return len(holders) > 1 or not all(map(self._whole_text_suffices, holders))

    def _is_one_phone_number(self) -> bool:
        """Each short group of "030 55 66 77" is in many numbers, whose owners would all count against the budget."""
        has_groups = self._text.lstrip().startswith(("+", "0", "(")) and len(self._text.split()) >= _GROUPS_OF_NUMBER
        searches_phones = any(source.has_phone() for source in self._indexed)
        return has_groups and is_number(self._text) and searches_phones

    def _may_have_a_word(self, source: Source) -> bool:
        has_whole_text = source.lookup == "contains" and bool(self._whole.get(source))
        if has_whole_text or len(self._words) > _MAX_SEARCHED_WORDS:
            return True
        return any(self._find_word(source, word, _FIRST_LIMIT) != [] for word in self._words)

    def _whole_text_suffices(self, source: Source) -> bool:
        has_quotes = any(word != _unquote(word) for word in smart_split(self._text))
        if has_quotes or source.lookup != "contains" or source not in self._whole:
            return False
        if not source.has_phone() or not any(map(is_number, self._words)):
            return True
        # A node takes the text for one number, or for none. Only a whole number that it has found settles the search.
        is_whole_number = is_number(self._text) and sum(map(str.isdigit, self._text)) >= _DIGITS_OF_WHOLE_NUMBER
        return is_whole_number and bool(self._whole[source])

    def _find_spread_words(self) -> Any:
        """Return the rows that have each word somewhere."""
        candidates = self._narrow()
        matches: dict[tuple[Source, str], list[UUID]] = {}
        for source in self._indexed:
            found_already = self._whole.get(source, set())
            people = set(candidates.values_list(source.key, flat=True)) - found_already - {None}
            matches.update({(source, word): [] for word in self._words})
            for some in batched(people, 1000):
                for person, values in read_current(self._db, some, source.fields).items():
                    for word in self._words:
                        if source.matches(values, word):
                            matches[source, word].append(person)
        check_count(sum(map(len, matches.values())), "match")
        for source in self._indexed:
            if source.lookup != "exact":  # its words have been searched after all
                self.warnings.pop(source, None)
        return self._having(self._words, matches)

    def _narrow(self) -> Any:
        """Return few rows, among which are all that need a personal value to match."""
        in_columns = self._rows.filter(*self._columns.values()).values("pk")
        words = self._words[:_MAX_SEARCHED_WORDS]
        only_initials = all(len(word) == 1 and word.isascii() for word in words)  # they get the warning below
        remaining = None
        highest_limit = _connection.MAX_PEOPLE
        if not only_initials and not self._needs_single_words():
            rows = self._beyond_whole_text().exclude(pk__in=in_columns)
            people = self._count_people(rows, highest_limit)
            if people <= 1:  # no search costs less
                return rows
            if people <= highest_limit:
                remaining = rows
                highest_limit = people
        for limit in _limits(highest_limit):
            complete: list[str] = []
            for word in words:
                if not all(self._find_word(source, word, limit) is not None for source in self._indexed):
                    continue
                complete.append(word)
                if sum(map(len, self._hits_of(complete))) > _connection.MAX_PEOPLE:
                    complete.pop()
                    continue
                candidates = self._having(complete, self._hits).exclude(pk__in=in_columns)
                if self._count_people(candidates, limit) <= limit:
                    return candidates
        if remaining is not None:
            return remaining
        if {word for _, word in self._refused} == set(words):
            raise BadInputError("too-short", "no word can be searched alone: type a longer one")
        raise BadInputError("too-many", f"more than {_connection.MAX_PEOPLE} people match: narrow the query")

    def _beyond_whole_text(self) -> Any:
        """Return the rows with a word in a column, or with a pending value, which a node keeps apart from the rest."""
        fields = [name for source in self._indexed for name in source.fields]
        pending = PendingWrite.objects.using(self._db).filter(action=UPDATE, field__in=fields).values("person")
        changed = [Q(**{f"{source.key}__in": pending}) for source in self._indexed]
        return self._rows.filter(Q(*self._columns.values(), *changed, _connector=Q.OR))

    def _count_people(self, rows: Any, limit: int) -> int:
        """Stop counting at one more than the limit."""
        keys = dict.fromkeys(source.key for source in self._indexed)
        return rows.values_list(*keys).distinct()[: limit + 1].count()

    def _hits_of(self, words: Sequence[str]) -> list[list[UUID]]:
        return [self._hits[source, word] for source in self._indexed for word in words]

    def _find_word(self, source: Source, word: str, limit: int) -> list[UUID] | None:
        """Return None if the word has more hits than the limit, or if the node cannot search for it."""
        if (source, word) not in self._hits and (source, word) not in self._refused:
            try:
                self._hits[source, word] = source.find(self._db, word, limit)
            except CloakroomError as error:
                if error.code not in _REFUSALS:
                    raise
                if error.code == "too-many":
                    return None
                if source.lookup == "exact":  # the field cannot hold such a value
                    self._hits[source, word] = []
                else:
                    self._refused.add((source, word))
        return self._hits.get((source, word))

    def _having(self, words: Sequence[str], people: dict[tuple[Source, str], list[UUID]]) -> Any:
        """Use one filter, as Django does, so that all words must be in the same related row."""
        tests: list[Q] = []
        for word in words:
            personal = [_among(source, people[source, word]) for source in self._indexed]
            tests.append(Q(self._columns[word], *personal, _connector=Q.OR))
        return self._rows.filter(*tests)


def _limits(highest: int) -> Iterator[int]:
    limit = _FIRST_LIMIT
    while limit < highest:
        yield limit
        limit *= _GROWTH
    yield highest


def _among(source: Source, people: list[UUID]) -> Q:
    return Q(**{f"{source.key}__in": people})


def _unquote(word: str) -> str:
    is_quoted = word.startswith(('"', "'")) and word[0] == word[-1]
    return unescape_string_literal(word) if is_quoted else word
