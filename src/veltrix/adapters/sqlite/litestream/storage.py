"""Opens a replica's files directly, which Litestream has no command for."""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from socket import create_connection
from typing import IO, TYPE_CHECKING
from urllib.parse import unquote, urlsplit

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

if TYPE_CHECKING:
    from paramiko import SFTPClient

Settings = Mapping[str, str | None]
"""Litestream's settings for a destination."""
Opener = Callable[[str], IO[bytes]]


def scheme(replica: Settings) -> str:
    """`s3`, `sftp`, or empty for a directory."""
    return urlsplit(replica.get("url") or "").scheme


@contextmanager
def reading(replica: Settings) -> Iterator[Opener]:
    """For SFTP, or a directory, which may be a copy from an SFTP server. Raises `Unavailable`."""
    if directory := replica.get("path"):
        try:
            yield lambda path: Path(directory, path).open("rb")  # noqa: SIM115 - the caller closes it
        except OSError as error:
            raise Unavailable(str(error)) from error
    else:
        with sftp_client(replica) as client:
            yield client.open


@contextmanager
def sftp_client(replica: Settings) -> Iterator[SFTPClient]:
    """Paths are relative to the destination, which must exist. Raises `Unavailable`."""
    from paramiko import PKey, SFTPClient, SFTPError, SSHException, Transport  # few installations need it

    url, key_file = urlsplit(replica["url"] or ""), replica["key-path"]
    host_key = re.search(r"(\S+)\s+(AAAA\S+)", replica["host-key"] or "")
    if host_key is None:
        raise Unavailable("host_key is not a public key; copy a line from ssh-keyscan")
    try:
        with (
            create_connection((url.hostname, url.port or 22), limits.REPLICA_REQUEST_S) as connection,
            closing(Transport(connection)) as transport,
        ):
            transport.connect(
                PKey.from_type_string(host_key[1], b64decode(host_key[2])),
                unquote(url.username or ""),
                replica["password"],
                PKey.from_path(key_file) if key_file else None,
            )
            channel = transport.open_session(timeout=limits.REPLICA_REQUEST_S)
            channel.settimeout(limits.REPLICA_REQUEST_S)
            channel.invoke_subsystem("sftp")
            client = SFTPClient(channel)
            client.chdir(unquote(url.path))
            yield client
    except (OSError, EOFError, ValueError, SFTPError, SSHException) as error:
        raise Unavailable(f"SFTP to {url.hostname} failed: {error!r}") from error
