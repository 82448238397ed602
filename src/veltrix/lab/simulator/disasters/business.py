"""The workload of disaster simulations: customers of a course, workshops, passes and single events.

Between actions, each customer waits until just before one of the disaster's key times (such as its start
and its end), so that requests and background work are in progress when the disaster strikes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any, Final

from veltrix.lab.invariants.restores import BankRefund
from veltrix.lab.invariants.work import BankTransfer
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.conference import (
    BANK_TRANSFER_SETTINGS,
    ONLINE_PAYMENT_SETTINGS,
    TICKET_PRICE_MINOR,
)
from veltrix.lab.simulator.exchanges import BUYER
from veltrix.lab.simulator.passes import PassHolders, create_pass_holders
from veltrix.lab.simulator.series import occurrence_spec, publish_series
from veltrix.lab.simulator.shop import PAYMENT_ACCOUNT, SELLER
from veltrix.lab.simulator.workload import REQUEST_TIMEOUT_S, Workload

TRIES: Final = 3
"""How often a client sends a request before it gives up, or waits for the recovery."""
RETRY_AFTER_RECOVERY_SHARE: Final = 0.5
"""The share of unanswered requests that are repeated after the recovery."""
LEAD_S: Final = 0.08
"""Customers act up to this long before a key time: about as long as a background job takes."""
REFUND_PERCENT: Final = 80
REFUNDABLE_MINOR: Final = TICKET_PRICE_MINOR * REFUND_PERCENT // 100
_PAYMENT_AND_REFUND_SETTINGS: Final = {
    "payment": ONLINE_PAYMENT_SETTINGS
    | {"transfer": BANK_TRANSFER_SETTINGS | {"days": 14, "remind_days": 0}},
    "refund_steps": [{"hours": 0, "percent": REFUND_PERCENT}],
}
_ADDRESS: Final = {"street": "Quay 2", "postal_code": "20457", "city": "Hamburg"}
_BANK_ACCOUNT: Final = {"account_holder": "Customer", "iban": "DE89370400440532013000"}
_ONE_TICKET: Final = [{"category": "std"}]


@dataclass(slots=True)
class Request:
    """A request with its idempotency key and its final response, if any.

    `job_was_lost` means that a restore lost the request's background job, but may have kept some of its
    commands.
    """

    path: str
    body: Any
    headers: dict[str, str]
    method: str = "POST"
    status: int | None = None
    response_body: Any = None
    job_was_lost: bool = False

    @property
    def accepted(self) -> bool | None:
        return None if self.status is None else self.status < 300


@dataclass(frozen=True, slots=True)
class EventsOnSale:
    """The events on sale. A course is sold only as a whole, and workshops allow rebooking."""

    course: list[str]
    workshops: list[str]
    gala: str
    concert: str
    passes: PassHolders


async def publish_offers(cluster: Cluster, headers: dict[str, str]) -> EventsOnSale:
    """Set up the organizer's payments, invoices, events and passes, before the disaster begins."""
    random = cluster.chance.dice("offers")
    ask = Workload(cluster, random, headers).ask
    await ask("PUT", "/v1/payment-account", PAYMENT_ACCOUNT, headers)
    await ask("PUT", "/v1/invoice-details", SELLER, headers)
    pottery = (
        occurrence_spec("pottery", random.choice([8, 100]), TICKET_PRICE_MINOR) | _PAYMENT_AND_REFUND_SETTINGS
    )
    _, course = await publish_series(ask, headers, pottery, only_together=True)
    workshop = (
        occurrence_spec("workshop", random.choice([3, 100]), TICKET_PRICE_MINOR)
        | _PAYMENT_AND_REFUND_SETTINGS
    )
    _, workshops = await publish_series(ask, headers, workshop, changeable_until=0)
    events = []
    for slug in ("gala", "concert"):
        event = await ask(
            "POST",
            "/v1/events",
            occurrence_spec(slug, 100, TICKET_PRICE_MINOR) | _PAYMENT_AND_REFUND_SETTINGS,
            headers,
        )
        await ask("POST", f"/v1/events/{event['id']}/open", None, headers)
        events.append(event["id"])
    return EventsOnSale(
        course, workshops, events[0], events[1], await create_pass_holders(random, ask, headers)
    )


