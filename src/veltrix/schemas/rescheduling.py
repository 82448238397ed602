"""The API bodies for rescheduling an event."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.schemas.days import Local
from veltrix.schemas.events import EventOut


class RescheduleBody(msgspec.Struct, forbid_unknown_fields=True):
    """The new time of an event, and what it means for people who have registered."""

    starts_at: Local
    ends_at: Local | None = None
    revalidate_tickets: bool = False
    full_refund: bool = True
    reopen: bool = True
    notify: bool = True
    change_note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] = ""


class RescheduleImpact(msgspec.Struct):
    """The event as it would be, and the number of things that would follow it."""

    event: EventOut
    days: int = 0
    slots: int = 0
    bookings: int = 0
    sale_deadlines: int = 0
    payment_deadlines: int = 0
    cancellation_deadlines: int = 0
    reminders: int = 0
    helper_links: int = 0
    wallet_passes: int = 0
    calendars: int = 0
    people: int = 0
    used_tickets: int = 0
    refund_minor: int = 0
