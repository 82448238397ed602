"""Builds the API request bodies for an event and an order.

Each case of the combinatorial sales tests (see `axes.py`) merges partial `Sale` objects into `BASE`.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

Json = dict[str, Any]

DAYS = {f"day-{week + 1}": datetime(2031, 4, 4, 10, tzinfo=UTC) + timedelta(weeks=week) for week in range(3)}
"""When the days of an event begin. A series has the first two as its dates."""
FIRST_DAY, SECOND_DAY, LAST_DAY = DAYS
DAY_LENGTH, SLOT_LENGTH = timedelta(hours=8), timedelta(hours=2)
SLOT_DELAY = timedelta(hours=3)
"""The offset of the ordered slot from the start of its day. It is not the earliest slot."""
BEFORE_EVENT = datetime(2031, 3, 14, 10, tzinfo=UTC)
TESTED_TYPE, ORDINARY_TYPE, NEXT_PRICE_STEP_TYPE = "tested", "ordinary", "regular"
"""Ticket type keys: the type that test cases vary, a plain one, and the first one's next price step."""
DONATION = "donation"
"""The key of a ticket type that, if the event has it, replaces the first ticket of the order."""
PARTY_SIZE = 2
"""The number of tickets in the order."""


@dataclass(frozen=True)
class Sale:
    """Event and order settings that can be merged: `BASE | Sale(quota=0)` is a sold-out event."""

    event: Json = field(default_factory=dict)
    ticket_type: Json = field(default_factory=dict)
    """The fields of the tested ticket type."""
    order: Json = field(default_factory=dict)
    ticket: Json = field(default_factory=dict)
    """The fields of each ordered ticket of the tested type."""
    quota: int | None = None
    """How many tickets of the tested and the ordinary type can be sold in total."""
    days: tuple[str, ...] | None = None
    """The event's days, as keys of `DAYS`."""
    mixed_party: bool | None = None
    """Whether the order's first ticket has the ordinary type instead of the tested one."""

    def __or__(self, other: Sale) -> Sale:
        return Sale(**_merge(vars(self), vars(other)))

    @property
    def ticket_types(self) -> dict[str, Json]:
        return {
            ticket_type["key"]: ticket_type for ticket_type in (self.ticket_type, *self.event["categories"])
        }

    @property
    def is_step_sold_out(self) -> bool:
        """Whether the early-bird tickets are gone, so that the next price step applies."""
        return {"key": "early", "capacity": 0} in self.event["pools"]

    @property
    def admits(self) -> int:
        """The number of people that one ticket admits. `party` and `quota` count tickets, not people."""
        return self.ticket_type.get("admits", 1)

    @property
    def party(self) -> list[Json]:
        """The request bodies of the ordered tickets."""
        tickets = [self.ticket] * PARTY_SIZE
        if self.mixed_party:
            tickets[0] = {"category": ORDINARY_TYPE} | select(self.ticket, "spot")
        if DONATION in self.ticket_types:
            tickets[0] = {"category": DONATION}
        # `spot` is a pattern for the reserved seat, such as "/C/{}" for row C. The tickets sit side by side:
        # if each admits two people, they begin at seats 1 and 3.
        return [
            ticket | {"spot": ticket["spot"].format(1 + index * self.admits)} if "spot" in ticket else ticket
            for index, ticket in enumerate(tickets)
        ]

    def event_body(self) -> Json:
        periods = [
            {"key": day, "starts_at": local_time(DAYS[day]), "ends_at": local_time(DAYS[day] + DAY_LENGTH)}
            for day in self.days
        ]
        body = self.event | {
            "categories": list(self.ticket_types.values()),
            "pools": [*self.event["pools"], {"key": "quota", "capacity": self.quota * self.admits}],
        }
        if NEXT_PRICE_STEP_TYPE in self.ticket_types:
            body = self._with_equal_steps(body)
        if len(periods) == 1:
            return body | select(periods[0], "starts_at", "ends_at")
        programme = [_merge(item, {"slots": {"day": FIRST_DAY}}) for item in body.get("programme", ())]
        return body | {"days": periods, "programme": programme}

    def _with_equal_steps(self, body: Json) -> Json:
        """Give the next price step the days, slots and questions of the tested type, as the console does."""
        body = deepcopy(body)
        slot_settings = (item["slots"] for item in body.get("programme", ()))
        for slots_or_question in (*slot_settings, *body.get("form", {}).get("questions", ())):
            if TESTED_TYPE in slots_or_question["categories"]:
                slots_or_question["categories"].append(NEXT_PRICE_STEP_TYPE)
        next_step = next(
            ticket_type for ticket_type in body["categories"] if ticket_type["key"] == NEXT_PRICE_STEP_TYPE
        )
        next_step |= select(self.ticket_type, "days", "hidden", "needs_code", "closes_at", "admits")
        return body


def _merge(first: Any, second: Any) -> Any:
    """Merge dictionaries and join lists. Any other value, including a tuple, is replaced."""
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {key: _merge(first.get(key), value) for key, value in second.items()}
    if isinstance(first, list) and isinstance(second, list):
        return list({_identity(item): item for item in first + second}.values())
    return first if second is None else second


def _identity(item: Any) -> str:
    return item["key"] if isinstance(item, dict) and "key" in item else repr(item)


def select(body: Json, *names: str) -> Json:
    return {name: body[name] for name in names if name in body}


def without(body: Any, *names: str) -> Any:
    """Return a copy with the named fields removed at every depth."""
    if isinstance(body, dict):
        return {name: without(value, *names) for name, value in body.items() if name not in names}
    return [without(item, *names) for item in body] if isinstance(body, list) else body


def shifted(body: Any, shift: timedelta) -> Any:
    """Return the event body with its days and programme moved by `shift`."""
    if isinstance(body, list):
        return [shifted(item, shift) for item in body]
    if not isinstance(body, dict):
        return body
    times = {
        name: local_time(datetime.fromisoformat(local) + shift)
        for name, local in select(body, "starts_at", "ends_at").items()
    }
    if "time" in body:
        times["time"] = local_time(datetime.fromisoformat(f"2031-01-01T{body['time']}") + shift)[11:]
    return {name: shifted(value, shift) for name, value in body.items()} | times


def extras_of(ticket: Json) -> list[Json]:
    return [*({"category": key} for key in ticket.get("addons", ())), *ticket.get("timed_addons", ())]


def local_time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%dT%H:%M}"


def ticket_type_body(key: str, price_minor: int, **fields: Any) -> Json:
    price = {"amount_minor": price_minor, "currency": "EUR"}
    return {"key": key, "price": price, "tax_percent": 19, "pools": ["room", "quota"]} | fields


BASE = Sale(
    event={
        "title": "Spring Fair",
        "time_zone": "UTC",
        "pools": [{"key": "room", "capacity": 24}, {"key": "extras", "capacity": 24}],
        "categories": [ticket_type_body(ORDINARY_TYPE, 6000)],
        "payment": {
            "at_door": True,
            "transfer": {"account_holder": "Example Society", "iban": "DE89370400440532013000", "days": 3},
        },
        "refund_steps": ({"hours": 24, "percent": 80},),
        "reminders": [],
    },
    ticket_type=ticket_type_body(TESTED_TYPE, 4800),
    order={"payment": "at_door"},
    ticket={"category": TESTED_TYPE},
    quota=20,
    days=tuple(DAYS),
)
"""All prices divide evenly by days and percentages, so that the model needs no rule for rounding."""
