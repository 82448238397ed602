"""The PostgreSQL node on which the watcher and the fence of early failover run (`watcher.py`, `fence.py`).

All addresses and credentials come from the configuration of the node's Patroni, the failover manager.
"""

from __future__ import annotations

import asyncio
import shlex
import ssl
from pathlib import Path
from typing import Any

import httpx2

from veltrix.adapters.etcd import EtcdClient, EtcdSettings
from veltrix.adapters.postgres import PostgresSettings
from veltrix.adapters.postgres.replication import Servers
from veltrix.app.failover.keys import PREFIX
from veltrix.ports.errors import Unavailable


class LocalNode:
    """This node's Patroni and server, and its connections to etcd and to all servers."""

    def __init__(self, patroni: dict[str, Any]) -> None:
        etcd, self._postgres = patroni["etcd3"], patroni["postgresql"]
        superuser = self._postgres["authentication"]["superuser"]
        ca_file, etcd_certificate, postgres_certificate = (
            path and Path(path) for path in (etcd.get("cacert"), etcd.get("cert"), superuser.get("sslcert"))
        )
        self.name: str = patroni["name"]
        self.url = f"postgres://{self._postgres['connect_address']}/postgres"
        self.silence_s: float = patroni["tags"]["early_failover_silence_s"]
        self.etcd = EtcdClient(
            EtcdSettings(
                tuple(etcd["hosts"]),
                PREFIX,
                etcd.get("username"),
                etcd.get("password"),
                ca_file=ca_file,
                certificate_file=etcd_certificate,
                key_file=etcd_certificate,
                is_login_optional=True,  # a restore promotes before it creates the users of a new etcd
            )
        )
        self.servers = Servers(
            PostgresSettings(
                hosts=(),
                user=superuser["username"],
                password=superuser["password"],
                tls=superuser.get("sslmode", "disable"),
                ca_file=ca_file,
                certificate_file=postgres_certificate,
                key_file=postgres_certificate,
            )
        )
        tls = ssl.create_default_context(cafile=ca_file)
        if etcd_certificate:
            tls.load_cert_chain(etcd_certificate)
        self._http = httpx2.AsyncClient(verify=tls, trust_env=False)

    async def is_in_failsafe_mode(self, api_url: str) -> bool:
        """Whether a primary without etcd has recently called this Patroni."""
        try:
            return "failsafe_mode_is_active" in (await self._http.get(api_url)).json()
        except httpx2.HTTPError as error:
            raise Unavailable(f"Patroni does not answer: {error!r}") from error

    async def does_fence_work(self) -> bool:
        """Run Patroni's hook, without asking for a promotion."""
        hook = await asyncio.create_subprocess_exec(*shlex.split(self._postgres["pre_promote"]), "check")
        return await hook.wait() == 0
