"""Seals fields so that no node can read them. docs/reference/sealed-format.md defines the bytes."""

import base64
import hashlib
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import TypeVar

from ._errors import CloakroomError, field_error
from ._reports import hide_from_django

try:
    from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
    from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
    from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key

    _SUITE = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)
except (ImportError, AttributeError) as error:
    raise ImportError('sealed fields need a library: run pip install "cryptography>=48"') from error

__all__ = ["Field", "Sealer"]

_FORMAT = 1
_MAX_READERS = 8
_ID_BYTES = 8
_OVERHEAD = 32 + 16  # the encapsulated key, and the tag
_BLOCK = 64
_MASK = "***"

_Key = TypeVar("_Key", X25519PublicKey, X25519PrivateKey)


@dataclass(frozen=True, repr=False)
class Field:
    """How one field is sealed."""

    readers: Iterable[str | bytes | X25519PublicKey] = ()
    """Up to 8 public keys, usually as the text of PEM files. Without any, the field can only be read."""
    label: str | None = None
    """Ties a value to its field. The default is the field's name."""


class Sealer:
    """For the client's option `sealed`.

    Args:
        fields: The sealed fields by name. A node's schema has no say in this.
        keys: Private keys, usually as the text of PEM files. Without any, the fields can only be written.
    """

    def __init__(self, fields: Mapping[str, Field], keys: Iterable[str | bytes | X25519PrivateKey] = ()) -> None:
        hide_from_django()
        if not fields:
            raise ValueError("fields must name the sealed fields")
        self._labels: dict[str, bytes] = {}
        self._readers: dict[str, list[X25519PublicKey]] = {}
        for name, field in fields.items():
            self._readers[name] = _load(field.readers, X25519PublicKey, f"a reader of {name}")
            self._labels[name] = label = _utf8(field.label or name) or b""
            if len(self._readers[name]) > _MAX_READERS:
                raise ValueError(f"{name} has more than {_MAX_READERS} readers")
            if not 1 <= len(label) <= 64 or 0 in label:
                raise ValueError(f"the label of {name} must have at most 64 bytes, and no zero byte")
        self._keys = {_key_id(key.public_key()): key for key in _load(keys, X25519PrivateKey, "a key")}

    def __contains__(self, field: object) -> bool:
        return field in self._labels

    def seal(self, field: str, value: object, context: str | None) -> str:
        """Seal one string, for a request of your own. The usual context is the pseudonym in lower case."""

        def fail(reason: str) -> CloakroomError:
            return field_error("cannot-seal", field, f"cannot be sealed: {reason}")

        if not (readers := self._readers.get(field)):
            raise fail("the configuration has no readers for it")
        if (plaintext := _utf8(value)) is None:
            raise fail("the value must be a string of valid Unicode")
        if not (info := self._info(field, context)):
            raise fail("it needs a context of 1 to 255 bytes; a login has no default")
        plaintext += b"\x80".ljust(_BLOCK - len(plaintext) % _BLOCK, b"\0")
        if len(plaintext) + _OVERHEAD > 0xFFFF:
            raise fail("the value is too large")
        sealed = bytes([_FORMAT, len(readers)])
        for reader in readers:
            try:
                message = _SUITE.encrypt(plaintext, reader, info)
            except ValueError:
                raise fail("a reader's public key is not usable") from None
            sealed += _key_id(reader) + len(message).to_bytes(2, "big") + message
        return base64.b64encode(sealed).decode()

    def open(self, field: str, value: object, context: str) -> str:
        """Open one value, such as one from a report. Raise CloakroomError with the code "cannot-open"."""
        try:
            return _MASK if value == _MASK else self._open(field, value, context)
        except _ClosedError as error:
            reason = str(error)
        # Out here, the error has no context whose frames hold a plaintext.
        raise field_error("cannot-open", field, f"cannot be opened: {reason}")

    def _open(self, field: str, value: object, context: str) -> str:
        if field not in self:
            raise _ClosedError("the configuration does not name it")
        if not (info := self._info(field, context)):
            raise _ClosedError("a context must have 1 to 255 bytes")
        messages = _parse(value)
        if not self._keys:
            raise _ClosedError("the configuration has no private key")
        ours = [(message, self._keys[id]) for id, message in messages if id in self._keys]
        if not ours:
            raise _ClosedError("it is sealed for other readers")
        for message, key in ours:
            with suppress(InvalidTag, ValueError):
                return _unpad(_SUITE.decrypt(message, key, info))
        raise _ClosedError(
            "it was altered, or sealed for another person, field or context; "
            "under a login or another domain's pseudonym, give the writer's context; "
            "a renamed field needs its old name as the label"
        )

    def _info(self, field: str, context: str | None) -> bytes | None:
        text = _utf8(context)
        return b"cloakroom/sealed/v1\0%b\0%b" % (self._labels[field], text) if text and len(text) <= 255 else None


class _ClosedError(Exception):
    """Says why a value cannot be opened."""


def _parse(value: object) -> list[tuple[bytes, bytes]]:
    """Check the whole structure, and return each reader's key id and message."""
    if not isinstance(value, str) or len(value) % 4 or not re.fullmatch("[A-Za-z0-9+/]+={0,2}", value):
        raise _ClosedError("it is not a sealed value")
    sealed = base64.b64decode(value)
    if sealed[0] != _FORMAT:
        raise _ClosedError("it has an unknown format")
    damaged = _ClosedError("it is truncated or damaged")
    if len(sealed) < 2 or not 1 <= sealed[1] <= _MAX_READERS:
        raise damaged
    messages: list[tuple[bytes, bytes]] = []
    at = 2
    for _ in range(sealed[1]):
        start = at + _ID_BYTES + 2
        length = int.from_bytes(sealed[start - 2 : start], "big")
        if length <= _OVERHEAD or (length - _OVERHEAD) % _BLOCK:
            raise damaged
        messages.append((sealed[at : at + _ID_BYTES], sealed[start : start + length]))
        at = start + length
    if at != len(sealed):
        raise damaged
    return messages


def _unpad(padded: bytes) -> str:
    marked = padded.rstrip(b"\0")
    if not marked.endswith(b"\x80") or len(padded) - len(marked) >= _BLOCK:
        raise _ClosedError("its padding is wrong")
    with suppress(UnicodeDecodeError):
        return marked[:-1].decode()
    raise _ClosedError("it is not UTF-8")


def _load(given: Iterable[object], kind: type[_Key], what: str) -> list[_Key]:
    """Return the keys. One text may hold several."""
    if isinstance(given, str | bytes):
        raise TypeError("expected a list of keys, not one")
    keys: list[_Key] = []
    for item in given:
        text = _utf8(item) or item
        found = map(_parse_pem, text.split(b"-----BEGIN")[1:] or [b""]) if isinstance(text, bytes) else [item]
        for key in found:
            if not isinstance(key, kind):
                raise ValueError(f"{what} must be an {kind.__name__} or its PEM text, not a path or another key")
            keys.append(key)
    return keys


def _parse_pem(block: bytes) -> object:
    with suppress(ValueError, TypeError, UnsupportedAlgorithm):  # an error may quote the key
        pem = b"-----BEGIN" + block
        return load_pem_public_key(pem) if block.startswith(b" PUBLIC") else load_pem_private_key(pem, None)
    return None


def _key_id(key: X25519PublicKey) -> bytes:
    return hashlib.sha256(key.public_bytes_raw()).digest()[:_ID_BYTES]


def _utf8(text: object) -> bytes | None:
    with suppress(UnicodeEncodeError):  # a lone surrogate; the error holds the text
        return text.encode() if isinstance(text, str) else None
    return None
