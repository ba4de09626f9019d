"""Renders 50 pages a second for 15 seconds, while TestClientsWhileAMachineVanishes cuts a machine off."""

import asyncio
import sys
import time
from os import environ

from cloakroom import AsyncCloakroom, Cloakroom


async def page(client, ids, number):
    await asyncio.sleep(0.02 * number)
    if number == 100:
        print("cut now", flush=True)
    begun = time.monotonic()
    names = await client.names(ids)
    return round(1000 * (time.monotonic() - begun)), set(names.values()) != {"Ada"}


async def main():
    client = AsyncCloakroom(
        Cloakroom(environ["CLOAKROOM_ADDR"], environ["CLOAKROOM_TOKEN"], ca_file=environ["CLOAKROOM_CACERT"])
    )
    ids = [(await client.deposit({"display_name": "Ada"})).id for _ in range(50)]
    times, unnamed = zip(*await asyncio.gather(*(page(client, ids, number) for number in range(750))), strict=True)
    print(f"{sum(unnamed)} without names, {sum(ms >= 300 for ms in times)} slow, longest {max(times)} ms")
    return any(unnamed)


sys.exit(asyncio.run(main()))
