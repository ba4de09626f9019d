"""Reads and writes until its input ends. TestReplacingEveryMachineFailsNoClientCall in internal/test/hosts runs it."""

import select
import sys

from fakes import until

from cloakroom import Cloakroom, CloakroomError

address, ca_file, token_file, count = sys.argv[1:]
idle, *clients = (Cloakroom(address, token_file=token_file, ca_file=ca_file) for _ in range(int(count) + 1))
cached = Cloakroom(address, token_file=token_file, ca_file=ca_file, cache=True)
ada = idle.deposit({"display_name": "Ada"})
cached.name(ada.id)  # starts the stream

rounds = 0
while not select.select([sys.stdin], [], [], 0.05)[0]:
    client = clients[rounds % len(clients)]
    rounds += 1
    try:
        person = client.deposit({"display_name": "Bo"})
        client.update(person.id, {"display_name": "Cy"})  # not safe to repeat
        assert client.name(person.id) == "Cy"
    except (CloakroomError, AssertionError) as error:
        print("failed:", repr(error))
    if rounds == len(clients):
        print("running")
assert idle.name(ada.id) == "Ada"
until(lambda: cached.name(ada.id) == "Ada" and cached.cache_stats().hits)
print(3 * rounds, "calls")
