"""Tests of importing one bank statement for all events, and of recognizing its payments in later files.

Rows have the form `date,amount,name,IBAN,purpose`. The result for a row is "recorded", "known" (already
imported), or the reason why it became a "question": an unmatched payment that waits for the organizer's
decision. For example, "recorded_before" means a possible duplicate.
"""

from __future__ import annotations

import io
import zipfile
from collections import Counter

import pytest

from tests.support.payments.questions import CSV, StatementImporter, statement
from tests.support.payments.refund_files import RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body, running_platform
from tests.support.series.course_transfers import book_course_by_transfer, invoicing_platform, reference_on
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.priced_dates import PRICED, balances
from veltrix.domain import limits
from veltrix.domain.statement import statement_of
from veltrix.features.payments.bank.refund_account_store import RefundAccountStore
from veltrix.ports.errors import Unavailable

ADA = "Ada Example,DE89370400440532013000"
BOB = "Bob Sample,DE02120300000000202051"


@pytest.fixture
async def platform():
    """A platform whose events are in several partitions."""
    async with running_platform(partitions=3) as started:
        yield started


async def create_order(platform, name="Ada", tickets=2):
    """Return an unpaid registration for a new event, at 25 euros a ticket, and its payment reference."""
    event = await platform.open_event(**TRANSFER_PAYMENT, slug=f"event-{name.lower()}")
    registration = await order_by_transfer(platform, event, name, tickets)
    return registration, registration["payment"]["reference"]


async def rebook(platform, registration, event):
    """Rebook to another occurrence and return the new registration."""
    path = f"/v1/registrations/{registration['id']}/other-dates"
    new = (await platform.organizer.post(path, json={"event": event})).json()["registration"]
    return (await platform.organizer.get(f"/v1/registrations/{new}")).json()["registration"]


async def test_import_covers_all_events_reports_every_row_and_is_idempotent(platform):
    (ada, ada_reference), (bob, bob_reference), (cleo, _) = [
        await create_order(platform, name) for name in ("Ada", "Bob", "Cleo")
    ]
    file = statement(
        f"2031-04-20,50.00,{ADA},{ada_reference}",
        f"2031-04-20,50.00,{BOB},{bob_reference}",
        "2031-04-20,50.00,Cleo,,tickets",
        "2031-04-20,7.00,Dora,,a gift",
        "2031-04-20,-900.00,Landlord,,rent",
        f"2031-04-20,about 25,{ADA},{ada_reference}",
    )
    importer = StatementImporter(platform)
    dry_run = await importer.import_statement(file, "?dry_run=true")
    assert await importer.paid(ada, bob) == [0, 0]
    assert await importer.questions() == []
    report = await importer.import_statement(file)
    assert [(row["row"], row["result"], row.get("event", {}).get("id")) for row in report["payments"]] == [
        (2, "recorded", ada["event"]),
        (3, "recorded", bob["event"]),
        (4, "unmatched", cleo["event"]),
        (5, "unmatched", None),
    ]
    assert [(row["row"], row["reason"]) for row in report["ignored"]] == [(6, "outgoing"), (7, "unreadable")]
    counts = [report["summary"][name] for name in ("recorded", "questions", "skipped", "not_incoming")]
    assert (counts, report["summary"]) == ([2, 2, 1, 1], dry_run["summary"])
    again = await importer.import_statement(file)
    assert [row["result"] for row in again["payments"]] == ["known", "known", "unmatched", "unmatched"]
    event_report = await StatementImporter(platform, bob["event"]).import_statement(file)
    assert [row["result"] for row in event_report["payments"]][:2] == ["other_event", "known"]

    questions = {question["payer"]: question for question in await importer.questions()}
    assert len(await importer.questions()) == 2
    assert (await importer.answer(questions["Cleo"])).is_success
    assert (await importer.answer(questions["Dora"], "dismiss")).is_success
    assert await importer.paid(ada, bob, cleo) == [5000] * 3
    assert await importer.questions() == [], "the per-event questions must be closed too"
    for event in ("", cleo["event"]):
        payments = (await StatementImporter(platform, event).import_statement(file))["payments"]
        assert [row["result"] for row in payments][2:] == ["known", "dismissed"]


