"""Encodes the origin of a notice (one mail or webhook to one recipient) in its partition number.

A notice names its cause by a partition and a sequence number (`Notice.seq`). Usually the cause is a fact. A
recipient gets only one notice for each such pair, so further notices need artificial partitions. For a fact
in partition 3, these are:

- 10003, 20003 and so on for webhooks about changes derived from the fact, such as an issued invoice;
- -19 for a later mail, such as a payment reminder.

The other cause is an admin action, a numbered task for the notification service; it uses -1 to -3. All these
numbers are stored and are part of notice ids, so they must never change.
"""

from __future__ import annotations

from typing import Final

ACTION_PARTITION: Final = -1
"""Notices caused by an admin action: pings, webhooks about records, and direct mails.

`Notice.seq` is the number of the action.
"""

TICKETS_PARTITION: Final = -2
"""Notices that resend tickets on request."""

MESSAGE_PARTITION: Final = -3
"""Notices of an organizer's message.

`Notice.seq` is the number of the action that started the message, so nobody gets it twice.
"""

FOLLOW_UP_PARTITION_BASE: Final = -16
"""The highest partition of notices that are sent some time after a fact, such as payment reminders."""

_CHANGE_STEP: Final = 10_000
"""A step greater than any possible number of partitions."""


def change_partition(fact_partition: int, position: int) -> int:
    """Return the partition of a webhook about a change derived from a fact.

    `position` is 1 for the first derived change, and 0 for the fact itself.
    """
    return fact_partition + position * _CHANGE_STEP


def change_position(partition: int) -> int:
    """Return the `position` from which `change_partition` computed this partition."""
    return partition // _CHANGE_STEP


def follow_up_partition(fact_partition: int) -> int:
    """Return the partition of a notice that is sent some time after its fact.

    It differs from the fact's partition, because a recipient can have only one notice per partition and fact.
    """
    return FOLLOW_UP_PARTITION_BASE - fact_partition


def fact_partition_of(partition: int) -> int | None:
    """Return the fact's partition for a notice's partition, or None if an admin action caused the notice."""
    if partition >= 0:
        return partition % _CHANGE_STEP
    return FOLLOW_UP_PARTITION_BASE - partition if partition <= FOLLOW_UP_PARTITION_BASE else None
