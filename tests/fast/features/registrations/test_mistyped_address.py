"""Tests of correcting a mistyped e-mail address.

The stranger who owns the wrong address loses all links (HTTP 410), and any refund account they entered is
discarded. `signer.link(id, n)` is the link of the nth holder, and an order link is what a buyer keeps after a
ticket transfer. Owed refunds are listed as (name, cents, IBAN, refund file id). Version 10 of the decision
rules is that of release 0.7.0.
"""

import re

import pytest

from tests.support.console.browsing import mails, running_console
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient
from tests.support.payments.shop import eventually
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, notices_of, order_body, running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.date_changes import create_rebookable_series, submit_date_change
from tests.support.series.priced_dates import PRICED

pytestmark = pytest.mark.extended

CORRECT_EMAIL = "ada@example.com"
CORRECTION = {"contact": {"email": CORRECT_EMAIL}}
FULL_REFUND_TERMS = {"returning": True, "refund_steps": [{"hours": 24, "percent": 100}]}
STRANGER_ACCOUNT = {"account_holder": "Ada", "iban": OTHER_IBAN}


async def status_of(platform, link):
    return (await platform.public.get(f"/v1/registrations/{link}")).status_code


async def enter_account(platform, link):
    return (
        await platform.public.put(f"/v1/registrations/{link}/refund-account", json=STRANGER_ACCOUNT)
    ).status_code


def mailed_link(platform):
    (text,) = [mail.get_body(("plain",)).get_content() for to, mail in mails(platform) if to == CORRECT_EMAIL]
    return re.search(r"/r/(\w+)", text)[1]


async def cancel_as_stranger(platform):
    """Let the stranger cancel Ada's paid order and enter their own IBAN.

    Return the client, the order's API path and the link.
    """
    refund_client = RefundFileClient(
        platform, await platform.open_event(**TRANSFER_PAYMENT, **FULL_REFUND_TERMS)
    )
    ada = await refund_client.create_paid_order("Ada", IBAN)
    link = platform.signer.link(ada["id"], 1)
    await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
    assert await enter_account(platform, link) == 204
    return refund_client, f"/v1/registrations/{ada['id']}", link


@pytest.mark.parametrize("snapshot", ["", "corrections/refund-owed"])
async def test_the_address_is_corrected_while_a_refund_is_owed(snapshot):
    """The refund goes to the account that paid, and the right address gets a link.

    In the snapshot, rules 10 have decided `cancel_as_stranger`.
    """
    async with running_platform(snapshot=snapshot) as platform:
        if snapshot:
            refund_client = RefundFileClient(platform, platform.recorded["event"])
            path, link = platform.recorded["path"], platform.recorded["link"]
        else:
            refund_client, path, link = await cancel_as_stranger(platform)
        assert (await platform.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert await status_of(platform, link) == 410
        assert await status_of(platform, mailed_link(platform)) == 200
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]
        await platform.organizer.post(
            f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}/sent"
        )
        second_correction = await platform.organizer.patch(
            path, json={"contact": {"email": "ada@example.net"}}
        )
        assert (second_correction.status_code, await status_of(platform, mailed_link(platform))) == (200, 410)


