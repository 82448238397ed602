"""Transferring a multi-visit pass, or a ticket booked with one.

A withdrawal is the buyer's statutory cancellation of the pass.
"""

import pytest

from tests.support.console.browsing import mails
from tests.support.house import a_house, person, strong_key
from tests.support.payments.shop import came, eventually
from tests.support.series.date_changes import link_of, registration
from tests.support.series.passes import a_card, a_sale, act, book
from tests.support.series.series import dates, settled
from tests.support.site.order_page import read
from veltrix.domain.commands import Cancel
from veltrix.domain.decider import NEWEST_RULES
from veltrix.domain.identifiers import received_id
from veltrix.jobs.system_commands import SystemCommands

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def used_pass(house):
    """Buy a pass and book one visit. Return the pass link, the visit link and the series' events."""
    series, sale = await a_sale(house, changeable_until=2, passing_on=True)
    events = [occurrence["event"] for occurrence in await dates(house, series)]
    link = await a_card(house, sale, begin=True)
    return link, (await book(house, link, events[0])).json()["link"], events


async def transfer(house, ref, name="Bob", *, whole=False):
    """Transfer a registration or its ticket as the organizer, and return the new holder's registration id."""
    client = house.public if ref.startswith("r1") else house.organizer
    before = (await client.get(f"/v1/registrations/{ref}")).json()["registration"]
    seat = before["seats"][0]["number"]
    body = {"contact": person(name)["contact"]} | ({} if whole else {"seat": seat})
    response = await house.organizer.post(f"/v1/registrations/{before['id']}/transfer", json=body)
    assert response.is_success, response.text
    return before["id"] if whole else received_id(before["id"], seat)


async def rebook(house, link, event):
    path, headers = f"/v1/registrations/{link}/other-dates", {"idempotency-key": strong_key()}
    return await house.public.post(path, json={"event": event}, headers=headers)


@pytest.mark.parametrize("rules", [10, NEWEST_RULES])
async def test_a_withdrawal_cancels_a_ticket_that_was_transferred(rules):
    async with a_house(rules_version=rules) as house:
        link, visit, _ = await used_pass(house)
        ticket = await transfer(house, await transfer(house, visit), "Cy")
        assert (await act(house, link, "withdraw")).is_success
        await came(house, ticket, "cancelled")


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize("rules", [11, NEWEST_RULES])
async def test_a_transferred_ticket_that_is_cancelled_in_time_returns_its_visit(rules, whole):
    async with a_house(rules_version=rules) as house:
        link, visit, _ = await used_pass(house)
        left = (await registration(house, link))["card"]["left"]
        ticket = await transfer(house, visit, whole=whole)
        assert (await house.organizer.post(f"/v1/registrations/{ticket}/cancel", json={})).is_success

        async def is_returned():
            return (await registration(house, link))["card"]["left"] == left + 1

        await eventually(is_returned)


async def test_a_withdrawal_cancels_a_ticket_that_is_transferred_at_that_moment(monkeypatch):
    """The transfer is decided just before the cancellation."""
    submit, received = SystemCommands.submit_named, []
    async with a_house() as house:
        link, visit, _ = await used_pass(house)

        async def transfer_first(self, entry, command, about, name):
            if isinstance(command, Cancel) and not received:
                received.append(await transfer(house, visit))
            return await submit(self, entry, command, about, name)

        async def was_transferred():
            return received

        monkeypatch.setattr(SystemCommands, "submit_named", transfer_first)
        assert (await act(house, link, "withdraw")).is_success
        await came(house, (await eventually(was_transferred))[0], "cancelled")


async def test_a_withdrawal_charges_a_transferred_ticket_that_was_checked_in():
    """One of three visits costs 10 of 30 euros."""
    async with a_house() as house:
        link, visit, events = await used_pass(house)
        ticket = await registration(house, await link_of(house, await transfer(house, visit)))
        scan = {"ticket": ticket["seats"][0]["ticket"], "scan_id": "scan-0001"}
        checked_in = await house.organizer.post(f"/v1/events/{events[0]}/check-ins", json=scan)
        assert checked_in.is_success, checked_in.text
        assert (await act(house, link, "withdraw")).json()["registration"]["payment"]["total_minor"] == 1000


