"""The API's form of the figures that `domain/figures.py` defines."""

from __future__ import annotations

import msgspec

from veltrix.domain.figures import Figures


class FiguresOut(msgspec.Struct):
    """Figures that mean the same wherever they appear. Sales - due + to refund + prepaid - disputed -
    external = received."""

    tickets: int
    extras: int  # add-ons and donations
    people: int
    checked_in: int
    reserved_tickets: int  # a reservation becomes a sale when it is confirmed
    reserved_extras: int
    sales_minor: int
    due_minor: int
    to_refund_minor: int
    received_minor: int
    reserved_minor: int
    prepaid_minor: int  # paid towards reservations
    disputed_minor: int  # taken back by banks, but still counted as paid
    external_minor: int  # sales without payment terms, whose money Veltrix does not track

    @property
    def sold(self) -> int:
        """How many of one ticket type were sold, whether it is a ticket, an add-on or a donation."""
        return self.tickets + self.extras

    @property
    def reserved(self) -> int:
        return self.reserved_tickets + self.reserved_extras


def figures_out(figures: Figures) -> FiguresOut:
    return FiguresOut(*(getattr(figures, name) for name in FiguresOut.__struct_fields__))
