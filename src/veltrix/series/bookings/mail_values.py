"""The values for the templates of mails about a booking (several occurrences booked at once).

`title` names what was booked, `days` are the starts of the occurrences, and `url` is the page of the first
registration. `mails.py` builds and sends these mails.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.series.bookings.bank_transfer import BankTransferView


class OccurrenceTerms(NamedTuple):
    """The refund terms of the occurrence on `day`, or of all occurrences if that is empty."""

    day: str
    text: str


class BookingDetails(NamedTuple):
    """Where the occurrences are, how to pay, and what is refunded. `booking_details.j2` shows it."""

    venues: Sequence[str]
    pay_at_door: bool
    bank_transfer: BankTransferView | None
    refund_terms: Sequence[OccurrenceTerms]


class RefundSummary(NamedTuple):
    """The amount that the organizer retains, and a sentence for each refund method of the rest. Both are
    empty if nothing was paid, or the organizer has yet to decide."""

    kept: str = ""
    methods: str = ""


class ConfirmedOccurrence(NamedTuple):
    """`venue` is empty unless the venues of the booking differ."""

    url: str
    when: str
    title: str
    venue: str


class NewLink(NamedTuple):
    """The link to a pass, or to the registration for an occurrence."""

    url: str
    when: str
    title: str
    is_pass: bool
    confirmed: bool


@dataclass(frozen=True)
class BookingHeldMail(DirectMail):
    """Asks for one payment for all occurrences."""

    template = "booking_held"
    title: str
    days: Sequence[str]
    deadline: str
    total: str
    url: str
    details: BookingDetails


@dataclass(frozen=True)
class BookingConfirmedMail(DirectMail):
    """Links to the ticket of each occurrence. `total` is empty if the booking is free."""

    template = "booking_confirmed"
    title: str
    occurrences: Sequence[ConfirmedOccurrence]
    total: str
    practice: bool
    details: BookingDetails


@dataclass(frozen=True)
class BookingPaymentMail(DirectMail):
    """A payment has arrived, or was `reversed` as a mistake. `due` is empty if nothing is left to pay.
    `cancelled`: none of the registrations is active."""

    template = "booking_payment"
    title: str
    days: Sequence[str]
    amount: str
    due: str
    reversed: bool
    cancelled: bool
    url: str


@dataclass(frozen=True)
class BookingCancelledMail(DirectMail):
    """The registrations for `days` were cancelled."""

    template = "booking_cancelled"
    title: str
    days: Sequence[str]
    refund: RefundSummary
    url: str


@dataclass(frozen=True)
class BookingRefundedMail(DirectMail):
    """A refund was sent. It names no days: the occurrences may have moved since the cancellation."""

    template = "booking_refunded"
    title: str
    amount: str
    url: str


@dataclass(frozen=True)
class BookingRefundDecidedMail(DirectMail):
    """The organizer has decided how much is refunded."""

    template = "booking_refund_decided"
    title: str
    refund: RefundSummary
    url: str


@dataclass(frozen=True)
class BookingLinksMail(DirectMail):
    """The links that replace those which went to the previous address."""

    template = "booking_links"
    title: str
    links: Sequence[NewLink]
