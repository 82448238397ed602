"""Tests of bank payments that cannot be matched automatically and become "questions" for the organizer.

`EventPaymentsClient` imports statement rows of the form `purpose;amount`, and reports a balance as (status,
cents paid, cents due). An unpaid order is "held". The provider `practice` is test mode, without real money.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.invoices.business import SELLER
from tests.support.payments.questions import CSV, EventPaymentsClient, statement
from tests.support.payments.shop import buy_in_test_mode, create_held_order, start_online_payment
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform
from veltrix.foundation.web.authentication import new_api_key
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.access import Scope

pytestmark = pytest.mark.extended


@pytest.fixture
async def payments_client():
    """Yield a client for an open event with 25-euro tickets paid by bank transfer."""
    async with running_platform() as platform:
        yield EventPaymentsClient(
            platform, await platform.open_event(**TRANSFER_PAYMENT, pools=[{"key": "main", "capacity": 50}])
        )


async def test_manually_recorded_payment_is_not_recorded_again(payments_client: EventPaymentsClient):
    """The row could also be a second payment, so the organizer must decide."""
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada")
    path = f"/v1/registrations/{ada['id']}/payments"
    await payments_client.platform.organizer.post(
        path, json={"amount_minor": 2500, "reference": "seen at the bank"}
    )
    report = await payments_client.import_statement(f"{ada['payment']['reference']};25,00")
    assert [(row["result"], row["reason"]) for row in report["payments"]] == [("question", "recorded_before")]
    assert await payments_client.balance(ada) == ("confirmed", 2500, 0)
    (question,) = await payments_client.questions()
    assert (await payments_client.answer(question, "dismiss")).status_code == 200
    assert await payments_client.questions() == []
    again = await payments_client.import_statement(f"{ada['payment']['reference']};25,00")
    assert [row["result"] for row in again["payments"]] == ["known"]
    assert await payments_client.balance(ada) == ("confirmed", 2500, 0)


async def test_dry_run_changes_nothing_and_has_the_same_summary(payments_client: EventPaymentsClient):
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada")
    rows = (f"{ada['payment']['reference']};25,00", "Spende;10,00", f"{ada['payment']['reference']};25,00")
    dry_run = await payments_client.import_statement(*rows, query="&dry_run=true")
    assert [row["result"] for row in dry_run["payments"]] == ["would_record", "unmatched", "question"]
    assert dry_run["dry_run"] is True
    assert await payments_client.questions() == []
    assert await payments_client.balance(ada) == ("held", 0, 2500)
    real = await payments_client.import_statement(*rows)
    assert [row["result"] for row in real["payments"]] == ["recorded", "unmatched", "question"]
    assert (
        real["summary"]
        == dry_run["summary"]
        == {
            "recorded": 1,
            "known": 0,
            "questions": 2,
            "skipped": 0,
            "other_events": 0,
            "not_incoming": 0,
            "recorded_minor": 2500,
            "questions_minor": 3500,
            "currency": "EUR",
        }
    )
    assert len(await payments_client.questions()) == 2


async def test_underpayment_is_accepted_or_leaves_the_rest_due(payments_client: EventPaymentsClient):
    ada, bo = [
        await order_by_transfer(payments_client.platform, payments_client.event, name)
        for name in ("Ada", "Bo")
    ]
    report = await payments_client.import_statement(
        *(f"{registration['payment']['reference']};24,00" for registration in (ada, bo))
    )
    assert {row["reason"] for row in report["payments"]} == {"too_little"}
    assert await payments_client.balance(ada) == ("held", 0, 2500)
    questions = {
        question["suggestion"][0]["registration"]: question for question in await payments_client.questions()
    }
    assert questions[ada["id"]]["suggestion"][0]["name"] == "Ada"
    await payments_client.answer(questions[ada["id"]], accept_less=True)
    await payments_client.answer(questions[bo["id"]])
    assert await payments_client.balance(ada) == ("confirmed", 2400, 0)
    assert await payments_client.balance(bo) == ("held", 2400, 100)


async def test_transfer_for_two_registrations_is_split(payments_client: EventPaymentsClient):
    ada, bo = [
        await order_by_transfer(payments_client.platform, payments_client.event, name)
        for name in ("Ada", "Bo")
    ]
    both = " und ".join(registration["payment"]["reference"] for registration in (ada, bo))
    await payments_client.import_statement(f"{both};50,00")
    (question,) = await payments_client.questions()
    assert (question["reason"], question["suggested_by"]) == ("several_references", "reference")
    parts = [{"registration": registration["id"], "amount_minor": 2500} for registration in (ada, bo)]
    refused = await payments_client.answer(question, parts=parts[:1])
    assert refused.json()["errors"][0]["field"] == "/parts"
    assert (await payments_client.answer(question)).json()["parts"] == parts
    for registration in (ada, bo):
        assert await payments_client.balance(registration) == ("confirmed", 2500, 0)
    assert (await payments_client.answer(question)).json()["parts"] == [], "it was answered before"
    cleo, dora = [
        await order_by_transfer(payments_client.platform, payments_client.event, name)
        for name in ("Cleo", "Dora")
    ]
    emil = await order_by_transfer(payments_client.platform, payments_client.event, "Emil")
    await payments_client.import_statement(
        "conference 2 persons;50,00", f"{emil['payment']['reference']};25,00"
    )
    (question,) = await payments_client.questions()
    assert (question["reason"], question["suggested_by"]) == ("no_reference", "amount")
    assert {part["registration"] for part in question["suggestion"]} == {cleo["id"], dora["id"]}


async def test_registration_is_suggested_by_transliterated_name(payments_client: EventPaymentsClient):
    for name in ("Ada Löwe", "Bo Berg", "Günther Jäger"):
        registration = await payments_client.create_held_order(name)
    await payments_client.import_statement("JAEGER, GUENTHER Ticket;25,00")
    (question,) = await payments_client.questions()
    assert question["suggested_by"] == "name"
    assert question["suggestion"][0]["registration"] == registration["id"]


@pytest.mark.parametrize("text", ["Rechnung HC27-0002 vom 4.1.", "re hc27 0002", "HC270002"])
async def test_registration_is_suggested_by_invoice_number(payments_client: EventPaymentsClient, text: str):
    """Companies often quote the invoice number, and their name differs from the attendee's."""
    organizer = payments_client.platform.organizer
    await organizer.put("/v1/invoice-details", json=SELLER)
    await organizer.put(f"/v1/events/{payments_client.event}/invoice-prefix", json={"prefix": "HC27-"})
    registrations = [
        await payments_client.create_held_order(name) for name in ("Ada Löwe", "Bo Berg", "Günther Jäger")
    ]
    for registration in registrations:
        await organizer.post(f"/v1/registrations/{registration['id']}/invoices", json={})
    await payments_client.import_statement(f"{text};25,00")
    (question,) = await payments_client.questions()
    assert [part["registration"] for part in question["suggestion"]] == [registrations[1]["id"]]


