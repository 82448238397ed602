"""Finds unpaid orders of which one network or mailbox has suspiciously many."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.unpaid import can_be_asked_to_confirm, is_releasable, paid_capacity
from veltrix.domain.orders.registration import Registration, Source
from veltrix.ports.people_search import SuspiciousGroup


def suspicious_groups(spec: EventSpec, orders: Iterable[tuple[Registration, str]]) -> list[SuspiciousGroup]:
    """The largest first. An order is in one group at most: its mailbox's, or else its network's.

    Each of the `orders` comes with its contact's mailbox. Those of erased people have "", and are in no
    group. A network whose buyers mostly confirmed their mails is a school or a company, and not suspicious.
    A network's group has only orders whose buyers can still be asked to do so.
    """
    of_network, of_mailbox = (defaultdict[str, list[Registration]](list) for _ in range(2))
    verified = defaultdict[str, set[str]](set)
    for registration, mailbox in orders:
        origin = registration.origin
        is_uninvited = registration.source is Source.PUBLIC and registration.invitation is UNSET
        if origin is not UNSET and origin.verified:
            verified[origin.network].add(origin.mailbox)
        if mailbox and (origin is not UNSET or is_uninvited) and is_releasable(registration):
            of_mailbox[mailbox].append(registration)
    share = paid_capacity(spec) * limits.SUSPICIOUS_PERCENT / 100
    groups = []
    for own in of_mailbox.values():
        if _are_many(own, min(share, limits.SUSPICIOUS_MAILBOX_SEATS)):
            groups.append(_group("mailbox", own))
            continue
        for registration in own:
            if registration.origin is not UNSET and can_be_asked_to_confirm(registration):
                of_network[registration.origin.network].append(registration)
    for network, own in of_network.items():
        if _are_many(own, share) and len(own) > len(verified[network]):
            groups.append(_group("network", own))
    return sorted(groups, key=lambda group: -group.seats)


def _seats(orders: list[Registration]) -> int:
    return sum(len(order.tickets()) for order in orders)


def _are_many(orders: list[Registration], least_seats: float) -> bool:
    least_seats = max(least_seats, limits.SUSPICIOUS_SEATS_MIN)
    return len(orders) >= limits.SUSPICIOUS_ORDERS and _seats(orders) >= least_seats


def _group(reason: str, orders: list[Registration]) -> SuspiciousGroup:
    ids = frozenset(order.id for order in orders)
    return SuspiciousGroup(f"{reason}-{min(ids)}", reason, ids, _seats(orders))
