"""Sends the organizer's and the buyer's requests for one test case (cell) of the combinatorial sales tests.

A cell combines a way to get tickets, event features, and an interlude: a change to the event before the
tickets are issued.
"""

from __future__ import annotations

import asyncio
import email
import json
import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from itertools import count
from typing import Any
from urllib.parse import urlencode

from tests.support.matrix.axes import SERIES_WAYS, UPLOAD, Way
from tests.support.matrix.cells import Cell
from tests.support.matrix.exceptions import differences_of, lacking_fields
from tests.support.matrix.sales import DAYS, FIRST_DAY, Json, extras_of, local_time, select, shifted, without
from tests.support.money_stories.transport import Response, Transport

BACKGROUND_WORK_S = 3
"""Virtual time in which jobs finish and mails are sent."""
FORM_HEADERS = {"content-type": "application/x-www-form-urlencoded"}
PDF = b"%PDF-1.4\n%%EOF\n"


class RefusedError(Exception):
    """A request got a status of 4xx."""


class ModelMismatchError(Exception):
    """The product differs from the model."""


def expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise ModelMismatchError(f"{subject}: {actual}, expected {expected}")


@dataclass
class Mail:
    content: bytes

    @cached_property
    def text(self) -> str:
        """The plain text, followed by the calendar files."""
        parts = email.message_from_bytes(self.content).walk()
        wanted = (part for part in parts if part.get_content_type() in ("text/plain", "text/calendar"))
        return "\n".join(part.get_payload(decode=True).decode() for part in wanted)


class Client:
    """An API client and mail reader that all cells of a run share."""

    def __init__(self, transport: Transport) -> None:
        self.transport = transport
        self.import_lock = asyncio.Lock()  # the platform refuses many imports at once
        self._numbers = count(1)
        self._mails = defaultdict[str, list[Mail]](list)

    def new_id(self) -> str:
        return f"id-{next(self._numbers):032d}"

    async def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        public: bool = False,
        media_type: str = "application/json",
    ) -> Response:
        headers = {} if public else {"authorization": f"Bearer {self.transport.api_key}"}
        if method != "GET":
            headers |= {"idempotency-key": self.new_id(), "content-type": media_type}
        if isinstance(body, dict):
            body = json.dumps(body).encode()
        response = await self.transport.request(method, path, headers, body or b"")
        if not response.ok:
            error = RefusedError if response.status < 500 else ModelMismatchError
            details = response.json if response.content.startswith(b"{") else {}
            route = re.sub(r"\w{20,}", "…", path)
            raise error(
                f"{method} {route}: {response.problem} {details.get('errors') or details.get('detail')}"
            )
        return response

    async def mails_to(self, address: str) -> list[Mail]:
        await asyncio.sleep(BACKGROUND_WORK_S)
        for recipient, content in await self.transport.new_mails():
            self._mails[recipient].append(Mail(content))
        return list(self._mails[address])