async def test_erasure_removes_payer_and_text_from_a_question(payments_client: EventPaymentsClient):
    """The amount stays, because the organizer still has that money.

    The test client derives the address 8@example.org from the length of the name.
    """
    await payments_client.create_held_order("Ada Löwe")
    await payments_client.import_statement("Ada Löwe;20,00")
    (question,) = await payments_client.questions()
    assert "Löwe" in question["text"]
    erasures = f"/v1/events/{payments_client.event}/erasures"
    await payments_client.platform.organizer.post(erasures, json={"email": "8@example.org"})
    (question,) = await payments_client.questions()
    assert (question["text"], question["payer"], question["amount_minor"]) == (None, None, 2000)
    assert question["suggestion"][0]["name"] is None


async def test_payment_that_covers_a_transferred_ticket_is_not_an_overpayment(
    payments_client: EventPaymentsClient,
):
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada", tickets=2)
    path = f"/v1/registrations/{ada['id']}/transfer"
    gift = {"seat": ada["seats"][1]["number"], "contact": {"name": "Cleo", "email": "cleo@example.org"}}
    response = await payments_client.platform.organizer.post(path, json=gift)
    assert response.status_code == 200, response.text
    report = await payments_client.import_statement(f"{ada['payment']['reference']};50,00")
    assert [row["result"] for row in report["payments"]] == ["recorded"]
    listed = (
        await payments_client.platform.organizer.get(f"/v1/events/{payments_client.event}/registrations")
    ).json()["items"]
    assert [(row["status"], row["payment"]["paid_minor"]) for row in listed] == [("confirmed", 2500)] * 2


