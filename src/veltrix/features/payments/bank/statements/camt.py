"""Parses the incoming payments in ISO 20022 CAMT files: account reports, bank statements and notifications
(camt.052, camt.053 and camt.054, all versions)."""

from __future__ import annotations

from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterator
from datetime import date
from decimal import Decimal, InvalidOperation
from typing import Final, NoReturn
from xml.etree.ElementTree import (
    Element,
    ParseError,
    TreeBuilder,
    XMLParser,
)

from veltrix.features.payments.bank.statements.own_accounts import matches_own_account, normalize_account
from veltrix.features.payments.bank.statements.transactions import (
    BankTransaction,
    IgnoredRow,
    IgnoreReason,
    StatementRow,
)
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile

_UTF_16_BOMS: Final = (BOM_UTF16_LE, BOM_UTF16_BE)
_BOOKED_STATUSES: Final = ("", "BOOK")
_PAYER_TAGS: Final = ("Dbtr", "UltmtDbtr", "InitgPty")
"""The elements that may name the payer, by priority: debtor, ultimate debtor, initiating party."""
_MESSAGE_TAGS: Final = ("Ustrd", "Ref", "AddtlRmtInf")
"""The elements with the payer's message: free text, structured reference, additional information."""


class _EntryParser(TreeBuilder):
    """Converts statement entries to rows, keeping only one entry in memory and ignoring namespaces."""

    def __init__(self, rows_max: int) -> None:
        super().__init__()
        self._rows_max = rows_max
        self.rows: list[StatementRow] = []
        self.is_camt = False
        self._own_accounts: set[str] = set()
        self._entry_number = 0
        self._payment_count = 0

    def doctype(self, *_: object) -> NoReturn:
        """Reject a DOCTYPE: no bank sends one, and it could define entities."""
        raise UnreadableFile(ReaderFault("", "no_bank_file"))

    def start(self, tag: str, attrs: dict[str, str]) -> Element:
        name = tag.rpartition("}")[2]
        self.is_camt = self.is_camt or name.startswith("BkToCstmr")
        return super().start(name, attrs)

    def end(self, tag: str) -> Element:
        element = super().end(tag.rpartition("}")[2])
        if element.tag == "Acct" and (account := _text(element, "Id/IBAN") or _text(element, "Id/Othr/Id")):
            self._own_accounts.add(normalize_account(account))
        elif element.tag == "Ntry":
            self._entry_number += 1
            rows = list(_rows(element, self._entry_number))
            self.rows += rows
            for row in rows:
                if isinstance(row, BankTransaction):
                    self._payment_count += 1
                    row.is_own_account = matches_own_account(row.account, self._own_accounts)
            if self._payment_count > self._rows_max:
                raise UnreadableFile(ReaderFault("", "too_many", {"most": self._rows_max}))
            element.clear()
        return element


def read_camt(raw: bytes, rows_max: int) -> list[StatementRow]:
    """Return all transactions, numbered by their entry. Raises `UnreadableFile`."""
    entries = _EntryParser(rows_max)
    parser = XMLParser(target=entries)  # noqa: S314 - `_EntryParser` rejects entity definitions
    try:
        # Expat would trust the outdated encoding declaration of a file that was re-saved as UTF-16.
        parser.feed(raw.decode("utf-16") if raw.startswith(_UTF_16_BOMS) else raw)
        parser.close()
    except (ParseError, ValueError, LookupError):
        raise UnreadableFile(ReaderFault("", "no_bank_file")) from None
    if not entries.is_camt:
        raise UnreadableFile(ReaderFault("", "no_bank_file"))
    return entries.rows


def _rows(entry: Element, number: int) -> Iterator[StatementRow]:
    """Yield the transactions of an entry. A batch entry has several, such as all those of one day."""
    transactions = entry.findall("NtryDtls/TxDtls")
    if len(transactions) < 2 or any(_amount(transaction) is None for transaction in transactions):
        transactions = [entry]
    for transaction in transactions:
        yield _row(entry, transaction, number)


def _row(entry: Element, transaction: Element, number: int) -> StatementRow:
    texts = [
        element.text.strip() for name in _MESSAGE_TAGS for element in transaction.iter(name) if element.text
    ]
    text = " ".join(texts) or _text(entry, "AddtlNtryInf")
    amount = _amount(transaction)
    direction = _text(transaction, "CdtDbtInd") or _text(entry, "CdtDbtInd")
    if (_text(entry, "Sts/Cd") or _text(entry, "Sts")) not in _BOOKED_STATUSES:
        return IgnoredRow(number, IgnoreReason.NOT_BOOKED, text)
    if direction == "DBIT":
        return IgnoredRow(number, IgnoreReason.OUTGOING, text, _day(entry, "BookgDt"))
    if _text(entry, "RvslInd").lower() in ("true", "1"):
        return IgnoredRow(number, IgnoreReason.REVERSAL, text)
    if direction != "CRDT" or amount is None:
        return IgnoredRow(number, IgnoreReason.UNREADABLE, text)
    day = _day(entry, "BookgDt") or _day(entry, "ValDt")
    return BankTransaction(
        number,
        *amount,
        day=day,
        unreadable_day="" if day else _text(entry, "BookgDt/*") or _text(entry, "ValDt/*"),
        text=text,
        payer=next((name for role in _PAYER_TAGS if (name := _name(transaction, role))), ""),
        account=_text(transaction, ".//DbtrAcct/Id/IBAN") or _text(transaction, ".//DbtrAcct/Id/Othr/Id"),
        bank_id=_text(transaction, "Refs/AcctSvcrRef") or _text(entry, "AcctSvcrRef"),
        other_text=" ".join(
            content for element in transaction.iter() if (content := (element.text or "").strip())
        ),
    )


def _amount(element: Element) -> tuple[Decimal, str] | None:
    """Return the amount and the account's currency, or None if the amount is missing or invalid."""
    for path in ("Amt", "AmtDtls/TxAmt/Amt"):
        amount_element = element.find(path)
        if amount_element is not None:
            try:
                amount = Decimal((amount_element.text or "").strip())
            except InvalidOperation:
                return None
            return (amount, amount_element.get("Ccy", "")) if amount.is_finite() and amount >= 0 else None
    return None


def _name(transaction: Element, role: str) -> str:
    return _text(transaction, f".//{role}/Nm") or _text(transaction, f".//{role}/Pty/Nm")


def _day(entry: Element, name: str) -> str:
    text = _text(entry, f"{name}/Dt") or _text(entry, f"{name}/DtTm")
    try:
        return date.fromisoformat(text[:10]).isoformat()
    except ValueError:
        return ""


def _text(element: Element, path: str) -> str:
    return (element.findtext(path) or "").strip()
