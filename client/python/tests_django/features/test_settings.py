from django.core.exceptions import ImproperlyConfigured
from django.test import TransactionTestCase, override_settings

from .helpers import OwnNode, customer
from .models import Customer


class Purpose(OwnNode, TransactionTestCase):
    def test_a_look_up_by_address_needs_a_purpose(self):
        ada = customer("ada")
        self.assertEqual(Customer.objects.get(email="ada@example.org"), ada)
        without = override_settings(CLOAKROOM={**self.options, "purpose": None})
        with without, self.assertRaisesRegex(ImproperlyConfigured, 'Add "purpose"'):
            Customer.objects.get(email="ada@example.org")
