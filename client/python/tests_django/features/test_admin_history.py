"""The admin's history keeps no value, whatever a model's `__str__` reads."""

from functools import cached_property
from unittest import mock

from django.contrib import admin
from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.contenttypes.models import ContentType
from django.db import connection
from django.db.models import Count
from django.test import TestCase

from .helpers import customer, requests
from .models import Visit

LIST = "/admin/features/visit/"


def history() -> list[str]:
    return list(LogEntry.objects.order_by("pk").values_list("object_repr", flat=True))


def query_missing_table(*_: object, **__: object) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1 FROM missing")


class History(TestCase):
    def setUp(self) -> None:
        self.root = customer("root", is_staff=True, is_superuser=True)
        self.ada = customer("ada", "Voss", born="1990-01-02")
        self.visit = Visit.objects.create(customer=self.ada, reason="Repair")
        self.client.force_login(self.root)

    def post(self, page: str, reason: str, /, **inline: object) -> None:
        form = {"customer": self.ada.pk, "reason": reason, "later-TOTAL_FORMS": 1}
        form["later-INITIAL_FORMS"] = int("id" in inline)
        form |= {f"later-0-{name}": value for name, value in {"customer": self.ada.pk, **inline}.items()}
        self.assertEqual(self.client.post(f"{LIST}{page}/", form).status_code, 302)

    def test_a_plain_admin_and_its_inline_keep_labels(self) -> None:
        with mock.patch.object(Visit, "__str__", lambda row: f"{row.reason} for {row.customer.last_name}"):
            self.post("add", "Advice", reason="Call")
            first, later = Visit.objects.exclude(pk=self.visit.pk).order_by("pk")
            self.post(f"{first.pk}/change", "Sale", id=later.pk, reason="Mail")
            self.post(f"{first.pk}/change", "Sale", id=later.pk, reason="Mail", DELETE="on")
        self.assertEqual(history(), [f"{reason} for {self.ada}" for reason in ("Advice", "Sale", "Sale")])
        messages = [entry.get_change_message() for entry in LogEntry.objects.order_by("pk")]
        for message, reason in zip(messages, ("Call", "Mail", "Mail"), strict=True):
            self.assertIn(f"“{reason} for {self.ada}”", message)

    def test_deletions_keep_labels_and_pages_show_names(self) -> None:
        others = [Visit.objects.create(customer=self.ada, reason="Repair").pk for _ in range(2)]
        self.assertContains(self.client.get(LIST), "Repair for Voss")
        self.client.post(f"{LIST}{self.visit.pk}/delete/", {"post": "yes"})
        self.client.post(LIST, {"action": "delete_selected", "_selected_action": others, "post": "yes"})
        self.assertEqual(history(), [f"Repair for {self.ada}"] * 3)

    def test_an_annotated_number_stays_in_the_text(self) -> None:
        with mock.patch.object(Visit, "__str__", lambda row: f"{row.count} calls of {row.customer.last_name}"):
            LogEntry.objects.log_actions(self.root.pk, Visit.objects.annotate(count=Count("later")), CHANGE)
        self.assertEqual(history(), [f"0 calls of {self.ada}"])

    def test_an_entry_for_a_model_without_a_table_is_stored(self) -> None:
        kind = ContentType.objects.get_for_model(Visit)
        with mock.patch.object(ContentType, "get_object_for_this_type", query_missing_table):
            LogEntry.objects.create(
                user=self.root, content_type=kind, object_id="1", object_repr="Report", action_flag=CHANGE
            )
        self.assertEqual(history(), ["Report"])

    def test_every_way_to_a_value_is_covered(self) -> None:
        plain = f"Visit object ({self.visit.pk})"
        cached = cached_property(lambda row: row.customer.last_name)
        cached.__set_name__(Visit, "name")
        self.enterContext(mock.patch.object(Visit, "name", cached, create=True))
        for text, want in (
            (lambda row: row.name, str(self.ada)),
            (lambda row: row.customer.get_display_name(), str(self.ada)),
            (lambda row: f"Born in {row.customer.born.year}", plain),
            (lambda row: row.reason, "Repair"),
        ):
            with self.subTest(want), mock.patch.object(Visit, "__str__", text):
                visit = Visit.objects.get()
                shown = str(visit)
                with requests() as calls:
                    admin.site.get_model_admin(Visit).log_change(mock.Mock(user=self.root), visit, "Sent")
                self.assertEqual((history()[-1], calls, str(visit)), (want, [], shown))

    def test_an_entry_that_an_action_creates_keeps_a_label(self) -> None:
        for row, text in (self.visit, str(self.visit)), (self.ada, "Voss"), (Visit(pk=0), "Gone"):
            kind = ContentType.objects.get_for_model(row)
            self.root.logentry_set.create(content_type=kind, object_id=row.pk, object_repr=text, action_flag=CHANGE)
        self.assertEqual(history(), [f"Repair for {self.ada}", str(self.ada), "Gone"])
