"""What is on an invoice, and its arithmetic. Amounts are whole minor units, whatever the currency.

The price that people saw stays, with the tax in it. Tax is computed once for each rate, from the sum, and the
lines share the odd cents.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.event import Category, Event, EventSpec, EventStatus
from veltrix.domain.registration import (
    SEATED,
    AddOnStatus,
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    Registration,
    RegistrationStatus,
    Seat,
)

_WHOLE_BP = 10_000


@dataclass(frozen=True, slots=True)
class RateSum:
    """All that is taxed at one rate. `net_minor` and `tax_minor` add up to `gross_minor`."""

    tax_bp: int
    gross_minor: int
    net_minor: int
    tax_minor: int


def tax_in(gross_minor: int, tax_bp: int) -> int:
    """The tax that an amount contains. Halves are rounded up."""
    whole = _WHOLE_BP + tax_bp
    return (2 * gross_minor * tax_bp + whole) // (2 * whole)


def rate_sums(lines: Iterable[InvoiceLine]) -> list[RateSum]:
    """The sums for each tax rate, the lowest rate first."""
    gross: dict[int, int] = {}
    for line in lines:
        gross[line.tax_bp] = gross.get(line.tax_bp, 0) + line.price_minor * len(line.seats)
    sums = []
    for tax_bp, gross_minor in sorted(gross.items()):
        tax_minor = tax_in(gross_minor, tax_bp)
        sums.append(RateSum(tax_bp, gross_minor, gross_minor - tax_minor, tax_minor))
    return sums


def line_nets(lines: Sequence[InvoiceLine]) -> list[int]:
    """The net amount of each line. Those of one rate add up to its net sum: the lines that lose most by
    rounding down get a cent more."""
    nets = [0] * len(lines)
    for each in rate_sums(lines):
        whole = _WHOLE_BP + each.tax_bp
        lost: list[tuple[int, int]] = []
        for index, line in enumerate(lines):
            if line.tax_bp == each.tax_bp:
                nets[index], rest = divmod(line.price_minor * len(line.seats) * _WHOLE_BP, whole)
                lost.append((-rest, index))
        odd_minor = each.net_minor - sum(nets[index] for _, index in lost)
        for _, index in sorted(lost)[:odd_minor]:
            nets[index] += 1
    return nets


def total_of(lines: Iterable[InvoiceLine]) -> int:
    """The sum with taxes."""
    return sum(line.price_minor * len(line.seats) for line in lines)


def net_total(lines: Iterable[InvoiceLine]) -> int:
    """The sum without taxes."""
    return sum(each.net_minor for each in rate_sums(lines))


def needs_address(currency: str, total_minor: int) -> bool:
    """Whether the law wants the buyer's address on an invoice over this sum."""
    above_minor = limits.INVOICE_ADDRESS_ABOVE_MINOR.get(currency)
    return above_minor is not None and total_minor > above_minor


def open_invoice(registration: Registration) -> Invoice | None:
    """The invoice that holds: the last one, unless it is cancelled."""
    last = registration.invoices[-1] if registration.invoices else None
    return None if last is None or last.cancels else last


def is_settled(registration: Registration, others_minor: int = 0) -> bool:
    """Whether the invoice that holds asked for money that has all arrived since. `others_minor` was paid for
    other dates that it names."""
    holds, payment = open_invoice(registration), registration.payment
    if holds is None or payment is UNSET:
        return False
    return holds.paid_minor < holds.total_minor() <= payment.paid_minor + others_minor


def box_of(registration: Registration) -> EncryptedPayload:
    """The seller, buyer and names that hold for the last of its invoices."""
    return next(each.box for each in reversed(registration.invoices or ()) if each.box is not UNSET)


def other_lines(invoice: Invoice, found: Registration) -> tuple[InvoiceLine, ...]:
    """The lines of other dates than that of the registration which has the invoice."""
    own = {seat.number for seat in found.seats}
    return tuple(line for line in invoice.lines if line.seats[0] not in own)


def is_shared(found: Registration) -> bool:
    """Whether the invoice that holds has lines of other dates."""
    holds = open_invoice(found)
    return holds is not None and bool(other_lines(holds, found))


def was_shared(found: Registration) -> bool:
    """Whether an invoice for several dates was cancelled without a new one, as they were all given back."""
    last = found.invoices[-1] if found.invoices else None
    if last is None or not last.cancels or found.status is not RegistrationStatus.CANCELLED:
        return False
    return bool(other_lines(last, found))


def passed_seats(found: Registration) -> list[int]:
    """The seats that were passed on, and whose lines are corrected by the registrations that they became."""
    return [seat.number for seat in found.seats if seat.passed_on is True]


def without_seats(lines: Iterable[InvoiceLine], seats: Collection[int]) -> tuple[InvoiceLine, ...]:
    """The lines of all other seats."""
    rest = (replace(line, seats=tuple(seat for seat in line.seats if seat not in seats)) for line in lines)
    return tuple(line for line in rest if line.seats)


