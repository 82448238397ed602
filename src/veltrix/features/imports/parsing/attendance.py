"""Determines for each row of an imported attendee list whether the person attends, whether they have paid,
and how many tickets they need.

Free-text cells are first classified as a `Meaning` (`layouts.py`). The resulting `Arrangement` says how the
imported order is paid: elsewhere, later, or not at all because it is free.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import Arrangement
from veltrix.features.imports.parsing.layouts import (
    Layout,
    Meaning,
    has_cue,
    layout_key,
    ordinary_layout,
    status_meaning,
)
from veltrix.features.imports.parsing.reader_protocol import Guess, ReadOptions
from veltrix.formats.formatting.number_parsing import parse_count, parse_number
from veltrix.foundation.spreadsheets.file_overview import ChosenStatus, ReaderFault

SHOWN_CHARS: Final = 80
"""The maximum length of a cell's text in an error or warning."""
EXTRA_CANCELLATION_PREFIX: Final = "unused/"
"""The field name prefix of additional cancellation columns; the heading follows it."""
# A date at the end of a cell, such as "12.03.", "2031-03-12", "12 March 2031" or "March 12, 2031".
_DATE: Final = re.compile(
    r"\b(?:\d{1,4}[./-]\d{1,2}(?:[/-]\d{1,4}|\.(?:\d{2,4})?)|[0-3]\d/[0-3]\d"
    r"|(?:\d{1,2}\.? [^\W\d]{3,9}\.?|[^\W\d]{3,9}\.? \d{1,2},) \d{4})(?:[T ].*)?$"
)
_PREPOSITIONS: Final = re.compile(r"\b(?:on|by|in|via|am|per|le|par|en)\b", re.IGNORECASE)
_DIGIT_MEANINGS: Final = {"0": Meaning.NO, "1": Meaning.YES}
# A number of people, such as "2", "+1" or "3 adults".
_HEADCOUNT: Final = re.compile(
    r"\+? ?(\d{1,3}) ?(?:people|pers\w*\.?|guests?|adults?|tickets?|pax|\(.*\))?", re.IGNORECASE
)
_SUGGESTED_STATUSES: Final[dict[Meaning, ChosenStatus]] = {
    Meaning.PAID: "paid",
    Meaning.UNPAID: "unpaid",
    Meaning.NO: "",
    Meaning.UNDECIDED: "",
    Meaning.ENDED: "",
}
_PAID: Final = (Meaning.YES, Meaning.PAID, Meaning.ATTENDING)
_UNPAID: Final = (Meaning.NO, Meaning.UNPAID, Meaning.UNDECIDED)


@dataclass(slots=True)
class Attendance:
    """The attendance, ticket count and payment of one row."""

    ticket_count: int = 1
    arrangement: Arrangement | None = None
    amount_text: str = ""
    """The amount paid elsewhere, as written in the file."""
    partial_amount: Decimal = Decimal()
    """The amount paid so far, if a remainder is still due."""
    full_amount: Decimal = Decimal()
    """The amount paid, if it is known to be the row's whole payment."""
    skip_reason: ReaderFault | None = None
    """The reason why the row is skipped; None if it is imported."""
    faults: list[ReaderFault] = field(default_factory=list)
    warnings: list[ReaderFault] = field(default_factory=list)


