"""The certificates that a client trusts."""

import os
import ssl
import stat
import tempfile

_piped: dict[tuple[int, int], str] = {}  # by device and inode, because a pipe is empty for the process's next client


class Trust:
    """Keeps the text of the CA file, because a worker may lack the right to read it, and a pipe gives it only once."""

    def __init__(self, ca_file: str | os.PathLike[str] | None) -> None:
        self._pem = _read_pem(ca_file) if ca_file else None  # first, as its error has the path
        try:
            is_file = ca_file and os.path.isfile(ca_file)
            self._context = _new_context(cafile=ca_file) if is_file else _new_context(pem=self._pem)
        except ssl.SSLError as error:
            error.strerror = f"ca_file {ca_file} has no usable PEM certificate: {error.strerror}"
            raise
        self._class = ssl.SSLContext

    def context(self) -> ssl.SSLContext:
        if self._class is not ssl.SSLContext:  # gevent has patched it, and its sockets need its own context
            self._context = _new_context(pem=self._pem)
            self._class = ssl.SSLContext
        return self._context


def _read_pem(path: str | os.PathLike[str]) -> str:
    with open(path, "rb") as file:
        status = os.fstat(file.fileno())
        pem = file.read().decode("ascii", "ignore")
        if stat.S_ISREG(status.st_mode):
            file.seek(0)  # on macOS, all who open /dev/stdin share one position
            return pem
    pipe = status.st_dev, status.st_ino
    if pem:
        _piped[pipe] = pem
    return _piped.get(pipe, "")


def _new_context(cafile: str | os.PathLike[str] | None = None, pem: str | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # verifies the chain and the host name
    if cafile:
        context.load_verify_locations(cafile)
    elif pem is None:
        context.load_default_certs()
    elif not pem:
        raise ssl.SSLError(ssl.SSL_ERROR_SSL, "it is empty, as a pipe is after another process has read it")
    elif "BEGIN TRUSTED CERTIFICATE" in pem:  # OpenSSL reads this form only from a file
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(pem)
            file.flush()
            context.load_verify_locations(file.name)
    else:
        context.load_verify_locations(cadata=pem)
    return context
