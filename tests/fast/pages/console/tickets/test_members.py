"""Tests that the tab Tickets restricts a ticket type to a membership list, and that copies keep the list."""

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.memberships.buying import CLUB, club_event, create_club, member_type, store_of
from tests.support.memberships.lists import Club
from tests.support.series.passes import create_pass_sale


async def memberships(platform, event):
    ticket_types = (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"]
    return [ticket_type.get("membership") for ticket_type in ticket_types]


async def test_a_list_is_offered_once_it_exists_and_applies_to_all_price_steps():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        event = await platform.open_event()
        editor = f"/console/events/{event}/tickets?add=t"
        assert "Members only" not in await owner.open(editor)
        await create_club(platform)
        page = await owner.send(form_of(await owner.open(editor)) | {"do": "members"})
        (prefix,) = [name.removesuffix("per_member") for name in form_of(page) if name.endswith("per_member")]
        typed = {
            "title": "Members",
            "price": "18",
            "s0.price": "15",
            "s0.until": "2030-01-01",
            "per_member": "0",
        }
        page = await owner.send(form_of(page) | {prefix + name: text for name, text in typed.items()})
        assert f'id="{prefix}per_member-error"' in page
        await owner.send(form_of(page) | {f"{prefix}per_member": "2"})
        assert (await memberships(platform, event))[-2:] == [{"list": CLUB, "per_member": 2}] * 2
        assert (await owner.open(f"/console/events/{event}/tickets")).count("Only for Club members") == 1


async def test_a_copy_keeps_the_list_and_can_be_corrected_if_the_list_is_gone():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        await create_club(platform)
        event = await platform.open_event(**club_event())
        await store_of(platform).delete("acme", CLUB)
        await owner.send(form_of(await owner.open(f"/console/events/{event}/copy")))
        copy = owner.page.url.path.split("/")[3]
        assert copy != event
        assert await memberships(platform, copy) == await memberships(platform, event)
        page = await owner.open(f"/console/events/{copy}/tickets?edit=t-member")
        assert "Membership list was deleted" in page
        await owner.send(form_of(page) | {"t1.members": ""})
        assert await memberships(platform, copy) == [None, None]


async def test_none_of_several_lists_is_preselected():
    async with running_console() as (platform, _, sign_in):
        owner, event = await sign_in(), await platform.open_event()
        await create_club(platform)
        await Club.create(platform.organizer, "Choir")
        editor = await owner.open(f"/console/events/{event}/tickets?add=t")
        page = await owner.send(form_of(editor) | {"do": "members"})
        assert [value for name, value in form_of(page).items() if name.endswith(".members")] == [""]
        assert "stays valid" not in page


async def test_the_form_of_a_pass_says_that_it_outlives_the_membership():
    async with running_console() as (platform, _, sign_in):
        await create_club(platform)
        _, sale = await create_pass_sale(platform, categories=[member_type("std", 1200)])
        (offer,) = (await platform.organizer.get(f"/v1/events/{sale}")).json()["categories"]
        page = await (await sign_in()).open(f"/console/events/{sale}/tickets?edit=t-{offer['key']}")
        assert "A pass stays valid after the membership ends" in page
