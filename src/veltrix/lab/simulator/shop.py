"""Simulates online payments: the provider, buyers who pay and cancel, and organizers who refund.

A booking is a group of orders for several events (`dates` in the API) that are paid together. The journal
records movements of money.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, cast

from msgspec import UNSET

from veltrix.adapters.memory import MemoryDocuments, MemoryJournal, MemoryOrderRows
from veltrix.adapters.memory.members import MemoryMembers
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus
from veltrix.domain.rules.billing import order_awaiting_invoice
from veltrix.features.invoices.bills import orders_of
from veltrix.features.journal.conversion import concerns_journal
from veltrix.foundation.jobs.reactions import ReactionName
from veltrix.foundation.jobs.runner import Job
from veltrix.foundation.records.store import RecordStore
from veltrix.lab.invariants.online import PaymentAtProvider
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.engines import RemoteAdapter
from veltrix.lab.simulator.exchanges import BUYER, Exchange
from veltrix.lab.simulator.network import Network, Server
from veltrix.lab.simulator.passes import PASS_HOLDERS_SHARE, PassHolders
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.lab.simulator.workload import ask_until_answered
from veltrix.ports.documents import Documents
from veltrix.ports.journal import Cursor, JournalStore
from veltrix.ports.members import Members
from veltrix.ports.order_rows import OrderRowStore
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import ProviderPaymentState, RefundState
from veltrix.ports.queries import Queries

PAYMENT_ACCOUNT: Final = {"provider": "stripe", "secret": "rk_live_1"}
SELLER: Final = {
    "name": "Acme",
    "street": "Quay 1",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
}
BOOKED_SHARE: Final = 0.4
"""The share of people who book several events together, in runs with bookings."""
REBOOKING_SHARE: Final = 0.4
"""The share of people who buy tickets of a series and rebook them, in runs with rebookings."""
OCCURRENCE_CANCELLED_SHARE: Final = 0.05
INVOICED_SHARE: Final = 0.6
"""The share of people who want an invoice before they pay, in runs with invoices."""
ABANDON_PAYMENT_SHARE: Final = 0.2
"""The share of people who open the payment page and do not pay."""
RELEASE_TICKETS_SHARE: Final = 0.1
"""The share of buyers who release their tickets in another tab before they pay."""
PAGE_POLLS: Final = 5
"""How many times a client polls for the payment page's URL."""
PAYMENT_PAGE_S: Final = 3.0
"""The mean time that a client spends on the payment page. Some exceed their hold."""
REFUND_SHARE: Final = 0.2
CANCEL_TICKET_SHARE: Final = 0.3
"""The share of buyers who cancel a ticket."""
RESCHEDULE_EVENT_SHARE: Final = 0.03
CANCEL_EVENT_SHARE: Final = 0.01
"""The shares of payments after which the organizer reschedules or cancels the event."""
CANCELLATIONS_AFTER_RESCHEDULE: Final = 5
"""How many people cancel a ticket after the event was rescheduled."""
WEBHOOK_COUNTS: Final = (0, 1, 1, 2)
"""The possible numbers of webhook deliveries per payment."""
SETTLED_HORIZON_MS: Final = 900_000
"""Payments are settled when nothing is to be done for them within this time."""
_DUE_PAYMENTS_MAX: Final = 100
_WORK_KINDS: Final = ("booking", "card_visit", "event_settlement", "reaction_backlog")
"""The kinds of records that workers pick up when they are due, apart from jobs, payments and invoices."""


class _RemoteProvider(RemoteAdapter):
    """A payment provider behind the network. What its adapter knows without a request stays local."""

    def __init__(self, network: Network, server: Server, provider: SimulatedProvider) -> None:
        super().__init__(network, server, provider)
        self.traits = provider.traits
        self.reported_rate_limit = provider.reported_rate_limit