async def test_the_address_is_corrected_while_a_fee_is_retained():
    """Otherwise money that arrives later would be refunded to the stranger's account."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        member = await sign_in()
        await refund_client.cancel(ada)
        assert await enter_account(platform, platform.signer.link(ada["id"], 1)) == 204
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/money-returns", json={"keep": True})
        await member.open(f"/console/events/{refund_client.event}/people/{ada['id']}")
        await member.send({"action": "address", "address": CORRECT_EMAIL})
        await refund_client.import_transfer(ada, IBAN, 10)
        assert await refund_client.pending_refunds() == [("Ada", 1000, IBAN, None)]


async def test_a_file_with_the_strangers_account_cannot_be_downloaded():
    """The next file has the account that paid."""
    async with running_platform() as platform:
        refund_client, path, _ = await cancel_as_stranger(platform)
        file = f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}"
        await platform.organizer.patch(path, json=CORRECTION)
        assert (await platform.organizer.get(file)).json()["type"].endswith("refund_file_outdated")
        await platform.organizer.delete(file)
        assert await refund_client.transfers(await refund_client.create_file()) == [(IBAN, "25.00")]


async def test_console_corrects_the_address_for_a_cancelled_event():
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        member = await sign_in()
        await platform.organizer.post(f"{refund_client.path}/cancel")
        assert "Correct e-mail address" in await member.open(
            f"/console/events/{refund_client.event}/people/{ada['id']}"
        )
        await member.send({"action": "address", "address": CORRECT_EMAIL})
        assert await status_of(platform, platform.signer.link(ada["id"], 1)) == 410
        assert await status_of(platform, mailed_link(platform)) == 200


async def test_correction_revokes_unclaimed_links_and_offers():
    async with running_platform() as platform:
        event = await platform.open_event(attendee_names=True, passing_on=True)
        tickets = [{"category": "std"}, {"category": "std", "answers_later": True}]
        created = (await platform.register(event, order_body() | {"seats": tickets})).json()
        path = f"/v1/registrations/{created['link']}"
        first, second = (await platform.public.get(path)).json()["registration"]["seats"]
        offer = (await platform.public.post(f"{path}/offers", json={"seat": first["number"]})).json()["offer"]
        assert await status_of(platform, second["claim_link"]) == 200
        await platform.organizer.patch(f"/v1/registrations/{created['registration']['id']}", json=CORRECTION)
        assert await status_of(platform, second["claim_link"]) == 410
        accepted = await platform.public.post(
            f"/v1/offers/{offer}/accept", json={"contact": order_body("Eve")["contact"]}
        )
        assert accepted.is_client_error


async def rebook_to(platform, link, event):
    response = await submit_date_change(platform, link, event)
    assert response.status_code == 303, response.text
    new_link = re.search(r"/r/(\w+)", response.headers["location"])[1]
    return new_link, platform.signer.read_link(new_link).registration


@pytest.mark.parametrize("is_free", [True, False])
async def test_correction_revokes_links_from_before_a_rebooking(is_free):
    """The old links lead to the current occurrence, and may give access to a refund."""
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, **({} if is_free else TRANSFER_PAYMENT | {"categories": EVENT["categories"]})
        )
        body = order_body() if is_free else order_body(payment="at_door")
        links = [(await platform.register(events[0], body)).json()["link"]]
        for event in events[1:3]:
            link, registration = await rebook_to(platform, links[-1], event)
            links.append(link)
        await platform.organizer.patch(f"/v1/registrations/{registration}", json=CORRECTION)
        assert [await status_of(platform, link) for link in links] == [410] * 3


async def test_correcting_a_new_holder_with_the_buyers_address_keeps_the_buyers_link():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        first = (await platform.register(events[0], order_body())).json()["link"]
        _, registration = await rebook_to(platform, first, events[1])
        path = f"/v1/registrations/{registration}"
        for name in ("Eve", "Ada"):
            await platform.organizer.post(f"{path}/transfer", json={"contact": order_body(name)["contact"]})
        assert (await platform.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert await status_of(platform, first) == 200


async def test_correcting_a_former_holder_revokes_their_order_link_and_account():
    """The new holder is unaffected, and an erasure also removes the data from before the correction."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        member = await sign_in()
        path = f"/v1/registrations/{ada['id']}"
        old_link = platform.signer.order_link(ada["id"], 1)
        mistyped_key_id = (await platform.ledger.registration(ada["id"])).payload.key_id
        await platform.organizer.post(f"{path}/transfer", json={"contact": order_body("Bo")["contact"]})
        await refund_client.refund(ada)
        assert await enter_account(platform, old_link) == 204
        (former,), new_holder_link = (
            (await platform.organizer.get(path)).json()["former_holders"],
            platform.signer.link(ada["id"], 2),
        )
        assert (
            "former_holders" not in (await platform.public.get(f"/v1/registrations/{new_holder_link}")).json()
        )
        change = {"former_holder": {"order": former["order"], "email": CORRECT_EMAIL}}
        assert (
            (await platform.public.patch(f"/v1/registrations/{new_holder_link}", json=change))
            .json()["type"]
            .endswith("organizers_only")
        )
        notices = await notices_of(platform)
        assert "Ada, who passed the tickets on" in await member.open(
            f"/console/events/{refund_client.event}/people/{ada['id']}"
        )
        await member.send({"action": "address", "order": former["order"], "address": CORRECT_EMAIL})
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]
        assert await enter_account(platform, old_link) == 404
        assert await enter_account(platform, mailed_link(platform)) == 204
        assert (await status_of(platform, new_holder_link), await notices_of(platform)) == (200, notices)
        await platform.organizer.post(f"{refund_client.path}/erasures", json={"email": CORRECT_EMAIL})

        async def destroyed():
            return not await platform.vault.keys([mistyped_key_id])

        await eventually(destroyed)
        assert await refund_client.pending_refunds() == [(None, 2500, None, None)]
        assert (await platform.organizer.get(path)).json()["contact"]["name"] == "Bo"


