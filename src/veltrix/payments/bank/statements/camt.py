"""Parses the incoming payments in ISO 20022 CAMT files: account reports, bank statements and notifications
(camt.052, camt.053 and camt.054, all versions)."""

from __future__ import annotations

from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterator
from decimal import Decimal, InvalidOperation
from typing import Final, NoReturn
from xml.etree.ElementTree import (
    Element,
    ParseError,
    TreeBuilder,
    XMLParser,
)

from veltrix.payments.bank.statements.transactions import BankTransaction
from veltrix.spreadsheets.csv_reader import decode
from veltrix.spreadsheets.reader_protocol import ReaderFault, UnreadableFile

_UTF_16: Final = (BOM_UTF16_LE, BOM_UTF16_BE)
_BOOKED: Final = ("", "BOOK")
_PAYERS: Final = ("Dbtr", "UltmtDbtr", "InitgPty")
_TEXTS: Final = ("Ustrd", "Ref", "AddtlRmtInf")


class _Entries(TreeBuilder):
    """Keeps one entry of the statement at a time, without namespaces."""

    def __init__(self, rows_max: int) -> None:
        super().__init__()
        self._rows_max = rows_max
        self.found: list[BankTransaction] = []
        self.is_camt = False
        self._entry = 0

    def doctype(self, *_: object) -> NoReturn:
        """No bank sends a document type, and it may define entities."""
        raise UnreadableFile(ReaderFault("", "no_bank_file"))

    def start(self, tag: str, attrs: dict[str, str]) -> Element:
        """An element begins."""
        name = tag.rpartition("}")[2]
        self.is_camt = self.is_camt or name.startswith("BkToCstmr")
        return super().start(name, attrs)

    def end(self, tag: str) -> Element:
        """An element ends."""
        element = super().end(tag.rpartition("}")[2])
        if element.tag == "Ntry":
            self._entry += 1
            self.found += _payments(element, self._entry)
            if len(self.found) > self._rows_max:
                raise UnreadableFile(ReaderFault("", "too_many", {"most": self._rows_max}))
            element.clear()
        return element


def read_camt(raw: bytes, rows_max: int) -> list[BankTransaction]:
    """The incoming payments. `row` is the number of the entry. Raises `UnreadableFile`."""
    entries = _Entries(rows_max)
    parser = XMLParser(target=entries)  # noqa: S314 - see the import
    try:
        # Expat would believe the declaration of a file that a program has saved in UTF-16.
        parser.feed(decode(raw)[0] if raw.startswith(_UTF_16) else raw)
        parser.close()
    except (ParseError, ValueError, LookupError):
        raise UnreadableFile(ReaderFault("", "no_bank_file")) from None
    if not entries.is_camt:
        raise UnreadableFile(ReaderFault("", "no_bank_file"))
    return entries.found


def _payments(entry: Element, number: int) -> Iterator[BankTransaction]:
    """The payments of an entry. One entry may have several, such as all of a day."""
    if _text(entry, "Sts/Cd") not in _BOOKED or (
        entry.find("Sts/Cd") is None and _text(entry, "Sts") not in _BOOKED
    ):
        return
    if _text(entry, "RvslInd").lower() in ("true", "1"):
        return  # money of the organizer that came back
    parts = entry.findall("NtryDtls/TxDtls")
    amounts = [_amount(part) for part in parts]
    if len(parts) < 2 or None in amounts:
        if _text(entry, "CdtDbtInd") == "CRDT" and (found := _amount(entry)):
            yield _booking(entry, [entry], number, *found)
        return
    for part, found in zip(parts, amounts, strict=True):
        if found and (_text(part, "CdtDbtInd") or _text(entry, "CdtDbtInd")) == "CRDT":
            yield _booking(entry, [part], number, *found)


def _booking(
    entry: Element, parts: list[Element], number: int, amount: Decimal, currency: str
) -> BankTransaction:
    (part,) = parts
    payer = next((name for role in _PAYERS if (name := _name(part, role))), "")
    texts = [each.text.strip() for name in _TEXTS for each in part.iter(name) if each.text]
    return BankTransaction(
        row=number,
        amount=amount,
        currency=currency,
        day=_day(entry, "BookgDt") or _day(entry, "ValDt"),
        text=" ".join(texts) or _text(entry, "AddtlNtryInf"),
        payer=payer,
        account=_text(part, ".//DbtrAcct/Id/IBAN") or _text(part, ".//DbtrAcct/Id/Othr/Id"),
        bank_id=_text(part, "Refs/AcctSvcrRef") or _text(entry, "AcctSvcrRef"),
        other=" ".join(text for each in part.iter() if (text := (each.text or "").strip())),
    )


def _amount(element: Element) -> tuple[Decimal, str] | None:
    """The amount in the currency of the account."""
    for path in ("Amt", "AmtDtls/TxAmt/Amt"):
        found = element.find(path)
        if found is not None:
            try:
                return Decimal((found.text or "").strip()), found.get("Ccy", "")
            except InvalidOperation:
                return None
    return None


def _name(part: Element, role: str) -> str:
    return _text(part, f".//{role}/Nm") or _text(part, f".//{role}/Pty/Nm")


def _day(entry: Element, name: str) -> str:
    return (_text(entry, f"{name}/Dt") or _text(entry, f"{name}/DtTm"))[:10]


def _text(element: Element, path: str) -> str:
    return (element.findtext(path) or "").strip()
