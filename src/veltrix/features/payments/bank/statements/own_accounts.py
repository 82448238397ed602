"""Detects the organizer's own account in a bank statement, so that it is not mistaken for a payer's.

An ambiguous account is treated as the organizer's: the payer is then asked for their account, and no refund
goes astray.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.features.payments.bank.statements.columns import (
    StatementColumn,
    StatementField,
    is_own_account_heading,
    names_counterparty,
)
from veltrix.formats.formatting.name_matching import name_key
from veltrix.foundation.spreadsheets.cells import cell_at

_IBAN_START: Final = re.compile(r"(?=([A-Z]{2}\d\d[A-Z0-9]{11,30}))")
_IBAN_MIN_CHARS: Final = 15
_BANK_AND_NUMBER: Final = re.compile(r"(\d{5}|\d{8})/(\d{1,11})(?:[A-Z]{3})?")
_ACCOUNT_DIGITS: Final = {5: 11, 8: 10}
"""The length of an account number by the length of the bank code, for Austria and Germany."""
_TITLE_CHARS: Final = 200


def normalize_account(account: str) -> str:
    return "".join(filter(str.isalnum, account)).upper()


def matches_own_account(account: str, own: Container[str]) -> bool:
    """Whether the account is in `own`, which contains IBANs or their national parts."""
    number = normalize_account(account)
    # The national part follows the country code and two check digits.
    return number in own or number[4:] in own


def accounts_in_title(text: str) -> set[str]:
    """Return the possible accounts in a title such as `Club AT61 1904 … EUR` or `37040044/532013000`."""
    if match := _BANK_AND_NUMBER.fullmatch(text.strip()):
        bank_code, number = match.groups()
        return {bank_code + number.zfill(_ACCOUNT_DIGITS[len(bank_code)])}
    # Without spaces, an IBAN runs into the text after it, so every possible length is a candidate.
    return {
        start[:length]
        for start in _IBAN_START.findall(normalize_account(text[:_TITLE_CHARS]))
        for length in range(_IBAN_MIN_CHARS, len(start) + 1)
    }


def own_accounts(rows: Sequence[Sequence[str]], start: int, columns: Sequence[StatementColumn]) -> set[str]:
    """Return the organizer's accounts in a table whose transactions begin at row `start`.

    They appear above the heading, or in columns that are not about the counterparty.
    """
    heading = rows[start - 1] if start else []
    body = rows[start:]
    titles = (cell for row in rows[: max(start - 1, 0)] for cell in row[: limits.SPREADSHEET_COLUMNS_MAX])
    own = {account for title in titles for account in accounts_in_title(title)}
    for index, column in enumerate(columns):
        title = cell_at(heading, index)
        if column.field is not StatementField.ACCOUNT:
            if is_own_account_heading(title):
                own.update(normalize_account(cell_at(row, index)) for row in body)
        elif not names_counterparty(title):
            own.update(_own_accounts_in_column(body, columns, index, has_heading=bool(title)))
    return own - {""}


def _own_accounts_in_column(
    rows: Sequence[Sequence[str]], columns: Sequence[StatementColumn], index: int, *, has_heading: bool
) -> Iterator[str]:
    """Return the organizer's accounts in a column with an ambiguous heading, such as `IBAN`.

    Banks that list the counterparty's account also list their name, and do not put that account first.
    """
    payer_columns = [
        position for position, column in enumerate(columns) if column.field is StatementField.PAYER
    ]
    names_by_account = defaultdict[str, set[str]](set)
    for row in rows:
        if account := normalize_account(cell_at(row, index)):
            names = names_by_account[account]  # an account is counted even if it has no name
            payer_name = cell_at(row, payer_columns[0]) if payer_columns else ""
            if payer_name:
                names.add(name_key(payer_name))
    is_first_known_column = not any(column.field for column in columns[:index])
    if payer_columns:
        # A leading account column is the organizer's, unless its accounts vary and the payer's name is in the
        # very next column.
        is_own_column = is_first_known_column and (
            len(names_by_account) == 1 or payer_columns[0] != index + 1
        )
    else:
        # Without payers' names, only an untitled, later column with varying accounts can be the payers'.
        is_own_column = has_heading or is_first_known_column or len(names_by_account) == 1
    # An account that appears with several payers' names cannot be a payer's.
    return (account for account, names in names_by_account.items() if is_own_column or len(names) > 1)
