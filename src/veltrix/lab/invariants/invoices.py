"""Checks that an event's invoices are numbered without gaps, never change, add up to what people have to pay,
and are not about money that is for no place."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from msgspec import UNSET

from veltrix.domain.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.money.invoicing import other_lines, reaches_beyond
from veltrix.domain.registration import SEATED, Invoice, Registration


def check_invoices(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Check the facts of one partition."""
    events: dict[str, Event] = {}
    written: dict[str, tuple[Invoice, ...]] = {}
    last: dict[str, int] = {}
    for numbered in facts:
        fact, after = numbered.fact, numbered.fact.registration
        if fact.event_after is not None:
            events[fact.event] = fact.event_after
        if after is None or not after.invoices:
            continue
        where = f"fact {numbered.partition}-{numbered.seq} ({fact.kind}) of {after.id}"
        before = written.get(after.id, tuple(each for each in after.invoices[:1] if each.received))
        if after.invoices[: len(before)] != before:
            yield f"{where}: an invoice changed"
        for invoice in after.invoices[len(before) :]:
            if invoice.number != last.get(fact.event, 0) + 1:
                yield f"{where}: invoice {invoice.number} follows {last.get(fact.event, 0)}"
            last[fact.event] = invoice.number
        written[after.id] = after.invoices
        if len(after.invoices) > len(before):
            yield from (f"{where}: {wrong}" for wrong in _unsold(after, before))
        # `check_shared_invoices` checks these.
        waits = reaches_beyond(after.invoices[-1], after) and len(after.invoices) == len(before)
        if events[fact.event].status is not EventStatus.CANCELLED and not waits:
            yield from (f"{where}: {wrong}" for wrong in _wrong_sum(after))


def check_shared_invoices(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Compare the documents of each booking with what its dates cost, once nothing is on its way. Nobody has
    to pay for an event that is cancelled."""
    bookings, cancelled = defaultdict[str, dict[str, Registration]](dict), set[str]()
    for fact in (each.fact for each in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled.add(fact.event)
        if fact.registration is not None and fact.registration.booking is not UNSET:
            bookings[fact.registration.booking][fact.registration.id] = fact.registration
    for booking, dates in bookings.items():
        if not any(other_lines(invoice, each) for each in dates.values() for invoice in each.invoices or ()):
            continue
        written = [invoice for each in dates.values() for invoice in each.invoices or ()]
        sum_minor = sum((-1 if each.cancels else 1) * each.total_minor() for each in written)
        costs = [
            (0 if each.event in cancelled else each.total_minor(), _paid(each)) for each in dates.values()
        ]
        least_minor, most_minor = sum(cost for cost, _ in costs), sum(max(pair) for pair in costs)
        if not least_minor <= sum_minor <= most_minor:
            yield f"{booking}: its invoices add up to {sum_minor}, and not to {least_minor} to {most_minor}"


def _paid(found: Registration) -> int:
    return 0 if found.payment is UNSET else found.payment.paid_minor


def _unsold(after: Registration, before: tuple[Invoice, ...]) -> Iterator[str]:
    """Say which places are on a new invoice although nobody has them, nothing of their price is kept, and the
    invoice before did not have them."""
    known = {seat for each in before[-1:] if not each.cancels for line in each.lines for seat in line.seats}
    sold = {
        seat.number
        for seat in after.seats
        if seat.kept_minor or seat.passed_on or (after.status in SEATED and seat.has_place)
    }
    new = [line for each in (after.invoices or ())[-1:] if not each.cancels for line in each.lines]
    own = {seat.number for seat in after.seats}
    for line in new:
        if wrong := own.intersection(line.seats) - sold - known:
            yield f"{sorted(wrong)} are on a new invoice, and nobody has them"


def _wrong_sum(after: Registration) -> Iterator[str]:
    """Say if the documents add up to less than what the places cost, or to more than that or what was
    paid."""
    if any(seat.passed_on for seat in after.seats):
        return  # these are on the invoice, although another registration pays for them
    own = {seat.number for seat in after.seats}
    sum_minor = sum(
        (-1 if each.cancels else 1) * line.price_minor * len(line.seats)
        for each in after.invoices or ()
        for line in each.lines
        if line.seats[0] in own
    )
    total_minor, paid_minor = after.total_minor(), _paid(after)
    if not total_minor <= sum_minor <= max(total_minor, paid_minor):
        yield f"its invoices add up to {sum_minor}; it costs {total_minor}, and {paid_minor} is paid"
