"""Tests of online payments from checkout to ticket, their refunds, and test mode (the provider `practice`).

`online_shop` runs the platform with €25 tickets and a simulated provider, whose state for a payment is
`provider.page_of(payment)`. Buyers return from the checkout to `/r/{link}/paid`. `provider.busy` and
`provider.lost` are the numbers of upcoming requests to refuse or to leave without a response.
"""

import asyncio

import pytest

from tests.support.payments.refunds import wait_for_recorded_refund
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    buy_in_test_mode,
    create_held_order,
    eventually,
    fetch_status,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_refund_state,
    wait_for_status,
)
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.features.payments.online import lifecycle
from veltrix.features.payments.online.records import Stage
from veltrix.formats.texts import texts
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import OutcomeUnknown


async def test_payment_confirms_the_ticket_by_webhook_or_browser_return():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        assert (payment["state"], payment["amount_minor"]) == ("open", 2500)
        assert (await start_online_payment(platform, link))["url"] == payment["url"]
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        await wait_for_status(platform, registration, "confirmed")
        second, link = await create_held_order(platform, event, "Bo")
        provider.pay((await start_online_payment(platform, link))["id"])
        redirect = await platform.public.get(f"/r/{link}/paid")
        assert redirect.headers["location"].endswith("done=paid")
        assert await fetch_status(platform, second) == "confirmed"
        listed = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        assert [item["state"] for item in listed] == ["paid", "paid"]


async def test_return_urls_keep_the_chosen_language():
    """A payment started through the API has no chosen language."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        await platform.public.post(f"/r/{link}/pay?lang=fr", data={"key": new_idempotency_key()})
        # `opening` is the request with which the platform opened the provider's checkout page.
        opening = provider.page_of((await start_online_payment(platform, link))["id"]).opening
        for url in (opening.success_url, opening.cancel_url):
            redirect = await platform.public.get(url, headers={"accept-language": "de"})
            assert "lang=fr" in redirect.headers["location"]
        _, link = await create_held_order(platform, event, "Bo")
        payment = (await start_online_payment(platform, link))["id"]
        assert provider.page_of(payment).opening.success_url.endswith(f"/paid?payment={payment}")


async def test_return_page_promises_no_tickets_for_a_cancelled_event():
    """The event may be cancelled while the buyer is on the provider's page."""
    async with online_shop() as (platform, provider, event):
        (_, paid), (_, unpaid) = [await create_held_order(platform, event, name) for name in ("Ada", "Bo")]
        provider.pay((await start_online_payment(platform, paid))["id"])
        redirect = (await platform.public.get(f"/r/{paid}/paid")).headers["location"]
        assert "Payment received." in (await platform.public.get(redirect)).text
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        assert "Payment received." not in (await platform.public.get(redirect)).text
        assert "wasn’t completed" not in (await platform.public.get(f"/r/{unpaid}?done=unpaid")).text


async def test_return_without_payment_does_not_claim_a_payment():
    """Tickets paid at the door are confirmed without a payment."""
    async with online_shop(payment={"online": {}, "at_door": True}) as (platform, _, event):
        link = (await platform.register(event, order_body("Ada") | {"payment": "at_door"})).json()["link"]
        redirect = (await platform.public.get(f"/r/{link}/paid")).headers["location"]
        assert "Payment received." not in (await platform.public.get(redirect)).text


async def test_checkout_is_reopened_after_a_lost_provider_response():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        provider.lost, provider.busy = 1, 0
        payment = await start_online_payment(platform, link)
        assert payment["url"] is None

        async def opened():
            checkout = await start_online_payment(platform, link)
            return checkout["url"] and checkout

        payment = await eventually(opened)
        provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        await wait_for_status(platform, registration, "confirmed")
        # The provider has two checkouts, the lost one and its replacement. Neither was refunded.
        assert [page.refunded_minor for page in provider.pages.values()] == [0, 0]


