"""Lists, reads, writes and deletes the files of a replica (a backup) in a directory, over SFTP or in S3.

Litestream uploads the databases itself, but has no commands for these operations.
"""

from __future__ import annotations

import re
import shutil
import stat
import threading
from abc import ABC, abstractmethod
from base64 import b64decode
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from io import BytesIO
from pathlib import Path, PurePosixPath
from socket import SHUT_RDWR, create_connection, socket
from typing import IO, TYPE_CHECKING, Any, Final
from urllib.parse import parse_qsl, unquote, urlsplit

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.ports.errors import Unavailable

if TYPE_CHECKING:
    from paramiko import SFTPClient

_REPLICA_SILENCE_S: Final = 10.0  # a storage that is silent for so long counts as unreachable

_DISK_MARKER: Final = "veltrix-replica"
_BUCKET_AT_PROVIDER: Final = re.compile(
    r"(?P<bucket>.+?)\.(?P<endpoint>(?:s3\.)?(?:(?P<region>[^.]+)\.)?"
    r"(?:(?:amazonaws|backblazeb2|digitaloceanspaces|filebase)\.com|scw\.cloud))"
)
"""The host names that Litestream accepts in place of a bucket."""
_LOCAL_ENDPOINT: Final = re.compile(r"localhost|(127|10|192\.168|172\.(1[6-9]|2\d|3[01]))\.|.*\.local\b")
"""Litestream uses plain HTTP for these endpoints if they have no scheme."""


class Storage(ABC):
    """A destination. Paths are relative to `url`. Methods block, and raise `Unavailable`."""

    level_folder = "ltx/{}"  # where Litestream stores the files of a compaction level
    has_few_connections = False

    def __init__(self, url: str, login: dict[str, str | None] | None = None) -> None:
        """Set up the destination. The keys of `login` are names of Litestream settings."""
        self.url = url
        self._login = login or {}
        self._connection = ExitStack()
        self._client: Any = None
        self._lock = threading.Lock()

    def litestream_settings(self, path: str) -> dict[str, str | None]:
        base, separator, query = self.url.partition("?")
        return {"url": f"{base.rstrip('/')}/{path}{separator}{query}", **self._login}

    def read(self, path: str, offset: int = 0) -> bytes:
        content = BytesIO()
        self.download(path, content, offset)
        return content.getvalue()

    def close(self) -> None:
        """Close the connection. The next request opens another one."""
        self._client = None
        self._connection.close()

    def yield_connection(self) -> None:
        """Close our connection if the server allows only few, so that a Litestream command can connect."""
        if self.has_few_connections:
            with self._lock:
                self.close()

    @abstractmethod
    def prepare(self, folder: str, *, is_new: bool) -> None:
        """Create a folder that other users cannot read. `is_new` means that nothing was stored here yet."""

    @abstractmethod
    def names(self, folder: str) -> list[str]:
        """The files and folders directly in a folder, which may be missing."""

    @abstractmethod
    def download(self, path: str, target: IO[bytes], offset: int = 0) -> None: ...

    @abstractmethod
    def write(self, path: str, content: bytes) -> None:
        """Create a file in a prepared folder, completely or not at all."""

    @abstractmethod
    def remove(self, path: str) -> None:
        """Delete a file, or a folder with its content, if it exists."""


