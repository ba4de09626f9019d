"""Keeps this package's local variables out of Django's error reports. It costs nothing until there is one."""

import functools
import sys
from importlib import import_module
from types import FrameType
from typing import Any

_PACKAGE = __name__.partition(".")[0]
_LIBRARIES = {*sys.stdlib_module_names, "cryptography"}  # the package passes values to these


def hide_from_django() -> None:
    """Change Django's reports, if the program uses Django. A project can have the client without the app."""
    if "django" in sys.modules:
        _change_reporter()


@functools.cache
def _change_reporter() -> None:
    reporter = import_module("django.views.debug").ExceptionReporter
    original = reporter.get_traceback_frames

    @functools.wraps(original)
    def get_traceback_frames(self: Any) -> list[dict[str, Any]]:
        frames: list[dict[str, Any]] = original(self)
        for frame in frames:
            if frame["tb"] and _works_for_package(frame["tb"].tb_frame):
                frame["vars"] = []
        return frames

    reporter.get_traceback_frames = get_traceback_frames


def _works_for_package(frame: FrameType | None) -> bool:
    """Report whether the frame is the package's, or that of a library which the package has called."""
    while frame:
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if package not in _LIBRARIES:
            return package == _PACKAGE
        frame = frame.f_back
    return False
