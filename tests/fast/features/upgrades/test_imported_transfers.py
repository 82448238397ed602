"""Tests that bank statement imports stay compatible with release 0.7.0.

Most tests import a row, rewrite the stored records in the old format, and import again. A "question" is an
unmatched payment that waits for the organizer's decision. The result "known" means already imported, and
"recorded_before" is a question about a possible duplicate.
"""

from __future__ import annotations

import io

import msgspec
import pytest

from tests.support.clock import wall_clock
from tests.support.payments.questions import StatementImporter
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import local_today, running_platform
from veltrix.domain import limits
from veltrix.features.payments.bank.statement_ids import IdAllocator, IdGroup
from veltrix.features.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    read_bank_file,
)
from veltrix.features.payments.bank.unmatched_payments import QuestionIndex, UnmatchedPayment
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Selection
from veltrix.ports.event_query import EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Filter

pytestmark = pytest.mark.extended

ADA = "Ada Example,DE89370400440532013000"
BOB = "Bob Sample,DE02120300000000202051"


@pytest.fixture
async def event_importer():
    """Yield a client that imports statements for one event with 25-euro tickets."""
    async with running_platform() as platform:
        yield StatementImporter(platform, await platform.open_event(**TRANSFER_PAYMENT))


async def downgrade_records_to_0_7(platform):
    """Rewrite the stored records in the format of 0.7.0, which uses the same ids.

    That release kept no record of each imported payment, stored answers without content, and saved a payer's
    bank account per registration instead of per payment.
    """
    for document in await platform.documents.documents(Selection("acme", "bank-payment"), limit=100):
        await platform.documents.remove("acme", document.kind, document.id)
    questions = RecordStore(
        platform.documents, platform.signer, platform.entropy, "payment-question", UnmatchedPayment
    )
    for record in await questions.page("acme", limit=100):
        await questions.change(record, msgspec.structs.replace(record.value, payment_key="", events=[]))
    answers = RecordStore(platform.documents, platform.signer, platform.entropy, "payment-answer", bytes)
    for record in await answers.page("acme", limit=100):
        await answers.change(record, b"")
    stores = platform.service.foundation.stores
    accounts, by_registration = stores.refund_accounts, stores.accounts_by_registration
    for event in [view.event.id async for view in find_events(platform.ledger, EventQuery("acme"))]:
        for registration in await platform.ledger.registrations(Filter(event), after=-1, limit=100):
            payments = registration.account.payments if registration.account else ()
            references = [payment.reference for payment in payments]
            for reference, account in (await accounts.paying("acme", references)).items():
                await by_registration.save("acme", registration, account, now_ms=1, entered=False)
                await platform.documents.remove("acme", "paying-account", reference)


async def test_payment_ids_match_release_0_7(event_importer):
    """A row's command id and question id are derived from its content, and identify a repeated import."""
    event = "evt_" + "a" * 32
    rows = ("Ada,T9TEH-39XJK", "Bob,T9TEH-39XJK", "Zoë Löwe,Hi", ",Thank you")
    file = "Date,Amount,Name,Purpose\n" + "".join(f"2026-05-04,25.00,{row}\n" for row in rows)
    params = msgspec.json.encode(StatementParseParams(rows_max=10, events={event: "EUR"}))
    output = io.BytesIO()
    read_bank_file(io.BytesIO(params + b"\n" + file.encode()), output, "")
    payments = msgspec.json.decode(output.getvalue(), type=ParsedStatement).payments
    ids = IdAllocator(
        event_importer.platform.ledger,
        "acme",
        seen=[],
        questions=QuestionIndex(
            open={}, answers={}, events_without_keys=set(), reopened={}, dismissed_reversals=set()
        ),
    )
    assert [await ids.reserve(IdGroup.for_payment(payment, event, "reg_1")) for payment in payments] == [
        ("cmd_604fcb4b7cfc237c0a4f81c911793c3c", "pay_dba314d0d57a1d4b382a80075b51df93"),
        ("cmd_54fb3e85743c80c7b54dc67bb5e65e38", "pay_48b745e2ba94679abbf137a7d3f7bf89"),
        ("cmd_958afd3bc81e9645594e6d186515fa14", "pay_47c799f0e255f5f811b841bd1c281335"),
        ("cmd_01a77fa7320b332b5459d412e892a523", "pay_2f3962155af0445b68ac6c26be110001"),
    ]