async def test_equal_transfers_from_two_payers_are_both_recorded(platform):
    ada, reference = await create_order(platform)
    importer = StatementImporter(platform, ada["event"])
    rows = [f"2031-04-20,25.00,{payer},{reference}" for payer in (ADA, BOB)]
    assert [await importer.results(row) for row in rows] == [["recorded"], ["recorded"]]
    assert await importer.results(*reversed(rows)) == ["known", "known"]
    assert await importer.paid(ada) == [5000]


async def test_equal_rows_of_one_file_are_separate_transfers(platform):
    ada, reference = await create_order(platform)
    importer = StatementImporter(platform)
    row = f"2031-04-20,25.00,{ADA},{reference}"
    assert await importer.results(row) == ["recorded"]
    assert await importer.results(row, row) == ["known", "recorded"]
    assert await importer.results(row, row) == ["known", "known"]
    assert await importer.paid(ada) == [5000]


@pytest.mark.parametrize(
    ("similar", "action", "paid_minor"),
    [
        (f"2031-05-04,25.00,{ADA},{{}}", "record", 5000),
        (f"2031-04-05,25.00,{ADA},{{}} second half", "record", 5000),
        ("2031-04-05,25.00,EXAMPLE A.,,SVWZ+{}", "dismiss", 2500),
        (f",25.00,{ADA},{{}}", "dismiss", 2500),
        (f"2031-04-05,25.00,{ADA},text was cut off", "dismiss", 2500),
    ],
)
async def test_possible_duplicate_becomes_one_question(platform, similar, action, paid_minor):
    """The cases are swapped day and month, another text, another format, no day, and no reference."""
    ada, reference = await create_order(platform)
    importer = StatementImporter(platform)
    first = f"2031-04-05,25.00,{ADA},{reference}"
    second = similar.format(reference)
    assert await importer.results(first) == ["recorded"]
    for _ in range(2):
        assert await importer.results(second) == ["recorded_before"]
    (question,) = await importer.questions()
    assert (await importer.answer(question, action)).is_success
    assert await importer.results(first, second) == ["known", "known"]
    assert await importer.paid(ada) == [paid_minor]


async def test_an_instalment_of_another_day_is_recorded(platform):
    _, reference = await create_order(platform)
    for day in ("2031-04-05", "2031-05-05"):
        assert await StatementImporter(platform).results(f"{day},25.00,{ADA},{reference}") == ["recorded"]


async def test_the_files_of_an_archive_may_overlap(platform):
    """An identical row counts once, and a similar row becomes a question."""
    ada, reference = await create_order(platform)
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        for number, payer in enumerate((ADA, ADA, "A. Example,")):
            files.writestr(f"{number}.csv", statement(f"2031-04-20,25.00,{payer},{reference}"))
    report = await StatementImporter(platform).import_statement(archive.getvalue())
    assert [row["result"] for row in report["payments"]] == ["recorded", "question"]
    assert [row["reason"] for row in report["ignored"]] == ["repeated"]
    assert await StatementImporter(platform).paid(ada) == [2500]


async def test_a_waiting_payment_is_not_recorded_by_a_later_file(platform):
    """Otherwise, answering the question would record the payment a second time."""
    ada, reference = await create_order(platform)
    importer = StatementImporter(platform)
    path = f"/v1/registrations/{ada['id']}/payments"
    await platform.organizer.post(path, json={"amount_minor": 2500})
    assert await importer.results(row := f"2031-04-20,25.00,{ADA},{reference}") == ["recorded_before"]
    await platform.organizer.post(path, json={"amount_minor": -2500, "mistaken": True})
    assert await importer.results(row) == ["recorded_before"]
    assert await importer.paid(ada) == [0]


