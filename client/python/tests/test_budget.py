import asyncio

from fakes import Case

from cloakroom import AsyncCloakroom, label
from cloakroom.testing import start_node


class PartialBudget(Case):
    def test_over_the_budget_the_people_who_count_keep_their_names(self):
        node = start_node(budget="2/1h")
        self.addCleanup(node.stop)
        errors = []
        client = self.connect(addresses=node.address, token=node.token, partial_budget=True, on_error=errors.append)
        ada, bo, cy, di = (client.deposit({"display_name": name}).id for name in ("Ada", "Bo", "Cy", "Di"))
        self.assertEqual(client.resolve([ada], ["display_name"]).over_budget, [])

        async def page():  # the first new person fits, and the others do not
            shared = AsyncCloakroom(client)
            return await asyncio.gather(shared.name(bo), shared.names([ada, cy, di]))

        small, large = asyncio.run(page())
        self.assertEqual([*large.values(), small], ["Ada", label(cy), label(di), "Bo"])
        self.assertEqual([error.code for error in errors], ["budget"])

        result = client.resolve([ada, cy.upper()], ["display_name"])
        self.assertEqual(repr(result), "<Resolved: 1 subjects, 0 missing, 0 unavailable, 0 invalid, 1 over_budget>")
        self.assertEqual(result.over_budget, [cy.upper()])
        self.assertGreater(result.retry_after, 0)
        self.assertEqual(self.failure(client.resolve, [ada, cy], ["email"], partial_budget=False).code, "budget")
        default = self.connect(addresses=node.address, token=node.token, on_error=errors.append)
        self.assertEqual(default.names([ada, cy]), {ada: "Ada", cy: label(cy)})
        self.assertEqual(self.failure(default.resolve, [ada, cy], ["email"]).code, "budget")
