"""The API bodies for rescheduling an event."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.foundation.schemas.access_codes import Key
from veltrix.foundation.schemas.days import Local
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.operations import QueryParam


class RescheduleBody(msgspec.Struct, forbid_unknown_fields=True):
    """The new time of an event, and what it means for people who have registered."""

    starts_at: Local
    ends_at: Local | None = None  # by default, the event keeps its length
    revalidate_tickets: bool = False  # make checked-in tickets valid again
    full_refund: bool = True  # let buyers cancel for a full refund, for two weeks or until the start
    reopen: bool = True  # reopen sales if the event has ended or was postponed
    notify: bool = True
    change_note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] = ""
    open_sale_earlier: bool | msgspec.UnsetType = msgspec.UNSET
    time_zone: Annotated[str, Meta(min_length=1, max_length=limits.TEXT_MAX_CHARS)] | msgspec.UnsetType = (
        msgspec.UNSET
    )


class PostponeBody(msgspec.Struct, forbid_unknown_fields=True):
    """What a postponement without a new date means for people who have registered."""

    full_refund: bool = True
    notify: bool = True
    change_note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] = ""
    # The keys of the days that have already taken place, and keep their dates.
    held_days: Annotated[list[Key], Meta(max_length=limits.EVENT_DAYS_MAX)] | msgspec.UnsetType = (
        msgspec.UNSET
    )


class MovedTime(msgspec.Struct):
    """A time before and after a rescheduling."""

    kind: str
    name: str
    before: str
    after: str | None  # None for a message whose new sending time has already passed


class RescheduleImpact(msgspec.Struct):
    """The event as it would be, and the number of things that would follow it."""

    event: EventOut
    days: int = 0
    slots: int = 0
    bookings: int = 0  # tickets and add-ons in the moved time slots
    sale_deadlines: int = 0
    payment_deadlines: int = 0
    cancellation_deadlines: int = 0
    reminders: int = 0
    helper_links: int = 0  # links of check-in staff that get a new expiry
    wallet_passes: int = 0
    calendars: int = 0  # mails that update a calendar entry
    people: int = 0  # people who get a mail
    without_address: int = 0  # orders whose contact has no e-mail address
    used_tickets: int = 0  # tickets that were checked in
    refund_minor: int = 0  # the most that `full_refund` could cost, in minor units such as cents
    times: list[MovedTime] = []
    earlier_sale_at: str | None = None

    def add(self, later: RescheduleImpact) -> None:
        """Add the impact on a later occurrence. Of its times, only those of missed messages are added."""
        for name in self.__struct_fields__:
            if isinstance(count := getattr(later, name), int):
                setattr(self, name, getattr(self, name) + count)
        self.times += [time for time in later.times if time.after is None]
        self.earlier_sale_at = self.earlier_sale_at or later.earlier_sale_at


NEW_TIME_PARAMS: Final = (
    QueryParam("starts_at", "The new start, as local time. Default: the present one.", {"type": "string"}),
    QueryParam("ends_at", "The new end, as local time. Default: the length stays.", {"type": "string"}),
)
NEW_ZONE_PARAM: Final = QueryParam("time_zone", "The corrected time zone, if any.", {"type": "string"})