def invoice_lines(
    event: Event, found: Registration, language: str, *, marks_fees: bool = True
) -> tuple[InvoiceLine, ...]:
    """What a registration has to pay for, by line: its places, and what was kept of the price of others.

    A ticket that was passed on stays on the invoice that it is on. For an event that is cancelled, nobody has
    to pay: what is on an invoice and was paid counts until it is given back.

    `marks_fees`: the line of a fee says whether it is undecided, and that a donor gets nothing for it.
    """
    single, known = list[InvoiceLine](), open_invoice(found)
    takes_place = event.status is not EventStatus.CANCELLED
    for seat in found.seats:
        if seat.passed_on is True and known is not None:
            single += [
                replace(line, seats=(seat.number,)) for line in known.lines if seat.number in line.seats
            ]
    for seat, price_minor in _charged(found, takes_place=takes_place):
        kept = not seat.has_place or found.status not in SEATED or not takes_place
        undecided = kept and seat.kept_minor is UNSET and marks_fees
        worthless = kept and marks_fees
        for line in _parts(event.spec, seat, price_minor, language):
            worth_minor = 0 if worthless and line.worth_minor else line.worth_minor
            single.append(
                replace(line, worth_minor=worth_minor, kept=kept or UNSET, undecided=undecided or UNSET)
            )
    lines: dict[InvoiceLine, list[int]] = {}
    for line in single:
        lines.setdefault(replace(line, seats=()), []).extend(line.seats)
    return tuple(replace(line, seats=tuple(sorted(seats))) for line, seats in lines.items())


def sold_by_rate(event: Event, found: Registration) -> dict[int, int]:
    """What is charged for the places of a registration, and what is kept of those that it lost, by tax rate.
    Without an invoice, money is for these."""
    sold = dict[int, int]()
    for seat in found.seats:
        charged_minor = seat.price_minor if found.status in SEATED and seat.has_place else 0
        if seat.kept_minor is not UNSET:
            charged_minor = seat.kept_minor
        for line in _parts(event.spec, seat, charged_minor, "") if charged_minor else ():
            sold[line.tax_bp] = sold.get(line.tax_bp, 0) + line.price_minor
    return sold


def _charged(found: Registration, *, takes_place: bool) -> list[tuple[Seat, int]]:
    """The seats that cost something or are free, each with what is charged for it.

    Of places that were given back, that is what is kept. While nobody has decided that, see `_undecided`.
    """
    if found.status is RegistrationStatus.WAITLISTED:
        return []
    own = [seat for seat in found.seats if seat.passed_on is not True]
    seated = takes_place and found.status in SEATED
    charged = {
        seat.number: seat.price_minor if seat.kept_minor is UNSET else seat.kept_minor
        for seat in own
        if seat.kept_minor is not UNSET or (seated and seat.has_place)
    }
    lost = [seat for seat in own if seat.number not in charged]
    charged |= _undecided(found, lost, sum(charged.values()), in_part=not takes_place)
    return [
        (seat, charged[seat.number])
        for seat in own
        if seat.number in charged and (charged[seat.number] or seat.kept_minor is UNSET)
    ]


def _undecided(
    found: Registration, lost: Sequence[Seat], others_minor: int, *, in_part: bool
) -> dict[int, int]:
    """What is still charged for places that were sold and lost, while nobody has decided what goes back: what
    is on the invoice that holds, as long as its money is there. The last ones come first.

    Other money is for no place: it came too late, or was not enough. There is no invoice for it. If the event
    is cancelled, what was paid counts `in_part`: the places were not lost because of it.
    """
    invoice = open_invoice(found)
    if invoice is None or found.payment is UNSET:
        return {}
    sold: dict[int, int] = {}
    for seat in reversed(lost):
        if seat.addon is UNSET or seat.addon.status is AddOnStatus.GIVEN:
            lines = [line for line in invoice.lines if seat.number in line.seats]
            sold[seat.number] = sum(line.price_minor for line in lines if line.category == seat.category)
    left_minor = found.payment.paid_minor - others_minor
    returned_minor = sum(each.amount_minor for each in found.payment.returned or ())
    if not in_part and left_minor + returned_minor < sum(sold.values()):
        return {}
    for number, sold_minor in sold.items():
        sold[number] = max(0, min(left_minor, sold_minor))
        left_minor -= sold[number]
    return {number: sold_minor for number, sold_minor in sold.items() if sold_minor}


def _parts(spec: EventSpec, seat: Seat, price_minor: int, language: str) -> list[InvoiceLine]:
    """A seat's lines: one, or one for each part with a tax rate of its own. They add up to its price."""
    category = spec.category(seat.category)
    if category is None:
        return [InvoiceLine(seat.category, seat.category, (seat.number,), price_minor)]
    title = category.title.best(language)
    worth_minor = UNSET if category.worth_minor is None else min(category.worth_minor, price_minor)
    lines = [
        InvoiceLine(
            f"{title} – {part.title.best(language)}", seat.category, (seat.number,), part_minor, part.rate_bp
        )
        for part, part_minor in zip(category.tax_parts, part_prices(category, price_minor), strict=True)
        if part_minor
    ]
    rest_minor = price_minor - sum(line.price_minor for line in lines)
    if rest_minor or not lines:
        rest = InvoiceLine(
            title, seat.category, (seat.number,), rest_minor, category.tax_bp, worth_minor=worth_minor
        )
        lines.insert(0, rest)
    return lines


def part_prices(category: Category, price_minor: int) -> list[int]:
    """What the parts of a ticket cost at this price: a discount lowers all of them alike."""
    usual_minor, prices, sum_minor, before_minor = category.price_minor, list[int](), 0, 0
    for part in category.tax_parts:
        sum_minor += part.price_minor
        upto_minor = (2 * price_minor * sum_minor + usual_minor) // (2 * usual_minor) if usual_minor else 0
        prices.append(upto_minor - before_minor)
        before_minor = upto_minor
    return prices


def says_the_same(lines: Iterable[InvoiceLine], others: Iterable[InvoiceLine]) -> bool:
    """Whether the same is charged for the same seats."""
    return _by_seat(lines) == _by_seat(others)


def _by_seat(lines: Iterable[InvoiceLine]) -> dict[tuple[int, str], int]:
    found: dict[tuple[int, str], int] = {}
    for line in lines:
        for seat in line.seats:
            found[seat, line.category] = found.get((seat, line.category), 0) + line.price_minor
    return found
