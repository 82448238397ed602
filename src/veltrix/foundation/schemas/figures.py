"""The API's form of the figures that `domain/figures.py` defines."""

from __future__ import annotations

import msgspec

from veltrix.domain.figures import Figures


class FiguresOut(msgspec.Struct):
    """Figures that mean the same wherever they appear. Sales - due + to refund + prepaid - disputed -
    external = received."""

    tickets: int
    extras: int
    people: int
    checked_in: int
    reserved_tickets: int
    reserved_extras: int
    sales_minor: int
    due_minor: int
    to_refund_minor: int
    received_minor: int
    reserved_minor: int
    prepaid_minor: int
    disputed_minor: int
    external_minor: int

    @property
    def sold(self) -> int:
        """How many of one ticket type were sold, whether it is a ticket, an add-on or a donation."""
        return self.tickets + self.extras

    @property
    def reserved(self) -> int:
        return self.reserved_tickets + self.reserved_extras


def figures_out(figures: Figures) -> FiguresOut:
    return FiguresOut(*(getattr(figures, name) for name in FiguresOut.__struct_fields__))
