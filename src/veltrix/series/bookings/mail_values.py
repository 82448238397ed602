"""The values for the templates of mails about a booking (several occurrences booked at once).

`title` names what was booked, `card` lists the occurrences, and `url` is the page of the first registration.
`mails.py` builds and sends these mails.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formatting.mail_cards import EventCard
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.series.bookings.bank_transfer import BankTransferView


class RefundSummary(NamedTuple):
    """The amount that the organizer retains, the rest, and a sentence for each refund method of it. All are
    empty if nothing was paid, or the organizer has yet to decide."""

    kept: str = ""
    amount: str = ""
    methods: str = ""


class NewLink(NamedTuple):
    """The link to a pass, or to the registration for an occurrence."""

    url: str
    when: str
    title: str
    is_pass: bool


@dataclass(frozen=True)
class BookingHeldMail(DirectMail):
    """Asks for one payment for all occurrences."""

    kind = NoticeKind.BOOKING_HELD
    amount_label = "due"
    title: str
    card: EventCard
    deadline: str
    amount: str
    url: str
    bank_transfer: BankTransferView | None = None


@dataclass(frozen=True)
class BookingConfirmedMail(DirectMail):
    """`amount` is what is left to pay. `paid` is empty if nothing was."""

    kind = NoticeKind.BOOKING_CONFIRMED
    has_one_calendar_file = True
    title: str
    card: EventCard
    first_day: str
    amount: str
    amount_label: str
    paid: str
    practice: bool
    bank_transfer: BankTransferView | None
    url: str
    missing_files: str = ""


@dataclass(frozen=True)
class BookingPaymentMail(DirectMail):
    """A `payment` has arrived, or was `reversed` as a mistake. `amount` is what is left to pay.
    `cancelled`: none of the registrations is active."""

    kind = NoticeKind.BOOKING_PAYMENT
    title: str
    card: EventCard
    payment: str
    amount: str
    amount_label: str
    reversed: bool
    cancelled: bool
    url: str


@dataclass(frozen=True)
class _RefundMail(DirectMail):
    title: str
    refund: RefundSummary
    url: str

    @property
    def amount(self) -> str:
        return self.refund.amount

    @property
    def amount_label(self) -> str:
        return "refund" if self.amount else ""


@dataclass(frozen=True)
class BookingCancelledMail(_RefundMail):
    """The registrations on the `card` were cancelled."""

    kind = NoticeKind.BOOKING_CANCELLED
    card: EventCard


@dataclass(frozen=True)
class BookingRefundedMail(DirectMail):
    """A refund was sent. It names no days: the occurrences may have moved since the cancellation."""

    kind = NoticeKind.BOOKING_REFUNDED
    amount_label = "refunded"
    title: str
    amount: str
    url: str


@dataclass(frozen=True)
class BookingRefundDecidedMail(_RefundMail):
    """The organizer has decided how much is refunded."""

    kind = NoticeKind.BOOKING_REFUND_DECIDED


@dataclass(frozen=True)
class BookingLinksMail(DirectMail):
    """The links that replace those which went to the previous address."""

    kind = NoticeKind.BOOKING_LINKS
    title: str
    links: Sequence[NewLink]

    @property
    def url(self) -> str:
        return self.links[0].url