async def test_a_refused_payment_is_never_called_known(platform):
    """The payment is refused because the registration has reached `PAYMENTS_MAX`."""
    ada, reference = await create_order(platform)
    for number in range(limits.PAYMENTS_MAX):
        body = {"amount_minor": 1, "reference": str(number)}
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json=body)
    for _ in range(2):
        assert await StatementImporter(platform).results(f"2031-04-20,20.00,{ADA},{reference}") == ["refused"]


async def test_an_interrupted_import_is_completed_by_the_same_file(platform, monkeypatch):
    """The first import stores the rows as seen, but fails before recording them."""
    ada, reference = await create_order(platform)
    rows = (f"2031-04-20,25.00,{ADA},{reference}", "2031-04-20,7.00,Dora,,a gift")

    async def unavailable(*_):
        raise Unavailable("the log is away")

    with monkeypatch.context() as patch:
        patch.setattr(platform.log, "append", unavailable)
        failed = await platform.organizer.post("/v1/bank-statements", content=statement(*rows), headers=CSV)
    assert failed.status_code == 503
    assert await StatementImporter(platform).results(*rows) == ["recorded", "no_reference"]
    assert await StatementImporter(platform).paid(ada) == [2500]
    assert len(await StatementImporter(platform).questions()) == 1


async def test_reimport_stores_the_account_that_an_interrupted_import_missed(platform, monkeypatch):
    ada, reference = await create_order(platform)
    row = f"2031-04-20,50.00,{ADA},{reference}"

    async def unavailable(*_):
        raise Unavailable("the process ends")

    with monkeypatch.context() as patch:
        patch.setattr(RefundAccountStore, "save_paying", unavailable)
        failed = await platform.organizer.post("/v1/bank-statements", content=statement(row), headers=CSV)
    assert failed.status_code == 503
    assert await StatementImporter(platform).results(row) == ["known"]
    refund_client = RefundFileClient(platform, ada["event"])
    await refund_client.refund(ada)
    assert await refund_client.transfers(await refund_client.create_file()) == [(ADA.split(",")[1], "50.00")]


async def assert_import_stores_no_account(platform, registration, row):
    assert await StatementImporter(platform).results(row) == ["known"]
    stored = await platform.ledger.registration(registration["id"])
    (payment,) = statement_of((await platform.ledger.event(stored.event)).event, stored).arrivals
    accounts = platform.service.foundation.stores.refund_accounts
    assert await accounts.transfers("acme", [payment.reference]) == {}


@pytest.mark.parametrize("was_stored", [True, False])
async def test_a_repeated_import_does_not_store_an_erased_account(monkeypatch, was_stored):
    """The payer has transferred the ticket, so the registration still has a key: that of the new holder."""

    async def skip(*_):
        pass

    async with running_platform() as platform:
        ada, reference = await create_order(platform)
        row = f"2031-04-20,50.00,{ADA},{reference}"
        with monkeypatch.context() as patch:
            if not was_stored:
                patch.setattr(RefundAccountStore, "save_paying", skip)
            assert await StatementImporter(platform).results(row) == ["recorded"]
        body = {"contact": order_body("Bo")["contact"]}
        assert (
            await platform.organizer.post(f"/v1/registrations/{ada['id']}/transfer", json=body)
        ).is_success
        erasures = f"/v1/events/{ada['event']}/erasures"
        assert (await platform.organizer.post(erasures, json={"email": "ada@example.org"})).is_success
        await assert_import_stores_no_account(platform, ada, row)


@pytest.mark.parametrize("snapshot", ["bank/erased-payer", "bank/erased-payer-without-account"])
async def test_a_repeated_import_does_not_store_an_account_that_was_erased_under_rules_10(snapshot):
    """Ada paid by the imported `row`, transferred the registration to Bo, and was erased."""
    async with running_platform(snapshot=snapshot) as platform:
        await platform.wait_for_rules_adoption()
        await assert_import_stores_no_account(platform, platform.recorded["ada"], platform.recorded["row"])