async def test_transfer_for_another_event_creates_no_question(payments_client: EventPaymentsClient):
    """Both events use one bank account, so each statement contains the other event's payments."""
    other = EventPaymentsClient(
        payments_client.platform, await payments_client.platform.open_event(**TRANSFER_PAYMENT, slug="spring")
    )
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada")
    bo = await order_by_transfer(payments_client.platform, other.event, "Bo")
    report = await payments_client.import_statement(f"Ticket {bo['payment']['reference']};25,00")
    assert [row["result"] for row in report["payments"]] == ["other_event"]
    assert (report["summary"]["other_events"], report["payments"][0]["other_event"]["id"]) == (1, other.event)
    assert await payments_client.questions() == []
    assert await payments_client.balance(ada) == ("held", 0, 2500)
    report = await other.import_statement(f"Ticket {bo['payment']['reference']};25,00")
    assert [row["result"] for row in report["payments"]] == ["recorded"]


async def test_one_transfer_for_two_events_is_recorded_in_parts(payments_client: EventPaymentsClient):
    other = EventPaymentsClient(
        payments_client.platform, await payments_client.platform.open_event(**TRANSFER_PAYMENT, slug="spring")
    )
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada")
    bo = await order_by_transfer(payments_client.platform, other.event, "Bo", tickets=2)
    for event_client, registration, owed_minor in ((payments_client, ada, 2500), (other, bo, 5000)):
        await event_client.import_statement(
            f"{ada['payment']['reference']} {bo['payment']['reference']};75,00"
        )
        (question,) = await event_client.questions()
        assert (question["reason"], question["amount_minor"]) == ("several_references", 7500)
        assert [part["amount_minor"] for part in question["suggestion"]] == [owed_minor]
        assert (await event_client.answer(question)).status_code == 200
        assert await event_client.balance(registration) == ("confirmed", owed_minor, 0)


async def test_foreign_currency_is_listed_but_excluded_from_totals(payments_client: EventPaymentsClient):
    text = "Date,Purpose,Amount,Currency\n2031-01-04,Gift,12.50,CHF\n2031-01-04,Gift,1.00,EUR\n"
    path = f"/v1/bank-statements?event={payments_client.event}"
    report = (await payments_client.platform.organizer.post(path, content=text.encode(), headers=CSV)).json()
    assert [(row["amount_minor"], row["currency"]) for row in report["payments"]] == [
        (1250, "CHF"),
        (100, "EUR"),
    ]
    assert (report["summary"]["questions"], report["summary"]["questions_minor"]) == (2, 100)


async def test_only_an_event_that_the_key_may_access_can_be_named(payments_client: EventPaymentsClient):
    platform, event = payments_client.platform, payments_client.event
    await payments_client.import_statement("Gift;25,00")
    (question,) = await payments_client.questions()
    file = {"content": statement("2031-01-04,25.00,Ada,,Gift"), "headers": CSV}
    upload = await platform.organizer.post(f"/v1/bank-statements/uploads?event={event}", **file)
    assert (await platform.organizer.get(upload.headers["location"])).json() == upload.json()
    upload_path = f"/v1/bank-statements/uploads/{upload.json()['id']}"
    key, secret = new_api_key("acme", [Scope.WRITE], platform.entropy, platform.clock)
    platform.add_member_key(key, [await platform.open_event()])
    restricted = platform.client(secret)
    stranger = platform.client(await platform.new_key("write", organizer="other"))
    for client, named in ((restricted, event), (stranger, event), (platform.organizer, "")):
        for method, path, body in (
            ("POST", "/v1/bank-statements", file),
            ("POST", "/v1/bank-statements/uploads", file),
            ("GET", upload_path, {}),
            ("POST", f"{upload_path}/record", {"json": {"columns": {"B": "amount"}}}),
            ("GET", "/v1/payment-questions", {}),
            *(
                ("POST", f"/v1/payment-questions/{question['id']}/{action}", {"json": {}})
                for action in ("record", "dismiss", "reopen")
            ),
        ):
            response = await client.request(method, path, params={"event": named}, **body)
            assert response.json()["type"].endswith("unknown_event"), path


