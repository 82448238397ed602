"""Tests that the audit detects errors in the accounting journal, and that `veltrix doctor` reports an
outdated version of the business rules.

The journal's rows derive from the money entries of facts, which `sale.ledger.all` lists. A rebooking moves a
registration to another date in two commands, leaving and joining. Between them, its money is in transit.
"""

import pytest

from tests.support.domain.partition import ORGANIZER
from tests.support.journal import Sale, all_rows, audit_problems, create_journal, no_rebookings
from veltrix.adapters.memory import MemoryDocuments, MemoryJournal
from veltrix.domain.commands import Actor, JoinOccurrence, LeaveOccurrence
from veltrix.domain.values import replace
from veltrix.ops.audit import AuditReport
from veltrix.ops.journal_audit import JournalAudit, JournalReport
from veltrix.ports.documents import Document
from veltrix.ports.journal import Cursor, JournalBatch


def paid_sale():
    sale = Sale()
    registration = sale.register("std")
    sale.pay(registration, 10_000)
    return sale, registration


def unfinished_rebooking():
    """Return a sale in the middle of a rebooking, and the command that completes the rebooking."""
    sale, old = paid_sale()
    # The old registration has ticket 1, and the new one ticket 2.
    new = sale.partition.registration(sale.register("std"))
    sale.submit(
        LeaveOccurrence(old, sale.partition.registration(old).person, to=new.id, ticket_numbers=(1,)),
        actor=Actor.SYSTEM,
    )
    handover = sale.partition.registration(old).account.rebooked
    return sale, JoinOccurrence(new.id, new.person, ticket_numbers=(2,), handover=handover, confirm=True)


async def problems_with(sale, documents):
    """Run the audit at time 1,000 ms with the jobs in `documents`, and return its problems."""
    audit = JournalAudit(
        sale.ledger, partitions=1, store=MemoryJournal(), documents=documents, rebookings=no_rebookings()
    )
    return (await audit.run(1_000, lambda done, total: None)).problems


async def test_a_fact_without_its_entry_is_found():
    sale, registration = paid_sale()
    sale.ledger.all[-1].fact.entries = ()
    problems = await audit_problems(sale.ledger)
    report = AuditReport()
    assert problems == [f"the rows of {registration} do not add up to its account"]
    report.add_journal(JournalReport(problems=problems))
    assert not report.passed


@pytest.mark.parametrize(
    "damage",
    [
        lambda rows: rows[1:],
        lambda rows: [*rows, replace(rows[0], index=9)],
        lambda rows: [replace(rows[0], row=replace(rows[0].row, tax_bp=700)), rows[1]],
    ],
)
async def test_missing_added_or_changed_row_is_detected(damage):
    (sale, registration), intact, damaged = paid_sale(), MemoryJournal(), MemoryJournal()
    rows = await all_rows(create_journal(sale.ledger, intact))
    await damaged.append(0, Cursor(), (await intact.cursors())[0], JournalBatch(damage(rows)))
    (problem,) = await audit_problems(sale.ledger, damaged)
    assert problem.startswith(f"the stored rows of {registration} are not those of its facts")


async def test_store_that_lags_or_awaits_a_rebuild_passes():
    """The journal first lacks a payment, and then has rows for deleted facts. The next start repairs both."""
    (sale, registration), store = paid_sale(), MemoryJournal()
    await all_rows(create_journal(sale.ledger, store))
    sale.pay(registration, 500)
    assert await audit_problems(sale.ledger, store) == []
    del sale.ledger.all[-2:]
    assert await audit_problems(sale.ledger, store) == []


async def test_money_in_transit_is_reported_unless_a_job_is_due_soon():
    """A job that is finished (`due_ms=0`), far in the future or for another event does not count."""
    (sale, _), documents = unfinished_rebooking(), MemoryDocuments()
    # This job is due 20 seconds after the audit, which counts as soon.
    job = Document(ORGANIZER, "job", "job_1", b"", created_ms=0, event=sale.event, due_ms=21_000)
    await documents.add(
        [
            replace(job, id="job_2", due_ms=0),
            replace(job, id="job_3", due_ms=10**10),
            replace(job, id="job_4", event="evt_2"),
        ]
    )
    (problem,) = await problems_with(sale, documents)
    assert problem.startswith("10000 EUR (minor units) of pay_")
    await documents.add([job])
    assert await problems_with(sale, documents) == []


async def test_a_rebooking_that_ends_during_the_audit_is_not_stuck():
    """The rebooking job has already finished when the audit looks for it."""
    sale, join = unfinished_rebooking()

    class RebookingFinishesOnLookup(MemoryDocuments):
        async def due(self, *arguments):
            sale.submit(join, actor=Actor.SYSTEM)
            return []

    assert await problems_with(sale, RebookingFinishesOnLookup()) == []