async def test_delayed_checkout_gets_a_new_expiry():
    """The provider rejects a checkout that would expire soon."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        provider.busy = 1
        payment = (await start_online_payment(platform, link))["id"]
        records = platform.service.features.online_payments.records
        waiting = await records.get("acme", payment)
        waiting.value.closes_ms = platform.clock.now_ms()
        assert await records.change(waiting, waiting.value)

        async def opened():
            return (await start_online_payment(platform, link))["url"]

        await eventually(opened)
        # The checkout has about an hour again, although its original expiry has passed.
        assert provider.page_of(payment).opening.closes_ms > platform.clock.now_ms() + 50 * 60_000


@pytest.mark.parametrize(
    ("paid", "busy", "done"), [(True, 1, "paying"), (False, 1, "paying"), (False, 0, "unpaid")]
)
async def test_returning_buyer_is_told_not_to_pay_again_while_the_status_is_unknown(paid, busy, done):
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        if paid:
            provider.pay(payment["id"])
        provider.busy = busy
        redirect = await platform.public.get(f"/r/{link}/paid")
        assert redirect.headers["location"].endswith(f"done={done}")
        text = (await platform.public.get(redirect.headers["location"])).text
        assert ("wasn’t completed" in text) == (not busy)
        assert ("Please don’t pay again" in text) == bool(busy)
        if paid:
            await wait_for_status(platform, registration, "confirmed")


async def test_repeated_visits_do_not_postpone_the_next_poll():
    async with online_shop() as (platform, _, event):
        _, link = await create_held_order(platform, event)
        for _ in range(4):
            await start_online_payment(platform, link)
        soon_ms = platform.clock.now_ms() + 4 * 60_000
        assert len(await platform.documents.due("online_payment", soon_ms, limit=1)) == 1


async def test_opening_the_order_page_confirms_a_payment_whose_webhook_was_lost(monkeypatch):
    monkeypatch.setattr(lifecycle, "_MIN_POLL_GAP_MS", 0)
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        provider.pay((await start_online_payment(platform, link))["id"])
        await platform.public.get(f"/r/{link}")
        await wait_for_status(platform, registration, "confirmed")


async def test_refund_is_deducted_once_and_restored_if_it_fails():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        await wait_for_status(platform, registration, "confirmed")
        path = f"/v1/registrations/{registration}/refunds"
        body = {"payment": payment["id"], "amount_minor": 1000}
        key = {"idempotency-key": new_idempotency_key()}
        response = [await platform.organizer.post(path, json=body, headers=key) for _ in range(2)][-1]
        assert [item["amount_minor"] for item in response.json()["refunds"]] == [1000]

        async def paid_minor():
            view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()
            return view["registration"]["payment"]["paid_minor"]

        refund = response.json()["refunds"][0]["id"]
        await wait_for_refund_state(platform, event, refund, "on_its_way", "done")
        await send_payment_webhook(platform, payment["id"])
        await wait_for_refund_state(platform, event, refund, "done")
        assert await paid_minor() == 1500
        provider.fail_refund(refund)
        await send_payment_webhook(platform, payment["id"])

        async def owed_again():
            return await paid_minor() == 2500

        await eventually(owed_again)
        too_much = await platform.organizer.post(path, json={"payment": payment["id"], "amount_minor": 2501})
        (fault,) = too_much.json()["errors"]
        assert fault["field"] == "/amount_minor"
        assert fault["remedy"] in ("give at most €25.00", "give at most €15.00"), (
            "the failed refund may still be counted"
        )


async def test_refund_request_succeeds_despite_a_concurrent_write():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])
        await wait_for_status(platform, registration, "confirmed")
        read = platform.documents.document
        reads = []

        async def read_then_change(organizer, kind, name):
            document = await read(organizer, kind, name)
            if kind == "online_payment" and not reads:
                reads.append(await platform.documents.change(document))
            return document

        platform.documents.document = read_then_change
        path = f"/v1/registrations/{registration}/refunds"
        response = await platform.organizer.post(path, json={"payment": payment["id"]})
        assert (response.status_code, reads) == (200, [True]), response.text


async def test_payment_for_a_released_hold_is_refunded_automatically():
    async with online_shop(pools=[{"key": "main", "capacity": 1}]) as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        provider.pay(payment["id"])
        await platform.organizer.post(f"/v1/registrations/{registration}/release", json={})
        await create_held_order(platform, event, "Bo")
        await send_payment_webhook(platform, payment["id"])

        async def refunded_minor():
            return provider.page_of(payment["id"]).refunded_minor

        assert await eventually(refunded_minor) == 2500


async def test_payment_is_refused_without_a_valid_account():
    async with running_platform(payment_providers={"stripe": SimulatedProvider()}) as platform:
        await platform.wait_for_rules_adoption()
        assert (
            (await platform.organizer.get("/v1/payment-account"))
            .json()["type"]
            .endswith("no_payment_account")
        )
        wrong = await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "wrong"}
        )
        assert wrong.json()["errors"][0]["field"] == "/secret"
        event = await platform.open_event(**ONLINE_PAYMENT)
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link = await create_held_order(platform, event)
        await platform.organizer.delete("/v1/payment-account")
        refused = await platform.public.post(
            f"/v1/registrations/{link}/online-payments",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert refused.json()["type"].endswith("no_payment_account")


async def test_refund_of_a_transferred_ticket_goes_to_the_original_payment():
    """Changing from the €99 VIP ticket to the €25 standard ticket refunds €74."""
    async with online_shop() as (platform, provider, event):
        buyer, link = await create_held_order(platform, event, ticket_type="vip")
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        await wait_for_status(platform, buyer, "confirmed")
        ticket = (await platform.organizer.get(f"/v1/registrations/{buyer}")).json()["registration"]["seats"][
            0
        ]
        friend = received_id(buyer, ticket["number"])
        transfer = {"seat": ticket["number"], "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await platform.organizer.post(f"/v1/registrations/{buyer}/transfer", json=transfer)
        ).is_success
        view = (await platform.organizer.get(f"/v1/registrations/{friend}")).json()["registration"]
        cheaper = {"seat": view["seats"][0]["number"], "category": "std"}
        assert (await platform.organizer.post(f"/v1/registrations/{friend}/move", json=cheaper)).is_success

        async def refunded_minor():
            return provider.page_of(payment).refunded_minor

        assert await eventually(refunded_minor) == 7400
        await wait_for_recorded_refund(platform, provider, payment, 7400)
        body = {"payment": payment, "amount_minor": 1000}
        refused = await platform.organizer.post(f"/v1/registrations/{buyer}/refunds", json=body)
        assert refused.json()["errors"][0]["field"] == "/amount_minor"
        response = await platform.organizer.post(f"/v1/registrations/{friend}/refunds", json=body)
        assert [refund["amount_minor"] for refund in response.json()["refunds"]] == [7400, 1000]
        assert await refunded_minor() == 8400


async def test_remaining_ticket_is_refunded_in_full_after_a_transfer():
    refund_terms = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
    async with online_shop(**refund_terms) as (platform, provider, event):
        buyer, link = await create_held_order(platform, event, tickets=2)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        await wait_for_status(platform, buyer, "confirmed")
        tickets = (await platform.organizer.get(f"/v1/registrations/{buyer}")).json()["registration"]["seats"]
        transfer = {"seat": tickets[0]["number"], "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await platform.organizer.post(f"/v1/registrations/{buyer}/transfer", json=transfer)
        ).is_success
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success

        async def refunded_minor():
            return provider.page_of(payment).refunded_minor

        assert await eventually(refunded_minor) == tickets[1]["price"]["amount_minor"]


async def test_failed_refund_is_explained_and_stays_dismissed_after_a_dispute():
    refund_terms = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
    async with online_shop(**refund_terms) as (platform, provider, event):
        buyer, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        await wait_for_status(platform, buyer, "confirmed")
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success
        page = provider.page_of(payment)

        async def refunds():
            return list(page.refunds)

        provider.fail_refund(*await eventually(refunds))
        await send_payment_webhook(platform, payment)
        path = f"/v1/events/{event}/online-payment-problems"

        async def problems():
            return (await platform.organizer.get(path)).json()["items"]

        (problem,) = await eventually(problems)
        assert problem["refunds"][0]["unsettled"]
        text = (await platform.public.get(f"/r/{link}")).text
        assert "The organizer will refund you another way." in text
        assert "To your card" not in text
        await platform.organizer.post(f"{path}/{payment}/dismiss", json={"returned": True})
        assert await problems() == []
        page.disputed = True
        await send_payment_webhook(platform, payment)
        (problem,) = await eventually(problems)
        assert (problem["disputed"], problem["refunds"][0]["unsettled"]) == (True, False)


async def test_refund_uses_the_original_provider_and_key_after_a_switch(monkeypatch):
    first = SimulatedProvider()
    second = SimulatedProvider()
    keys = []
    refund = first.refund

    async def recording_refund(account, order):
        keys.append(account.secret)
        return await refund(account, order)

    monkeypatch.setattr(first, "refund", recording_refund)
    async with running_platform(payment_providers={"stripe": first, "mollie": second}) as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**ONLINE_PAYMENT)
        for provider, secret in (("stripe", "rk_live_1"), ("mollie", "live_1")):
            account = {"provider": provider, "secret": secret}
            assert (await platform.organizer.put("/v1/payment-account", json=account)).status_code == 200
            if provider == "stripe":
                buyer, link = await create_held_order(platform, event)
                payment = (await start_online_payment(platform, link))["id"]
                first.pay(payment)
        await send_payment_webhook(platform, payment)  # Stripe's webhook arrives after the switch
        await wait_for_status(platform, buyer, "confirmed")
        body = {"payment": payment, "amount_minor": 500}
        response = await platform.organizer.post(f"/v1/registrations/{buyer}/refunds", json=body)
        assert response.is_success

        async def refunded_minor():
            return first.page_of(payment).refunded_minor

        assert await eventually(refunded_minor) == 500
        assert set(keys) == {"rk_live_1"}
        _, link = await create_held_order(platform, event, "Bo")
        assert second.page_of((await start_online_payment(platform, link))["id"])
        monkeypatch.setattr(limits, "COMPARED_LATER_MS", -60_000)
        compared = (await platform.organizer.get("/v1/payment-comparison")).text
        assert "unknown_there" not in compared


async def test_page_of_a_registration_not_yet_in_the_ledger_reloads_automatically():
    async with running_platform() as platform:
        registration = (await platform.register(await platform.open_event())).json()["registration"]["id"]
        link = platform.service.foundation.signer.link(registration[:-4] + "0000", holder=1)
        page = await platform.public.get(f"/r/{link}")
        assert page.status_code == 503
        assert "This page will reload automatically.<" in page.text


async def test_bank_transfer_details_precede_the_online_alternative():
    async with online_shop() as (platform, _, _):
        transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
        event = await platform.open_event(payment={"online": {}, "transfer": transfer})
        for method, offers_online in (("transfer", True), ("online", False)):
            registration = (await platform.register(event, order_body(method) | {"payment": method})).json()[
                "registration"
            ]
            text = (
                await platform.public.get(
                    f"/r/{platform.service.foundation.signer.link(registration['id'], holder=1)}"
                )
            ).text
            assert ("Pay online" in text) is offers_online
            assert text.find("Please transfer") < text.index('id="pay"')


async def test_declined_test_mode_card_redirects_to_an_error_page():
    """The redirect lets the buyer use the back button without resubmitting the form."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link = await create_held_order(platform, await platform.open_event(payment={"online": {}}))
        path = f"/practice-payments/{(await start_online_payment(platform, link))['id']}"
        declined = await platform.public.post(path, data={"do": "decline"})
        assert declined.status_code == 303
        page = declined.headers["location"]
        assert "The card was declined" in (await platform.public.get(page)).text
        await platform.public.post(path, data={"do": "pay"})
        assert "The card was declined" not in (await platform.public.get(page)).text


