"""What the partition of a notice says about its origin.

A notice about a fact has the fact's partition, which is 0 or more. All others have a negative one. Stores
keep these numbers, and ids of notices are made of them, so they never change.
"""

from __future__ import annotations

from typing import Final

ACTION_PARTITION: Final = -1
"""An admin action led to it: a ping, a test mail, or a mail to sign in. `seq` is the action's."""

TICKETS_PARTITION: Final = -2
"""It has tickets that somebody asked for again."""

MESSAGE_PARTITION: Final = -3
"""It has a message. `seq` is the number of the action that began it, so nobody can get two notices of one
message."""

FOLLOW_UPS: Final = -16
"""This or less: it is sent some time after a fact, such as a reminder to pay."""


def follow_up_partition(fact_partition: int) -> int:
    """The partition of what is sent some time after a fact. It is not the fact's, because a recipient gets
    only one notice of each fact."""
    return FOLLOW_UPS - fact_partition


def fact_partition_of(partition: int) -> int | None:
    """The partition of the fact that a notice with this partition follows from; None if it follows from an
    admin action."""
    if partition >= 0:
        return partition
    return FOLLOW_UPS - partition if partition <= FOLLOW_UPS else None
