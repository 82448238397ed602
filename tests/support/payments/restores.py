"""A harness for testing online payments across a backup and restore.

It runs an in-memory platform in simulated time against a fake Stripe or Mollie (`double`). The fake keeps its
state during a restore, so it knows payments that the platform has lost. Amounts are in cents.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import asynccontextmanager
from copy import deepcopy
from dataclasses import replace
from functools import partial
from itertools import count

from tests.payment_doubles import mollie, stripe
from tests.support.console.browsing import signed_in
from tests.support.money_stories.in_process import BASE_URL, SeededEntropy, VirtualClock
from tests.support.money_stories.snapshot import Books
from tests.support.payments.refunds import cancel_as_attendee
from tests.support.payments.shop import ONLINE_PAYMENT, create_held_order, start_online_payment
from tests.support.platform import Platform, fast_settings, new_idempotency_key
from tests.support.released.snapshots import load_snapshot, read_snapshot
from tests.support.storage import serializing
from veltrix.adapters.memory import MemoryCoordinator, MemoryFeed, MemoryLog, MemoryMembers
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.domain.limits import NEWEST_RULES
from veltrix.foundation.web.meters import NoMeters
from veltrix.observability.tracing import OFF
from veltrix.ops.restoring.pauses import pause_events
from veltrix.ops.restoring.repair import RestoreReport, Stores, no_published_facts, run_steps
from veltrix.ops.restoring.session import start_restore_session
from veltrix.ops.restoring.steps import STEPS
from veltrix.ports.errors import Unavailable
from veltrix.ports.registration import ConsolePorts
from veltrix.services.registration.wiring.foundation import Externals

ALL_STORES = ("log", "ledger", "vault", "documents", "journal_store", "order_rows")
RECORD_STORES = ("documents", "journal_store", "order_rows")
"""The stores that lose data when a cluster's PostgreSQL is restored. The ledger is rebuilt from the log."""
SETTLED_S = 45
"""Simulated seconds that `settle` allows for background work."""
EVENT = ONLINE_PAYMENT | {
    "pools": [{"key": "main", "capacity": 20}],
    "refund_steps": [{"hours": 24, "percent": 80}],
}
_PROVIDERS = {
    "stripe": (stripe.StripeDouble, Stripe, stripe.KEY),
    "mollie": (mollie.MollieDouble, Mollie, mollie.KEY),
}


def balance(books, currency="EUR"):
    """Return the nonzero rows of the accounting export's "Provider balance" sheet, keyed by their first
    word.
    """
    rows = books.sheet("Provider balance")
    return {name.split()[0].strip(",:"): amount for name, code, amount in rows if amount and code == currency}


class Buyer:
    """A buyer's order: its id and secret link and, after checkout, the ids of the payment and the
    provider's page.
    """

    def __init__(self, registration, link, payment="", page=""):
        self.id, self.link = registration, link
        self.payment, self.page = payment, page