@pytest.mark.parametrize(
    # `before` and `after` list the payers of the rows that are imported before and after the upgrade.
    ("tickets", "before", "after", "results"),
    [
        (1, [ADA], [ADA], ["known"]),
        (2, [ADA, BOB], [BOB, ADA], ["known", "known"]),
        (1, [ADA], [BOB], ["recorded_before"]),
        (2, [ADA], ["Ada Example,"], ["recorded_before"]),
        (2, [ADA], [BOB, ADA], ["recorded_before", "recorded_before"]),
    ],
)
async def test_payment_recorded_by_0_7_is_recognized_or_becomes_a_question(
    event_importer, tickets, before, after, results
):
    """A row is recognized if nothing is due, the account matches, and the file has no additional rows like
    it.
    """
    ada = await order_by_transfer(event_importer.platform, event_importer.event, "Ada", tickets)
    row = f"2031-04-20,25.00,{{}},{ada['payment']['reference']}"
    await event_importer.results(*map(row.format, before))
    await downgrade_records_to_0_7(event_importer.platform)
    for importer in (StatementImporter(event_importer.platform), event_importer):
        assert await importer.results(*map(row.format, after)) == results
    assert await event_importer.paid(ada) == [2500 * len(before)]
    assert len(await event_importer.questions()) == results.count("recorded_before")


async def test_transfer_dated_after_the_0_7_import_becomes_a_question(event_importer):
    """5 April and 4 May give the same id on purpose, because spreadsheets may swap day and month."""
    platform = event_importer.platform
    year = local_today().year
    ada = await order_by_transfer(platform, event_importer.event, "Ada")
    row = f"{year + 1}-{{}},25.00,{ADA},{ada['payment']['reference']}"
    await event_importer.results(row.format("04-05"))
    await downgrade_records_to_0_7(platform)
    wall_clock.advance(500 * limits.DAY_MS)
    assert await event_importer.results(row.format("05-04")) == ["recorded_before"]


async def test_open_questions_of_0_7_are_not_asked_twice(event_importer):
    """Release 0.7.0 created one question per event. They are listed once, and one answer closes all."""
    platform = event_importer.platform
    row = "2031-04-20,25.00,Ada,,ticket"
    ada = await order_by_transfer(platform, event_importer.event, "Ada")
    all_events = StatementImporter(platform)
    other = StatementImporter(platform, await platform.open_event(**TRANSFER_PAYMENT, slug="spring"))
    for importer in (event_importer, other):
        await importer.results(row)
    await downgrade_records_to_0_7(platform)
    assert await all_events.results(row) == ["no_reference"]
    (question,) = await all_events.questions()
    assert (await all_events.answer(question)).is_success
    assert await other.questions() == []
    assert await other.results(row) == ["known"]
    assert await other.paid(ada) == [2500]


@pytest.mark.parametrize(
    ("answered_by_0_7", "action", "for_all_events"),
    [(True, "dismiss", "recorded_before"), (True, "record", "known"), (False, "record", "known")],
)
async def test_answered_questions_of_0_7_stay_answered(
    event_importer, answered_by_0_7, action, for_all_events
):
    """A payment dismissed in 0.7.0 may have been recorded manually, or belong to another event."""
    platform = event_importer.platform
    row = "2031-04-20,25.00,Ada,,ticket"
    await order_by_transfer(platform, event_importer.event, "Ada", tickets=2)
    await event_importer.results(row)
    await downgrade_records_to_0_7(platform)
    await event_importer.answer((await event_importer.questions())[0], action)
    if answered_by_0_7:
        await downgrade_records_to_0_7(platform)
    assert await event_importer.results(row) == ["known"]
    assert await StatementImporter(platform).results(row) == [for_all_events]


@pytest.mark.parametrize("first", ["list", "import", "answer"])
@pytest.mark.parametrize("answered_by_0_7", [True, False])
async def test_payment_recorded_for_one_event_is_known_for_all(event_importer, answered_by_0_7, first):
    """Release 0.7.0 created one question per event.

    The next listing, import or answer closes the leftovers.
    """
    platform = event_importer.platform
    row = "2031-04-20,25.00,Ada,,ticket"
    ada = await order_by_transfer(platform, event_importer.event, "Ada")
    all_events = StatementImporter(platform)
    other, later = [
        StatementImporter(platform, await platform.open_event(**TRANSFER_PAYMENT, slug=slug))
        for slug in ("may", "june")
    ]
    for importer in (event_importer, other):
        await importer.results(row)
    await downgrade_records_to_0_7(platform)
    (leftover,) = await other.questions()
    await event_importer.answer((await event_importer.questions())[0])
    if answered_by_0_7:
        await downgrade_records_to_0_7(platform)
    if first == "list":
        assert await all_events.questions() == []
    elif first == "answer":
        await all_events.answer(leftover, parts=[{"registration": ada["id"], "amount_minor": 2500}])
    assert [await importer.results(row) for importer in (later, all_events, other)] == [["known"]] * 3
    assert await all_events.questions() == []
    assert await all_events.paid(ada) == [2500]


@pytest.mark.parametrize("snapshot", ["bank/dismissed-payment", "bank/reversed-payment"])
async def test_payment_dismissed_or_reversed_in_0_7_stays_open_for_other_events(snapshot):
    """A payment was a question in two events. Ada's event dismissed it, or recorded and reversed it."""
    async with running_platform(snapshot=snapshot) as platform:
        await platform.wait_for_rules_adoption()
        ada = platform.recorded["ada"]
        assert await StatementImporter(platform, ada["event"]).paid(ada) == [0]
        assert len(await StatementImporter(platform, platform.recorded["other_event"]).questions()) == 1
