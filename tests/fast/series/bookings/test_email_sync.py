"""An e-mail correction applies to all dates of a booking or pass, and keeps the buyer's access to
invoices.
"""

import json
from dataclasses import replace

import pytest

from tests.support.console.browsing import mails
from tests.support.house import a_house, person, strong_key
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.payments.shop import eventually
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.passes import a_card, a_sale
from tests.support.series.passes import book as visit
from tests.support.series.priced_dates import PRICED, a_course
from tests.support.series.series import dates as dates_of
from tests.support.site.links import link_in
from veltrix.jobs.runner import JobRunner
from veltrix.ports.access import Scope
from veltrix.web.authentication import new_api_key

RIGHT = "ada@example.com"


async def id_of(house, link):
    """Return the id of the registration behind a link."""
    return (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]


async def link_of(house, registration):
    """Return the present link of a registration."""
    return house.signer.link(registration, (await house.ledger.registration(registration)).holder)


async def correct(house, registration, client=None):
    """Correct the address as the organizer and return the new link."""
    body = {"contact": {"email": RIGHT}}
    response = await (client or house.organizer).patch(f"/v1/registrations/{registration}", json=body)
    assert response.status_code == 200, response.text
    return await link_of(house, registration)


async def pass_on(house, registration):
    """Transfer the registration to Bo and return his link."""
    body = {"contact": person("Bo")["contact"]}
    response = await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)
    assert response.status_code == 200, response.text
    return await link_of(house, registration)


async def addresses(house, ids):
    """Return the contact address of each registration."""
    views = [
        (await house.organizer.get(f"/v1/registrations/{registration_id}")).json() for registration_id in ids
    ]
    return [view["contact"]["email"] for view in views]