class RestoredShop:
    """A restorable platform whose tickets cost 2500, of which 2000 are refunded on cancellation.

    Set `reachable` to False to simulate a provider outage.
    """

    def __init__(self, provider, seed=1):
        self.clock = VirtualClock(asyncio.get_running_loop())
        double, adapter, self.secret = _PROVIDERS[provider]
        self.double = double(listening=False, now_s=self.clock.now_s)
        self.provider = provider
        self._doubles = [self.double]
        self._adapter = adapter(self.double.url)
        self._adapter._http._transport.send = self._send_to_provider
        self._entropy = SeededEntropy(seed)
        self.reachable = True
        self.event = ""
        self.recorded = {}
        self._members = MemoryMembers()
        self.platform = self._new_platform()

    def _new_platform(self):
        return Platform(
            fast_settings(base_url=BASE_URL),
            clock=self.clock,
            entropy=self._entropy,
            log=MemoryLog(1, clock=self.clock),
            payment_providers={self.provider: self._adapter},
            console=ConsolePorts(self._members, identity_provider=None),
        )

    async def _send_to_provider(self, method, url, headers, body):
        if not self.reachable:
            raise Unavailable(f"{self.provider.title()} cannot be reached")
        owners = (double for double in self._doubles if headers["authorization"] == f"Bearer {double.secret}")
        return await next(owners, self.double).send(method, url, headers, body)

    async def connect(self, secret, **settings):
        """Switch to another provider account or mode, with a new fake. Return the previous fake."""
        previous, self.double = self.double, type(self.double)(listening=False, now_s=self.clock.now_s)
        vars(self.double).update(
            secret=secret,
            account_id=f"acct_{len(self._doubles)}",
            signing_secret=f"whsec_{secret}",
            **settings,
        )
        # Give each fake its own range of ids, so that they do not collide.
        self.double._numbers = count(1_000 * len(self._doubles))
        self._doubles.append(self.double)
        await self.save_account()
        return previous

    async def save_account(self, **changes):
        response = await self.platform.organizer.put(
            "/v1/payment-account", json=self.double.account | changes
        )
        assert response.status_code == 200, response.text
        return response.json()

    async def skip_days(self, days):
        asyncio.get_running_loop().now_s += days * 86_400
        await self.settle()

    async def start(self):
        platform = self.platform
        await platform.start_processing()
        await platform.service.start()
        platform.organizer = platform.client(await platform.new_key("read", "write", "admin"))
        await self.settle()

    async def stop(self):
        await self.platform.service.stop()
        await self.platform.stop_processing()

    async def settle(self):
        """Deliver the provider's webhooks, and wait for background work."""
        await self.deliver_webhooks()
        await asyncio.sleep(SETTLED_S)

    async def deliver_webhooks(self):
        notices, self.double.notices = self.double.notices, []
        for _, headers, body in notices:
            await self.platform.public.post(
                f"/payment-notices/{self.provider}/acme", content=body, headers=headers
            )

    async def back_up(self):
        """Take and return a backup, restarting the services afterwards."""
        await self.stop()
        backup = self._snapshot_stores(ALL_STORES)
        await self.start_again()
        return backup

    async def start_again(self):
        """Start new services on what the stopped ones have stored."""
        self._replace_platform(self._snapshot_stores(ALL_STORES))
        await self.start()

    async def restore(self, backup=None, parts=ALL_STORES, *, pauses=False) -> RestoreReport:
        """Restore the stores in `parts` from a backup, and run the steps of `veltrix restore`.

        `pauses` adds the step that pauses sales. The services stay stopped.
        """
        await self.stop()
        self._replace_platform(
            self._snapshot_stores(ALL_STORES) | {name: (backup or {})[name] for name in parts if backup}
        )
        platform, report, self.double.notices = self.platform, RestoreReport(), []
        coordinator = MemoryCoordinator(platform._cluster)
        earlier_requests = len(self.double.received_requests)
        stores = platform.log, platform.ledger, platform.notices, platform.vault, coordinator, MemoryFeed()
        steps = [*STEPS, partial(pause_events, all_sales=False)] if pauses else STEPS
        await run_steps(
            Stores(*stores, no_published_facts, self.clock), self._session, report, lambda *_: None, steps
        )
        # A restore may read from the provider, but must not change anything there.
        assert all(request.method == "GET" for request in self.double.received_requests[earlier_requests:])
        return report

    def _session(self, log, queries, vault, replies, progress):
        """Create the session for the restore steps, on the current platform's stores and the fake
        provider.
        """
        base = self.platform.service.foundation
        externals = Externals(
            ports=replace(base.ports, replies=replies),
            signer=base.signer,
            isolation=base.isolation,
            meters=NoMeters(),
            tracer=OFF,
            payment_providers={self.provider: self._adapter},
            notification=base.notification,
            console=None,
            people=None,
        )
        return start_restore_session(externals, fast_settings(), progress, NEWEST_RULES)

    def _snapshot_stores(self, parts):
        """Return a deep copy of each named store's attributes.

        The clock and the event loop are not copied.
        """
        shared = {id(self.clock): self.clock, id(asyncio.get_running_loop()): asyncio.get_running_loop()}
        return {name: deepcopy(vars(getattr(self.platform, name)), dict(shared)) for name in parts}

    def _replace_platform(self, state):
        """Replace the platform with a new one whose stores contain the snapshot `state`."""
        cluster, self.platform = self.platform._cluster, self._new_platform()
        self.platform._cluster = cluster
        for name, attributes in state.items():
            vars(getattr(self.platform, name)).update(attributes)
        serializing(self.platform.ledger)  # the copied `commit` writes to the former ledger

    def recorded_buyer(self, name):
        buyer = self.recorded["buyers"][name]
        return Buyer(buyer["id"], buyer["link"], buyer["payment"], buyer["page"])

    async def order(self, name, tickets=1):
        return Buyer(*await create_held_order(self.platform, self.event, name, tickets))

    async def check_out(self, buyer):
        payment = await start_online_payment(self.platform, buyer.link)
        buyer.payment, buyer.page = payment["id"], payment["url"].rpartition("/")[2]
        return buyer

    async def pay(self, buyer):
        assert self.double.pay(buyer.page)
        await self.settle()
        return buyer

    async def buy(self, name, tickets=1):
        return await self.pay(await self.check_out(await self.order(name, tickets)))

    async def cancel(self, buyer, *, last_ticket=False):
        tickets = (await self.get(f"/v1/registrations/{buyer.id}"))["registration"]["seats"]
        ticket = tickets[-1]["number"] if last_ticket else None
        assert (await cancel_as_attendee(self.platform, buyer.link, ticket)).status_code == 200
        await self.settle()

    async def refund(self, buyer, amount_minor):
        await self.post(
            f"/v1/registrations/{buyer.id}/refunds", payment=buyer.payment, amount_minor=amount_minor
        )
        await self.settle()

    async def post(self, path, **body):
        response = await self.platform.organizer.post(
            path, json=body, headers={"idempotency-key": new_idempotency_key()}
        )
        assert response.status_code == 200, response.text
        return response.json()

    async def get(self, path):
        response = await self.platform.organizer.get(path)
        assert response.status_code == 200, response.text
        return response.json()

    async def console(self, path=""):
        """Return the text of a page of the event, as its owner sees it."""
        owner = await signed_in(self.platform, self._members)
        return await owner.open(f"/console/events/{self.event}{path}")

    async def balance(self, buyer):
        """Return the registration's status, and what is paid."""
        registration = (await self.get(f"/v1/registrations/{buyer.id}"))["registration"]
        return registration["status"], registration["payment"]["paid_minor"]

    def refunds(self, buyer):
        """Return the amounts that the provider has refunded."""
        page = self.double.payments[buyer.page]
        return [self.double.minor(page, refund.amount) for refund in page.refunds]

    async def reported_refunds(self, buyer):
        """Return the amounts that the API lists as refunded."""
        payments = (await self.get(f"/v1/events/{self.event}/online-payments"))["items"]
        (refunds,) = [payment["refunds"] for payment in payments if payment["id"] == buyer.payment]
        return [refund["amount_minor"] for refund in refunds if refund["state"] != "failed"]

    async def books(self, month):
        """Run the accounting export for a month, and return it."""
        body = {"month": month, "files": False}
        headers = {"idempotency-key": new_idempotency_key()}
        job = (await self.platform.organizer.post("/v1/invoice-books", json=body, headers=headers)).json()
        await self.settle()
        path = f"/v1/jobs/{job['id']}"
        return Books(await self.get(path), (await self.platform.organizer.get(f"{path}/file")).content)

    async def tasks(self):
        return {task["kind"] for task in (await self.get("/v1/tasks"))["tasks"]}

    async def movements(self):
        """Return the event's list of payments, the oldest first."""
        rows = (await self.get(f"/v1/events/{self.event}/payments"))["items"]
        return [(row["kind"], row["amount_minor"]) for row in reversed(rows)]

    async def unaccounted(self):
        """Return the provider's payments that the platform reports as unaccounted for."""
        return (await self.get("/v1/unaccounted-payments"))["items"]

    async def settle_item(self, item, action, **body):
        return await self.post(f"/v1/unaccounted-payments/{item['id']}/settle", action=action, **body)

    async def differences(self):
        """Return the differences between the platform's and the provider's payment records."""
        lines = (await self.platform.organizer.get("/v1/payment-comparison")).text.splitlines()
        return [item["difference"] for line in lines for item in json.loads(line)["differences"]]


@asynccontextmanager
async def restorable_shop(provider="stripe", **event):
    shop = RestoredShop(provider)
    await shop.start()
    try:
        await shop.save_account()
        shop.event = await shop.platform.open_event(**EVENT | event)
        yield shop
    finally:
        await shop.stop()


@asynccontextmanager
async def recorded_shop(snapshot, provider="stripe"):
    """Run a shop on a snapshot, whose ids are in `shop.recorded`."""
    shop = RestoredShop(provider, seed=2)  # the first seed would repeat the recorded ids
    await load_snapshot(shop.platform, read_snapshot(snapshot), shop.double)
    shop.recorded = shop.platform.recorded
    shop.event = shop.recorded["event"]
    await shop.start()
    try:
        yield shop
    finally:
        await shop.stop()
