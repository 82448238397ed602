"""Tests that a payment and its refund survive kill -9 of a cluster's processes at each step.

A process is killed just before or after the fake Stripe (`double`) handles a chosen request. The base class
`Buyer` performs the purchase and the refund, retrying until they succeed.
"""

from __future__ import annotations

import asyncio
import json
import signal

import httpx
import psutil
import pytest

from tests.payment_doubles import stripe
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import assert_audit_passes
from tests.support.e2e.buyers import CREATE_REFUND, CREATE_SESSION, GET_SESSION, REFUND_MINOR, Buyer
from tests.support.e2e.running import EVENT

KILL_POINTS = [
    ("registration", CREATE_SESSION, "before"),
    ("registration", CREATE_SESSION, "after"),
    ("registration", GET_SESSION, "after"),
    ("registration", CREATE_REFUND, "before"),
    ("registration", CREATE_REFUND, "after"),
    ("processing", CREATE_SESSION, "after"),
    ("processing", GET_SESSION, "after"),
    ("processing", CREATE_REFUND, "after"),
]
"""Kill points: the kind of process, the request to the provider, and whether before or after it."""


class ClusterBuyer(Buyer):
    """A buyer on a cluster whose processes are killed and replaced."""

    def __init__(self, cluster, double, key) -> None:
        # `Buyer` expects a single server process. This object stands in for it by providing `public`.
        super().__init__(platform=self, double=double, key=key)
        self.cluster = cluster
        self.settings = {"VELTRIX_PAYMENTS_STRIPE_URL": double.url}
        self.kind_to_kill = ""

    async def start(self, *kinds) -> None:
        await self.cluster.start(*kinds, **self.settings)

    def running_processes(self, kind):
        """Return the running processes of a kind that have finished starting."""
        return [
            process
            for process in self.cluster.processes
            if process.kind == kind and process.base_url and process.process.returncode is None
        ]

    def public(self):
        """Return a client for a running registration process."""
        return httpx.AsyncClient(
            base_url=self.running_processes("registration")[0].base_url, trust_env=False, timeout=40
        )

    def victim(self, provider_request) -> int:
        """Return the pid to kill: the processing process, or the registration process that sent the
        request.
        """
        if self.kind_to_kill == "processing":
            return self.running_processes("processing")[0].process.pid
        pids = [process.process.pid for process in self.running_processes("registration")]
        return next(pid for pid in pids if provider_request.port in _ports(pid))

    async def restart_server(self) -> None:
        """Only wait: another process takes over, and `supervise` replaces the dead one."""
        await asyncio.sleep(0.1)

    async def supervise(self) -> None:
        """Start another process for each that dies."""
        while True:
            await asyncio.sleep(0.1)
            for dead in [
                process for process in self.cluster.processes if process.process.returncode is not None
            ]:
                assert (dead.kind, dead.process.returncode) == (self.kind_to_kill, -signal.SIGKILL), dead.tail
                self.cluster.processes.remove(dead)
                await self.start(dead.kind)
                self.kill_count += 1


def _ports(pid) -> set[int]:
    """The local ports of a process's connections."""
    return {connection.laddr.port for connection in psutil.Process(pid).net_connections("tcp")}


@pytest.mark.slow
async def test_a_payment_survives_kill_9_of_each_process(cluster) -> None:
    """Each buyer ends up with one ticket, one payment and one refund."""
    double = stripe.StripeDouble()
    code, out, err = await cluster.run(
        "key", "create", "--organizer", "acme", "--scope", "write", "--scope", "admin", "--json"
    )
    assert code == 0, err
    key = json.loads(out)["key"]
    buyer = ClusterBuyer(cluster, double, key)
    await buyer.start("registration", "registration", "processing", "ticker")
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": double.signing_secret}
    await buyer.request("PUT", "/v1/payment-account", account)
    event = (await buyer.request("POST", "/v1/events", EVENT | {"payment": {"online": {}}}))["id"]
    await buyer.request("POST", f"/v1/events/{event}/open")
    supervising = asyncio.create_task(buyer.supervise())
    for number, (process_kind, request, step) in enumerate(KILL_POINTS, start=1):
        buyer.kind_to_kill = process_kind
        double.notices.clear()  # the previous purchase's webhooks
        buyer.kill_server_at(request, step, later_s=0.0)
        payment = await buyer.buy(event, number)
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while buyer.kill_count < number:
                assert not supervising.done(), supervising.exception()
                await asyncio.sleep(0.1)
        checkouts = [
            checkout
            for checkout in double.payments.values()
            if checkout.sent["client_reference_id"] == payment["id"]
        ]
        assert [
            (checkout.state, checkout.refunded) for checkout in checkouts if checkout.state != "open"
        ] == [("complete", REFUND_MINOR)]
    listed = await buyer.request("GET", f"/v1/events/{event}/registrations")
    assert [registration["status"] for registration in listed["items"]] == ["confirmed"] * len(KILL_POINTS)
    supervising.cancel()
    await assert_audit_passes(cluster, commands=len(KILL_POINTS))
    double.close()
