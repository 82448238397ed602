"""The four axes of the combinatorial sales tests, as plain data.

A way is how a person gets a ticket. A feature is an event setting, such as numbered seats. An interlude is
something that happens between the start and the end of the way, such as a price rise. A way out is how
the money goes back.

Ways and features are configured by a `Sale`: fragments of the API bodies for the `event`, the tested
`ticket_type`, the `order` and each ordered `ticket`. `|` merges the fragments of two sales.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum, auto
from typing import NamedTuple

from tests.support.matrix.sales import (
    BEFORE_EVENT,
    DAYS,
    DONATION,
    FIRST_DAY,
    NEXT_PRICE_STEP_TYPE,
    ORDINARY_TYPE,
    PARTY_SIZE,
    SLOT_DELAY,
    SLOT_LENGTH,
    TESTED_TYPE,
    Json,
    Sale,
    ticket_type_body,
)

CODE, CODE_USES = "SPRING-FAIR", 5
FILE_QUESTION = "permit"
UPLOAD = "the uploaded file"
"""A placeholder in answers, which is replaced by the reference to an uploaded file."""
BILLING_ADDRESS = {
    "name": "Example Ltd",
    "street": "2 Road",
    "postal_code": "10115",
    "city": "Berlin",
    "country": "DE",
}


class Way(StrEnum):
    """A way to get a ticket or an extra (an add-on)."""

    CHECKOUT = auto()
    INVITATION = auto()
    ORGANIZER_ADDS = auto()
    ALREADY_PAID = auto()
    """The organizer adds an order and marks it as paid."""
    IMPORT = auto()
    IMPORTED_EXPORT = auto()
    """The order is exported from another event and imported into this one."""
    BOX_OFFICE = auto()
    APPROVAL = auto()
    APPROVAL_AFTER_DECLINING = auto()
    WAITLIST = auto()
    DRAW = auto()
    DRAW_CONFIRMED_LATE = auto()
    """The entrant of a ticket lottery confirms their address only after the interlude."""
    LATE_PAYMENT = auto()
    """A bank transfer arrives after the order has expired."""
    ADDED_GUEST = auto()
    """The organizer adds a ticket to an existing order."""
    COMPANION = auto()
    """An invited guest adds a ticket for a companion."""
    CHANGE_OF_TYPE = auto()
    ADDED_EXTRA = auto()
    TICKET_TRANSFER = auto()
    SEVERAL_DATES = auto()
    PASS = auto()
    CHANGE_OF_DATE = auto()
    CHANGE_OF_DATE_BY_STAFF = auto()


APPROVALS = (Way.APPROVAL, Way.APPROVAL_AFTER_DECLINING)
DRAWS = (Way.DRAW, Way.DRAW_CONFIRMED_LATE)
DATE_CHANGES = (Way.CHANGE_OF_DATE, Way.CHANGE_OF_DATE_BY_STAFF)
SERIES_WAYS = (Way.SEVERAL_DATES, Way.PASS, *DATE_CHANGES)
WAITING_WAYS = (*APPROVALS, Way.WAITLIST, *DRAWS, Way.LATE_PAYMENT)
"""Ways in which the order is placed before the interlude, and is admitted after it."""
AMENDING_WAYS = (Way.ADDED_GUEST, Way.COMPANION, Way.CHANGE_OF_TYPE)
"""Ways that add a ticket of the tested type to a paid order for an ordinary ticket."""
WAYS_KEEPING_SEATS = (Way.ADDED_EXTRA, Way.TICKET_TRANSFER)
"""Ways in which the tickets are paid before the interlude, and keep their seats."""


def _extra(key: str, price_minor: int) -> Json:
    return ticket_type_body(key, price_minor, pools=["extras"], addon_to=[])


def _slots(key: str, type_key: str) -> Json:
    row = {"key": key, "minutes": SLOT_LENGTH.seconds // 60, "count": 3, "capacity": 9}
    start = DAYS[FIRST_DAY] + SLOT_DELAY - SLOT_LENGTH
    return {"time": f"{start:%H:%M}", "title": key, "slots": row | {"categories": [type_key]}}


def private_slot(smallest_group: int) -> Sale:
    item = _slots("entry", TESTED_TYPE)
    item["slots"] |= {"exclusive": True, "min_people": smallest_group}
    return Sale(event={"programme": [item]}, ticket={"slot": "entry/2"})


def _question(key: str, kind: str, version: int = 1) -> Json:
    question = {"key": key, "label": key, "kind": kind, "scope": "seat", "categories": [TESTED_TYPE]}
    return {"form": {"version": version, "questions": [question | {"required": True}]}}


_APPOINTMENT = Sale(
    event={"categories": [_extra("tour", 900)], "programme": [_slots("tour", "tour")]},
    ticket={"timed_addons": [{"category": "tour", "slot": "tour/2"}]},
)
_DAY_TICKET = Sale(ticket_type={"days": (FIRST_DAY,)})

FEATURE_GROUPS: tuple[dict[str, Sale], ...] = (
    {
        "single day": Sale(days=(FIRST_DAY,)),
        "day ticket": _DAY_TICKET,
        "day ticket in a mixed party": _DAY_TICKET | Sale(mixed_party=True),
        "entry time": Sale(event={"programme": [_slots("entry", TESTED_TYPE)]}, ticket={"slot": "entry/2"}),
        "private slot": private_slot(smallest_group=2),
        "appointment": _APPOINTMENT,
        "donation": Sale(event={"categories": [ticket_type_body(DONATION, 3000, admits=0, pools=[])]}),
    },
    {
        # `hall` is the seating plan. Each ticket requests a seat in row C, whose number replaces "{}".
        "seats": Sale(event={"hall": "[room]\nA-C: 1-8", "choose_spots": True}, ticket={"spot": "/C/{}"}),
        "tables": Sale(event={"hall": "[room]\n#1-6: 1-4"}),
    },
    {"extra": Sale(event={"categories": [_extra("meal", 1500)]}, ticket={"addons": ["meal"]})},
    {"question": Sale(event=_question("diet", "text"), ticket={"answers": {"diet": "vegan"}})},
    {"file": Sale(event=_question(FILE_QUESTION, "file"), ticket={"answers": {FILE_QUESTION: UPLOAD}})},
    {
        "second ticket cheaper": Sale(event={"quantity_discounts": [{"min_tickets": 2, "percent": 50}]}),
        "group discount": Sale(
            event={"quantity_discounts": [{"min_tickets": 2, "percent": 10, "all_tickets": True}]}
        ),
    },
    {
        "limited code": Sale(
            event={"access_codes": [{"code": CODE, "uses": CODE_USES, "discount": {"percent": 25}}]},
            order={"access_code": CODE},
        ),
        "required code": Sale(
            event={"access_codes": [{"code": CODE, "uses": CODE_USES}]}, order={"access_code": CODE}
        ),
    },
    {"late joiners": Sale(event={"prorated": True})},
    {
        "early bird": Sale(
            event={
                "pools": [{"key": "early", "capacity": 9}],
                "categories": [ticket_type_body(NEXT_PRICE_STEP_TYPE, 5400, after=TESTED_TYPE)],
            },
            ticket_type={"pools": ["early"]},
        ),
        "chosen price": Sale(ticket_type={"minimum_minor": 1200}, ticket={"price_minor": 3600}),
    },
    {
        "bank transfer": Sale(order={"payment": "transfer"}),
        "online payment": Sale(event={"payment": {"online": {"minutes": 600}}}, order={"payment": "online"}),
    },
    {"invoice": Sale(order={"invoice": BILLING_ADDRESS})},
    {
        "group ticket": Sale(
            event={"categories": [ticket_type_body(ORDINARY_TYPE, 6000, admits=3)]}, ticket_type={"admits": 3}
        )
    },
)
"""The features of one group are alternatives, so a combination takes at most one of them."""
FEATURES = {name: sale for group in FEATURE_GROUPS for name, sale in group.items()}

WAY_SETTINGS: dict[Way, Sale] = {
    **dict.fromkeys(APPROVALS, Sale(event={"needs_approval": True})),
    **dict.fromkeys(DRAWS, Sale(event={"draw": {"beacon": False}})),
    **dict.fromkeys(SERIES_WAYS, FEATURES["single day"]),
    **dict.fromkeys(AMENDING_WAYS, Sale(mixed_party=True)),
    Way.WAITLIST: Sale(event={"waitlist": {"size": 9}}, quota=PARTY_SIZE),
    Way.LATE_PAYMENT: FEATURES["bank transfer"],
    Way.ADDED_EXTRA: FEATURES["extra"] | Sale(mixed_party=False),
    Way.ALREADY_PAID: Sale(order={"paid": True}, ticket={"price_minor": 4800}),
    Way.TICKET_TRANSFER: Sale(event={"passing_on": True}),
}


@dataclass(frozen=True)
class Interlude:
    """Something that happens to the event while a person is getting tickets.

    The event has the settings `plan` from the start. At the time `until`, the organizer applies `change`. The
    interlude requires one of the features in `only_with`, if any, and excludes those in `not_with`.
    """

    change: Sale = field(default_factory=Sale)
    plan: Sale = field(default_factory=Sale)
    until: datetime = BEFORE_EVENT
    cancels_day: bool = False
    cancels_slot: bool = False
    postponed_by: timedelta = timedelta()
    """How much earlier the event is first scheduled, before it moves to the times that the model expects."""
    awaits_date: bool = False
    """Whether the event is postponed without a date before it moves."""
    only_with: tuple[str, ...] = ()
    not_with: tuple[str, ...] = ()

    def fits(self, features: tuple[str, ...]) -> bool:
        has_needed = not self.only_with or any(name in features for name in self.only_with)
        return has_needed and not any(name in features for name in self.not_with)


_SLOT_FEATURES = ("entry time", "private slot", "appointment")
_CLOSED = {"closes_at": (BEFORE_EVENT - timedelta(1)).isoformat()}

INTERLUDES = {
    "nothing": Interlude(),
    "day passes": Interlude(until=DAYS[FIRST_DAY] + timedelta(2)),
    "day is cancelled": Interlude(cancels_day=True),
    "slot begins": Interlude(
        until=DAYS[FIRST_DAY] + SLOT_DELAY + timedelta(minutes=5), only_with=_SLOT_FEATURES
    ),
    "slot is cancelled": Interlude(cancels_slot=True, only_with=_SLOT_FEATURES),
    "event is postponed": Interlude(postponed_by=timedelta(days=8, hours=2)),
    "event awaits a new date": Interlude(postponed_by=timedelta(days=1), awaits_date=True),
    "event is brought forward": Interlude(postponed_by=-timedelta(hours=1)),
    "price rises": Interlude(Sale(ticket_type={"price": {"amount_minor": 7200}})),
    "price falls": Interlude(Sale(ticket_type={"price": {"amount_minor": 2400}})),
    "VAT is corrected": Interlude(Sale(ticket_type={"tax_percent": 7})),
    "terms worsen": Interlude(Sale(event={"refund_steps": ({"hours": 24, "percent": 30},)})),
    "places run out": Interlude(Sale(quota=0)),
    "price step sells out": Interlude(
        Sale(event={"pools": [{"key": "early", "capacity": 0}]}), only_with=("early bird",)
    ),
    "sale ends": Interlude(Sale(event={"windows": [_CLOSED]})),
    "presale ends": Interlude(plan=Sale(ticket_type=_CLOSED)),
    "type is withdrawn": Interlude(Sale(ticket_type=_CLOSED)),
    "type is hidden": Interlude(Sale(ticket_type={"hidden": True, "needs_code": True})),
    "order limit falls": Interlude(
        Sale(event={"seats_per_registration": 1}),
        not_with=("second ticket cheaper", "group discount", "group ticket"),
    ),
    "personal limit falls": Interlude(Sale(event={"seats_per_person": 1}), not_with=("group ticket",)),
    "invitation is required": Interlude(Sale(event={"invited_only": True})),
    "question is added": Interlude(Sale(event=_question("club", "text", version=2))),
}


class WayOut(StrEnum):
    """A way to a refund. A way for one ticket takes the order's last."""

    HOLDER_CANCELS_ORDER = auto()
    HOLDER_CANCELS_TICKET = auto()
    STAFF_CANCEL_TICKET = auto()
    BULK_CANCELLATION = auto()
    BOX_OFFICE = auto()
    PART_OF_PRICE = auto()
    PART_OF_CANCELLED_EVENT = auto()
    UNUSED_OF_CANCELLED_EVENT = auto()
    ALL_OF_CANCELLED_EVENT = auto()
    BOX_OFFICE_OF_CANCELLED_EVENT = auto()

    @property
    def follows_cancelled_event(self) -> bool:
        return self.endswith("cancelled_event")


PARTIAL_PERCENT = 20


class Prelude(StrEnum):
    """What happens to a paid order before the way out."""

    NOTHING = auto()
    USED = auto()
    """The last person of the last ticket is checked in, while the terms still promise a refund."""
    PASSED_ON = auto()
    RAIN_DATE = auto()
    """The event begins, and is moved with its used tickets valid again."""
    RAIN_DATE_WITH_OFFER = auto()


class Ending(NamedTuple):
    prelude: Prelude
    way_out: WayOut
