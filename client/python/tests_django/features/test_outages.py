"""Names in an outage. The rules themselves are tested with the client."""

from unittest import mock

from django.test import TransactionTestCase

from cloakroom._breaker import Breaker

from .helpers import OwnNode
from .models import Guest


class Outages(OwnNode, TransactionTestCase):
    async def test_a_display_name_in_an_event_loop_is_a_page(self) -> None:
        await Guest.objects.acreate(last_name="Noether")
        guest = await Guest.objects.aget()
        with (
            mock.patch.object(Breaker, "admit", side_effect=lambda is_page: "nothing" if is_page else "usual"),
            self.assertLogs("cloakroom", "WARNING"),
        ):
            self.assertEqual(guest.get_display_name(), str(guest))
