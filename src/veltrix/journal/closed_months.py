"""Closed months. A month is closed once it is over and its books have been made.

Its closing records what the books were made from, so that they come out the same ever after. Whatever is
recorded later with a day in a closed month counts in the first month that was still open for it. Only a
provider's statement that was missing at the closing is added later.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Text
from veltrix.journal.provider_rows import ProviderRow
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.records.store import RecordStore

_MONTH_CHARS: Final = len("2027-05")


class Closing(msgspec.Struct, frozen=True):
    """`position` is the last fact of each partition that the books have read. `documents` are the numbers of
    the month's invoices and credit notes, and `titles` what the books call their events, both by event.

    The books have the providers' rows that were recorded by `closed_ms`; `statements` says of each account
    whether it showed all. Closings of 0.8.0 have neither, and their workbooks keep the sheets of that time.
    Closings of 0.9.0 are not `is_itemized`: their balance has one difference for all causes.
    """

    month: str
    position: dict[int, int]
    documents: dict[str, frozenset[int]]
    titles: dict[str, Text]
    closed_ms: int = 0
    statements: dict[str, bool] = {}
    is_itemized: bool = False


class ClosedMonths:
    """An organizer's closings, as they were read. Days may be given as months."""

    def __init__(self, closings: Iterable[Closing]) -> None:
        self.closings = {closing.month: closing for closing in closings}

    def month_of_fact(self, day: str, partition: int, seq: int) -> str:
        """The month in which a fact's row with this day counts."""
        month = day[:_MONTH_CHARS]
        while (closing := self.closings.get(month)) and seq > closing.position.get(partition, 0):
            month = next_month(month)
        return month

    def month_of_provider_row(self, row: ProviderRow) -> str:
        """The history of a new account counts after all closed months, so that balances carry over."""
        unaware = (
            closing.month
            for closing in self.closings.values()
            if closing.is_itemized
            and closing.closed_ms < row.recorded_ms
            and row.account_id not in closing.statements
        )
        month = max([row.day[:_MONTH_CHARS], *unaware])
        while (closing := self.closings.get(month)) and 0 < closing.closed_ms < row.recorded_ms:
            if self.awaits_statement(month, row.account_id):
                break
            month = next_month(month)
        return month

    def awaits_statement(self, month: str, account_id: str) -> bool:
        """Whether the month was closed without the account's statement, and 0.9.0 has not counted that in a
        later month."""
        return self.closings[month].statements.get(account_id) is False and not any(
            later.month > month and later.statements.get(account_id) and not later.is_itemized
            for later in self.closings.values()
        )

    def month_of_document(self, day: str, event: str, number: int) -> str:
        """The month in which an invoice or credit note counts."""
        month = day[:_MONTH_CHARS]
        while (closing := self.closings.get(month)) and number not in closing.documents.get(event, ()):
            month = next_month(month)
        return month


class ClosingStore:
    """Closings are numbered, so of two that were prepared concurrently only one is stored. Therefore each has
    a position at or after those of all earlier ones, and cannot push a row into a month that is closed."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "closed_month", Closing)

    async def load(self, organizer: str) -> ClosedMonths:
        return ClosedMonths([record.value async for record in self._records.scan(organizer)])

    async def add(self, organizer: str, earlier: ClosedMonths, closing: Closing, now_ms: int) -> bool:
        """Store a closing whose position was taken after `earlier` was loaded. Returns False and stores
        nothing if any month has been closed since."""
        number = str(len(earlier.closings) + 1)
        return all(await self._records.add(self._records.new(organizer, number, closing, now_ms)))


def next_month(month: str) -> str:
    year, index = divmod(int(month[:4]) * 12 + int(month[5:]), 12)
    return f"{year:04}-{index + 1:02}"
