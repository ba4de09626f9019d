import re

from django.contrib import admin
from django.contrib.admin.models import LogEntry
from django.core import mail
from django.test import TestCase

from cloakroom.django.admin import PersonAdmin
from cloakroom.django.forms import PersonChoiceField

from .helpers import customer, fresh, requests, usernames
from .models import Customer, Guest, Order, PersonContact

LIST = "/admin/features/customer/"


class Admin(TestCase):
    @classmethod
    def setUpTestData(cls):
        cls.root = customer("root", is_staff=True, is_superuser=True)
        cls.ada = customer("ada", "O'Brien", "Ada", phone="+493012345678", password="secret")
        cls.bob = customer("bob", "<b>Brien", "Bob", points=77)

    def setUp(self):
        self.client.force_login(self.root)

    def listed(self, **query):
        return usernames(self.client.get(LIST, query).context["cl"].result_list)

    def test_search_and_order(self):
        for term, want in (
            ("obrien ada", ["ada"]),
            ("brien", ["ada", "bob"]),
            ("030 1234", ["ada"]),
            ("BOB@example.org", ["bob"]),
            ("77", ["bob"]),
            ("nobody", []),
            (" ", ["ada", "bob", "root"]),
        ):
            self.assertEqual(self.listed(q=term), want, term)
        self.assertEqual(self.listed(o="-3"), ["bob", "ada", "root"])
        self.assertContains(self.client.get(LIST, {"q": "a"}), "was not searched")
        self.assertContains(self.client.get(LIST), "&lt;b&gt;Brien")

    def test_other_models_show_names(self):
        guests = [Guest.objects.create(last_name=name) for name in ("Noether", "Noethe")]
        for row in self.ada, self.bob:
            Order.objects.create(customer=row).guests.set(guests)
        with requests() as calls:
            self.assertContains(self.client.get("/admin/features/order/"), "O&#x27;Brien")
        self.assertEqual(len(calls), 2)  # the page's people, and the greeting
        self.assertEqual(self.client.get("/admin/features/order/?q=noeth").context["cl"].result_count, 2)
        self.assertContains(self.client.get("/admin/features/guest/"), ">Noether</a>")
        page = self.client.get("/admin/features/order/add/")
        self.assertContains(page, ">bob</option>")
        self.assertContains(page, ">Noether</option>")

    def test_a_model_without_str_shows_its_label(self):
        PersonContact.objects.create(username="TX-998877")
        row = PersonContact.objects.get()
        [column] = PersonAdmin(PersonContact, admin.AdminSite()).get_list_display(None)
        with requests() as calls:
            [(_, choice)] = PersonChoiceField(PersonContact.objects, empty_label=None).choices
            self.assertEqual([row.get_display_name(), column(row), choice], [str(row)] * 3)
        self.assertEqual(calls, [])

    def test_the_history_and_the_cookies_get_no_name(self):
        form = {"username": "grace", "password1": "x7!kq", "password2": "x7!kq", "usable_password": "true"}
        self.assertEqual(self.client.post(f"{LIST}add/", form).status_code, 302)
        grace = Customer.objects.get(username="grace")
        form = {"username": "grace", "last_name": "Hopper", "date_joined_0": "2020-01-01", "date_joined_1": "10:00"}
        self.assertEqual(self.client.post(f"{LIST}{grace.pk}/change/", form).status_code, 302)
        self.assertEqual(fresh(grace).last_name, "Hopper")
        self.client.post("/admin/features/order/add/", {"customer": grace.pk})
        chosen = {"action": "delete_selected", "_selected_action": [grace.pk, self.bob.pk], "post": "yes"}
        self.assertNotRegex(self.client.post(LIST, chosen, follow=True).content.decode(), "grace|Hopper")
        self.assertEqual(usernames(Customer.objects.order_by("pk")), ["root", "ada"])
        self.assertEqual(LogEntry.objects.count(), 5)
        self.assertNotRegex(str(list(LogEntry.objects.values())), "grace|Hopper|bob")

    def test_the_password_reset(self):
        self.client.logout()
        for address in "nobody@example.org", "ADA@example.org":
            self.client.post("/accounts/password_reset/", {"email": address})
        self.assertEqual([message.to for message in mail.outbox], [["ada@example.org"]])
        url = self.client.get(re.search(r"/accounts/reset/\S+", mail.outbox[0].body)[0]).url
        self.client.post(url, {"new_password1": "other", "new_password2": "other"})
        logins = [("ada", "secret"), ("", "other"), ("ada", "other")]
        self.assertEqual([self.client.login(username=u, password=p) for u, p in logins], [False, False, True])
