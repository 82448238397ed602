"""The part of a mail with the recipient's tickets: their add-ons, codes and prices, and how to pay."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from veltrix.domain.currencies import SEPA_CURRENCY
from veltrix.domain.event import BankTransfer, Category, Event, EventStatus
from veltrix.domain.money.orders import BuyerContact
from veltrix.domain.money.payment_reference import payment_reference, transfer_code
from veltrix.domain.money.refunds import may_return_moved
from veltrix.domain.registration import SEATED, PaymentMethod, Registration
from veltrix.domain.statement import Statement, holder_statement, order_statement, refunds_previous_holder
from veltrix.formatting.formats import NO_BREAK, amount, format_instant, format_percents, format_price
from veltrix.formatting.qr_codes import qr_code, ticket_qr_code
from veltrix.formatting.refund_terms import refund_terms_for
from veltrix.notification.mail import mime
from veltrix.notification.mail.built_in_texts import BuiltInTexts, MailText
from veltrix.notification.mail.mime import clean, encoded, in_both, measured
from veltrix.ports.notification.attachments import Attachment
from veltrix.texts import texts

_ROWS_MAX: Final = 500  # rendered lines that are kept
RELATED: Final = "=_veltrix_related"
"""The boundary between the HTML and its pictures. It does not occur in quoted-printable text."""


class SeatLine(NamedTuple):
    """A ticket in a mail. `attendee` and `ticket` may be empty. `full_minor` is the price without a discount;
    0 if there is none. `place`: which ticket of the registration it is."""

    number: int
    place: int
    category: str
    price_minor: int
    currency: str
    mark: str
    attendee: str
    ticket: str
    full_minor: int = 0
    addons: Sequence[AddOnLine] = ()


class AddOnLine(NamedTuple):
    """An add-on of a ticket."""

    category: str
    price_minor: int
    currency: str
    mark: str
    full_minor: int = 0


class Balance(NamedTuple):
    """The recipient's statement, and how to pay. `deadline` and `reference` are those of a bank transfer, and
    `terms` the refund terms. `this_refund_minor` is set in a mail about one of several refunds. `booked`:
    other occurrences may be unpaid too. `at_door`: it is paid there, and the event is not over.
    `refunds_others`: a refund for the recipient's tickets goes to a previous holder."""

    statement: Statement
    method: PaymentMethod
    deadline: str = ""
    reference: str = ""
    terms: str = ""
    at_door: bool = False
    refunds_others: bool = False
    this_refund_minor: int = 0
    booked: bool = False

    @property
    def has_money(self) -> bool:
        """Whether something is to be paid, or was."""
        return bool(self.statement.total_minor or self.statement.payments)

    def sums(self) -> dict[str, int]:
        """The amounts by their label in `words.j2`. The amount due is left out where it is the total."""
        statement = self.statement
        is_only_fee = statement.fee_minor == statement.total_minor
        shows_due = self.method is PaymentMethod.AT_DOOR or statement.payments
        return {
            "kept" if is_only_fee else "total": statement.total_minor,
            "kept_part": 0 if is_only_fee else statement.fee_minor,
            "paid": statement.own_minor,
            "paid_by_others": statement.others_minor,
            "returned": statement.refunded_minor,
            "refunded": self.this_refund_minor,
            "refund": statement.owed_minor + statement.sending_minor,
            "undecided": statement.undecided_minor,
            "at_door" if self.at_door else "due": statement.due_minor if shows_due else 0,
        }


class _Row(NamedTuple):
    """What a rendered line depends on."""

    category: str
    price_minor: int
    currency: str
    mark: str
    named: bool
    ticketed: bool
    full_minor: int = 0
    extended: bool = False
    addon: bool = False


