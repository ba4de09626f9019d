"""The Python program of startPagers in image_failover_test.go."""

import sys
import time

from cloakroom import Cloakroom

address, ca_file, token_file, person = sys.argv[1:]
clients = [Cloakroom(address, token_file=token_file, ca_file=ca_file) for _ in range(12)]


def page(client):
    begun = time.monotonic()
    assert client.name(person) == "Ada Lovelace"
    return round(1000 * (time.monotonic() - begun))


max(map(page, clients))
print("running")
sys.stdin.read()
print("slowest", max(map(page, clients)), "ms")
