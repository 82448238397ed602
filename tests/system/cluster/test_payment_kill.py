"""A payment and its refund survive kill -9 of each process that has a part in them, at each step."""

from __future__ import annotations

import asyncio
import json
import signal

import httpx
import psutil
import pytest

from tests.payment_doubles import stripe
from tests.support.cluster.running import START_TIMEOUT_S, sound
from tests.support.e2e.buyers import BACK_MINOR, LOOKS, PAYS, REFUNDS, Buyer
from tests.support.e2e.running import EVENT

MOMENTS = [
    ("registration", PAYS, "before"),
    ("registration", PAYS, "after"),
    ("registration", LOOKS, "after"),
    ("registration", REFUNDS, "before"),
    ("registration", REFUNDS, "after"),
    ("processing", PAYS, "after"),
    ("processing", LOOKS, "after"),
    ("processing", REFUNDS, "after"),
]
"""Who dies, and when: the registration process that asks the provider, or the process that decides."""


class ClusterBuyer(Buyer):
    """Somebody who buys from a cluster in which processes die, and are started again."""

    def __init__(self, cluster, double, key) -> None:
        super().__init__(self, double, key)
        self.cluster = cluster
        self.settings = {"VELTRIX_PAYMENTS_STRIPE_URL": double.url}
        self.kind = ""

    async def start(self, *kinds) -> None:
        """Start processes of these kinds."""
        await self.cluster.start(*kinds, **self.settings)

    def alive(self, kind):
        """The processes of a kind that run, and have begun to."""
        return [
            each
            for each in self.cluster.processes
            if each.kind == kind and each.watch and each.process.returncode is None
        ]

    def public(self):
        """A client of a registration process that runs."""
        return httpx.AsyncClient(base_url=self.alive("registration")[0].watch, trust_env=False, timeout=40)

    def victim(self, asked) -> int:
        """The registration process that asked, or the processing process."""
        if self.kind == "processing":
            return self.alive("processing")[0].process.pid
        pids = [each.process.pid for each in self.alive("registration")]
        return next(pid for pid in pids if asked.port in _ports(pid))

    async def revive(self) -> None:
        """Nothing: another process goes on, and `supervise` replaces the dead one."""
        await asyncio.sleep(0.1)

    async def supervise(self) -> None:
        """Start another process for each that dies."""
        while True:
            await asyncio.sleep(0.1)
            for dead in [each for each in self.cluster.processes if each.process.returncode is not None]:
                assert (dead.kind, dead.process.returncode) == (self.kind, -signal.SIGKILL), dead.tail
                self.cluster.processes.remove(dead)
                await self.start(dead.kind)
                self.deaths += 1


def _ports(pid) -> set[int]:
    """The local ports of a process's connections."""
    return {each.laddr.port for each in psutil.Process(pid).net_connections("tcp")}


@pytest.mark.slow
@pytest.mark.timeout(1200)
async def test_a_payment_survives_kill_9_of_each_process(cluster) -> None:
    """Everybody has one ticket, paid once, and one refund, while other processes go on."""
    double = stripe.StripeDouble()
    code, out, err = await cluster.run(
        "key", "create", "--organizer", "acme", "--scope", "write", "--scope", "admin", "--json"
    )
    assert code == 0, err
    key = json.loads(out)["key"]
    buyer = ClusterBuyer(cluster, double, key)
    await buyer.start("registration", "registration", "processing", "ticker")
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": double.signing_secret}
    await buyer.ask("PUT", "/v1/payment-account", account)
    event = (await buyer.ask("POST", "/v1/events", EVENT | {"payment": {"online": {}}}))["id"]
    await buyer.ask("POST", f"/v1/events/{event}/open")
    supervising = asyncio.create_task(buyer.supervise())
    for number, (buyer.kind, request, step) in enumerate(MOMENTS, start=1):
        double.notices.clear()
        buyer.die_at(request, step, 0.0)
        payment = await buyer.buy(event, number)
        async with asyncio.timeout(START_TIMEOUT_S):
            while buyer.deaths < number:
                assert not supervising.done(), supervising.exception()
                await asyncio.sleep(0.1)
        ours = [
            page for page in double.payments.values() if page.sent["client_reference_id"] == payment["id"]
        ]
        assert [(page.state, page.refunded) for page in ours if page.state != "open"] == [
            ("complete", BACK_MINOR)
        ]
    listed = await buyer.ask("GET", f"/v1/events/{event}/registrations")
    assert [each["status"] for each in listed["items"]] == ["confirmed"] * len(MOMENTS)
    supervising.cancel()
    await sound(cluster, len(MOMENTS))
    double.close()
