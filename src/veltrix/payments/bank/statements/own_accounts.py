"""Recognizes the account that a bank statement is about, so that it is not taken for a payer's.

In doubt an account counts as the statement's own: then the payer is asked for theirs, and no refund is lost.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.formatting.name_matching import name_key
from veltrix.payments.bank.statements.columns import (
    StatementColumn,
    StatementField,
    is_own_account_heading,
    names_counterparty,
)

_IBAN_START: Final = re.compile(r"(?=([A-Z]{2}\d\d[A-Z0-9]{11,30}))")
_IBAN_MIN_CHARS: Final = 15
_BANK_AND_NUMBER: Final = re.compile(r"(\d{5}|\d{8})/(\d{1,11})(?:[A-Z]{3})?")
_ACCOUNT_DIGITS: Final = {5: 11, 8: 10}
"""By the digits of the bank code: Austria and Germany."""
_TITLE_CHARS: Final = 200


def compact(account: str) -> str:
    return "".join(filter(str.isalnum, account)).upper()


def is_among(account: str, own: Container[str]) -> bool:
    """`own` has IBANs, or their national part."""
    number = compact(account)
    return number in own or number[4:] in own


def accounts_named(text: str) -> set[str]:
    """All that may be an account in a title such as `Club AT61 1904 … EUR` or `37040044/532013000`."""
    if match := _BANK_AND_NUMBER.fullmatch(text.strip()):
        return {match[1] + match[2].zfill(_ACCOUNT_DIGITS[len(match[1])])}
    return {
        start[:length]
        for start in _IBAN_START.findall(compact(text[:_TITLE_CHARS]))
        for length in range(_IBAN_MIN_CHARS, len(start) + 1)
    }


def own_accounts(rows: Sequence[Sequence[str]], start: int, columns: Sequence[StatementColumn]) -> set[str]:
    """The accounts of a table whose transactions begin at the index `start`: those above its heading, and in
    columns that are not the counterparty's."""
    heading, body = rows[start - 1] if start else [], rows[start:]
    titles = (cell for row in rows[: max(start - 1, 0)] for cell in row[: limits.SPREADSHEET_COLUMNS_MAX])
    own = {account for title in titles for account in accounts_named(title)}
    for index, column in enumerate(columns):
        title = _cell(heading, index)
        if column.field is not StatementField.ACCOUNT:
            if is_own_account_heading(title):
                own.update(compact(_cell(row, index)) for row in body)
        elif not names_counterparty(title):
            own.update(_doubtful(body, columns, index, has_heading=bool(title)))
    return own - {""}


def _doubtful(
    rows: Sequence[Sequence[str]], columns: Sequence[StatementColumn], index: int, *, has_heading: bool
) -> Iterator[str]:
    """The statement's own accounts in a column that may be anybody's, such as `IBAN`.

    Banks that give the counterparty's account also give their name, and do not begin a row with it.
    """
    payers = [at for at, column in enumerate(columns) if column.field is StatementField.PAYER]
    names = defaultdict[str, set[str]](set)
    for row in rows:
        if account := compact(_cell(row, index)):
            names[account].update(name_key(name) for at in payers[:1] if (name := _cell(row, at)))
    is_leading = not any(column.field for column in columns[:index])
    if payers:
        is_own = is_leading and (len(names) == 1 or payers[0] != index + 1)
    else:
        is_own = has_heading or is_leading or len(names) == 1
    return (account for account, holders in names.items() if is_own or len(holders) > 1)


def _cell(row: Sequence[str], index: int) -> str:
    return row[index].strip() if index < len(row) else ""
