"""The master key of a deployment. The keys for links, tickets and cursors are derived from it."""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

from veltrix.ports.errors import Mismatch, Unavailable

_KEY_BYTES: Final = 32


def read_master_key(path: Path) -> bytes:
    """Read the 32 bytes of a key file, which only its owner may read.

    Raises `Mismatch` when the file is missing, has another size or others may read it: another key would
    silently invalidate every link. Raises `Unavailable` when this user cannot read it.
    """
    try:
        if path.stat().st_mode & 0o077:
            raise Mismatch(f"{path} may be read by others than its owner; run: chmod 600 {path}")
        key = path.read_bytes()
    except FileNotFoundError:
        raise Mismatch(f"the master key {path} is missing; put it back from a backup") from None
    except PermissionError as error:
        raise Unavailable(
            f"{path} cannot be read by this user; run this as its owner, the user that Veltrix runs as"
        ) from error
    if len(key) != _KEY_BYTES:
        raise Mismatch(f"{path} has {len(key)} bytes instead of {_KEY_BYTES}; put it back from a backup")
    return key


def create_master_key(path: Path, key: bytes = b"") -> bytes:
    """Write this key, or a new one, completely or not at all.

    Returns the key that the file has, because another process may have created it at the same time.
    """
    key = key or os.urandom(_KEY_BYTES)
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with os.fdopen(os.open(temporary, os.O_CREAT | os.O_TRUNC | os.O_WRONLY, 0o600), "wb") as file:
            file.write(key)
            file.flush()
            os.fsync(file.fileno())
        _publish(temporary, path)
    except OSError as error:
        raise Unavailable(f"{path} cannot be written: {error.strerror}") from error
    finally:
        with suppress(OSError):
            temporary.unlink()
    return read_master_key(path)


def key_as_text(key: bytes) -> str:
    return key.hex("-", 4)


def parse_key(saved: bytes) -> bytes:
    """Read a copy of the key file, or the key as text. Raises `Mismatch`."""
    if len(saved) == _KEY_BYTES:
        return saved
    with suppress(ValueError):
        if len(key := bytes.fromhex(saved.decode("utf-8-sig").replace("-", ""))) == _KEY_BYTES:
            return key
    raise Mismatch("this is not a master key; give all eight groups that `veltrix vault save-key` showed")


def set_aside(path: Path) -> Path:
    """Rename a key that is not used, so that another can take its place; returns its new name."""
    names = (path.with_name(f"{path.name}.unused{number or ''}") for number in count())
    unused = next(name for name in names if not name.exists())
    return path.rename(unused)


def _publish(temporary: Path, path: Path) -> None:
    """Give the temporary file its final name durably, unless `path` already exists."""
    try:
        os.link(temporary, path)
    except FileExistsError:
        return
    except OSError:  # a file system without links
        if not path.exists():
            temporary.replace(path)
    descriptor = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def derive(master: bytes, purpose: str) -> bytes:
    """Derive the key for one purpose (BLAKE2b with key and personalization; RFC 7693)."""
    return hashlib.blake2b(
        purpose.encode(), key=master, digest_size=_KEY_BYTES, person=b"veltrix-derive"
    ).digest()
