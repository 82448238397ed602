"""Renders the part of a mail that lists the recipient's tickets, add-ons, prices and payment instructions.

The caller describes the tickets as `TicketLine`s and the money as a `Balance`. `TicketLines` appends them to
a `Lines` buffer, both as plain text and as HTML table rows. Thousands of mails share a line such as
"Standard, €20", so it is rendered once and cached, with placeholders for the attendee and the ticket code. A
label is the key of a translated text, and `minor` amounts are in cents or the like.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain.accounts.account import Rates
from veltrix.domain.events.event import BankTransfer, Event, EventStatus, TicketType
from veltrix.domain.events.programme import split_ticket_kind_key
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.orders import BuyerContact
from veltrix.domain.money.payment_reference import payment_reference, transfer_code
from veltrix.domain.money.vat import type_as_sold
from veltrix.domain.orders.registration import PaymentMethod, Registration
from veltrix.domain.statement import (
    Statement,
    holder_statement,
    order_statement,
    refunds_previous_holder,
)
from veltrix.formats.formatting.formats import NO_BREAK, format_percents
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import event_deadline
from veltrix.formats.formatting.mail_environment import mail_wording
from veltrix.formats.formatting.qr_codes import qr_code, ticket_qr_code
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.formatting.venues import is_joined_by_link
from veltrix.formats.texts import texts
from veltrix.ports.notification.attachments import Attachment
from veltrix.ports.presentation import Instruction
from veltrix.services.notification.mail import mime
from veltrix.services.notification.mail.built_in_texts import BuiltInTexts, MailText
from veltrix.services.notification.mail.mime import clean, plain_and_html

_ROWS_MAX: Final = 500  # size limit of each cache of rendered lines
_MAIN_AMOUNTS: Final = ("refunded", "at_door", "due", "refund", "undecided")
"""The labels of the amounts that a mail can highlight, in order of priority."""
_SAME_AMOUNTS: Final = {"kept": ("kept", "kept_part", "retained"), "refunded": ("refunded", "returned")}
"""For the label of a highlighted amount, the labels of the sums that may repeat that amount."""
RELATED: Final = "=_veltrix_related"
"""The boundary between the HTML and its pictures. It does not occur in quoted-printable text."""


class TicketLine(NamedTuple):
    """A ticket as shown in a mail."""

    number: int
    position: int
    """The ticket's position within its registration; 0 on the line of a whole group."""
    ticket_kind: str
    """The key of the ticket type and slot; empty for a member who is listed below the line of the group."""
    price_minor: int
    currency: str
    status_label: str
    """The key of a status label, such as "cancelled" or "changed"; empty for no label."""
    attendee: str
    """The attendee's name; empty if it is not shown."""
    code: str
    """The signed ticket code; empty if it is not shown."""
    undiscounted_minor: int = 0
    """The price before a discount; 0 without a discount."""
    addons: Sequence[AddOnLine] = ()
    seats: Sequence[str] = ()
    """The keys of the reserved seats."""
    part_of: int = 0
    """For a further member of a group, the number of the group's first ticket."""
    rates: Rates = ()
    """The VAT rates at which the ticket was charged."""
    party: int | str = 0
    """A key that the people on one group ticket, or in one private slot, share."""

    def without_prices(self) -> TicketLine:
        return self._replace(
            price_minor=0, addons=tuple(addon._replace(price_minor=0) for addon in self.addons)
        )


class AddOnLine(NamedTuple):
    """An add-on of a ticket."""

    ticket_kind: str
    price_minor: int
    currency: str
    status_label: str
    undiscounted_minor: int = 0
    rates: Rates = ()


