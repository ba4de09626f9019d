"""A CA file that can be read only once."""

import os
import ssl
import subprocess
import sys
import tempfile
import threading
from http.server import ThreadingHTTPServer
from pathlib import Path
from unittest.mock import patch

from fakes import ID, Case, Handler, answer

from cloakroom import Cloakroom


class CAPipes(Case):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.pem = self.certificate("node")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "node.pem", self.folder / "node.key")
        with patch("socket.getfqdn"):
            server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.requests = []
        server.answers = [answer(200, {"id": ID, "version": "v1"})]
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"https://127.0.0.1:{server.server_port}"

    def certificate(self, name):
        command = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN={name} -addext subjectAltName=IP:127.0.0.1"
        command += f" -out {name}.pem -keyout {name}.key"
        subprocess.run(command.split(), cwd=self.folder, check=True, capture_output=True)
        return (self.folder / f"{name}.pem").read_bytes()

    def pipe(self, content):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        os.write(writer, content)
        os.close(writer)
        return f"/dev/fd/{reader}"

    def write_with(self, ca_file):
        return self.connect(addresses=self.url, ca_file=ca_file).update(ID, {}).version

    def test_a_pipe_serves_every_client_of_the_process(self):
        pipe = self.pipe("# Zürich\n".encode() + self.certificate("other") + self.pem)
        self.assertEqual([self.write_with(pipe), self.write_with(pipe)], ["v1", "v1"])

    def test_a_named_pipe_is_opened_once_and_may_give_another_ca_later(self):
        fifo = self.folder / "fifo"
        os.mkfifo(fifo)
        threading.Thread(target=fifo.write_bytes, args=(self.pem,), daemon=True).start()
        self.assertEqual(self.write_with(fifo), "v1")
        threading.Thread(target=fifo.write_bytes, args=(self.certificate("other"),), daemon=True).start()
        self.assertIn("CERTIFICATE_VERIFY_FAILED", str(self.failure(self.write_with, fifo)))

    def test_a_pipe_may_have_a_certificate_with_trust_settings(self):
        command = ["openssl", "x509", "-addtrust", "serverAuth"]
        trusted = subprocess.run(command, input=self.pem, check=True, capture_output=True).stdout
        self.assertEqual(self.write_with(self.pipe(trusted)), "v1")

    def test_standard_input_serves_a_forked_worker(self):
        program = f"""
import os, cloakroom
client = cloakroom.Cloakroom("{self.url}", "t", ca_file="/dev/stdin")
if os.fork():
    os.wait()
print(client.update("{ID}", {{}}).version)
"""
        done = subprocess.run([sys.executable, "-c", program], input=self.pem, capture_output=True, timeout=60)
        self.assertEqual(done.stdout, b"v1\nv1\n", done.stderr)

    def test_a_pipe_without_a_certificate_is_named(self):
        for content in b"", b"text":
            pipe = self.pipe(content)
            with self.assertRaisesRegex(ssl.SSLError, f"{pipe} has no usable PEM certificate"):
                Cloakroom(self.url, "t", ca_file=pipe)
