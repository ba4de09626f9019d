"""The threads in which calls from asyncio wait."""

import concurrent.futures
import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from ._process import start_thread, threads_are_safe

_T = TypeVar("_T")


class Pool:
    """An executor that goes on working once the main thread has ended, when ThreadPoolExecutor refuses."""

    def __init__(self, threads: int) -> None:
        self._executor = None
        with suppress(RuntimeError):  # its module cannot be imported at exit
            self._executor = concurrent.futures.ThreadPoolExecutor(threads, "cloakroom")

    def submit(self, function: Callable[[], _T]) -> concurrent.futures.Future[_T]:
        future: concurrent.futures.Future[_T] = concurrent.futures.Future()
        once = threading.Lock()  # an executor that cannot start a thread raises, but keeps the work
        context = contextvars.copy_context()  # for the token function

        def run() -> None:
            if once.acquire(blocking=False) and future.set_running_or_notify_cancel():
                try:
                    future.set_result(context.run(function))
                except BaseException as error:
                    future.set_exception(error)

        with suppress(RuntimeError):
            if self._executor and threads_are_safe():
                self._executor.submit(run)
                return future
        if not start_thread("cloakroom", run):
            run()
        return future

    def close(self) -> None:
        if self._executor:
            self._executor.shutdown(wait=False)
