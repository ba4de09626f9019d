"""Compares moves in and out with plain columns. MOVES sets how many there are."""

import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from unittest import mock

from django.core.management import CommandError, call_command
from django.db import DatabaseError, connection, migrations, models, transaction
from django.db.migrations.state import ProjectState
from django.test import TransactionTestCase

from cloakroom._cluster import Cluster
from cloakroom.django import client
from cloakroom.django._commit import finish_for_migration
from cloakroom.django.fields import PersonalField
from cloakroom.django.operations import MoveMigration

from .helpers import OwnNode, flag, sync
from .test_migrations import migration

NAMES = "email", "last_name", "phone"
BLOCKED = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"


class Killed(BaseException):
    pass


def column():
    return models.CharField(max_length=50, blank=True)


@contextmanager
def after_each_request(call):
    def send(self, request):
        answer = original(self, request)
        if threading.current_thread() is threading.main_thread():
            call()
        return answer

    original = Cluster.send
    with mock.patch.object(Cluster, "send", send):
        yield


class Pupils:
    """Gives each test a table whose columns it can move."""

    def setUp(self):
        super().setUp()
        self.state, self.personal, self.plain, self.random = ProjectState(), set(), {}, random.Random(84)
        fields = [("id", models.AutoField(primary_key=True)), *((name, column()) for name in NAMES)]
        self.apply(migrations.Migration, migrations.CreateModel("pupil", fields))
        self.addCleanup(self.apply, migrations.Migration, migrations.DeleteModel("pupil"))
        for pk in range(1, 7):
            self.plain[pk] = {name: self.value(name) if pk > 1 else "" for name in NAMES}
            self.rows.create(pk=pk, **self.plain[pk])

    def apply(self, base, *operations):
        with connection.schema_editor() as editor:
            state = migration(base, *operations).apply(self.state.clone(), editor)
        self.state = state
        with suppress(LookupError):
            self.rows = state.apps.get_model("school", "pupil").objects

    def move(self, *personal):
        moving = sorted(self.personal ^ {*personal})
        steps = [migrations.AlterField("pupil", n, PersonalField(n) if n in personal else column()) for n in moving]
        if not self.personal:
            steps.insert(0, migrations.AddField("pupil", "pseudonym", models.UUIDField(null=True)))
        elif not personal:
            steps.append(migrations.RemoveField("pupil", "pseudonym"))
        self.apply(MoveMigration, *steps)
        self.personal = {*personal}

    def value(self, name):
        return {"email": "{}@example.org", "phone": "+4930{}"}.get(name, "Voss {}").format(
            self.random.randrange(2_000_000, 9_000_000)
        )

    def values(self):
        return {row.pk: {name: getattr(row, name) for name in NAMES} for row in self.rows.all()}