class DirectoryStorage(Storage):
    def litestream_settings(self, path: str) -> dict[str, str | None]:
        return {"path": f"{self.url}/{path}"}

    def prepare(self, folder: str, *, is_new: bool) -> None:
        """Create the folder, after checking the marker file that shows that the disk is mounted.

        An upload that is running when the disk is unmounted recreates directories, but not the marker.
        """
        with self._root() as root:
            if is_new or (root.is_dir() and not (root / folder).exists()):
                root.mkdir(0o700, parents=True, exist_ok=True)
                (root / _DISK_MARKER).touch()
            if not (root / _DISK_MARKER).exists():
                raise Unavailable(
                    f"the replica is not in {root}: mount its disk, or create an empty directory there"
                )
            (root / folder).mkdir(0o700, exist_ok=True)

    def names(self, folder: str) -> list[str]:
        with self._root() as root, suppress(FileNotFoundError):
            return [path.name for path in (root / folder).iterdir()]
        return []

    def download(self, path: str, target: IO[bytes], offset: int = 0) -> None:
        with self._root() as root, (root / path).open("rb") as file:
            file.seek(offset)
            shutil.copyfileobj(file, target)

    def write(self, path: str, content: bytes) -> None:
        with self._root() as root:
            (root / _DISK_MARKER).stat()  # fails below an empty mount point
            write_durably(root / path, content)

    def remove(self, path: str) -> None:
        with self._root() as root:
            if (root / path).is_dir():
                shutil.rmtree(root / path)
            (root / path).unlink(missing_ok=True)

    @contextmanager
    def _root(self) -> Iterator[Path]:
        """Yield the replica's directory, and translate `OSError` to `Unavailable`."""
        try:
            yield Path(self.url)
        except OSError as error:
            raise Unavailable(str(error)) from error


class SftpStorage(Storage):
    has_few_connections = True  # Hetzner allows ten connections, and a running server uses nine

    def prepare(self, folder: str, *, is_new: bool) -> None:
        with self._request(folder) as (client, path):
            for directory in map(str, (*reversed(PurePosixPath(path).parents), path)):
                with suppress(OSError):  # usually the directory exists; other errors recur in the upload
                    client.mkdir(directory, 0o700)

    def names(self, folder: str) -> list[str]:
        with self._request(folder) as (client, path), suppress(FileNotFoundError):
            return list(client.listdir(path))
        return []

    def download(self, path: str, target: IO[bytes], offset: int = 0) -> None:
        with self._request(path) as (client, source), client.open(source) as file:
            file.seek(offset)
            shutil.copyfileobj(file, target)

    def write(self, path: str, content: bytes) -> None:
        with self._request(path) as (client, target):
            client.putfo(BytesIO(content), f"{target}.tmp")
            with suppress(OSError):  # an earlier attempt may have succeeded, and SFTP renames replace nothing
                client.remove(target)
            client.rename(f"{target}.tmp", target)

    def remove(self, path: str) -> None:
        with self._request(path) as (client, target):
            try:
                is_folder = stat.S_ISDIR(client.lstat(target).st_mode)
            except FileNotFoundError:
                return
        if is_folder:
            for name in self.names(path):
                self.remove(f"{path}/{name}")
        with self._request(path) as (client, target):
            if is_folder:
                client.rmdir(target)
            else:
                client.remove(target)

    @contextmanager
    def _request(self, path: str) -> Iterator[tuple[SFTPClient, str]]:
        """Yield the client, locked for this thread, and the absolute path."""
        from paramiko import SFTPError, SSHException  # few installations need it

        url = urlsplit(self.url)
        with self._lock:
            try:
                self._client = self._client or self._connect()
                yield self._client, str(PurePosixPath(unquote(url.path), path))
            except (OSError, EOFError, ValueError, SFTPError, SSHException) as error:
                self.close()
                raise Unavailable(f"SFTP to {url.hostname} failed: {error!r}") from error

    def _connect(self) -> SFTPClient:
        from paramiko import PKey, SFTPClient, Transport

        url = urlsplit(self.url)
        key_file = self._login["key-path"]
        host_key = re.search(r"(\S+)\s+(AAAA\S+)", self._login["host-key"] or "")
        if host_key is None:
            raise Unavailable("host_key is not a public key; copy a line from ssh-keyscan")
        connection = create_connection((url.hostname, url.port or 22), _REPLICA_SILENCE_S)
        transport = self._connection.enter_context(closing(Transport(connection)))
        self._connection.callback(_disconnect, connection)
        transport.connect(
            PKey.from_type_string(host_key[1], b64decode(host_key[2])),
            unquote(url.username or ""),
            self._login["password"],
            PKey.from_path(key_file) if key_file else None,
        )
        channel = transport.open_session(timeout=_REPLICA_SILENCE_S)
        channel.settimeout(_REPLICA_SILENCE_S)
        channel.invoke_subsystem("sftp")
        return SFTPClient(channel)


