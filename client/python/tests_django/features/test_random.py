"""Two processes do the same random things to a plain model and a PersonModel, and are killed now and then.

Each transaction changes both models, so their commits have the same order. OPERATIONS and SEED choose another run.
"""

import copy
import json
import os
import random
import signal
import tempfile
import threading
import traceback
import warnings
from collections import Counter
from contextlib import suppress
from datetime import date

from django.core.exceptions import ObjectDoesNotExist
from django.db import DatabaseError, IntegrityError, OperationalError, connection, transaction
from django.db.models import Q
from django.test import TransactionTestCase, skipUnlessDBFeature

from cloakroom import CloakroomError
from cloakroom.django import _pending

from .helpers import OwnNode, sync
from .models import PersonTwin, PlainTwin

OPERATIONS, SEED = int(os.environ.get("OPERATIONS", "600")), int(os.environ.get("SEED", "1"))
NAMES = ["", " ", "O'Brien", "OBrien", "Anna-Maria", "anna maria", " Jo ", "Müller", "Muller", "Straße"]
NAMES += ["森川 千尋", "100%_", "a\tb", "x" * 31, '=1+1 "Z"', "Jo 😀"]
HOSTS = "test.com", "test-company.example", "example.org"
VALUES = {
    "email": [f"{name}{n}@{host}" for name in ("jo", "j.o", "qa+x") for n in range(5) for host in HOSTS],
    "last_name": NAMES,
    "first_name": NAMES,
    "birth_date": [None, date(1815, 12, 10), "2000-02-29"],
    "address": [None, "", {}, [], 0, False, 1, True, {"n": 2**70}, {1: (date(2000, 1, 1), None)}, "null"],
    "points": range(9),
}


class RollbackError(Exception):
    pass


def roll_back():
    raise RollbackError


def contents(row):
    return json.dumps([row.pk, *(getattr(row, name) for name in VALUES)], default=str)


