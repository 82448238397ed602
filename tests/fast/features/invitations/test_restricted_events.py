"""Tests of events that require an invitation or approval: companions, declined applications and hidden
details.

An application is a registration that awaits the organizer's approval, and a companion is an extra ticket that
an invitation allows. The sample event has three seats. `/e/…` is its public page, `/i/…` an invitation page
and `/r/…` an order page. Forms are posted twice with the same `key` to check idempotency.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.invitations import FREE, PAID, inviting_organizer
from tests.support.outages import in_simulated_time
from tests.support.platform import order_body, running_platform


def problem_type(response):
    return response.json()["type"].rpartition("/")[2].rpartition(":")[2]


async def add_ticket(platform, link):
    return await platform.public.post(f"/v1/registrations/{link}/seats", json={"category": "std"})


async def submit_application(platform, event, name="Ada", **order_fields):
    """Apply for the event, and return the application's API path."""
    response = await platform.register(event, order_body(name, **order_fields))
    return f"/v1/registrations/{response.json()['registration']['id']}"


@in_simulated_time
async def test_guest_can_add_companions_only_up_to_the_invitation_limit():
    async with inviting_organizer(invited_only=True) as inviter:
        invitation = await inviter.invite(companions=1)
        public = inviter.platform.public
        link = (await inviter.accept(invitation)).json()["link"]
        assert "You can add a companion" in (await public.get(f"/i/{invitation}")).text
        assert "Dinner" in (await public.get(f"/r/{link}/companion")).text
        form = {"category": "std", "key": "0123456789abcdef" * 2}
        for _ in range(2):
            page = await public.post(f"/r/{link}/companion", data=form, follow_redirects=True)
            assert "Your companion was added." in page.text
        tickets = (await public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"]
        assert tickets[1]["claim_link"] in page.text, "the page asks for the missing name"
        assert "Add a companion" not in page.text
        friend = {"seat": 2, "contact": order_body("Ben")["contact"]}
        assert (await public.post(f"/v1/registrations/{link}/transfer", json=friend)).is_success
        assert problem_type(await add_ticket(inviter.platform, link)) == "party_too_large"


@in_simulated_time
async def test_a_companion_needs_an_invitation_a_seat_and_an_open_sale():
    """Two tickets cost 13,000 cents. Together with Eve's, they fill the event."""
    async with inviting_organizer(**PAID) as inviter:
        platform = inviter.platform
        link = (await inviter.accept(await inviter.invite(companions=3))).json()["link"]
        uninvited_link = (await platform.register(inviter.event, order_body("Eve"))).json()["link"]
        assert problem_type(await add_ticket(platform, uninvited_link)) == "organizers_only"
        assert (await add_ticket(platform, link)).json()["registration"]["payment"]["due_minor"] == 13_000
        assert problem_type(await add_ticket(platform, link)) == "full"
        await platform.organizer.post(f"{inviter.event_path}/close")
        assert problem_type(await add_ticket(platform, link)) == "not_open"


@pytest.mark.parametrize(("taken", "status"), [(1, "confirmed"), (3, "waitlisted")])
async def test_a_declined_application_can_be_approved(taken, status):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(needs_approval=True, categories=[FREE])
        member = await sign_in()
        path = await submit_application(platform, event)
        await platform.organizer.post(f"{path}/decline", json={"note": "Sorry."})
        await platform.organizer.post(
            f"/v1/events/{event}/registrations", json=order_body("Eve", tickets=taken)
        )
        page = await member.open(f"/console/events/{event}/people/{path.rpartition('/')[2]}")
        assert "You can still approve" in page
        await member.send({"action": "approve"})
        view = (await platform.organizer.get(path)).json()
        assert view["registration"]["status"] == status
        assert "decline_note" not in view


@pytest.mark.parametrize(
    ("settings", "order_fields", "refusal"),
    [
        ({"one_application": True}, {}, "already_registered"),
        ({"one_per_email": True}, {}, "already_registered"),
        ({"access_codes": [{"code": "SESAME", "uses": 1}]}, {"access_code": "SESAME"}, "access_code_used_up"),
    ],
)
async def test_reapplying_and_late_approval_respect_registration_limits(settings, order_fields, refusal):
    async with running_platform() as platform:
        event = await platform.open_event(needs_approval=True, **settings)
        first = await submit_application(platform, event, **order_fields)
        assert problem_type(await platform.register(event, order_body("Ada", **order_fields))) == refusal
        await platform.organizer.post(f"{first}/decline")
        await submit_application(platform, event, **order_fields)
        assert problem_type(await platform.organizer.post(f"{first}/approve")) == refusal


async def test_erasure_cancels_open_applications_and_blocks_approval():
    async with running_platform() as platform:
        event = await platform.open_event(needs_approval=True)
        paths = [await submit_application(platform, event, name) for name in ("Ada", "Ada", "Bob")]
        await platform.organizer.post(f"{paths[0]}/decline")
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        statuses = [(await platform.organizer.get(path)).json()["registration"]["status"] for path in paths]
        assert statuses == ["declined", "cancelled", "applied"]
        assert problem_type(await platform.organizer.post(f"{paths[0]}/approve")) == "person_erased"


async def test_console_shows_applicants_and_invite_link_before_any_ticket_exists():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(needs_approval=True)
        member = await sign_in()
        await submit_application(platform, event)
        assert "Nobody found" not in await member.open(f"/console/events/{event}/people")
        await platform.organizer.patch(f"/v1/events/{event}", json={"invited_only": True})
        assert f"/console/events/{event}/invite" in await member.open(f"/console/events/{event}")


@pytest.mark.parametrize("hides", [True, False])
@in_simulated_time
async def test_only_invited_people_read_hidden_details(hides):
    details = {"venue": "Secret Lane", "description": "Secret words"}
    async with inviting_organizer(invited_only=True, hides_details=hides, **details) as inviter:
        link = await inviter.invite()
        event = inviter.event
        public = inviter.platform.public
        order_link = (await inviter.accept(link)).json()["link"]
        await inviter.platform.organizer.patch(inviter.event_path, json={"venue": "Secret Road"})
        for path in (
            f"/e/{event}",
            f"/e/{event}?step=details",
            f"/e/{event}/calendar.ics",
            f"/embed/{event}",
            inviter.event_path,
        ):
            assert ("Secret" in (await public.get(path)).text) is not hides, path
        assert "Secret" not in (await public.get(f"/tickets/{event}")).text
        for path in (f"/i/{link}", f"/i/{link}/order", f"/v1/invitations/{link}", f"/r/{order_link}"):
            assert "Secret Road" in (await public.get(path)).text, path


async def test_the_public_api_omits_the_pool_of_a_hidden_ticket():
    pools = [{"key": "main", "capacity": 3}, {"key": "press", "capacity": 2}]
    ticket_types = [FREE | {"pools": ["main"]}, {"key": "vip", "hidden": True, "pools": ["main", "press"]}]
    async with running_platform() as platform:
        event = await platform.open_event(pools=pools, categories=ticket_types)
        for path in (f"/v1/events/{event}", f"/v1/events/{event}/seats"):
            assert [pool["key"] for pool in (await platform.public.get(path)).json()["pools"]] == ["main"]
            assert len((await platform.organizer.get(path)).json()["pools"]) == 2


async def test_an_added_companion_is_asked_the_tickets_questions():
    meal = {"key": "meal", "label": "Meal", "scope": "seat", "required": True}
    async with inviting_organizer(invited_only=True) as inviter:
        public = inviter.platform.public
        link = (await inviter.accept(await inviter.invite(companions=1))).json()["link"]
        change = {"form": {"version": 2, "questions": [meal]}}
        (
            await inviter.platform.organizer.patch(
                f"/v1/events/{inviter.event}", json=change, headers={"if-match": "*"}
            )
        ).raise_for_status()
        form = {"category": "std", "key": "0123456789abcdef" * 2}
        assert "Meal" in (await public.post(f"/r/{link}/companion", data=form)).text
        for _ in range(2):
            added = await public.post(f"/r/{link}/companion", data=form | {"asked": 1, "s0.q.meal": "Fish"})
            assert added.status_code == 303
        tickets = (await public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"]
        assert [ticket["answers"] for ticket in tickets] == [{}, {"meal": "Fish"}]
