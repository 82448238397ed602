"""An API client with which fault rehearsals sell and buy tickets.

It rotates through the given server URLs.

A link is the secret token that gives a buyer access to a registration.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from itertools import cycle
from typing import Any, Final, TypeVar

import httpx2

from veltrix.lab.load.client import ClientError

PRICE_MINOR: Final = 2000
REFUND_PERCENT: Final = 80
_REQUEST_TIMEOUT_S: Final = 75.0
_RETRY_INTERVAL_S: Final = 2.0
_RETRIED_STATUSES: Final = (HTTPStatus.ACCEPTED, HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE)
_BANK_ACCOUNT: Final = {"account_holder": "Rehearsal", "iban": "DE89370400440532013000", "days": 14}
_SELLER: Final = {
    "name": "Rehearsal",
    "street": "Example Street 1",
    "postal_code": "20457",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
}

T = TypeVar("T")
Json = dict[str, Any]


class Shop:
    """An API client that acts as the organizer, or as a buyer for `public` requests.

    Methods raise `ClientError` if a request is refused, or has no result within `patience_s`.
    """

    def __init__(self, client: httpx2.AsyncClient, urls: Sequence[str], key: str, patience_s: float) -> None:
        self._client = client
        self._urls = cycle(urls)
        self._api_key = key
        self.patience_s = patience_s

    async def send(
        self, method: str, path: str, body: Json | None = None, *, public: bool = False, key: str = ""
    ) -> httpx2.Response:
        """Send a request once. `key` is its Idempotency-Key."""
        headers = {} if public else {"authorization": f"Bearer {self._api_key}"}
        if method != "GET":
            headers["idempotency-key"] = key or secrets.token_hex(16)
        url = next(self._urls) + path
        return await self._client.request(method, url, json=body, headers=headers, timeout=_REQUEST_TIMEOUT_S)

    async def send_until_decided(
        self, method: str, path: str, body: Json | None = None, *, public: bool = False
    ) -> httpx2.Response:
        """Retry a request with the same idempotency key until it is accepted or refused.

        A booking in the state "taking" is still reserving its tickets, so it is retried too.
        """
        key = secrets.token_hex(16)

        async def attempt() -> httpx2.Response | None:
            try:
                response = await self.send(method, path, body, public=public, key=key)
            except httpx2.TransportError:
                return None
            is_pending = response.status_code in _RETRIED_STATUSES or b'"state":"taking"' in response.content
            return None if is_pending else response

        return await self.poll_until(attempt, f"{method} {path} was not decided")

    async def call(self, method: str, path: str, body: Json | None = None, *, public: bool = False) -> Json:
        """Send a request that must succeed, and return its JSON body."""
        response = await self.send_until_decided(method, path, body, public=public)
        if not response.is_success:
            raise ClientError(f"{method} {path}: {response.status_code} {response.text[:300]}")
        return dict(response.json()) if response.content else {}

    async def poll_until(self, attempt: Callable[[], Awaitable[T | None]], failure: str) -> T:
        """Repeat `attempt` and return its first truthy result. `failure` begins the timeout's message."""
        deadline_s = time.monotonic() + self.patience_s
        while not (result := await attempt()):
            if time.monotonic() > deadline_s:
                raise ClientError(f"{failure} within {self.patience_s:.0f} s")
            await asyncio.sleep(_RETRY_INTERVAL_S)
        return result

    async def connect_stripe(self, api_key: str, signing_secret: str) -> None:
        """Set up online payments and invoices."""
        account = {"provider": "stripe", "secret": api_key, "notice_secret": signing_secret}
        await self.call("PUT", "/v1/payment-account", account)
        await self.call("PUT", "/v1/invoice-details", _SELLER)

    async def open_event(self, capacity: int, **changes: object) -> str:
        """Open an event in two months that takes cards and bank transfers, and return its id."""
        day = (datetime.now(UTC) + timedelta(days=60)).date()
        price = {"amount_minor": PRICE_MINOR, "currency": "EUR"}
        spec = {
            "slug": f"paid-{secrets.token_hex(3)}",
            "title": "Rehearsal of payments",
            "time_zone": "Europe/Berlin",
            "starts_at": f"{day}T19:00",
            "ends_at": f"{day}T21:00",
            "pools": [{"key": "seats", "capacity": capacity}],
            "categories": [
                {"key": "ticket", "title": "Ticket", "pools": ["seats"], "price": price, "tax_percent": 19}
            ],
            "refund_steps": [{"hours": 24, "percent": REFUND_PERCENT}],
            "payment": {"online": {}, "transfer": _BANK_ACCOUNT},
        }
        event = str((await self.call("POST", "/v1/events", spec | changes))["id"])
        await self.call("POST", f"/v1/events/{event}/open")
        return event

    async def open_series(self, occurrences: int, capacity: int, **options: object) -> list[str]:
        """Open a weekly series of events like the event of `open_event`, and return the event ids."""
        rule = f"FREQ=WEEKLY;COUNT={occurrences}"
        body = {"event": await self.open_event(capacity), "rule": rule, "open": True, **options}
        series = (await self.call("POST", "/v1/series", body))["id"]

        async def open_events() -> list[str] | None:
            dates = (await self.call("GET", f"/v1/series/{series}/dates"))["items"]
            events = [date["event"] for date in dates if date.get("event")]
            statuses = [(await self.call("GET", f"/v1/events/{event}"))["status"] for event in events]
            return events if statuses == ["open"] * occurrences else None

        return await self.poll_until(open_events, "the series did not open")

    async def request_order(self, events: Sequence[str], email: str, **options: object) -> httpx2.Response:
        """Ask for one ticket of each event: a registration for one, and a booking for several."""
        body: Json = {"contact": {"name": "Buyer", "email": email}, "payment": "online", **options}
        tickets = [{"category": "ticket"}]
        if len(events) == 1:
            path = f"/v1/events/{events[0]}/registrations"
            body["seats"] = tickets
        else:
            path = "/v1/bookings"
            body["dates"] = [{"event": event, "seats": tickets} for event in events]
        return await self.send_until_decided("POST", path, body, public=True)

    async def order(self, events: Sequence[str], email: str, **options: object) -> list[str]:
        """Place an order that must succeed, and return the links of its registrations."""
        response = await self.request_order(events, email, **options)
        result = response.json()
        links = [part.get("link") for part in result.get("dates", [result])]
        if not response.is_success or not all(links):
            raise ClientError(f"the order was refused: {response.status_code} {response.text[:300]}")
        return links

    async def open_checkout(self, link: str) -> str:
        """Start an online payment, and return the URL of the provider's page."""

        async def page_url() -> str | None:
            path = f"/v1/registrations/{link}/online-payments"
            return (await self.call("POST", path, public=True)).get("url")

        return await self.poll_until(page_url, "no payment page opened")

    async def registration(self, link: str) -> Mapping[str, Any]:
        result = await self.call("GET", f"/v1/registrations/{link}", public=True)
        return dict(result.get("registration", result))

    async def statuses(self, links: Sequence[str]) -> list[str]:
        return [(await self.registration(link))["status"] for link in links]

    async def paid_minor(self, links: Sequence[str]) -> int:
        """Return the total paid for these registrations, minus refunds."""
        return sum([(await self.registration(link))["payment"]["paid_minor"] for link in links])

    async def wait_for_status(self, status: str, links: Sequence[str]) -> None:
        async def have_status() -> bool:
            return set(await self.statuses(links)) == {status}

        await self.poll_until(have_status, f"not all tickets were {status}")