class Balance(NamedTuple):
    """The amounts that the recipient has paid, owes or is owed, and how to pay."""

    statement: Statement
    method: PaymentMethod
    deadline_ms: int = 0
    """The deadline for a bank transfer, or 0."""
    reference: str = ""
    """The payment reference for a bank transfer; empty for other methods."""
    at_door: bool = False
    """Whether the order is paid at the door and the event has not ended."""
    refunds_previous_holder: bool = False
    """Whether a refund for the recipient's tickets goes to a previous holder."""
    this_refund_minor: int = 0
    """The amount of the refund that this mail announces, or 0."""
    is_part_of_booking: bool = False
    """Whether the order was booked together with other occurrences, which may be unpaid too."""
    terms: str = ""
    """The refund terms as text; empty if they are not shown."""
    main_label: str = ""
    """The label of `main_minor`, the amount shown first; empty if no amount is highlighted."""
    main_minor: int = 0
    hides_refunds: bool = False
    """Whether to omit pending refunds, which a mail about a moved or cancelled day would seem to announce."""
    fee_label: str = "kept"
    """The label of retained money.

    For a cancelled event it is not a fee: it may pay for days that took place.
    """

    @property
    def has_money(self) -> bool:
        """Whether any money is due or was paid."""
        return bool(self.statement.total_minor or self.statement.payments)

    @property
    def pays_together(self) -> bool:
        """Whether the amount due is paid with other dates, whose common page has the total and reference."""
        return self.is_part_of_booking and self.statement.due_minor > 0

    @property
    def hides_prices(self) -> bool:
        """Whether to hide prices: a new holder sees them only if they explain an amount due."""
        return self.statement.others_minor > 0 and not self.statement.due_minor

    def sums(self) -> dict[str, int]:
        """Return the amounts by their label in `mails/amounts`.

        "returned" is all refunds so far, "refunded" the one that this mail announces, and "refund" what is
        still to be paid back. "undecided" awaits the organizer's choice between refund and fee ("kept").
        """
        statement = self.statement
        history = {
            "paid": statement.own_minor,
            "paid_by_others": statement.others_minor,
            "returned": statement.refunded_minor,
            "refunded": self.this_refund_minor,
        }
        if self.pays_together:
            return history
        total_minor = statement.total_minor - statement.kept_donation_minor
        is_only_fee = statement.fee_minor == total_minor
        return {
            self.fee_label if is_only_fee else "total": total_minor,
            "kept_part": 0 if is_only_fee else statement.fee_minor,
            "donation": statement.kept_donation_minor,
            **history,
            "refund": 0 if self.hides_refunds else statement.owed_minor + statement.sending_minor,
            "undecided": 0 if self.hides_refunds else statement.undecided_minor,
            "at_door" if self.at_door else "due": statement.due_minor,
        }

    def main_amount(self, kind: NoticeKind) -> tuple[str, int]:
        """The label and the amount that a mail of this kind shows first; an empty label if there is none."""
        if kind is NoticeKind.MONEY_KEPT and self.statement.fee_minor:
            return "kept", self.statement.fee_minor
        sums = self.sums()
        return next(((label, sums[label]) for label in _MAIN_AMOUNTS if sums.get(label)), ("", 0))

    def other_sums(self) -> dict[str, int]:
        """Return the sums that do not merely repeat the main amount.

        Below "€40 due", a total of €40 says nothing new. A fully paid order shows only "paid".
        """
        main_label, main_minor = self.main_label, self.main_minor
        main_labels = _SAME_AMOUNTS.get(main_label, (main_label,))
        omitted: tuple[str, ...] = ("total", "paid", "paid_by_others") if main_label == "refunded" else ()
        if self.hides_prices:
            omitted = (*omitted, "total", "paid_by_others")
        sums = {
            label: minor
            for label, minor in self.sums().items()
            if minor and label not in omitted and not (label in main_labels and minor == main_minor)
        }
        if sums.keys() <= {"total", "paid"} and all(minor == main_minor for minor in sums.values()):
            return {}
        is_settled = sums.keys() == {"total", "paid"} and sums["total"] == sums["paid"]
        return {"paid": sums["paid"]} if is_settled else sums


class _Row(NamedTuple):
    """The inputs of a rendered line, used as its cache key."""

    ticket_kind: str
    price_minor: int
    currency: str
    status_label: str
    shows_attendee: bool
    """Whether the line shows an attendee's name."""
    shows_code: bool
    """Whether the line shows a ticket code."""
    undiscounted_minor: int = 0
    has_addons: bool = False
    """Whether the ticket has add-ons."""
    is_addon: bool = False
    has_seat: bool = False
    rates: Rates = ()


