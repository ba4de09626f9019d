import copy
import pickle

from django.core.exceptions import FieldError
from django.db.models import Case, Count, Exists, F, FilteredRelation, OuterRef, Prefetch, Q, Subquery, When, Window
from django.db.models.functions import Coalesce, Lower, Rank
from django.db.models.lookups import Exact
from django.test import TestCase

from .helpers import customer, fresh, requests
from .models import Customer, Guest, Member, Order, Staff

NAME = "Lovelace"


def first(*conditions, **lookups):
    return Case(When(*conditions, **lookups, then=0), default=1)


class Named(Case):
    def __init__(self, name):
        super().__init__(When(last_name=name, then=0), default=1)


def shown(rows):
    return [(row.pk, getattr(row, "n", None)) for row in rows]


class Pickles(TestCase):
    @classmethod
    def setUpTestData(cls):
        cls.bob = customer("bob", "Kahn")
        cls.ada = customer("ada", NAME)
        for row in cls.bob, cls.ada:
            Order.objects.create(customer=row)
            Guest.objects.create(host=row, last_name=row.last_name)
        Member.objects.create(username="byron", last_name="Byron")
        cls.unsaved = Guest(last_name=NAME)

    def test_a_query_holds_no_value_and_finds_the_same_rows(self):
        people, orders = Customer.objects.order_by("pk"), Order.objects.order_by("pk")
        hers = Q(customer__last_name=NAME)
        joined = orders.annotate(c=FilteredRelation("customer", condition=hers))
        guests = Guest.objects.filter(host=OuterRef("pk"))
        queries = {
            "Case": people.annotate(n=first(last_name=NAME)),
            "Q": people.annotate(n=first(~Q(last_name__in=[NAME, ""]) | Q(points=7))),
            "alias": people.alias(n=first(last_name__icontains="ovel")).filter(n=0),
            "lookup": people.filter(Exact(first(last_name=NAME), 0)),
            "subclass": people.annotate(n=Named(NAME)).order_by(Named(NAME), "pk"),
            "grouped": people.annotate(n=Named(NAME), orders=Count("order")).order_by(Named(NAME), "pk").distinct(),
            "order": people.order_by(first(last_name=NAME), "pk"),
            "two orders": people.order_by(first(last_name="Byron"), first(last_name__in=[NAME]).asc()),
            "order by relation": people.order_by(first(guest__last_name__startswith="Lovel"), "pk"),
            "order by empty": people.order_by(first(born=None), first(last_name=""), F("last_name").desc()),
            "aggregate": orders.annotate(n=Count("id", filter=hers)),
            "window": people.annotate(n=Window(Rank(), order_by=first(last_name=NAME))),
            "joined": joined.filter(c__isnull=False),
            "not joined yet": joined,
            "Exists": people.filter(Exists(guests.filter(last_name=NAME))),
            "Subquery": people.annotate(n=Coalesce(Subquery(guests.order_by(Named(NAME)).values("pk")[:1]), 0)),
            "nested orders": people.annotate(
                n=Subquery(Guest.objects.order_by(Named("Nobody"), Named(NAME), "pk").values("pk")[:1])
            ),
            "in": orders.filter(customer__in=people.alias(n=Named(NAME)).filter(n=0)),
            "exclude": people.exclude(guest__last_name=NAME),
            "union": Staff.objects.annotate(n=Named(NAME))
            .union(Staff.objects.annotate(n=Named("Kahn")))
            .order_by("pk", "n"),
            "child": Member.objects.annotate(n=Named(NAME)),
            "related manager": self.ada.guest_set.annotate(n=Named(NAME)),
        }
        for name, rows in queries.items():
            with self.subTest(name):
                unused = pickle.dumps(rows.query)
                want = shown(rows)
                again = pickle.loads(pickle.dumps(rows))
                self.assertNotIn(b"ovel", unused + pickle.dumps(rows) + pickle.dumps(again))
                self.assertEqual(shown(again.all()), want)
                again = rows.all()
                again.query = pickle.loads(unused)
                self.assertEqual(shown(again), want)
        self.assertEqual(pickle.loads(pickle.dumps(joined)).get(c__isnull=False).customer, self.ada)

    def test_a_prefetch_holds_no_value(self):
        guests = Guest.objects.filter(last_name=NAME).order_by(Named(NAME))
        rows = Customer.objects.order_by("pk").prefetch_related(Prefetch("guest_set", guests))
        self.assertNotIn(b"ovel", pickle.dumps([rows, rows[1]]))
        self.assertEqual([len(row.guest_set.all()) for row in pickle.loads(pickle.dumps(rows)).all()], [0, 1, 0])

    def test_the_original_query_still_follows_the_values(self):
        rows = Customer.objects.order_by(Named("King"), "pk")
        pickle.dumps(rows.query)
        with requests() as calls:
            copies = [copy.copy(rows.query), copy.deepcopy(rows).query]
        self.assertEqual(calls, [])
        king = customer("king", "King")
        for query in rows.query, *copies:
            rows.query = query
            self.assertEqual(rows.first(), king)

    def test_a_comparison_that_cannot_run_cannot_be_pickled(self):
        for rows in (
            Customer.objects.filter(Exact(F("last_name"), NAME)),
            Customer.objects.alias(n=Lower("last_name")).filter(n=NAME),
            Customer.objects.alias(n=Lower("last_name")).order_by(first(n=NAME)),
            Customer.objects.order_by(first(Exact(F("last_name"), NAME))),
            Customer.objects.order_by(first(last_name__gt=NAME)),
            Order.objects.order_by(first(last_name=NAME)),
        ):
            self.assertRaises(FieldError, pickle.dumps, rows.query)

    def test_an_unsaved_value_is_copied_but_not_pickled(self):
        self.ada.last_name = "King"
        for row in self.unsaved, self.ada, Order(customer=self.ada):
            self.assertRaisesRegex(pickle.PicklingError, "last_name.*Save", pickle.dumps, row)
        self.assertEqual((copy.copy(self.unsaved).last_name, copy.deepcopy(self.ada).last_name), (NAME, "King"))
        self.ada.last_name = ""
        pickle.loads(pickle.dumps(self.ada)).save()
        self.assertEqual(fresh(self.ada).last_name, "")
