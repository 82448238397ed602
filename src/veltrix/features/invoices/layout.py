"""Formats the labels and amounts of an invoice in its language, as data for the PDF template.

The inputs are the stored `Invoice`, with its amounts in minor units such as cents, and its decrypted names
and addresses (`InvoiceTexts`). The same layout serves receipts and credit notes (`invoice.cancels`).

The PDF is rendered anew for each download, but an issued invoice must never change. An invoice therefore
keeps the wording and formats that it was issued with.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

import msgspec
from msgspec import UNSET

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.invoicing import rate_sums
from veltrix.domain.orders.registration import Invoice, InvoiceLine
from veltrix.features.invoices.content import (
    InvoiceConventions,
    InvoiceParty,
    InvoiceTexts,
    Profile,
    day_of,
    gift_minor,
    kind_of,
    owed_minor,
    title_of,
)
from veltrix.features.invoices.e_invoice import has_electronic, write_electronic
from veltrix.features.invoices.pdf import InvoiceRenderInput
from veltrix.features.invoices.profiles import siren_of
from veltrix.formats.formatting.formats import NO_BREAK, abandoned_text, amount, format_percent
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.countries import frozen_country_name


def render_input_of(invoice: Invoice, content: InvoiceTexts) -> InvoiceRenderInput:
    """Return the template data of one invoice, together with its XML."""
    return _InvoiceLayout(invoice, content).render_input()


def electronic_of(invoice: Invoice, content: InvoiceTexts) -> bytes | None:
    """Return the invoice's XML, or None if it has no electronic form."""
    return _InvoiceLayout(invoice, content).electronic()


def _german_address_lines(party: InvoiceParty) -> list[str]:
    return [party.street, f"{party.postal_code} {party.city}".strip()]


