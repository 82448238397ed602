"""Rebuilds the money journal from each earlier release's archived database, and compares the balances with
that release's recorded API responses.

A journal row is either a charge or a movement between two accounts, called pots. `OUTSIDE` is money with the
payer, `TRANSIT` is money moving between registrations, and `UNDECIDED` is money that the organizer has yet to
keep or refund.
"""

import sqlite3
from collections import Counter
from contextlib import AsyncExitStack, closing
from types import SimpleNamespace

import pytest

from tests.support.filling.served import config_of
from tests.support.invoices.full_replay import replay_differences
from tests.support.journal import all_rows, create_journal
from tests.support.observability.samples import total
from tests.support.released.stored import ORGANIZER, RELEASES
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import DocumentsFile, JournalFile, SqliteLedger, SqliteVault
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.data_directory import signer_of
from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import Charge
from veltrix.features.history.rebookings import RebookingJobFinder
from veltrix.features.journal.balance import JOURNAL_UNCHECKED_MAX, BalanceCheck
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.observability.metrics import Metrics
from veltrix.ops.stores import audit_journal

pytestmark = pytest.mark.extended

PARTITIONS = 16


def registrations_in(response):
    """Yield every registration object nested anywhere in a JSON response."""
    if isinstance(response, dict) and str(response.get("id")).startswith("reg_"):
        yield response
    for part in (
        response.values() if isinstance(response, dict) else response if isinstance(response, list) else ()
    ):
        yield from registrations_in(part)


def shown_balances(responses):
    """Yield each registration's total and paid amount, skipping test orders, which the journal omits."""
    registrations = list(registrations_in(responses))
    test_orders = {registration["id"] for registration in registrations if registration.get("practice")}
    for registration in registrations:
        payment = registration.get("payment") or {}
        if "total_minor" in payment and registration["id"] not in test_orders:
            yield registration["id"], (payment["total_minor"], payment["paid_minor"])


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)
async def test_rebuilt_journal_matches_the_recorded_balances(release, tmp_path, monkeypatch):
    """The background balance check and the audit also accept the journal. The audit detects a deleted row."""
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 5)  # so that past states are checked too
    monkeypatch.setattr("veltrix.features.journal.balance.JOURNAL_CHECKS_AT_ONCE", JOURNAL_UNCHECKED_MAX)
    config = config_of(tmp_path)
    data = tmp_path / "data"
    release.unpack_embedded(data)
    (data / "journal.db").unlink(missing_ok=True)  # newer releases have one; here it is built
    async with AsyncExitStack() as stack:
        ledger = await SqliteLedger.open(data / "ledger.db", read_only=True)
        store = SqlJournal(await JournalFile.open(data / "journal.db", synchronous="OFF"))
        documents = SqlDocuments(await DocumentsFile.open(data / "documents.db"))
        for opened in (ledger, store, documents):
            stack.push_async_callback(opened.close)
        rebookings = RebookingJobFinder(documents, signer_of(config), SystemEntropy())
        metrics = Metrics()
        balance = BalanceCheck(store, metrics)
        journal = create_journal(
            ledger, store, PARTITIONS, rebookings=rebookings, on_stored=balance.rows_stored
        )
        rows = await all_rows(journal, ORGANIZER)
        await balance.check_next()
        assert total(metrics, "veltrix_journal_checks_total", outcome="unbalanced") == 0
        assert total(metrics, "veltrix_journal_checks_total", outcome="balanced") > 0
        report = await audit_journal(config, ledger, PARTITIONS, lambda *_: None)
        assert (report.problems, report.skipped) == ([], "")
        with closing(sqlite3.connect(data / "journal.db")) as connection, connection:
            assert connection.execute("DELETE FROM journal_rows WHERE rowid = 1").rowcount == 1
        assert (await audit_journal(config, ledger, PARTITIONS, lambda *_: None)).problems

    totals = Counter()
    paid = Counter()
    external_pots = (Pot.OUTSIDE, Pot.TRANSIT)
    for stored in rows:
        row = stored.row
        if isinstance(row, Charge):
            totals[stored.registration] += row.amount_minor * (row.pot is not Pot.UNDECIDED)
        else:
            # Money from an external pot adds to the amount paid, and money to one subtracts from it.
            paid[stored.registration] += row.amount_minor * (
                (row.from_pot in external_pots) - (row.to_pot in external_pots)
            )
    responses = [
        response for request, response in release.answers("embedded").items() if request.who == ORGANIZER
    ]
    shown = dict(shown_balances(responses))
    assert len(shown) > 20 or release.folder.name == "0.1.0", "only the first release showed no balances"
    assert {registration: (totals[registration], paid[registration]) for registration in shown} == shown


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)
async def test_books_and_totals_equal_a_full_replay_before_any_order_row_is_built(release, tmp_path):
    data = tmp_path / "data"
    release.unpack_embedded(data)
    signer = signer_of(config_of(tmp_path))
    async with AsyncExitStack() as stack:
        file = await JournalFile.open(data / "journal.db", synchronous="OFF")
        ports = SimpleNamespace(
            queries=await SqliteLedger.open(data / "ledger.db", read_only=True),
            documents=SqlDocuments(await DocumentsFile.open(data / "documents.db")),
            vault=await SqliteVault.open(data / "vault.db"),
            journal=SqlJournal(file),
            order_rows=SqlOrderRows(file),
            clock=SystemClock(),
            entropy=SystemEntropy(),
        )
        for opened in (file, ports.queries, ports.documents, ports.vault):
            stack.push_async_callback(opened.close)
        rebookings = RebookingJobFinder(ports.documents, signer, ports.entropy)
        journal = create_journal(ports.queries, ports.journal, PARTITIONS, rebookings=rebookings)
        orders = OrderRows(ports.order_rows, ports.queries, PARTITIONS, ports.clock)
        assert await replay_differences(ports, signer, journal, orders, ORGANIZER) == []
