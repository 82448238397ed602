"""Tests of signing in to the organizer console: single-use links, sessions, CSRF protection and roles.

`sign_ins.create_link(member_id)` returns a link's 43-character token; an empty id gives the setup link for
the first owner. `sign_in` returns the test browser of a new team member; its `send` submits a form of the
open page.
"""

import re

import pytest

from tests.support.console.browsing import Browser, running_console
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role


async def test_setup_link_creates_first_owner_and_organization_only_once():
    async with running_console() as (platform, sign_ins, _):
        browser, late = Browser(platform.client()), Browser(platform.client())
        first, second = await sign_ins.create_link(""), await sign_ins.create_link("")
        await browser.open(f"/console/sign-in/{first}")
        assert "aria-invalid" in await browser.send({"organizer": "", "name": "Ada", "email": "not one"})
        await browser.send({"organizer": "Müller & Söhne", "name": "Ada", "email": "ada@example.org"})
        assert browser.page.url.path == "/console"
        (member,) = await sign_ins.members.members("mueller-soehne")
        assert (member.role, sign_ins.profile(member).name) == (Role.OWNER, "Ada")
        assert b"ada@" not in member.sealed
        assert 'value="Müller &amp; Söhne"' in await browser.open("/console/branding/look")
        await late.open(f"/console/sign-in/{second}")
        await late.send({"organizer": "other", "name": "Eve"})
        assert late.page.status_code == 410


async def test_first_owner_can_adopt_an_existing_organizer():
    """Organizers without members exist after an upgrade from a version without a console."""
    async with running_console() as (platform, sign_ins, _):
        await platform.open_event(title="The old event")
        platform.organizer = platform.client(await platform.new_key("write", organizer="zoo"))
        browser = Browser(platform.client())
        page = await browser.open(f"/console/sign-in/{await sign_ins.create_link('')}")
        assert re.findall(r'name="existing" value="([^"]*)" ?(checked)?', page) == [
            ("acme", "checked"),
            ("zoo", ""),
        ]
        assert "The old event" in await browser.send({"existing": "acme", "organizer": "", "name": "Ada"})


@pytest.mark.parametrize("organizer", ["veltrix-doctor", "veltrix-canary"])
async def test_first_owner_cannot_join_the_organizer_of_the_doctor(organizer):
    async with running_console() as (platform, sign_ins, _):
        platform.organizer = platform.client(await platform.new_key("write", organizer=organizer))
        await platform.open_event()
        browser = Browser(platform.client())
        assert organizer not in await browser.open(f"/console/sign-in/{await sign_ins.create_link('')}")
        assert "aria-invalid" in await browser.send({"organizer": organizer, "name": "Ada"})
        assert not await sign_ins.members.has_any()


async def test_opening_a_link_signs_nobody_in():
    """Mail scanners open links: only the button signs in, and only once."""
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        (member,) = await sign_ins.members.members("acme")
        token = await sign_ins.create_link(member.id)
        first, second = Browser(platform.client()), Browser(platform.client())
        for visitor in (first, second):
            await visitor.open(f"/console/sign-in/{token}")
            assert "set-cookie" not in visitor.page.headers
        await first.send({})
        await second.send({})
        assert (first.page.url.path, second.page.status_code) == ("/console", 410)


async def test_cross_site_sign_in_is_refused():
    """Otherwise a victim could be signed in to an attacker's account and enter data there."""
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        (member,) = await sign_ins.members.members("acme")
        victim = Browser(platform.client(**{"sec-fetch-site": "cross-site"}))
        for path in (f"/{await sign_ins.create_link(member.id)}", "/passkey", ""):
            await victim.open(f"/console/sign-in{path}")
            await victim.send({"email": "owner@example.org", "credential": "{}"}, f"/console/sign-in{path}")
            assert victim.page.status_code == 403
            assert "form has expired" in victim.page.text


async def test_session_cookie_is_invalid_after_sign_out():
    async with running_console() as (_, _sign_ins, sign_in):
        ada = await sign_in()
        cookies = dict(ada.client.cookies)
        await ada.open("/console/account")
        await ada.send({}, "/console/sign-out")
        ada.client.cookies.update(cookies)
        await ada.open("/console")
        assert ada.page.url.path == "/console/sign-in"


async def test_member_without_name_is_shown_by_email():
    async with running_console() as (platform, sign_ins, _):
        member = sign_ins.new_member("acme", Role.OWNER, Profile("", "owner@example.org"))
        await sign_ins.members.save(member)
        owner = Browser(platform.client())
        await owner.open(f"/console/sign-in/{await sign_ins.create_link(member.id)}")
        await owner.send({})
        await owner.open("/console/account")
        assert '<p class="quiet">owner@example.org · Owner' in owner.page.text