class Shop:
    """The event or series of one cell. `contact` is the person who should receive the tickets."""

    def __init__(self, client: Client, cell: Cell) -> None:
        self.client = client
        self.cell = cell
        self.sale = cell.before
        self.contact = self.new_contact()
        self.givers_order: Json = {}
        self.events: list[str] = []
        self.series = ""
        self._pending_shift = cell.interlude.postponed_by

    @property
    def path(self) -> str:
        return f"/v1/events/{self.events[0]}"

    def new_contact(self) -> Json:
        return {"name": "Guest", "email": f"{self.client.new_id()}@example.org"}

    async def get(self, path: str, *, public: bool = False) -> Json:
        return (await self.client.request("GET", path, public=public)).json

    async def post(self, path: str, body: Any = None, *, public: bool = False) -> Json:
        return (await self.client.request("POST", path, body, public=public)).json

    async def post_supported(self, path: str, body: Json, *, public: bool = False) -> Json:
        """Send a body without the fields that the way lacks, after checking that each of them is refused."""
        lacking = set(lacking_fields(differences_of(self.cell.way)))
        supported = without(body, *lacking)
        for name in sorted(lacking):
            if (attempt := without(body, *lacking - {name})) != supported:
                try:
                    await self.post(path, attempt, public=public)
                except RefusedError:
                    continue
                raise ModelMismatchError(f"'{name}' is accepted, although the way is declared to lack it")
        return await self.post(path, supported, public=public)

    async def mails(self) -> list[Mail]:
        return await self.client.mails_to(self.contact["email"])

    async def find_in_mails(self, pattern: str) -> str:
        """Return the pattern's first group from the latest matching mail."""
        for mail in reversed(await self.mails()):
            if match := re.search(pattern, mail.text):
                return match[1]
        raise ModelMismatchError(f"no mail has {pattern}")

    # The organizer

    async def open_event(self) -> str:
        body = shifted(self.sale.event_body(), -self._pending_shift)
        event = await self.post("/v1/events", body | {"slug": self.client.new_id()})
        await self.post(f"/v1/events/{event['id']}/open")
        return event["id"]

    async def set_up(self) -> None:
        self.events = [await self.open_event()]
        if self.cell.way in SERIES_WAYS:
            body = {
                "event": self.events[0],
                "rule": "FREQ=WEEKLY;COUNT=2",
                "open": True,
                "changeable_until": 2,
            }
            self.series = (await self.post("/v1/series", body))["id"]
            await asyncio.sleep(BACKGROUND_WORK_S)
            self.events = [
                date["event"] for date in (await self.get(f"/v1/series/{self.series}/dates"))["items"]
            ]

    async def play_interlude(self) -> None:
        """Apply the cell's change to the event, or to the first date of a series.

        Dates that are booked together keep equal settings.
        """
        before, self.sale = self.sale.event_body(), self.cell.after
        if patch := {
            name: value for name, value in self.sale.event_body().items() if value != before.get(name)
        }:
            for event in self.events if self.cell.way is Way.SEVERAL_DATES else self.events[:1]:
                await self.client.request("PATCH", f"/v1/events/{event}", patch)
        if self._pending_shift:
            for event, start in zip(self.events, DAYS.values(), strict=False):
                if self.cell.interlude.awaits_date:
                    await self.post(f"/v1/events/{event}/postpone", {"full_refund": False})
                body = {"starts_at": local_time(start), "full_refund": False}
                await self.post(f"/v1/events/{event}/reschedule", body)
            self._pending_shift = timedelta()
        if self.cell.interlude.cancels_slot:
            parts = (self.sale.ticket, *extras_of(self.sale.ticket))
            await self.post(
                f"{self.path}/slots/cancel", {"slots": [part["slot"] for part in parts if "slot" in part]}
            )
        if self.cell.interlude.cancels_day and len(self.sale.days) == 1:
            await self.post(f"{self.path}/cancel")
        elif self.cell.interlude.cancels_day:
            await self.post(f"{self.path}/days/{FIRST_DAY}/cancel", {"refund": True})

    async def orders(self) -> list[Json]:
        """Return the contact's registrations, in the order of the dates."""
        pages = [
            await self.get(f"/v1/events/{event}/registrations?consistency=strong") for event in self.events
        ]
        orders = (order for page in pages for order in page["items"])
        return [order for order in orders if order["contact"]["email"] == self.contact["email"]]

    async def record_payment(self, order: Json) -> None:
        body = {"amount_minor": order["payment"]["due_minor"]}
        if self.cell.ending:  # the box office refunds only what was paid there
            body["source"] = "at_door"
        await self.post(f"/v1/registrations/{order['id']}/payments", body)

    # The buyer

    async def order_body(self, event: str = "", tickets: list[Json] | None = None) -> Json:
        """Return the sale's order, with its files uploaded."""
        text = json.dumps({"contact": self.contact, "seats": tickets or self.sale.party} | self.sale.order)
        while UPLOAD in text:
            upload = await self.post(f"/v1/events/{event or self.events[0]}/answer-files", PDF)
            text = text.replace(json.dumps(UPLOAD), json.dumps(upload["answer"]), 1)
        return json.loads(text)

    async def order(self, event: str = "", tickets: list[Json] | None = None, **fields: Any) -> Json:
        """Place an order and return it, with its `path` for the organizer and its `own_path` for the
        buyer.
        """
        body = await self.order_body(event, tickets) | fields
        response = await self.post(f"/v1/events/{event or self.events[0]}/registrations", body, public=True)
        order = response["registration"]
        return order | {
            "path": f"/v1/registrations/{order['id']}",
            "own_path": f"/v1/registrations/{response['link']}",
        }

    async def buy(self, event: str = "", tickets: list[Json] | None = None, **fields: Any) -> Json:
        order = await self.order(event, tickets, **fields)
        await self.record_payment(order)
        return order

    async def checkout_total(self, page: str, fields: Json) -> int | None:
        """Return the total on the checkout's last page, or None if that page is not reached.

        In the form, `n.<type>` is a ticket count, and `s<index>.` prefixes one person's fields, among which
        `a.` is an add-on and `t.` an add-on's time slot.
        """
        fields = fields | {"step": "details", "redraw": "details", "seats": len(self.sale.party)}
        fields |= Counter(f"n.{ticket['category']}" for ticket in self.sale.party)
        fields |= {"code": self.sale.order["access_code"]} if "access_code" in self.sale.order else {}
        people = [
            person
            for ticket in self.sale.party
            for person in [
                ticket,
                *[select(ticket, "category")]
                * (self.sale.ticket_types[ticket["category"]].get("admits", 1) - 1),
            ]
        ]
        for index, ticket in enumerate(people):
            fields |= {"slot": ticket["slot"]} if "slot" in ticket else {}
            values = {name: ticket[name] for name in ("category", "spot") if name in ticket}
            values |= (
                {f"price.{ticket['category']}": ticket["price_minor"] // 100}
                if "price_minor" in ticket
                else {}
            )
            values |= {f"a.{key}": key for key in ticket.get("addons", ())}
            values |= {f"t.{extra['category']}": extra["slot"] for extra in ticket.get("timed_addons", ())}
            fields |= {f"s{index}.{name}": value for name, value in values.items()}
        response = await self.client.transport.request("POST", page, FORM_HEADERS, urlencode(fields).encode())
        total = re.search(rb'name="total" value="(\d+)"', response.content)
        return int(total[1]) if total else None
