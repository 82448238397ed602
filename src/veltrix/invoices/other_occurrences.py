"""A booking of several occurrences has one invoice. This module finds the registrations whose seats are
billed on another occurrence's invoice, and their lines on it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.registration import Invoice, Registration
from veltrix.ports.queries import Queries


class CoInvoicedRegistration(NamedTuple):
    """A registration, and the number that each of its seats has on the invoice.

    As an invoice of its own, the registration has its part of the one that holds: what was sold stays on an
    invoice as long as its money is there, and only the invoice knows what was sold.
    """

    registration: Registration
    numbers: Mapping[int, int]


async def on_invoice(
    queries: Queries, date: Registration, offset: int, holds: Invoice | None
) -> list[CoInvoicedRegistration]:
    """A date whose seats are numbered from `offset` on, and the registrations that its tickets became when
    they were passed on. Those keep their numbers. Whoever has invoices of their own is left out."""
    found, left = list[CoInvoicedRegistration](), [(date, dict[int, int](), 0)]
    while left:
        each, known, depth = left.pop(0)
        numbers = {seat.number: offset + seat.number for seat in each.seats} | known
        if each.invoices is UNSET:
            found.append(CoInvoicedRegistration(_with_its_part(each, numbers, holds), numbers))
        passed = [seat for seat in each.seats if seat.passed_on is True and depth < limits.PASSED_ON_FOLLOWED]
        for ticket in (seat for seat in passed if seat.addon is UNSET):
            taker = await queries.registration(received_id(each.id, ticket.number))
            if taker is not None:
                gone = [
                    ticket,
                    *(seat for seat in passed if seat.addon and seat.addon.ticket == ticket.number),
                ]
                pairs = zip(gone, taker.seats, strict=False)
                left.append((taker, {new.number: numbers[old.number] for old, new in pairs}, depth + 1))
    return found


def _with_its_part(found: Registration, numbers: Mapping[int, int], holds: Invoice | None) -> Registration:
    own = {number: seat for seat, number in numbers.items()}
    lines = tuple(
        replace(line, seats=seats, day=UNSET)
        for line in (() if holds is None else holds.lines)
        if (seats := tuple(own[number] for number in line.seats if number in own))
    )
    return replace(found, invoices=(replace(holds, lines=lines),)) if holds is not None and lines else found
