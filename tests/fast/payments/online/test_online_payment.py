"""Paying online: from the button to the ticket, and money that goes back."""

import pytest

from tests.support.house import a_house, person, strong_key
from tests.support.payments.refunds import refund_recorded
from tests.support.payments.shop import (
    TERMS,
    a_shop,
    begun,
    bought,
    came,
    eventually,
    noticed,
    practised,
    refund_is,
    status,
)
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.payments.online import lifecycle
from veltrix.payments.online.records import Stage
from veltrix.texts import texts


async def test_whoever_pays_has_the_ticket():
    """After the provider's notice, or when the browser comes back. The same button leads to the same page."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = await begun(house, link)
        assert (payment["state"], payment["amount_minor"]) == ("open", 2500)
        assert (await begun(house, link))["url"] == payment["url"]
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])
        await came(house, registration, "confirmed")
        second, link = await bought(house, event, "Bo")
        provider.pay((await begun(house, link))["id"])
        back = await house.public.get(f"/r/{link}/paid")
        assert back.headers["location"].endswith("done=paid")
        assert await status(house, second) == "confirmed"
        listed = (await house.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        assert [each["state"] for each in listed] == ["paid", "paid"]


async def test_people_come_back_in_the_language_that_they_chose():
    """Not in their browser's. Of a payment that a program began, nobody knows it."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        await house.public.post(f"/r/{link}/pay?lang=fr", data={"key": strong_key()})
        opening = provider.page_of((await begun(house, link))["id"]).opening
        for url in (opening.success_url, opening.cancel_url):
            back = await house.public.get(url, headers={"accept-language": "de"})
            assert "lang=fr" in back.headers["location"]
        _, link = await bought(house, event, "Bo")
        payment = (await begun(house, link))["id"]
        assert provider.page_of(payment).opening.success_url.endswith(f"/paid?payment={payment}")


async def test_who_comes_back_from_the_provider_is_promised_no_tickets_of_a_cancelled_event():
    """Neither as theirs nor as reserved: the provider's page may have been open when it was cancelled."""
    async with a_shop() as (house, provider, event):
        (_, paid), (_, unpaid) = [await bought(house, event, name) for name in ("Ada", "Bo")]
        provider.pay((await begun(house, paid))["id"])
        back = (await house.public.get(f"/r/{paid}/paid")).headers["location"]
        assert "Payment received." in (await house.public.get(back)).text
        await house.organizer.post(f"/v1/events/{event}/cancel")
        assert "Payment received." not in (await house.public.get(back)).text
        assert "wasn’t completed" not in (await house.public.get(f"/r/{unpaid}?done=unpaid")).text


async def test_who_comes_back_without_a_payment_does_not_read_that_it_has_arrived():
    """Tickets that are paid at the door are confirmed without one."""
    async with a_shop(payment={"online": {}, "at_door": True}) as (house, _, event):
        link = (await house.register(event, person("Ada") | {"payment": "at_door"})).json()["link"]
        back = (await house.public.get(f"/r/{link}/paid")).headers["location"]
        assert "Your payment has arrived" not in (await house.public.get(back)).text


async def test_a_lost_answer_of_the_provider_costs_nothing():
    """The payment is opened again, and a person pays once."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        provider.lost, provider.busy = 1, 0
        payment = await begun(house, link)
        assert payment["url"] is None

        async def opened():
            found = await begun(house, link)
            return found["url"] and found

        payment = await eventually(opened)
        provider.pay(payment["id"])
        await noticed(house, payment["id"])
        await came(house, registration, "confirmed")
        assert [page.refunded_minor for page in provider.pages.values()] == [0, 0]


async def test_whoever_waited_for_an_hour_can_still_pay():
    """The provider takes no payment that would close soon."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        provider.busy = 1
        payment = (await begun(house, link))["id"]
        records = house.service.features.online_payments.records
        waiting = await records.get("acme", payment)
        waiting.value.closes_ms = house.clock.now_ms()
        assert await records.change(waiting, waiting.value)

        async def opened():
            return (await begun(house, link))["url"]

        await eventually(opened)
        assert provider.page_of(payment).opening.closes_ms > house.clock.now_ms() + 50 * 60_000


