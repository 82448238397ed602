"""Sets up the environment (stage) of a fault rehearsal: a load balancer and a fake payment provider."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from typing import Final

import httpx2

from veltrix.lab.cluster.local import STOP_S, ClusterError, LocalCluster
from veltrix.lab.cluster.plan import LOOPBACK, free_ports
from veltrix.lab.cluster.processes import stop_all
from veltrix.lab.load.client import ClientError
from veltrix.lab.rehearsal.commands import ORGANIZER, new_key
from veltrix.lab.rehearsal.provider import API_KEY, SIGNING_SECRET, Provider, running_provider
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.cluster_files.generator import TEMPLATES
from veltrix.ops.cluster_files.topology import Kind

PATIENCE_S: Final = 120.0
_BALANCER: Final = "load-balancer"


@dataclass(frozen=True, slots=True)
class Stage:
    """A cluster that is ready for rehearsals, with its load balancer's URL and an organizer's API key."""

    cluster: LocalCluster
    url: str
    api_key: str
    provider: Provider
    client: httpx2.AsyncClient

    def shop(self, patience_s: float = PATIENCE_S) -> Shop:
        return Shop(self.client, [self.url], self.api_key, patience_s)


@asynccontextmanager
async def set_up_stage(cluster: LocalCluster) -> AsyncIterator[Stage]:
    """Yield a `Stage`. The registration nodes are restarted to use it, and again on exit."""
    nodes = cluster.plan.nodes_of(Kind.REGISTRATION)
    async with AsyncExitStack() as stack:
        url = stack.enter_context(_load_balancer(cluster))
        client = await stack.enter_async_context(httpx2.AsyncClient(trust_env=False))
        provider = await stack.enter_async_context(
            running_provider(cluster.plan.gateway, client, f"{url}/payment-notices/stripe/{ORGANIZER}")
        )
        variables = {
            "VELTRIX_PAYMENTS_STRIPE_URL": provider.url,
            "VELTRIX_HTTP_PUBLIC_URL": url,
            "VELTRIX_HTTP_TRUSTED_PROXIES": f"{cluster.plan.gateway}/32",
        }
        key = await asyncio.to_thread(new_key, cluster)
        stage = Stage(replace(cluster, variables=variables), url, key, provider, client)
        stack.push_async_callback(asyncio.to_thread, cluster.restart, nodes)
        await asyncio.to_thread(stage.cluster.restart, nodes)
        try:
            await stage.shop().connect_stripe(API_KEY, SIGNING_SECRET)
        except ClientError as error:
            raise ClusterError(f"payments could not be set up: {error}") from error
        yield stage


@contextmanager
def _load_balancer(cluster: LocalCluster) -> Iterator[str]:
    """Run HAProxy with production's health checks and timeouts, and yield its URL."""
    address = f"{LOOPBACK}:{free_ports(1)[0]}"
    servers = [f"{node.name} {node.endpoint('http')}" for node in cluster.plan.nodes_of(Kind.REGISTRATION)]
    configuration = cluster.directory / "run" / "haproxy.cfg"
    configuration.write_text(
        TEMPLATES.get_template("balancer.cfg.j2").render(address=address, servers=servers), encoding="utf-8"
    )
    command = [str(cluster.tools.haproxy()), "-f", str(configuration)]
    process = cluster.registry.start(_BALANCER, command, cluster.directory)
    try:
        yield f"http://{address}"
    finally:
        stop_all([process], signal.SIGTERM, STOP_S)
        cluster.registry.forget(_BALANCER)
