"""Tests that deadlines for refunds and changes of date count from a ticket's entry slot."""

import pytest

from tests.support.platform import running_platform
from tests.support.rescheduling import settle
from tests.support.series.club import EVENING, MORNING, NOON, club_series, open_club, paid_court
from tests.support.series.date_changes import fetch_registration, link_of
from tests.support.series.priced_series import accepted, as_staff, change_event, ticket_type
from tests.support.series.series import advance_clock_to
from tests.support.slots import programme_item

DAY_BEFORE = "2031-03-17T10:00"
"""22 hours before the morning slot, and 34 hours before the evening slot."""


async def kept_after_cancelling(platform, link):
    accepted(await platform.public.post(f"/v1/registrations/{link}/cancel"))
    return (await fetch_registration(platform, link))["payment"]["total_minor"]


async def swap(platform, link, slot):
    (ticket,) = (await fetch_registration(platform, link))["seats"]
    body = {"seat": ticket["number"], "category": "std", "slot": slot}
    accepted(await platform.public.post(f"/v1/registrations/{link}/move", json=body))


@pytest.mark.parametrize(
    ("slots", "now", "kept_minor"),
    [
        ([EVENING], DAY_BEFORE, 0),
        ([EVENING], "2031-03-17T20:00", 4000),
        ([MORNING], DAY_BEFORE, 4000),
        ([MORNING, EVENING], DAY_BEFORE, 4000),
    ],
)
async def test_each_ticket_has_the_deadline_of_its_slot(slots, now, kept_minor):
    async with running_platform() as platform:
        link = await paid_court(platform, await open_club(platform), *slots)
        advance_clock_to(platform, now)
        assert await kept_after_cancelling(platform, link) == kept_minor


async def test_sold_tickets_get_the_later_deadline_with_the_new_rules():
    """Rules 15, whose deadlines counted from the event's start, sold a court for the evening."""
    async with running_platform(snapshot="series/paid-court") as platform:
        await platform.wait_for_rules_adoption()
        advance_clock_to(platform, DAY_BEFORE)
        assert await kept_after_cancelling(platform, platform.recorded["link"]) == 0


async def test_cancellation_deadline_counts_from_the_slot():
    async with running_platform() as platform:
        event = await open_club(platform, refund_steps=[], returning_until=24)
        early, late = (
            await paid_court(platform, event, MORNING),
            await paid_court(platform, event, EVENING, name="Bo"),
        )
        advance_clock_to(platform, DAY_BEFORE)
        await swap(platform, early, "court-2/13")
        assert (await platform.public.post(f"/v1/registrations/{early}/cancel")).is_client_error
        accepted(await platform.public.post(f"/v1/registrations/{late}/cancel"))


@pytest.mark.parametrize(("slot", "kept_minor"), [(MORNING, 5000), (EVENING, 0)])
async def test_extra_has_the_deadline_of_its_ticket(slot, kept_minor):
    async with running_platform() as platform:
        types = [ticket_type("std", 4000), ticket_type("tour", 1000, addon_to=[])]
        event = await open_club(
            platform, categories=types, programme=[programme_item("tour", "21:00", count=1)]
        )
        link = await paid_court(platform, event, slot, timed_addons=[{"category": "tour", "slot": "tour/1"}])
        advance_clock_to(platform, DAY_BEFORE)
        assert await kept_after_cancelling(platform, link) == kept_minor


@pytest.mark.parametrize(
    ("slots", "swapped_at", "kept_minor"),
    [
        ([MORNING, EVENING], DAY_BEFORE, 4000),
        ([MORNING, NOON, EVENING], DAY_BEFORE, 4000),
        ([MORNING, EVENING], "2031-03-16T10:00", 0),
        ([EVENING, MORNING], "2031-03-16T10:00", 4000),
    ],
)
async def test_deadline_follows_a_swap_unless_it_has_lapsed(slots, swapped_at, kept_minor):
    async with running_platform() as platform:
        link = await paid_court(platform, await open_club(platform), slots[0])
        advance_clock_to(platform, swapped_at)
        for slot in slots[1:]:
            await swap(platform, link, slot)
        advance_clock_to(platform, "2031-03-17T11:00")
        assert await kept_after_cancelling(platform, link) == kept_minor


async def test_promise_outlasts_worse_terms_and_the_organizers_earlier_slot():
    async with running_platform() as platform:
        event = await open_club(platform)
        link = await paid_court(platform, event, EVENING)
        await change_event(platform, event, refund_steps=[{"hours": 72, "percent": 100}])
        accepted(await as_staff(platform, link, "move", seat=1, category="std", slot=MORNING))
        advance_clock_to(platform, DAY_BEFORE)
        assert await kept_after_cancelling(platform, link) == 0


async def test_date_can_be_changed_until_the_deadline_of_the_slot():
    async with running_platform() as platform:
        _, events = await club_series(platform, "FREQ=DAILY;COUNT=2")
        early = await paid_court(platform, events[0], MORNING)
        late = await paid_court(platform, events[0], EVENING, name="Bo")
        advance_clock_to(platform, DAY_BEFORE)
        assert "/date" not in (await platform.public.get(f"/r/{early}")).text
        assert "/date" in (await platform.public.get(f"/r/{late}")).text


@pytest.mark.parametrize(
    ("old_slot", "cancelled_at", "kept_minor"),
    [(MORNING, "2031-03-17T11:00", 4000), (NOON, "2031-03-18T19:00", 0), (NOON, "2031-03-18T21:00", 4000)],
)
async def test_change_of_date_counts_from_the_new_slot_and_revives_nothing(
    old_slot, cancelled_at, kept_minor
):
    async with running_platform() as platform:
        _, events = await club_series(platform, "FREQ=DAILY;COUNT=2")
        link = await paid_court(platform, events[0], old_slot)
        advance_clock_to(platform, DAY_BEFORE)
        accepted(await as_staff(platform, link, "other-dates", event=events[1], slot=EVENING))
        await settle()
        (moved,) = accepted(await platform.organizer.get(f"/v1/events/{events[1]}/registrations"))["items"]
        advance_clock_to(platform, cancelled_at)
        assert await kept_after_cancelling(platform, await link_of(platform, moved["id"])) == kept_minor


async def test_pages_name_the_deadline_of_the_slot():
    async with running_platform() as platform:
        event = await open_club(platform)
        link = await paid_court(platform, event, EVENING)
        advance_clock_to(platform, DAY_BEFORE)
        assert (
            "Full refund until 1 day before your time slot."
            in (await platform.public.get(f"/e/{event}")).text
        )
        order_page = (await platform.public.get(f"/r/{link}/cancel")).text
        assert "refund period is over" not in order_page
        assert "Full refund until" in order_page
