"""Generates random API scenarios ("stories"), which reveal differences in behaviour between releases.

A story opens an event on a `Site` (an in-process installation in virtual time), and then places, pays and
changes orders. Choices depend only on the seed, so every release receives the same requests.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

from tests.support.released.behaviour import shop
from tests.support.released.behaviour.site import Site

STEPS = 12
NAMES = ("Ada", "Bob", "Cleo", "Dan", "Eve", "Finn")
BASKETS = (("std",), ("std", "std"), ("vip", "std"), ("free",))
"""The ticket types that one order may contain."""
EVENT_OVERRIDES_BY_KIND: dict[str, shop.Json] = {
    "online": {"payment": shop.PAYMENT | {"online": {"minutes": 600}}},
    "waitlist": {
        "pools": [{"key": "room", "capacity": 4}, {"key": "kitchen", "capacity": 1}],
        "waitlist": {"size": 5},
    },
    "series": {},
    "approval": {"needs_approval": True},
    "holds": {"payment": None, "holds": {"ttl_s": 86_400, "registrant_may_confirm": True}},
    "plain": {},
}


def parts_of(seed: int) -> list[Callable[[Site], None]]:
    """Return the parts of a story. About half of the stories have two parts, with an upgrade in between."""
    kind = list(EVENT_OVERRIDES_BY_KIND)[seed % len(EVENT_OVERRIDES_BY_KIND)]

    def begin(site: Site) -> None:
        site.memory.notes["sale"] = sale = Sale(Random(seed), kind)
        sale.set_up(site)
        sale.play(site)

    def end(site: Site) -> None:
        site.memory.notes["sale"].play(site)
        site.memory.notes["sale"].finish(site)

    def whole(site: Site) -> None:
        begin(site)
        end(site)

    # Seeds cycle through the kinds. Adding the cycle's number upgrades each kind in every other cycle.
    cycle = seed // len(EVENT_OVERRIDES_BY_KIND)
    can_upgrade = kind != "online"  # the fake payment provider's state is not saved between parts
    has_upgrade = can_upgrade and (seed + cycle) % 2 == 1
    return [begin, end] if has_upgrade else [whole]


@dataclass
class Sale:
    """A random sequence of orders and order changes for one event of the given kind."""

    random: Random
    kind: str
    event: str = ""
    dates: list[str] = field(default_factory=list)
    orders: list[shop.Order] = field(default_factory=list)
    change_count: int = 0
    """Makes each corrected name a new one. The story "same name" covers the other case."""

    def set_up(self, site: Site) -> None:
        if self.kind == "online":
            site.api("PUT", "/v1/payment-account", site.provider.account)
        terms = self.random.choice([[], [{"hours": 24, "percent": 50}], [{"hours": 24, "percent": 100}]])
        self.event = shop.open_event(site, refund_steps=terms, **EVENT_OVERRIDES_BY_KIND[self.kind])
        if self.kind == "series":
            body = {"event": self.event.rpartition("/")[2], "rule": "FREQ=WEEKLY;COUNT=3", "open": True}
            series = site.api("POST", "/v1/series", body | {"changeable_until": 2})["id"]
            self.dates = [date["event"] for date in site.api("GET", f"/v1/series/{series}/dates")["items"]]

    def play(self, site: Site) -> None:
        for step in range(STEPS):
            if step % 4 == 0:
                self._register(site)
            else:
                # Change one of the last two orders, more often the newest.
                self._change(site, self.random.choice([*self.orders[-2:], self.orders[-1]]))
        site.wait(days=self.random.choice([1, 8, 30]))

    def finish(self, site: Site) -> None:
        site.api("PATCH", self.event, {"venue": "Town hall"})
        site.api("POST", f"{self.event}/{self.random.choice(['close', 'cancel'])}")
        site.api("POST", f"{self.event}/refund-files", {})
        site.api(
            "POST", f"{self.event}/erasures", {"email": shop.contact(self.random.choice(NAMES))["email"]}
        )
        shop.read_everything(site)
        site.command("audit")

    def _register(self, site: Site) -> None:
        choose = self.random.choice
        method = "online" if self.kind == "online" else choose(["transfer", "transfer", "at_door"])
        fields = {} if self.kind == "holds" else {"payment": method} | choose([{}, {"invoice": shop.COMPANY}])
        public = choose([True, True, False])
        order = shop.register(site, self.event, choose(NAMES), *choose(BASKETS), public=public, **fields)
        self.orders.append(order)
        if self.random.random() < 0.25:  # leave a quarter of the new orders unapproved, unconfirmed or unpaid
            return
        if self.kind == "approval":
            site.api("POST", f"{order.path()}/{choose(['approve', 'approve', 'decline'])}", {})
        if self.kind == "holds":
            site.api("POST", f"{order.path(public=public)}/confirm", {}, public=public)
        elif self.kind == "online":
            refund = {"payment": shop.pay_online(site, order), "amount_minor": 500, "accept_less": True}
            if choose([True, False]):
                site.api("POST", f"{order.path()}/refunds", refund)
        else:
            shop.pay_by_bank(site, order, choose([40, 80, 110]))

    def _change(self, site: Site, order: shop.Order) -> None:
        choose = self.random.choice
        self.change_count += 1
        ticket = {"seat": order.ticket_number}
        changes: list[tuple[str, str, Any]] = [
            ("POST", "/cancel", {}),
            ("POST", "/cancel", ticket),
            ("POST", "/move", ticket | {"category": choose(["std", "vip"])}),
            ("POST", "/addons", ticket | {"category": "meal"}),
            ("POST", "/transfer", {"contact": shop.contact(choose(NAMES))} | choose([{}, ticket])),
            ("POST", "/invoices", {"buyer": shop.COMPANY | {"street": choose(["Ring 3", "Ring 4"])}}),
            ("PATCH", "", {"contact": {"name": f"{choose(NAMES)} {self.change_count}"}}),
            ("PUT", "/refund-account", {"account_holder": "Kim Payer", "iban": shop.BUYER_IBAN}),
            *(("POST", "/other-dates", {"event": date}) for date in self.dates),
        ]
        if not (public := choose([True, False])):
            changes += [
                ("POST", "/payments", {"amount_minor": choose([1500, 4000, -1500])}),
                ("POST", "/money-returns", choose([{}, {"keep": True}, {"percent": 25}])),
                ("POST", "/seats", {"category": "std"}),
                ("POST", "/tickets", {}),
            ]
        method, action, body = choose(changes)
        site.api(method, order.path(public=public) + action, body, public=public)