@pytest.mark.parametrize(("provider", "is_test_mode"), [("practice", True), ("stripe", False)])
async def test_event_page_shows_a_banner_only_in_test_mode(provider, is_test_mode):
    async with running_platform(payment_providers={"stripe": SimulatedProvider()}) as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"online": {}, "at_door": True})
        banner = "Test mode: online payments are simulated, and their tickets aren’t valid. Other orders"
        assert banner not in (await platform.public.get(f"/e/{event}")).text
        account = {"provider": provider, "secret": "rk_live_1"}
        assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
        for path in ("e", "embed"):
            assert (banner in (await platform.public.get(f"/{path}/{event}")).text) is is_test_mode
        await platform.organizer.delete("/v1/payment-account")
        assert banner not in (await platform.public.get(f"/e/{event}")).text


async def test_test_mode_ticket_is_labelled_on_its_page_and_pdf():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}})
        _, link, _ = await buy_in_test_mode(platform, event)
        for language, label in (("en", "Test ticket"), ("de", "Testticket"), ("fr", "Billet de test")):
            page = (await platform.public.get(f"/r/{link}?lang={language}")).text
            assert label in page and texts(language, "pages")["test_mode_ticket_note"] in page
            assert "essai:" not in page
            (printed,) = pages_of(await platform.public.get(f"/r/{link}/tickets.pdf?lang={language}"))
            assert label in text_of(printed)


