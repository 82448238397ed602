"""Looks up an event's access codes and counts their uses.

A code's name is its keyed hash, or `BATCH/NUMBER` if it belongs to a batch of single-use codes. The counters
are written with every registration, so a batch's uses are stored compactly, as bitmaps of 48 codes per
integer. Invitations are counted like the codes of a batch.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain.events.event import AccessCode, EventSpec, TicketType
from veltrix.domain.orders.registration import Registration
from veltrix.domain.values import replace

REBOOKED_PREFIX: Final = "~"
"""Prefix of a code carried over by a rebooking. Its use is counted at the original occurrence."""
_CODES_PER_BITMAP: Final = 48
_INVITATION_BATCH: Final = "#invited"  # no batch has such a key


def find_code(spec: EventSpec, name: str) -> AccessCode | None:
    """The code with this name, if the event has it."""
    if name.startswith(REBOOKED_PREFIX):
        code = find_code(spec, name.lstrip(REBOOKED_PREFIX))
        return code and replace(code, hash=name, uses=None)
    batch_key, slash, number = name.partition("/")
    if not slash:
        return spec.access_code(name)
    for batch in spec.code_batches:
        if batch.batch == batch_key:
            is_number = number.isascii() and number.isdecimal() and len(number) <= len(str(batch.count))
            if not is_number or int(number) >= batch.count or str(int(number)) != number:
                return None
            # `effect` is the template that all codes of the batch share.
            return replace(batch.effect, hash=name, uses=1)
    return None


def locked_ticket_types(spec: EventSpec) -> frozenset[str]:
    """Return the keys of the ticket types that require a code; "" stands for the whole event."""
    if not spec.codes_by_ticket_type:  # any code locks the whole event
        return frozenset([""]) if spec.access_codes else frozenset()
    locked = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.needs_code}
    for code in (*spec.access_codes, *(batch.effect for batch in spec.code_batches)):
        if code.locks:
            locked.update(code.ticket_types or ("",))
    return frozenset(locked)


def codes_of_rebooked(registration: Registration) -> list[str]:
    """Return the codes that still count as used here after tickets were rebooked to another occurrence."""
    codes = [ticket.code for ticket in registration.items if ticket.rebooked]
    if not codes:
        return []
    return [code for code in (*codes, registration.access_code) if code]


def times_used(uses: Mapping[str, int], name: str) -> int:
    """How often a code was used, for active registrations or tickets."""
    batch_key, slash, number = name.partition("/")
    if not slash:
        return uses.get(name, 0)
    bitmap_index, bit = divmod(int(number), _CODES_PER_BITMAP)
    bitmap = uses.get(f"{batch_key}/{bitmap_index}", 0)
    return (bitmap >> bit) & 1


def codes_used(uses: Mapping[str, int], batch: str) -> int:
    """How many codes of a batch are used."""
    return sum(bitmap.bit_count() for name, bitmap in uses.items() if name.startswith(f"{batch}/"))


def count_use(uses: dict[str, int], name: str, change: int) -> None:
    """Record one more use of a code if `change` is 1, or one use fewer if it is -1."""
    batch_key, slash, number = name.partition("/")
    if not slash:
        uses[name] = uses.get(name, 0) + change
        return
    bitmap_index, bit = divmod(int(number), _CODES_PER_BITMAP)
    bitmap_name = f"{batch_key}/{bitmap_index}"
    bitmap = uses.get(bitmap_name, 0)
    mask = 1 << bit
    uses[bitmap_name] = (bitmap | mask) if change > 0 else (bitmap & ~mask)


def is_invitation_used(uses: Mapping[str, int], number: int) -> bool:
    return times_used(uses, f"{_INVITATION_BATCH}/{number}") > 0


def count_invitation(uses: dict[str, int], number: int, change: int) -> None:
    count_use(uses, f"{_INVITATION_BATCH}/{number}", change)


def has_inactive_batches(spec: EventSpec) -> bool:
    """Whether the event has single-use codes, which are ignored without `codes_by_ticket_type`."""
    return bool(spec.code_batches) and not spec.codes_by_ticket_type


def locked_by_activation(spec: EventSpec) -> list[TicketType]:
    """Return the public ticket types that need a code once the event's batches are active."""
    locked = locked_ticket_types(replace(spec, codes_by_ticket_type=True))
    return [
        ticket_type
        for ticket_type in spec.ticket_types
        if not ticket_type.hidden and locked & {"", ticket_type.key}
    ]