class AttendanceReader:
    """Reads the attendance and payment of each row in one file.

    `layout` is the file's vocabulary: that of a known ticket shop's export, or the one for hand-made lists.
    `headings` maps fields to column headings, and `statuses` holds all values of the status column.
    """

    def __init__(
        self, layout: Layout, options: ReadOptions, headings: Mapping[str, str], statuses: Iterable[str]
    ) -> None:
        self._meanings = layout.meanings() | _DIGIT_MEANINGS
        self._options = options
        self._fields = set(headings)
        # "Cash" normally means paid. In a column of payment methods, it may only be an intention.
        is_about_method = layout_key(headings.get("paid", "")) in ordinary_layout().method_headings
        self._paid_meanings = _PAID if is_about_method else (*_PAID, Meaning.METHOD)
        # In the export of a `prepaid` ticket shop, an order counts as paid unless a cell says otherwise.
        self._is_prepaid = layout.prepaid and bool(self._fields & {"status", "cancelled", "price", "order"})
        # A "yes" in a deposit column does not mean that the whole price is paid.
        self._is_deposit = has_cue("deposit", headings.get("paid", ""))
        # The organizer has not mapped the columns, and the file is not a known ticket shop's export.
        self._columns_are_guessed = not (options.columns or layout.name)
        self._status_overrides = {layout_key(text): chosen for text, chosen in options.statuses.items()}
        self._statuses = {text: self._status(text) for text in {"", *statuses}}
        self._has_attending_status = not {Meaning.YES, Meaning.ATTENDING}.isdisjoint(
            status_meaning(text, self._meanings) for text in self._statuses
        )
        has_yes_status = any(self.meaning(text) is Meaning.YES for text in self._statuses)
        # If some rows say "yes", rows with a blank status are skipped. A word such as "attending" has this
        # effect only if the organizer mapped the columns, or columns are also detected by their cells.
        self._skips_blank_status = has_yes_status or (
            self._has_attending_status and bool(options.columns or options.guess is Guess.CELLS)
        )

    def suggestion(self, status: str) -> ChosenStatus | None:
        """Return the suggested mapping of a status value: "" to skip its rows, or None if it is unknown."""
        meaning = self._statuses[status]
        if meaning is Meaning.BLANK and self._skips_blank_status:
            return ""
        return None if meaning is None else _SUGGESTED_STATUSES.get(meaning, "attending")

    def _status(self, text: str) -> Meaning | None:
        chosen = self._status_overrides.get(layout_key(text))
        return Meaning(chosen) if chosen else status_meaning(text, self._meanings)

    def meaning(self, text: str) -> Meaning | None:
        """Return the meaning of a cell, or None for an unknown word."""
        return self._meanings.get(layout_key(text)) if text else Meaning.BLANK

    def says_unpaid(self, text: str) -> bool:
        """Return whether a cell means unpaid, also after a method, as in "Check - Payment Not Received"."""
        return self.meaning(text.rpartition(" - ")[2]) is Meaning.UNPAID

    def read(self, cells: Mapping[str, str], event_price: Decimal, unmapped: Mapping[str, str]) -> Attendance:
        """Return a row's attendance and payment.

        `event_price` is what its ticket costs at this event. `unmapped` has the unmapped cells that may
        concern payment; "unpaid" there overrides an inferred payment.
        """
        attendance = Attendance()
        status = self._statuses[cells.get("status", "")]
        cancelled_field = self._cancellation_field(cells, status)
        # With `reregister_cancelled`, people who cancelled are imported too.
        if cancelled_field and not self._options.reregister_cancelled:
            attendance.skip_reason = _fault(cancelled_field, "not_attending", cells)
        else:
            self._check_status(cells, status, attendance)
        self._count_tickets(cells, attendance)
        payment = Meaning.UNPAID if cancelled_field else self._payment_status(cells, status, attendance)
        unpaid_field = next((name for name, text in unmapped.items() if self.says_unpaid(text)), "")
        if unpaid_field and (payment is Meaning.FREE or (self._is_prepaid and payment is Meaning.PAID)):
            payment = Meaning.UNPAID
            attendance.warnings.append(_fault(unpaid_field, "not_paid", unmapped))
        default_arrangement = self._options.arrangement
        partial_amount = None
        if not cancelled_field:
            partial_amount = self._partial_payment(cells, status, attendance.ticket_count, event_price)
        if partial_amount:
            attendance.arrangement = Arrangement.PAY_LATER
            attendance.partial_amount = partial_amount
            attendance.amount_text = cells["paid"]
            attendance.warnings = [warning for warning in attendance.warnings if warning.code != "not_paid"]
            attendance.warnings.append(_fault("paid", "rest_due", cells))
        elif payment is Meaning.PAID:
            attendance.arrangement = Arrangement.PAID_ELSEWHERE
            amounts = (cells.get(name, "") for name in ("paid", "price"))
            # A cell "1" means "yes", and is no amount.
            attendance.amount_text = next((text for text in amounts if text != "1" and amount_in(text)), "")
            price = amount_in(cells.get("price", "")) if attendance.ticket_count == 1 else None
            attendance.full_amount = max(Decimal(), _amount_paid(cells) or price or Decimal())
            if _may_be_part_payment(cells, attendance.ticket_count, event_price):
                attendance.warnings.append(_fault("paid", "part_payment", cells))
        elif payment is Meaning.FREE:
            attendance.arrangement = Arrangement.FREE
        elif payment is None or default_arrangement is Arrangement.PAY_LATER:
            # The organizer's default applies to a row that says nothing about payment. An unpaid row gets the
            # default only if that is "pay later", and otherwise keeps the event's payment terms.
            attendance.arrangement = default_arrangement
        owes_nothing = payment in (Meaning.PAID, Meaning.FREE) and not attendance.partial_amount
        if self._columns_are_guessed and event_price and attendance.arrangement and owes_nothing:
            guessed_field = "paid" if cells.get("paid") else "status"
            attendance.warnings.append(_fault(guessed_field, "guessed_paid", cells))
        return attendance

    def _check_status(self, cells: Mapping[str, str], status: Meaning | None, attendance: Attendance) -> None:
        """Leave out the row, or add a warning, unless its status clearly says that the person attends."""
        if self._status_overrides and self._status_overrides.get(layout_key(cells.get("status", ""))) == "":
            attendance.skip_reason = _fault("status", "ticket_left_out", cells)
        elif status is Meaning.UNDECIDED or (status is None and self._options.guess is Guess.CELLS):
            attendance.skip_reason = _fault("status", "not_confirmed", cells)
        elif status is Meaning.BLANK and self._skips_blank_status:
            attendance.skip_reason = ReaderFault("/status", "not_ticked")
        elif status is None or (status is Meaning.BLANK and self._has_attending_status):
            attendance.warnings.append(_fault("status", "unknown_status", cells))

    def _partial_payment(
        self, cells: Mapping[str, str], status: Meaning | None, ticket_count: int, event_price: Decimal
    ) -> Decimal | None:
        """Return the amount paid if it is only a partial payment, otherwise None.

        A price in the file that exceeds `event_price` is taken as the row's total.
        """
        paid = _amount_paid(cells)
        price = amount_in(cells.get("price", ""))
        if not paid or paid < 0 or not event_price:
            return None
        if price and paid < price:
            return paid
        is_settled = status is Meaning.PAID or self._is_prepaid or (price or 0) > event_price
        return paid if not is_settled and _may_be_part_payment(cells, ticket_count, event_price) else None

    def _cancellation_field(self, cells: Mapping[str, str], status: Meaning | None) -> str:
        """Return the name of the field that shows a cancellation or refusal, or ""."""
        if status in (Meaning.ENDED, Meaning.NO):
            return "status"
        for name, text in cells.items():
            if name == "cancelled" or name.startswith(EXTRA_CANCELLATION_PREFIX):
                may_be_cancelled = self.meaning(text) not in (Meaning.BLANK, Meaning.NO, Meaning.ATTENDING)
                if may_be_cancelled and amount_in(text) != 0:
                    return name
        return "paid" if self.meaning(cells.get("paid", "")) is Meaning.ENDED else ""

    def _count_tickets(self, cells: Mapping[str, str], attendance: Attendance) -> None:
        # The defaults describe somebody who comes alone.
        counts = {"quantity": 1, "guests": 0}
        for name, count_if_alone in list(counts.items()):
            if text := cells.get(name):
                count = count_in(text, count_if_alone)
                if count is not None and 0 <= count <= limits.TICKETS_PER_REGISTRATION_MAX:
                    counts[name] = count
                elif (answer := status_meaning(text, self._meanings)) is Meaning.NO:
                    counts[name] = 0
                elif name == "guests" and answer is Meaning.YES:
                    counts[name] = 1
                else:
                    params = {"given": text[:SHOWN_CHARS], "most": limits.TICKETS_PER_REGISTRATION_MAX}
                    attendance.faults.append(ReaderFault(f"/{name}", "no_quantity", params))
        if not sum(counts.values()):
            attendance.skip_reason = attendance.skip_reason or _fault("quantity", "not_confirmed", cells)
        attendance.ticket_count = max(1, sum(counts.values()))

    def _payment_status(
        self, cells: Mapping[str, str], status: Meaning | None, attendance: Attendance
    ) -> Meaning | None:
        """Return `PAID`, `FREE` or `UNPAID`, or None if the list has no payment information."""
        price = amount_in(cells.get("price", ""))
        if status is Meaning.UNPAID:
            attendance.warnings.append(_fault("status", "not_paid", cells))
            return Meaning.UNPAID
        if text := cells.get("paid", ""):
            meaning = self.meaning(text)
            paid = amount_in(text)
            if meaning is Meaning.FREE or (paid == 0 and (price == 0 or self._is_prepaid)):
                return Meaning.FREE
            is_marked_paid = not self._is_deposit and (
                meaning in self._paid_meanings or _is_payment_date(text, self._meanings)
            )
            if is_marked_paid or (paid and paid >= (price or 0)):
                return Meaning.PAID
            is_known = meaning in _UNPAID or paid is not None or self.says_unpaid(text)
            code = "not_paid" if is_known else "unknown_payment"
            attendance.warnings.append(_fault("paid", code, cells))
            return Meaning.UNPAID
        if status is Meaning.FREE:
            return Meaning.FREE
        if status is Meaning.PAID or (self._is_prepaid and status is not None):
            return Meaning.FREE if price == 0 else Meaning.PAID
        return Meaning.UNPAID if "paid" in self._fields else None