@pytest.mark.parametrize("after", ["real", "none"])
async def test_ending_test_mode_deletes_only_registrations_paid_in_test_mode(after):
    async with running_platform(payment_providers={"stripe": SimulatedProvider()}) as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}, "at_door": True})
        registration, link, ticket = await buy_in_test_mode(platform, event)
        transferring, _, _ = await buy_in_test_mode(platform, event, "Bo")
        transferred = received_id(transferring, ticket_number=2)
        transfer_body = {"seat": 2, "contact": {"name": "Cleo", "email": "cleo@example.org"}}
        assert (
            await platform.organizer.post(f"/v1/registrations/{transferring}/transfer", json=transfer_body)
        ).is_success
        unpaid, unpaid_link = await create_held_order(platform, event, "Dan")
        old_checkout = await start_online_payment(platform, unpaid_link)
        at_door = (await platform.register(event, order_body("Eve") | {"payment": "at_door"})).json()
        door = platform.client(await platform.new_key("door"))
        listed = (await door.get(f"/v1/events/{event}/check-ins")).json()["tickets"]
        assert {row["status"] for row in listed if row["registration"] == registration} == {"practice"}
        assert (await platform.organizer.get("/v1/payment-account")).json()["practised"] == 2
        scanned = await platform.organizer.post(
            f"/v1/events/{event}/check-ins", json={"ticket": ticket, "scan_id": "1"}
        )
        assert scanned.json()["type"].endswith("practice_ticket"), scanned.text
        if after == "real":
            account = {"provider": "stripe", "secret": "rk_live_1"}
            assert (await platform.organizer.put("/v1/payment-account", json=account)).status_code == 200
        else:
            assert (await platform.organizer.delete("/v1/payment-account")).status_code == 204

        async def payments_deleted():
            payments = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()
            return not payments["items"]

        await eventually(payments_deleted)
        for registration_id in (registration, transferring, transferred):
            assert (await platform.organizer.get(f"/v1/registrations/{registration_id}")).status_code == 404
        assert (await platform.public.get(f"/r/{link}")).status_code == 404
        listed = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert {row["id"] for row in listed} == {unpaid, at_door["registration"]["id"]}
        summary = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()
        assert summary["registrations"] == {"held": 1, "confirmed": 1}
        if after == "real":
            assert (await start_online_payment(platform, unpaid_link))["id"] != old_checkout["id"]