class DisasterWorkload:
    """Simulates the customers and the organizer. The last of `key_times_s` is after the recovery."""

    def __init__(
        self, cluster: Cluster, headers: dict[str, str], offers: EventsOnSale, key_times_s: Sequence[float]
    ) -> None:
        self._cluster = cluster
        self.headers = headers
        self._key_times_s = key_times_s
        self._numbers = count(1)
        self.offers = offers
        self.requests: list[Request] = []
        self.bank_refunds: list[BankRefund] = []

    @property
    def transfers(self) -> list[BankTransfer]:
        return [
            BankTransfer(request.body["reference"], request.body["amount_minor"], request.accepted)
            for request in self.requests
            if request.path.endswith("/payments") and not request.job_was_lost
        ]

    @property
    def interrupted_cancellations(self) -> set[str]:
        """The registrations whose course may be partly cancelled, because a restore lost the job."""
        links = [
            self._cluster.signer.read_link(request.path.split("/")[3])
            for request in self.requests
            if request.job_was_lost and request.path.endswith("/dates/cancel")
        ]
        return {link.registration for link in links if link is not None}

    async def run_scenario(self, random: LightRandom) -> None:
        """Play one random scenario as a customer or the organizer."""
        scenario = random.choice(
            [
                self._pay_course_online,
                self._pay_course_by_transfer,
                self._rebook,
                self._use_pass,
                self._buy_gala_online,
                self._buy_gala_by_transfer,
                self._run_job,
            ]
        )
        if random.random() < 0.25:
            await self._wait_for_key_time(random)
        await scenario(random)

    async def send(self, random: LightRandom, request: Request, tries: int) -> bool:
        """Send a request until it has a final response. Returns whether one came."""
        cluster = self._cluster
        hosts = [host for host in cluster.hosts.values() if host.kind == "registration"]
        for _ in range(tries):
            response = await cluster.request(
                BUYER,
                random.choice(hosts),
                request.method,
                request.path,
                request.body,
                request.headers,
                REQUEST_TIMEOUT_S,
            )
            if response is not None and not _is_pending(response.status, response.value):
                request.status, request.response_body = response.status, response.value
                return True
            await asyncio.sleep(2 * random.random())
        return False

    async def send_refunds(self, random: LightRandom) -> None:
        """Create a bank refund file for the gala, and submit all open files to the bank, which ignores
        duplicates.
        """
        path = f"/v1/events/{self.offers.gala}/refund-files"
        headers = self.headers
        await self._confirm_refunds(random)
        await self.ask(random, path, {}, headers)
        files = await self.ask(random, path, None, headers, "GET")
        if not files:
            return
        open_file_ids = [file["id"] for file in files["items"] if file["state"] == "open"]
        for file in open_file_ids:
            transfers = await self.ask(random, f"{path}/{file}/transfers", None, headers, "GET")
            if transfers is None:
                continue
            if all(refund.file != file for refund in self.bank_refunds):
                self.bank_refunds += [
                    BankRefund(file, transfer["registration"], transfer["amount_minor"])
                    for transfer in transfers["items"]
                ]
            await self.ask(random, f"{path}/{file}/sent", {}, headers)

    async def _confirm_refunds(self, random: LightRandom) -> None:
        """Tell Veltrix whether the bank has sent each refund that a restore left unconfirmed."""
        path = f"/v1/events/{self.offers.gala}/transfer-refunds"
        refunds = await self.ask(random, path, None, self.headers, "GET")
        if not refunds:
            return
        for refund in refunds["items"]:
            if refund["unconfirmed"] and refund["file"] is None:
                is_sent = any(sent.registration == refund["registration"] for sent in self.bank_refunds)
                body = {"sent": is_sent, "registrations": [refund["registration"]]}
                await self.ask(random, f"{path}/confirm", body, self.headers)

    async def _pay_course_online(self, random: LightRandom) -> None:
        link = await self._book_course(random, "online")
        if link is not None and await self._pay_online(random, link):
            await self._wait_for_key_time(random)
            await self.ask(random, f"/v1/registrations/{link}/dates/cancel", {})

    async def _pay_course_by_transfer(self, random: LightRandom) -> None:
        link = await self._book_course(random, "transfer")
        if link is None:
            return
        content = self._cluster.signer.read_link(link)
        assert content is not None, "the API gave this link"
        path = f"/v1/registrations/{content.registration}/dates/payments"
        price_minor = len(self.offers.course) * TICKET_PRICE_MINOR
        await self._wait_for_key_time(random)
        await self._record_transfer(random, path, price_minor)
        if random.random() < 0.5:
            await self._wait_for_key_time(random)
            await self.ask(random, f"/v1/registrations/{link}/dates/cancel", {})

    async def _rebook(self, random: LightRandom) -> None:
        event = random.choice(self.offers.workshops)
        order = await self._register(random, event, "online")
        if order is not None and await self._pay_online(random, order["link"]):
            await self._wait_for_key_time(random)
            other = random.choice([other for other in self.offers.workshops if other != event])
            await self.ask(random, f"/v1/registrations/{order['link']}/other-dates", {"event": other})

    async def _use_pass(self, random: LightRandom) -> None:
        await self._wait_for_key_time(random)
        await self.offers.passes.visit(self.ask)

    async def _buy_gala_online(self, random: LightRandom) -> None:
        """Buy and cancel a gala ticket, sometimes with a partial refund by the organizer in between."""
        order = await self._register(random, self.offers.gala, "online")
        payment = order and await self._pay_online(random, order["link"])
        if not payment:
            return
        if random.random() < 0.6:
            await self._wait_for_key_time(random)
            body = {"payment": payment, "amount_minor": random.choice([500, 1_000])}
            path = f"/v1/registrations/{order['registration']['id']}/refunds"
            await self.ask(random, path, body, self.headers)
        await self._wait_for_key_time(random)
        await self.ask(random, f"/v1/registrations/{order['link']}/cancel", {})

    async def _buy_gala_by_transfer(self, random: LightRandom) -> None:
        order = await self._register(random, self.offers.gala, "transfer")
        if order is None:
            return
        path = f"/v1/registrations/{order['registration']['id']}"
        await self._record_transfer(random, f"{path}/payments", TICKET_PRICE_MINOR)
        if random.random() < 0.4:
            await self._wait_for_key_time(random)
        await self.ask(random, f"/v1/registrations/{order['link']}/cancel", {})
        await self.ask(random, f"{path}/refund-account", _BANK_ACCOUNT, self.headers, "PUT")
        await self._wait_for_key_time(random)
        await self.send_refunds(random)

    async def _run_job(self, random: LightRandom) -> None:
        """Register people for the concert, then start a job that confirms, cancels or exports everybody."""
        concert = self.offers.concert
        for _ in range(2):
            await self._register(random, concert, "transfer")
        await self._wait_for_key_time(random)
        operation, body = random.choice(
            [
                ("actions", {"action": "confirm", "at_once": True}),
                ("actions", {"action": "cancel", "at_once": True}),
                ("exports", {"format": "csv"}),
            ]
        )
        await self.ask(random, f"/v1/events/{concert}/{operation}", body, self.headers)

    async def _book_course(self, random: LightRandom, payment: str) -> str | None:
        occurrences = [{"event": event, "seats": _ONE_TICKET} for event in self.offers.course]
        booking = await self.ask(random, "/v1/bookings", self._order(payment) | {"dates": occurrences})
        return None if booking is None else random.choice(booking["dates"])["link"]

    async def _register(self, random: LightRandom, event: str, payment: str) -> Any:
        body = self._order(payment) | {"seats": _ONE_TICKET}
        return await self.ask(random, f"/v1/events/{event}/registrations", body)

    def _order(self, payment: str) -> dict[str, Any]:
        name = f"customer{next(self._numbers)}"
        contact = {"name": name, "email": f"{name}@example.org"}
        return {"contact": contact, "payment": payment, "invoice": _ADDRESS}

    async def _pay_online(self, random: LightRandom, link: str) -> str | None:
        """Pay on the provider's page, perhaps much later. Returns the payment's id."""
        payment = None
        for _ in range(TRIES):
            payment = await self.ask(random, f"/v1/registrations/{link}/online-payments", {})
            if payment is None or payment["url"] is not None:
                break
            await asyncio.sleep(random.expovariate(1.0))
        if payment is None or payment["url"] is None:
            return None
        if random.random() < 0.3:
            await self._wait_for_key_time(random)
        if not self._cluster.shop.provider.pay_at(payment["url"]):
            return None
        await self.ask(random, "/payment-notices/stripe/acme", payment["id"])
        await asyncio.sleep(random.random())
        return str(payment["id"])

    async def _record_transfer(self, random: LightRandom, path: str, amount_minor: int) -> None:
        reference = f"statement {next(self._numbers)}"
        body = {"amount_minor": amount_minor, "source": "transfer", "reference": reference}
        await self.ask(random, path, body, self.headers)

    async def _wait_for_key_time(self, random: LightRandom) -> None:
        """Sleep until just before a random upcoming key time of the disaster, favouring the next one."""
        now_s = self._cluster.loop.time()
        upcoming_s = [at_s for at_s in self._key_times_s if at_s > now_s]
        if upcoming_s:
            at_s = upcoming_s[0] if random.random() < 0.4 else random.choice(upcoming_s)
            await asyncio.sleep(max(0.0, at_s - now_s - LEAD_S * random.random()))

    async def ask(
        self,
        random: LightRandom,
        path: str,
        body: Any,
        headers: dict[str, str] | None = None,
        method: str = "POST",
    ) -> Any:
        """Send a request with retries. Return the response body, or None if refused or unanswered."""
        key = {"idempotency-key": f"customer-{next(self._numbers):024d}", "prefer": "wait=3"}
        request = Request(path, body, (headers or {}) | key, method)
        self.requests.append(request)
        if not await self.send(random, request, TRIES) and random.random() < RETRY_AFTER_RECOVERY_SHARE:
            await asyncio.sleep(max(0.0, self._key_times_s[-1] - self._cluster.loop.time()))
            await self.send(random, request, TRIES)
        return request.response_body if request.accepted else None


def _is_pending(status: int, body: Any) -> bool:
    """Return whether the request must be retried.

    A booking in the state "taking" is still reserving tickets.
    """
    return status in (202, 429, 503) or (isinstance(body, dict) and body.get("state") == "taking")
