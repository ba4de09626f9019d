"""Stores personal values inside the database's transaction."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any
from uuid import UUID

from .. import CloakroomError, Fields
from .._errors import problem
from . import _commit, _pending, _unique, _withheld
from ._batch import keep_values
from ._connection import (
    WITHHELD,
    BadInputError,
    batched,
    check_may_write,
    client,
    deposit_all,
    deposit_unless_taken,
    get,
    may_write,
    read,
    schema,
    states,
)
from ._pending import HAS_COLUMN, LOST, UPDATE, PendingWrite
from .fields import personal_fields, same, stored_names

_People = Mapping[int, Fields]  # by their position


def create(db: str, model: Any, people: Sequence[Fields]) -> list[UUID | None]:
    """Return the pseudonym of each new person, or None if all their values are empty."""
    _unique.lock(db, model, people)
    created: dict[int, UUID] = {}
    for some in filter(None, _deposit(db, model, people)):
        _commit.add(db, list(some.values()), _pending.CLAIM)  # now, so that later rows find these values taken
        created.update(some)
    return [created.get(i) for i in range(len(people))]


def has_expired(person: UUID) -> bool:
    """Report whether a person who cannot be read may be created again, because nobody has erased or restricted them."""
    try:
        return states([person])[person] in ("absent", "stored")  # the node wipes an expired person a little later
    except CloakroomError as error:
        if error.code != "denied":  # a narrow token
            raise
        return False


def update(
    db: str, model: Any, person: UUID, values: Fields, assigned: Collection[str], may_create: bool, renewable: set[str]
) -> bool:
    """Store the values that differ. Return False if the person cannot be read. The caller has locked their row.

    With `may_create`, a person whose values have all expired is created again, with only the newly `assigned` fields.
    The `renewable` fields are renewed if that is due.
    """
    rows, earlier = PendingWrite.objects.using(db), list[PendingWrite]()
    if _pending.any_rows(db, (UPDATE, LOST, HAS_COLUMN)):
        _pending.check_not_moved(db, model, values.keys())
        earlier = list(rows.filter(person=person).select_for_update())  # so that no other process finishes them now
    drafts = {row.field: row.draft for row in earlier if row.action == UPDATE}
    names = stored_names(model)
    found = None if drafts else get(person, names)
    current = _pending.read_current(db, [person], names, True).get(person) if found is None else found.get("fields")
    for field in personal_fields(model):
        if current and current.get(field.cloakroom_field) is WITHHELD and field.cloakroom_field in assigned:
            raise _withheld.refusal(field)
    keep_values(db, model, person)
    creates = current is None
    if current is None:
        if not may_create or not assigned or not has_expired(person):
            return False
        rows.filter(person=person, action=UPDATE, field__in=assigned).delete()
        current, values = dict[str, Any](), {name: values[name] for name in assigned}
        drafts = {name: draft for name, draft in drafts.items() if name not in assigned}
    elif needless := [name for name in assigned if name in current and same(values[name], current[name])]:
        read([person], needless)  # fails if the values are masks
    values = {name: value for name, value in values.items() if current.get(name) is not WITHHELD}
    values = {name: value for name, value in values.items() if not same(value, current.get(name))}
    if values:
        _commit.check_granted(UPDATE, values)  # before a draft is stored, or another token's write is dropped
    if lost := [row.pk for row in earlier if row.action == LOST and row.field in values]:
        rows.filter(pk__in=lost).delete()
    _unique.lock(db, model, [values])
    unique = _unique.names(model, values)
    own = {name: _unique.own_holder(db, model, name, values[name], (person, drafts.get(name))) for name in unique}
    drafted = {name: value for name, value in values.items() if not own.get(name)}
    draft = next((some[0] for some in _deposit(db, model, [drafted], (person, *drafts.values())) if some), None)
    for name, value in values.items():
        # No new draft can hold a unique value that the person has in some spelling. So that is written at once.
        if (holder := own.get(name)) and read([holder], [name]).get(holder, {}).get(name) != value:
            check_may_write(db)
            client().update(holder, {name: value})
            if holder != person:  # the draft may be another token's, whose write this one replaces
                _commit.add(db, [person], UPDATE, {name: holder})
        if holder == person:
            rows.filter(person=person, action=UPDATE, field=name).delete()
        if (replaced := drafts.get(name)) and replaced != holder:
            _commit.add(db, [replaced], UPDATE, {name: None})
    renewed = renew(db, person, renewable) if not found or _is_due(found, renewable) else None
    if drafted:
        # A unique value can be taken from its draft or get a new spelling there, so it is always read again.
        version = renewed or (found["version"] if found else None)
        known = _commit.KnownDraft(draft, drafted, version) if draft and found and not unique else None
        known = _commit.KnownDraft(draft, drafted, None, creates) if draft and creates else known
        _commit.add(db, [person], UPDATE, {name: None if v is None else draft for name, v in drafted.items()}, known)
    return True


def renew(db: str, person: UUID, names: Iterable[str]) -> str | None:
    """Write the values again whose retention counts from the last write. A failure must not fail a login.

    That counts against the budget for changes, so wait until a tenth of some value's retention has passed. Return
    the person's new version, or None if nothing was written.
    """
    try:
        names = [name for name in names if name in schema() and schema()[name].get("retention_from") != "collection"]
        found = get(person) if names and may_write(db) else None
        if not found or not _is_due(found, names):
            return None
        names = [name for name in names if name in found["fields"]]
        if names and (values := read([person], names).get(person)):  # those of `found` may be masked
            return client().update(person, values, version=found["version"]).version
    except CloakroomError as error:
        _pending.log.warning("cloakroom: the retention of %s was not renewed: %s", person, error)
    return None


def _is_due(found: Mapping[str, Any], names: Iterable[str]) -> bool:
    return any(name in found["renew"] for name in ("*", *names))


def _deposit(
    db: str, model: Any, people: Sequence[Fields], own: Collection[UUID | None] = ()
) -> Iterator[dict[int, UUID]]:
    """Deposit those who have a value as provisional people, and yield the pseudonyms of each request by position.

    The node would let us take a unique value from a provisional person, and a rollback would not give it back. So the
    first attempt takes none. The second one follows a check that the holders belong to no row and no transaction.
    """
    given = ({name: value for name, value in values.items() if value is not None} for values in people)
    for some in map(dict, batched(((i, values) for i, values in enumerate(given) if values), 1000)):
        check_may_write(db)
        if not (unique := {name for name, _ in _unique.values_of(model, some.values())}):
            yield _send(model, some, take_over=True)
            continue
        stored = _send(model, some, take_over=False) if _unique.is_enforced(unique) else {}
        yield stored
        for distinct in _unique.distinct_groups(model, {i: some[i] for i in some if i not in stored}):
            _unique.check_free(db, model, distinct, own)
            yield _send(model, distinct, take_over=True)


def _send(model: Any, people: _People, take_over: bool) -> dict[int, UUID]:
    """Without `take_over`, the result leaves out the people whose value is taken."""
    try:
        results = (deposit_all if take_over else deposit_unless_taken)(list(people.values()))
    except CloakroomError as error:
        if error.code == "too-large" and len(people) > 1:
            halves = map(dict, batched(people.items(), (len(people) + 1) // 2))
            return {i: id for half in halves for i, id in _send(model, half, take_over).items()}
        if error.code in ("schema", "too-large"):
            position = list(people)[int(error.faults[0].get("item", 0))] if error.faults else 0
            raise BadInputError(**{**vars(error), "message": error.message + _unique.where(position)}) from None
        raise
    stored: dict[int, UUID] = {}
    for i, result in zip(people, results, strict=True):
        if "problem" not in result:
            stored[i] = UUID(result["id"])
        elif (error := problem(result["problem"]["status"], 0, result["problem"])).code != "value-taken":
            raise error
        elif take_over:
            raise _unique.taken(model, " or ".join(_unique.names(model, people[i])) or "a unique field", i)
    return stored
