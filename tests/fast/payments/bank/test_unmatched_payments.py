"""Payments in a bank's file that only the organizer can decide."""

from __future__ import annotations

import pytest

from tests.support.house import a_house
from tests.support.invoices.business import SELLER
from tests.support.payments.questions import CSV, Desk
from tests.support.payments.shop import begun, bought, practised
from tests.support.payments.transfers import TERMS, paid_by_transfer
from veltrix.lab.simulator.payment_provider import SimulatedProvider


@pytest.fixture
async def desk():
    """An open event for 25 euros by bank transfer."""
    async with a_house() as house:
        yield Desk(house, await house.open_event(**TERMS, pools=[{"key": "main", "capacity": 50}]))


async def test_what_was_recorded_by_hand_is_not_recorded_again(desk: Desk):
    """Nobody can tell it from a second payment, so nothing is recorded or mailed."""
    ada = await paid_by_transfer(desk.house, desk.event, "Ada")
    path = f"/v1/registrations/{ada['id']}/payments"
    await desk.house.organizer.post(path, json={"amount_minor": 2500, "reference": "seen at the bank"})
    report = await desk.send(f"{ada['payment']['reference']};25,00")
    assert [(each["result"], each["reason"]) for each in report["payments"]] == [
        ("question", "recorded_before")
    ]
    assert await desk.balance(ada) == ("confirmed", 2500, 0)
    (question,) = await desk.questions()
    assert (await desk.answer(question, "dismiss")).status_code == 200
    assert await desk.questions() == []
    again = await desk.send(f"{ada['payment']['reference']};25,00")
    assert [each["result"] for each in again["payments"]] == ["known"]
    assert await desk.balance(ada) == ("confirmed", 2500, 0)


