from datetime import date
from unittest import mock

from django.core.exceptions import BadRequest, FieldError
from django.db import transaction
from django.db.models import Count, Exists, F, Max, OuterRef, Q, Subquery
from django.db.models.functions import Lower
from django.test import TestCase, TransactionTestCase
from django.utils import translation

from cloakroom import CloakroomError
from cloakroom.django import client

from .helpers import OwnNode, customer, flag, requests, usernames
from .models import Customer, Guest, Order

PEOPLE = [
    ("z", "Zander", "Eva"),
    ("oe", "Öberg", "Ida"),
    ("b", "O'Brien", "Zoe"),
    ("a", "O'Brien", "Al"),
    ("x", "", ""),
]


class Queries:
    def setUp(self):
        self.rows = {person[0]: customer(*person, points=i % 2) for i, person in enumerate(PEOPLE)}

    def test_order(self):
        for keys, want in (
            (["last_name", "first_name"], "a b oe z x"),
            (["-last_name", "-first_name"], "z oe b a x"),
            (["last_name", "-first_name"], "b a oe z x"),
            (["last_name", "pk"], "b a oe z x"),
            (["last_name", "-pk"], "a b oe z x"),
            (["-points", F("last_name").desc()], "oe a z b x"),
        ):
            rows, want = Customer.objects.order_by(*keys), want.split()
            for end in 1, 2, 3, 9, None:
                self.assertEqual(usernames(rows[:end]), want[:end], (keys, end))
            self.assertEqual(usernames(rows.exclude(pk=0).distinct()[1:3]), want[1:3], keys)

    def test_a_default_order_breaks_no_other_query(self):
        for name, host in ("Noether", "z"), ("Abel", "a"), ("Germain", "z"):
            Guest.objects.create(last_name=name, host=self.rows[host])
        self.assertEqual(Guest.objects.filter(host__points=0).update(host=self.rows["b"]), 2)
        first = Subquery(Guest.objects.filter(host=OuterRef("pk")).values("pk")[:1])
        for most in 5000, 1:
            with mock.patch("cloakroom.django._order._MAX_ARRANGED", most):
                host = Customer.objects.annotate(first=first).get(username="b")
            self.assertEqual(Guest.objects.get(pk=host.first).last_name, "Germain")

    def test_order_in_the_active_language(self):
        with translation.override("sv"):
            self.assertEqual(usernames(Customer.objects.order_by("last_name", "pk")[:4]), ["b", "a", "z", "oe"])
            self.assertEqual(Customer.objects.order_by("last_name").last().username, "oe")

    def test_order_across_relations_and_groups(self):
        for name in "z", "z", "oe", None:
            Order.objects.create(customer=self.rows.get(name))
        orders = Order.objects.order_by("customer__last_name")[:9]
        self.assertEqual([order.customer and order.customer.username for order in orders], ["oe", "z", "z", None])
        counted = Customer.objects.annotate(n=Count("order")).filter(n__gt=0).order_by("-last_name")
        self.assertEqual(list(counted.values_list("n", flat=True)), [2, 1])
        for name in "Noether", "Germain":
            Guest.objects.create(last_name=name)
        self.assertEqual([Guest.objects.first().last_name, Guest.objects.last().last_name], ["Germain", "Noether"])


