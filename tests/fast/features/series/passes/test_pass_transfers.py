"""Tests transferring a multi-visit pass, or a ticket booked with one, to another person.

The sample pass costs €30 for three visits. A withdrawal is the buyer's statutory cancellation of the pass,
and rebooking moves a ticket to another date. Some tests also run under older versions of the decision rules,
which stay in use until an upgrade completes.
"""

import pytest

from tests.support.console.browsing import mails
from tests.support.payments.shop import eventually, wait_for_status
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.date_changes import fetch_registration, link_of
from tests.support.series.passes import book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.series import fetch_dates, wait_for_series
from tests.support.site.order_page import fetch_page_text
from veltrix.domain.commands import Cancel
from veltrix.domain.identifiers import received_id
from veltrix.foundation.jobs.system_commands import SystemCommands

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def buy_pass_and_book_visit(platform):
    """Buy a pass and book one visit. Return the pass link, the visit link and the series' events."""
    # Tickets may be transferred (`passing_on`), and rebooked until two hours before the start.
    series, sale = await create_pass_sale(platform, changeable_until=2, passing_on=True)
    events = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
    # `begin` is the buyer's request to use the pass before the withdrawal period ends.
    link = await buy_pass(platform, sale, begin=True)
    return link, (await book(platform, link, events[0])).json()["link"], events


async def transfer(platform, ref, name="Bob", *, whole=False):
    """Transfer a whole registration or only its ticket, and return the new holder's registration id.

    `ref` is a registration id or a secret link, which starts with "r1".
    """
    client = platform.public if ref.startswith("r1") else platform.organizer
    before = (await client.get(f"/v1/registrations/{ref}")).json()["registration"]
    ticket_number = before["seats"][0]["number"]
    body = {"contact": order_body(name)["contact"]} | ({} if whole else {"seat": ticket_number})
    response = await platform.organizer.post(f"/v1/registrations/{before['id']}/transfer", json=body)
    assert response.is_success, response.text
    return before["id"] if whole else received_id(before["id"], ticket_number)


async def rebook(platform, link, event):
    path = f"/v1/registrations/{link}/other-dates"
    headers = {"idempotency-key": new_idempotency_key()}
    return await platform.public.post(path, json={"event": event}, headers=headers)


@pytest.mark.parametrize("snapshot", ["", "passes/transferred-twice"])
async def test_a_withdrawal_cancels_a_ticket_that_was_transferred(snapshot):
    """In the snapshot, rules 10 have decided both transfers."""
    async with running_platform(snapshot=snapshot) as platform:
        if snapshot:
            link, recipient_id = platform.recorded["link"], platform.recorded["recipient"]
        else:
            link, visit_link, _ = await buy_pass_and_book_visit(platform)
            recipient_id = await transfer(platform, await transfer(platform, visit_link), "Cy")
        assert (await post_as_holder(platform, link, "withdraw")).is_success
        await wait_for_status(platform, recipient_id, "cancelled")


@pytest.mark.parametrize("part", ["ticket", "order"])
@pytest.mark.parametrize("is_recorded", [False, True])
async def test_a_transferred_ticket_that_is_cancelled_in_time_returns_its_visit(is_recorded, part):
    """In the snapshots, rules 11 have decided the transfer."""
    async with running_platform(snapshot=f"passes/transferred-{part}" if is_recorded else "") as platform:
        if is_recorded:
            link, recipient_id = platform.recorded["link"], platform.recorded["recipient"]
        else:
            link, visit_link, _ = await buy_pass_and_book_visit(platform)
            recipient_id = await transfer(platform, visit_link, whole=part == "order")
        visits_left = (await fetch_registration(platform, link))["card"]["left"]
        assert (await platform.organizer.post(f"/v1/registrations/{recipient_id}/cancel", json={})).is_success

        async def is_returned():
            return (await fetch_registration(platform, link))["card"]["left"] == visits_left + 1

        await eventually(is_returned)


async def test_a_withdrawal_cancels_a_ticket_that_is_transferred_at_that_moment(monkeypatch):
    """The transfer is decided just before the cancellation."""
    submit = SystemCommands.submit_named
    received = []
    async with running_platform() as platform:
        link, visit_link, _ = await buy_pass_and_book_visit(platform)

        async def transfer_first(self, entry, command, about, name):
            if isinstance(command, Cancel) and not received:
                received.append(await transfer(platform, visit_link))
            return await submit(self, entry, command, about, name)

        async def was_transferred():
            return received

        monkeypatch.setattr(SystemCommands, "submit_named", transfer_first)
        assert (await post_as_holder(platform, link, "withdraw")).is_success
        await wait_for_status(platform, (await eventually(was_transferred))[0], "cancelled")


async def test_a_withdrawal_charges_a_transferred_ticket_that_was_checked_in():
    """One of three visits costs 10 of 30 euros."""
    async with running_platform() as platform:
        link, visit_link, events = await buy_pass_and_book_visit(platform)
        ticket = await fetch_registration(
            platform, await link_of(platform, await transfer(platform, visit_link))
        )
        scan = {"ticket": ticket["seats"][0]["ticket"], "scan_id": "scan-0001"}
        checked_in = await platform.organizer.post(f"/v1/events/{events[0]}/check-ins", json=scan)
        assert checked_in.is_success, checked_in.text
        assert (await post_as_holder(platform, link, "withdraw")).json()["registration"]["payment"][
            "total_minor"
        ] == 1000


