"""Detects networks and mailboxes that block seats with suspiciously many unpaid orders.

The search index uses the resulting groups for the event summary and the `suspicious` filter. A mailbox is a
normalized e-mail address, and `registration.origin` identifies the network and mailbox that an order came
from.
"""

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
    """Return the groups of suspicious orders, largest first.

    `orders` pairs each registration with its contact's mailbox. Erased contacts have an empty mailbox and are
    skipped. Orders are grouped by mailbox first. The remaining orders are grouped by network, if their buyers
    can still be asked to confirm their address. A network whose buyers have mostly confirmed is assumed to be
    a school or company, and is not reported.
    """
    by_network = defaultdict[str, list[Registration]](list)
    by_mailbox = defaultdict[str, list[Registration]](list)
    verified = defaultdict[str, set[str]](set)
    for registration, mailbox in orders:
        origin = registration.origin
        is_uninvited = registration.source is Source.PUBLIC and registration.invitation is UNSET
        if origin is not UNSET and origin.verified:
            verified[origin.network].add(origin.mailbox)
        # An order without a recorded origin counts only if it came from the public, without an invitation.
        if mailbox and (origin is not UNSET or is_uninvited) and is_releasable(registration):
            by_mailbox[mailbox].append(registration)
    ticket_threshold = paid_capacity(spec) * limits.SUSPICIOUS_PERCENT / 100
    groups = []
    for group_orders in by_mailbox.values():
        if _reaches_threshold(group_orders, min(ticket_threshold, limits.SUSPICIOUS_MAILBOX_TICKETS)):
            groups.append(_build_group("mailbox", group_orders))
            continue
        for registration in group_orders:
            if registration.origin is not UNSET and can_be_asked_to_confirm(registration):
                by_network[registration.origin.network].append(registration)
    for network, group_orders in by_network.items():
        if _reaches_threshold(group_orders, ticket_threshold) and len(group_orders) > len(verified[network]):
            groups.append(_build_group("network", group_orders))
    return sorted(groups, key=lambda group: -group.ticket_count)


def _ticket_count(orders: list[Registration]) -> int:
    return sum(len(order.tickets()) for order in orders)


def _reaches_threshold(orders: list[Registration], min_tickets: float) -> bool:
    min_tickets = max(min_tickets, limits.SUSPICIOUS_TICKETS_MIN)
    return len(orders) >= limits.SUSPICIOUS_ORDERS and _ticket_count(orders) >= min_tickets


def _build_group(reason: str, orders: list[Registration]) -> SuspiciousGroup:
    ids = frozenset(order.id for order in orders)
    return SuspiciousGroup(f"{reason}-{min(ids)}", reason, ids, _ticket_count(orders))
