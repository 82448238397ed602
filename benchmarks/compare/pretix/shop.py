"""Publishes events in pretix, and orders through its API."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from benchmarks.compare.pretix import checkout
from benchmarks.compare.pretix.installation import ORGANIZER, Installation
from benchmarks.compare.shop import PRETIX, post_order
from veltrix.lab.browsers.browser import Browser
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.plan import Person

_EVENTS = f"/api/v1/organizers/{ORGANIZER}/events/"
_TIMEOUT_S = 900.0
_SHORTEST_CHECKOUT = {
    "redirect_to_checkout_directly": True,
    "invoice_address_asked": False,
    "attendee_names_required": True,
}
"""Skips the cart's page, and asks only what Veltrix asks: a name and an address."""
_TICKET_HOLDERS = """
    SELECT orders.email FROM pretixbase_orderposition AS tickets
    JOIN pretixbase_order AS orders ON orders.id = tickets.order_id
    JOIN pretixbase_event AS events ON events.id = orders.event_id
    WHERE events.slug = '{slug}' AND orders.status = 'p' AND NOT tickets.canceled
"""


@dataclass(frozen=True)
class PretixShop:
    installation: Installation
    name: str = PRETIX

    @property
    def target(self) -> Target:
        return Target.of(self.installation.url)

    @property
    def pids(self) -> Sequence[int]:
        return self.installation.pids

    @property
    def authorization(self) -> dict[str, str]:
        return {"Authorization": f"Token {self.installation.token}"}

    async def publish(self, slug: str, capacity: int) -> "PretixEvent":
        """Create an event with the default plugins, which make no PDF tickets, and analyze the database."""
        starts = (datetime.now(UTC) + timedelta(days=60)).isoformat()
        event = {"slug": slug, "name": {"en": "A load test"}, "date_from": starts, "currency": "EUR"}
        ticket = {
            "name": {"en": "Standard"},
            "default_price": "0.00",
            "admission": True,
            "personalized": True,
        }
        path = f"{_EVENTS}{slug}/"
        await self._call("POST", _EVENTS, event)
        await self._call("PATCH", f"{path}settings/", _SHORTEST_CHECKOUT)
        item: int = (await self._call("POST", f"{path}items/", ticket))["id"]
        await self._call("POST", f"{path}quotas/", {"name": "House", "size": capacity, "items": [item]})
        await self._call("PATCH", path, {"live": True})
        self.installation.database.query("ANALYZE")
        return PretixEvent(self, slug, item)

    async def _call(self, method: str, path: str, body: Mapping[str, object]) -> Any:
        http = HttpClient(self.target, timeout_s=_TIMEOUT_S)
        try:
            response = await http.request(method, path, json.dumps(body).encode(), self.authorization)
        finally:
            await http.close()
        assert response.status < 300, (path, response.status, response.body[:500])
        return json.loads(response.body)


@dataclass(frozen=True)
class PretixEvent:
    shop: PretixShop
    slug: str
    item: int

    async def order(self, http: HttpClient, person: Person) -> None:
        order = {
            "email": person.email,
            "locale": person.locale,
            "send_email": True,
            "positions": [{"item": self.item, "attendee_name": person.name}],
        }
        await post_order(http, f"{_EVENTS}{self.slug}/orders/", order, self.shop.authorization)

    async def buy(self, browser: Browser, person: Person) -> bool:
        return await checkout.buy(browser, f"/{ORGANIZER}/{self.slug}/", person)

    async def ticket_holders(self) -> list[str]:
        return self.shop.installation.database.query(_TICKET_HOLDERS.format(slug=self.slug)).split()