@pytest.mark.parametrize("whole", [False, True])
async def test_the_new_holder_gets_the_remaining_visits_and_sees_none_of_the_others(whole):
    """The previous holder keeps her ticket. If she cancels it, the visit returns to the transferred pass."""
    async with running_platform() as platform:
        link, visit_link, events = await buy_pass_and_book_visit(platform)
        bob_link = await link_of(platform, await transfer(platform, link, whole=whole))

        async def balance():
            return (await platform.public.get(f"/v1/registrations/{bob_link}/visits")).json()

        async def is_unused():
            return (await balance())["left"] == 3

        assert ((await balance())["left"], (await balance())["items"]) == (2, [])
        assert visit_link not in (await platform.public.get(f"/r/{bob_link}")).text
        assert bob_link not in (await platform.public.get(f"/r/{visit_link}")).text
        assert (await post_as_holder(platform, visit_link, "cancel")).is_success
        await eventually(is_unused)
        bob_visit = (await book(platform, bob_link, events[1])).json()
        assert (await balance())["items"] == [bob_visit]


async def test_withdrawal_by_the_new_holder_cancels_the_previous_holders_visits():
    async with running_platform() as platform:
        link, visit_link, _ = await buy_pass_and_book_visit(platform)
        visit_id = (await fetch_registration(platform, visit_link))["id"]
        assert (
            await post_as_holder(
                platform, await link_of(platform, await transfer(platform, link)), "withdraw"
            )
        ).is_success
        await wait_for_status(platform, visit_id, "cancelled")


@pytest.mark.parametrize("whole", [False, True])
async def test_the_previous_holder_is_not_promised_the_visit_back(whole):
    """A cancelled visit returns to the pass, which now belongs to the new holder."""
    async with running_platform() as platform:
        link, visit_link, events = await buy_pass_and_book_visit(platform)
        promises = ("To keep the visit", "returns to your pass", "on your pass.")

        async def promises_shown(ticket_link):
            page = " ".join(
                [
                    await fetch_page_text(platform, f"/r/{ticket_link}{path}")
                    for path in ("", "/cancel", "/date")
                ]
            )
            return [promise for promise in promises if promise in page]

        assert await promises_shown(visit_link)
        bob_link = await link_of(platform, await transfer(platform, link, whole=whole))
        assert not await promises_shown(visit_link)
        assert await promises_shown((await book(platform, bob_link, events[1])).json()["link"])
        series = (await platform.ledger.event(events[0])).event.spec.series.id
        change = {"event": events[0], "what": "cancel"}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=change)).is_success
        await wait_for_series(platform, series)
        texts = {mail["to"]: mail.get_body(("plain",)).get_content() for _, mail in mails(platform)}
        assert {to: "returns to your pass" in text for to, text in texts.items()} == {
            "ada@example.org": False,
            "bob@example.org": True,
        }


async def test_a_transferred_ticket_names_its_pass_and_is_not_rebooked():
    """The ticket's new holder gets no access to the pass."""
    async with running_platform() as platform:
        link, visit_link, events = await buy_pass_and_book_visit(platform)
        cy_link = await link_of(
            platform, await transfer(platform, await transfer(platform, visit_link), "Cy")
        )
        assert (await fetch_registration(platform, cy_link))["booked_with"] == (
            await fetch_registration(platform, link)
        )["id"]
        assert (await rebook(platform, cy_link, events[1])).status_code == 409
        assert "Change date" not in (await platform.public.get(f"/r/{cy_link}")).text
        for path in ("", "/cancel", "/date"):
            page = (await platform.public.get(f"/r/{cy_link}{path}")).text
            assert link not in page and "your pass" not in page


async def test_a_ticket_that_rules_11_transferred_keeps_its_visit_when_it_is_rebooked():
    """Such a ticket has no reference to its visit. A withdrawal must still cancel its replacement."""
    async with running_platform(snapshot="passes/transferred-ticket") as platform:
        link, events = platform.recorded["link"], platform.recorded["events"]
        bob_link = await link_of(platform, platform.recorded["recipient"])
        replacement = await fetch_registration(
            platform, (await rebook(platform, bob_link, events[1])).json()["link"]
        )
        visits = platform.service.features.passes.visits
        stored = await platform.ledger.registration((await fetch_registration(platform, link))["id"])
        [record] = await visits.used_visits("acme", stored)
        assert (await visits.advance(record)).value.stage == "booked"
        assert (await post_as_holder(platform, link, "withdraw")).is_success
        await wait_for_status(platform, replacement["id"], "cancelled")


@pytest.mark.parametrize("rebookings", [0, 1])
async def test_a_ticket_that_rules_11_transferred_is_not_rebooked_from_a_cancelled_date(rebookings):
    """The visit is restored to the pass, so a rebooking would give a free ticket."""
    async with running_platform(snapshot="passes/transferred-ticket") as platform:
        link, events = await link_of(platform, platform.recorded["recipient"]), platform.recorded["events"]
        if rebookings:
            replacement = (await rebook(platform, link, events[1])).json()["link"]
            link = await link_of(platform, await transfer(platform, replacement, "Cy"))
        assert (await platform.organizer.post(f"/v1/events/{events[rebookings]}/cancel")).is_success
        assert (await rebook(platform, link, events[2])).status_code == 409
        page = (await platform.public.get(f"/r/{link}")).text
        assert "Change date" not in page
        assert "The date of this order can’t be changed." in page and '?lang=en">Other dates' in page