async def test_requested_page_opens_after_sign_in():
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        (member,) = await sign_ins.members.members("acme")
        event = await platform.open_event()
        for requested in (f"/console/events/{event}/people?q=ada&status=held", "/console"):
            other = Browser(platform.client())
            await other.open(requested)
            assert other.page.url.path == "/console/sign-in"
            await other.open(f"/console/sign-in/{await sign_ins.create_link(member.id)}")
            await other.send({})
            assert other.page.url.raw_path.decode() == requested


async def test_same_site_form_input_survives_sign_out():
    async with running_console() as (_, sign_ins, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        form = ada.hidden_fields() | {"title": "Party & <more>", "begins": "2031-06-10T20:00"}
        form |= {"time_zone": "UTC", "seats": "9"}
        same_origin = {"sec-fetch-site": "same-origin"}
        cross_site = {"sec-fetch-site": "cross-site"}
        await ada.client.post("/console/sign-out", data=form)
        refused = await ada.client.post("/console/events/new", data=form, headers=cross_site)
        assert refused.headers["location"] == "/console/sign-in"
        preserved = await ada.client.post("/console/events/new", data=form, headers=same_origin)
        assert preserved.status_code == 403
        assert "Party &amp; &lt;more&gt;" in preserved.text
        (member,) = await sign_ins.members.members("acme")
        await ada.open(f"/console/sign-in/{await sign_ins.create_link(member.id)}")
        await ada.send({})
        created = await ada.client.post("/console/events/new", data=form, headers=same_origin)
        assert created.headers["location"].startswith("/console/events/evt_")


async def test_malformed_unrelated_cookies_do_not_end_the_session():
    """Browsers send cookies with blanks and without a name, which Python's parser refuses (RFC 6265, 5.4)."""
    async with running_console() as (_, _sign_ins, sign_in):
        ada = await sign_in()
        session_cookies = "; ".join(f"{name}={value}" for name, value in ada.client.cookies.items())
        response = await ada.client.get(
            "/console", headers={"cookie": f"greeting=Hello World; nameless; {session_cookies}"}
        )
        assert response.status_code == 200


async def test_form_with_wrong_csrf_token_is_refused():
    async with running_console() as (_, _sign_ins, sign_in):
        ada = await sign_in()
        response = await ada.client.post("/console/events/new", data={"title": "x", "csrf": "0" * 32})
        assert response.status_code == 403


@pytest.mark.parametrize(
    ("role", "may_write"), [(Role.OWNER, 1), (Role.MANAGER, 1), (Role.VIEWER, 0), (Role.DOOR, 0)]
)
async def test_roles_decide_what_a_member_may_change(role, may_write):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in(role)
        await member.open("/console/account")
        await member.send({"action": "close"}, f"/console/events/{event}")
        assert (member.page.status_code == 200) == bool(may_write)
        status = (await platform.organizer.get(f"/v1/events/{event}")).json()["status"]
        assert status == ("closed" if may_write else "open")


async def test_members_see_only_their_organizers_events():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        stranger = await sign_in(organizer="other")
        assert "Party" not in await stranger.open("/console")
        await stranger.open(f"/console/events/{event}")
        assert stranger.page.status_code == 404


async def test_a_page_beyond_a_members_role_names_the_role_as_a_cause():
    async with running_console() as (_, _, sign_in):
        member = await sign_in(Role.DOOR)
        text = await member.open("/console/reports")
        assert member.page.status_code == 403 and "Your role" in text


async def test_only_owners_manage_the_team():
    async with running_console() as (platform, sign_ins, sign_in):
        owner, manager = await sign_in(), await sign_in(Role.MANAGER)
        invitation = {"action": "invite", "name": "Bo", "email": "bo@example.org", "role": "door"}
        await manager.open("/console/team")
        await manager.send(invitation)
        assert manager.page.status_code == 403
        await owner.open("/console/team")
        text = await owner.send(invitation)
        link = text.partition("/console/sign-in/")[2][:43]
        invited = Browser(platform.client())
        await invited.open(f"/console/sign-in/{link}")
        await invited.send({})
        assert invited.page.url.path == "/console"
        member = next(
            candidate for candidate in await sign_ins.members.members("acme") if candidate.role is Role.DOOR
        )
        await owner.open(f"/console/team/{member.id}")
        await owner.send({"action": "remove"})
        await invited.open("/console")
        assert invited.page.url.path == "/console/sign-in"
