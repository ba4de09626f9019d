"""Times pages through the Python client and through redis-py. bench/clients.go describes the input and the output."""

import json
import os
import sys
import time
from typing import Any

import redis
from redis.utils import HIREDIS_AVAILABLE

from cloakroom import Cloakroom

if not HIREDIS_AVAILABLE:
    sys.exit("redis-py has no hiredis")
plain, cached = (
    Cloakroom(os.environ["NODE_URL"], os.environ["NODE_TOKEN"], purpose="display", cache=cache)
    for cache in (False, True)
)
host, port = os.environ["PEER_ADDRESS"].split(":")
peer: Any = redis.Redis(host, int(port), decode_responses=True)
for line in sys.stdin:
    order = json.loads(line)
    read: Any = {"node": plain.names, "cache": cached.names, "peer": peer.mget}[order["through"]]
    micros: list[float] = []
    names: list[str] = []
    for ids in order["pages"]:
        begun = time.perf_counter()
        answer = read(ids)
        micros.append(1e6 * (time.perf_counter() - begun))
        names.append("\n".join(answer if order["through"] == "peer" else answer.values()))
    stats = cached.cache_stats()
    print(json.dumps({"micros": micros, "names": names, "misses": stats and stats.misses}), flush=True)
