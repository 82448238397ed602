"""Correcting a mistyped e-mail address.

The stranger who owns the wrong address loses all links, and any refund account they entered is discarded.
"""

import re

import pytest

from tests.support.console.browsing import a_console, mails
from tests.support.house import EVENT, a_house, notices_of, person
from tests.support.payments.refund_files import IBAN, OTHER, Office
from tests.support.payments.shop import eventually
from tests.support.payments.transfers import TERMS
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.date_changes import a_course, take
from tests.support.series.priced_dates import PRICED

RIGHT = "ada@example.com"
CORRECTION = {"contact": {"email": RIGHT}}
ALL_BACK = {"returning": True, "refund_steps": [{"hours": 24, "percent": 100}]}
STRANGERS = {"account_holder": "Ada", "iban": OTHER}


async def status_of(house, link):
    return (await house.public.get(f"/v1/registrations/{link}")).status_code


async def enter_account(house, link):
    return (await house.public.put(f"/v1/registrations/{link}/refund-account", json=STRANGERS)).status_code


def mailed_link(house):
    (text,) = [mail.get_body(("plain",)).get_content() for to, mail in mails(house) if to == RIGHT]
    return re.search(r"/r/(\w+)", text)[1]


async def cancelled_by_stranger(house):
    office = Office(house, await house.open_event(**TERMS, **ALL_BACK))
    ada = await office.paid("Ada", IBAN)
    link = house.signer.link(ada["id"], 1)
    await house.public.post(f"/v1/registrations/{link}/cancel", json={})
    assert await enter_account(house, link) == 204
    return office, f"/v1/registrations/{ada['id']}", link


