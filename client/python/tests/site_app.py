"""The site that test_app_servers.py runs. It calls while it loads, as a check of the connection would."""

import threading
from os import environ

from cloakroom import Cloakroom

client = Cloakroom(
    environ["SITE_NODE"], environ["CLOAKROOM_TOKEN"], ca_file=environ["CLOAKROOM_CACERT"], cache=True, read_timeout=60
)
client.resolve(["63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b"], ["display_name"])
threads_while_loading = [thread.name for thread in threading.enumerate() if thread.name.startswith("cloakroom")]


def application(env, respond):
    respond("200 OK", [])
    if not (id := env["QUERY_STRING"]):
        return [" ".join(threads_while_loading).encode()]
    return [f"{client.get(id, linearizable=True).fields['display_name']} {client.name(id, linearizable=True)}".encode()]
