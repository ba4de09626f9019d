"""Programs that fork, exit or patch the standard library. Each runs in an interpreter of its own."""

import subprocess
import sys
import textwrap
import threading
import unittest

from fakes import DEBIAN_PYTHON, ID, Case, answer, debian_has, everyone_is_ada, silent, until

MAKE = f"""
import os, sys
from cloakroom import AsyncCloakroom, CacheOptions, Cloakroom
ID, options = {ID!r}, dict(read_timeout=30, attempt_timeout=30)
client = Cloakroom(sys.argv[1], "secret", **options)
"""
CACHED = """
import time
client = Cloakroom(sys.argv[1], "secret", cache=CacheOptions(silence=600), **options)
while not client.cache_stats().hits:
    client.name(ID)
    time.sleep(0.01)
"""
PATCH = "from gevent import monkey; monkey.patch_all()"
FORKS = "from os import fork", "import ctypes; fork = ctypes.PyDLL(None).fork  # runs no hook, like uWSGI"


class Program(Case):
    def run_program(self, nodes, *parts, python=sys.executable):
        code = "\n".join(map(textwrap.dedent, parts))
        command = [python, "-W", "ignore", "-c", code, ",".join(node.url for node in nodes)]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=90)
        self.assertEqual((ended.returncode, ended.stderr), (0, ""))
        return ended.stdout.splitlines()

    def erasing_node(self):
        """Start a node where everybody is Ada until an erasure. It reports that to the first stream."""
        streams, erased = [], []

        def serve(handler):
            if handler.path == "/v1/events":
                handler.wfile.write(b'HTTP/1.1 200 -\r\n\r\nevent: alive\ndata: {"at_ms":0}\n\n')
                streams.append(handler.wfile)
            elif handler.command == "DELETE":
                erased.append(ID)
                streams[0].write(f'event: changes\ndata: {{"erased":["{ID}"]}}\n\n'.encode())
                answer(200, {"receipt": {}})(handler)
            elif erased:
                answer(200, {"subjects": {}, "missing": erased})(handler)
            else:
                everyone_is_ada(handler)

        return self.fake(serve)


class Forks(Program):
    def test_a_child_has_its_own_connection_and_leaves_the_parents_open(self):
        for fork in FORKS:
            node = self.fake(everyone_is_ada)
            program = """
                client.name(ID)
                client._session._cluster._nodes[0]._lock.acquire()  # as by another thread
                if not fork():
                    print(client.name(ID), flush=True)
                    client.close()
                    os._exit(0)
                os.wait()
                client._session._cluster._nodes[0]._lock.release()
                print(client.name(ID))
            """
            self.assertEqual(self.run_program([node], MAKE, fork, program), ["Ada", "Ada"])
            self.assertEqual([request.port == node.requests[0].port for request in node.requests], [True, False, True])

    def test_a_fork_waits_while_the_cache_connects(self):
        asked = threading.Event()

        def serve(handler):
            if handler.path == "/v1/events":
                asked.set()
                silent(handler)
            else:
                asked.wait(30)
                everyone_is_ada(handler)

        program = """
            import time
            client = Cloakroom(sys.argv[1], "secret", cache=CacheOptions(silence=600), **options)
            client.name(ID)
            begun = time.monotonic()
            if not os.fork():
                os._exit(0)
            print(time.monotonic() - begun > 1)
        """
        self.assertEqual(self.run_program([self.fake(serve)], MAKE, program), ["True"])

    def test_a_fork_waits_until_a_finished_thread_has_exited(self):
        program = """
            import ctypes, threading, time
            libc, key = ctypes.CDLL(None), ctypes.c_uint()
            libc.pthread_key_create(ctypes.byref(key), libc.usleep)  # like OpenSSL's destructor, but slow

            def token():
                libc.pthread_setspecific(key, ctypes.c_void_p(500_000))
                return "secret"

            Cloakroom(sys.argv[1], token, **options).name(ID)
            while threading.active_count() > 1:
                time.sleep(0.001)
            if not os.fork():
                os._exit(0)
            print(len(os.listdir("/proc/self/task")))
        """
        self.assertEqual(self.run_program([self.fake(everyone_is_ada)], MAKE, program), ["1"])

    def test_a_fork_waits_for_a_request_of_another_thread(self):
        program = """
            import threading, time
            sending = threading.Event()
            client = Cloakroom(sys.argv[1], lambda: sending.set() or "secret", **options)
            threading.Thread(target=client.erase, args=[ID], daemon=True).start()
            sending.wait()
            begun = time.monotonic()
            if not os.fork():
                os._exit(0)
            print(time.monotonic() - begun > 1)
        """
        self.assertEqual(self.run_program([self.fake(silent)], MAKE, program), ["True"])

    def test_a_child_does_not_serve_an_erased_person_and_the_parent_hears_of_it(self):
        for fork in FORKS:
            program = """
                if not fork():
                    Cloakroom(sys.argv[1], "secret").erase(ID)
                    print(client.name(ID), flush=True)
                    client.close()
                    os._exit(0)
                os.wait()
                while client.name(ID) == "Ada":
                    time.sleep(0.01)
            """
            self.assertEqual(self.run_program([self.erasing_node()], MAKE, CACHED, fork, program), ["Customer 63b6"])

    def test_a_client_that_was_closed_before_a_fork_stays_closed(self):
        program = """
            client = Cloakroom(sys.argv[1], "secret", on_error=lambda error: print(error.code))
            client.close()
            os.wait() if os.fork() else client.name(ID)
        """
        self.assertEqual(self.run_program([self.fake(everyone_is_ada)], MAKE, program), ["closed"])

    def test_asyncio_works_in_a_child_that_was_forked_while_a_batch_was_filled(self):
        program = """
            import asyncio, multiprocessing
            calls = AsyncCloakroom(client, threads=1)

            async def main():
                await calls.name(ID)
                pending = asyncio.create_task(calls.name(ID))
                await asyncio.sleep(0)
                child = multiprocessing.get_context("fork").Process(target=lambda: print(asyncio.run(calls.name(ID))))
                child.start()
                child.join()
                print(await pending)

            asyncio.run(main())
        """
        self.assertEqual(self.run_program([self.fake(everyone_is_ada)], MAKE, program), ["Ada", "Ada"])


