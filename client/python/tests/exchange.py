"""Seals or opens values for TestClientsExchangeSealedValues, which describes the arguments."""

import sys
from os import environ
from pathlib import Path

from cloakroom import Cloakroom
from cloakroom.sealed import Field, Sealer

verb, *args = sys.argv[1:]
sealed = Sealer({"diagnosis": Field([environ["READERS"]])}, [Path(environ["KEY_FILE"]).read_text()])
with Cloakroom(environ["CLOAKROOM_ADDR"], environ["CLOAKROOM_TOKEN"], sealed=sealed, read_timeout=60) as client:
    if verb == "seal":
        print(client.deposit({"diagnosis": args[0]}).id)
    else:
        print(*client.names(args, field="diagnosis").values(), sep="\n")
