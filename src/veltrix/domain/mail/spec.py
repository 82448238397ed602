"""`MailSpec` and its parts, which describe each kind of mail in `kinds.py`."""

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
    """The parts that a mail shows, such as the cover picture, the link or a hold's deadline.

    `seats` passes the tickets to an organizer's template. The built-in text lists them only with `tickets`,
    their codes with `codes`, and amounts with `sums`. `method` attaches a calendar file; a `REQUEST` only for
    confirmed registrations.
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
    """Whether the mail only confirms a change to somebody who already has their link."""
    is_last: bool = False
    """Whether the recipient is no longer part of the registration afterwards."""
    for_payer: bool = False
    """Whether the mail goes to the payer, who may not hold the tickets."""
    for_entrants: bool = False
    """Whether an organizer's template also applies to draw entrants, and not only to ticket holders."""
    with_invoice: bool = False
    """The valid invoice is attached, even if an earlier mail had it."""
    about_addon: bool = False
    """Whether the ticket named in the fact may be an add-on."""
    asks_for_code: bool = False
    """While the order is provisional, the request to confirm the order is sent instead."""
    offers_refund: bool = False
    """Whether the mail mentions a full refund that is offered after a change."""
