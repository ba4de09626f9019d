"""Starts a throw-away node for an application's tests."""

import os
import re
import subprocess
import tempfile
import threading
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ._client import Cloakroom

if TYPE_CHECKING:
    from .sealed import Sealer

__all__ = ["Node", "start_node"]

_START_TIMEOUT = 60


class Node:
    """A running node. As a context manager, it stops at the end of the block."""

    def __init__(
        self, process: "subprocess.Popen[bytes]", address: str, token: str, sealed: "Sealer | None" = None
    ) -> None:
        self._process = process
        self.address = address
        self.token = token
        """May do everything, unless the node is `safe`."""
        self.client = Cloakroom(address, token, sealed=sealed)
        """A client with the default options."""

    def reset(self) -> None:
        """Empty the node, as if it had just started. The address, the token and all clients stay valid."""
        assert self._process.stdin and self._process.stdout
        self._process.stdin.write(b"reset\n")
        self._process.stdin.flush()
        with _limit(self._process):
            if b"reset done\n" not in self._process.stdout:
                raise RuntimeError("the node ended during the reset, or its program is too old for one")

    def stop(self) -> None:
        """End the node, and with it all its data."""
        self.client.close()
        _end(self._process)

    def __enter__(self) -> "Node":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def start_node(
    *,
    schema: str | os.PathLike[str] | None = None,
    budget: str | Iterable[str] = (),
    program: str | os.PathLike[str] | None = None,
    sealed: "Sealer | None" = None,
    safe: bool = False,
) -> Node:
    """Start a real, empty node on a free port. It ends with this process at the latest.

    Args:
        schema: The path of a schema file. The default is the fields of `cloakroom dev`.
        budget: Budgets for the token, such as "100/1m".
        program: The path of the program. The default is the variable CLOAKROOM_PROGRAM, or `cloakroom` on PATH.
        sealed: The option `sealed` of the node's client.
        safe: Give the token the grant and the budgets of the app.token of `cloakroom up`. It then cannot erase at once.
    """
    program = os.fspath(program or os.environ.get("CLOAKROOM_PROGRAM") or "cloakroom")
    # The system closes the node's standard input when this process ends, however it ends.
    args = [program, "dev", "--listen=127.0.0.1:0", "--watch-stdin"]
    args += [f"--schema={os.fspath(schema)}"] if schema else []
    args += ["--safe"] if safe else []
    args += [f"--budget={one}" for one in ([budget] if isinstance(budget, str) else budget)]
    # The settings for a real cluster must not reach the node.
    env = {name: value for name, value in os.environ.items() if not name.startswith("CLOAKROOM_")}
    with tempfile.TemporaryFile() as log:
        try:
            process = subprocess.Popen(args, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        except OSError as error:
            advice = "put cloakroom on PATH, or set CLOAKROOM_PROGRAM"
            raise RuntimeError(f'cannot run "{program}" ({error.strerror}): {advice}') from None
        if ready := re.fullmatch(r"ready (\S+)\ntoken (\S+)\n", _first_lines(process)):
            return Node(process, ready[1], ready[2], sealed)
        _end(process)
        log.seek(0)
        raise RuntimeError(f'"{program} dev" ended before it was ready: {log.read().decode(errors="replace").strip()}')


def _first_lines(process: "subprocess.Popen[bytes]") -> str:
    assert process.stdout
    with _limit(process):
        return (process.stdout.readline() + process.stdout.readline()).decode(errors="replace")


@contextmanager
def _limit(process: "subprocess.Popen[bytes]") -> Generator[None]:
    """Kill the process if the block takes too long."""
    timer = threading.Timer(_START_TIMEOUT, process.kill)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _end(process: "subprocess.Popen[bytes]") -> None:
    with process:  # closes the pipes, and waits
        process.terminate()
