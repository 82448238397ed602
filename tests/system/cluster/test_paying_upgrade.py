"""Tests that payments continue while a cluster is upgraded from the last release, rolled back and upgraded
again.

The version of the business rules stays pinned to the old release's until the end, which keeps the rollback
possible. Simulated customers pay at a fake Stripe throughout. Amounts are in cents.
"""

import asyncio
import json
import uuid
from collections import Counter
from dataclasses import dataclass, field
from itertools import count

import httpx
import pytest

from tests.payment_doubles.stripe import KEY, StripeDouble
from tests.support.cluster.releases import LAST_COMMIT, release_environment
from tests.support.cluster.running import Cluster, assert_audit_passes, open_event
from tests.support.e2e.running import until
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES

PRICE = 2500
REFUND = PRICE // 2
BUYERS_AT_ONCE = 3
BUYER_PAUSE_S = 1.0
"""Without a pause, the buyers would take the CPU from the processes that are starting."""
SERVICE_KINDS = ("processing", "ticker", "notification", "registration")
SELLER = {"name": "Society", "street": "1 Road", "postal_code": "10115", "city": "Berlin", "country": "DE"}
EVENT_OPTIONS = {
    "pools": [{"key": "main", "capacity": 100_000}],
    "payment": {"online": {}},
    "refund_steps": [{"hours": 24, "percent": 50}],
}


@dataclass
class Purchase:
    """An order of two tickets, paid by card."""

    id: str
    link: str
    ticket_numbers: list
    checkout_id: str
    cancelled_tickets: int = 0
    failed_refunds_minor: list = field(default_factory=list)


class Shop:
    """Simulated customers who buy tickets and cancel earlier ones, across releases."""

    def __init__(self, client, stripe, key):
        self.client, self.stripe, self.key = client, stripe, key
        self.url = self.event = ""
        self.purchases, self.uncancelled = [], []
        self.numbers = count()
        self.closed = False
        self.rules_version = 0

    async def request(self, method, path, body=None, *, headers=None, content=None):
        """Repeat a request with the same key until it is decided."""
        headers = headers or {"authorization": f"Bearer {self.key}", "idempotency-key": str(uuid.uuid4())}
        while True:
            try:
                response = await self.client.request(
                    method, self.url + path, json=body, content=content, headers=headers
                )
            except httpx.TransportError:  # its process ended; the next attempt asks another
                response = None
            if response is not None and response.status_code not in (202, 429, 503):
                assert response.is_success, f"{method} {path}: {response.text}"
                return response.json() if response.content.startswith(b"{") else None
            if response is not None and response.status_code == 202 and path.startswith("/payment-notices"):
                return None
            await asyncio.sleep(0.1)

    async def read(self, registration):
        return (await self.request("GET", f"/v1/registrations/{registration}?consistency=strong"))[
            "registration"
        ]

    async def deliver_webhooks(self):
        while self.stripe.notices:
            _, headers, body = self.stripe.notices.pop(0)
            await self.request("POST", "/payment-notices/stripe/acme", headers=headers, content=body)

    async def buy(self):
        number = next(self.numbers)
        contact = {"name": f"Person {number}", "email": f"person{number}@example.org"}
        body = {"contact": contact, "seats": [{"category": "std"}] * 2, "payment": "online"}
        if number % 4 == 0:
            body["invoice"] = SELLER | {"name": f"Company {number}"}
        headers = {"idempotency-key": str(uuid.uuid4())}
        registered = await self.request(
            "POST", f"/v1/events/{self.event}/registrations", body, headers=headers
        )
        registration, self.rules_version = registered["registration"], registered["decision"]["rules_version"]
        path = f"/v1/registrations/{registration['id']}/online-payments"
        checkout_url = None
        while not checkout_url:
            checkout_url = (await self.request("POST", path, {}))["url"]
        checkout_id = checkout_url.rpartition("/")[2]
        assert self.stripe.pay(checkout_id)
        await self.deliver_webhooks()
        while (await self.read(registration["id"]))["status"] != "confirmed":  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.2)
        purchase = Purchase(
            registration["id"],
            registered["link"],
            [ticket["number"] for ticket in registration["seats"]],
            checkout_id,
        )
        self.purchases.append(purchase)
        self.uncancelled += [purchase, purchase]  # once per ticket

    async def cancel(self):
        """Cancel the oldest remaining ticket, whose payment was often recorded by the other release."""
        purchase = self.uncancelled.pop(0)
        purchase.cancelled_tickets += 1
        ticket_number = purchase.ticket_numbers[purchase.cancelled_tickets - 1]
        headers = {"idempotency-key": str(uuid.uuid4())}
        await self.request(
            "POST", f"/v1/registrations/{purchase.link}/cancel", {"seat": ticket_number}, headers=headers
        )

    async def buy_and_cancel_until_closed(self):
        while not self.closed:
            await self.buy()
            await self.cancel()
            await asyncio.sleep(BUYER_PAUSE_S)

    async def wait_for_purchases(self):
        target = len(self.purchases) + BUYERS_AT_ONCE
        await until(lambda: len(self.purchases) >= target, "more purchases")

    async def fail_a_refund(self):
        """Make Stripe report a refund as failed. Only the organizer may retry such a refund."""
        await until(self.refunded_purchases, "a refund")
        purchase = self.refunded_purchases()[0]
        refund = self.stripe.payments[purchase.checkout_id].refunds[0]
        purchase.failed_refunds_minor.append(refund.amount)
        self.stripe.settle_refund(refund.id, "failed")
        await self.deliver_webhooks()

    def refunded_purchases(self):
        return [
            purchase
            for purchase in self.purchases
            if self.stripe.payments[purchase.checkout_id].refunds and not purchase.failed_refunds_minor
        ]

    def wrong_refunds(self):
        refunded = {
            purchase.id: self.stripe.payments[purchase.checkout_id].refunded for purchase in self.purchases
        }
        return [
            purchase
            for purchase in self.purchases
            if refunded[purchase.id]
            != purchase.cancelled_tickets * REFUND - sum(purchase.failed_refunds_minor)
        ]