class Worker:
    def __init__(self, seed):
        self.random, self.old = random.Random(seed), {PersonTwin: [], PlainTwin: []}

    def transact(self):
        """Run one transaction, and return a word for the outcome of each operation."""
        writes = [self.create, self.change, self.change, self.save_old, self.delete, self.load]
        alone = self.random.random() < 0.4  # no commit may come between the two queries of a comparison
        operations, outcomes = self.random.choices([self.query] * 12 * alone + writes, k=self.random.randint(1, 3)), []
        with suppress(RollbackError), transaction.atomic():
            connection.cursor().execute(f"SELECT pg_advisory_xact_lock{'' if alone else '_shared'}(1)")
            if self.random.random() < 0.05:
                transaction.on_commit(roll_back)
            key = self.random.randint(1, 8)
            for operation in operations:
                with suppress(RollbackError), transaction.atomic():
                    outcomes.append(self.compare(operation, key))
                    if outcomes[-1] != "equal" or self.random.random() < 0.05:
                        roll_back()
            if self.random.random() < 0.1:
                roll_back()
        return outcomes

    def compare(self, operation, key):
        seed, results, self.loaded = self.random.random(), [], {}
        for model in PersonTwin, PlainTwin:
            try:
                results.append(operation(model, key, random.Random(seed)))
            except (DatabaseError, CloakroomError, ObjectDoesNotExist) as error:
                # Two transactions that take the same addresses can deadlock in either model.
                assert model is PersonTwin or isinstance(error, OperationalError), (
                    f"only the plain model raises {error!r}"
                )
                assert getattr(error, "code", "schema") in ("schema", "malformed", "not-found"), repr(error)
                return getattr(
                    error, "code", "IntegrityError" if isinstance(error, IntegrityError) else type(error).__name__
                )
        assert results[0] == results[1], (operation.__name__, *results)
        for model, row in self.loaded.items():
            self.old[model] = [*self.old[model][-15:], row]
        return "equal"

    def assign(self, row, chance):
        for name in chance.sample(list(VALUES), chance.randint(0, 3)):
            setattr(row, name, chance.choice(VALUES[name]))
        return row

    def save(self, row, chance):
        self.assign(row, chance).save(update_fields=chance.choice([None, None, chance.sample(list(VALUES), 2)]))
        return contents(type(row).objects.get(pk=row.pk))

    def create(self, model, key, chance):
        self.assign(model(pk=key, email=chance.choice(VALUES["email"])), chance).save()
        return contents(model.objects.get(pk=key))

    def load(self, model, key, _):
        self.loaded[model] = model.objects.select_for_update().get(pk=key)
        return contents(self.loaded[model])

    def change(self, model, key, chance):
        rows = model.objects.select_for_update()
        before = rows.get(pk=key)
        return self.save(chance.choice([rows, rows.only("points"), rows.defer("email")]).get(pk=key), chance), contents(
            before
        )

    def save_old(self, model, key, chance):
        old = [row for row in self.old[model] if row.pk == key]
        return old and self.save(copy.deepcopy(chance.choice(old)), chance)

    def delete(self, model, key, chance):
        row = model.objects.select_for_update().get(pk=key)
        model.objects.filter(pk=key).delete()
        return contents(row) if chance.random() < 0.3 else self.save(row, chance)

    def query(self, model, _, chance):
        name = chance.choice(["email", "last_name"])
        value, start = chance.choice(VALUES[name]), chance.randrange(4)
        part = value[start : start + chance.randint(2, 9)]
        lookup = chance.choice(
            [
                (f"{name}__iexact", value.swapcase() if value.isascii() else value),
                (f"{name}__in", chance.sample(VALUES[name], 3)),
                (f"{name}__icontains", part),
                (f"{name}__icontains", value[start:]),
                (f"{name}__istartswith", part),
                (f"{name}__iendswith", value[start:]),
                ("birth_date", chance.choice(VALUES["birth_date"])),
                (f"{chance.choice(list(VALUES))}__isnull", chance.random() < 0.5),
            ]
        )
        condition = chance.choice([Q(lookup), ~Q(lookup), Q(lookup) | Q(points=1), ~Q(lookup, points=0)])
        return condition, list(map(contents, model.objects.filter(condition).order_by("pk")))


def work(seed, count, log):
    """Die by a kill, at some moment during or after the commit of the last transactions."""
    try:
        _pending.log.disabled = True  # it reports the drafts that a killed process has emptied
        worker, kill = (
            Worker(seed),
            threading.Timer(random.Random(seed).random() / 50, os.kill, [os.getpid(), signal.SIGKILL]),
        )
        while count > 0:
            outcomes = worker.transact()
            os.write(log, " ".join([*outcomes, ""]).encode())
            count -= len(outcomes)
        kill.start()
        for _ in range(10_000):
            worker.transact()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(1)


@skipUnlessDBFeature("has_select_for_update")
class Random(OwnNode, TransactionTestCase):
    def test_a_person_model_behaves_like_a_plain_one(self):
        log, each = self.enterContext(tempfile.TemporaryFile("a+")), max(100, OPERATIONS // 200)
        self.enterContext(warnings.catch_warnings(action="ignore"))  # of a fork beside threads
        for round in range(OPERATIONS // each // 2):
            connection.close()
            children = [os.fork() or work(f"{SEED} {round} {k}", each, log.fileno()) for k in range(2)]
            self.assertEqual([os.waitpid(child, 0)[1] for child in children], [signal.SIGKILL] * 2)
        self.assertEqual(sync(), "ok")
        self.assertEqual(*(list(map(contents, model.objects.order_by("pk"))) for model in (PersonTwin, PlainTwin)))
        log.seek(0)
        outcomes = Counter(log.read().split())
        print(outcomes)
        self.assertGreater(outcomes["equal"], OPERATIONS / 2)