def balance_of(
    registration: Registration, event: Event, language: str, now_ms: int, buyer: BuyerContact | None = None
) -> Balance | None:
    """The balance of the present holder, or of a `buyer` who transferred the tickets; None without payment.

    Such a buyer pays with their own reference, which is on their invoice, and not at the door.
    """
    payment, registrations = registration.payment, [(event, registration)]
    if not payment:
        return None
    statement = (
        holder_statement(registrations) if buyer is None else order_statement(buyer.order, registrations)
    )
    deadline_ms, is_seated = registration.hold_deadline_ms, registration.status in SEATED
    by_transfer, has_tickets = payment.method is PaymentMethod.TRANSFER, is_seated and buyer is None
    return Balance(
        statement,
        payment.method,
        format_instant(deadline_ms, event.spec.time_zone, language) if by_transfer and deadline_ms else "",
        _reference(registration, buyer) if by_transfer else "",
        _terms(registration, event, language, now_ms) if statement.total_minor and has_tickets else "",
        payment.method is PaymentMethod.AT_DOOR and now_ms < event.spec.ends_ms() and buyer is None,
        buyer is None and refunds_previous_holder(event, registration),
    )


def _reference(registration: Registration, buyer: BuyerContact | None) -> str:
    return (
        payment_reference(registration)
        if buyer is None
        else payment_reference(buyer.registration, buyer.order)
    )


def _terms(registration: Registration, event: Event, language: str, now_ms: int) -> str:
    """What was promised to whoever gives tickets back, or is since the event was moved."""
    spec = event.spec
    if event.status is EventStatus.CANCELLED or not registration.payment:
        return ""
    if now_ms >= spec.ends_ms() and not may_return_moved(spec, registration, now_ms):
        return ""
    return refund_terms_for(spec, registration, now_ms, language)


