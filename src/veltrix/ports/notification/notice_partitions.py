"""Encodes the origin of a notice (one mail or webhook to one recipient) in its partition number.

A notice about a fact (a committed state change) uses the fact's log partition or a `change_partition`. All
other notices use negative numbers. The numbers are stored and are part of notice ids, so they must never
change.
"""

from __future__ import annotations

from typing import Final

ACTION_PARTITION: Final = -1
"""Notices caused by an admin action: pings, webhooks about records, and direct mails.

`seq` is the action's.
"""

TICKETS_PARTITION: Final = -2
"""Notices that resend tickets on request."""

MESSAGE_PARTITION: Final = -3
"""Notices of an organizer's message.

`seq` is the number of the action that started the message, so nobody gets it twice.
"""

FOLLOW_UP_PARTITION_BASE: Final = -16
"""The highest partition of notices that are sent some time after a fact, such as payment reminders."""

_CHANGE_STEP: Final = 10_000
"""A step greater than any possible number of partitions."""


def change_partition(fact_partition: int, position: int) -> int:
    """Return the partition of a webhook about one of a fact's changes, which count from 1. 0 is the fact
    itself."""
    return fact_partition + position * _CHANGE_STEP


def change_position(partition: int) -> int:
    return partition // _CHANGE_STEP


def follow_up_partition(fact_partition: int) -> int:
    """Return the partition of a notice that is sent some time after its fact.

    It differs from the fact's partition, because a recipient can have only one notice per partition and fact.
    """
    return FOLLOW_UP_PARTITION_BASE - fact_partition


def fact_partition_of(partition: int) -> int | None:
    """Return the partition of the fact that a notice with this partition follows from; None if it follows
    from an admin action."""
    if partition >= 0:
        return partition % _CHANGE_STEP
    return FOLLOW_UP_PARTITION_BASE - partition if partition <= FOLLOW_UP_PARTITION_BASE else None