class InTransaction(Queries, TestCase):
    def found(self, *args, **lookups):
        return " ".join(usernames(Customer.objects.filter(*args, **lookups).order_by("pk")))

    def test_filters(self):
        Customer.objects.create(born=date(1815, 12, 10), username="ada")
        Order.objects.create(customer=self.rows["b"])
        self.assertEqual(self.found(last_name__icontains="o'brien"), "b a")
        self.assertEqual(self.found(Q(email__iexact="Z@example.org") | Q(born=date(1815, 12, 10))), "z ada")
        self.assertEqual(self.found(Q(email="z@example.org") | Q(phone="z@example.org")), "z")
        self.assertEqual(self.found(username__in=["a", "nobody", None, "z"], points=1), "a")
        self.assertEqual(self.found(~Q(last_name="o'brien"), ~Q(born="1815-12-10")), "z oe x")
        self.assertEqual([self.found(username=""), self.found(username__isnull=True)], ["", ""])
        self.assertEqual(self.found(last_name__icontains="", order__isnull=False), "b")
        self.assertEqual(Order.objects.filter(customer__last_name__contains="brien").count(), 1)
        self.assertEqual(Order.objects.exclude(customer__last_name="Zander").count(), 1)
        Guest.objects.create(last_name="Noether", host=self.rows["z"])
        Guest.objects.create(last_name="")
        self.assertEqual(Guest.objects.exclude(last_name="Noether").count(), 1)
        self.assertEqual(self.found(~Q(guest__last_name="Noether")), "oe b a x ada")

    def test_empty_values_across_relations(self):
        for name in "z", "x", None:
            Order.objects.create(customer=self.rows.get(name))
        for lookup, value, count in (
            ("username__isnull", True, 1),
            ("last_name", "", 1),
            ("last_name__in", ["", "Zander"], 2),
            ("last_name__contains", "", 2),
            ("born", None, 3),
        ):
            condition = Q(**{f"customer__{lookup}": value})
            self.assertEqual(
                [Order.objects.filter(q).count() for q in (condition, ~condition)], [count, 3 - count], lookup
            )
        self.assertEqual(Customer.objects.annotate(n=Count("order")).filter(n=1).exclude(last_name="").count(), 1)
        self.assertEqual(Customer.objects.exclude(last_name="").update(points=5), 4)
        with requests() as calls:
            self.assertFalse(Customer.objects.filter(username="").exists())
        self.assertEqual(calls, [])

    def test_a_negation_refuses_people_who_are_hidden(self):
        hidden, rows = self.rows["z"], Customer.objects
        Order.objects.create(customer=hidden)
        flag(hidden, objections={"shop": True})
        for query in (
            rows.exclude(email__in=["z@example.org"]),
            rows.exclude(pk__in=rows.filter(username="z")),
            rows.filter(~Exists(rows.filter(pk=OuterRef("pk"), username="z"))),
            rows.filter(last_name=""),
            Order.objects.exclude(customer__username="z"),
        ):
            self.assertRaisesRegex(CloakroomError, rf"rows \[{hidden.pk}\]", list, query)
        self.assertEqual(rows.exclude(pk=hidden.pk).exclude(username="a").count(), 3)
        client().erase(hidden.pseudonym)
        self.assertEqual(rows.filter(last_name="").count(), 2)

    def test_a_transaction_sees_its_own_changes(self):
        self.rows["z"].last_name = "Abel"
        self.rows["z"].save()
        self.assertEqual([self.found(last_name="Abel"), self.found(last_name="Zander")], ["z", ""])
        self.assertEqual(Customer.objects.order_by("last_name").first().username, "z")

    def test_what_cannot_work_says_so(self):
        rows = Customer.objects.order_by("last_name")
        for query in (
            lambda: rows.values("last_name"),
            lambda: rows.annotate(lower=Lower("last_name")),
            lambda: rows.alias(lower=Lower("last_name")).filter(lower="zander"),
            lambda: rows.order_by(Lower("last_name")),
            lambda: rows.aggregate(Max("last_name")),
            lambda: rows.filter(last_name__gt="Z"),
            lambda: rows.exclude(born=""),
            lambda: rows.filter(born__year=1815),
            lambda: rows.filter(address__city="London"),
            lambda: rows.filter(last_name=F("first_name")),
            lambda: rows.filter(password=F("last_name")),
            lambda: rows.filter(last_name__in=Guest.objects.values("last_name")),
            lambda: rows.update(last_name="King"),
            lambda: rows.update(password=F("last_name")),
        ):
            with self.assertRaisesRegex(FieldError, "last_name|born|email|address"), transaction.atomic():
                list(query())

    def test_a_query_that_cannot_be_searched_is_a_bad_request(self):
        for typed in "w", "--":
            self.assertRaises(BadRequest, self.found, last_name__icontains=typed)
        with mock.patch("cloakroom.django._connection.MAX_PEOPLE", 1), self.assertRaisesRegex(CloakroomError, "narrow"):
            self.found(last_name="O'Brien")


class Committed(OwnNode, Queries, TransactionTestCase):
    """A list with many people of other tests would be arranged instead of paged, so these have their own node."""

    def test_a_list_of_any_length_is_paged(self):
        with mock.patch("cloakroom.django._order._MAX_ARRANGED", 1), requests() as calls:
            self.assertEqual(usernames(Customer.objects.filter(points=0).order_by("last_name")), ["b", "z", "x"])
        self.assertNotIn("/v1/arrange", [call.path for call in calls])