async def replace_processes(cluster, shop, processes, environment):
    """Start the successor of each process before it ends, and return the successors."""
    successors = []
    for process in processes:
        successors += await cluster.start(process.kind, **environment)
        if process.kind == "registration":
            shop.url = successors[-1].base_url
        assert await process.end() == 0
    await shop.wait_for_purchases()
    await shop.fail_a_refund()
    return successors


async def prepare(cluster, environment):
    """Run a release's `cluster prepare`, as its Helm chart also does in a rollback."""
    code, _, err = await cluster.run(
        "cluster", "prepare", VELTRIX_POSTGRES_USER=cluster.superuser, **environment
    )
    assert code == 0, err


async def assert_release_passes_its_audit(cluster, environment):
    code, out, err = await cluster.run("audit", "--json", **environment)
    assert (code, json.loads(out)["verdict"]) == (0, "PASS"), out + err


async def journal_sums(shop):
    """Return the journal's total amount for each kind of entry."""
    sums = Counter()
    cursor = ""
    while cursor is not None:
        page = await shop.request(
            "GET", f"/v1/journal?consistency=strong&limit=500{cursor and '&cursor='}{cursor}"
        )
        for row in page["items"]:
            if row["entry"]:
                sums[row["entry"]["kind"]] += row["amount_minor"]
        cursor = page["next_cursor"]
    return sums


async def owed_minor(shop):
    failed = await shop.request("GET", f"/v1/events/{shop.event}/online-payment-problems")
    refunds = [refund for payment in failed["items"] for refund in payment["refunds"]]
    return sum(refund["amount_minor"] for refund in refunds if refund["owed"])


async def total_and_paid(shop, purchase):
    balance = (await shop.read(purchase.id))["payment"]
    return balance["total_minor"], balance["paid_minor"]