class Moves(OwnNode, Pupils, TransactionTestCase):
    def edits(self, count):
        names = self.random.choices(NAMES, k=count)
        return [(self.random.randint(1, 6), name, self.random.choice(["", self.value(name)])) for name in names]

    def write(self, rows, edits):
        """Edit as a process with these models does. An edit may fail, but one that is committed counts."""
        for pk, name, value in edits:
            with suppress(DatabaseError):
                with transaction.atomic():
                    row = rows.get(pk=pk)
                    setattr(row, name, value)
                    row.save(update_fields=[name])
                self.plain[pk][name] = value

    def write_beside(self, edits):
        """Start a writer, and return when it has ended or waits for a lock."""

        def run():
            self.write(self.rows, edits)
            connection.close()

        writer = threading.Thread(target=run)
        writer.start()
        with connection.cursor() as cursor:
            while writer.is_alive() and not (connection.vendor == "postgresql" and cursor.execute(BLOCKED).fetchone()):
                writer.join(0.005)
        return writer

    def disturbed_move(self, personal):
        before, writers, requests = self.rows, [], iter(range(1000))
        edits, write_at, kill_at = self.edits(4), self.random.randrange(8), self.random.randrange(16)

        def disturb():
            request = next(requests)
            if request == write_at:
                writers.append(self.write_beside(edits))
            if request == kill_at:
                raise Killed

        with suppress(Killed), after_each_request(disturb):
            self.move(*personal)
        for writer in writers:
            writer.join()
        self.write(before, self.edits(4))

    def test_seeded_moves_with_writers_and_kills_are_exact(self):
        for move in range(int(os.environ.get("MOVES", "12"))):
            personal = self.personal ^ {*self.random.sample(NAMES, self.random.choice([1, 1, 2]))}
            while self.personal != personal:
                self.disturbed_move(personal)
            sync("--erase-moved", "--without-rows", "ignore")
            self.write(self.rows, self.edits(2))
            self.assertEqual(self.values(), self.plain, f"move {move}, to {personal}")

    def test_no_answer_is_not_an_empty_value(self):
        self.move("email")
        finish_for_migration("default")
        client().schedule_erasure(self.rows.get(pk=2).pseudonym)
        flag(self.rows.get(pk=3), restrictions={"*": True})
        for personal in (), NAMES:
            self.assertRaisesRegex(CommandError, "2: .* cancel the erasure\n3: .* restriction$", self.move, *personal)
        self.node.reset()
        for personal in (), NAMES:
            self.assertRaisesRegex(CommandError, "6: the node does not have .*\n.* right node", self.move, *personal)

    def test_the_wrong_node_does_not_use_up_the_erasures(self):
        self.move("email")
        self.move()
        self.node.reset()
        for _ in range(2):
            self.assertRaisesRegex(CommandError, "right node", call_command, "cloakroom_sync", "--erase-moved")

    def test_a_held_value_waits_for_the_next_erase_moved(self):
        self.move("email", "last_name")
        finish_for_migration("default")
        row = self.rows.get(pk=2)
        flag(row, hold=True)
        row.last_name = "Pending"
        with self.assertLogs("cloakroom"):
            row.save()
            self.move("email")
            self.assertIn("Erase them with --erase-moved", sync("--erase-moved", "--without-rows", "ignore"))
        flag(row, hold=False)
        self.assertEqual(sync("--erase-moved", "--without-rows", "ignore"), "ok")
        self.assertEqual((self.rows.get(pk=2).last_name, [*client().get(row.pseudonym).fields]), ("Pending", ["email"]))

    def test_a_write_through_the_api_stops_a_move_out(self):
        self.move("last_name")
        finish_for_migration("default")
        people = [self.rows.get(pk=2).pseudonym]
        with after_each_request(lambda: people and client().update(people.pop(), {"last_name": "New"})):
            self.assertRaisesRegex(CommandError, "2: last_name differs", self.move)

    def test_a_move_names_an_earlier_one_and_the_budget(self):
        earlier = client().deposit({"email": self.plain[2]["email"]}).id
        self.assertRaisesRegex(CommandError, "before an earlier move", self.move, "email")
        client().erase(earlier)
        self.move("email")
        with mock.patch("cloakroom.django.operations._SAFE_CHANGES", 4):
            self.assertWarnsRegex(RuntimeWarning, "changes up to 5 people", self.move, *NAMES)

    if connection.vendor == "postgresql":  # SQLite has no isolation levels

        def move_at(self, level, *personal):
            try:
                connection.cursor().execute(f"SET default_transaction_isolation = '{level}'")
                self.move(*personal)
            finally:
                connection.close()

        def test_a_move_sees_the_sign_up_that_it_has_waited_for(self):
            for pk, level, personal in (7, "repeatable read", NAMES), (8, "serializable", ()):
                self.plain[pk] = {name: self.value(name) for name in NAMES}
                with ThreadPoolExecutor(1) as thread, transaction.atomic():
                    self.rows.create(pk=pk, **self.plain[pk])
                    move = thread.submit(self.move_at, level, *personal)
                    while not move.done() and not connection.cursor().execute(BLOCKED).fetchone():
                        wait([move], 0.005)
                move.result()
                self.assertEqual(self.values(), self.plain)

        def test_a_writer_whose_snapshot_hides_a_move_out_is_refused(self):
            self.move("email", "phone")
            before = self.rows
            with mock.patch(f"{__name__}.column", lambda: models.TextField(null=True)), transaction.atomic():
                connection.cursor().execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
                with ThreadPoolExecutor(1) as thread:
                    thread.submit(self.move_at, "repeatable read", "email").result()
                row = before.get(pk=1)
                row.phone = self.value("phone")
                self.assertRaisesRegex(DatabaseError, "new column", row.save)
