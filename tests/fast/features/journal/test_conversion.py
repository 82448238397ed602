"""Tests of converting facts that predate the money journal into journal rows.

`Sale` sells tickets at 10,000 cents and 19% VAT under the given version of the business rules. Version 10 is
the last without a journal. The clock starts on 15 January 2027. A row is a `Charge` (an amount owed) or an
`Entry`, which moves money between pots (accounts). An allocation is an entry within one registration.
"""

from collections import Counter

import pytest

from tests.support.domain.partition import dummy_payload
from tests.support.journal import FactList, Sale, audit_problems
from tests.support.released.rules_replay import path_of, read_recording, recorded_versions
from veltrix.domain import commands
from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_fact

pytestmark = pytest.mark.extended

DAY_S = 86_400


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


def set_vat(sale, tax_bp):
    event = sale.partition.event(sale.event)
    ticket_types = tuple(replace(ticket_type, tax_bp=tax_bp) for ticket_type in event.spec.ticket_types)
    sale.submit(commands.ChangeEvent(replace(event.spec, ticket_types=ticket_types), event.version))


async def test_each_instalment_has_its_own_day():
    """Rules version 10 merged payments that share a reference, so the conversion must separate them.

    A payment without an explicit day is dated in the event's time zone, where it is already 5 February.
    """
    sale = Sale(rules=10)
    registration = sale.register("std")
    sale.pay(registration, 3_000, "RF1", day="2027-01-02")
    sale.partition.advance_time(20 * DAY_S + 15.5 * 3_600)  # 23:30 in UTC
    sale.pay(registration, 7_000, "RF1")
    assert money_movements(await sale.rows()) == [
        ("payment", 3_000, "2027-01-02"),
        ("payment", 7_000, "2027-02-05"),
    ]


async def test_ticket_keeps_the_vat_rate_at_which_it_was_sold():
    sale = Sale(rules=10)
    first, second = sale.register("std"), sale.register("std")
    set_vat(sale, 700)
    sale.pay(first, 10_000)
    sale.register("std")
    assert charged_by_rate(await sale.rows()) == {1_900: 20_000, 700: 10_000}
    sale.adopt_newest_rules()
    sale.submit(commands.Cancel(second))
    assert charged_by_rate(await sale.rows()) == {1_900: 10_000, 700: 10_000}


@pytest.mark.parametrize("rules", [6, 10])
async def test_negative_payment_converts_to_a_refund(rules):
    """Rules before version 7 kept no list of refunds."""
    sale = Sale(rules)
    registration = sale.register("std")
    sale.pay(registration, 12_000)
    sale.pay(registration, -2_000)
    assert money_movements(await sale.rows())[-1][:2] == ("refund", 2_000)


async def test_mistaken_payment_converts_to_a_reversal():
    sale = Sale(rules=10)
    registration = sale.register("std")
    sale.pay(registration, 10_000)
    sale.pay(registration, -10_000, mistaken=True)
    assert [kind for kind, _, _ in money_movements(await sale.rows())] == ["payment", "reversal"]


async def test_ticket_transfer_converts_to_moves_dated_on_the_transfer_day():
    sale = Sale(rules=10)
    registration = sale.register("std", "std")
    sale.pay(registration, 20_000, day="2027-01-02")
    rows_before = len(await sale.rows())
    sale.submit(commands.Transfer(registration, "friend", dummy_payload("cmd_1"), ticket_number=2))
    rows = (await sale.rows())[rows_before:]
    assert money_movements(rows) == [("move", 10_000, "2027-01-15")] * 2
    assert [(row.from_pot, row.to_pot) for row in rows if isinstance(row, Entry)] == [
        (Pot.PRICE, Pot.TRANSIT),
        (Pot.TRANSIT, Pot.PRICE),
    ]


async def test_change_to_a_free_ticket_reverses_the_charge():
    sale = Sale(rules=3)
    registration = sale.partition.registered(sale.event, "std")
    sale.submit(commands.Move(registration, ticket_number=1, ticket_type="free"))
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