def balance_of(
    registration: Registration, event: Event, now_ms: int, buyer: BuyerContact | None = None
) -> Balance | None:
    """Return the current holder's balance, or that of a `buyer` who has since given the tickets away.

    Such a buyer pays with their own reference, which is on their invoice, and not at the door. Return None if
    the registration has no payment terms.
    """
    payment = registration.payment
    registrations = [(event, registration)]
    if not payment:
        return None
    statement = (
        holder_statement(registrations) if buyer is None else order_statement(buyer.order, registrations)
    )
    by_transfer = payment.method is PaymentMethod.TRANSFER
    return Balance(
        statement=statement,
        method=payment.method,
        deadline_ms=(registration.pay_by_ms or 0) if by_transfer else 0,
        reference=_reference(registration, buyer) if by_transfer else "",
        at_door=payment.method is PaymentMethod.AT_DOOR
        and not event.spec.has_ended(now_ms)
        and buyer is None,
        refunds_previous_holder=buyer is None and refunds_previous_holder(event, registration),
        fee_label="retained" if event.status is EventStatus.CANCELLED else "kept",
    )


def _reference(registration: Registration, buyer: BuyerContact | None) -> str:
    return (
        payment_reference(registration)
        if buyer is None
        else payment_reference(buyer.registration, buyer.order)
    )


class Lines:
    """Lines of plain text, and the same as rows of an HTML table."""

    __slots__ = ("html", "text")

    def __init__(self) -> None:
        self.text: list[str] = []
        self.html: list[str] = []

    def add(self, template: MailText, **values: str) -> None:
        both = {name: plain_and_html(value, value.replace(NO_BREAK, " ")) for name, value in values.items()}
        self.text.append(template.text.fill({name: plain for name, (plain, _) in both.items()}))
        self.html.append(template.html.fill({name: html for name, (_, html) in both.items()}))

    def new_paragraph(self) -> None:
        self.text.append("\n")

    def joined(self) -> tuple[str, str]:
        return "".join(self.text), "".join(self.html)


