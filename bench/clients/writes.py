"""Times writes through the Python client and psycopg. bench/client_writes.go describes the input and the output."""

import json
import os
import sys
import time
from collections.abc import Callable
from uuid import uuid4

import psycopg

from cloakroom import Cloakroom

client = Cloakroom(os.environ["NODE_URL"], os.environ["NODE_TOKEN"], purpose="display")
sources: dict[str, Callable[[str], str]] = {"node": lambda name: client.deposit({"display_name": name}).id}
if url := os.environ["POSTGRES_URL"]:
    if psycopg.pq.__impl__ == "python":
        sys.exit("psycopg lacks its C extension")
    postgres = psycopg.connect(url, autocommit=True)

    def insert(name: str) -> str:
        id = str(uuid4())
        postgres.execute("INSERT INTO plain VALUES (%s, %s)", [id, name], prepare=True)
        return id

    sources["column"] = insert
for line in sys.stdin:
    order = json.loads(line)
    write = sources[order["through"]]
    begun = time.perf_counter()
    ids = [write(name) for name in order["names"]]
    micros = 1e6 * (time.perf_counter() - begun)
    print(json.dumps({"micros": micros, "ids": ids}), flush=True)
