"""Supplies the current token."""

import math
import os
import re
import time
from collections.abc import Callable
from pathlib import Path

from ._errors import CloakroomError

_REREAD_FILE_AFTER = 1


class Token:
    """While the file or function fails, this supplies the last good token. Threads need no lock for it."""

    def __init__(self, token: str | Callable[[], str] | None, file: str | os.PathLike[str] | None) -> None:
        if token and file:
            raise ValueError("give token or token_file, not both")
        self._read: Callable[[], object] = token if callable(token) else lambda: token
        self._keep_for = 0 if callable(token) else math.inf
        self._read_at = -math.inf
        self._last = ""
        if file:
            path = Path(file).absolute()
            self._read = lambda: path.read_text("utf-8")
            self._keep_for = _REREAD_FILE_AFTER
        if not callable(token) and (fault := self._load()):
            raise ValueError(f"{'token_file' if file else 'token'} is not usable: {fault}")

    def get(self, refused: bool = False) -> str:
        """`refused` says that a node has just refused the token."""
        due = refused or time.monotonic() - self._read_at >= self._keep_for
        if due and (fault := self._load()) and not self._last:
            raise CloakroomError("no-token", f"the token function failed: {fault}")
        return self._last

    def at_hand(self) -> str | None:
        """Return the token, unless that needs the file or the function, which may block."""
        return self._last if time.monotonic() - self._read_at < self._keep_for else None

    def _load(self) -> str | None:
        """Return what is wrong, if anything. The message of a foreign error may quote the token."""
        try:
            text = self._read()
        except Exception as error:
            return type(error).__name__
        text = text.removeprefix("\ufeff").strip() if isinstance(text, str) else ""
        if not re.fullmatch("[!-~]+", text):
            return "expected one line of visible ASCII"
        self._last, self._read_at = text, time.monotonic()
        return None
