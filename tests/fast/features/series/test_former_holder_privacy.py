"""Tests what a former ticket holder (the giver) can see after the recipient rebooks to another date.

The giver sees the new date only if the giver's payment moves there. With `whole`, the entire registration is
transferred; otherwise only its ticket is. `/money-returns` is the refund endpoint.
"""

import re

import pytest

from tests.support.payments.refunds import BO, buy_online, wait_for_recorded_refund
from tests.support.payments.shop import online_shop, start_online_payment
from tests.support.series.date_changes import create_rebookable_series, link_of, submit_date_change
from tests.support.site.order_page import fetch_page_text
from veltrix.domain.identifiers import received_id
from veltrix.domain.notices import paying_previous_holders

pytestmark = [
    pytest.mark.extended,
    pytest.mark.usefixtures("nothing_is_cached"),
    pytest.mark.parametrize("whole", [True, False]),
]
PAID_ONLINE = {"payment": {"online": {}}, "categories": [{"key": "std", "price": {"amount_minor": 2500}}]}


async def give_away_and_cancel_date(platform, provider, event, whole):
    """Buy a ticket, transfer it to Bo and cancel the event.

    Return the giver's link, the payment id and the id of the recipient's registration.
    """
    registration, link, payment = await buy_online(platform, provider, event)
    body = BO if whole else BO | {"seat": 1}
    assert (await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)).is_success
    assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
    if whole:
        return platform.signer.order_link(registration, holder=1), payment, registration
    return link, payment, received_id(registration, ticket_number=1)


async def visible_to(platform, link):
    """Return the order page, the exported events and the invoices that a link shows."""
    export = (await platform.public.get(f"/v1/registrations/{link}/export")).json()
    invoices = (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()
    return await fetch_page_text(platform, f"/r/{link}"), export["events"], invoices


async def test_refunded_giver_sees_no_change_when_the_recipient_buys_another_date(whole):
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, **PAID_ONLINE)
        giver_link, payment, recipient_id = await give_away_and_cancel_date(
            platform, provider, events[0], whole
        )
        await platform.organizer.post(f"/v1/registrations/{recipient_id}/money-returns", json={})
        await wait_for_recorded_refund(platform, provider, payment, 2500)
        before = await visible_to(platform, giver_link)

        moved = await submit_date_change(platform, await link_of(platform, recipient_id), events[1])
        (recipient_link,) = re.findall(r"/r/(\w+)", moved.headers["location"])
        assert await visible_to(platform, giver_link) == before

        provider.pay((await start_online_payment(platform, recipient_link))["id"])
        await platform.public.get(f"/r/{recipient_link}/paid")
        assert await visible_to(platform, giver_link) == before
        original = await platform.ledger.registration(recipient_id)
        replacement = await platform.ledger.registration(original.account.rebooked.to)
        assert (replacement.status, paying_previous_holders(replacement)) == ("confirmed", [])


async def test_giver_sees_the_date_that_the_givers_money_pays_for(whole):
    async with online_shop() as (platform, provider, _):
        _, events = await create_rebookable_series(platform, **PAID_ONLINE)
        giver_link, _, recipient_id = await give_away_and_cancel_date(platform, provider, events[0], whole)
        await submit_date_change(platform, await link_of(platform, recipient_id), events[1])
        assert re.search(r"25\sMar", await fetch_page_text(platform, f"/r/{giver_link}"))
