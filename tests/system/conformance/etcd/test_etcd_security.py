"""Tests the etcd client against a real etcd with mutual TLS and user authentication.

The tests exercise a connection by acquiring a grant (a distributed lock), whose term is a rising fencing
token.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.certificates import Authority
from tests.support.conformance.etcd_cluster import EtcdCluster, etcd_cluster
from tests.support.engines import unavailable
from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator, EtcdSettings
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.ports.errors import Mismatch, PortError, Unavailable


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("certificates")


@contextmanager
def behind_tls(engine_tools: Tools, certificates: Path, *flags: str) -> Iterator[EtcdCluster]:
    """Run a single etcd member that requires client certificates."""
    authority = Authority(certificates)
    certificate, key = authority.issue("etcd")
    client_auth = ["--client-cert-auth", f"--trusted-ca-file={authority.file}"]
    extra = [*client_auth, f"--cert-file={certificate}", f"--key-file={key}", *flags]
    try:
        with etcd_cluster(engine_tools, size=1, extra=extra) as cluster:
            client, client_key = authority.issue("client")
            cluster.ctl_extra = [f"--cacert={authority.file}", f"--cert={client}", f"--key={client_key}"]
            cluster.processes[0].wait_until(
                lambda: "etcd" in cluster.ctl("member", "list", check=False), "etcd behind TLS"
            )
            yield cluster
    except EngineMissing as missing:
        unavailable(missing)


@pytest.fixture(scope="module")
def tls_etcd(engine_tools: Tools, certificates: Path) -> Iterator[EtcdCluster]:
    """A member behind TLS with etcd's default tokens."""
    with behind_tls(engine_tools, certificates) as cluster:
        yield cluster


@pytest.fixture
def settings(tls_etcd: EtcdCluster, certificates: Path) -> EtcdSettings:
    return settings_for(tls_etcd, certificates)


def settings_for(cluster: EtcdCluster, certificates: Path) -> EtcdSettings:
    return EtcdSettings(
        cluster.endpoints,
        ca_file=certificates / "authority.pem",
        certificate_file=certificates / "client.pem",
        key_file=certificates / "client.key",
        call_timeout_s=HANG_TIMEOUT_S,  # a login computes a slow hash
    )


async def test_etcd_connects_only_with_valid_certificates_on_both_sides(
    settings: EtcdSettings, tmp_path: Path
):
    client = await EtcdClient.open(settings)
    coordinator = await EtcdCoordinator.open(client, group="processing")
    assert (await coordinator.acquire("partition/0")).owner == coordinator.member
    await coordinator.close()
    await client.close()
    unknown_ca = Authority(tmp_path, "stranger").file
    for invalid_settings in (
        EtcdSettings(settings.endpoints),
        replace(settings, certificate_file=None, key_file=None),
        replace(settings, ca_file=unknown_ca),
    ):
        with pytest.raises(Unavailable, match=r"etcd\.endpoints"):
            await EtcdClient.open(invalid_settings)
    with pytest.raises(Mismatch, match="cannot be read"):
        await EtcdClient.open(replace(settings, ca_file=tmp_path / "nothing.pem"))
    with pytest.raises(Mismatch, match="only one of"):
        await EtcdClient.open(replace(settings, key_file=None))


def enable_users(cluster: EtcdCluster) -> None:
    """Create users, and require a login from now on."""
    for command in (
        "user add root:r00t",
        "user grant-role root root",
        "role add veltrix",
        "role grant-permission veltrix readwrite --prefix=true /veltrix/",
        "user add veltrix:secret",
        "user grant-role veltrix veltrix",
        "user add nobody:secret",
        "auth enable",
    ):
        cluster.ctl(*command.split())
    cluster.ctl_extra = [*cluster.ctl_extra, "--user=root:r00t"]


async def test_login_requires_the_role_and_is_renewed_after_an_etcd_restart(
    tls_etcd: EtcdCluster, settings: EtcdSettings
):
    await asyncio.to_thread(enable_users, tls_etcd)
    with_login = replace(settings, username="veltrix", password="secret")
    assert "secret" not in repr(with_login)
    with pytest.raises(Mismatch, match=r"etcd\.username and etcd\.password"):
        await EtcdClient.open(replace(with_login, password="wrong"))
    with pytest.raises(Mismatch, match="role for the keys below"):
        await EtcdClient.open(replace(with_login, username="nobody"))
    with pytest.raises(PortError):
        await EtcdClient.open(settings)
    client = await EtcdClient.open(with_login)
    coordinator = await EtcdCoordinator.open(client, group="processing")
    grant = await coordinator.acquire("partition/0")
    tls_etcd.kill(0)
    tls_etcd.start(0)
    ticker = await asyncio.wait_for(coordinator.acquire("ticker"), HANG_TIMEOUT_S)
    assert ticker.term > grant.term
    assert not grant.lost.is_set()
    other = await EtcdCoordinator.open(client, group="processing")
    waiting = asyncio.create_task(other.acquire("ticker"))
    await coordinator.release(ticker)
    assert (await asyncio.wait_for(waiting, HANG_TIMEOUT_S)).term > ticker.term
    await other.close()
    await coordinator.close()
    await client.close()


async def test_a_change_of_users_does_not_lock_out_clients_with_jwt(engine_tools: Tools, tmp_path: Path):
    """With JWT tokens etcd refuses each login from before a change of its users. The client logs in again."""
    signing_key = tmp_path / "jwt.key"
    signing_key.write_text("a key for tests alone")
    tokens = f"--auth-token=jwt,priv-key={signing_key},sign-method=HS256,ttl=5m"
    with behind_tls(engine_tools, tmp_path, tokens) as cluster:
        await asyncio.to_thread(enable_users, cluster)
        with_login = replace(settings_for(cluster, tmp_path), username="veltrix", password="secret")
        client = await EtcdClient.open(with_login)
        try:
            for name in ("first", "second"):
                await asyncio.to_thread(cluster.ctl, "user", "add", f"{name}:secret")
                assert client.list("/veltrix/").entries == ()
        finally:
            await client.close()