@pytest.mark.parametrize("rules_version", [10, 11])
async def test_the_address_is_corrected_while_a_refund_is_owed(rules_version):
    """The refund goes to the account that paid, and the right address gets a link."""
    async with a_house(rules_version=rules_version) as house:
        office, path, link = await cancelled_by_stranger(house)
        assert (await house.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert (await status_of(house, link), await status_of(house, mailed_link(house))) == (410, 200)
        assert await office.owed() == [("Ada", 2500, IBAN, None)]
        await house.organizer.post(f"{office.path}/refund-files/{(await office.make())['id']}/sent")
        again = await house.organizer.patch(path, json={"contact": {"email": "ada@example.net"}})
        assert (again.status_code, await status_of(house, mailed_link(house))) == (200, 410)


async def test_the_address_is_corrected_while_a_fee_is_retained():
    """Otherwise money that arrives later would be refunded to the stranger's account."""
    async with a_console() as (house, _, browser):
        office = Office(house, await house.open_event(**TERMS))
        ada, member = await office.paid("Ada", IBAN), await browser()
        await office.cancel(ada)
        assert await enter_account(house, house.signer.link(ada["id"], 1)) == 204
        await house.organizer.post(f"/v1/registrations/{ada['id']}/money-returns", json={"keep": True})
        await member.open(f"/console/events/{office.event}/people/{ada['id']}")
        await member.send({"action": "address", "address": RIGHT})
        await office.import_transfer(ada, IBAN, 10)
        assert await office.owed() == [("Ada", 1000, IBAN, None)]


async def test_a_file_with_the_strangers_account_cannot_be_downloaded():
    """The next file has the account that paid."""
    async with a_house() as house:
        office, path, _ = await cancelled_by_stranger(house)
        file = f"{office.path}/refund-files/{(await office.make())['id']}"
        await house.organizer.patch(path, json=CORRECTION)
        assert (await house.organizer.get(file)).json()["type"].endswith("refund_file_outdated")
        await house.organizer.delete(file)
        assert await office.transfers(await office.make()) == [(IBAN, "25.00")]


@pytest.mark.parametrize("rules_version", [10, 11])
async def test_console_corrects_the_address_for_a_cancelled_event(rules_version):
    async with a_console(rules_version=rules_version) as (house, _, browser):
        office = Office(house, await house.open_event(**TERMS))
        ada, member = await office.paid("Ada", IBAN), await browser()
        await house.organizer.post(f"{office.path}/cancel")
        assert "Correct e-mail address" in await member.open(
            f"/console/events/{office.event}/people/{ada['id']}"
        )
        await member.send({"action": "address", "address": RIGHT})
        assert await status_of(house, house.signer.link(ada["id"], 1)) == 410
        assert await status_of(house, mailed_link(house)) == 200


@pytest.mark.parametrize("rules_version", [10, 11])
async def test_correction_revokes_unclaimed_links_and_offers(rules_version):
    async with a_house(rules_version=rules_version) as house:
        event = await house.open_event(attendee_names=True, passing_on=True)
        seats = [{"category": "std"}, {"category": "std", "answers_later": True}]
        created = (await house.register(event, person() | {"seats": seats})).json()
        path = f"/v1/registrations/{created['link']}"
        first, second = (await house.public.get(path)).json()["registration"]["seats"]
        offer = (await house.public.post(f"{path}/offers", json={"seat": first["number"]})).json()["offer"]
        assert await status_of(house, second["claim_link"]) == 200
        await house.organizer.patch(f"/v1/registrations/{created['registration']['id']}", json=CORRECTION)
        assert await status_of(house, second["claim_link"]) == 410
        accepted = await house.public.post(
            f"/v1/offers/{offer}/accept", json={"contact": person("Eve")["contact"]}
        )
        assert accepted.is_client_error


async def rebooked(house, link, event):
    response = await take(house, link, event)
    assert response.status_code == 303, response.text
    new_link = re.search(r"/r/(\w+)", response.headers["location"])[1]
    return new_link, house.signer.read_link(new_link).registration


@pytest.mark.parametrize("rules_version", [10, 11])
@pytest.mark.parametrize("is_free", [True, False])
async def test_correction_revokes_links_from_before_a_rebooking(rules_version, is_free):
    """The old links lead to the current occurrence, and may give access to a refund."""
    async with a_house(rules_version=rules_version) as house:
        _, events = await a_course(house, **({} if is_free else TERMS | {"categories": EVENT["categories"]}))
        body = person() if is_free else person(payment="at_door")
        links = [(await house.register(events[0], body)).json()["link"]]
        for event in events[1:3]:
            link, registration = await rebooked(house, links[-1], event)
            links.append(link)
        await house.organizer.patch(f"/v1/registrations/{registration}", json=CORRECTION)
        assert [await status_of(house, link) for link in links] == [410] * 3


async def test_correcting_a_new_holder_with_the_buyers_address_keeps_the_buyers_link():
    async with a_house() as house:
        _, events = await a_course(house)
        first = (await house.register(events[0], person())).json()["link"]
        _, registration = await rebooked(house, first, events[1])
        path = f"/v1/registrations/{registration}"
        for name in ("Eve", "Ada"):
            await house.organizer.post(f"{path}/transfer", json={"contact": person(name)["contact"]})
        assert (await house.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert await status_of(house, first) == 200


async def test_correcting_a_former_holder_revokes_their_order_link_and_account():
    """The new holder is unaffected, and an erasure also removes the data from before the correction."""
    async with a_console() as (house, _, browser):
        office = Office(house, await house.open_event(**TERMS))
        ada, member = await office.paid("Ada", IBAN), await browser()
        path, old_link = f"/v1/registrations/{ada['id']}", house.signer.order_link(ada["id"], 1)
        wrong_key = (await house.ledger.registration(ada["id"])).box.key_id
        await house.organizer.post(f"{path}/transfer", json={"contact": person("Bo")["contact"]})
        await office.refund(ada)
        assert await enter_account(house, old_link) == 204
        (former,), bo = (
            (await house.organizer.get(path)).json()["former_holders"],
            house.signer.link(ada["id"], 2),
        )
        assert "former_holders" not in (await house.public.get(f"/v1/registrations/{bo}")).json()
        change = {"former_holder": {"order": former["order"], "email": RIGHT}}
        assert (
            (await house.public.patch(f"/v1/registrations/{bo}", json=change))
            .json()["type"]
            .endswith("organizers_only")
        )
        notices = await notices_of(house)
        assert "Ada, who passed the tickets on" in await member.open(
            f"/console/events/{office.event}/people/{ada['id']}"
        )
        await member.send({"action": "address", "order": former["order"], "address": RIGHT})
        assert await office.owed() == [("Ada", 2500, IBAN, None)]
        assert (await enter_account(house, old_link), await enter_account(house, mailed_link(house))) == (
            404,
            204,
        )
        assert (await status_of(house, bo), await notices_of(house)) == (200, notices)
        await house.organizer.post(f"{office.path}/erasures", json={"email": RIGHT})

        async def destroyed():
            return not await house.vault.keys([wrong_key])

        await eventually(destroyed)
        assert await office.owed() == [(None, 2500, None, None)]
        assert (await house.organizer.get(path)).json()["contact"]["name"] == "Bo"


async def test_correction_revokes_the_order_link_of_a_transferred_occurrence():
    async with a_house() as house:
        events = await open_dates(house, [3] * 2, **PRICED)
        created = (await book(house, booking(events, payment="at_door"))).json()
        kept, transferred = (house.signer.read_link(date["link"]).registration for date in created["dates"])
        await house.organizer.post(
            f"/v1/registrations/{transferred}/transfer", json={"contact": person("Bo")["contact"]}
        )
        assert await enter_account(house, house.signer.order_link(transferred, 1)) == 204
        await house.organizer.patch(f"/v1/registrations/{kept}", json=CORRECTION)
        assert await enter_account(house, house.signer.order_link(transferred, 1)) == 404
        view = (await house.organizer.get(f"/v1/registrations/{transferred}")).json()
        assert (view["contact"]["email"], view["former_holders"][0]["email"]) == ("bo@example.org", RIGHT)


@pytest.mark.parametrize("rules_version", [10, 11])
async def test_an_unpaid_order_of_a_cancelled_event_is_corrected(rules_version):
    """The payment may still arrive, and the resulting mail has a link to the refund."""
    async with a_console(rules_version=rules_version) as (house, _, browser):
        member = await browser()
        _, events = await a_course(house, **TERMS | {"categories": EVENT["categories"]})
        created = (await house.register(events[0], person(payment="transfer"))).json()
        await house.organizer.post(f"/v1/events/{events[0]}/cancel")
        by_registrant = await house.public.patch(f"/v1/registrations/{created['link']}", json=CORRECTION)
        assert by_registrant.is_client_error
        page = await member.open(f"/console/events/{events[0]}/people/{created['registration']['id']}")
        assert "Correct e-mail address" in page
        await member.send({"action": "address", "address": RIGHT})
        assert [await status_of(house, link) for link in (created["link"], mailed_link(house))] == [410, 200]


@pytest.mark.parametrize("rules_version", [10, 11])
async def test_correcting_a_rebooked_registration_also_corrects_its_successor(rules_version):
    async with a_house(rules_version=rules_version) as house:
        _, events = await a_course(house)
        created = (await house.register(events[0], person())).json()
        link, present = await rebooked(house, created["link"], events[1])
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await house.organizer.patch(path, json=CORRECTION)).status_code == 200
        assert [await status_of(house, old) for old in (created["link"], link)] == [410, 410]
        assert (await house.organizer.get(f"/v1/registrations/{present}")).json()["contact"]["email"] == RIGHT