class _InvoiceLayout:
    def __init__(self, invoice: Invoice, content: InvoiceTexts) -> None:
        self._invoice = invoice
        self._content = content
        # An invoice stores its country's conventions for addresses, numbers and labels. An invoice without
        # them keeps the German ones.
        self._conventions = content.conventions or InvoiceConventions(
            _german_address_lines(content.seller), _german_address_lines(content.buyer)
        )
        self._words: Mapping[str, Any] = {**texts(invoice.language, "invoices"), **self._conventions.words}
        self._has_vat = any(line.tax_bp for line in invoice.lines)

    def electronic(self) -> bytes | None:
        if not has_electronic(self._invoice, self._content):
            return None
        content = self._content
        # The XML must give a reason for untaxed lines, so a default stands in for the seller's own.
        if not content.exempt:
            content = msgspec.structs.replace(content, exempt=self._words["exempt"])
        notes = self._legal_notes()
        if self._invoice.postponement_in_xml:  # the date of delivery cannot say that it is abandoned
            colon = texts(self._invoice.language, "formats")["colon"]
            notes[""] = f"{self._words['service']}{colon} {self._service_period()}"
        terms = self._payment_terms() or self._correction_note()
        return write_electronic(self._invoice, content, terms, notes)

    def render_input(self) -> InvoiceRenderInput:
        invoice, content, words = self._invoice, self._content, self._words
        kind = kind_of(invoice, content, invoice.language)
        abroad = content.buyer.country != content.seller.country
        # An invoice without a stored branding (`look`) omits the seller's country.
        seller = self._address(
            content.seller, self._conventions.seller_lines, with_country=abroad and content.look is not None
        )
        buyer = self._address(content.buyer, self._conventions.buyer_lines, with_country=abroad)
        electronic = self.electronic()
        data: dict[str, Any] = {
            "title": f"{kind} {invoice.name}",
            "kind": f"{kind} {invoice.name}",
            "language": invoice.language,
            "paper": self._conventions.paper,
            "organizer": content.seller.name,
            "seller": [
                content.seller.name,
                *seller,
                *self._tax_identifiers(content.seller),
                *self._contact(),
            ],
            "buyer": [content.buyer.name, *buyer],
            "facts": self._header_rows(),
            "heading": invoice.title,
            "about": self._correction_note(),
            "heads": self._column_headings(),
            "rows": [self._row(line) for line in invoice.lines],
            "sums": self._sums(),
            "glance": self._banner(),
            "total": [
                words["credited" if invoice.cancels and not content.receipt else "total"],
                self._amount(invoice.total_minor()),
            ],
            "after": self._rows_below_total(),
            "terms": self._payment_terms(),
            "account": self._bank_account_rows(),
            "notes": self._notes(),
            "footer": [line for line in (content.seller.name, content.seller.email) if line],
        }
        return InvoiceRenderInput(
            data,
            invoice.date,
            "" if electronic is None else electronic.decode(),
            content.look,
            content.profile,
        )

    def _amount(self, minor: int) -> str:
        currency = self._invoice.currency
        style = self._conventions.numbers
        if style is None:
            return amount(minor, currency, self._invoice.language)
        digits = MINOR_DIGITS.get(currency, 2)
        number = f"{Decimal(minor).scaleb(-digits):,.{digits}f}"
        parts = [
            number.translate({ord("."): style.point, ord(","): style.group}),
            "€" if currency == "EUR" else currency,
        ]
        return NO_BREAK.join(reversed(parts) if style.currency_first else parts)

    def _percent(self, basis_points: int) -> str:
        text = format_percent(basis_points, self._invoice.language)
        style = self._conventions.numbers
        return text if style is None else re.sub("[.,]", style.point, text)

    def _day(self, day: str) -> str:
        return day_of(day, self._content, self._invoice.language)

    def _address(self, party: InvoiceParty, lines: list[str], *, with_country: bool) -> list[str]:
        country = frozen_country_name(party.country, self._invoice.language) if with_country else ""
        return [line for line in (*lines, country) if line]

    def _tax_identifiers(self, party: InvoiceParty) -> list[str]:
        identifiers = {
            "vat_id": party.vat_id,
            "tax_number": party.tax_number,
            "registration": party.registration,
        }
        # Print the French company number (SIREN) unless the commercial register entry (`registration`)
        # already contains it.
        if (siren := self._siren(party)) not in re.sub(r"\D", "", party.registration):
            identifiers["siren"] = siren
        return [self._words[name].format(number=number) for name, number in identifiers.items() if number]

    def _siren(self, party: InvoiceParty) -> str:
        return siren_of(party) if self._content.profile is Profile.FRANCE else ""

    def _contact(self) -> list[str]:
        seller = self._content.seller
        return [f"{seller.contact}, {seller.phone}"] if self._content.profile is Profile.XRECHNUNG else []

    def _legal_notes(self) -> dict[str, str]:
        """Return the notes on late and early payment that French law requires, by their code in the XML.

        The seller may override the statutory penalty rate.
        """
        if self._content.profile is not Profile.FRANCE:
            return {}
        words = self._words["french"]
        penalty = self._content.seller.late_penalty
        return {
            "PMD": words["penalty"].format(rate=penalty.rstrip(". ") or words["legal_rate"]),
            "PMT": words["recovery_fee"],
            "AAB": words["no_discount"],
        }

    def _service_period(self) -> str:
        invoice = self._invoice
        period = " – ".join(dict.fromkeys(self._day(day) for day in (invoice.starts, invoice.ends)))
        return abandoned_text(period, invoice.language) if invoice.undated else period

    def _header_rows(self) -> list[list[str]]:
        invoice = self._invoice
        words = self._words
        buyer = self._content.buyer
        paid_on = "" if invoice.cancels or not self._content.paid_on else self._day(self._content.paid_on)
        rows = [
            (words["number"], invoice.name),
            (words["date"], self._day(invoice.date)),
            (words["paid_on"], paid_on),
            (words["service"], self._service_period()),
            (words["order"], buyer.order),
            (words["buyer_vat_id"], buyer.vat_id),
            (words["buyer_tax_number"], buyer.tax_number),
            (words["buyer_siren"], self._siren(buyer)),
            ("Leitweg-ID", buyer.leitweg_id),
        ]
        return [[label, value] for label, value in rows if value]

    def _column_headings(self) -> list[str]:
        words = self._words
        if self._has_vat:
            return [words["item"], words["count"], words["price_taxed"], words["tax"], words["amount"]]
        return [words["item"], words["count"], words["price"], words["amount"]]

    def _row(self, line: InvoiceLine) -> dict[str, Any]:
        """Return the table row for a line of identical tickets."""
        names = [
            self._content.names[ticket] for ticket in line.ticket_numbers if ticket in self._content.names
        ]
        numeric_cells = [str(len(line.ticket_numbers)), self._amount(line.price_minor)]
        if self._has_vat:
            numeric_cells.append(self._percent(line.tax_bp))
        numeric_cells.append(self._amount(line.price_minor * len(line.ticket_numbers)))
        title = title_of(line, self._content, self._invoice.language)
        return {"title": title, "names": ", ".join(dict.fromkeys(names)), "numbers": numeric_cells}

    def _sums(self) -> list[list[str]]:
        """Net and tax for each rate, if there is any tax."""
        if not self._has_vat:
            return []
        sums = rate_sums(self._invoice.lines)
        rows = [[self._words["net"], self._amount(sum(rate.net_minor for rate in sums))]]
        for rate in sums:
            if not rate.gross_minor:  # free tickets
                continue
            label = self._words["tax_on"].format(
                rate=self._percent(rate.tax_bp), net=self._amount(rate.net_minor)
            )
            rows.append([label, self._amount(rate.tax_minor)])
        return rows

    def _rows_below_total(self) -> list[list[str]]:
        """Return the rows for the donated part and for a partial payment."""
        invoice, words = self._invoice, self._words
        total_minor = invoice.total_minor()
        rows = list[list[str]]()
        if self._content.deductible and not invoice.cancels:
            donated_minor = gift_minor(invoice, self._content)
            rows.append([words["worth"], self._amount(total_minor - donated_minor)])
            rows.append([words["gift"], self._amount(donated_minor)])
        due_minor = owed_minor(invoice)
        if 0 < due_minor < total_minor:
            rows.append([words["paid"], self._amount(total_minor - due_minor)])
            rows.append([words["open"], self._amount(due_minor)])
        return rows

    def _payment_terms(self) -> str:
        invoice, words = self._invoice, self._words
        due_minor = owed_minor(invoice)
        if invoice.cancels:
            return ""
        if not due_minor:
            return str(words["thanks"]) if invoice.paid_minor else ""
        day = invoice.starts if invoice.due is UNSET else invoice.due
        return str(words[self._how_to_pay()].format(amount=self._amount(due_minor), day=self._day(day)))

    def _how_to_pay(self) -> str:
        """Return the key of the text that asks for payment."""
        invoice = self._invoice
        # An invoice without a stored branding (`look`) keeps its original wording.
        has_original_wording = self._content.look is None
        if invoice.due is not UNSET:
            # A reservation may expire just after midnight, so ask for payment "before" a future due day.
            return "pay_until" if has_original_wording or invoice.due <= invoice.date else "pay_before"
        if not self._content.at_door:
            return "pay"
        if invoice.undated:
            return "pay_at_door_begun"
        # "pay_at_door" names the event's first day, which does not suit an event that has begun, or tickets
        # that are valid on any day.
        if has_original_wording or (invoice.date <= invoice.starts and not self._content.any_day):
            return "pay_at_door"
        return "pay_at_door_begun" if invoice.date <= invoice.ends else "pay"

    def _bank_account_rows(self) -> list[list[str]]:
        account = self._content.account
        words = self._words
        if account is None or not owed_minor(self._invoice):
            return []
        rows = [
            (words["holder"], account.holder),
            ("IBAN", " ".join(re.findall(".{1,4}", account.iban.replace(" ", "")))),
            ("BIC", account.bic),
            (words["reference"], account.reference),
        ]
        return [[label, value] for label, value in rows if value]

    def _correction_note(self) -> str:
        """Return the sentence that names the cancelled or replaced document, or "" if there is none."""
        if self._invoice.about is UNSET:
            return ""
        name = "cancels" if self._invoice.cancels else "replaces"
        return str(self._words[self._text_key(name)].format(name=self._invoice.about))

    def _text_key(self, name: str) -> str:
        """Return the text key `name`, or its variant for a partial correction."""
        return f"{name}_part" if self._invoice.partly else name

    def _banner(self) -> str:
        """Return the notice that marks a test-mode sample, or that says not to pay a credit note."""
        if self._invoice.is_test_mode:
            return str(self._words["test_mode_note"])
        if not self._invoice.cancels:
            return ""
        meaning = "no_receipt" if self._content.receipt else "nothing_to_pay"
        amount = self._amount(self._invoice.total_minor())
        return str(self._words[self._text_key(meaning)].format(amount=amount, name=self._invoice.about or ""))

    def _notes(self) -> list[str]:
        has_untaxed_price = any(not line.tax_bp and line.price_minor for line in self._invoice.lines)
        exemption_note = ""
        if has_untaxed_price and not self._content.receipt:
            exemption_note = self._content.exempt or self._words["exempt"]
        if exemption_note and self._has_vat:  # the exemption applies only to the untaxed lines
            colon = texts(self._invoice.language, "formats")["colon"]
            exemption_note = f"{format_percent(0, self._invoice.language)}{colon} {exemption_note}"
        # The organizer's note makes a receipt valid for the tax office, so a cancellation omits it.
        note = "" if self._content.receipt and self._invoice.cancels else self._content.note
        notes = self._refunded_days_note(), exemption_note, note, " ".join(self._legal_notes().values())
        return list(filter(None, notes))

    def _refunded_days_note(self) -> str:
        """Return the note that lists refunded days of the event, or "" if there are none."""
        invoice = self._invoice
        if invoice.cancels or not invoice.refunded_dates:
            return ""
        dates = ", ".join(day_of(date, self._content, invoice.language) for date in invoice.refunded_dates)
        return str(self._words["reduced_for_days"].format(dates=dates))
