"""Access codes: what a code is valid for, and how often it was used.

A code is named by its keyed hash, or as `BATCH/NUMBER` if it belongs to a batch of single-use codes. Uses of
a batch are bits, 48 to a number, because the counters are written with every registration.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from veltrix.domain.commands import Register
from veltrix.domain.events.event import AccessCode, EventSpec, TicketType
from veltrix.domain.rules.legacy import methods

_BITS: Final = 48


def find_code(spec: EventSpec, name: str) -> AccessCode | None:
    """The code with this name, if the event has it."""
    key, slash, number = name.partition("/")
    if not slash:
        return spec.access_code(name)
    for batch in spec.code_batches:
        if batch.batch == key:
            known = number.isascii() and number.isdecimal() and len(number) <= len(str(batch.count))
            if not known or int(number) >= batch.count or str(int(number)) != number:
                return None
            return replace(batch.effect, hash=name, uses=1)
    return None


def price_with(code: AccessCode | None, category: TicketType) -> int:
    """The price of a category in minor units, reduced if the code is for it."""
    if code is None or code.discount is None or not code.applies_to((category.key,)):
        return category.price_minor
    return methods.applied(code.discount, category.price_minor)


def ordered_minor(spec: EventSpec, body: Register) -> list[int]:
    """The price of each ticket and add-on that is asked for, in minor units."""
    code = None if body.access_code is None else find_code(spec, body.access_code)
    addons = [each.category for each in body.addons or ()]
    chosen = [*(body.prices or ()), *[None] * (len(body.categories) + len(addons))]
    found = [spec.ticket_type(key) for key in (*body.categories, *addons)]
    return [
        price_with(code, category) if price_minor is None else price_minor
        for category, price_minor in zip(found, chosen, strict=False)
        if category is not None
    ]


def times_used(uses: Mapping[str, int], name: str) -> int:
    """How often a code was used, for active registrations or tickets."""
    key, slash, number = name.partition("/")
    if not slash:
        return uses.get(name, 0)
    word, bit = divmod(int(number), _BITS)
    return uses.get(f"{key}/{word}", 0) >> bit & 1