class TicketLines:
    """Writes the ticket and payment lines for the mails of one prepared template.

    A ticket that a pass paid for is not labelled as free. With `itemized`, which is set for organizers'
    custom templates, tickets show their numbers, discounts and taxes.
    """

    def __init__(
        self,
        texts: BuiltInTexts,
        event: Event,
        locale: str,
        fmt: Formatter,
        domain: str,
        base_url: str,
        *,
        shows_prices: bool,
        paid_by_pass: bool,
        paid_elsewhere: bool,
        itemized: bool,
    ) -> None:
        self._texts = texts
        self._event = event
        self._locale = locale
        self._fmt = fmt
        self._language = fmt.language
        self._domain = domain
        self._base_url = base_url
        self._shows_prices = shows_prices
        self._paid_by_pass = paid_by_pass
        self._paid_elsewhere = paid_elsewhere
        self._itemized = itemized
        self._has_qr_codes = itemized or not is_joined_by_link(event.spec)
        self._rows: LRUCache[tuple[object, ...], MailText] = LRUCache(_ROWS_MAX)
        self._sums: LRUCache[tuple[str, int, str], Lines] = LRUCache(_ROWS_MAX)
        self._transfers: dict[tuple[bool, bool], MailText] = {}

    def add_tickets(
        self, lines: Lines, tickets: Sequence[TicketLine], notice: str, pictures: list[str]
    ) -> None:
        """Add the tickets to `lines`, and their QR codes to `pictures`."""
        if tickets and not self._itemized:
            lines.new_paragraph()
        for ticket in _grouped(tickets):
            row = self._row(ticket)
            number = f" {ticket.position}" if ticket.position and len(tickets) > 1 else ""
            values = {"number": number, "ticket_code": ticket.code}
            if ticket.code and self._has_qr_codes:
                content_id = f"ticket-{ticket.number}.{notice}@{self._domain}"
                png = ticket_qr_code(self._base_url, self._event.id, ticket.code).png()
                pictures.append(_inline_image_part(f"ticket-{ticket.number}", content_id, png))
                values["picture"] = content_id
            attendee = clean(ticket.attendee)
            values["attendee"], attendee_html = plain_and_html(attendee, mime.isolate_right_to_left(attendee))
            html_overrides = {"attendee": attendee_html}
            if ticket.seats:
                seat = clean(ticket_seats_label(self._event.spec, ticket.seats, self._language))
                values["seat"], html_overrides["seat"] = plain_and_html(seat)
            if ticket.addons:
                values["addons"], html_overrides["addons"] = self._addons(ticket.addons)
            lines.text.append(row.text.fill(values))
            values |= html_overrides
            lines.html.append(row.html.fill(values))

    def add_sums(self, lines: Lines, sums: Mapping[str, int], currency: str) -> None:
        """Add a line for each non-zero amount."""
        amounts = [(label, minor) for label, minor in sums.items() if minor]
        if amounts and not self._itemized:
            lines.new_paragraph()
        for label, minor in amounts:
            line = self._sums.get((label, minor, currency))
            if line is None:
                line = self._sums[label, minor, currency] = Lines()
                # HTML always formats the amount for a column. Plain text does so only in an itemized list,
                # so it is rendered separately.
                plain = Lines()
                template = self._texts.total(self._language, label)
                plain.add(template, total=self._fmt.money(minor, currency, column=self._itemized))
                line.add(template, total=self._fmt.money(minor, currency, column=True))
                line.text[:] = plain.text
            lines.text += line.text
            lines.html += line.html

    def add_totals(self, lines: Lines, tickets: Sequence[TicketLine]) -> None:
        """Add the total price of several tickets in each currency, for events that do not track payments."""
        if len(tickets) <= 1 or not self._shows_prices:
            return
        totals = Counter[str]()
        for ticket in tickets:
            if ticket.status_label != "cancelled":
                totals[ticket.currency] += ticket.price_minor
                for addon in ticket.addons:
                    if addon.status_label in ("", "changed"):
                        totals[addon.currency] += addon.price_minor
        for currency, minor in totals.items():
            self.add_sums(lines, {"total": minor}, currency)

    def add_payment(self, lines: Lines, balance: Balance, notice: str, pictures: list[str]) -> None:
        """Add the payment instructions and the notes about refunds."""
        statement = balance.statement
        terms = self._event.spec.payment
        wording_keys = []
        if balance.pays_together:
            wording_keys += ["pay_at_door", "due_for_all"] if balance.at_door else ["due_for_all"]
        elif statement.undecided_minor and not balance.hides_refunds:
            wording_keys.append(
                "refund_undecided_account" if statement.needs_refund_account else "refund_undecided"
            )
        elif statement.needs_refund_account and not balance.hides_refunds:
            wording_keys.append("refund_account")
        if balance.refunds_previous_holder and not balance.hides_refunds:
            wording_keys.append("refund_to_payer")
        if (
            statement.due_minor
            and balance.reference
            and terms
            and terms.transfer
            and not balance.pays_together
        ):
            self._add_bank_transfer(lines, terms.transfer, balance, notice, pictures)
        sentences = [mail_wording(self._language, f"shared/{name}") for name in wording_keys]
        for sentence in filter(None, (" ".join(sentences), balance.terms)):
            lines.add(self._texts.sentence(self._language), sentence=sentence)

    def add_upload_link(self, lines: Lines, missing: str, url: str) -> None:
        lines.add(self._texts.sentence(self._language), sentence=missing)
        title = texts(self._language, "pages")["question"]["upload"]
        lines.add(self._texts.file(self._language), title=title, url=url)

    def add_join_link(self, lines: Lines, url: str) -> None:
        title = mail_wording(self._language, "links/join_online")
        lines.add(self._texts.file(self._language), title=title, url=url)

    def add_instructions(self, lines: Lines, instructions: Sequence[Instruction]) -> None:
        for title, text in instructions:
            for line in filter(None, (title, *text.splitlines())):
                lines.add(self._texts.sentence(self._language), sentence=line)

    def add_invoice_links(self, lines: Lines, files: Sequence[Attachment], urls: Sequence[str]) -> None:
        """Add a link for each invoice, preceded by its notes and by an explanation of cancellations."""
        notes = [note for file in files for note in file.notes]
        if any(file.cancels for file in files):
            words = texts(self._language, "invoices")["mail"]
            notes.insert(0, words["cancelled" if all(file.cancels for file in files) else "replaced"])
        for note in notes:
            lines.add(self._texts.sentence(self._language), sentence=note)
        for file, url in zip(files, urls, strict=True):
            lines.add(self._texts.file(self._language), title=clean(file.title), url=url)

    def _addons(self, addons: Sequence[AddOnLine]) -> tuple[str, str]:
        # `addon[:4]` is the ticket type, price, currency and status label, as in `_Row`.
        rows = [
            self._cached_row(
                _Row(
                    *addon[:4],
                    shows_attendee=False,
                    shows_code=False,
                    undiscounted_minor=addon.undiscounted_minor,
                    is_addon=True,
                    rates=addon.rates,
                )
            )
            for addon in addons
        ]
        return "".join(row.text.fill({}) for row in rows), "".join(row.html.fill({}) for row in rows)

    def _add_bank_transfer(
        self, lines: Lines, account: BankTransfer, balance: Balance, notice: str, pictures: list[str]
    ) -> None:
        due_minor, currency = balance.statement.due_minor, balance.statement.currency
        qr_text = transfer_code(account, due_minor, balance.reference) if currency == SEPA_CURRENCY else ""
        variant = bool(balance.deadline_ms), bool(qr_text)
        if variant not in self._transfers:
            note = account.instructions
            values = {
                "holder": clean(account.account_holder),
                "iban": " ".join(account.iban[start : start + 4] for start in range(0, len(account.iban), 4)),
                "bic": clean(account.bic),
                "note": "" if note is None else clean(note.best(self._locale)),
                "dated": bool(balance.deadline_ms),
                "coded": bool(qr_text),
            }
            self._transfers[variant] = self._texts.transfer(self._language, values)
        content_id = f"payment.{notice}@{self._domain}"
        deadline_ms = balance.deadline_ms
        if qr_text:
            pictures.append(_inline_image_part("payment", content_id, qr_code(qr_text).png()))
        lines.add(
            self._transfers[variant],
            due=self._fmt.money(due_minor, currency),
            deadline=event_deadline(deadline_ms, self._event.spec, self._fmt, "by") if deadline_ms else "",
            reference=balance.reference,
            picture=content_id,
        )

    def _row(self, ticket: TicketLine) -> MailText:
        # Look up the cache with a plain tuple of `_Row`'s fields, which is faster to build. `ticket[2:6]` is
        # the ticket type, price, currency and status label, and `False` stands for `is_addon`.
        key = (
            *ticket[2:6],
            ticket.attendee != "",
            ticket.code != "",
            ticket.undiscounted_minor,
            ticket.addons != (),
            False,
            bool(ticket.seats),
            ticket.rates,
        )
        row = self._rows.get(key)
        return self._cached_row(_Row(*key)) if row is None else row

    def _cached_row(self, key: _Row) -> MailText:
        cached = self._rows.get(key)
        if cached is not None:
            return cached
        plain, table = self._render_row(key, column=self._itemized), self._render_row(key, column=True)
        row = self._rows[key] = table._replace(text=plain.text)
        return row

    def _render_row(self, key: _Row, *, column: bool) -> MailText:
        """Render the line of a ticket or add-on.

        `column` formats prices with cents, for HTML tables and custom templates.
        """
        ticket_type = self._event.spec.ticket_type(split_ticket_kind_key(key.ticket_kind)[0])
        is_given_away = key.status_label == "given_away"  # its price is in no total
        is_covered_by_pass = self._paid_by_pass and not key.is_addon
        priced = self._shows_prices and not is_given_away and not is_covered_by_pass
        itemized = priced and self._itemized
        money = partial(self._fmt.money, currency=key.currency, column=column)
        zero_price_text = self._fmt.price(0, key.currency).lower() if itemized else ""
        if not key.ticket_kind or (ticket_type and ticket_type.admits > 1):
            zero_price_text = ""  # the first ticket has the price of the group
        if zero_price_text and self._paid_elsewhere and ticket_type is not None and ticket_type.may_cost:
            zero_price_text = mail_wording(self._language, "marks/paid_elsewhere")
        values: dict[str, object] = {
            "ticket_type": clean(
                ticket_kind_label(self._event.spec, key.ticket_kind, self._fmt, self._locale)
            ),
            "price": money(key.price_minor) if priced and key.price_minor else zero_price_text,
            "full": money(key.undiscounted_minor) if key.undiscounted_minor and itemized else "",
            "tax": _tax(self._event, ticket_type, key, self._language) if itemized else "",
            "mark": key.status_label,
            "numbered": (self._itemized and not (ticket_type and ticket_type.is_donation))
            or not (key.ticket_kind or key.has_seat),  # nothing else names this member of a group
        }
        if key.is_addon:
            return self._texts.addon(self._language, values)
        values |= {
            "named": key.shows_attendee,
            "ticketed": key.shows_code,
            "has_qr": key.shows_code and self._has_qr_codes,
            "extended": key.has_addons,
            "has_seat": key.has_seat,
        }
        return self._texts.ticket(self._language, values)


