"""A site under uWSGI and gunicorn, which load it once and then fork. It calls real nodes."""

import os
import shutil
import signal
import socket
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from os import environ

from fakes import DEBIAN_PYTHON, Case, debian_has

SECURE, PLAIN = environ["CLOAKROOM_ADDR"].split(",")[1:]
UWSGI = "uwsgi_python3 --http-socket fd://{} --module site_app --master --processes 4 --need-app --disable-logging"
GUNICORN = DEBIAN_PYTHON + " -m gunicorn --bind fd://{} --workers 2 --preload --log-level warning site_app"


@contextmanager
def site(command, node):
    """Run the server, and yield a function that visits it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        env = {**environ, "SITE_NODE": node, "PYTHONPATH": environ["PYTHONPATH"] + ":" + os.path.dirname(__file__)}
        env["PATH"] = os.defpath  # uWSGI finds its standard library through the first python3
        fd, address = listener.fileno(), listener.getsockname()
        server = subprocess.Popen(command.format(fd).split(), env=env, pass_fds=[fd], start_new_session=True)

    def visit(query):
        with closing(HTTPConnection(*address, timeout=60)) as connection:
            connection.request("GET", "/?" + query)
            return connection.getresponse().read().decode()

    try:
        yield visit
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


class AppServers(Case):
    def check_everybody_gets_their_own_name(self, visit):
        client = self.connect(addresses=PLAIN, token=environ["CLOAKROOM_TOKEN"], retries=100)
        names = {client.deposit({"display_name": name}).id: f"{name} {name}" for name in ("Ada", "Bo", "Cy", "Di")}
        with ThreadPoolExecutor(8) as visitors:
            self.assertEqual(list(visitors.map(visit, [*names] * 10)), [*names.values()] * 10)

    @unittest.skipUnless(shutil.which("uwsgi_python3"), "needs Debian's uwsgi-plugin-python3")
    def test_uwsgi(self):
        for node, flags in (PLAIN, ""), (SECURE, " --threads 2"):
            with self.subTest(flags), site(UWSGI + flags, node) as visit:
                self.check_everybody_gets_their_own_name(visit)
                self.assertEqual(visit(""), "", "the master must fork without threads")

    @unittest.skipUnless(debian_has("gunicorn") and debian_has("gevent"), "needs Debian's gunicorn and python3-gevent")
    def test_gunicorn(self):
        for flags in " --threads 4", " --worker-class gevent":
            with self.subTest(flags), site(GUNICORN + flags, SECURE) as visit:
                self.check_everybody_gets_their_own_name(visit)
