"""Checks the add-ons, access codes and payment of a registration's tickets.

`capacity.py` calls these checks for each fact of a test run, with the registration `before` and `after` the
fact.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.orders.registration import (
    ACTIVE,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)

_SEATING_FACTS: Final = frozenset(
    {FactKind.REGISTRATION_CONFIRMED, FactKind.REGISTRATION_PROMOTED, FactKind.REGISTRATION_HELD}
)
"""Facts that give a registration its seats, or confirm them."""


def wrong_tickets(
    spec: EventSpec, fact: Fact, before: Registration | None, after: Registration
) -> Iterator[str]:
    """Report orphaned or conflicting add-ons, missing access codes, and tickets confirmed before payment.

    Real organizers may confirm unpaid tickets, but simulated ones record payments instead. Exempt from the
    payment check are courses paid by bank transfer, guests who pay later, and events without payment terms.
    """
    if after.status not in ACTIVE:
        return
    yield from _wrong_addons(spec, after)
    # Only a new public order needs access codes. A ticket that was received by transfer does not.
    if before is None and after.source is Source.PUBLIC and fact.kind is not FactKind.REGISTRATION_RECEIVED:
        yield from _missing_codes(spec, after)
    if spec.payment is None:
        return
    payment = after.payment
    if payment is UNSET or payment.method is not PaymentMethod.TRANSFER or fact.kind not in _SEATING_FACTS:
        return
    # Skip tickets that are only reserved, and those for which the organizer arranged other payment terms.
    owed_minor = sum(
        ticket.price_minor
        for ticket in after.items
        if ticket.has_place and ticket.held_until_ms is None and ticket.arranged is UNSET
    )
    if (
        after.status is RegistrationStatus.CONFIRMED
        and after.booking is UNSET  # not one of several occurrences that were booked together
        and owed_minor > payment.paid_minor
    ):
        yield f"is confirmed for {owed_minor}, of which {payment.paid_minor} are paid"


def _wrong_addons(spec: EventSpec, after: Registration) -> Iterator[str]:
    tickets = {ticket.number for ticket in after.items if ticket.active and ticket.addon is UNSET}
    groups: set[tuple[int, str]] = set()
    for ticket in after.items:
        if not ticket.active or ticket.addon is UNSET:
            continue
        if ticket.addon.ticket not in tickets:
            yield f"add-on {ticket.number} has no ticket"
        ticket_type = spec.ticket_type(ticket.ticket_type)
        # The add-ons of a group, such as parallel workshops, exclude each other.
        group = "" if ticket_type is None or ticket_type.group is None else ticket_type.group
        ticket_and_group = ticket.addon.ticket, group
        if group and ticket_and_group in groups:
            yield f"ticket {ticket.addon.ticket} has two add-ons of group {group}"
        groups.add(ticket_and_group)


def _missing_codes(spec: EventSpec, after: Registration) -> Iterator[str]:
    if not spec.codes_by_ticket_type or after.visit:  # pass holders gave the code at purchase
        return
    types_needing_code = {key for code in spec.access_codes if code.locks for key in code.ticket_types}
    types_needing_code.update(ticket_type.key for ticket_type in spec.ticket_types if ticket_type.needs_code)
    for ticket in after.items:
        if ticket.active and ticket.ticket_type in types_needing_code and ticket.code is UNSET:
            yield f"seat {ticket.number} is in category {ticket.ticket_type}, without a code for it"


@dataclass(slots=True)
class CodeUses:
    """Counts how many tickets have used each access code."""

    uses: Counter[str] = field(default_factory=Counter)

    def count(self, spec: EventSpec, before: Registration | None, after: Registration) -> Iterator[str]:
        """Update the counts for a registration's change, and report codes that were used too often."""
        old_codes, new_codes = _codes_of(before), _codes_of(after)
        self.uses.subtract(old_codes)
        self.uses.update(new_codes)
        for name in new_codes - old_codes:
            code = spec.access_code(name)
            if code is not None and code.uses is not None and self.uses[name] > code.uses:
                yield f"code {name} was used {self.uses[name]} times, {code.uses} are allowed"


def _codes_of(registration: Registration | None) -> Counter[str]:
    if registration is None or registration.status not in ACTIVE:
        return Counter()
    codes = [ticket.code for ticket in registration.tickets_and_donations()]
    return Counter(code for code in codes if code is not UNSET)
