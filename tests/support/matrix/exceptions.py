"""Lists how each way to get tickets (import, box office, waitlist and so on) differs from the checkout.

The model of the combinatorial sales tests (`model.py`) applies these differences to its expected outcome.
Every row is a product decision, never a known bug.
"""

from dataclasses import dataclass
from enum import Enum, auto

from tests.support.matrix.axes import (
    AMENDING_WAYS,
    APPROVALS,
    DATE_CHANGES,
    DRAWS,
    SERIES_WAYS,
    WAITING_WAYS,
    WAYS_KEEPING_SEATS,
    Way,
)


class Policy(Enum):
    """A sales restriction that the checkout enforces, and that another way may ignore.

    Hard limits, such as a cancelled day or a sold-out event, are omitted so that no row can override them.
    """

    SALE_PERIOD = auto()
    TYPE_SALE_PERIOD = auto()
    WITHDRAWN_TYPE = auto()
    HIDDEN_TYPE = auto()
    REQUIRED_CODE = auto()
    ORDER_LIMIT = auto()
    PERSONAL_LIMIT = auto()
    INVITATION = auto()
    REQUIRED_ANSWER = auto()
    BEGUN_SLOT = auto()
    PAST_PERIOD = auto()


class Rule(Enum):
    """A rule that applies to a way but not to the checkout."""

    KEEPS_LIST_PRICE = auto()  # price changes since the order do not apply
    GETS_LOWERED_PRICE = auto()  # except for a price that has fallen
    KEEPS_TERMS = auto()  # changes of the refund terms since the order do not apply
    DEDUCTS_REFUNDED_DAYS = auto()  # cancelled days are not charged
    PAYS_FOR_PAST_DAYS = auto()  # there is no reduction for joining late
    STATED_PRICE = auto()  # the request may set the price
    PREPAID = auto()  # the ticket costs nothing, because a pass pays for it
    NO_CODE_FOR_NEW_TICKET = auto()  # the order's access code does not apply to an added ticket
    NO_MORE_EXPENSIVE_DATE = auto()  # moving to a date with a higher price is refused
    NEXT_PRICE_STEP = auto()  # a sold-out step, such as early bird, is replaced by the next one
    DROPS_LAPSED_PARTS = auto()  # tickets that can no longer be used are dropped, and the rest is accepted
    FORGETS_ANSWERS = auto()  # the ticket loses its form answers
    RETURN_KEEPS_DISCOUNTS = auto()  # returning one ticket does not reprice the others
    KEEPS_CHOSEN_DISCOUNT = auto()  # a chosen price stays reduced by the code of the original order
    OMITS_FILES = auto()  # uploaded files are not carried over
    AUTO_ASSIGNS_SEATS = auto()  # a requested seat is ignored


@dataclass(frozen=True)
class UnsupportedField:
    """A field that the way's request does not support. The API must reject it rather than ignore it."""

    field: str


@dataclass(frozen=True)
class IncompatibleWith:
    """A feature or event change (interlude) that the API must refuse to combine with the way."""

    name: str


Difference = Policy | Rule | UnsupportedField | IncompatibleWith

_STAFF_WAYS = (Way.ORGANIZER_ADDS, Way.ALREADY_PAID, Way.IMPORT, Way.IMPORTED_EXPORT, Way.ADDED_GUEST)
_WAYS_WITH_EXISTING_ORDER = (*WAITING_WAYS, *WAYS_KEEPING_SEATS, *DATE_CHANGES)
_AVAILABILITY_POLICIES = (
    Policy.SALE_PERIOD,
    Policy.TYPE_SALE_PERIOD,
    Policy.WITHDRAWN_TYPE,
    Policy.HIDDEN_TYPE,
)

