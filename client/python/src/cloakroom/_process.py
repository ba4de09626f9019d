"""Forks and threads, as servers really have them.

gevent and eventlet may patch the standard library after this package is imported. So the package looks up
classes such as `threading.Thread` when it needs them, and never imports them by name.
"""

import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Generator
from contextlib import contextmanager, nullcontext
from typing import Any, Generic, TypeVar

_T = TypeVar("_T")


class PerProcess(Generic[_T]):
    """A value that each process makes for itself, when it first needs it.

    It compares process ids, because uWSGI forks in C and runs no at-fork hook. It takes no lock, because a
    thread of the parent may have held that during the fork. So `make` may run twice, and must start nothing.
    """

    def __init__(self, make: Callable[[], _T]) -> None:
        self._make = make
        self._values: dict[int, _T] = {}
        _instances.add(self)

    def get(self) -> _T:
        pid = os.getpid()
        if pid not in self._values:
            # An inherited value stays. The program may have closed its sockets and reused their numbers.
            self._values.setdefault(pid, self._make())
        return self._values[pid]

    def forget(self) -> None:
        self._values = {}


_instances: weakref.WeakSet[PerProcess[Any]] = weakref.WeakSet()


class ForkLock:
    """A fork waits, for at most two seconds, while a thread holds this lock.

    OpenSSL takes locks of the whole process while it sets up a connection. A child that inherits one hangs.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.pid = os.getpid()
        _fork_locks[id(self)] = self


_fork_locks: weakref.WeakValueDictionary[int, ForkLock] = weakref.WeakValueDictionary()
_held: dict[int, list[ForkLock]] = {}  # by the thread that forks


class _Exits:
    """The threads that have finished their work. A fork waits until Linux no longer lists them.

    OpenSSL takes a lock of the whole process when a thread exits, after Python has let go of that thread.
    """

    def __init__(self) -> None:
        self._no_fork = ForkLock()
        self._ids: list[int] = []

    def add_this_thread(self) -> None:
        with self._no_fork.lock:
            if len(self._ids) >= 64:
                self._ids = [*filter(_thread_exists, self._ids)]
            self._ids.append(threading.get_native_id())

    def wait(self, deadline: float) -> None:
        while any(map(_thread_exists, self._ids)) and time.monotonic() < deadline:
            time.sleep(0.001)


_exits = PerProcess(_Exits)


def _thread_exists(native_id: int) -> bool:
    return os.path.exists(f"/proc/self/task/{native_id}")


def _before_fork() -> None:
    deadline = time.monotonic() + 2
    held = _held[threading.get_ident()] = []
    for ref in _fork_locks.valuerefs():  # a copy, because other threads may add one
        one = ref()
        if one and one.pid == os.getpid() and one.lock.acquire(timeout=max(deadline - time.monotonic(), 0)):
            held.append(one)
    _exits.get().wait(deadline)


def _release_fork_locks() -> None:
    for one in _held.pop(threading.get_ident(), ()):
        one.lock.release()


def _after_fork() -> None:
    """Let go of the parent's values early. This also covers a child with its parent's id, in a new namespace."""
    _release_fork_locks()
    for instance in _instances:
        instance.forget()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_release_fork_locks, after_in_child=_after_fork)


_background = threading.local()  # `no_fork` is the ForkLock of a thread that releases it while it waits


def is_in_background() -> bool:
    """Report whether this thread must wait for the network only inside `forks_allowed`."""
    return hasattr(_background, "no_fork")


@contextmanager
def forks_allowed() -> Generator[None, None, None]:
    """Mark a wait outside OpenSSL and the resolver, during which a thread in the background delays no fork."""
    if not is_in_background():
        yield
        return
    _background.no_fork.lock.release()
    try:
        yield
    finally:
        _background.no_fork.lock.acquire()


def start_thread(name: str, run: Callable[[], object], fork_waits: bool = False, in_background: bool = False) -> bool:
    """Start a thread that does not keep the process alive. Return False if there can be none now.

    With `fork_waits`, the thread holds a ForkLock while it runs. With `in_background` too, `forks_allowed` releases it.
    """
    if not threads_are_safe():
        return False
    exits, starter = _exits.get(), threading.get_native_id()

    def run_and_exit() -> None:
        if threading.get_native_id() == starter:  # a greenlet, which is never inside OpenSSL while another forks
            run()
            return
        no_fork = ForkLock()
        if in_background:
            _background.no_fork = no_fork
        try:
            with no_fork.lock if fork_waits else nullcontext():
                run()
        finally:
            exits.add_this_thread()

    try:
        threading.Thread(target=run_and_exit, name=name, daemon=True).start()
    except RuntimeError:  # from Python 3.12 on at exit, or at the limit of threads
        return False
    return True


def threads_are_safe() -> bool:
    """A thread never runs once the interpreter is finalizing. One in uWSGI's master could hang a new worker,
    by holding the interpreter's lock during the fork.
    """
    uwsgi: Any = sys.modules.get("uwsgi")
    in_master = hasattr(uwsgi, "worker_id") and uwsgi.worker_id() == 0 and uwsgi.mule_id() == 0
    return not in_master and not sys.is_finalizing()
