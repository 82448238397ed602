"""The stored parameters and progress of the job that updates a series."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.features.rescheduling.schemas import RescheduleBody
from veltrix.features.series.records import Series
from veltrix.formats.encoding.change_webhooks import ChangeKind
from veltrix.foundation.jobs.runner import JobContext


class What(StrEnum):
    """The action to apply to the dates."""

    CHANGE = "change"
    CANCEL = "cancel"
    OPEN = "open"


class Inclusion(msgspec.Struct, omit_defaults=True):
    """Selects the manually edited occurrences that an update should overwrite."""

    also: list[str]
    """The ids of the events that the organizer included explicitly."""
    merge: bool
    """Whether the other edited occurrences get the update too, and keep only their edited values."""
    keep_drafts: list[str] = []
    """The ids of the events that an opening leaves out."""


class Closure(msgspec.Struct):
    """A period in which a series does not take place."""

    exceptions: list[str]
    """The days and planned times that the recurrence excludes."""
    note: str = ""
    """What the organizer writes to the attendees."""

    def all_exceptions(self, series: Series, now: datetime) -> tuple[str, ...]:
        """Return the series' exceptions and these. Past exceptions give way if the list is full."""
        without = tuple(dict.fromkeys((*series.calendar.without, *self.exceptions)))
        if len(without) > limits.SERIES_DATES_MAX:
            without = tuple(exception for exception in without if exception >= f"{now.date()}")
        return without

    def applied_to(self, series: Series, now: datetime, dedup_key: str) -> Series:
        """Return the series without the period, and with a pending webhook if that is a change."""
        calendar = series.calendar._replace(without=self.all_exceptions(series, now))
        if calendar == series.calendar:
            return series
        unannounced = [*series.unannounced, (ChangeKind.SERIES_CHANGED, dedup_key)]
        return msgspec.structs.replace(series, calendar=calendar, unannounced=unannounced)


class SeriesUpdateParams(msgspec.Struct, omit_defaults=True):
    """The parameters of an update job.

    `previous_starts`, `notify` and `by_hand` are set only if the same request also edited the source event.
    """

    series: str
    event: str
    """The id of the source event, from which `fields` are copied."""
    what: What
    fields: list[str]
    """The API names of the event fields to copy."""
    occurrences: list[int] = msgspec.field(name="dates")
    """The numbers of the occurrences to update."""
    refund: bool
    """Whether cancelled occurrences are refunded."""
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")
    """The source event's local start time before the edit, keyed by its id."""
    notify: bool | UnsetType = msgspec.field(default=UNSET, name="tells")
    """Whether the edit of the source event requires a mail to attendees."""
    by_hand: bool | UnsetType = UNSET
    """Whether the source event also differs from the template in other fields."""
    full_refund: bool | UnsetType = UNSET
    """Whether attendees are offered a full refund if an occurrence moves."""
    only_link: bool | UnsetType = UNSET
    """Whether the join link is the only one of `NOTIFIED_FIELDS` that changes."""
    announcement: dict[str, Any] | UnsetType = UNSET
    """`change_note`, `notify` and `keep_sold_vat` of the first patch, which apply to all occurrences."""
    queued: Inclusion | UnsetType = UNSET
    """The organizer's selection, kept only if the job has to wait for earlier updates.

    When those have finished, the job uses the selection to determine its occurrences again.
    """
    merge_base: dict[str, Any] | UnsetType = UNSET
    """The source event's request body before its edit, if the update is merged."""
    merged_occurrences: list[int] = []
    """The numbers of all occurrences of a merged update, including the manually edited ones.

    They are not in `occurrences`, whose manual edits an update overwrites.
    """
    overwritten: list[str] = []
    """The ids of the events whose manual edits the update overwrites."""
    keep_donations: bool | UnsetType = UNSET
    """Whether `refund` applies only to tickets."""
    rescheduling: RescheduleBody | None = None
    """The source event's request, if the occurrences are rescheduled instead of patched."""
    all_upcoming: bool = False
    """Whether the update also covers the running and upcoming occurrences before the source event."""
    closure: Closure | None = None
    """Set if the cancellation covers only a period, so that the series goes on."""
    series_texts: dict[str, Any] = {}
    """The new values of those `fields` in which the source event keeps a text of its own."""


class SeriesUpdateProgress(msgspec.Struct, omit_defaults=True):
    """The saved state of an update job. `name=` gives a field's key in the stored record."""

    begun: bool = False
    """Whether the first step, which updates the series itself, is done."""
    source_fields: dict[str, Any] = msgspec.field(default_factory=dict, name="body")
    """The source event's editable fields, as of the first step."""
    source_at: str = msgspec.field(default="", name="at")
    """The source event's scheduled start. Copied times are shifted by each occurrence's distance from it."""
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")
    """The local start time of each updated event before the update, by event id."""
    occurrences: list[int] | UnsetType = UNSET
    """Replaces `SeriesUpdateParams.occurrences` if the job had to wait for earlier updates."""
    own_fields: dict[str, list[str]] = {}
    """The manually edited fields of each event that keeps them."""
    new_times: dict[str, tuple[str, str]] = {}
    """The start and end of each event to reschedule, and those of the template under the series' id."""


UpdateContext = JobContext[SeriesUpdateParams, SeriesUpdateProgress]
