"""Aggregates one month for the accounting export: invoices and credit notes, payments and refunds, VAT by
rate, and the items still open at the month's end."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.event import Event, EventStatus
from veltrix.domain.money.invoicing import other_lines, rate_sums, tax_in
from veltrix.domain.registration import Invoice, Registration
from veltrix.formatting.formats import local_day
from veltrix.invoices.content import InvoiceTexts, gift_minor, lacks_address
from veltrix.invoices.uninvoiced_sales import CashMovement, with_sales
from veltrix.organizers.bulk.job_operations import OpenInvoice, TaxSum

_MONTH: Final = len("2027-05")
_DAY: Final = len("2027-05-31")


class ReportDocument(NamedTuple):
    """A document of the month. `texts` is None after the legal period."""

    event: Event
    invoice: Invoice
    texts: InvoiceTexts | None


class VatTotals(NamedTuple):
    """VAT by currency and rate: of documents, of money without an invoice, and of both."""

    invoiced: list[TaxSum]
    uninvoiced: list[TaxSum]
    together: list[TaxSum]


class _PassedOn(NamedTuple):
    """A ticket of this event that came from a booking."""

    booking: str
    event: str


_Key = str | tuple[str, int] | _PassedOn
"""A booking, an event with the number of an invoice, or a ticket of a booking."""


class _Earlier(NamedTuple):
    """Money of an earlier month, and what it sold by tax rate."""

    payer: str
    key: _Key | None
    amount_minor: int
    currency: str
    sold: Mapping[int, int]


@dataclass(slots=True)
class MonthlyReport:
    """Collects registrations, then adds up.

    Money belongs to the invoice that it pays for: `_owners` has the registration of each invoice, because a
    ticket that was passed on stays on that of whoever bought it, and `_together` that of dates which were
    booked together. `_givers` leads from the corrections of such a ticket to that invoice.
    `last` has the last document of each registration at the end of the month, `_since` the month of its
    first, and `names` who paid. `_given_up` has the dates that people had into the month or beyond, with the
    month in which they changed, by the registration that they took instead. `_lowered` has what the first
    correction after the month takes off an invoice for several dates, by its registration and their days.
    `_going_on` has the bookings with a date that is not cancelled.
    """

    name: str
    documents: list[ReportDocument] = field(default_factory=list)
    movements: list[CashMovement] = field(default_factory=list)
    last: dict[str, ReportDocument] = field(default_factory=dict)
    names: dict[str, str] = field(default_factory=dict)
    _owners: dict[tuple[str, int], str] = field(default_factory=dict)
    _givers: dict[str, tuple[str, int]] = field(default_factory=dict)
    _together: dict[str, Registration] = field(default_factory=dict)
    _charged: Counter[str] = field(default_factory=Counter)
    _earlier: list[_Earlier] = field(default_factory=list)
    _given_up: dict[str, tuple[Registration, str]] = field(default_factory=dict)
    _since: dict[str, str] = field(default_factory=dict)
    _lowered: Counter[tuple[str, str]] = field(default_factory=Counter)
    _going_on: set[str] = field(default_factory=set)

    def add(
        self,
        event: Event,
        found: Registration,
        said: Sequence[InvoiceTexts | None],
        history: Sequence[Registration],
    ) -> None:
        """Add a registration with the texts of its invoices. `history`: see `with_sales`."""
        if found.booking is not UNSET and self._goes_on(event):
            self._going_on.add(found.booking)
        for invoice, texts in zip(found.invoices or (), said, strict=True):
            if invoice.received:
                self._givers[found.id] = event.id, invoice.number
                continue
            self._owners[event.id, invoice.number] = found.id
            self._since.setdefault(found.id, invoice.date[:_MONTH])
            if found.booking is not UNSET and other_lines(invoice, found):
                self._together[found.booking] = found
            document = ReportDocument(event, invoice, texts)
            if invoice.date[:_MONTH] == self.name:
                self.documents.append(document)
            if invoice.date[:_MONTH] <= self.name:
                if not (invoice.cancels and invoice.partly):
                    self.last[found.id] = document
                self._charged[found.id] += _signed(invoice, invoice.total_minor())
        later = [
            each for each in found.invoices or () if not each.received and each.date[:_MONTH] > self.name
        ]
        for invoice in later:
            for line in invoice.lines:
                if line.day and invoice.date == later[0].date:
                    self._lowered[found.id, line.day[:_DAY]] -= _signed(
                        invoice, line.price_minor * len(line.seats)
                    )
        for each in with_sales(event, found, history):
            if each.day[:_MONTH] == self.name:
                self.movements.append(each)
            elif each.day[:_MONTH] < self.name and (_key(found) or event.spec.series is not None):
                currency = found.seats[0].currency
                self._earlier.append(_Earlier(found.id, _key(found), each.amount_minor, currency, each.sold))

    def _goes_on(self, event: Event) -> bool:
        """Whether an event was not cancelled by the end of the month."""
        changed = local_day(event.changed_ms, event.spec.time_zone).isoformat()[:_MONTH]
        return event.status is not EventStatus.CANCELLED or changed > self.name

    def add_change(self, event: Event, found: Registration, instead: str, at_ms: int) -> None:
        """Somebody took another date, and their money went along. Until then, it paid for this one."""
        month = local_day(at_ms, event.spec.time_zone).isoformat()[:_MONTH]
        if month >= self.name:
            self._given_up[instead] = found, month

    def booking_of(self, found: Registration) -> str:
        """The booking that a registration's money came for, also if it went along to another date since."""
        while found.id in self._given_up:
            found = self._given_up[found.id][0]
        return found.booking or ""

    def invoice_names(self, found: Registration) -> list[str]:
        """The invoices that a registration's money is for: its own, or those of all its dates."""
        while (given := self._given_up.get(found.id)) and given[1] > self.name:
            found = given[0]
        owner = (
            found if found.invoices else self._together.get(found.booking or found.from_booking or "", found)
        )
        return [each.name for each in owner.invoices or () if not each.cancels]

    def sort(self) -> None:
        """Bring everything into its order: documents by event and number, money by day."""
        self.documents.sort(key=lambda each: (each.event.id, each.invoice.number))
        self.movements.sort(key=lambda each: each.day)

    def sums(self) -> Counter[tuple[str, str]]:
        """What all of a kind add up to, by currency and kind. Cancellations and refunds are negative. Of
        payments and refunds, `uninvoiced` is the part of people who have no invoice. `unpaid` and `overpaid`
        are the rest of the difference between both sides. `open` is what all open invoices add up to."""
        sums, open_minor = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
        for event, invoice, said in self.documents:
            total_minor = _signed(invoice, invoice.total_minor())
            sums[invoice.currency, "gifts"] += (
                0 if said is None else _signed(invoice, gift_minor(invoice, said))
            )
            sums[invoice.currency, "cancellations" if invoice.cancels else "invoices"] += total_minor
            open_minor[invoice.currency, self._buyer(self._owners[event.id, invoice.number])] += total_minor
        for each in self.movements:
            currency, owner = (
                each.registration.seats[0].currency,
                self._paid_for(each.registration.id, _key(each.registration)),
            )
            sums[currency, "payments" if each.amount_minor > 0 else "refunds"] += each.amount_minor
            if owner:
                open_minor[currency, owner] -= each.amount_minor
            else:
                sums[currency, "uninvoiced"] += each.sold_minor
                sums[currency, "overpaid"] += each.amount_minor - each.sold_minor
        for owner, earlier in self._invoiced_later():
            sums[earlier.currency, "uninvoiced"] -= sum(earlier.sold.values())
            open_minor[earlier.currency, owner] -= sum(earlier.sold.values())
        for (currency, _), minor in open_minor.items():
            sums[currency, "unpaid" if minor > 0 else "overpaid"] += abs(minor)
        for unpaid in self.open():
            sums[unpaid.currency, "open"] += unpaid.open_minor
        return sums

    def open(self, language: str = "") -> list[OpenInvoice]:
        """The invoices that were not paid at the end of the month, or that lack the buyer's address, also
        earlier ones, the oldest first. For a cancelled event, nobody owes anything, unless its invoice is
        also for dates that take place."""
        left_minor = Counter[str]()
        for registration, charged_minor in self._charged.items():
            left_minor[self._buyer(registration)] += charged_minor
        paid = [(each.registration.id, _key(each.registration), each.amount_minor) for each in self.movements]
        paid += [(each.payer, each.key, each.amount_minor) for each in self._earlier]
        for payer, key, amount_minor in paid:
            if owner := self._paid_for(payer, key):
                left_minor[owner] -= amount_minor
        left_minor.subtract(self._not_corrected_yet())
        shared = {first.id for booking, first in self._together.items() if booking in self._going_on}
        found = []
        for registration, (event, invoice, said) in self.last.items():
            lacks = said is not None and lacks_address(invoice, said)
            takes_place = self._goes_on(event) or registration in shared
            is_open = left_minor[registration] > 0 and takes_place
            if is_open or lacks:
                found.append(
                    OpenInvoice(
                        event.id,
                        event.spec.title.best(language),
                        registration,
                        invoice.name,
                        invoice.date,
                        invoice.due or None,
                        left_minor[registration] if is_open else 0,
                        invoice.currency,
                        lacks,
                    )
                )
        return sorted(found, key=lambda each: (each.due or each.date, each.number))

    def taxes(self) -> VatTotals:
        """The VAT of the month. Sales without an invoice count when their money comes or goes back,
        and are taken back in the month in which they get one."""
        invoiced, others = dict[tuple[str, int], TaxSum](), Counter[tuple[str, int]]()
        for _, invoice, _ in self.documents:
            for each in rate_sums(invoice.lines):
                amounts = each.net_minor, each.tax_minor, each.gross_minor
                signed = [_signed(invoice, minor) for minor in amounts]
                _add(invoiced, invoice.currency, each.tax_bp, *signed)
        for moved in self.movements:
            if not self._paid_for(moved.registration.id, _key(moved.registration)):
                for tax_bp, minor in moved.sold.items():
                    others[moved.registration.seats[0].currency, tax_bp] += minor
        for _, earlier in self._invoiced_later():
            for tax_bp, minor in earlier.sold.items():
                others[earlier.currency, tax_bp] -= minor
        uninvoiced, together = dict[tuple[str, int], TaxSum](), dict[tuple[str, int], TaxSum]()
        for (currency, tax_bp), gross_minor in others.items():
            tax_minor = tax_in(abs(gross_minor), tax_bp) * (1 if gross_minor > 0 else -1)
            _add(uninvoiced, currency, tax_bp, gross_minor - tax_minor, tax_minor, gross_minor)
        for sums in (invoiced, uninvoiced):
            for (currency, tax_bp), one in sums.items():
                _add(together, currency, tax_bp, one.net_minor, one.tax_minor, one.total_minor)
        return VatTotals(*([sums[of] for of in sorted(sums)] for sums in (invoiced, uninvoiced, together)))

    def _not_corrected_yet(self) -> Counter[str]:
        """Refunds that an invoice for several dates shows only after the month, by its registration. Nobody
        owes them."""
        refunded, found = Counter[tuple[str, str]](), Counter[str]()
        for each in self.movements:
            owner = self._paid_for(each.registration.id, _key(each.registration)) or ""
            if each.amount_minor < 0 and owner in self.last and each.day >= self.last[owner].invoice.date:
                refunded[owner, each.event.spec.starts_local[:_DAY]] -= each.amount_minor
        for (owner, _), minor in (refunded & self._lowered).items():
            found[owner] += minor
        return found

    def _invoiced_later(self) -> Iterator[tuple[str, _Earlier]]:
        """Money that earlier months count as without an invoice, and whose invoice of this month it pays."""
        for each in self._earlier:
            owner = self._paid_for(each.payer, each.key)
            if owner and not self._paid_for(each.payer, each.key, at_start=True):
                yield owner, each

    def _paid_for(self, payer: str, key: _Key | None, *, at_start: bool = False) -> str | None:
        """The registration whose invoice the money of this one was for at the month's end, or its start."""

        def passed(month: str) -> bool:
            return month < self.name if at_start else month <= self.name

        before, changed = self._given_up.get(payer, (None, ""))
        if (
            before
            and not passed(changed)
            and (owner := self._paid_for(before.id, _key(before), at_start=at_start))
        ):
            return owner
        owner = self._owner(key)
        return owner if owner and passed(self._since[owner]) else None

    def _owner(self, key: _Key | None) -> str | None:
        """The registration whose invoice money is for."""
        if isinstance(key, _PassedOn):
            # One of the first date has its own part of the invoice, if it is on it.
            first = self._together.get(key.booking)
            return None if first is None or first.event == key.event else self._buyer(first.id)
        if isinstance(key, tuple):
            owner = self._owners.get(key)
            return owner and self._buyer(owner)
        found = self._together.get(key or "")
        return None if found is None else self._buyer(found.id)

    def _buyer(self, registration: str) -> str:
        """The registration that had the first invoice for the tickets of this one."""
        giver = self._givers.get(registration)
        return (giver and self._owner(giver)) or registration


def _key(found: Registration) -> _Key | None:
    """What leads to the invoice that a registration's money is for: one of its own, or of a booking."""
    if found.invoices:
        return found.event, found.invoices[0].number
    if found.from_booking is not UNSET:
        return _PassedOn(found.from_booking, found.event)
    return found.booking or None


def _signed(invoice: Invoice, minor: int) -> int:
    return -minor if invoice.cancels else minor


def _add(
    sums: dict[tuple[str, int], TaxSum], currency: str, tax_bp: int, net: int, tax: int, gross: int
) -> None:
    found = sums.setdefault((currency, tax_bp), TaxSum(currency, tax_bp / 100, 0, 0, 0))
    found.net_minor += net
    found.tax_minor += tax
    found.total_minor += gross