class Shop:
    """The payment provider, and the document store and journal that all hosts share.

    In runs without online payments, each process has its own stores instead.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.provider = SimulatedProvider()
        self.stored_documents = MemoryDocuments()
        self._jobs = RecordStore(self.stored_documents, cluster.signer, cluster.chance, "job", Job)
        self._cursors = RecordStore(
            self.stored_documents, cluster.signer, cluster.chance, "reaction_cursor", Cursor
        )
        loop, network = cluster.loop, cluster.network
        servers = self.servers = {
            name: Server(name, loop.start_process(name)) for name in ("documents", "provider")
        }
        self.documents = cast(Documents, RemoteAdapter(network, servers["documents"], self.stored_documents))
        self.stored_journal = MemoryJournal()
        self.journal = cast(JournalStore, RemoteAdapter(network, servers["documents"], self.stored_journal))
        self.order_rows = cast(OrderRowStore, RemoteAdapter(network, servers["documents"], MemoryOrderRows()))
        self.members = cast(Members, RemoteAdapter(network, servers["documents"], MemoryMembers()))
        provider = _RemoteProvider(network, servers["provider"], self.provider)
        self.providers = {"stripe": cast(FullPaymentProvider, provider)}

    async def has_journal_of(self, partition: int, facts: Sequence[NumberedFact]) -> bool:
        """Return whether the journal has caught up with the given facts of a partition."""
        last_seq = next((fact.seq for fact in reversed(facts) if concerns_journal(fact.fact)), 0)
        return (await self.stored_journal.cursors()).get(partition, Cursor()).seq >= last_seq

    async def has_reacted_to(self, partition: int, last_seq: int) -> bool:
        """Return whether all reactions have read a partition's facts."""
        cursors = [await self._cursors.get("", f"{name}/{partition}") for name in ReactionName]
        return all((cursor.value.seq if cursor else 0) >= last_seq for cursor in cursors)

    async def has_due_jobs(self, now_ms: int, ledger: Queries) -> bool:
        """Return whether a job is due soon. All commands in the log must be decided.

        The job of an address correction that never reached the log only polls for a day, and does not count.
        """
        for record in await self._jobs.due(now_ms + SETTLED_HORIZON_MS, sys.maxsize):
            job = record.value
            if job.kind != "address" or await ledger.decision(job.params["command"]) is not None:
                return True
        return False

    async def is_settled(self, now_ms: int, registrations: Collection[Registration]) -> bool:
        """Return whether no background work on payments or other records is due soon.

        Polling of payments that are still open, and of invoices that await payment, does not count as work. A
        completed payment counts until it has been polled.
        """
        until_ms = now_ms + SETTLED_HORIZON_MS
        if any([await self.stored_documents.due(kind, until_ms, limit=1) for kind in _WORK_KINDS]):
            return False
        unpaid_check_ids = _waiting_for_payment(registrations)
        for check in await self.stored_documents.due("invoice_check", until_ms, sys.maxsize):
            is_imminent = check.due_ms <= now_ms + limits.INVOICE_DEBOUNCE_S * 1000
            if is_imminent or check.id not in unpaid_check_ids:
                return False
        due_payments = await self.stored_documents.due("online_payment", until_ms, _DUE_PAYMENTS_MAX)
        paid_ids = {payment.payment for payment in self.payments()}
        still_open_ids = _payments_open_beyond(until_ms, registrations) - paid_ids if due_payments else set()
        is_complete_list = len(due_payments) < _DUE_PAYMENTS_MAX
        return is_complete_list and all(document.id in still_open_ids for document in due_payments)

    async def skip_a_day(self, now_ms: int) -> bool:
        """Make the next day's background checks due now, and return whether there are any.

        The checks catch up on missed changes of bookings, and settle events that were cancelled before an
        upgrade. Polls find failed refunds whose webhook was lost; jitter delays them by up to another day.
        """
        documents = self.stored_documents
        until_ms = now_ms + limits.DAY_MS
        due = [
            document
            for kind in ("booking", "event_settlement")
            for document in await documents.due(kind, until_ms, sys.maxsize)
        ]
        failed_ids = {payment.payment for payment in self.payments() if payment.refund_failed}
        payments = await documents.due("online_payment", until_ms + limits.DAY_MS, sys.maxsize)
        due += [payment for payment in payments if payment.id in failed_ids]
        for document in due:
            await documents.change(replace(document, due_ms=now_ms))
        return bool(due)

    def payments(self) -> list[PaymentAtProvider]:
        """Return the provider's view of the completed payments."""
        return [
            PaymentAtProvider(
                page.opening.id,
                page.opening.amount_minor,
                page.refunded_minor,
                any(refund.state is RefundState.FAILED for refund in page.refunds.values()),
            )
            for page in self.provider.pages.values()
            if page.state is ProviderPaymentState.PAID
        ]


