"""Exports for people: headings, tickets, answers and states are words of the reader's language."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from veltrix.domain.event import EventSpec, Question, QuestionKind, QuestionScope
from veltrix.formatting.formats import amount
from veltrix.formatting.sanitizing import prose
from veltrix.schemas.answer_labels import answer_words, in_words
from veltrix.schemas.registration_responses import BalanceOut, RegistrationOut
from veltrix.spreadsheets.xlsx_writer import Column, Kind, WriteOrder
from veltrix.texts import texts

if TYPE_CHECKING:
    from veltrix.registrations.rows import SeatRow

_KINDS: Final = {
    **dict.fromkeys(("price", "total", "paid", "due"), Kind.PRICE),
    **dict.fromkeys(("registered", "checked_in"), Kind.TIME),
}
_ENDED: Final = frozenset({"refused", "cancelled", "expired"})


class _Row(NamedTuple):
    """A registration with its tickets and add-ons, or only one ticket and its add-ons."""

    of: RegistrationOut
    seats: Sequence[SeatRow]
    called_off: bool

    @property
    def ticket(self) -> SeatRow:
        """The first ticket."""
        return self.seats[0]


_Cell = Callable[[_Row], Any]


class ReadableRows:
    """The rows of an export by registration, or by ticket if `by` is "seat".

    `kept` are the metadata keys that get a column.
    """

    def __init__(self, spec: EventSpec, by: str, kept: Iterable[str], language: str) -> None:
        self._spec, self._by_ticket, self._language = spec, by == "seat", language
        self._words = texts(language, "console")
        self._titles = {each.key: prose(each.title.best(language)) for each in spec.categories}
        own = self._of_ticket() if self._by_ticket else self._of_registration()
        headings = self._words["export"]
        cells = [
            *((Column(name, _KINDS.get(name, Kind.TEXT), headings[name]), cell) for name, cell in own),
            *map(self._answer, self._questions()),
            *((Column(f"metadata.{key}", Kind.TEXT, key), _metadata(key)) for key in kept),
            *(
                (Column(name, _KINDS.get(name, Kind.TEXT), headings[name]), cell)
                for name, cell in _LAST.items()
            ),
        ]
        self._cells = [cell for _, cell in cells]
        self.order = WriteOrder(
            [column for column, _ in cells], spec.time_zone, currency=spec.categories[0].currency
        )

    def rows(self, of: RegistrationOut, seats: Sequence[SeatRow], *, called_off: bool) -> Iterator[list[Any]]:
        """The rows of a registration. Tickets that were cancelled alone have none. `called_off`: its event is
        cancelled."""
        active = [each for each in seats if each.status == "active"] or (
            list(seats) if of.status in _ENDED else []
        )
        if not self._by_ticket:
            yield [cell(_Row(of, active, called_off)) for cell in self._cells]
            return
        for ticket in active:
            if ticket.addon_to is None:
                addons = [each for each in active if each.addon_to == ticket.number]
                yield [cell(_Row(of, (ticket, *addons), called_off)) for cell in self._cells]

    def _questions(self) -> list[Question]:
        questions = self._spec.form.questions
        return [each for each in questions if self._by_ticket or each.scope is QuestionScope.REGISTRATION]

    def _of_registration(self) -> Iterator[tuple[str, _Cell]]:
        yield "name", lambda row: row.of.contact.name if row.of.contact else None
        yield "email", lambda row: row.of.contact.email if row.of.contact else None
        yield "tickets", lambda row: self._tickets(row.seats)
        yield "status", self._status
        if self._spec.payment is not None:
            yield "total", _balance(lambda payment: payment.total_minor)
            yield "paid", _balance(lambda payment: payment.paid_minor)
            yield "due", _balance(lambda payment: payment.due_minor)
            yield "reference", _balance(lambda payment: payment.reference)
            yield "payments", _balance(self._payments)

    def _of_ticket(self) -> Iterator[tuple[str, _Cell]]:
        yield "name", lambda row: row.ticket.name
        yield "email", lambda row: row.ticket.email
        yield "ticket", lambda row: self._titles.get(row.ticket.category, row.ticket.category)
        yield "extras", lambda row: self._tickets(row.seats[1:])
        yield "status", self._status
        yield "price", lambda row: sum(each.amount_minor for each in row.seats)
        if self._spec.payment is not None:
            yield "reference", _balance(lambda payment: payment.reference)
        yield "checked_in", lambda row: row.ticket.checked_in_at
        yield "code", lambda row: row.ticket.ticket
        yield "contact_name", lambda row: row.ticket.contact_name
        yield "contact_email", lambda row: row.ticket.contact_email

    def _status(self, row: _Row) -> str:
        """The status, and whether something is still to be paid."""
        if row.called_off and row.of.status not in _ENDED:
            return str(self._words["export"]["called_off"])
        status = str(self._words["person_status"][row.of.status])
        owes = row.of.payment and row.of.payment.due_minor > 0 and row.of.status == "confirmed"
        return f"{status}, {self._words['export']['not_paid']}" if owes else status

    def _tickets(self, seats: Iterable[SeatRow]) -> str:
        """Titles, with their number if there are several."""
        counted = Counter(self._titles.get(each.category, each.category) for each in seats)
        return ", ".join(title if number == 1 else f"{number} × {title}" for title, number in counted.items())

    def _payments(self, payment: BalanceOut) -> str:
        """Where the money came from."""
        sources = self._words["export"]["sources"]
        return ", ".join(
            f"{amount(each.amount_minor, payment.currency, self._language)} {sources[each.source]}"
            for each in payment.money or []
        )

    def _answer(self, question: Question) -> tuple[Column, _Cell]:
        """The column of a question."""
        words, key = answer_words(question, self._language), question.key
        kind = Kind.NUMBER if question.kind is QuestionKind.NUMBER else Kind.TEXT

        def cell(row: _Row) -> Any:
            given = row.ticket.answers if self._by_ticket else row.of.answers or {}
            return in_words(given.get(key), words)

        return Column(f"answers.{key}", kind, prose(question.label.best(self._language))), cell


_LAST: Final[dict[str, _Cell]] = {
    "note": lambda row: row.of.note or None,
    "tags": lambda row: ", ".join(row.of.tags or []),
    "registered": lambda row: row.of.decided_at,
}


def _metadata(key: str) -> _Cell:
    return lambda row: (row.of.metadata or {}).get(key)


def _balance(value: Callable[[BalanceOut], Any]) -> _Cell:
    return lambda row: value(row.of.payment) if row.of.payment else None