class SeatLines:
    """Writes this part for the mails of one prepared template. Without `priced` it has no prices.
    `by_card`: a card has paid for the ticket, so it is not called free."""

    def __init__(
        self,
        texts: BuiltInTexts,
        event: Event,
        locale: str,
        language: str,
        domain: str,
        base_url: str,
        *,
        priced: bool,
        by_card: bool = False,
    ) -> None:
        self._texts = texts
        self._event = event
        self._locale = locale
        self._language = language
        self._domain = domain
        self._base_url = base_url
        self._priced = priced
        self._by_card = by_card
        self._rows: dict[tuple[object, ...], MailText] = {}
        self._sums: dict[tuple[str, str], tuple[str, str]] = {}
        self._transfers: dict[tuple[bool, bool], MailText] = {}

    def write(
        self,
        seats: Sequence[SeatLine],
        balance: Balance | None,
        notice: str,
        pictures: list[str],
        *,
        ended: bool = False,
    ) -> tuple[str, str]:
        """The lines as text and as HTML. Adds the pictures of the tickets to `pictures`. What has
        `ended` costs nothing any more."""
        text: list[str] = []
        html: list[str] = []
        for seat in seats:
            row = self._row(seat)
            number = f" {seat.place}" if len(seats) > 1 else ""
            values = {"number": ascii_of(number), "ticket": ascii_of(seat.ticket)}
            if seat.ticket:
                picture = f"ticket-{seat.number}.{notice}@{self._domain}"
                png = ticket_qr_code(self._base_url, self._event.id, seat.ticket).png()
                pictures.append(_picture(f"ticket-{seat.number}", picture, png))
                values["picture"] = encoded(picture)
            attendee = clean(seat.attendee)
            values["attendee"], attendee_html = in_both(attendee, mime.isolated(attendee))
            if seat.addons:
                plain, rich = self._addons(seat.addons)
                values["addons"] = measured(plain)
                text.append(row.text.fill(values))
                values["addons"] = measured(rich)
            else:
                text.append(row.text.fill(values))
            values["attendee"] = attendee_html
            html.append(row.html.fill(values))
        if not self._priced:
            return "".join(text), "".join(html)
        if balance is not None:
            self._pay(balance, text, html, notice, pictures)
        if len(seats) > 1 and not ended and not (balance and balance.has_money):
            costs = self._costs(seats)
            if costs:
                self._sum("total", costs, text, html)
        return "".join(text), "".join(html)

    def files(self, files: Sequence[Attachment], urls: Sequence[str]) -> tuple[str, str]:
        """A line for each file, with its link. If one cancels another, a sentence says what that means, and
        others what else is to be said of them."""
        text, html, notes = "", "", [note for each in files for note in each.notes]
        if any(each.cancels for each in files):
            words = texts(self._language, "invoices")["mail"]
            notes.insert(0, words["cancelled" if all(each.cancels for each in files) else "replaced"])
        for note in notes:
            line, both = self._texts.terms(self._language), in_both(note, note.replace(NO_BREAK, " "))
            text += line.text.fill({"terms": both[0]})
            html += line.html.fill({"terms": both[1]})
        for file, url in zip(files, urls, strict=True):
            line, title = self._texts.file(self._language), file.title
            (plain_title, rich_title), (plain_url, rich_url) = in_both(clean(title)), in_both(url)
            text += line.text.fill({"title": plain_title, "url": plain_url})
            html += line.html.fill({"title": rich_title, "url": rich_url})
        return text, html

    def _addons(self, addons: Sequence[AddOnLine]) -> tuple[str, str]:
        rows = [
            self._cached(_Row(*each[:4], named=False, ticketed=False, full_minor=each.full_minor, addon=True))
            for each in addons
        ]
        return "".join(row.text.fill({}) for row in rows), "".join(row.html.fill({}) for row in rows)

    def _pay(
        self, balance: Balance, text: list[str], html: list[str], notice: str, pictures: list[str]
    ) -> None:
        """What it costs, what was paid, and how to pay the rest."""
        statement, sums, words = balance.statement, balance.sums(), texts(self._language, "pages")
        # The amount and reference of one occurrence are not those for a whole booking, which its page shows.
        pays_together = balance.booked and statement.due_minor > 0
        for label, minor in sums.items():
            if minor and (label in ("paid", "paid_by_others", "returned") or not pays_together):
                self._sum(label, amount(minor, statement.currency, self._language), text, html)
        terms, note = self._event.spec.payment, ""
        if pays_together:
            note = (
                f"{words['pay_at_door_only'] if balance.at_door else ''} {words['several_mail_due']}".strip()
            )
        elif statement.due_minor and balance.reference and terms is not None and terms.transfer is not None:
            self._transfer(terms.transfer, balance, text, html, notice, pictures)
        if statement.undecided_minor and not note:
            note = words["refund_mail_if" if statement.needs_refund_account else "owed_undecided"]
        elif statement.needs_refund_account and not note:
            note = words["refund_mail"]
        to_payer = words["back_rest_to_payer"] if balance.refunds_others else ""
        self._say((note, to_payer, balance.terms), text, html)

    def _say(self, sentences: Sequence[str], text: list[str], html: list[str]) -> None:
        """A paragraph for each that is not empty."""
        for each in sentences:
            if each:
                said = self._texts.terms(self._language)
                plain, rich = in_both(each, each.replace(NO_BREAK, " "))
                text.append(said.text.fill({"terms": plain}))
                html.append(said.html.fill({"terms": rich}))

    def _transfer(
        self, account: BankTransfer, balance: Balance, text: list[str], html: list[str],
        notice: str, pictures: list[str],
    ) -> None:  # fmt: skip
        due_minor, currency = balance.statement.due_minor, balance.statement.currency
        code = transfer_code(account, due_minor, balance.reference) if currency == SEPA_CURRENCY else ""
        variant = bool(balance.deadline), bool(code)
        if variant not in self._transfers:
            note = account.instructions
            words = {
                "holder": clean(account.account_holder),
                "iban": " ".join(account.iban[at : at + 4] for at in range(0, len(account.iban), 4)),
                "bic": clean(account.bic),
                "note": "" if note is None else clean(note.best(self._locale)),
                "until": bool(balance.deadline),
                "coded": bool(code),
            }
            self._transfers[variant] = self._texts.transfer(self._language, words)
        due = amount(due_minor, currency, self._language)
        values = {"due": due, "deadline": balance.deadline, "reference": balance.reference}
        both = {name: in_both(value, value.replace(NO_BREAK, " ")) for name, value in values.items()}
        template = self._transfers[variant]
        if code:
            name = f"payment.{notice}@{self._domain}"
            pictures.append(_picture("payment", name, qr_code(code).png()))
            both["picture"] = encoded(name), encoded(name)
        text.append(template.text.fill({name: plain for name, (plain, _) in both.items()}))
        html.append(template.html.fill({name: rich for name, (_, rich) in both.items()}))

    def _sum(self, label: str, value: str, text: list[str], html: list[str]) -> None:
        """A line with an amount of money."""
        found = self._sums.get((label, value))
        if found is None:
            if len(self._sums) >= _ROWS_MAX:
                self._sums.clear()
            line = self._texts.total(self._language, label)
            plain, rich = in_both(value, value.replace(NO_BREAK, " "))
            found = line.text.fill({"total": plain}), line.html.fill({"total": rich})
            self._sums[label, value] = found
        text.append(found[0])
        html.append(found[1])

    def _costs(self, seats: Sequence[SeatLine]) -> str:
        """The total price of the active seats by currency; empty if they are free."""
        sums: dict[str, int] = {}
        for seat in seats:
            if seat.mark != "cancelled":
                sums[seat.currency] = sums.get(seat.currency, 0) + seat.price_minor
                for addon in seat.addons:
                    if addon.mark in ("", "changed"):
                        sums[addon.currency] = sums.get(addon.currency, 0) + addon.price_minor
        return " + ".join(
            amount(total, currency, self._language) for currency, total in sums.items() if total
        )

    def _row(self, seat: SeatLine) -> MailText:
        # A plain tuple is equal to the `_Row`, and faster to make. Every seat of every mail needs one.
        key = (
            *seat[2:6],
            seat.attendee != "",
            seat.ticket != "",
            seat.full_minor,
            seat.addons != (),
            False,
        )
        row = self._rows.get(key)
        return self._cached(_Row(*key)) if row is None else row

    def _cached(self, key: _Row) -> MailText:
        found = self._rows.get(key)
        if found is not None:
            return found
        if len(self._rows) >= _ROWS_MAX:
            self._rows.clear()
        category = self._event.spec.category(key.category)
        priced = self._priced and key.mark != "given_away"  # its price is in no total
        priced = priced and not (self._by_card and not key.addon)
        values: dict[str, object] = {
            "category": clean(category.title.best(self._locale)) if category is not None else key.category,
            "price": format_price(key.price_minor, key.currency, self._language) if priced else "",
            "full": amount(key.full_minor, key.currency, self._language) if key.full_minor and priced else "",
            "tax": _tax(category, key, self._language) if priced else "",
            "mark": key.mark,
        }
        if key.addon:
            row = self._texts.addon(self._language, values)
        else:
            values |= {"named": key.named, "ticketed": key.ticketed, "extended": key.extended}
            row = self._texts.seat(self._language, values)
        self._rows[key] = row
        return row


def ascii_of(text: str) -> mime.Encoded:
    """A short text of letters and digits that Veltrix made: it needs no encoding."""
    return text, len(text), None


def _tax(category: Category | None, key: _Row, language: str) -> str:
    """The tax rates in the price, as text; empty if there are none."""
    if category is None or not category.tax_rates_bp or not key.price_minor:
        return ""
    return format_percents(category.tax_rates_bp, language)


def _picture(name: str, content_id: str, png: bytes) -> str:
    """The part with a QR code, which the HTML shows."""
    return (
        f"\r\n--{RELATED}\r\n"
        f"Content-Type: image/png\r\n"
        f"Content-Transfer-Encoding: base64\r\n"
        f"Content-ID: <{content_id}>\r\n"
        f'Content-Disposition: inline; filename="{name}.png"\r\n\r\n'
        f"{mime.base64_lines(png)[:-2]}"
    )
