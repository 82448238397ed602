"""Sets up the environment (stage) of a fault rehearsal: a load balancer and a fake payment provider."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from math import ceil
from pathlib import Path
from typing import Final

import httpx2

from veltrix.lab.cluster.local import BALANCER, VARIABLES_FILE, ClusterError, LocalCluster
from veltrix.lab.cluster.plan import LOOPBACK
from veltrix.lab.load.client import ClientError
from veltrix.lab.rehearsal.commands import ORGANIZER, new_key
from veltrix.lab.rehearsal.interruptions import StatusCallback, in_thread
from veltrix.lab.rehearsal.provider import API_KEY, SIGNING_SECRET, Provider, running_provider
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.setup.cluster_files.generator import TEMPLATES
from veltrix.ops.setup.cluster_files.topology import Kind

PATIENCE_S: Final = 120.0
_BROWSERS_PER_BALANCER: Final = 9_000
"""Each browser takes two of a load balancer's open files, of which a process may have only 20,000."""


@dataclass(frozen=True, slots=True)
class Stage:
    """A cluster that is ready for rehearsals, with its load balancer's URL and an organizer's API key."""

    cluster: LocalCluster
    url: str
    api_key: str
    provider: Provider
    client: httpx2.AsyncClient

    @property
    def pids(self) -> Sequence[int]:
        cluster = self.cluster
        servers = filter(None, map(cluster.postmaster, cluster.plan.nodes_of(Kind.POSTGRES)))
        return [process.pid for process in (*cluster.registry.find_all("*").values(), *servers)]

    @property
    def spool(self) -> Path:
        return self.cluster.directory / "spool"

    def shop(self, patience_s: float = PATIENCE_S) -> Shop:
        return Shop(self.client, [self.url], self.api_key, patience_s)


@asynccontextmanager
async def set_up_stage(
    cluster: LocalCluster, report_status: StatusCallback = lambda text: None, browsers: int = 1
) -> AsyncIterator[Stage]:
    """Yield a `Stage` for this many browsers at a time.

    If the cluster runs, its registration nodes are restarted to use the stage, and again on exit. Otherwise
    the cluster is started, and the caller must stop it.
    """
    nodes = cluster.plan.nodes_of(Kind.REGISTRATION)
    async with AsyncExitStack() as stack:
        stack.callback(cluster.end_rehearsal)
        cluster.create_test_hosts()  # the provider listens at the test hosts' gateway
        url = _start_load_balancers(cluster, ceil(browsers / _BROWSERS_PER_BALANCER))
        client = await stack.enter_async_context(httpx2.AsyncClient(trust_env=False))
        provider = await stack.enter_async_context(
            running_provider(cluster.plan.gateway, client, f"{url}/payment-notices/stripe/{ORGANIZER}")
        )
        variables = {
            "VELTRIX_PAYMENTS_STRIPE_URL": provider.url,
            "VELTRIX_HTTP_PUBLIC_URL": url,
            "VELTRIX_HTTP_TRUSTED_PROXIES": f"{cluster.plan.gateway}/32",
        }
        (cluster.directory / VARIABLES_FILE).write_text(json.dumps(variables), encoding="utf-8")
        staged = replace(cluster, variables=variables)
        if cluster.is_running:
            unstaged = replace(cluster, variables={})
            stack.push_async_callback(asyncio.to_thread, unstaged.restart, nodes)
            await in_thread(partial(staged.restart, nodes), report_status)
        else:
            await in_thread(staged.up, report_status)
        stage = Stage(staged, url, await asyncio.to_thread(new_key, cluster), provider, client)
        try:
            await stage.shop().connect_stripe(API_KEY, SIGNING_SECRET)
        except ClientError as error:
            raise ClusterError(f"payments could not be set up: {error}") from error
        yield stage


def _start_load_balancers(cluster: LocalCluster, count: int) -> str:
    """Start HAProxy with production's health checks and timeouts, and return its URL.

    All processes listen on one port, and Linux spreads the connections over them.
    """
    address = f"{LOOPBACK}:{cluster.plan.spare_ports(1)[0]}"
    servers = [f"{node.name} {node.endpoint('http')}" for node in cluster.plan.nodes_of(Kind.REGISTRATION)]
    configuration = cluster.directory / "run" / "haproxy.cfg"
    configuration.parent.mkdir(exist_ok=True)
    configuration.write_text(
        TEMPLATES.get_template("balancer.cfg.j2").render(address=address, servers=servers), encoding="utf-8"
    )
    command = [str(cluster.tools.haproxy()), "-f", str(configuration)]
    for number in range(count):
        cluster.registry.start(f"{BALANCER}-{number + 1}", command, cluster.directory)
    return f"http://{address}"