def is_status_value(text: str, meanings: Mapping[str, Meaning]) -> bool:
    """Whether a cell is a date, a mark, a known word or an amount, as in a column of payments."""
    return layout_key(text) in meanings or _is_payment_date(text, meanings) or amount_in(text) is not None


def _is_payment_date(text: str, meanings: Mapping[str, Meaning]) -> bool:
    """Return whether a cell is a payment date, as in "bar 12.11." (cash) but not "bis 12.11." (due by)."""
    date = _DATE.search(text[:SHOWN_CHARS])
    if date is None:
        return False
    before = _PREPOSITIONS.sub("", text[: date.start()]).strip()
    return not before or meanings.get(layout_key(before)) in (*_PAID, Meaning.METHOD)


def _may_be_part_payment(cells: Mapping[str, str], ticket_count: int, event_price: Decimal) -> bool:
    """Whether the amount paid is below the tickets' total at both the event's and the file's price."""
    paid = _amount_paid(cells)
    price = amount_in(cells.get("price", ""))
    return paid is not None and paid < ticket_count * (min(price, event_price) if price else event_price)


def _amount_paid(cells: Mapping[str, str]) -> Decimal | None:
    text = cells.get("paid", "")
    return None if text in _DIGIT_MEANINGS or _DATE.search(text[:SHOWN_CHARS]) else amount_in(text)


def count_in(text: str, count_if_alone: int = 1) -> int | None:
    """Parse a count such as `3`, `3 people` or `three`. `Just me` yields `count_if_alone`."""
    if people := _HEADCOUNT.fullmatch(text):
        return int(people[1])
    if has_cue("alone", text):
        return count_if_alone
    spelled = (digit for digit, words in ordinary_layout().numbers.items() if text.casefold() in words)
    count = parse_count(next(spelled, text))
    return count if isinstance(count, int) else None


def amount_in(text: str) -> Decimal | None:
    """Parse the amount in a cell. An ambiguous `1.250` is read as 1250."""
    number = parse_number(text) if text else None
    return None if number is None else max(number.readings.values(), key=abs)


def _fault(name: str, code: str, cells: Mapping[str, str]) -> ReaderFault:
    return ReaderFault(f"/{name}", code, {"given": cells.get(name, "")[:SHOWN_CHARS]})
