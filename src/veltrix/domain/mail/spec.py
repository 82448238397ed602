"""The columns of the table of mails in `kinds.py`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from typing import Final

from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import ACTIVE, RegistrationStatus

REQUEST: Final = "REQUEST"
CANCEL: Final = "CANCEL"
"""Methods of calendar files (RFC 5546)."""

REMINDERS: Final = "reminder"
MESSAGES: Final = "message"
INVITATIONS: Final = "invitation"
CATEGORIES: Final = (REMINDERS, MESSAGES)
"""What everybody can unsubscribe from. Only people who were invited are offered `INVITATIONS`."""


class Source(Enum):
    """Where the content of a mail comes from."""

    FACT = auto()
    """The registration as its fact left it."""
    CURRENT = auto()
    """A fact, and the registration as it is when the mail is sent."""
    ACTION = auto()
    """Only the current registration: an admin action causes the mail."""
    DIRECT = auto()
    """The values that a feature passes to `DirectMailer`."""


class Priority(IntEnum):
    """How much a delay hurts; the lowest number hurts most."""

    URGENT = 0
    """Somebody is probably waiting for the mail."""
    TICKET = 1
    """A ticket, or an offer that expires."""
    NORMAL = 2
    BULK = 3


class Topic(Enum):
    """Which later mail makes a held mail unnecessary."""

    REGISTRATION = auto()
    """Any mail about the state of the registration."""
    OWN = auto()
    """A mail of the same kind."""
    PERIOD = auto()
    """None, because it may be about another day or time slot."""


@dataclass(frozen=True, slots=True)
class Layout:
    """What a mail shows: the event's picture, the seats, the link, a hold's deadline, a calendar file.
    A `REQUEST` is only attached for confirmed registrations.

    An organizer's template gets all of `seats`. Veltrix's text lists the `tickets` only where they are the
    news, has their `codes` where people look for them, and the `sums` where money has moved or is open.
    """

    ended: bool | None = False
    """Whether the tickets are gone. None: that depends on the registration."""
    cover: bool = False
    tickets: bool = False
    codes: bool = False
    sums: bool = True
    seats: bool = True
    link: bool = True
    deadline: bool = False
    method: str | None = None


@dataclass(frozen=True, slots=True)
class MailSpec:
    layout: Layout = Layout()
    status: RegistrationStatus | None = None
    """The registration's status in previews. None: confirmed, held or waitlisted."""
    source: Source = Source.FACT
    fact: FactKind | None = None
    """The fact that sends this mail to a registration's contact."""
    reason: str = ""
    """A fact with this reason sends this mail instead of its usual one."""
    audience: frozenset[RegistrationStatus] = ACTIVE
    """Who gets the mail, if it goes to everybody at an event."""
    priority: Priority = Priority.NORMAL
    category: str = ""
    """What recipients unsubscribe from to stop this mail. Empty for a required mail."""
    topic: Topic = Topic.REGISTRATION
    template: str = ""
    """The name of its template, if that is not the kind's name."""
    stored_as: str = ""
    """The kind of its notices, if a release has stored several mails under one name."""
    lifetime_s: int = 0
    """A direct mail is not sent later than this; 0 is no limit."""
    is_receipt: bool = False
    """It only confirms a change to somebody who has their link already."""
    is_last: bool = False
    """Its recipient has no part in the registration afterwards."""
    for_payer: bool = False
    """It goes to whoever paid, who may not hold the tickets."""
    for_entrants: bool = False
    """Organizers' templates also apply to entrants of a draw. They wrote all others for ticket holders."""
    with_invoice: bool = False
    """The valid invoice is attached, even if an earlier mail had it."""
    about_addon: bool = False
    """The seat of its fact may be an add-on."""
    asks_for_code: bool = False
    """While the order is provisional, the request to confirm the order is sent instead."""
    offers_refund: bool = False
    """It mentions a full refund that is offered after a change."""
