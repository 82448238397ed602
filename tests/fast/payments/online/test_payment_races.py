"""Payments while something else happens to them. The simulator found each of these."""

from tests.support.clock import wall_clock
from tests.support.payments.shop import a_shop, begun, bought, eventually, noticed
from veltrix.payments.online import purchases


async def test_no_page_opens_for_places_that_were_given_up():
    """Somebody waits for the provider, and gives up meanwhile. Nobody can pay for nothing after that."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        provider.busy = 1
        payment = await begun(house, link)
        assert (payment["state"], provider.pages) == ("waiting", {})
        released = await house.organizer.post(f"/v1/registrations/{registration}/release", json={})
        assert released.status_code == 200

        async def closed():
            service = house.service.features.online_payments
            found = await service.advance(await service.records.get("acme", payment["id"]))
            return found.value.stage == "closed"

        await eventually(closed)
        assert provider.pages == {}


async def test_places_stay_held_while_the_provider_fails(monkeypatch):
    """However often it is asked. Whoever waits has time to pay afterwards."""
    monkeypatch.setattr(purchases, "_WAITED_MS", 0)
    monkeypatch.setattr(purchases, "_EXTENDED_MS", 1)
    async with a_shop(payment={"online": {"minutes": 5}}) as (house, provider, event):
        registration, link = await bought(house, event)
        provider.busy = 3
        payment = await begun(house, link)
        service, deadlines = house.service.features.online_payments, []
        for _ in range(2):
            wall_clock.advance(2)
            await service.advance(await service.records.get("acme", payment["id"]))
            shown = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
            deadlines.append(shown["hold_deadline"])
        assert deadlines[0] < deadlines[1]


async def test_what_the_organizer_gives_back_is_not_returned_twice():
    """They refund a cent at the moment in which the money arrives for a ticket that is gone. The rest of it
    goes back by itself, and nobody has to deal with anything."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await house.organizer.post(f"/v1/registrations/{registration}/release", json={})
        purchases = house.service.features.online_payments.purchases
        paid = purchases.paid

        async def paid_and_refunded(*args):
            recorded, purchases.paid = await paid(*args), paid
            body = {"payment": payment, "amount_minor": 1}
            answer = await house.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
            assert answer.status_code == 200, answer.text
            return recorded

        purchases.paid = paid_and_refunded
        await noticed(house, payment)

        async def returned():
            return provider.page_of(payment).refunded_minor == 2500

        await eventually(returned)
        problems = await house.organizer.get(f"/v1/events/{event}/online-payment-problems")
        assert problems.json()["items"] == []


async def test_no_worker_claims_a_refund_that_a_request_is_sending():
    """So the response has the result of the refund."""
    async with a_shop() as (house, provider, event):
        registration, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await house.public.get(f"/r/{link}/paid")
        refund = provider.refund

        async def refund_after_a_round(*args):
            provider.refund = refund
            await house.service.features.online_payments.work.run_round()
            return await refund(*args)

        provider.refund = refund_after_a_round
        body = {"payment": payment, "amount_minor": 500}
        answer = await house.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
        assert [each["state"] for each in answer.json()["refunds"]] == ["on_its_way"]
