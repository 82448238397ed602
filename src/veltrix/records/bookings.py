"""The stored records of bookings (several occurrences of a series booked at once, all or nothing) and of
rebookings (a registration moved to another occurrence). They contain no personal data."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.records.store import RecordStore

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
    """Occurrences that are booked all or nothing.

    For a rebooking, `instead_of` is the id of the original booking. `request` is a keyed hash of the request
    body. It is empty if release 0.7.0 wrote the record, which requests all holds concurrently. `progress_ms`
    is when the latest hold was seen.

    A booking that found no room, or was abandoned, is either `retried` by another one for the same request,
    or has the events that were `sold_out` as its final result.

    `paid` has the registrations that a payment has confirmed. `payment_requested`: the mail that asks to pay
    is queued. A bank transfer can arrive in parts: `announced` has the registrations of such a booking whose
    confirmation is queued.
    """

    dates: list[BookingEntry]
    stage: BookingStage = BookingStage.TAKING
    instead_of: str = ""
    request: str = ""
    progress_ms: int = 0
    retried: bool = False
    sold_out: list[str] = []
    paid: list[str] = []
    payment_requested: bool = False
    announced: list[str] = []

    def registrations(self) -> list[BookingEntry]:
        """The entries that have a registration."""
        return [entry for entry in self.dates if entry.registration]


class RebookingRecord(msgspec.Struct):
    """The event that a registration is rebooked `to`, and the new registration once it exists. `job` is
    the only job that may do it; the legacy job leaves it unset."""

    to: str
    registration: str = ""
    job: str | UnsetType = UNSET


def booking_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[Booking]:
    return RecordStore(documents, signer, entropy, "booking", Booking)


def rebooking_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[RebookingRecord]:
    """The store of rebookings, by the id of the original registration."""
    return RecordStore(documents, signer, entropy, "another_date", RebookingRecord)
