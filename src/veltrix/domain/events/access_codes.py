"""An event's access codes and their discounts."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from msgspec import Struct, field

from veltrix.domain.events.settings import AddedLater
from veltrix.domain.events.window import Window


class DiscountKind(StrEnum):
    """How a code changes a price: by a percentage, by an amount, or to a fixed price."""

    PERCENT = "percent"
    AMOUNT = "amount"
    PRICE = "price"


class Discount(Struct, frozen=True):
    """A lower price. `value` is in hundredths of a percent, or in minor units."""

    kind: DiscountKind
    value: int
    skips_groups: AddedLater[bool] = False
    """Whether a group ticket gets the discount only if the code names its type."""

    def applied(self, price_minor: int) -> int:
        """The price after the discount, which never raises it. Halves round in the buyer's favour."""
        if self.kind is DiscountKind.PERCENT:
            return price_minor - (price_minor * self.value + 5_000) // 10_000
        if self.kind is DiscountKind.AMOUNT:
            return max(0, price_minor - self.value)
        return min(price_minor, self.value)


class AccessCode(Struct, frozen=True):
    """An access or discount code, identified by its keyed hash."""

    hash: str
    label: str = ""
    uses: int | None = None
    """How often the code can be used; None is unlimited."""
    ticket_types: tuple[str, ...] = field(default=(), name="categories")
    """The keys of the ticket types that the code applies to; empty means all."""
    discount: AddedLater[Discount | None] = None
    locks: AddedLater[bool] = True
    """Whether buying those ticket types requires a code."""
    valid: AddedLater[Window | None] = None
    encrypted: AddedLater[bytes | None] = None
    """The code's text, so that the organizer can read it again."""

    def applies_to(self, ticket_types: Iterable[str]) -> bool:
        """Whether the code is valid for all these ticket types. A code that names none is valid for all."""
        return not self.ticket_types or set(ticket_types) <= set(self.ticket_types)

    def unlocks(self, ticket_types: Iterable[str]) -> bool:
        """Whether the code unlocks all these ticket types. A general discount code unlocks none."""
        return self.applies_to(ticket_types) and (self.locks or bool(self.ticket_types))


class CodeBatch(Struct, frozen=True):
    """A batch of `count` single-ticket codes, derived from the event's key rather than stored.

    `effect` describes each code; its `hash` is empty and its `uses` is 1.
    """

    batch: str
    count: int
    effect: AccessCode
