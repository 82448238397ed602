"""Describes which of an organizer's events a query of the ledger returns, and in which order."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Final

from veltrix.domain.events.event import EventStatus

UPCOMING: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})
UNFINISHED: Final = UPCOMING | {EventStatus.DRAFT}
FINISHED: Final = frozenset({EventStatus.ENDED, EventStatus.CANCELLED})
PUBLISHED: Final = UPCOMING | FINISHED


class EventOrder(Enum):
    """Which event comes first. Ties are in ascending order of id."""

    ID = auto()
    EARLIEST_START = auto()
    LATEST_START = auto()
    FIRST_CREATED = auto()
    LAST_CREATED = auto()


class EventTrait(StrEnum):
    """An indexed setting that only some events have. Each value is the name of a column."""

    BANK_ACCOUNT = "iban"
    SEATING_PLAN = "hall_hash"
    PERMISSION_QUESTION = "asks_permission"


@dataclass(frozen=True, slots=True)
class EventQuery:
    """All given conditions must hold. Bounds of time are exclusive unless stated otherwise."""

    organizer: str
    statuses: Collection[EventStatus] = UNFINISHED | FINISHED
    order: EventOrder = EventOrder.EARLIEST_START
    archived: bool | None = None
    starts_before_ms: int | None = None
    ends_after_ms: int | None = None
    ended_by_ms: int | None = None
    """The opposite of `ends_after_ms`. A postponed event ends only by being cancelled."""
    ids: Collection[str] | None = None
    """Only these events, such as the occurrences of a series."""
    excluded_ids: Collection[str] = ()
    having: EventTrait | None = None
    distinct: bool = False
    """Of the matching events with the same value of `having`, only the one with the greatest id."""
    answers_due_ms: tuple[int, int] | None = None
    """The first and last time, both inclusive, at which the answers became due for deletion: when their
    retention period ended, or at the event's last change if that was later."""