@pytest.mark.parametrize(
    ("paid", "busy", "done"), [(True, 1, "paying"), (False, 1, "paying"), (False, 0, "unpaid")]
)
async def test_whoever_comes_back_is_not_asked_to_pay_twice(paid, busy, done):
    """The provider does not answer now, so nobody knows yet whether they have paid."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = await begun(house, link)
        if paid:
            provider.pay(payment["id"])
        provider.busy = busy
        back = await house.public.get(f"/r/{link}/paid")
        assert back.headers["location"].endswith(f"done={done}")
        told = (await house.public.get(back.headers["location"])).text
        assert ("wasn’t completed" in told, "Please don’t pay again" in told) == (not busy, bool(busy))
        if paid:
            await came(house, registration, "confirmed")


async def test_a_lost_notice_costs_minutes_however_often_people_come_back():
    """Each look on the way does not put off the next one."""
    async with a_shop() as (house, _, event):
        _, link = await bought(house, event)
        for _ in range(4):
            await begun(house, link)
        soon_ms = house.clock.now_ms() + 4 * 60_000
        assert len(await house.documents.due("online_payment", soon_ms, 1)) == 1


async def test_whoever_opens_their_page_has_the_ticket_although_the_notice_is_lost(monkeypatch):
    """They closed the browser after paying, and come back from the mail."""
    monkeypatch.setattr(lifecycle, "_JUST_LOOKED_MS", 0)
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        provider.pay((await begun(house, link))["id"])
        await house.public.get(f"/r/{link}")
        await came(house, registration, "confirmed")


async def test_a_refund_goes_back_the_way_the_money_came():
    """It is taken from the registration first. One that the bank returns days later is owed again."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = await begun(house, link)
        provider.pay(payment["id"])
        await noticed(house, payment["id"])
        await came(house, registration, "confirmed")
        path = f"/v1/registrations/{registration}/refunds"
        body, key = {"payment": payment["id"], "amount_minor": 1000}, {"idempotency-key": strong_key()}
        made = [await house.organizer.post(path, json=body, headers=key) for _ in range(2)][-1]
        assert [each["amount_minor"] for each in made.json()["refunds"]] == [1000]

        async def paid_minor():
            found = (await house.organizer.get(f"/v1/registrations/{registration}")).json()
            return found["registration"]["payment"]["paid_minor"]

        refund = made.json()["refunds"][0]["id"]
        await refund_is(house, event, refund, "on_its_way", "done")
        await noticed(house, payment["id"])
        await refund_is(house, event, refund, "done")
        assert await paid_minor() == 1500
        provider.fail_refund(refund)
        await noticed(house, payment["id"])

        async def owed_again():
            return await paid_minor() == 2500

        await eventually(owed_again)
        too_much = await house.organizer.post(path, json={"payment": payment["id"], "amount_minor": 2501})
        (fault,) = too_much.json()["errors"]
        assert fault["field"] == "/amount_minor"
        assert fault["remedy"] in ("give at most €25.00", "give at most €15.00"), (
            "perhaps the failed one still counts"
        )


