"""The stored records of bookings (several occurrences of a series booked at once, all or nothing) and of
rebookings (a registration moved to another occurrence). They contain no personal data."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy

BOOKING: Final = "bok_"


class BookingStage(StrEnum):
    """The state of a booking.

    `taking`: not every occurrence is decided yet. `held`: all are held until they are paid.
    `confirming` and `releasing` end in `confirmed` and `released`.
    """

    TAKING = "taking"
    HELD = "held"
    CONFIRMING = "confirming"
    CONFIRMED = "confirmed"
    RELEASING = "releasing"
    RELEASED = "released"


class BookingEntry(msgspec.Struct):
    """One occurrence of a booking: its event, the command that registers for it, and then the registration or
    the `refusal`."""

    event: str
    command: str
    registration: str = ""
    refusal: str = ""

    @property
    def is_decided(self) -> bool:
        return bool(self.registration or self.refusal)


class Booking(msgspec.Struct):
    """A booking of several occurrences, which succeeds or fails as a whole."""

    dates: list[BookingEntry]
    """One entry per occurrence."""
    stage: BookingStage = BookingStage.TAKING
    instead_of: str = ""
    """For a rebooking, the id of the original booking."""
    request: str = ""
    """A keyed hash of the request body.

    Empty in a stored booking that has requested the holds of all occurrences at once.
    """
    progress_ms: int = 0
    """When the latest seat reservation was observed."""
    retried: bool = False
    """Whether this booking found no seats or was abandoned, and a new booking retries the request."""
    sold_out: list[str] = []
    """The ids of the sold-out events, if the booking failed and is not retried."""
    paid: list[str] = []
    """The ids of the registrations that a payment has confirmed."""
    payment_requested: bool = False
    """Whether the mail that asks for payment is queued."""
    announced: list[str] = []
    """For a bank transfer that arrives in parts, the registrations whose confirmation mail is queued."""
    pay_by_ms: int = 0
    """The deadline of the bank transfer at the last check."""
    replacements: list[str] = []
    """The ids of the registrations that replaced others by a rebooking before the bank transfer arrived."""

    def registrations(self) -> list[BookingEntry]:
        """Return the entries that have a registration."""
        return [entry for entry in self.dates if entry.registration]


class RebookingRecord(msgspec.Struct):
    """The progress of moving a registration to another occurrence."""

    to: str
    """The id of the target event."""
    registration: str = ""
    """The id of the new registration, once it exists."""
    job: str | UnsetType = UNSET
    """The only job that may perform the rebooking. The legacy job leaves it unset."""


def booking_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[Booking]:
    return RecordStore(documents, signer, entropy, "booking", Booking)


def rebooking_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[RebookingRecord]:
    """Return the store of rebookings, by the id of the original registration."""
    return RecordStore(documents, signer, entropy, "another_date", RebookingRecord)
