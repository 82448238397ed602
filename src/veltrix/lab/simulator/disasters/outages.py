"""Simulates hours-long outages of processing, registration, the log, the ledger or the payment provider.

Only the first minutes are simulated in full, because even an idle cluster costs 3 s of CPU per simulated
hour. The loop then skips five minutes at a time, so that every retry still becomes due many times.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Container, Generator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final

from veltrix.domain.values import replace
from veltrix.lab.invariants.work import missing_backoff
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.disasters.business import DisasterWorkload, Request

OUTAGE_HOURS: Final = (1, 2, 6)
BACKED_OFF_S: Final = 300.0
"""The time into an outage after which retries are expected to have backed off."""
COUNTING_WINDOW_S: Final = 180.0
"""After `BACKED_OFF_S`, retries are counted for this long. No customer acts meanwhile."""
SKIPPED_S: Final = 300.0
RUN_BETWEEN_SKIPS_S: Final = 3.0
"""How long the cluster runs between two skips of `SKIPPED_S`."""
FOLLOW_UP_TRIES: Final = 20
_REPEATABLE_PATHS: Final = ("/dates/cancel", "/payments", "/other-dates", "/actions", "/exports")
"""Path suffixes of requests that must succeed again when repeated.

Bookings and pass visits are left out, because they may have expired or been cancelled since.
"""


@contextmanager
def _hosts_down(kind: str, cluster: Cluster, random: LightRandom) -> Generator[None]:
    hosts = [host for host in cluster.hosts.values() if host.kind == kind]
    for host in hosts:
        cluster.crash(host)
    yield
    for host in hosts:
        cluster.ensure_running(host)


@contextmanager
def _servers_down(
    name: str, colocated: tuple[str, ...], cluster: Cluster, random: LightRandom
) -> Generator[None]:
    """Stop a server or cut it off, sometimes with the `colocated` stores of the same database or broker."""
    names = [name, *(colocated if random.random() < 0.5 else ())]
    servers = [(cluster.engines.servers | cluster.shop.servers)[name] for name in names]
    is_network_cut = random.random() < 0.3
    for server in servers:
        if is_network_cut:
            cluster.network.cut(server.name, others=list(cluster.hosts))
        else:
            server.down()
    yield
    cluster.network.heal()
    for server in servers:
        server.recover()


OUTAGES: Final[dict[str, Callable[[Cluster, LightRandom], AbstractContextManager[None]]]] = {
    "processing_outage": partial(_hosts_down, "processing"),
    "registration_outage": partial(_hosts_down, "registration"),
    "log_outage": partial(_servers_down, "log", ("topics",)),
    "ledger_outage": partial(_servers_down, "ledger", ("documents", "notices", "vault")),
    "provider_outage": partial(_servers_down, "provider", ()),
}


class Outage:
    """A disaster in which one of `OUTAGES` begins at the virtual time `at_s`."""

    def __init__(self, name: str, cluster: Cluster, at_s: float) -> None:
        self._name = name
        self._cluster = cluster
        self._random = cluster.chance.dice("outage")  # a generator seeded by the run and this name
        self._skips = round(self._random.choice(OUTAGE_HOURS) * 3_600 / SKIPPED_S)
        first_skip_s = at_s + BACKED_OFF_S + COUNTING_WINDOW_S
        # Two seconds before the middle skip, while the cluster is running.
        midway_s = first_skip_s + self._skips // 2 * (SKIPPED_S + RUN_BETWEEN_SKIPS_S) - 2
        ends_s = first_skip_s + self._skips * (SKIPPED_S + RUN_BETWEEN_SKIPS_S)
        self.excused_payments: Container[str] = ()
        """The payments that the final check allows to differ from the accounts: none after an outage."""
        self.key_times_s = (at_s, at_s + 2, midway_s, ends_s + 1)
        """When customers act: as the outage begins, just after that, midway, and just after it ends."""

    async def strike(self, workload: DisasterWorkload) -> list[str]:
        """Run the outage, and report callers that retried without backing off."""
        cluster = self._cluster
        with OUTAGES[self._name](cluster, self._random):
            await asyncio.sleep(BACKED_OFF_S)
            # `attempts` counts how often each command or provider request was sent.
            # `calls` counts all requests from each host to each server.
            attempts_before, calls_before = Counter(cluster.network.attempts), Counter(cluster.network.calls)
            await asyncio.sleep(COUNTING_WINDOW_S)
            retries, calls = cluster.network.attempts - attempts_before, cluster.network.calls - calls_before
            for _ in range(self._skips):
                cluster.loop.skip(SKIPPED_S)
                await asyncio.sleep(RUN_BETWEEN_SKIPS_S)
        calls_by_description = {f"{host} called {server}": count for (host, server), count in calls.items()}
        return list(missing_backoff(retries, calls_by_description, COUNTING_WINDOW_S))

    async def follow_up(self, workload: DisasterWorkload) -> list[str]:
        """Repeat requests with their keys, and check that each gets a result and that successes persist."""
        violations = await asyncio.gather(
            *(
                self._repeat(workload, request)
                for request in workload.requests
                if request.status is None or request.path.endswith(_REPEATABLE_PATHS)
            )
        )
        return [violation for violation in violations if violation]

    def check(self, workload: DisasterWorkload) -> list[str]:
        """Report 404, 500 and key_reused responses, which valid requests must never get."""
        return [
            f"a valid request got {request.response_body['type']}: {request.path}"
            for request in workload.requests
            if request.status in (404, 500)
            or (request.accepted is False and request.response_body["type"].endswith(":key_reused"))
        ]

    async def _repeat(self, workload: DisasterWorkload, request: Request) -> str:
        original = replace(request)
        key = request.headers["idempotency-key"]
        random = self._cluster.chance.dice(key)
        await asyncio.sleep(10 * random.random())  # spread the repeats over ten seconds
        if not await workload.send(random, request, FOLLOW_UP_TRIES):
            return f"{key} gets no result although all is well: {request.path}"
        if original.accepted and not request.accepted:
            return f"{key} got {original.status}, and then {request.response_body['type']}: {request.path}"
        return ""
