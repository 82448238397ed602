"""The totals stay complete while release 1.0.0, which knows no balances, writes the journal too."""

from dataclasses import replace

import pytest

from tests.support.conformance.suites.journal import PAID
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sqlite import JournalFile
from veltrix.ports.journal import Cursor, JournalBatch, MonthFilter


@pytest.mark.parametrize("appends_again", [False, True])
async def test_totals_include_a_payment_that_the_previous_release_appended(tmp_path, appends_again):
    file = await JournalFile.open(tmp_path / "journal.db", synchronous="OFF")
    store = SqlJournal(file)
    try:
        assert await store.append(0, Cursor(), Cursor(1), JournalBatch([PAID]))
        await file.write("UPDATE registration.journal_totals SET received_minor = received_minor + 100")
        await file.write("UPDATE registration.journal_cursors SET seq = 2")
        if appends_again:
            assert await store.append(0, Cursor(2), Cursor(3), JournalBatch([replace(PAID, seq=3)]))
        totals = await store.totals(MonthFilter("acme"))
        assert totals["", "EUR"].received_minor == (110 if appends_again else 105)
    finally:
        await store.close()