class Exits(Program):
    def test_calls_work_at_exit(self):
        program = """
            import asyncio, atexit, threading

            def call():
                from cloakroom import AsyncCloakroom, Cloakroom
                client = Cloakroom(sys.argv[1], "secret", cache=True, on_error=id)
                print(client.name(ID), asyncio.run(AsyncCloakroom(client).name(ID)))

            atexit.register(call)
            threading.Thread(target=lambda: (threading.main_thread().join(), call())).start()
        """
        for start in MAKE, f"import sys; ID = {ID!r}":
            self.assertEqual(self.run_program([self.erasing_node()], start, program), ["Ada Ada"] * 2)

    def test_a_call_from_a_destructor_does_not_hang_the_exit(self):
        program = """
            class Last:
                def __del__(self):
                    print(client.name(ID))

            last = Last()
        """
        self.assertEqual(self.run_program([self.fake(everyone_is_ada)], MAKE, program), ["Ada"])

    def test_without_threads_a_call_still_leaves_a_silent_node(self):
        program = """
            import threading

            def refuse(_):
                raise RuntimeError("can't create new thread at interpreter shutdown")

            threading.Thread.start = refuse
            print(Cloakroom(sys.argv[1], "secret", read_timeout=8).name(ID))
        """
        nodes = self.fake(silent), self.fake(everyone_is_ada), self.fake(silent), self.fake(silent)
        self.assertEqual(self.run_program(nodes, MAKE, program), ["Ada"])
        self.assertEqual([len(node.requests) for node in nodes], [1, 1, 0, 0])


@unittest.skipUnless(debian_has("gevent"), "needs Debian's python3-gevent")
class Gevent(Program):
    def test_calls_run_side_by_side_whenever_gevent_patches(self):
        program = """
            import gevent
            print(*(call.get() for call in [gevent.spawn(client.name, ID) for _ in range(3)]))
        """
        for parts in (PATCH, MAKE), (MAKE, PATCH):
            node = self.fake()
            node.answers = [lambda handler, seen=node.requests: until(lambda: seen[2:]) and everyone_is_ada(handler)]
            self.assertEqual(self.run_program([node], *parts, program, python=DEBIAN_PYTHON), ["Ada Ada Ada"])

    def test_a_greenlet_in_the_child_does_not_take_the_parents_events(self):
        for fork in FORKS:
            program = """
                if not fork():
                    Cloakroom(sys.argv[1], "secret").erase(ID)
                    os._exit(0)
                monkey.get_original("os", "waitpid")(-1, 0)  # no greenlet of the parent runs meanwhile
                while client.name(ID) == "Ada":
                    time.sleep(0.01)
            """
            self.run_program([self.erasing_node()], PATCH, MAKE, CACHED, fork, program, python=DEBIAN_PYTHON)