def _is_unpaid(registration: Registration) -> bool:
    if registration.payment is UNSET:
        return False
    if registration.status is RegistrationStatus.EXPIRED:
        return registration.payment.paid_minor == 0
    return registration.status in SEATED and registration.payment.paid_minor < registration.total_minor()


def _waiting_for_payment(registrations: Collection[Registration]) -> set[str]:
    """Return the ids of the invoice checks for orders that requested an invoice and are unpaid.

    The check of an expired order ends only at its next attempt, which can be an hour away.
    """
    unpaid_orders = {
        order
        for registration in registrations
        if _is_unpaid(registration)
        for order in orders_of(registration)  # a transferred ticket is on its buyer's invoice
    }
    requested = ((registration.id, order_awaiting_invoice(registration)) for registration in registrations)
    return {f"{registration}/{order}" for registration, order in requested if order in unpaid_orders}


def _payments_open_beyond(until_ms: int, registrations: Iterable[Registration]) -> set[str]:
    """Return the ids of the open payments of registrations that keep their tickets beyond `until_ms`."""
    held = [
        registration
        for registration in registrations
        if registration.status in SEATED
        and (registration.hold_deadline_ms is None or registration.hold_deadline_ms > until_ms)
    ]
    payments = [registration.payment for registration in held if registration.payment is not UNSET]
    return {payment.opened.id for payment in payments if payment.opened is not UNSET}


