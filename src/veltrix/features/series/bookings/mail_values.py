"""The template values of mails about a booking (several occurrences booked at once).

In each mail, `title` names what was booked, `card` is the summary box that lists the occurrences, and `url`
is the page of the first registration. Amounts are formatted text, and `amount_label` selects the caption of
`amount`. `mails.py` builds and sends these mails.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.formats.formatting.bank_transfers import BankTransferView
from veltrix.formats.formatting.mail_cards import EventCard
from veltrix.ports.presentation import Instruction


class RefundSummary(NamedTuple):
    """The texts that describe a refund.

    All are empty if nothing was paid or the organizer has yet to decide.
    """

    kept: str = ""
    """The cancellation fee that the organizer retains."""
    amount: str = ""
    methods: str = ""
    """One sentence for each method by which money is refunded."""


class NewLink(NamedTuple):
    """The link to a pass, or to the registration for an occurrence."""

    url: str
    when: str
    title: str
    is_pass: bool


@dataclass(frozen=True)
class BookingHeldMail(DirectMail):
    """The mail that requests one payment for all occurrences."""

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
    """The mail that confirms a booking."""

    kind = NoticeKind.BOOKING_CONFIRMED
    has_one_calendar_file = True
    title: str
    card: EventCard
    first_day: str
    amount: str
    """The amount that is left to pay."""
    amount_label: str
    paid: str
    """The amount paid so far; empty if nothing was paid."""
    test_mode: bool
    """Whether the booking was made in test mode."""
    bank_transfer: BankTransferView | None
    url: str
    missing_files: str = ""
    """The reminder to upload files that the form asks for; empty if none is missing."""
    instructions: tuple[Instruction, ...] = ()
    """The instructions for the first date."""


@dataclass(frozen=True)
class BookingPaymentMail(DirectMail):
    """The mail that reports a received payment, or the reversal of a payment recorded by mistake."""

    kind = NoticeKind.BOOKING_PAYMENT
    title: str
    card: EventCard
    payment: str
    amount: str
    """The amount that is left to pay."""
    amount_label: str
    reversed: bool
    cancelled: bool
    """Whether none of the registrations is active."""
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
    """The mail that lists the cancelled occurrences and any refund."""

    kind = NoticeKind.BOOKING_CANCELLED
    card: EventCard


@dataclass(frozen=True)
class BookingRefundedMail(DirectMail):
    """The mail that reports a sent refund.

    It omits the dates, which may have moved since the cancellation.
    """

    kind = NoticeKind.BOOKING_REFUNDED
    amount_label = "refunded"
    title: str
    amount: str
    url: str


@dataclass(frozen=True)
class BookingRefundDecidedMail(_RefundMail):
    """The mail that says how much the organizer has decided to refund."""

    kind = NoticeKind.BOOKING_REFUND_DECIDED


@dataclass(frozen=True)
class BookingLinksMail(DirectMail):
    """The mail with new registration links, sent after the buyer's address was corrected."""

    kind = NoticeKind.BOOKING_LINKS
    title: str
    links: Sequence[NewLink]

    @property
    def url(self) -> str:
        return self.links[0].url
