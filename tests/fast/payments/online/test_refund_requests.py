"""Idempotency and error messages of `POST /v1/registrations/{id}/refunds`."""

from tests.support.house import strong_key
from tests.support.payments.shop import a_shop, begun, bought, eventually, noticed
from veltrix.ports.errors import Unavailable


async def paid(house, provider, event):
    registration, link = await bought(house, event)
    payment = (await begun(house, link))["id"]
    provider.pay(payment)
    await house.public.get(f"/r/{link}/paid")
    return f"/v1/registrations/{registration}", payment


async def test_a_repetition_with_another_api_key_is_marked_as_replayed():
    """A shop that replaces its API key between two attempts must not refund twice."""
    async with a_shop() as (house, provider, event):
        path, payment = await paid(house, provider, event)
        body, headers = {"payment": payment, "amount_minor": 500}, {"idempotency-key": "4712"}
        first = await house.organizer.post(f"{path}/refunds", json=body, headers=headers)
        other = house.client(await house.new_key("write"))
        second = await other.post(f"{path}/refunds", json=body, headers=headers)
        assert [response.headers.get("idempotent-replayed") for response in (first, second)] == [None, "true"]
        assert provider.page_of(payment).refunded_minor == 500


async def test_if_match_does_not_refuse_the_repetition_of_an_interrupted_refund(monkeypatch):
    """The refund itself has changed the version."""
    async with a_shop() as (house, provider, event):
        path, payment = await paid(house, provider, event)
        payments = house.service.features.online_payments
        advance = payments.advance

        async def advance_and_fail(record):
            await advance(record)
            raise Unavailable("the database is gone")

        body = {"payment": payment, "amount_minor": 500}
        headers = {
            "idempotency-key": strong_key(),
            "if-match": (await house.organizer.get(path)).headers["etag"],
        }
        with monkeypatch.context() as patch:
            patch.setattr(payments, "advance", advance_and_fail)
            assert (
                await house.organizer.post(f"{path}/refunds", json=body, headers=headers)
            ).status_code == 503
        assert (await house.organizer.post(f"{path}/refunds", json=body, headers=headers)).status_code == 200
        assert provider.page_of(payment).refunded_minor == 500


async def test_refusal_distinguishes_disputed_from_fully_refunded_payments():
    async with a_shop() as (house, provider, event):
        path, payment = await paid(house, provider, event)

        async def refund():
            return await house.organizer.post(f"{path}/refunds", json={"payment": payment})

        async def is_disputed():
            return (await house.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()["items"]

        page = provider.page_of(payment)
        page.disputed, page.withdrawn_minor = True, page.opening.amount_minor
        await noticed(house, payment)
        await eventually(is_disputed)
        assert "dispute" in (await refund()).json()["errors"][0]["remedy"]

        page.withdrawn_minor = 0
        await noticed(house, payment)

        async def is_refunded():
            return (await refund()).is_success

        await eventually(is_refunded)
        assert (await refund()).json()["errors"][0]["remedy"] == "nothing is left of this payment"
