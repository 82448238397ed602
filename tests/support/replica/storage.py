"""Runs real S3 and SFTP servers (SeaweedFS) on loopback as replication targets."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import httpx
from cryptography.hazmat.primitives import serialization as keys
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from tests.support.engines import free_port, listens, running
from tests.support.programs import PATH, program

_ACCESS_KEY, _SECRET = "tickets", "only-$for-tests"
_SFTP_CONNECTIONS_MAX = 10
"""The limit of a Hetzner Storage Box."""


def replica_settings(url: object, **overrides: object) -> dict[str, str]:
    program("litestream")
    settings = {
        f"VELTRIX_REPLICA_{name.upper()}": str(value) for name, value in {"url": url, **overrides}.items()
    }
    return settings | {"PATH": PATH, "AWS_EC2_METADATA_DISABLED": "true", "NO_PROXY": "127.0.0.1"}


class S3:
    """SeaweedFS behind a TCP proxy, which can drop all connections to simulate an outage."""

    def __init__(self, server_port: int, sftp_port: int, sftp_settings: dict[str, str]) -> None:
        self.sftp_settings = sftp_settings
        self._server_port = server_port
        self._sftp_port = sftp_port
        self._sftp_clients: set[asyncio.StreamReader] = set()
        self.port = free_port()
        self.is_down = False
        self.requests = 0

    def settings(self, path: str) -> dict[str, str]:
        url = f"s3://replicas/{path}?endpoint=http://127.0.0.1:{self.port}&region=us-east-1"
        return replica_settings(url, access_key_id=_ACCESS_KEY, password=_SECRET)

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int = 0) -> None:
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port or self._server_port)
        await asyncio.gather(self._copy(reader, server_writer), self._copy(server_reader, writer))

    async def relay_sftp(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._sftp_clients = {
            client for client in self._sftp_clients if not (client.at_eof() or client.exception())
        }
        with closing(writer):
            if len(self._sftp_clients) < _SFTP_CONNECTIONS_MAX:
                self._sftp_clients.add(reader)
                await self.relay(reader, writer, self._sftp_port)
                self._sftp_clients.discard(reader)

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            while (chunk := await reader.read(1 << 20)) and not self.is_down:
                self.requests += chunk.count(b" HTTP/1.1\r\n")
                writer.write(chunk)
                await writer.drain()


@asynccontextmanager
async def running_s3_server(parent: Path) -> AsyncIterator[S3]:
    directory = parent / "s3"
    directory.mkdir()
    login = {"accessKey": _ACCESS_KEY, "secretKey": _SECRET}
    identity = {"name": "tickets", "credentials": [login], "actions": ["Read", "Write", "List"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    services = ("master", "volume", "filer", "s3")
    ports = {f"{service}.port{kind}": free_port() for service in services for kind in ("", ".grpc")}
    ports["sftp.port"] = free_port()
    sftp = _sftp_login(directory, sftp_proxy_port := free_port())
    command = [
        *(program("weed"), "-logtostderr", "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"),
        *(f"-dir={directory}", f"-s3.config={directory}/s3.json", "-s3.port.iceberg=0", "-master.peers=none"),
        *("-master.telemetry=false", "-volume.max=100", "-volume.minFreeSpace=0"),
        *("-sftp", f"-sftp.sshPrivateKey={directory}/host", f"-sftp.userStoreFile={directory}/users.json"),
        *(f"-{name}={port}" for name, port in ports.items()),
    ]
    with running(command, directory / "log") as server:
        server.wait_until(
            lambda: all(listens("127.0.0.1", ports[name]) for name in ("s3.port", "sftp.port")), "SeaweedFS"
        )
        async with httpx.AsyncClient(trust_env=False, timeout=60) as filer:
            first_file = f"http://127.0.0.1:{ports['filer.port']}/buckets/replicas/first"
            (await filer.put(first_file, content=b"creates the bucket")).raise_for_status()
        storage = S3(ports["s3.port"], ports["sftp.port"], sftp)
        with (
            closing(await asyncio.start_server(storage.relay, "127.0.0.1", storage.port)),
            closing(await asyncio.start_server(storage.relay_sftp, "127.0.0.1", sftp_proxy_port)),
        ):
            yield storage


def _sftp_login(directory: Path, port: int) -> dict[str, str]:
    """Create the server's key and its only user, and return the settings for them."""
    user = {"Username": "tickets", "Password": _SECRET, "HomeDir": "/", "Permissions": {"/": ["*"]}}
    (directory / "users.json").write_text(json.dumps([user]))
    url = f"sftp://tickets@127.0.0.1:{port}/buckets/replicas/sftp"  # the bucket already has volumes
    return replica_settings(url, password=_SECRET, host_key=_new_ssh_key(directory / "host"))


def _new_ssh_key(path: Path) -> str:
    key = Ed25519PrivateKey.generate()
    path.touch(0o600)
    path.write_bytes(key.private_bytes(keys.Encoding.PEM, keys.PrivateFormat.OpenSSH, keys.NoEncryption()))
    return key.public_key().public_bytes(keys.Encoding.OpenSSH, keys.PublicFormat.OpenSSH).decode()