async def test_correction_revokes_the_order_link_of_a_transferred_occurrence():
    async with running_platform() as platform:
        events = await open_dates(platform, [3] * 2, **PRICED)
        created = (await book(platform, booking_body(events, payment="at_door"))).json()
        kept, transferred = (
            platform.signer.read_link(date["link"]).registration for date in created["dates"]
        )
        await platform.organizer.post(
            f"/v1/registrations/{transferred}/transfer", json={"contact": order_body("Bo")["contact"]}
        )
        assert await enter_account(platform, platform.signer.order_link(transferred, 1)) == 204
        await platform.organizer.patch(f"/v1/registrations/{kept}", json=CORRECTION)
        assert await enter_account(platform, platform.signer.order_link(transferred, 1)) == 404
        view = (await platform.organizer.get(f"/v1/registrations/{transferred}")).json()
        assert view["contact"]["email"] == "bo@example.org"
        assert view["former_holders"][0]["email"] == CORRECT_EMAIL


async def test_an_unpaid_order_of_a_cancelled_event_is_corrected():
    """The payment may still arrive, and the resulting mail has a link to the refund."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        _, events = await create_rebookable_series(
            platform, **TRANSFER_PAYMENT | {"categories": EVENT["categories"]}
        )
        created = (await platform.register(events[0], order_body(payment="transfer"))).json()
        await platform.organizer.post(f"/v1/events/{events[0]}/cancel")
        by_registrant = await platform.public.patch(f"/v1/registrations/{created['link']}", json=CORRECTION)
        assert by_registrant.is_client_error
        page = await member.open(f"/console/events/{events[0]}/people/{created['registration']['id']}")
        assert "Correct e-mail address" in page
        await member.send({"action": "address", "address": CORRECT_EMAIL})
        assert [await status_of(platform, link) for link in (created["link"], mailed_link(platform))] == [
            410,
            200,
        ]


async def test_correcting_a_rebooked_registration_also_corrects_its_successor():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        created = (await platform.register(events[0], order_body())).json()
        link, current_id = await rebook_to(platform, created["link"], events[1])
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await platform.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert [await status_of(platform, old_link) for old_link in (created["link"], link)] == [410, 410]
        assert (await platform.organizer.get(f"/v1/registrations/{current_id}")).json()["contact"][
            "email"
        ] == CORRECT_EMAIL


@pytest.mark.parametrize("snapshot", ["corrections/rebooked-free", "corrections/rebooked-priced"])
@pytest.mark.parametrize("corrected", [0, -1], ids=["first", "current"])
async def test_correction_covers_the_rebookings_of_rules_10(snapshot, corrected):
    """An order was rebooked twice. The snapshot has the ids and links of its three registrations."""
    async with running_platform(snapshot=snapshot) as platform:
        paths = [f"/v1/registrations/{registration}" for registration in platform.recorded["ids"]]
        assert (await platform.organizer.patch(paths[corrected], json=CORRECTION)).status_code == 200
        assert [await status_of(platform, link) for link in platform.recorded["links"]] == [410] * 3
        assert (await platform.organizer.get(paths[-1])).json()["contact"]["email"] == CORRECT_EMAIL
