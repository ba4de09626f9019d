"""The admin's pages under a token whose read budget is used up."""

import warnings
from unittest import mock

from django.db import connection
from django.test import TransactionTestCase

from cloakroom import CloakroomError

from .admin import CustomerAdmin
from .grants import Grants
from .helpers import customer, fresh
from .models import Customer, Order

LIST = "/admin/features/customer/"
MESSAGE = "budget in Cloakroom is used up"


class UsedUpBudget(Grants, TransactionTestCase):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.enterClassContext(warnings.catch_warnings())
        warnings.filterwarnings("ignore", "flush erases nobody")

    def setUp(self) -> None:
        super().setUp()
        self.bob = customer("bob", "Nagel", "Bob", points=77)
        self.order = Order.objects.create(customer=self.bob)
        self.client.force_login(self.ada)

    def use_up_budget_with(self, row: Customer) -> None:
        """Switch to a new token that may read only this person."""
        name = f"small-{row.pseudonym}"
        rights = "--all-fields --purpose shop --action deposit,update,read,resolve,search,erase,schema-read"
        self.operate(f"principals create {name} {rights} --budget 1/1h --out {name}")
        self.enterContext(self.grant(name))
        self.assertEqual(fresh(row).username, row.username)

    def test_each_page_that_reads_a_name_has_a_message(self) -> None:
        self.use_up_budget_with(self.ada)
        person = f"{LIST}{self.bob.pk}"
        for path in LIST, f"{LIST}?o=3", f"{LIST}?q=77", f"{person}/change/", f"{person}/password/":
            self.assertContains(self.client.get(path), MESSAGE, status_code=429, msg_prefix=path)
        self.assertContains(self.client.get("/admin/features/order/"), MESSAGE, status_code=429)
        self.assertContains(self.client.post(f"{person}/delete/", {"post": "yes"}), MESSAGE, status_code=429)
        self.assertEqual(Customer.objects.count(), 2)
        self.assertContains(self.client.get(f"{LIST}{self.ada.pk}/change/"), "Voss")

    def test_a_search_has_a_warning(self) -> None:
        self.use_up_budget_with(self.ada)
        for text in "Nagel", "Bob Nagel", "Nagel 77":
            self.assertRegex(self.client.get(LIST, {"q": text}).text, 'class="warning">[^<]*budget', text)

    def test_autocomplete_has_the_message_as_its_only_entry(self) -> None:
        self.use_up_budget_with(self.ada)
        query = {"app_label": "features", "model_name": "order", "field_name": "customer", "term": "Nagel"}
        [entry] = self.client.get("/admin/autocomplete/", query).json()["results"]
        self.assertIn(MESSAGE, entry["text"])
        self.assertTrue(entry["disabled"])

    def test_the_greeting_and_the_login_have_a_message(self) -> None:
        self.use_up_budget_with(self.bob)
        self.assertContains(self.client.get("/admin/"), MESSAGE, status_code=429)
        self.client.logout()
        page = self.client.post("/admin/login/", {"username": "ada", "password": "x"})
        self.assertContains(page, MESSAGE, status_code=429)

    def test_an_atomic_request_is_rolled_back(self) -> None:
        def delete_and_read(*_: object) -> None:
            Order.objects.all().delete()
            self.fail(fresh(self.bob).last_name)

        self.use_up_budget_with(self.ada)
        self.enterContext(mock.patch.dict(connection.settings_dict, ATOMIC_REQUESTS=True))
        with mock.patch.object(CustomerAdmin, "get_changelist_instance", delete_and_read):
            self.assertContains(self.client.get(LIST), MESSAGE, status_code=429)
        self.assertEqual(Order.objects.count(), 1)

    def test_another_error_is_still_raised(self) -> None:
        with self.grant("masked"), self.assertRaises(CloakroomError):
            self.client.get(LIST)