def _disconnect(connection: socket) -> None:
    """End a connection at once. A closed socket stays connected while paramiko's thread reads from it."""
    with suppress(OSError):
        connection.shutdown(SHUT_RDWR)


class S3Storage(Storage):
    level_folder = "{:04x}"

    def prepare(self, folder: str, *, is_new: bool) -> None:
        """Do nothing, because S3 has no folders."""

    def names(self, folder: str) -> list[str]:
        with self._request(folder) as (client, bucket, key):
            listing = client.get_paginator("list_objects_v2")
            pages = listing.paginate(Bucket=bucket, Prefix=f"{key}/", Delimiter="/")
            keys = pages.search("[Contents[].Key, CommonPrefixes[].Prefix][]")
            return [PurePosixPath(child).name for child in keys if child and child != f"{key}/"]

    def download(self, path: str, target: IO[bytes], offset: int = 0) -> None:
        with self._request(path) as (client, bucket, key):
            response = client.get_object(Bucket=bucket, Key=key, Range=f"bytes={offset}-")
            shutil.copyfileobj(response["Body"], target)

    def write(self, path: str, content: bytes) -> None:
        with self._request(path) as (client, bucket, key):
            client.put_object(Bucket=bucket, Key=key, Body=content)

    def remove(self, path: str) -> None:
        """Delete objects one by one, because providers disagree about the checksum of a bulk deletion."""
        with self._request(path) as (client, bucket, key):
            pages = client.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=f"{key}/")
            for child in filter(None, [*pages.search("Contents[].Key"), key]):
                with suppress(client.exceptions.NoSuchKey):  # Google's answer for a missing object
                    client.delete_object(Bucket=bucket, Key=child)

    @contextmanager
    def _request(self, path: str) -> Iterator[tuple[Any, str, str]]:
        """Yield the client, the bucket and the object key for `path`."""
        from botocore.exceptions import BotoCoreError, ClientError  # few installations need it

        options = s3_options(self.url)
        try:
            with self._lock:
                client = self._client = self._client or self._connect(options)
            key = str(PurePosixPath(unquote(urlsplit(self.url).path), path)).lstrip("/")
            yield client, options["bucket"], key
        except (BotoCoreError, ClientError, ValueError) as error:
            raise Unavailable(f"S3: {error}") from error

    def _connect(self, options: dict[str, str]) -> Any:
        from botocore.config import Config
        from botocore.session import Session

        client = Session().create_client(
            "s3",
            options.get("region", "us-east-1"),
            endpoint_url=options.get("endpoint"),
            verify=False if options.get("skipVerify") == "true" else None,
            aws_access_key_id=self._login["access-key-id"],
            aws_secret_access_key=self._login["secret-access-key"],
            config=Config(
                connect_timeout=_REPLICA_SILENCE_S,
                read_timeout=_REPLICA_SILENCE_S,
                retries={"total_max_attempts": 2},
                request_checksum_calculation="when_required",
                response_checksum_validation="when_required",
                s3={"addressing_style": "virtual"} if options.get("forcePathStyle") == "false" else None,
            ),
        )
        return self._connection.enter_context(closing(client))


def s3_options(url: str) -> dict[str, str]:
    """The bucket and the query parameters of an `s3://` URL, as Litestream understands them."""
    parts = urlsplit(url)
    provider = _BUCKET_AT_PROVIDER.fullmatch(parts.netloc)
    host_options = provider.groupdict() if provider else {"bucket": parts.netloc}
    options = host_options | dict(parse_qsl(parts.query))
    endpoint = options.get("endpoint")
    if endpoint and "://" not in endpoint:
        scheme = "http" if _LOCAL_ENDPOINT.match(endpoint) else "https"
        options["endpoint"] = f"{scheme}://{endpoint}"
    return {name: value for name, value in options.items() if value}