async def test_the_audit_log_lists_an_import_under_its_event(payments_client: EventPaymentsClient):
    platform = payments_client.platform
    await payments_client.import_statement("Gift;25,00")
    await asyncio.sleep(5)  # entries are stored in batches
    query = {"event": payments_client.event, "operation": "importBankStatement"}
    assert len((await platform.organizer.get("/v1/audit-log", params=query)).json()["items"]) == 1


async def test_suggestion_is_withdrawn_once_the_registration_is_paid(payments_client: EventPaymentsClient):
    ada = await order_by_transfer(payments_client.platform, payments_client.event, "Ada")
    await payments_client.import_statement("Gift;25,00")
    (question,) = await payments_client.questions()
    assert question["suggested_by"] == "amount"
    await payments_client.import_statement(f"{ada['payment']['reference']};25,00")
    (question,) = await payments_client.questions()
    assert (question["suggested_by"], question["suggestion"]) == ("", [])
    refused = await payments_client.answer(question)
    assert (refused.status_code, refused.json()["errors"][0]["field"]) == (422, "/parts")
    assert await payments_client.balance(ada) == ("confirmed", 2500, 0)


@pytest.mark.parametrize("provider", ["stripe", "practice"])
async def test_transfer_after_an_online_payment_is_a_question_and_can_be_recorded(provider):
    async with running_platform(payment_providers={"stripe": (stripe := SimulatedProvider())}) as platform:
        await platform.wait_for_rules_adoption()
        account = {"provider": provider} | ({"secret": "rk_live_1"} if provider == "stripe" else {})
        await platform.organizer.put("/v1/payment-account", json=account)
        payments = EventPaymentsClient(
            platform, await platform.open_event(payment=TRANSFER_PAYMENT["payment"] | {"online": {}})
        )
        registration, link = await create_held_order(platform, payments.event)
        payment = (await start_online_payment(platform, link))["id"]
        if provider == "stripe":
            stripe.pay(payment)
        else:
            await platform.public.post(f"/practice-payments/{payment}", data={"do": "pay"})
        await platform.public.get(f"/r/{link}/paid")
        view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        assert view["status"] == "confirmed"
        await payments.import_statement(f"{view['payment']['reference']};25,00")
        (question,) = await payments.questions()
        assert question["reason"] == "too_much"
        part = {"registration": registration, "amount_minor": 2500}
        recorded = await payments.answer(question, parts=[part])
        assert recorded.status_code == 200, recorded.text
        extra = 2500 if provider == "stripe" else 0
        assert await payments.balance(view) == ("confirmed", 2500 + extra, -extra)


async def test_real_payment_for_test_mode_tickets_is_refused_until_cancellation():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        payments = EventPaymentsClient(
            platform, await platform.open_event(payment=TRANSFER_PAYMENT["payment"] | {"online": {}})
        )
        registration, *_ = await buy_in_test_mode(platform, payments.event)
        path = f"/v1/registrations/{registration}"
        reference = (await platform.organizer.get(path)).json()["registration"]["payment"]["reference"]
        await payments.import_statement(f"{reference};0,01")
        (question,) = await payments.questions()
        refused = await payments.answer(question)
        assert refused.status_code == 422
        assert "test tickets" in refused.text
        assert (await platform.organizer.get(path)).json()["registration"]["practice"] is True
        assert (await platform.organizer.post(f"{path}/cancel")).is_success
        recorded = await payments.answer(question, parts=[{"registration": registration, "amount_minor": 1}])
        assert recorded.status_code == 200, recorded.text