async def test_payment_is_recorded_despite_a_concurrent_webhook(monkeypatch):
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        records = platform.service.features.online_payments.records
        concurrent_writes = []
        change = records.change

        async def interrupted(record, value, **fields):
            if value.stage is Stage.PAID and not concurrent_writes:
                concurrent_writes.append(await change(record, record.value, due_ms=1))
            return await change(record, value, **fields)

        monkeypatch.setattr(records, "change", interrupted)
        provider.pay(payment["id"])
        record = await platform.service.features.online_payments.advance(
            await records.get("acme", payment["id"])
        )
        assert concurrent_writes
        assert record.value.stage is Stage.PAID


async def test_online_orders_are_refused_without_an_account_but_other_methods_work():

    def problem_type(refused):
        return refused.json()["type"].rpartition(":")[2]

    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        online_only = await platform.open_event(payment={"online": {}})
        online_or_door = await platform.open_event(payment={"online": {}, "at_door": True})
        assert "Buy now" in (await platform.public.get(f"/e/{online_only}?step=details")).text
        await platform.organizer.delete("/v1/payment-account")
        text = (await platform.public.get(f"/e/{online_only}?step=details")).text
        assert "Buy now" not in text
        assert "because online payment isn’t set up" in text
        assert problem_type(await platform.register(online_only, order_body("Ada"))) == "no_payment_account"
        text = (await platform.public.get(f"/e/{online_or_door}?step=details")).text
        assert "Buy now" in text
        assert "Card or online" not in text
        online = order_body("Ada") | {"payment": "online"}
        assert problem_type(await platform.register(online_or_door, online)) == "no_payment_account"
        registration = (await platform.register(online_or_door, order_body("Ada"))).json()["registration"]
        assert (registration["status"], registration["payment"]["method"]) == ("confirmed", "at_door")


async def test_transfer_offer_discloses_a_test_mode_ticket():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        _, link, _ = await buy_in_test_mode(platform, await platform.open_event(payment={"online": {}}))
        ticket = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"][0]
        offer = await platform.public.post(
            f"/v1/registrations/{link}/offers", json={"seat": ticket["number"]}
        )
        assert offer.is_success, offer.text
        page = await platform.public.get(offer.json()["url"].partition("//")[2].partition("/")[2])
        assert "test tickets aren’t valid at the door" in page.text


async def test_payment_is_not_due_again_immediately_after_a_provider_timeout(monkeypatch):
    """Otherwise another process claims the payment before its backoff is stored."""

    async def time_out(*_):
        await asyncio.sleep(5)
        raise OutcomeUnknown("no response")

    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        payments = platform.service.features.online_payments
        monkeypatch.setattr(provider, "look", time_out)
        record = await payments.advance(await payments.records.get("acme", payment["id"]))
        assert record.document.due_ms > platform.clock.now_ms()
