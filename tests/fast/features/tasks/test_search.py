"""Tests for an organizer's search for orders and invitations across all events, in the console and the
API.
"""

from __future__ import annotations

from tests.support.console.browsing import running_console
from tests.support.invitations import ADA, FREE, GRACE, InvitingOrganizer
from tests.support.outages import in_simulated_time
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body
from tests.support.tasks.organization import advance_to_task_review, running_organization


async def test_console_search_finds_own_orders_by_name_or_payment_reference():
    """`TRANSFER_PAYMENT` enables bank transfers, so Ada's order has a payment reference."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        owner = await sign_in()
        ada = await order_by_transfer(platform, event, "Ada")
        await platform.register(await platform.open_event(), order_body("Bo"))
        for text in ("ada", ada["payment"]["reference"]):
            page = await owner.open(f"/console?q={text}")
            assert f"/console/events/{event}/people/{ada['id']}" in page and "bo@" not in page
        other_organizer = platform.client(await platform.new_key("read", organizer="other"))
        assert (await other_organizer.get("/v1/search?q=ada")).json()["events"] == []
        assert (await other_organizer.get(f"/v1/tasks?event={event}")).status_code == 404
        assert (await other_organizer.get(f"/v1/search?q={'a' * 201}")).is_client_error


async def test_of_simultaneous_events_the_newest_is_listed_first():
    async with running_console() as (platform, _, _):
        events = [await platform.open_event() for _ in range(3)]
        for event in events:
            await platform.register(event)
        matches = (await platform.organizer.get("/v1/search?q=ada")).json()["events"]
        assert [match["event"] for match in matches] == sorted(events, reverse=True)


async def test_timed_out_search_resumes_from_its_cursor(monkeypatch):
    """The negative time budget makes every request time out as early as possible."""
    monkeypatch.setattr("veltrix.features.tasks.operations.SEARCH_ALL_S", -1)
    async with running_console() as (platform, _, sign_in):
        events = [await platform.open_event() for _ in range(3)]
        matched_events = []
        query = {"q": "ada"}
        for event in events:
            await platform.register(event)
        while query.get("cursor", True):
            page = (await platform.organizer.get("/v1/search", params=query)).json()
            matched_events += [match["event"] for match in page["events"]]
            query["cursor"] = page["next_cursor"]
        assert sorted(matched_events) == sorted(events)
        assert "Search the remaining events" in await (await sign_in()).open("/console?q=ada")


@in_simulated_time
async def test_an_invited_person_is_found_before_answering():
    """Once the person has registered, only the order is found."""
    async with running_organization() as organization:
        organizer = InvitingOrganizer(
            organization.platform, await organization.platform.open_event(categories=[FREE])
        )
        await organizer.start_inviting(f"{GRACE}, {ADA}")
        await advance_to_task_review()
        page = await organization.owner.open("/console?q=lovelace")
        assert f"/console/events/{organizer.event}/invitations?q=lovelace" in page
        assert "No answer" in page and GRACE not in page
        await organization.platform.register(organizer.event, order_body("Ada"))
        (match,) = (await organization.get("/v1/search?q=ada"))["events"]
        assert (len(match["orders"]), match["invitations"]) == (1, [])