class Buyers:
    """Clients who pay online for one of the `recent` registrations.

    Optional attributes enable more behaviour: `invoice_dice` decides who requests an invoice, and
    `booking_dice` who books several events together, with the given `ticket_types` per event. `pass_holders`
    use passes, and `occurrences` are the events of a series that allows rebooking.
    """

    def __init__(
        self, cluster: Cluster, shop: Shop, headers: dict[str, str], recent: Sequence[Exchange]
    ) -> None:
        self._cluster = cluster
        self._shop = shop
        self._headers = headers
        self._recent_registrations = recent
        self._counter = 0
        self.invoice_dice: LightRandom | None = None
        self.booking_dice: LightRandom | None = None
        self.ticket_types: Mapping[str, Sequence[str]] = {}
        self.pass_holders: PassHolders | None = None
        self.occurrences: Sequence[str] = ()

    async def visit(self, random: LightRandom) -> None:
        """Run one client, who uses a pass, books several events, rebooks, or pays for a registration."""
        if self.pass_holders is not None and self.pass_holders.dice.random() < PASS_HOLDERS_SHARE:
            await self.pass_holders.visit(self._request)
        elif self.booking_dice is not None and self.booking_dice.random() < BOOKED_SHARE:
            await self._book(self.booking_dice)
        elif self.occurrences and random.random() < REBOOKING_SHARE:
            await self._rebook(random)
        elif self._recent_registrations:
            await self._buy(random, random.choice(self._recent_registrations).answer)

    async def _buy(self, random: LightRandom, order: dict[str, Any]) -> None:
        if self.invoice_dice is not None and self.invoice_dice.random() < INVOICED_SHARE:
            await self._request(self.invoice_dice, f"/v1/registrations/{order['link']}/invoices", {})
        path = f"/v1/registrations/{order['link']}/online-payments"
        payment = await self._request(random, path, {})
        for _ in range(PAGE_POLLS):
            if payment is None or payment["url"] is not None:
                break
            await asyncio.sleep(random.expovariate(1.0))
            payment = await self._request(random, path, {})
        if payment is None or payment["url"] is None:
            return
        await asyncio.sleep(random.expovariate(1 / PAYMENT_PAGE_S))
        roll = random.random()
        if roll >= 1 - RELEASE_TICKETS_SHARE:
            await self._request(random, f"/v1/registrations/{order['link']}/release", {})
        if roll < ABANDON_PAYMENT_SHARE or not self._shop.provider.pay_at(payment["url"]):
            return
        for _ in range(random.choice(WEBHOOK_COUNTS)):
            await asyncio.sleep(random.expovariate(1.0))
            await self._request(random, "/payment-notices/stripe/acme", payment["id"])
        roll = random.random()
        registration_id = order["registration"]["id"]
        if roll < REFUND_SHARE:
            await self._refund(random, registration_id, payment)
        elif roll < REFUND_SHARE + CANCEL_TICKET_SHARE:
            await self._cancel_ticket(random, order)
            if random.random() < REFUND_SHARE:  # the organizer then refunds everything
                await self._request(
                    random, f"/v1/registrations/{registration_id}/money-returns", {}, self._headers
                )
        elif roll >= 1 - RESCHEDULE_EVENT_SHARE:
            await self._reschedule_event(random, order["registration"]["event"])
        elif roll >= 1 - RESCHEDULE_EVENT_SHARE - CANCEL_EVENT_SHARE:
            await self._cancel_event(random, order["registration"]["event"])

    async def _cancel_ticket(self, random: LightRandom, order: dict[str, Any]) -> None:
        ticket = {"seat": order["registration"]["seats"][0]["number"]}
        await self._request(random, f"/v1/registrations/{order['link']}/cancel", ticket)

    async def _book(self, random: LightRandom) -> None:
        """Book all events together, and usually pay. Some clients then cancel one event or all of them."""
        self._counter += 1
        contact = {"name": "Dora", "email": f"dora{self._counter}@example.org"}
        dates = [
            {"event": event, "seats": [{"category": random.choice(ticket_types)}]}
            for event, ticket_types in self.ticket_types.items()
        ]
        wants_invoice = self.invoice_dice is not None and self.invoice_dice.random() < INVOICED_SHARE
        body = {"contact": contact, "dates": dates} | ({"invoice": {}} if wants_invoice else {})
        booking = await self._request(random, "/v1/bookings", body)
        if booking is None or booking["state"] != "held":
            return
        path = f"/v1/registrations/{random.choice(booking['dates'])['link']}/online-payments"
        payment = await self._request(random, path, {})
        await asyncio.sleep(random.expovariate(1 / PAYMENT_PAGE_S))
        if payment is not None and payment["url"] is not None and random.random() >= ABANDON_PAYMENT_SHARE:
            self._shop.provider.pay_at(payment["url"])
            await self._request(random, "/payment-notices/stripe/acme", payment["id"])
            if wants_invoice and random.random() < 2 * CANCEL_TICKET_SHARE:
                await asyncio.sleep(random.expovariate(1 / PAYMENT_PAGE_S))
                link = random.choice(booking["dates"])["link"]
                action = random.choice(["cancel", "dates/cancel"])
                await self._request(random, f"/v1/registrations/{link}/{action}", {})

    async def _rebook(self, random: LightRandom) -> None:
        """Buy tickets for an occurrence, and rebook them once or twice.

        Some buyers cancel before or during the rebooking, and sometimes the occurrence is cancelled first.
        """
        self._counter += 1
        contact = {"name": "Rita", "email": f"rita{self._counter}@example.org"}
        body: dict[str, Any] = {"contact": contact, "seats": [{"category": "std"}] * random.choice([1, 2])}
        if self.invoice_dice is not None and random.random() < INVOICED_SHARE:
            body["invoice"] = {}
        event = random.choice(self.occurrences)
        order = await self._request(random, f"/v1/events/{event}/registrations", body)
        if order is None:
            return
        link = order["link"]
        payment = await self._request(random, f"/v1/registrations/{link}/online-payments", {})
        if payment is not None and payment["url"] is not None and random.random() >= ABANDON_PAYMENT_SHARE:
            self._shop.provider.pay_at(payment["url"])
            await self._request(random, "/payment-notices/stripe/acme", payment["id"])
        await asyncio.sleep(random.expovariate(1.0))
        if event == self.occurrences[0] and random.random() < OCCURRENCE_CANCELLED_SHARE:
            await self._cancel_event(random, event)
        if len(body["seats"]) > 1 and random.random() < CANCEL_TICKET_SHARE:
            await self._cancel_ticket(random, order)
        for _ in range(random.choice([1, 2])):
            event = random.choice([other for other in self.occurrences if other != event])
            requests = [self._request(random, f"/v1/registrations/{link}/other-dates", {"event": event})]
            if random.random() < RELEASE_TICKETS_SHARE:
                requests.append(self._request(random, f"/v1/registrations/{link}/cancel", {}))
            rebooked, *_ = await asyncio.gather(*requests)
            if rebooked is None or (link := rebooked["link"]) is None:
                return
        if random.random() < CANCEL_TICKET_SHARE:
            await self._request(random, f"/v1/registrations/{link}/cancel", {})

    async def _reschedule_event(self, random: LightRandom, event: str) -> None:
        """Move the event to another day. Some people then cancel a ticket for a full refund."""
        day = {"starts_at": f"2031-10-0{1 + random.randrange(3)}T19:00"}
        await self._request(random, f"/v1/events/{event}", day, self._headers, method="PATCH")
        await asyncio.gather(
            *(
                self._cancel_ticket(random, order)
                for order in self._recent_orders(event)[:CANCELLATIONS_AFTER_RESCHEDULE]
            )
        )

    async def _cancel_event(self, random: LightRandom, event: str) -> None:
        """Cancel the event, and refund its recent registrations."""
        if await self._request(random, f"/v1/events/{event}/cancel", {}, self._headers) is None:
            return
        paths = [
            f"/v1/registrations/{order['registration']['id']}/money-returns"
            for order in self._recent_orders(event)
        ]
        await asyncio.gather(*(self._request(random, path, {}, self._headers) for path in paths))

    def _recent_orders(self, event: str) -> list[dict[str, Any]]:
        return [
            exchange.answer
            for exchange in self._recent_registrations
            if exchange.answer["registration"]["event"] == event
        ]

    async def _refund(self, random: LightRandom, registration: str, payment: dict[str, Any]) -> None:
        """Refund a payment partly or fully. Sometimes the refund fails afterwards."""
        body = {
            "payment": payment["id"],
            "amount_minor": random.choice([1, 1_000, payment["amount_minor"] or 1]),
        }
        response = await self._request(
            random, f"/v1/registrations/{registration}/refunds", body, self._headers
        )
        if response is not None and random.random() < REFUND_SHARE:
            await asyncio.sleep(random.expovariate(1.0))
            refund = response["refunds"][-1]["id"]
            if self._shop.provider.fail_refund(refund):
                await self._request(random, "/payment-notices/stripe/acme", payment["id"])

    async def _request(
        self,
        random: LightRandom,
        path: str,
        body: Any,
        headers: dict[str, str] | None = None,
        *,
        method: str = "POST",
    ) -> Any:
        self._counter += 1
        key = {"idempotency-key": f"buyer-{self._counter:027d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, BUYER, method, path, body, (headers or {}) | key
        )