@pytest.mark.parametrize("sent_to", [None, 0, 2])
async def test_old_reference_matches_after_two_rebookings(platform, sent_to):
    """`sent_to` is the index of the event for which the statement is imported, or None for all events."""
    _, events = await create_rebookable_series(platform, **PRICED)
    first = await order_by_transfer(platform, events[0], "Ada", tickets=2)
    rows = [f"2031-04-{day},25.00,{ADA},{first['payment']['reference']}" for day in (20, 21)]
    importer = StatementImporter(platform, "" if sent_to is None else events[sent_to])
    assert await StatementImporter(platform).results(rows[0]) == ["recorded"]
    second = await rebook(platform, first, events[1])
    third = await rebook(platform, second, events[2])
    assert await importer.results(*rows) == ["known", "recorded"]
    assert await StatementImporter(platform).results(*rows) == ["known", "known"]
    assert await importer.paid(first, second, third) == [0, 0, 5000]


async def test_a_question_follows_a_rebooking(platform):
    _, events = await create_rebookable_series(platform, **PRICED)
    first = await order_by_transfer(platform, events[0], "Ada")
    importer = StatementImporter(platform, events[0])
    assert await importer.results(f"2031-04-20,24.00,{ADA},{first['payment']['reference']}") == ["too_little"]
    second = await rebook(platform, first, events[1])
    (question,) = await importer.questions()
    assert [(part["registration"], part["due_minor"]) for part in question["suggestion"]] == [
        (second["id"], 2500)
    ]
    assert (await importer.answer(question)).is_success
    assert await importer.paid(first, second) == [0, 2400]


@pytest.mark.parametrize("first_part_alone", [False, True])
async def test_one_transfer_for_two_events_is_one_question(platform, first_part_alone):
    """If one event has recorded its part, the question is about the rest."""
    (ada, ada_reference), (bob, bob_reference) = (
        await create_order(platform, "Ada", 1),
        await create_order(platform, "Bob"),
    )
    row = f"2031-04-20,75.00,{ADA},{ada_reference} {bob_reference}"
    for importer in [StatementImporter(platform, ada["event"])] * first_part_alone + [
        StatementImporter(platform)
    ]:
        assert await importer.results(row) == ["several_references"]
        (question,) = await importer.questions()
        assert (await importer.answer(question)).is_success
    assert await StatementImporter(platform).paid(ada, bob) == [2500, 5000]
    for event in ("", ada["event"], bob["event"]):
        assert await StatementImporter(platform, event).results(row) == ["known"]


async def test_payment_dismissed_for_one_event_can_be_assigned_to_another(platform):
    (ada, _), (bob, _) = await create_order(platform, "Ada"), await create_order(platform, "Bob")
    one_event = StatementImporter(platform, ada["event"])
    all_events = StatementImporter(platform)
    row = "2031-04-20,50.00,Bob,,tickets"
    await one_event.results(row)
    await one_event.answer((await one_event.questions())[0], "dismiss")
    assert await one_event.results(row) == ["dismissed"]
    assert await all_events.results(row) == ["no_reference"]
    await all_events.answer((await all_events.questions())[0])
    assert await all_events.paid(ada, bob) == [0, 5000]


async def test_a_payment_is_recorded_only_in_its_currency_and_for_its_organizer(platform):
    """If a file has no currency column, each row takes the currency of its reference's event."""
    ticket_types = [{"key": "std", "title": "Seat", "price": {"amount_minor": 2500, "currency": "CHF"}}]
    swiss = await order_by_transfer(
        platform, await platform.open_event(**TRANSFER_PAYMENT, categories=ticket_types), "Urs"
    )
    ada, ada_reference = await create_order(platform)
    importer = StatementImporter(platform)
    file = (
        f"Date,Amount,Purpose\n2031-04-20,10.00,{swiss['payment']['reference']}\n"
        f"2031-04-20,10.00,{ada_reference}\n"
    )
    rows = (await importer.import_statement(file))["payments"]
    assert [(row["result"], row["currency"]) for row in rows] == [("recorded", "CHF"), ("recorded", "EUR")]
    await importer.results("2031-04-20,7.00,Dora,,a gift")
    (question,) = await importer.questions()
    refused = await importer.answer(question, parts=[{"registration": swiss["id"], "amount_minor": 700}])
    assert refused.json()["errors"][0]["field"] == "/parts/0/registration"

    platform.organizer = platform.client(await platform.new_key("write", organizer="other"))
    assert (await importer.answer(question, "dismiss")).status_code == 404
    assert await importer.results(f"2031-04-20,40.00,{ADA},{ada_reference}") == ["no_reference"]
    (question,) = await importer.questions()
    refused = await importer.answer(question, parts=[{"registration": ada["id"], "amount_minor": 4000}])
    assert refused.json()["errors"][0]["field"] == "/parts/0/registration"


