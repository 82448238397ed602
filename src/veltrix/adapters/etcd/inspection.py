"""Collects data about etcd and its members, which the preflight checks evaluate."""

from __future__ import annotations

import asyncio
import ssl
import time
import uuid
from contextlib import suppress
from dataclasses import dataclass, replace
from email.utils import parsedate_to_datetime
from typing import Final

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.etcd.settings import EtcdSettings
from veltrix.adapters.etcd.transport import (
    AUTHENTICATE,
    STATUS,
    Endpoint,
    Metadata,
    StaleLogin,
    load_credentials,
)
from veltrix.ports.errors import Mismatch, PortError

_PROBE_LEASE_TTL_S: Final = 1
_DATE_HEADER_RESOLUTION_S: Final = 1.0  # a Date header counts whole seconds


@dataclass(frozen=True, slots=True)
class Member:
    """A member as the cluster knows it."""

    name: str
    client_urls: tuple[str, ...]
    peer_urls: tuple[str, ...]
    learner: bool


@dataclass(frozen=True, slots=True)
class Server:
    """The status of one endpoint. Only `address` and `error` are set if the endpoint did not respond."""

    address: str
    error: str = ""
    version: str = ""
    is_leader: bool = False
    """Whether this member is the leader of the etcd cluster."""
    alarms: tuple[str, ...] = ()
    """The errors and alarms that the member reports."""
    clock_ahead_s: float | None = None
    """The smallest possible offset from our clock: 0 if the clocks may agree, None if unknown."""
    refuses_status: bool = False
    """Whether the endpoint reports its version and alarms only to the role root."""


@dataclass(frozen=True, slots=True)
class Inspection:
    """The result of `inspect_etcd`."""

    servers: tuple[Server, ...]
    error: str = ""
    members: tuple[Member, ...] = ()
    min_lease_ttl_s: int | None = None
    """The TTL that etcd grants when it is asked for a one-second lease."""
    patroni: dict[str, bytes] | None = None
    """The keys of Patroni, PostgreSQL's failover manager. None if they could not be read."""


async def inspect_etcd(settings: EtcdSettings, *, patroni_prefix: str = "/service/") -> Inspection:
    """Inspect every endpoint and the cluster. An endpoint that does not answer is listed with the reason."""
    servers = await asyncio.gather(
        *(asyncio.to_thread(_inspect_endpoint, settings, address) for address in settings.endpoints)
    )
    try:
        client = await EtcdClient.open(settings)
    except PortError as error:
        return Inspection(tuple(servers), error=str(error))
    try:
        return await client.run(_inspect_cluster, client, tuple(servers), patroni_prefix)
    except PortError as error:
        return Inspection(tuple(servers), error=str(error))
    finally:
        await client.close()


async def owned_resources(settings: EtcdSettings) -> frozenset[str]:
    """Return the names of the partitions and locks that have an owner. Raises `PortError`."""
    client = await EtcdClient.open(settings)
    try:
        owners = KeyNames(client.prefix).owners
        listing = await client.run(client.list, owners)
    finally:
        await client.close()
    return frozenset(entry.key.removeprefix(owners) for entry in listing.entries)


def _inspect_cluster(client: EtcdClient, servers: tuple[Server, ...], patroni_prefix: str) -> Inspection:
    members = tuple(
        Member(member.name, tuple(member.clientURLs), tuple(member.peerURLs), member.isLearner)
        for member in client.members()
    )
    patroni_keys: dict[str, bytes] | None = None
    with suppress(PortError):  # Veltrix' user may have no right to read Patroni's keys
        patroni_keys = {entry.key: entry.value for entry in client.list(patroni_prefix).entries}
    lease = uuid.uuid4().int >> 66  # 62 bits, because a lease id is a signed 64-bit integer
    min_ttl_s = client.lease_grant(lease, _PROBE_LEASE_TTL_S)
    client.lease_revoke(lease)
    return Inspection(servers, "", members, min_ttl_s, patroni_keys)


def _inspect_endpoint(settings: EtcdSettings, address: str) -> Server:
    try:
        endpoint = Endpoint(address, load_credentials(settings))
    except PortError as error:
        return Server(address, error=str(error))
    try:
        status = _status(endpoint, settings)
    except PortError as error:
        return Server(address, error=str(error))
    finally:
        endpoint.close()
    if status is None:
        server = Server(address, refuses_status=True)
    else:
        is_leader = status.leader == status.header.member_id
        server = Server(address, "", status.version, is_leader, tuple(status.errors))
    return replace(server, clock_ahead_s=_clock_ahead_s(settings, address))


def _status(endpoint: Endpoint, settings: EtcdSettings) -> rpc.StatusResponse | None:
    """Return a member's status, or None if this user may not read it. etcd 3.6 and later require a login."""
    timeout_s = settings.call_timeout_s
    try:
        return endpoint.call(STATUS, rpc.StatusRequest(), timeout_s, (), repeatable=True)
    except StaleLogin:
        if settings.username is None:
            raise
    login = rpc.AuthenticateRequest(name=settings.username, password=settings.password or "")
    metadata: Metadata = (
        ("token", endpoint.call(AUTHENTICATE, login, timeout_s, (), repeatable=True).token),
    )
    try:
        return endpoint.call(STATUS, rpc.StatusRequest(), timeout_s, metadata, repeatable=True)
    except Mismatch:
        return None


def _clock_ahead_s(settings: EtcdSettings, address: str) -> float | None:
    """Return the smallest possible offset of the endpoint's clock, based on its HTTP Date header."""
    import httpx2  # takes long to import

    url = f"{'https' if settings.tls else 'http'}://{address}/version"
    tls = _tls(settings) if settings.tls else False
    try:
        with httpx2.Client(verify=tls, timeout=settings.call_timeout_s, trust_env=False) as client:
            sent_s = time.time()
            with client.stream("GET", url) as response:
                received_s = time.time()
        server_time_s = parsedate_to_datetime(response.headers.get("date", "")).timestamp()
    except (httpx2.HTTPError, httpx2.InvalidURL, ValueError, TypeError):
        return None
    # The server read its clock between `sent_s` and `received_s`, and rounded the time down.
    min_offset_s = server_time_s - received_s
    max_offset_s = server_time_s + _DATE_HEADER_RESOLUTION_S - sent_s
    if min_offset_s > 0:
        return min_offset_s
    return min(0.0, max_offset_s)


def _tls(settings: EtcdSettings) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=None if settings.ca_file is None else str(settings.ca_file))
    if settings.certificate_file is not None:
        context.load_cert_chain(settings.certificate_file, settings.key_file)
    return context
