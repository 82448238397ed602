"""`MailSpec` and its parts, which describe each kind of mail in `kinds.py`.

Most mails are triggered by a fact.
"""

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
NEWS: Final = "news"
"""Messages that are about no event of the recipient. A suppression of `MESSAGES` stops them too, except for
followers."""
CATEGORIES: Final = (REMINDERS, MESSAGES)
"""The mail categories that are offered to every attendee."""
OPTIONAL_CATEGORIES: Final = (*CATEGORIES, INVITATIONS, NEWS)
"""All categories that can be unsubscribed from. The last two are offered only to people who get such mail."""


class Source(Enum):
    """Where the content of a mail comes from."""

    FACT = auto()
    """The snapshot of the registration in the triggering fact."""
    CURRENT_STATE = auto()
    """A fact, and the registration as it is when the mail is sent."""
    ADMIN_ACTION = auto()
    """Only the current registration: an admin action causes the mail."""
    DIRECT = auto()
    """The values that a feature passes to `DirectMailer`."""


class Priority(IntEnum):
    """A mail's sending priority; the lowest number is the most urgent."""

    URGENT = 0
    """Somebody is probably waiting for the mail."""
    TICKET = 1
    """A ticket, or an offer that expires."""
    NORMAL = 2
    BULK = 3


class Topic(Enum):
    """The rule for which later mail supersedes a mail that has not been sent yet."""

    REGISTRATION = auto()
    """Any mail about the state of the registration."""
    SAME_KIND = auto()
    """A mail of the same kind."""
    DAY_OR_SLOT = auto()
    """No mail supersedes it, because a later mail may be about another day or time slot."""


@dataclass(frozen=True, slots=True)
class Layout:
    """The parts that a mail shows, such as the cover picture, the order link or a reservation's deadline."""

    ended: bool | None = False
    """Whether the recipient no longer has the tickets. With None, the registration determines that."""
    cover: bool = False
    tickets: bool = False
    """Whether the built-in text lists the tickets."""
    codes: bool = False
    """Whether the built-in text shows the ticket codes."""
    sums: bool = True
    """Whether the built-in text shows amounts."""
    passes_tickets: bool = True
    """Whether the tickets are passed to an organizer's custom template."""
    link: bool = True
    deadline: bool = False
    method: str | None = None
    """The method of the attached calendar file, if any. Only confirmed registrations get a `REQUEST`."""


@dataclass(frozen=True, slots=True)
class MailSpec:
    """The trigger, content and delivery options of one kind of mail."""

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
    """The kind under which the mail is stored, if several mails share one stored kind."""
    lifetime_s: int = 0
    """For how long a direct mail may still be sent; 0 means no limit."""
    is_receipt: bool = False
    """Whether the mail only confirms a change to somebody who already has their link."""
    ends_participation: bool = False
    """Whether the recipient is no longer part of the registration afterwards."""
    for_payer: bool = False
    """Whether the mail goes to the payer, who may not hold the tickets."""
    for_entrants: bool = False
    """Whether an organizer's template also applies to draw entrants, and not only to ticket holders."""
    with_invoice: bool = False
    """Whether the valid invoice is attached, even if an earlier mail had it."""
    about_addon: bool = False
    """Whether the ticket named in the fact may be an add-on."""
    asks_for_code: bool = False
    """Whether an order that awaits confirmation by a mailed code gets the request for that code instead."""
    offers_refund: bool = False
    """Whether the mail mentions a full refund that is offered after a change."""
