"""Looks up access codes, their discounts and their uses, for the frozen rules versions 1 to 10.

A code is named by its keyed hash, or as `BATCH/NUMBER` if it belongs to a batch of single-use codes. A
batch's uses are stored as a bitmap, 48 bits per counter, because the counters are written with every
registration.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain.commands import Register
from veltrix.domain.events.event import AccessCode, EventSpec, TicketType
from veltrix.domain.rules.legacy import methods
from veltrix.domain.values import replace

_BITS_PER_COUNTER: Final = 48


def find_code(spec: EventSpec, name: str) -> AccessCode | None:
    """The code with this name, if the event has it."""
    batch_key, slash, number = name.partition("/")
    if not slash:
        return spec.access_code(name)
    for batch in spec.code_batches:
        if batch.batch == batch_key:
            is_well_formed = number.isascii() and number.isdecimal() and len(number) <= len(str(batch.count))
            if not is_well_formed or int(number) >= batch.count or str(int(number)) != number:
                return None
            return replace(batch.effect, hash=name, uses=1)
    return None


def price_with(code: AccessCode | None, ticket_type: TicketType) -> int:
    """The price of a ticket type in minor units, reduced if the code is for it."""
    if code is None or code.discount is None or not code.applies_to((ticket_type.key,)):
        return ticket_type.price_minor
    return methods.applied(code.discount, ticket_type.price_minor)


def ordered_minor(spec: EventSpec, body: Register) -> list[int]:
    """The price of each ticket and add-on that is asked for, in minor units."""
    code = None if body.access_code is None else find_code(spec, body.access_code)
    addons = [each.ticket_type for each in body.addons or ()]
    type_keys = (*body.ticket_types, *addons)
    chosen_prices = [*(body.prices or ()), *[None] * len(type_keys)]  # None: the buyer chose no price
    ticket_types = [spec.ticket_type(key) for key in type_keys]
    return [
        price_with(code, ticket_type) if price_minor is None else price_minor
        for ticket_type, price_minor in zip(ticket_types, chosen_prices, strict=False)
        if ticket_type is not None
    ]


def times_used(uses: Mapping[str, int], name: str) -> int:
    """How often a code was used, for active registrations or tickets."""
    batch_key, slash, number = name.partition("/")
    if not slash:
        return uses.get(name, 0)
    counter_index, bit = divmod(int(number), _BITS_PER_COUNTER)
    # Each code of a batch has one bit, which is set once the code is used.
    return uses.get(f"{batch_key}/{counter_index}", 0) >> bit & 1