EXCEPTIONS: tuple[tuple[str, tuple[Way, ...], tuple[Difference, ...]], ...] = (
    (
        "Organizers decide who comes, and may record a past visit.",
        _STAFF_WAYS,
        (
            *_AVAILABILITY_POLICIES,
            Policy.INVITATION,
            Policy.REQUIRED_CODE,
            Policy.BEGUN_SLOT,
            Policy.PAST_PERIOD,
        ),
    ),
    (
        "Organizers may enlarge an order beyond its limits.",
        (Way.ADDED_GUEST,),
        (Policy.ORDER_LIMIT, Policy.PERSONAL_LIMIT),
    ),
    ("An amount that was received is recorded as stated.", (Way.ALREADY_PAID,), (Rule.STATED_PRICE,)),
    (
        "The box office sells to anybody present, even after the online sale has ended.",
        (Way.BOX_OFFICE,),
        (
            Policy.SALE_PERIOD,
            Policy.TYPE_SALE_PERIOD,
            Policy.INVITATION,
            Policy.REQUIRED_CODE,
            Policy.BEGUN_SLOT,
        ),
    ),
    (
        "The box office has no form to fill in. Answers and an invoice can follow on the order's page.",
        (Way.BOX_OFFICE,),
        (
            Policy.REQUIRED_ANSWER,
            *map(UnsupportedField, ("answers", "access_code", "payment", "invoice", "price_minor")),
        ),
    ),
    (
        "An export lists people and their tickets, without their files or how they paid.",
        (Way.IMPORTED_EXPORT,),
        (Rule.OMITS_FILES, *map(UnsupportedField, ("access_code", "payment", "invoice"))),
    ),
    (
        "An export has a chosen price as it was charged.",
        (Way.IMPORTED_EXPORT,),
        (Rule.KEEPS_CHOSEN_DISCOUNT,),
    ),
    (
        "The sales policy was met, and the price accepted, when the tickets were ordered.",
        _WAYS_WITH_EXISTING_ORDER,
        (
            Policy.TYPE_SALE_PERIOD,
            Policy.WITHDRAWN_TYPE,
            Policy.HIDDEN_TYPE,
            Policy.INVITATION,
            Policy.ORDER_LIMIT,
            Policy.REQUIRED_ANSWER,
            Rule.KEEPS_LIST_PRICE,
        ),
    ),
    (
        "Nobody who has waited for a seat is asked for more than the event's page shows.",
        (*APPROVALS, *DRAWS, Way.WAITLIST),
        (Rule.GETS_LOWERED_PRICE,),
    ),
    (
        "The end of the sale stops only further orders, entries, tickets and extras.",
        (
            *APPROVALS,
            Way.WAITLIST,
            Way.DRAW,
            Way.LATE_PAYMENT,
            Way.CHANGE_OF_TYPE,
            Way.TICKET_TRANSFER,
            *DATE_CHANGES,
        ),
        (Policy.SALE_PERIOD,),
    ),
    (
        "An order keeps its refund terms, and never pays for a day that was refunded since.",
        (*_WAYS_WITH_EXISTING_ORDER, *AMENDING_WAYS),
        (Rule.KEEPS_TERMS, Rule.DEDUCTS_REFUNDED_DAYS),
    ),
    (
        "Applicants and late payers asked in time, and pay the amount that they accepted.",
        (*APPROVALS, Way.LATE_PAYMENT),
        (Rule.PAYS_FOR_PAST_DAYS, Policy.BEGUN_SLOT),
    ),
    (
        "The holder had a place on the days that are over.",
        (*WAYS_KEEPING_SEATS, Way.CHANGE_OF_TYPE),
        (Rule.PAYS_FOR_PAST_DAYS,),
    ),
    (
        "A new holder neither sees the buyer's answers, nor changes the buyer's prices.",
        (Way.TICKET_TRANSFER,),
        (Rule.FORGETS_ANSWERS, Rule.RETURN_KEEPS_DISCOUNTS),
    ),
    (
        "A ticket transfer allocates no new seat.",
        (Way.TICKET_TRANSFER,),
        (Policy.BEGUN_SLOT, Policy.PAST_PERIOD),
    ),
    (
        "The buyer is not there to choose again, so the order gets what can still be used.",
        (*WAITING_WAYS, *WAYS_KEEPING_SEATS),
        (Rule.DROPS_LAPSED_PARTS,),
    ),
    (
        "The price is already fixed, so the seat may come from any price step.",
        (*APPROVALS, Way.PASS, *DATE_CHANGES),
        (Rule.NEXT_PRICE_STEP,),
    ),
    (
        "Like the checkout page, the box office switches to the next price step when one sells out.",
        (Way.BOX_OFFICE,),
        (Rule.NEXT_PRICE_STEP,),
    ),
    (
        "A pending order cannot reserve a particular seat.",
        (*APPROVALS, Way.WAITLIST, *DRAWS),
        (Rule.AUTO_ASSIGNS_SEATS,),
    ),
    (
        "The request names only a type and a slot. Seats, extras and answers have requests of their own.",
        AMENDING_WAYS,
        (
            Policy.REQUIRED_ANSWER,
            *map(UnsupportedField, ("spot", "addons", "timed_addons", "answers", "price_minor")),
        ),
    ),
    (
        "An access code applies only to the tickets that were ordered with it.",
        (Way.ADDED_GUEST, Way.COMPANION),
        (Rule.NO_CODE_FOR_NEW_TICKET,),
    ),
    ("A change of type admits nobody new.", (Way.CHANGE_OF_TYPE,), (Policy.ORDER_LIMIT, Policy.INVITATION)),
    (
        "The tickets already count towards the buyer's personal limit.",
        (Way.APPROVAL, Way.WAITLIST, Way.DRAW, Way.CHANGE_OF_TYPE, Way.ADDED_EXTRA, *DATE_CHANGES),
        (Policy.PERSONAL_LIMIT,),
    ),
    ("Series and draws are public.", (*SERIES_WAYS, *DRAWS), (IncompatibleWith("invitation is required"),)),
    (
        "Price, code and answers were settled when the pass was bought.",
        (Way.PASS,),
        (
            Rule.PREPAID,
            Policy.TYPE_SALE_PERIOD,
            Policy.WITHDRAWN_TYPE,
            Policy.HIDDEN_TYPE,
            Policy.REQUIRED_CODE,
            Policy.REQUIRED_ANSWER,
            *map(UnsupportedField, ("answers", "access_code", "invoice", "price_minor")),
        ),
    ),
    (
        "A change of date costs nothing, so it must not be an upgrade.",
        (Way.CHANGE_OF_DATE,),
        (Rule.NO_MORE_EXPENSIVE_DATE,),
    ),
    (
        "Each date of a series has one day.",
        SERIES_WAYS,
        (IncompatibleWith("day ticket"), IncompatibleWith("day ticket in a mixed party")),
    ),
    (
        "A draw allocates one set of places, before the event begins.",
        DRAWS,
        tuple(
            map(IncompatibleWith, ("entry time", "private slot", "appointment", "early bird", "day passes"))
        ),
    ),
)
"""Each row has the reason, the ways, and what differs."""


def differences_of(way: Way) -> set[Difference]:
    return {difference for _, ways, differences in EXCEPTIONS if way in ways for difference in differences}


def lacking_fields(differences: set[Difference]) -> list[str]:
    return sorted(difference.field for difference in differences if isinstance(difference, UnsupportedField))
