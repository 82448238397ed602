"""Tests of converting facts that predate the money journal into journal rows.

Each recorded `Sale` has tickets at 10,000 cents and 19% VAT. Version 10 of the business rules was the last
without a journal. The clock starts on 15 January 2027. A row is a `Charge` (an amount owed) or an
`Entry`, which moves money between pots (accounts). An allocation is an entry within one registration.
"""

from collections import Counter

import pytest

from tests.support.journal import FactList, Sale, all_rows, audit_problems, create_journal
from tests.support.released.rules_replay import path_of, read_recording, recorded_versions
from veltrix.adapters.memory import MemoryJournal
from veltrix.domain import commands
from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind
from veltrix.formats.encoding.wire import decode_fact

pytestmark = pytest.mark.extended


def money_movements(rows):
    """Return the kind, amount and day of each entry that is not an allocation."""
    entries = [row for row in rows if isinstance(row, Entry) and row.kind is not EntryKind.ALLOCATION]
    return [(entry.kind, entry.amount_minor, entry.day) for entry in entries]


def charged_by_rate(rows):
    sums = Counter()
    for row in rows:
        if isinstance(row, Charge):
            sums[row.tax_bp] += row.amount_minor
    return {rate: amount for rate, amount in sums.items() if amount}


async def test_each_instalment_has_its_own_day():
    """Rules version 10 merged payments that share a reference, so the conversion must separate them.

    The first payment names its day. The second was recorded on 4 February at 23:30 in UTC, and is dated in
    the event's time zone.
    """
    sale = Sale("instalments")
    assert money_movements(await sale.rows()) == [
        ("payment", 3_000, "2027-01-02"),
        ("payment", 7_000, "2027-02-05"),
    ]


async def test_ticket_keeps_the_vat_rate_at_which_it_was_sold():
    """After two sales, the rate became 7%. The first ticket was then paid, and a third one sold."""
    sale = Sale("changed rate")
    _, second, _ = sale.registrations()
    assert charged_by_rate(await sale.rows()) == {1_900: 20_000, 700: 10_000}
    sale.submit(commands.Cancel(second))
    assert charged_by_rate(await sale.rows()) == {1_900: 10_000, 700: 10_000}


@pytest.mark.parametrize("rules", [6, 10])
async def test_negative_payment_converts_to_a_refund(rules):
    """Payments of 12,000 and -2,000 were recorded. Rules before version 7 kept no list of refunds."""
    sale = Sale(f"refund under rules {rules}")
    assert money_movements(await sale.rows())[-1][:2] == ("refund", 2_000)


async def test_mistaken_payment_converts_to_a_reversal():
    sale = Sale("mistaken payment")
    assert [kind for kind, _, _ in money_movements(await sale.rows())] == ["payment", "reversal"]


async def test_ticket_transfer_converts_to_moves_dated_on_the_transfer_day():
    """Two tickets were paid on 2 January, and one was transferred on 15 January."""
    sale = Sale("ticket transfer")
    *earlier_facts, _transferred, _received = sale.ledger.all
    rows_before = await all_rows(create_journal(FactList(earlier_facts), MemoryJournal()))
    rows = (await sale.rows())[len(rows_before) :]
    assert money_movements(rows) == [("move", 10_000, "2027-01-15")] * 2
    assert [(row.from_pot, row.to_pot) for row in rows if isinstance(row, Entry)] == [
        (Pot.PRICE, Pot.TRANSIT),
        (Pot.TRANSIT, Pot.PRICE),
    ]


async def test_change_to_a_free_ticket_reverses_the_charge():
    """Rules 3 decided this sale."""
    sale = Sale("change to a free ticket")
    assert [row.amount_minor for row in await sale.rows()] == [10_000, -10_000]


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("version", recorded_versions())
async def test_the_recorded_logs_of_every_rules_version_balance(version):
    """Problems with rebookings (moves to another date) are ignored.

    The recorded logs lack the rebooking jobs ("job_…"), and may contain only one of a rebooking's two
    commands, which leaves its money in transit.
    """
    for log in read_recording(path_of(version)).logs:
        facts = [decode_fact(bytes(fact)) for step in log.steps for fact in step.result.facts]
        problems = await audit_problems(FactList(facts, log.partition), partitions=log.partition + 1)
        kinds = {step.result.decision["kind"] for step in log.steps}
        if kinds & {"leave_occurrence", "join_occurrence"}:
            problems = [problem for problem in problems if "stuck in transit" not in problem]
        assert [problem for problem in problems if " of job_" not in problem] == [], log.source