async def test_a_trial_run_changes_nothing_and_says_so(desk: Desk):
    """Both runs end with the same summary."""
    ada = await paid_by_transfer(desk.house, desk.event, "Ada")
    rows = (f"{ada['payment']['reference']};25,00", "Spende;10,00", f"{ada['payment']['reference']};25,00")
    trial = await desk.send(*rows, query="?dry_run=true")
    assert [each["result"] for each in trial["payments"]] == ["would_record", "unmatched", "question"]
    assert trial["dry_run"] is True
    assert await desk.questions() == []
    assert await desk.balance(ada) == ("held", 0, 2500)
    real = await desk.send(*rows)
    assert [each["result"] for each in real["payments"]] == ["recorded", "unmatched", "question"]
    assert (
        real["summary"]
        == trial["summary"]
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
    assert len(await desk.questions()) == 2


async def test_a_short_payment_is_let_pass_or_the_rest_is_asked_for(desk: Desk):
    """Either way it is recorded. One is confirmed; the other one still owes a euro."""
    ada, bo = [await paid_by_transfer(desk.house, desk.event, name) for name in ("Ada", "Bo")]
    report = await desk.send(*(f"{each['payment']['reference']};24,00" for each in (ada, bo)))
    assert {each["reason"] for each in report["payments"]} == {"too_little"}
    assert await desk.balance(ada) == ("held", 0, 2500)
    questions = {each["suggestion"][0]["registration"]: each for each in await desk.questions()}
    assert questions[ada["id"]]["suggestion"][0]["name"] == "Ada"
    await desk.answer(questions[ada["id"]], accept_less=True)
    await desk.answer(questions[bo["id"]])
    assert await desk.balance(ada) == ("confirmed", 2400, 0)
    assert await desk.balance(bo) == ("held", 2400, 100)


async def test_one_transfer_for_two_is_split(desk: Desk):
    """With both references, or with none if only two people owe that together."""
    ada, bo = [await paid_by_transfer(desk.house, desk.event, name) for name in ("Ada", "Bo")]
    both = " und ".join(each["payment"]["reference"] for each in (ada, bo))
    await desk.send(f"{both};50,00")
    (question,) = await desk.questions()
    assert (question["reason"], question["suggested_by"]) == ("several_references", "reference")
    parts = [{"registration": each["id"], "amount_minor": 2500} for each in (ada, bo)]
    refused = await desk.answer(question, parts=parts[:1])
    assert refused.json()["errors"][0]["field"] == "/parts"
    assert (await desk.answer(question)).json()["parts"] == parts
    for each in (ada, bo):
        assert await desk.balance(each) == ("confirmed", 2500, 0)
    assert (await desk.answer(question)).json()["parts"] == [], "it was answered before"
    cleo, dora = [await paid_by_transfer(desk.house, desk.event, name) for name in ("Cleo", "Dora")]
    emil = await paid_by_transfer(desk.house, desk.event, "Emil")
    await desk.send("conference 2 persons;50,00", f"{emil['payment']['reference']};25,00")
    (question,) = await desk.questions()
    assert (question["reason"], question["suggested_by"]) == ("no_reference", "amount")
    assert {each["registration"] for each in question["suggestion"]} == {cleo["id"], dora["id"]}


async def test_somebody_is_found_by_name(desk: Desk):
    """Among many who owe the same, however the bank writes the name."""
    for name in ("Ada Löwe", "Bo Berg", "Günther Jäger"):
        made = await desk.registered(name)
    await desk.send("JAEGER, GUENTHER Ticket;25,00")
    (question,) = await desk.questions()
    assert (question["suggested_by"], question["suggestion"][0]["registration"]) == ("name", made["id"])


@pytest.mark.parametrize("text", ["Rechnung HC27-0002 vom 4.1.", "re hc27 0002", "HC270002"])
async def test_somebody_is_found_by_the_number_of_their_invoice(desk: Desk, text: str):
    """Companies write that instead of the reference, and their name is not the attendee's."""
    organizer = desk.house.organizer
    await organizer.put("/v1/invoice-details", json=SELLER)
    await organizer.put(f"/v1/events/{desk.event}/invoice-prefix", json={"prefix": "HC27-"})
    made = [await desk.registered(name) for name in ("Ada Löwe", "Bo Berg", "Günther Jäger")]
    for each in made:
        await organizer.post(f"/v1/registrations/{each['id']}/invoices", json={})
    await desk.send(f"{text};25,00")
    (question,) = await desk.questions()
    assert [each["registration"] for each in question["suggestion"]] == [made[1]["id"]]


async def test_an_erased_persons_payment_says_no_more_who_it_was(desk: Desk):
    """The amount stays, because the organizer still has that money."""
    await desk.registered("Ada Löwe")
    await desk.send("Ada Löwe;20,00")
    (question,) = await desk.questions()
    assert "Löwe" in question["text"]
    erasures = f"/v1/events/{desk.event}/erasures"
    await desk.house.organizer.post(erasures, json={"email": "8@example.org"})
    (question,) = await desk.questions()
    assert (question["text"], question["payer"], question["amount_minor"]) == (None, None, 2000)
    assert question["suggestion"][0]["name"] is None


async def test_money_for_a_ticket_that_was_passed_on_is_expected(desk: Desk):
    """Ada pays for both, as her page said before she passed one on. That is not too much."""
    ada = await paid_by_transfer(desk.house, desk.event, "Ada", 2)
    path = f"/v1/registrations/{ada['id']}/transfer"
    gift = {"seat": ada["seats"][1]["number"], "contact": {"name": "Cleo", "email": "cleo@example.org"}}
    answer = await desk.house.organizer.post(path, json=gift)
    assert answer.status_code == 200, answer.text
    report = await desk.send(f"{ada['payment']['reference']};50,00")
    assert [each["result"] for each in report["payments"]] == ["recorded"]
    listed = (await desk.house.organizer.get(f"/v1/events/{desk.event}/registrations")).json()["items"]
    assert [(each["status"], each["payment"]["paid_minor"]) for each in listed] == [("confirmed", 2500)] * 2


async def test_a_transfer_for_another_event_is_left_to_it(desk: Desk):
    """Both events use one account, so each sees the other's payments in its file. Nobody is asked about them,
    even if somebody here owes just as much."""
    other = Desk(desk.house, await desk.house.open_event(**TERMS, slug="spring"))
    ada = await paid_by_transfer(desk.house, desk.event, "Ada")
    bo = await paid_by_transfer(desk.house, other.event, "Bo")
    report = await desk.send(f"Ticket {bo['payment']['reference']};25,00")
    assert [each["result"] for each in report["payments"]] == ["other_event"]
    assert (report["summary"]["other_events"], report["payments"][0]["other_event"]["id"]) == (1, other.event)
    assert (await desk.questions(), await desk.balance(ada)) == ([], ("held", 0, 2500))
    report = await other.send(f"Ticket {bo['payment']['reference']};25,00")
    assert [each["result"] for each in report["payments"]] == ["recorded"]


async def test_one_transfer_for_two_events_is_recorded_in_parts(desk: Desk):
    """Each event records what is owed there."""
    other = Desk(desk.house, await desk.house.open_event(**TERMS, slug="spring"))
    ada = await paid_by_transfer(desk.house, desk.event, "Ada")
    bo = await paid_by_transfer(desk.house, other.event, "Bo", 2)
    for each, made, owed_minor in ((desk, ada, 2500), (other, bo, 5000)):
        await each.send(f"{ada['payment']['reference']} {bo['payment']['reference']};75,00")
        (question,) = await each.questions()
        assert (question["reason"], question["amount_minor"]) == ("several_references", 7500)
        assert [part["amount_minor"] for part in question["suggestion"]] == [owed_minor]
        assert (await each.answer(question)).status_code == 200
        assert await each.balance(made) == ("confirmed", owed_minor, 0)


async def test_another_currency_is_never_shown_as_the_events(desk: Desk):
    """Each payment has its currency, and the sums have only the event's."""
    text = "Date,Purpose,Amount,Currency\n2031-01-04,Gift,12.50,CHF\n2031-01-04,Gift,1.00,EUR\n"
    path = f"/v1/events/{desk.event}/payments"
    report = (await desk.house.organizer.post(path, content=text.encode(), headers=CSV)).json()
    assert [(each["amount_minor"], each["currency"]) for each in report["payments"]] == [
        (1250, "CHF"),
        (100, "EUR"),
    ]
    assert (report["summary"]["questions"], report["summary"]["questions_minor"]) == (2, 100)


async def test_a_guess_ends_when_the_money_is_no_longer_owed(desk: Desk):
    """Ada pays with her reference after a gift of the same amount. Nobody is told that she still owes it."""
    ada = await paid_by_transfer(desk.house, desk.event, "Ada")
    await desk.send("Gift;25,00")
    (question,) = await desk.questions()
    assert question["suggested_by"] == "amount"
    await desk.send(f"{ada['payment']['reference']};25,00")
    (question,) = await desk.questions()
    assert (question["suggested_by"], question["suggestion"]) == ("", [])
    refused = await desk.answer(question)
    assert (refused.status_code, refused.json()["errors"][0]["field"]) == (422, "/parts")
    assert await desk.balance(ada) == ("confirmed", 2500, 0)


@pytest.mark.parametrize("provider", ["stripe", "practice"])
async def test_a_transfer_after_an_online_payment_can_go_back(provider):
    """Nobody recorded it by hand. The organizer records it, also if the ticket was for practice."""
    async with a_house(payment_providers={"stripe": (stripe := SimulatedProvider())}) as house:
        await house.adopted()
        account = {"provider": provider} | ({"secret": "rk_live_1"} if provider == "stripe" else {})
        await house.organizer.put("/v1/payment-account", json=account)
        desk = Desk(house, await house.open_event(payment=TERMS["payment"] | {"online": {}}))
        registration, link = await bought(house, desk.event)
        payment = (await begun(house, link))["id"]
        if provider == "stripe":
            stripe.pay(payment)
        else:
            await house.public.post(f"/practice-payments/{payment}", data={"do": "pay"})
        await house.public.get(f"/r/{link}/paid")
        made = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        assert made["status"] == "confirmed"
        await desk.send(f"{made['payment']['reference']};25,00")
        (question,) = await desk.questions()
        assert question["reason"] == "too_much"
        part = {"registration": registration, "amount_minor": 2500}
        recorded = await desk.answer(question, parts=[part])
        assert recorded.status_code == 200, recorded.text
        extra = 2500 if provider == "stripe" else 0
        assert await desk.balance(made) == ("confirmed", 2500 + extra, -extra)


async def test_one_cent_does_not_make_practice_tickets_valid():
    """It can be recorded once they are cancelled."""
    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        desk = Desk(house, await house.open_event(payment=TERMS["payment"] | {"online": {}}))
        registration, *_ = await practised(house, desk.event)
        path = f"/v1/registrations/{registration}"
        reference = (await house.organizer.get(path)).json()["registration"]["payment"]["reference"]
        await desk.send(f"{reference};0,01")
        (question,) = await desk.questions()
        refused = await desk.answer(question)
        assert (refused.status_code, "test tickets" in refused.text) == (422, True)
        assert (await house.organizer.get(path)).json()["registration"]["practice"] is True
        assert (await house.organizer.post(f"{path}/cancel")).is_success
        recorded = await desk.answer(question, parts=[{"registration": registration, "amount_minor": 1}])
        assert recorded.status_code == 200, recorded.text