def with_one_code_per_group(tickets: Sequence[TicketLine]) -> list[TicketLine]:
    """Keep only the first QR code of a group without named members. The linked page shows the other codes."""
    parties: dict[int | str, list[TicketLine]] = {}
    for ticket in tickets:
        parties.setdefault(ticket.party or ticket.number, []).append(ticket)
    lines = []
    for members in parties.values():
        own = [member for member in members if member.status_label != "given_away"]
        if not all(member.code for member in own) or any(member.attendee for member in own[1:]):
            lines += members
            continue
        for other in members:
            if other not in own[1:]:
                lines.append(other)
                continue
            last = lines[-1]
            # Merge a further member of a group ticket into that ticket's line.
            if other.part_of == last.number:
                lines[-1] = last._replace(
                    addons=(*last.addons, *other.addons), seats=(*last.seats, *other.seats)
                )
            else:
                lines.append(other._replace(code=""))
    return lines


def _grouped(tickets: Sequence[TicketLine]) -> Iterator[TicketLine]:
    """Name each group in one line, followed by the members who have a code or other details of their own."""
    groups: dict[int, list[TicketLine]] = {}
    for ticket in tickets:
        groups.setdefault(ticket.part_of or ticket.number, []).append(ticket)
    for members in groups.values():
        first = members[0]
        if len(members) == 1:
            yield first
            continue
        shares_status = all(member.status_label == first.status_label for member in members)
        yield first._replace(
            position=0,
            # The price of a ticket that was given away is in no total.
            price_minor=0 if first.status_label == "given_away" else first.price_minor,
            status_label=first.status_label if shares_status else "",
            attendee="",
            code="",
            addons=(),
            seats=[seat for member in members for seat in member.seats],
        )
        for member in members:
            status_label = "" if shares_status else member.status_label
            if member.code or member.attendee or member.addons or status_label:
                yield member._replace(
                    ticket_kind="", price_minor=0, undiscounted_minor=0, status_label=status_label
                )


def _tax(event: Event, ticket_type: TicketType | None, key: _Row, language: str) -> str:
    """The tax rates in the price, as text; empty if there are none."""
    if ticket_type is None or not key.price_minor:
        return ""
    rates_bp = type_as_sold(event, ticket_type, key.rates or rates_of(ticket_type)).tax_rates_bp
    return format_percents(rates_bp, language) if rates_bp else ""


def _inline_image_part(name: str, content_id: str, png: bytes) -> str:
    """Return the MIME part for a PNG image, which the HTML references by `content_id`."""
    return (
        f"\r\n--{RELATED}\r\n"
        f"Content-Type: image/png\r\n"
        f"Content-Transfer-Encoding: base64\r\n"
        f"Content-ID: <{content_id}>\r\n"
        f'Content-Disposition: inline; filename="{name}.png"\r\n\r\n'
        f"{mime.base64_lines(png)[:-2]}"
    )
