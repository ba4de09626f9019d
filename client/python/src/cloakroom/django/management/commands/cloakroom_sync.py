"""The command cloakroom_sync."""

from collections import Counter
from typing import Any
from uuid import UUID

from django.core.management import BaseCommand, CommandError
from django.db import DEFAULT_DB_ALIAS, OperationalError, ProgrammingError, connections
from django.db.models import Count, Exists, OuterRef, Q, QuerySet

from .... import CloakroomError
from ...._errors import hides_variables
from ..._actor import default_actor
from ..._commit import WRITES, finish_all, principal, renew_drafts
from ..._connection import (
    batched,
    check_answered,
    check_may_write,
    client,
    connect,
    may_write,
    read,
    schema,
    search,
    states,
)
from ..._pending import (
    CLAIM,
    ERASE,
    HAS_COLUMN,
    LOST,
    MOVED_OUT,
    NO_ROW,
    REMOVED,
    UPDATE,
    PendingWrite,
    read_current,
    tables,
    with_rows,
)
from ..._rowless import forget_those_with_rows
from ...fields import personal_fields, stored_names

_MISSING = {
    "erased": "is erased for good: delete the row",
    "erasure-scheduled": "will be erased: bring them back with --cancel-erasures, or delete the row",
}
_LOST = "is erased, has expired or was lost in a restore: keep the pseudonym, under which a backup can bring them back"
_NEEDS_SEARCH = "Finding people without a row takes a field with search: partial, and schema-read."
_GONE = "absent", "erased", "erasure-scheduled"
_CANNOT_CHECK = "denied", "purpose", "budget"  # a narrow token


def _check_node(people: set[UUID]) -> None:
    """Refuse a node that has none of these people, because their erasures would be given up as lost."""
    try:
        found = {*states(people).values()}
    except CloakroomError as error:
        if error.code in _CANNOT_CHECK:
            return
        raise CommandError(error) from error
    if found == {"absent"}:
        raise CommandError(
            "The node has none of the people whose values have moved out. Check that CLOAKROOM names the right node. "
            "If they have all expired, add --discard-pending."
        )


def _loss(row: PendingWrite) -> str:
    accept = "accept that with --discard-pending"
    if not row.field:
        return f"{_refusal(row, 'the claim')}: delete the row, or keep the person with --discard-pending"
    if row.refused:
        return f"{_refusal(row, f'a change of {row.field}')}: save it with a token that may, or {accept}"
    return f"a change of {row.field} is lost: save it again, or {accept}"


def _lacks_row(row: PendingWrite) -> str:
    text = f"{row.person} has no row"
    return f"{text}, and {_refusal(row, 'their erasure')}" if row.refused else text


def _refusal(row: PendingWrite, write: str) -> str:
    return f"the node has refused {write} by {row.principal or 'a token'}"