@pytest.mark.parametrize("whole", [False, True])
async def test_the_new_holder_gets_the_remaining_visits_and_sees_none_of_the_others(whole):
    """The previous holder keeps her ticket. If she cancels it, the visit returns to the transferred pass."""
    async with a_house() as house:
        link, visit, events = await used_pass(house)
        bob_link = await link_of(house, await transfer(house, link, whole=whole))

        async def balance():
            return (await house.public.get(f"/v1/registrations/{bob_link}/visits")).json()

        async def is_unused():
            return (await balance())["left"] == 3

        assert ((await balance())["left"], (await balance())["items"]) == (2, [])
        assert visit not in (await house.public.get(f"/r/{bob_link}")).text
        assert bob_link not in (await house.public.get(f"/r/{visit}")).text
        assert (await act(house, visit, "cancel")).is_success
        await eventually(is_unused)
        bob_visit = (await book(house, bob_link, events[1])).json()
        assert (await balance())["items"] == [bob_visit]


async def test_withdrawal_by_the_new_holder_cancels_the_previous_holders_visits():
    async with a_house() as house:
        link, visit, _ = await used_pass(house)
        ticket = (await registration(house, visit))["id"]
        assert (await act(house, await link_of(house, await transfer(house, link)), "withdraw")).is_success
        await came(house, ticket, "cancelled")


@pytest.mark.parametrize("whole", [False, True])
async def test_the_previous_holder_is_not_promised_the_visit_back(whole):
    """A cancelled visit returns to the pass, which now belongs to the new holder."""
    async with a_house() as house:
        link, visit, events = await used_pass(house)
        promises = ("To keep the visit", "returns to your pass", "on your pass.")

        async def promised(ticket):
            page = " ".join([await read(house, f"/r/{ticket}{path}") for path in ("", "/cancel", "/date")])
            return [promise for promise in promises if promise in page]

        assert await promised(visit)
        bob_link = await link_of(house, await transfer(house, link, whole=whole))
        assert not await promised(visit)
        assert await promised((await book(house, bob_link, events[1])).json()["link"])
        series = (await house.ledger.event(events[0])).event.spec.series.id
        change = {"event": events[0], "what": "cancel"}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=change)).is_success
        await settled(house, series)
        texts = {mail["to"]: mail.get_body(("plain",)).get_content() for _, mail in mails(house)}
        assert {to: "returns to your pass" in text for to, text in texts.items()} == {
            "ada@example.org": False,
            "bob@example.org": True,
        }


async def test_a_transferred_ticket_names_its_pass_and_is_not_rebooked():
    """The ticket's new holder gets no access to the pass."""
    async with a_house() as house:
        link, visit, events = await used_pass(house)
        cy_link = await link_of(house, await transfer(house, await transfer(house, visit), "Cy"))
        assert (await registration(house, cy_link))["booked_with"] == (await registration(house, link))["id"]
        assert (await rebook(house, cy_link, events[1])).status_code == 409
        assert "Change date" not in (await house.public.get(f"/r/{cy_link}")).text
        for path in ("", "/cancel", "/date"):
            page = (await house.public.get(f"/r/{cy_link}{path}")).text
            assert link not in page and "your pass" not in page


async def test_a_ticket_that_rules_11_transferred_keeps_its_visit_when_it_is_rebooked():
    """Such a ticket has no reference to its visit. A withdrawal must still cancel its replacement."""
    async with a_house(rules_version=11) as house:
        link, visit, events = await used_pass(house)
        bob_link = await link_of(house, await transfer(house, visit))
        await house.adopt_newest_rules()
        replacement = await registration(house, (await rebook(house, bob_link, events[1])).json()["link"])
        visits = house.service.features.passes.visits
        stored = await house.ledger.registration((await registration(house, link))["id"])
        [record] = await visits.used_visits("acme", stored)
        assert (await visits.advance(record)).value.stage == "booked"
        assert (await act(house, link, "withdraw")).is_success
        await came(house, replacement["id"], "cancelled")


@pytest.mark.parametrize("rebookings", [0, 1])
async def test_a_ticket_that_rules_11_transferred_is_not_rebooked_from_a_cancelled_date(rebookings):
    """The visit is restored to the pass, so a rebooking would give a free ticket."""
    async with a_house(rules_version=11) as house:
        _, visit, events = await used_pass(house)
        link = await link_of(house, await transfer(house, visit))
        await house.adopt_newest_rules()
        if rebookings:
            replacement = (await rebook(house, link, events[1])).json()["link"]
            link = await link_of(house, await transfer(house, replacement, "Cy"))
        assert (await house.organizer.post(f"/v1/events/{events[rebookings]}/cancel")).is_success
        assert (await rebook(house, link, events[2])).status_code == 409
        assert "Change date" not in (await house.public.get(f"/r/{link}")).text