async def test_a_course_is_one_debtor_and_takes_its_instalments_in_order():
    """The course counts once although each of its occurrences is a separate event."""
    async with invoicing_platform() as platform:
        order_path, ids, _ = await book_course_by_transfer(platform)
        importer = StatementImporter(platform)
        reference = reference_on((await platform.public.get(order_path)).text)
        await importer.results("2031-04-19,150.00,,,pottery")
        (question,) = await importer.questions()
        assert [(part["registration"], part["amount_minor"]) for part in question["suggestion"]] == [
            (ids[0], 15000)
        ]
        await importer.results(*(f"2031-04-20,{euros}.00,{ADA},{reference}" for euros in (60, 90)))
        assert await balances(platform, ids) == [2500] * 6


async def test_questions_beyond_the_limit_are_created_by_a_later_import(platform, monkeypatch):
    monkeypatch.setattr(limits, "PAYMENT_QUESTIONS_MAX", 1)
    await create_order(platform)
    importer = StatementImporter(platform)
    file = statement("2031-04-20,7.00,Dora,,gift", "2031-04-20,8.00,Emil,,gift")
    assert ["question" in row for row in (await importer.import_statement(file))["payments"]] == [True, False]
    await importer.answer((await importer.questions())[0], "dismiss")
    await importer.import_statement(file)
    assert [question["payer"] for question in await importer.questions()] == ["Emil"]


async def test_reads_grow_with_events_plus_rows(platform, monkeypatch):
    """The registrations of an event are listed a few times for the whole file, not for each row."""
    orders = [await create_order(platform, f"Guest{number}") for number in range(6)]
    reads = Counter()

    def count_calls(store, name):
        method = getattr(store, name)

        async def call(*args, **options):
            reads[name] += 1
            return await method(*args, **options)

        monkeypatch.setattr(store, name, call)

    count_calls(platform.ledger, "registrations")
    count_calls(platform.ledger, "decision")
    for reaction in platform.service.reactions:  # they read documents too
        await reaction.catch_up()
    count_calls(platform.documents, "documents")
    rows = [
        f"2031-04-20,{euros}.00,,,{text}" for _, text in [*orders, (None, "gift")] for euros in range(1, 9)
    ]
    await StatementImporter(platform).import_statement(statement(*rows), "?dry_run=true")
    assert 0 < reads["registrations"] <= 4 * len(orders)
    assert 0 < reads["decision"] <= 2 * len(rows) + 1
    assert 0 < reads["documents"] <= 5


async def test_an_erasure_deletes_a_statement_that_was_uploaded_for_all_events(platform):
    """The uploaded file may contain the person's name."""
    ada, reference = await create_order(platform)
    file = f"A1,B1,C1,D1\n2031-04-20,25.00,99.00,{reference}\n"
    upload = await platform.organizer.post("/v1/bank-statements/uploads", content=file, headers=CSV)
    path = upload.headers["location"]
    columns = {"A": "day", "B": "amount", "D": "text"}
    report = await platform.organizer.post(f"{path}/record", json={"columns": columns})
    assert report.json()["summary"]["recorded_minor"] == 2500
    await platform.organizer.post(f"/v1/events/{ada['event']}/erasures", json={"email": "ada@example.org"})
    assert (await platform.organizer.get(path)).status_code == 404