class Command(BaseCommand):
    help = "Finishes the writes that a crash or an outage has interrupted, and compares the rows with Cloakroom."

    def add_arguments(self, parser: Any) -> None:
        parser.add_argument("--database", default=DEFAULT_DB_ALIAS)
        parser.add_argument("--discard-pending", action="store_true", help="Drop the changes that are pending or lost.")
        parser.add_argument(
            "--finish-for",
            metavar="PRINCIPAL",
            help="Also finish the pending writes of this principal, which is gone, with this token and its budgets.",
        )
        parser.add_argument(
            "--erase-moved", action="store_true", help="Erase the values that migrations have moved out or removed."
        )
        parser.add_argument(
            "--cancel-erasures",
            metavar="TOKEN_FILE",
            help="Cancel the scheduled erasures of the people who have a row. The token needs the action rights.",
        )
        parser.add_argument(
            "--without-rows",
            choices=["report", "erase", "ignore"],
            default="report",
            help="What to do about people who have no row. erase schedules their erasure.",
        )

    @hides_variables
    @default_actor("cloakroom_sync")
    def handle(self, *_: Any, database: str, erase_moved: bool, **options: Any) -> None:
        check_may_write(database)
        self.db = database
        self.pending = PendingWrite.objects.using(database)
        self.faulty = 0
        self.officer = (file := options["cancel_erasures"]) and connect(token=None, token_file=file)
        used = {name for table in tables() for name in stored_names(table)}
        try:
            self._erase_moved(erase_moved, options["discard_pending"])
            if options["discard_pending"]:
                self._discard()
            self._finish(options["finish_for"])
            renew_drafts(database)
            self._report_losses(used)
            for table in tables(database):
                self._claim(table)
            self._compare(used, options["without_rows"])
        except CloakroomError as error:
            raise CommandError(error) from error
        except (OperationalError, ProgrammingError) as error:
            raise CommandError(
                f"The rows cannot be compared. If the tables differ from the models, run migrate. {error}"
            ) from error
        left = self.pending.exclude(action__in=(LOST, HAS_COLUMN, NO_ROW)).count()
        if left or self.faulty:
            raise CommandError(f"{self.faulty} rows or people need attention, and {left} writes are pending.")
        self.stdout.write("Every row has its person, and no write is pending.")

    def _erase_moved(self, erase: bool, discard: bool) -> None:
        """These values belong to no principal, so what a budget or a hold leaves waits for the next such call."""
        self._keep_values_in_use()
        moved = self.pending.filter(action__in=(MOVED_OUT, REMOVED))
        if erase:
            if not discard:
                _check_node({*moved.values_list("person", flat=True)[:1000]})
            self.pending.filter(action=HAS_COLUMN).delete()
            same_value = moved.filter(person=OuterRef("person"), field=OuterRef("field"))
            self.pending.filter(Exists(same_value), action=UPDATE).delete()  # it would bring the value back
            if discard:
                self.stdout.write(f"Discarded the erasure of {moved.delete()[0]} values that have moved out.")
            finish_all(self.db, moved)
        if moved.exists():
            self.stdout.write(
                "Cloakroom still has values that have moved out, or whose field is removed. "
                "Erase them with --erase-moved."
            )

    def _keep_values_in_use(self) -> None:
        """A removed field can be back, also under another name or in another model with the same people."""
        removed = self.pending.filter(action=REMOVED)
        if not removed.exists():
            return
        for table in tables(self.db):
            people = QuerySet(table, using=self.db).order_by().values("pseudonym")
            removed.filter(field__in=stored_names(table), person__in=people).delete()

    def _discard(self) -> None:
        """Pending erasures stay."""
        count = self.pending.filter(action__in=(UPDATE, LOST)).delete()[0]
        self.stdout.write(f"Discarded {count} pending values.")
        forget_those_with_rows(self.db)
        for some in batched(list(self.pending.filter(action=NO_ROW)), 1000):
            for row in some:
                self.stdout.write(f"{_lacks_row(row)}: discarded, so the person is not erased")
            self.pending.filter(pk__in=[row.pk for row in some]).delete()

    def _finish(self, gone: str | None) -> None:
        """Anybody's claims are finished, because the node has accepted those people, who would otherwise vanish."""
        writes = self.pending.filter(action__in=WRITES)
        if not writes.exists():
            return
        own = principal()
        finish_all(self.db, writes.filter(Q(principal__in=(own, "", gone or "")) | Q(action=CLAIM)))
        for name, count in writes.values_list("principal").annotate(Count("pk")).order_by("principal"):
            if name in (own, "", gone):
                advice = "The log names the outage, budget, hold or refusal. Run this again once that is over."
                self.stdout.write(f"{count} writes wait for {name or 'this token'}. {advice}")
            else:
                advice = f"Run cloakroom_sync with its token. If it is gone, add --finish-for {name}."
                self.stdout.write(f"{count} writes wait for {name}. {advice}")

    def _report_losses(self, used: set[str]) -> None:
        """Report the committed values that have not reached their person, until they are saved again."""
        rows = self.pending.filter(action=LOST)
        for some in batched(list(rows.all()), 1000):
            # Only a claim tells whether an empty draft was finished, or has expired or lost its value to somebody else.
            drafts = {row.draft for row in some if row.draft}
            result = client().claim_all(drafts - {id for id, values in read(drafts, used).items() if values})
            check_answered(result.unavailable)
            rows.filter(draft__in=result.claimed).delete()
            people = {row.person for row in some}
            rows.filter(person__in=people - with_rows(self.db, people)).delete()
        for model in tables(self.db):
            keys = dict(
                model._base_manager.using(self.db)
                .filter(pseudonym__in=rows.values("person"))
                .order_by()
                .values_list("pseudonym", "pk")
            )
            for row in (row for row in rows if row.person in keys):
                self._report(f"{model._meta.label} {keys[row.person]}: {_loss(row)}")

    def _batches(self, model: Any) -> Any:
        rows = model._base_manager.using(self.db).exclude(pseudonym=None).order_by().values_list("pseudonym", "pk")
        return map(dict, batched(rows.iterator(), 1000))

    def _claim(self, model: Any) -> None:
        for batch in self._batches(model):
            for person, state in states(batch if self.officer else ()).items():
                if state == "erasure-scheduled":
                    self.officer.cancel_erasure(person)
                    self.stdout.write(f"{model._meta.label} {batch[person]}: the person is back")
            refused = self.pending.filter(person__in=batch, action=LOST, field="").values_list("person", flat=True)
            result = client().claim_all(batch.keys() - {*refused})
            check_answered(result.unavailable)
            missing = dict.fromkeys(with_rows(self.db, result.missing), "")  # some were just deleted
            try:
                missing = states(missing)
            except CloakroomError as error:
                if error.code not in _CANNOT_CHECK:
                    raise
            problems = {person: _MISSING.get(state, _LOST) for person, state in missing.items()}
            problems.update(dict.fromkeys(result.value_taken, "lost a unique value: give them a new one"))
            for person, problem in problems.items():
                self.stdout.write(f"{model._meta.label} {batch[person]}: the person {problem} ({person})")
            self.faulty += len(problems)

    def _compare(self, used: set[str], without_rows: str) -> None:
        if unused := ", ".join(sorted(schema().keys() - used)):
            self.stdout.write(
                f"No model has these fields: {unused}. Retire them in the schema, unless another program uses them."
            )
        try:
            recorded = self._check_recorded(without_rows)
            for table in tables(self.db):
                self._check_values(table, used)
            if without_rows != "ignore":
                self._find_people_without_rows(used, without_rows == "erase", recorded)
        except CloakroomError as error:
            if error.code not in _CANNOT_CHECK:
                raise
            if without_rows == "erase":
                raise CommandError(f"People without a row may remain, because the command stopped: {error}") from error
            self._report(f"The rows were not fully compared with Cloakroom: {error}")

    def _check_values(self, model: Any, used: set[str]) -> None:
        """Report the required values that are gone, and the values of fields that only other models have."""
        required = [field.cloakroom_field for field in personal_fields(model) if not field.blank and not field.null]
        unique = {field.cloakroom_field for field in personal_fields(model) if field.unique}.intersection(required)
        foreign, left = used - {*stored_names(model)}, Counter[str]()
        for batch in self._batches(model) if required or foreign else ():
            for person, values in read_current(self.db, list(batch), [*required, *foreign]).items():
                left.update(foreign & values.keys())
                if lacking := ", ".join(name for name in required if values.get(name) is None):
                    # Ordinary code leaves required fields empty, but not those that people log in with.
                    report = self._report if any(values.get(name) is None for name in unique) else self.stdout.write
                    report(f"{model._meta.label} {batch[person]}: {lacking} has expired or is empty ({person})")
        for name, count in left.items():
            self.stdout.write(f"{model._meta.label} has no field {name}, but {count} of its people still have a value.")

    def _check_recorded(self, without_rows: str) -> int:
        """Report or erase the people whom a migration, flush or a refusal has left without a row. Count them.

        They are this database's own, so `ignore` does not cover them.
        """
        forget_those_with_rows(self.db)
        erasures = self.pending.filter(action=ERASE).values("person")
        rows = list(self.pending.filter(action=NO_ROW).exclude(person__in=erasures).order_by("pk"))
        records = self.pending.filter(action__in=(NO_ROW, REMOVED))
        for some in batched(rows, 1000):
            found = states(row.person for row in some)
            records.filter(person__in=[person for person in found if found[person] in _GONE]).delete()
            for row in (row for row in some if found[row.person] not in _GONE):
                if row.refused or without_rows == "ignore":
                    advice = "restore it, or erase the person with `cloakroom erase`"
                    self._report(f"{_lacks_row(row)}: {advice}")
                elif self._handle_rowless(row.person, without_rows == "erase"):
                    records.filter(person=row.person).delete()
        return len(rows)

    def _handle_rowless(self, person: UUID, erase: bool) -> bool:
        """Return whether the person will be erased."""
        if not erase:
            self._report(f"{person} has no row: restore it, or use --without-rows erase")
            return False
        try:
            client().schedule_erasure(person)
        except CloakroomError as error:
            if error.code != "held":
                raise
            self._report(f"{person} has no row, but is held: run this again after the hold")
            return False
        self.stdout.write(f"{person} has no row, and will be erased")
        return True

    def _find_people_without_rows(self, used: set[str], erase: bool, recorded: int) -> None:
        fields = {name for name in used if schema().get(name, {}).get("search") == "partial"}
        if not fields:
            if erase and not recorded:
                raise CommandError(f"Nobody was erased. {_NEEDS_SEARCH}")
            if used:
                self.stdout.write(_NEEDS_SEARCH)
            return
        for model in tables(self.db):
            if fields.isdisjoint(stored_names(model)):
                self.stdout.write(f"{model._meta.label} was not searched: none of its fields has search: partial.")
        people = {UUID(id) for name in fields for page in search([name], order="ascending") for id in page.ids}
        for some in batched(people, 1000):
            # A person is claimed only after their row is committed, so ask the node first.
            orphans = {person for person, state in states(some).items() if state == "stored"}
            for db in filter(may_write, connections):
                orphans -= with_rows(db, orphans)
            orphans -= {*self.pending.filter(person__in=orphans).values_list("person", flat=True)}
            for person in (person for person, state in states(orphans).items() if state == "stored"):
                self._handle_rowless(person, erase)

    def _report(self, finding: str) -> None:
        self.stdout.write(finding)
        self.faulty += 1