async def assert_eventually(expected, read, *args):
    """Poll until `read` returns `expected`, because a webhook is acknowledged before it is recorded."""
    for _ in range(300):
        if (actual := await read(*args)) == expected:
            break
        await asyncio.sleep(0.2)
    assert actual == expected


async def check_money(shop):
    await until(lambda: not shop.wrong_refunds(), "each refund, once")
    await assert_eventually(
        sum(sum(purchase.failed_refunds_minor) for purchase in shop.purchases), owed_minor, shop
    )
    for purchase in shop.purchases:
        total_minor = 2 * PRICE - purchase.cancelled_tickets * REFUND
        await assert_eventually(
            (total_minor, total_minor + sum(purchase.failed_refunds_minor)), total_and_paid, shop, purchase
        )
    sums = await journal_sums(shop)
    assert sums["payment"] == 2 * PRICE * len(shop.purchases)
    assert sums["refund"] - sums["refund_failed"] == sum(
        payment.refunded for payment in shop.stripe.payments.values()
    )
    assert not shop.wrong_refunds()


@pytest.fixture
def stripe():
    """A fake Stripe on a local port."""
    double = StripeDouble()
    yield double
    double.close()


async def test_people_pay_during_an_upgrade_and_a_rollback(
    tmp_path, stripe, kafka_broker, postgres_server, etcd_server
):
    """Every payment counts once, every promised refund is sent once, and a failed one is not sent again."""
    cluster = Cluster(
        tmp_path, kafka_broker, postgres_server, etcd_server, f"paying_{tmp_path.name[-8:].lower()}"
    )
    current_env = {"VELTRIX_PAYMENTS_STRIPE_URL": stripe.url}
    old_release_env = current_env | release_environment(LAST_COMMIT, tmp_path)
    await prepare(cluster, old_release_env)
    assert (tmp_path / "released/src/veltrix/__pycache__").exists(), "the release was not imported"
    pin = f"processing.rules_version={BASE_RULES}"
    assert (await cluster.run("cluster", "settings", "set", pin, **old_release_env))[0] == 0
    try:
        processes = await cluster.start(*SERVICE_KINDS, **old_release_env)
        _, out, _ = await cluster.run(
            "key",
            "create",
            "--organizer",
            "acme",
            "--scope",
            "admin",
            "--scope",
            "write",
            "--json",
            **old_release_env,
        )
        async with httpx.AsyncClient(trust_env=False, timeout=30) as client:
            shop = Shop(client, stripe, json.loads(out)["key"])
            shop.url = processes[-1].base_url
            account = {"provider": "stripe", "secret": KEY, "notice_secret": stripe.signing_secret}
            await shop.request("PUT", "/v1/payment-account", account)
            await shop.request("PUT", "/v1/invoice-details", SELLER | {"vat_id": "DE123456788"})
            shop.event = await open_event(shop.url, shop.key, **EVENT_OPTIONS)
            async with asyncio.TaskGroup() as buyers:
                for _ in range(BUYERS_AT_ONCE):
                    buyers.create_task(shop.buy_and_cancel_until_closed())
                await shop.wait_for_purchases()
                await shop.fail_a_refund()
                for environment in (current_env, old_release_env, current_env):
                    await prepare(cluster, environment)
                    processes = await replace_processes(cluster, shop, processes, environment)
                    assert shop.rules_version == BASE_RULES
                    if environment is old_release_env:
                        await assert_release_passes_its_audit(cluster, environment)
                assert (
                    await cluster.run(
                        "cluster", "settings", "set", f"processing.rules_version={NEWEST_RULES}"
                    )
                )[0] == 0
                await until(lambda: shop.rules_version == NEWEST_RULES, "the new rules")
                await shop.wait_for_purchases()
                await shop.fail_a_refund()
                shop.closed = True
            await check_money(shop)
        await assert_audit_passes(cluster, commands=3 * len(shop.purchases))
    finally:
        await cluster.close()