async def test_a_refund_is_taken_while_somebody_works_on_the_payment():
    """The record changes between reading and writing it, which is no reason to refuse the organizer."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = await begun(house, link)
        provider.pay(payment["id"])
        await noticed(house, payment["id"])
        await came(house, registration, "confirmed")
        read, reads = house.documents.document, []

        async def busy(organizer, kind, name):
            found = await read(organizer, kind, name)
            if kind == "online_payment" and not reads:
                reads.append(await house.documents.change(found))
            return found

        house.documents.document = busy
        path = f"/v1/registrations/{registration}/refunds"
        answer = await house.organizer.post(path, json={"payment": payment["id"]})
        assert (answer.status_code, reads) == (200, [True]), answer.text


async def test_money_for_a_ticket_that_is_gone_goes_back_by_itself():
    """Somebody gave up the hold while the provider took the money."""
    async with a_shop(pools=[{"key": "main", "capacity": 1}]) as (house, provider, event):
        registration, link = await bought(house, event)
        payment = await begun(house, link)
        provider.pay(payment["id"])
        await house.organizer.post(f"/v1/registrations/{registration}/release", json={})
        await bought(house, event, "Bo")
        await noticed(house, payment["id"])

        async def returned():
            return provider.page_of(payment["id"]).refunded_minor

        assert await eventually(returned) == 2500


async def test_without_an_account_nobody_can_pay():
    """The organizer enters one first, and a wrong key is refused."""
    async with a_house(payment_providers={"stripe": SimulatedProvider()}) as house:
        await house.adopted()
        assert (
            (await house.organizer.get("/v1/payment-account")).json()["type"].endswith("no_payment_account")
        )
        wrong = await house.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "wrong"}
        )
        assert wrong.json()["errors"][0]["field"] == "/secret"
        event = await house.open_event(**TERMS)
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link = await bought(house, event)
        await house.organizer.delete("/v1/payment-account")
        refused = await house.public.post(
            f"/v1/registrations/{link}/online-payments", json={}, headers={"idempotency-key": strong_key()}
        )
        assert refused.json()["type"].endswith("no_payment_account")


async def test_money_that_moved_with_a_ticket_goes_back_to_the_card_that_paid():
    """By itself if the friend's ticket becomes cheaper, and when the organizer decides it for the friend."""
    async with a_shop() as (house, provider, event):
        buyer, link = await bought(house, event, category="vip")
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await noticed(house, payment)
        await came(house, buyer, "confirmed")
        seat = (await house.organizer.get(f"/v1/registrations/{buyer}")).json()["registration"]["seats"][0]
        friend = received_id(buyer, seat["number"])
        given = {"seat": seat["number"], "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (await house.organizer.post(f"/v1/registrations/{buyer}/transfer", json=given)).is_success
        found = (await house.organizer.get(f"/v1/registrations/{friend}")).json()["registration"]
        cheaper = {"seat": found["seats"][0]["number"], "category": "std"}
        assert (await house.organizer.post(f"/v1/registrations/{friend}/move", json=cheaper)).is_success

        async def returned():
            return provider.page_of(payment).refunded_minor

        assert await eventually(returned) == 7400
        await refund_recorded(house, provider, payment, 7400)
        body = {"payment": payment, "amount_minor": 1000}
        refused = await house.organizer.post(f"/v1/registrations/{buyer}/refunds", json=body)
        assert refused.json()["errors"][0]["field"] == "/amount_minor"
        made = await house.organizer.post(f"/v1/registrations/{friend}/refunds", json=body)
        assert [each["amount_minor"] for each in made.json()["refunds"]] == [7400, 1000]
        assert await returned() == 8400


async def test_after_passing_a_ticket_on_the_money_for_the_others_still_goes_back():
    """The price of the ticket that is gone went along, so nothing of it is kept from its buyer."""
    promised = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
    async with a_shop(**promised) as (house, provider, event):
        buyer, link = await bought(house, event, seats=2)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await noticed(house, payment)
        await came(house, buyer, "confirmed")
        seats = (await house.organizer.get(f"/v1/registrations/{buyer}")).json()["registration"]["seats"]
        given = {"seat": seats[0]["number"], "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (await house.organizer.post(f"/v1/registrations/{buyer}/transfer", json=given)).is_success
        assert (await house.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success

        async def returned():
            return provider.page_of(payment).refunded_minor

        assert await eventually(returned) == seats[1]["price"]["amount_minor"]


async def test_who_gets_no_refund_reads_that_it_comes_another_way():
    """The card was closed meanwhile. A later dispute does not ask about that refund again."""
    promised = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
    async with a_shop(**promised) as (house, provider, event):
        buyer, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await noticed(house, payment)
        await came(house, buyer, "confirmed")
        assert (await house.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success
        page = provider.page_of(payment)

        async def refunds():
            return list(page.refunds)

        provider.fail_refund(*await eventually(refunds))
        await noticed(house, payment)
        path = f"/v1/events/{event}/online-payment-problems"

        async def problems():
            return (await house.organizer.get(path)).json()["items"]

        (found,) = await eventually(problems)
        assert found["refunds"][0]["unsettled"]
        text = (await house.public.get(f"/r/{link}")).text
        assert "The organizer will refund you another way." in text
        assert "To your card" not in text
        await house.organizer.post(f"{path}/{payment}/dismiss", json={"returned": True})
        assert await problems() == []
        page.disputed = True
        await noticed(house, payment)
        (found,) = await eventually(problems)
        assert (found["disputed"], found["refunds"][0]["unsettled"]) == (True, False)


async def test_what_was_paid_at_an_earlier_provider_goes_back_there(monkeypatch):
    """With its own key. The new provider takes the next payments, and no provider sees a key of another."""
    first, second, keys = SimulatedProvider(), SimulatedProvider(), []
    refund = first.refund

    async def seen(account, order):
        keys.append(account.secret)
        return await refund(account, order)

    monkeypatch.setattr(first, "refund", seen)
    async with a_house(payment_providers={"stripe": first, "mollie": second}) as house:
        await house.adopted()
        event = await house.open_event(**TERMS)
        for provider, secret in (("stripe", "rk_live_1"), ("mollie", "live_1")):
            account = {"provider": provider, "secret": secret}
            assert (await house.organizer.put("/v1/payment-account", json=account)).status_code == 200
            if provider == "stripe":
                buyer, link = await bought(house, event)
                payment = (await begun(house, link))["id"]
                first.pay(payment)
        await noticed(house, payment)  # the first provider says so after the change
        await came(house, buyer, "confirmed")
        body = {"payment": payment, "amount_minor": 500}
        made = await house.organizer.post(f"/v1/registrations/{buyer}/refunds", json=body)
        assert made.is_success

        async def returned():
            return first.page_of(payment).refunded_minor

        assert await eventually(returned) == 500
        assert set(keys) == {"rk_live_1"}
        _, link = await bought(house, event, "Bo")
        assert second.page_of((await begun(house, link))["id"])
        monkeypatch.setattr(limits, "COMPARED_LATER_MS", -60_000)
        compared = (await house.organizer.get("/v1/payment-comparison")).text
        assert "unknown_there" not in compared


async def test_a_page_that_has_to_wait_speaks_of_no_key():
    """That is for programs. Here, the ledger does not know the registration of a genuine link yet."""
    async with a_house() as house:
        registration = (await house.register(await house.open_event())).json()["registration"]["id"]
        link = house.service.base.signer.link(registration[:-4] + "0000", 1)
        page = await house.public.get(f"/r/{link}")
        assert (page.status_code, "This page will reload automatically.<" in page.text) == (503, True)


async def test_who_pays_by_transfer_is_not_led_to_pay_twice():
    """Their page has the account first, and then says that they can pay online instead."""
    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
        event = await house.open_event(payment={"online": {}, "transfer": transfer})
        for method, instead in (("transfer", True), ("online", False)):
            made = (await house.register(event, person(method) | {"payment": method})).json()["registration"]
            text = (await house.public.get(f"/r/{house.service.base.signer.link(made['id'], 1)}")).text
            assert ("Pay online" in text) is instead
            assert text.find("Please transfer") < text.index('id="pay"')


async def test_people_can_go_back_after_a_declined_practice_card():
    """Browsers ask before they show the answer to a form again, so the page that says it is not one."""
    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link = await bought(house, await house.open_event(payment={"online": {}}))
        path = f"/practice-payments/{(await begun(house, link))['id']}"
        declined = await house.public.post(path, data={"do": "decline"})
        assert declined.status_code == 303
        page = declined.headers["location"]
        assert "The card was declined" in (await house.public.get(page)).text
        await house.public.post(path, data={"do": "pay"})
        assert "The card was declined" not in (await house.public.get(page)).text


@pytest.mark.parametrize(("provider", "practises"), [("practice", True), ("stripe", False)])
async def test_an_event_says_that_payment_is_only_for_practice(provider, practises):
    """Its page does, also in a frame, as soon as the organizer practises and until that ends."""
    async with a_house(payment_providers={"stripe": SimulatedProvider()}) as house:
        await house.adopted()
        event = await house.open_event(payment={"online": {}, "at_door": True})
        words = "Test mode: online payments are simulated, and their tickets aren’t valid. Other orders"
        assert words not in (await house.public.get(f"/e/{event}")).text
        account = {"provider": provider, "secret": "rk_live_1"}
        assert (await house.organizer.put("/v1/payment-account", json=account)).is_success
        for path in ("e", "embed"):
            assert (words in (await house.public.get(f"/{path}/{event}")).text) is practises
        await house.organizer.delete("/v1/payment-account")
        assert words not in (await house.public.get(f"/e/{event}")).text


async def test_a_practice_ticket_says_what_it_is():
    """On its page and in the PDF, whose texts are those of the wallets too."""
    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await house.open_event(payment={"online": {}})
        _, link, _ = await practised(house, event)
        for language, words in (("en", "Test ticket"), ("de", "Testticket"), ("fr", "Billet de test")):
            page = (await house.public.get(f"/r/{link}?lang={language}")).text
            assert words in page and texts(language, "pages")["practice_ticket_note"] in page
            assert "essai:" not in page
            (printed,) = pages_of(await house.public.get(f"/r/{link}/tickets.pdf?lang={language}"))
            assert words in text_of(printed)


@pytest.mark.parametrize("after", ["real", "none"])
async def test_practice_tickets_are_gone_when_the_organizer_sells_in_earnest(after):
    """Also those that were passed on. Others stay, and who has not paid yet can do so."""
    async with a_house(payment_providers={"stripe": SimulatedProvider()}) as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await house.open_event(payment={"online": {}, "at_door": True})
        registration, link, ticket = await practised(house, event)
        given, _, _ = await practised(house, event, "Bo")
        passed_on = received_id(given, 2)
        seat = {"seat": 2, "contact": {"name": "Cleo", "email": "cleo@example.org"}}
        assert (await house.organizer.post(f"/v1/registrations/{given}/transfer", json=seat)).is_success
        unpaid, pays = await bought(house, event, "Dan")
        old = await begun(house, pays)
        at_door = (await house.register(event, person("Eve") | {"payment": "at_door"})).json()
        door = house.client(await house.new_key("door"))
        listed = (await door.get(f"/v1/events/{event}/check-ins")).json()["tickets"]
        assert {each["status"] for each in listed if each["registration"] == registration} == {"practice"}
        assert (await house.organizer.get("/v1/payment-account")).json()["practised"] == 2
        scanned = await house.organizer.post(
            f"/v1/events/{event}/check-ins", json={"ticket": ticket, "scan_id": "1"}
        )
        assert scanned.json()["type"].endswith("practice_ticket"), scanned.text
        if after == "real":
            account = {"provider": "stripe", "secret": "rk_live_1"}
            assert (await house.organizer.put("/v1/payment-account", json=account)).status_code == 200
        else:
            assert (await house.organizer.delete("/v1/payment-account")).status_code == 204

        async def gone():
            found = (await house.organizer.get(f"/v1/events/{event}/online-payments")).json()
            return not found["items"]

        await eventually(gone)
        for each in (registration, given, passed_on):
            assert (await house.organizer.get(f"/v1/registrations/{each}")).status_code == 404
        assert (await house.public.get(f"/r/{link}")).status_code == 404
        listed = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert {each["id"] for each in listed} == {unpaid, at_door["registration"]["id"]}
        summary = (await house.organizer.get(f"/v1/events/{event}/summary")).json()
        assert summary["registrations"] == {"held": 1, "confirmed": 1}
        if after == "real":
            assert (await begun(house, pays))["id"] != old["id"]


async def test_a_notice_at_the_same_moment_hides_no_payment(monkeypatch):
    """The record changes while the money is recorded. It is paid all the same, at the first look."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        payment = await begun(house, link)
        records, noticed_too = house.service.features.online_payments.records, []
        change = records.change

        async def interrupted(record, value, **fields):
            if value.stage is Stage.PAID and not noticed_too:
                noticed_too.append(await change(record, record.value, due_ms=1))
            return await change(record, value, **fields)

        monkeypatch.setattr(records, "change", interrupted)
        provider.pay(payment["id"])
        record = await house.service.features.online_payments.advance(
            await records.get("acme", payment["id"])
        )
        assert noticed_too
        assert record.value.stage is Stage.PAID


async def test_nobody_orders_what_they_cannot_pay():
    """After the organizer has ended practice, the page says why nobody can buy. Other ways to pay go on."""

    def why(refused):
        return refused.json()["type"].rpartition(":")[2]

    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        only = await house.open_event(payment={"online": {}})
        also = await house.open_event(payment={"online": {}, "at_door": True})
        assert "Buy now" in (await house.public.get(f"/e/{only}?step=details")).text
        await house.organizer.delete("/v1/payment-account")
        text = (await house.public.get(f"/e/{only}?step=details")).text
        assert "Buy now" not in text
        assert "because online payment isn’t set up" in text
        assert why(await house.register(only, person("Ada"))) == "no_payment_account"
        text = (await house.public.get(f"/e/{also}?step=details")).text
        assert "Buy now" in text
        assert "Card or online" not in text
        online = person("Ada") | {"payment": "online"}
        assert why(await house.register(also, online)) == "no_payment_account"
        made = (await house.register(also, person("Ada"))).json()["registration"]
        assert (made["status"], made["payment"]["method"]) == ("confirmed", "at_door")


async def test_whoever_accepts_a_practice_ticket_reads_that_it_is_one():
    """Before they enter their name."""
    async with a_house() as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link, _ = await practised(house, await house.open_event(payment={"online": {}}))
        seat = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"][0]
        made = await house.public.post(f"/v1/registrations/{link}/offers", json={"seat": seat["number"]})
        assert made.is_success, made.text
        page = await house.public.get(made.json()["url"].partition("//")[2].partition("/")[2])
        assert "test tickets aren’t valid at the door" in page.text
