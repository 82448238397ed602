"""Finds unpaid orders of which one network or mailbox has suspiciously many."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.event import EventSpec
from veltrix.domain.money.unpaid import is_releasable, paid_capacity
from veltrix.domain.registration import Registration, Source


def suspicious_holds(spec: EventSpec, orders: Iterable[tuple[Registration, str]]) -> dict[str, int]:
    """The number of tickets of each suspicious registration, by its id.

    Each of the `orders` comes with its contact's mailbox, or "" after an erasure. Networks are known only for
    orders that were placed while the event had a limit.
    """
    of_network, of_mailbox = (defaultdict[str, dict[str, int]](dict) for _ in range(2))
    for registration, mailbox in orders:
        origin = registration.origin
        is_uninvited = registration.source is Source.PUBLIC and registration.invitation is UNSET
        if (origin is UNSET and not is_uninvited) or not is_releasable(registration):
            continue
        tickets = len(registration.tickets())
        if origin is not UNSET:
            of_network[origin.network][registration.id] = tickets
        if mailbox:
            of_mailbox[mailbox][registration.id] = tickets
    share = paid_capacity(spec) * limits.SUSPICIOUS_PERCENT / 100
    suspicious: dict[str, int] = {}
    for groups, least in ((of_network, share), (of_mailbox, min(share, limits.SUSPICIOUS_MAILBOX_SEATS))):
        for group in groups.values():
            seats = sum(group.values())
            if len(group) >= limits.SUSPICIOUS_ORDERS and seats >= max(least, limits.SUSPICIOUS_SEATS_MIN):
                suspicious |= group
    return suspicious