async def led_to(house, link):
    """Return the ids of all registrations that the link gives access to."""
    dates = (await house.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    return [item["registration"] for item in dates]


@pytest.mark.parametrize(("rules_version", "seen"), [(8, []), (9, [(False, 2500)])])
async def test_invoice_stays_visible_after_a_correction_but_not_after_a_transfer(rules_version, seen):
    """Rules version 8 also hid the invoice after a correction."""
    async with a_house(rules_version=rules_version) as house:
        await house.adopted()
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        created = await house.register(
            await house.open_event(**PRICED), person(payment="at_door", invoice={})
        )
        ada = created.json()["registration"]["id"]
        assert await invoices(house, await correct(house, ada)) == seen
        assert await invoices(house, await pass_on(house, ada)) == []
        assert await invoices(house, await correct(house, ada)) == []


async def test_requested_receipt_is_still_issued_after_a_correction():
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
        created = await house.register(
            await house.open_event(**PRICED), person(payment="at_door", invoice={})
        )
        ada = created.json()["registration"]["id"]
        link = await correct(house, ada)
        await house.organizer.post(f"/v1/registrations/{ada}/payments", json={"amount_minor": 2500})
        assert await invoices(house, link) == [(False, 2500)]


async def test_correction_applies_to_cancelled_dates_but_not_transferred_ones():
    """One mail has the new links, no job stores the address, and an erasure also destroys the old data."""
    async with a_house(partitions=3) as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(house, [3] * 4, **PRICED)
        created = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
        old_links = [item["link"] for item in created["dates"]]
        ids = [await id_of(house, item) for item in old_links]
        await eventually(lambda: invoices(house, old_links[0]))
        await house.organizer.post(f"/v1/registrations/{ids[0]}/cancel", json={})
        bo, before = await pass_on(house, ids[3]), len(mails(house))
        wrong_key = (await house.ledger.registration(ids[2])).box.key_id
        link = await correct(house, ids[1])
        assert await addresses(house, ids) == [RIGHT, RIGHT, RIGHT, "bo@example.org"]
        assert (await led_to(house, link), await led_to(house, bo)) == (ids[1:3], ids[3:])
        assert (bool(await invoices(house, link)), await invoices(house, bo)) == (True, [])
        for item in old_links:
            assert "link_replaced" in (await house.public.get(f"/v1/registrations/{item}/dates")).text
        ((to, mail),) = mails(house)[before:]
        text = mail.get_body(("plain",)).get_content()
        assert to == RIGHT
        assert [await link_of(house, item) in text for item in ids] == [False, True, True, False]
        assert "example.com" not in json.dumps((await house.organizer.get("/v1/jobs")).json())
        await house.organizer.post(f"/v1/events/{events[2]}/erasures", json={"email": RIGHT})

        async def destroyed():
            return not await house.vault.keys([wrong_key])

        await eventually(destroyed)


async def test_self_service_email_change_applies_to_all_dates():
    """This includes a cancelled date, and a date for which the new address already has a ticket."""
    async with a_house() as house:
        created, ids = await a_course(house)
        link, events = created["dates"][0]["link"], [item["event"] for item in created["dates"]]
        await house.organizer.post(f"/v1/events/{events[1]}/cancel", json={})
        await house.register(events[2], person(payment="at_door", contact={"name": "Ada", "email": RIGHT}))
        assert "all your dates" in (await house.public.get(f"/r/{link}/address")).text
        await house.public.post(f"/r/{link}/address", data={"key": strong_key(), "email": RIGHT})
        path = link_in(mails(house)[-1][1])
        assert "all your dates" in (await house.public.get(path)).text
        assert (await house.public.post(path, data={"key": strong_key()})).status_code == 303
        assert await addresses(house, ids) == [RIGHT] * 3


async def test_old_links_do_not_reveal_the_new_link_while_the_correction_job_is_pending(monkeypatch):
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(house, [3] * 3, **PRICED)
        created = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
        old_links = [item["link"] for item in created["dates"]]
        ids = [await id_of(house, item) for item in old_links]
        await eventually(lambda: invoices(house, old_links[0]))

        async def postpone_job(record, _wait_s):
            return record

        monkeypatch.setattr(house.service.jobs, "run_now", postpone_job)
        link = await correct(house, ids[0])
        assert (await led_to(house, old_links[1]), await invoices(house, old_links[1])) == (ids[1:], [])
        assert link not in (await house.public.get(f"/r/{old_links[1]}?all=1")).text
        (job,) = await house.service.jobs.records.page("acme", 1, event=events[0])
        await JobRunner.run_now(house.service.jobs, job, 30)
        assert await led_to(house, link) == ids


async def test_restricted_api_key_corrects_only_its_own_events():
    """Otherwise the key's owner could obtain the links for other events."""
    async with a_house() as house:
        created, ids = await a_course(house)
        key, text = new_api_key("acme", [Scope.WRITE], house.entropy, house.clock)
        await house.access.add(replace(key, events=frozenset(item["event"] for item in created["dates"][:2])))
        link = await correct(house, ids[0], house.client(text))
        assert await addresses(house, ids) == [RIGHT, RIGHT, "ada@example.org"]
        assert (await led_to(house, link), await led_to(house, created["dates"][2]["link"])) == (
            ids[:2],
            ids[2:],
        )


@pytest.mark.parametrize("corrected", [0, 1], ids=["card", "visit"])
async def test_correcting_a_pass_or_a_visit_updates_the_pass_and_all_visits(corrected):
    async with a_house(partitions=2) as house:
        series, sale = await a_sale(house)
        links = [await a_card(house, sale)]
        for date in (await dates_of(house, series))[:2]:
            links.append((await visit(house, links[0], date["event"])).json()["link"])
        ids = [await id_of(house, item) for item in links]
        await correct(house, ids[corrected])
        assert await addresses(house, ids) == [RIGHT] * 3
        card, *visits = [await link_of(house, item) for item in ids]
        views = (await house.public.get(f"/v1/registrations/{card}/visits")).json()["items"]
        assert {item["link"] for item in views} == set(visits)
        assert card in mails(house)[-1][1].get_body(("plain",)).get_content()
