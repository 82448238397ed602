"""After a corrected address, the same person goes on with their invoices, all their dates and their card."""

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
    """The id of the registration behind a link."""
    return (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]


async def link_of(house, registration):
    """The present link of a registration."""
    return house.signer.link(registration, (await house.ledger.registration(registration)).holder)


async def correct(house, registration, client=None):
    """The organizer corrects the address; the new link."""
    body = {"contact": {"email": RIGHT}}
    answer = await (client or house.organizer).patch(f"/v1/registrations/{registration}", json=body)
    assert answer.status_code == 200, answer.text
    return await link_of(house, registration)


async def pass_on(house, registration):
    """Bo gets a registration; his link."""
    body = {"contact": person("Bo")["contact"]}
    answer = await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)
    assert answer.status_code == 200, answer.text
    return await link_of(house, registration)


async def addresses(house, ids):
    """To which address the mails of each registration go."""
    found = [(await house.organizer.get(f"/v1/registrations/{each}")).json() for each in ids]
    return [each["contact"]["email"] for each in found]


async def led_to(house, link):
    """The registrations to which a link leads, with its own."""
    dates = (await house.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    return [each["registration"] for each in dates]


@pytest.mark.parametrize(("rules_version", "seen"), [(8, []), (9, [(False, 2500)])])
async def test_the_buyer_keeps_their_invoice(rules_version, seen):
    """Whoever gets the ticket from them does not see it, also after a correction of their own. Old rules
    decide as they did."""
    async with a_house(rules_version=rules_version) as house:
        await house.adopted()
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        made = await house.register(await house.open_event(**PRICED), person(payment="at_door", invoice={}))
        ada = made.json()["registration"]["id"]
        assert await invoices(house, await correct(house, ada)) == seen
        assert await invoices(house, await pass_on(house, ada)) == []
        assert await invoices(house, await correct(house, ada)) == []


async def test_a_receipt_that_was_ordered_still_comes():
    """It is written when the money arrives."""
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
        made = await house.register(await house.open_event(**PRICED), person(payment="at_door", invoice={}))
        ada = made.json()["registration"]["id"]
        link = await correct(house, ada)
        await house.organizer.post(f"/v1/registrations/{ada}/payments", json={"amount_minor": 2500})
        assert await invoices(house, link) == [(False, 2500)]


async def test_one_correction_is_for_all_dates():
    """Also for one that was given back, which has the invoice, but not for one that was passed on. One mail
    has the new links, no job has the address, and an erasure finds what was sealed under the wrong one."""
    async with a_house(partitions=3) as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(house, [3] * 4, **PRICED)
        made = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
        old = [each["link"] for each in made["dates"]]
        ids = [await id_of(house, each) for each in old]
        await eventually(lambda: invoices(house, old[0]))
        await house.organizer.post(f"/v1/registrations/{ids[0]}/cancel", json={})
        bo, before = await pass_on(house, ids[3]), len(mails(house))
        wrong_key = (await house.ledger.registration(ids[2])).box.key_id
        link = await correct(house, ids[1])
        assert await addresses(house, ids) == [RIGHT, RIGHT, RIGHT, "bo@example.org"]
        assert (await led_to(house, link), await led_to(house, bo)) == (ids[1:3], ids[3:])
        assert (bool(await invoices(house, link)), await invoices(house, bo)) == (True, [])
        for each in old:
            assert "link_replaced" in (await house.public.get(f"/v1/registrations/{each}/dates")).text
        ((to, mail),) = mails(house)[before:]
        text = mail.get_body(("plain",)).get_content()
        assert to == RIGHT
        assert [await link_of(house, each) in text for each in ids] == [False, True, True, False]
        assert "example.com" not in json.dumps((await house.organizer.get("/v1/jobs")).json())
        await house.organizer.post(f"/v1/events/{events[2]}/erasures", json={"email": RIGHT})

        async def destroyed():
            return not await house.vault.keys([wrong_key])

        await eventually(destroyed)


async def test_people_change_it_for_all_dates():
    """The page says so before. A cancelled date follows, and one where the address has a ticket already."""
    async with a_house() as house:
        made, ids = await a_course(house)
        link, events = made["dates"][0]["link"], [each["event"] for each in made["dates"]]
        await house.organizer.post(f"/v1/events/{events[1]}/cancel", json={})
        await house.register(events[2], person(payment="at_door", contact={"name": "Ada", "email": RIGHT}))
        assert "all your dates" in (await house.public.get(f"/r/{link}/address")).text
        await house.public.post(f"/r/{link}/address", data={"key": strong_key(), "email": RIGHT})
        path = link_in(mails(house)[-1][1])
        assert "all your dates" in (await house.public.get(path)).text
        assert (await house.public.post(path, data={"key": strong_key()})).status_code == 303
        assert await addresses(house, ids) == [RIGHT] * 3


async def test_the_wrong_address_does_not_lead_to_the_right_one(monkeypatch):
    """While the other dates are not corrected yet, their links show neither the new one nor its invoice.
    They follow, although the request did not live to say that it was decided."""
    async with a_house() as house:
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(house, [3] * 3, **PRICED)
        made = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
        old = [each["link"] for each in made["dates"]]
        ids = [await id_of(house, each) for each in old]
        await eventually(lambda: invoices(house, old[0]))

        async def later(record, _wait_s):
            return record

        monkeypatch.setattr(house.service.jobs, "run_now", later)
        link = await correct(house, ids[0])
        assert (await led_to(house, old[1]), await invoices(house, old[1])) == (ids[1:], [])
        assert link not in (await house.public.get(f"/r/{old[1]}?all=1")).text
        (job,) = await house.service.jobs.records.page("acme", 1, event=events[0])
        await JobRunner.run_now(house.service.jobs, job, 30)
        assert await led_to(house, link) == ids


async def test_a_key_corrects_only_the_dates_that_it_sees():
    """Otherwise it could have the links of other events sent to itself."""
    async with a_house() as house:
        made, ids = await a_course(house)
        key, text = new_api_key("acme", [Scope.WRITE], house.entropy, house.clock)
        await house.access.add(replace(key, events=frozenset(each["event"] for each in made["dates"][:2])))
        link = await correct(house, ids[0], house.client(text))
        assert await addresses(house, ids) == [RIGHT, RIGHT, "ada@example.org"]
        assert (await led_to(house, link), await led_to(house, made["dates"][2]["link"])) == (
            ids[:2],
            ids[2:],
        )


@pytest.mark.parametrize("corrected", [0, 1], ids=["card", "visit"])
async def test_a_card_and_its_visits_stay_together(corrected):
    """Wherever the address is corrected."""
    async with a_house(partitions=2) as house:
        series, sale = await a_sale(house)
        links = [await a_card(house, sale)]
        for date in (await dates_of(house, series))[:2]:
            links.append((await visit(house, links[0], date["event"])).json()["link"])
        ids = [await id_of(house, each) for each in links]
        await correct(house, ids[corrected])
        assert await addresses(house, ids) == [RIGHT] * 3
        card, *visits = [await link_of(house, each) for each in ids]
        found = (await house.public.get(f"/v1/registrations/{card}/visits")).json()["items"]
        assert {each["link"] for each in found} == set(visits)
        assert card in mails(house)[-1][1].get_body(("plain",)).get_content()
