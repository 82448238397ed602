"""What is kept of dates that somebody booked together. It has no personal data."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.records.store import Records

BOOKING: Final = "bok_"


class BookingStage(StrEnum):
    """Where a booking is.

    `taking`: not every date is decided. `held`: all dates are held until they are paid online. `confirming`
    and `releasing` end in `confirmed` and `released`.
    """

    TAKING = "taking"
    HELD = "held"
    CONFIRMING = "confirming"
    CONFIRMED = "confirmed"
    RELEASING = "releasing"
    RELEASED = "released"


class BookedDate(msgspec.Struct):
    """One date: its event, the command that registers for it, and the registration once that is known.
    `refusal` is why there is none."""

    event: str
    command: str
    registration: str = ""
    refusal: str = ""


class Booking(msgspec.Struct):
    """Dates that are taken together, or not at all.

    `instead_of` is the booking of a date instead of which somebody took this one.
    """

    dates: list[BookedDate]
    stage: BookingStage = BookingStage.TAKING
    instead_of: str = ""

    def registrations(self) -> list[BookedDate]:
        """The dates for which somebody is registered."""
        return [each for each in self.dates if each.registration]


class TakenDate(msgspec.Struct):
    """The event that somebody takes instead of a date, and their registration there once it is made."""

    to: str
    registration: str = ""


def booking_records(documents: Documents, signer: Signer, entropy: Entropy) -> Records[Booking]:
    """Where bookings are kept."""
    return Records(documents, signer, entropy, "booking", Booking)


def taken_dates(documents: Documents, signer: Signer, entropy: Entropy) -> Records[TakenDate]:
    """Where it is kept which dates people took instead, by the registration for the first date."""
    return Records(documents, signer, entropy, "another_date", TakenDate)
