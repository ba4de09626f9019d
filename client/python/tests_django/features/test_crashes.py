"""A committed value survives a crash of the process or of the node, and cloakroom_sync reports every other loss."""

import itertools
import logging
import os
import subprocess
import tempfile
import threading
from contextlib import ExitStack, suppress
from pathlib import Path
from unittest import mock

from django.db import connection, transaction
from django.test import TransactionTestCase, override_settings, skipUnlessDBFeature

from cloakroom import CloakroomError
from cloakroom._cluster import Cluster
from cloakroom.django import client
from cloakroom.django._connection import TEST_NODE
from cloakroom.django._pending import PendingWrite

from .helpers import OwnNode, crash_after_commit, customer, fresh, requests, sync
from .models import Customer


def change(row, n):
    with transaction.atomic():
        row.email, row.last_name, row.points = f"new{n}@example.org", f"Name{n}", n
        row.save()


class Whole:
    def assert_whole(self, row):
        """The person has the values that belong to the row's column, and no draft has them."""
        self.assertEqual(sync(), "ok")
        n = fresh(row).points
        stored = client().get(row.pseudonym, linearizable=True).fields
        self.assertEqual((stored["email"], stored["last_name"]), (f"new{n}@example.org", f"Name{n}"))
        self.assertEqual(client().search("email", equals=stored["email"], linearizable=True).ids, [row.pseudonym])
        self.assertEqual(PendingWrite.objects.count(), 0)
        return n


class OfTheProcess(Whole, OwnNode, TransactionTestCase):
    def die_at(self, step, act):
        """Run `act` in a process that ends before or after its statement or request number `step`."""
        steps = itertools.count(1)

        def around(call, *args):
            if next(steps) == step:
                os._exit(9)
            result = call(*args)
            if next(steps) == step:
                os._exit(9)
            return result

        connection.close()
        if not (pid := os.fork()):
            try:
                send = Cluster.send
                with (
                    mock.patch.object(Cluster, "send", lambda *a: around(send, *a)),
                    connection.execute_wrapper(around),
                ):
                    act()
                os._exit(0)
            finally:
                os._exit(1)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        self.assertIn(code, (0, 9))
        with connection.cursor() as cursor:  # wait until the server has ended the dead process's transaction
            cursor.execute("BEGIN; LOCK TABLE cloakroom_pendingwrite; COMMIT")
        return code == 9

    @skipUnlessDBFeature("has_select_for_update")  # SQLite's test database is in memory
    def test_a_kill_at_every_step_loses_nothing(self):
        change(ada := customer("ada"), 0)
        committed = set()
        for step in range(1, 100):
            with self.assertNoLogs("cloakroom"):
                died = self.die_at(step, lambda step=step: change(fresh(ada), step))
                committed.add(self.assert_whole(ada) == step)
            if not died:
                break
        self.assertEqual((died, committed), (False, {False, True}))

    def test_a_name_is_saved_with_three_requests(self):
        ada = customer("ada", "Lovelace")
        ada.last_name = "King"
        with requests() as calls:
            ada.save()
        self.assertEqual([call.method for call in calls if call.path != "/v1/schema"], ["GET", "POST", "PATCH"])

    def test_another_write_before_the_commit_does_not_stop_a_change(self):
        ada = customer("ada")
        with transaction.atomic():
            ada.last_name = "King"
            ada.save()
            ada.first_name, ada.email = "Ada", ""
            ada.save()
            client().update(ada.pseudonym, {"phone": "+493012345678"})
        stored = {"username": "ada", "first_name": "Ada", "last_name": "King", "phone": "+493012345678"}
        self.assertEqual((client().get(ada.pseudonym).fields, PendingWrite.objects.count()), (stored, 0))

    def test_a_lost_value_fails_the_command_until_it_is_saved_again(self):
        rows = [customer(name) for name in ("taken", "gone", "deleted", "discarded")]
        with crash_after_commit():
            for n, row in enumerate(rows):
                change(row, n)
        client().deposit({"email": "new0@example.org"}, provisional=True)  # by another application
        for draft in set(PendingWrite.objects.exclude(person=rows[0].pseudonym).values_list("draft", flat=True)):
            client().erase(draft)
        rows[2].delete()
        for _ in range(2):
            said = sync()
            self.assertIn(f"Customer {rows[0].pk}: a change of email is lost", said)
            self.assertIn(f"Customer {rows[1].pk}: a change of last_name is lost", said)
            self.assertIn("5 rows or people need attention, and 0 writes are pending", said)
        self.assertEqual((fresh(rows[0]).last_name, fresh(rows[0]).email), ("Name0", "taken@example.org"))
        change(rows[0], 0)
        change(rows[1], 1)
        self.assertIn("2 rows or people", sync())
        self.assertEqual(sync("--discard-pending"), "ok")
        self.assert_whole(rows[0])


class OfTheNode(Whole, TransactionTestCase):
    databases = frozenset(["default", "archive"])

    def start(self):
        args = ["cloakroom", "up", self.folder, "--listen", os.environ["CLOAKROOM_ADDR"], "--schema", "schema.yaml"]
        args += ["--share-file", self.folder.with_name("share"), "--backup-to", "none"]
        env = {**os.environ, "XDG_CONFIG_HOME": str(self.folder.parent)}
        node = self.stack.enter_context(
            subprocess.Popen(args, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        )
        self.stack.callback(node.kill)
        self.assertTrue(any(line.startswith(b"ready http") for line in node.stdout))
        return node

    def kill_at_line(self, node, count, act):
        """Kill the node when `act` has added so many lines to the audit log, which has one before each write."""
        over = threading.Event()

        def watch(log):
            lines = 0
            while lines < count and not over.wait(0.0001):
                lines += log.read().count(b"\n")
            if lines >= count:
                node.kill()
                node.wait()

        with open(self.folder / "data/audit.log", "rb") as log:
            log.read()
            watcher = threading.Thread(target=watch, args=[log])
            watcher.start()
            with suppress(CloakroomError):
                act()
            over.set()
            watcher.join()
        return node.poll() is not None

    @skipUnlessDBFeature("has_select_for_update")  # once is enough
    def test_a_kill_at_every_step_loses_nothing(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "node"
        self.stack = self.enterContext(ExitStack())
        self.enterContext(mock.patch.dict(os.environ))
        self.enterContext(mock.patch.object(logging.getLogger("cloakroom"), "disabled", True))
        del os.environ[TEST_NODE]
        node, address = self.start(), f"http://{os.environ['CLOAKROOM_ADDR']}"
        options = {"addresses": address, "token_file": self.folder / "app.token", "purpose": "shop"}
        options["database"] = connection.settings_dict["NAME"]
        with override_settings(CLOAKROOM={**options, "retries": 0}):
            change(ada := Customer(username="ada"), 0)
            change(ada, 100)
        for step in range(1, 30):
            with override_settings(CLOAKROOM={**options, "retries": 0}):
                ada.refresh_from_db()
                if not self.kill_at_line(node, step, lambda step=step: change(ada, step)):
                    break
            node = self.start()
            with override_settings(CLOAKROOM=options):
                self.assert_whole(ada)
        self.assertEqual(step > 6, step < 29)
