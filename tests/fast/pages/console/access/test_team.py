"""Tests of team management in the organizer console: invitations, roles, members restricted to certain
events, sessions and API keys.

`sign_in` returns the test browser of a new team member; its `send` submits a form of the open page. By
default the member is an owner of the organizer "acme", with the address ROLE@example.org.
"""

import inspect
import re
from dataclasses import replace

import pytest

from tests.support.console.browsing import Browser, link_in, mails, running_console
from tests.support.platform import until
from veltrix.domain import limits
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

SIGN_IN_TOKEN_CHARS = 43
SIGN_INS_PER_ADDRESS = 5
GRACE = {"name": "Grace", "email": "grace@example.org", "role": "manager"}


async def request_sign_in_link(platform, browser, email):
    """Request a sign-in link, wait for the mail, and return the resulting page."""
    await browser.open("/console/sign-in")
    text = await browser.send({"email": email})
    await until(lambda: not pending_mail_tasks(platform))
    return text


def pending_mail_tasks(platform):
    """Return the background tasks that send sign-in mails, reached through the route's handler."""
    (sign_in_pages,) = {
        inspect.unwrap(operation.handler).__self__
        for endpoint in platform.service.app.paths.routes
        for operation in endpoint.operations.values()
        if operation.name == "console_signInMail"
    }
    return sign_in_pages._mails._tasks


async def test_mailed_link_signs_in_without_revealing_membership(caplog):
    """Known and unknown addresses get the same page.

    A member of two teams chooses one. Neither address nor link is logged.
    """
    caplog.set_level("DEBUG")
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        other = sign_ins.new_member("other", Role.VIEWER, Profile("Olga", "owner@example.org"))
        await sign_ins.members.save(other)
        guest = Browser(platform.client())
        unknown = await request_sign_in_link(platform, guest, "nobody@example.org")
        assert mails(platform) == []
        known = await request_sign_in_link(platform, guest, "Owner@Example.org")
        assert known == unknown
        ((recipient, mail),) = mails(platform)
        assert (recipient, mail["from"]) == ("owner@example.org", "Acme <acme@example.org>")
        assert mail["content-language"] == "en"
        path = link_in(mail)
        text = await guest.open(path)
        assert "acme (Owner)" in text
        await guest.send({})
        assert "acme (Owner)" in guest.page.text, "the page must ask for a team again"
        await guest.send({"member": other.id})
        assert "Olga" in guest.page.text
        late = Browser(platform.client())
        await late.open(path)
        assert late.page.status_code == 410
        log_text = " ".join(
            record.getMessage() for record in caplog.records if record.name.startswith("veltrix")
        )
        assert path.rpartition("/")[2] not in log_text
        assert "@" not in log_text


async def test_a_link_from_an_owner_opens_only_their_own_team():
    """Owners choose the addresses of their members. That must not let them into somebody's other team."""
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in(Role.VIEWER)
        eve = await sign_in(organizer="evil")
        await eve.open("/console/team")
        text = await eve.send(GRACE | {"email": "viewer@example.org", "name": "Trap"})
        guest = Browser(platform.client())
        token = text.partition("/console/sign-in/")[2][:SIGN_IN_TOKEN_CHARS]
        opened = await guest.open(f"/console/sign-in/{token}")
        assert "acme" not in opened
        (target,) = await sign_ins.members.members("acme")
        await guest.send({"member": target.id})
        assert "Trap" in guest.page.text


async def test_a_mail_goes_only_to_the_mailbox_that_asked():
    """ "straße" and "strasse" match in the member search, but may belong to different people."""
    async with running_console() as (platform, sign_ins, _):
        for organizer, email in (("acme", "strasse@example.org"), ("evil", "straße@example.org")):
            await sign_ins.members.save(sign_ins.new_member(organizer, Role.OWNER, Profile(organizer, email)))
        matches = await sign_ins.members.by_address(sign_ins.address_hash("strasse@example.org"))
        assert len(matches) == 2
        guest = Browser(platform.client())
        await request_sign_in_link(platform, guest, "straße@example.org")
        ((recipient, mail),) = mails(platform)
        assert recipient.startswith("straße@")
        text = await guest.open(link_in(mail))
        assert "acme" not in text


async def test_asking_for_links_is_limited_by_address_and_by_network():
    """The limits apply whether or not the address belongs to a member."""
    async with running_console() as (platform, _, sign_in):
        await sign_in()
        guest = Browser(platform.client(**{"x-forwarded-for": "192.0.2.1"}))
        for email in ("owner@example.org", "nobody@example.org"):
            for _ in range(SIGN_INS_PER_ADDRESS):
                assert "a sign-in link is on its way" in await request_sign_in_link(platform, guest, email)
            await request_sign_in_link(platform, guest, email)
            assert guest.page.status_code == 429
            assert 0 < int(guest.page.headers["retry-after"]) <= limits.SIGN_IN_WINDOW_S
        for number in range(limits.SIGN_INS_PER_NETWORK):
            await request_sign_in_link(platform, guest, f"n{number}@example.org")
        assert guest.page.status_code == 429
        assert len(mails(platform)) == SIGN_INS_PER_ADDRESS


async def test_member_invited_for_one_event_sees_only_it_until_unrestricted():
    async with running_console() as (platform, sign_ins, sign_in):
        allowed, other = await platform.open_event(title="Theirs"), await platform.open_event(title="Other")
        owner = await sign_in()
        await owner.open("/console/team")
        assert "aria-invalid" in await owner.send(GRACE | {"email": "not one"})
        assert "must be empty for owners" in await owner.send(
            GRACE | {"role": "owner", f"event.{allowed}": "1"}
        )
        assert "grace@example.org" in await owner.send(GRACE | {f"event.{allowed}": "1"})
        await owner.open("/console/team/new")
        assert "Already in your team" in await owner.send(GRACE, "/console/team")
        ((recipient, mail),) = mails(platform)
        assert (recipient, mail["subject"]) == ("grace@example.org", "Invitation to the team of acme")
        grace = Browser(platform.client())
        await grace.open(link_in(mail))
        text = await grace.send({})
        assert "Theirs" in text
        assert "Other" not in text
        assert "/console/team" not in text
        assert "Only one event" in await owner.open("/console/team")
        for path, status in ((allowed, 200), (other, 404)):
            await grace.open(f"/console/events/{path}")
            assert grace.page.status_code == status
        await grace.open("/console/events/new")
        await grace.open("/console/team")
        assert "This concerns all events" in grace.page.text
        (member,) = [
            candidate
            for candidate in await sign_ins.members.members("acme")
            if candidate.role is Role.MANAGER
        ]
        await owner.open(f"/console/team/{member.id}")
        await owner.send({"role": "viewer"})
        assert "Other" in await grace.open("/console")
        assert (await sign_ins.members.member(member.id)) == replace(member, role=Role.VIEWER, events=())


@pytest.mark.parametrize("role", [Role.MANAGER, Role.VIEWER])
async def test_members_of_a_single_event_can_open_its_pages(role):
    async with running_console() as (platform, sign_ins, sign_in):
        event = await platform.open_event()
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        member_browser = await sign_in(role)
        (member,) = await sign_ins.members.members("acme")
        pages = {
            operation.path
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.method == "GET" and operation.path.startswith("/console/events/{event}")
        }
        paths = {
            template.replace("{event}", event).replace("{registration}", registration_id)
            for template in pages
        }
        statuses = {}
        for events in ((), (event,)):
            await sign_ins.members.save(replace(member, events=events))
            for path in sorted(candidate for candidate in paths | {"/console"} if "{" not in candidate):
                await member_browser.open(path)
                statuses.setdefault(path, []).append(member_browser.page.status_code)
        assert {path: codes for path, codes in statuses.items() if codes[0] != codes[1]} == {}
        assert sum(codes == [200, 200] for codes in statuses.values()) > 5


async def test_member_api_protects_last_owner_and_enforces_scope_and_limit():
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        (owner,) = await sign_ins.members.members("acme")
        api = platform.client(await platform.new_key("admin"))
        path = f"/v1/members/{owner.id}"
        writer = platform.client(await platform.new_key("write"))
        assert (await writer.post("/v1/members", json=GRACE)).status_code == 403
        for response in (await api.delete(path), await api.patch(path, json={"role": "door"})):
            assert response.json()["type"].endswith("last_owner")
        stranger = sign_ins.new_member("other", Role.OWNER, Profile("Olga"))
        await sign_ins.members.save(stranger)
        response = await api.delete(f"/v1/members/{stranger.id}")
        assert response.json()["type"].endswith("unknown_member")
        for _ in range(limits.MEMBERS_PER_ORGANIZER_MAX - 1):
            await sign_ins.members.save(sign_ins.new_member("acme", Role.OWNER, Profile("Bo")))
        assert (await api.post("/v1/members", json=GRACE)).json()["type"].endswith("too_many_members")
        assert (await api.delete(path)).status_code == 204


async def test_sessions_are_listed_and_ended_singly_or_all_but_current():
    async with running_console() as (platform, sign_ins, sign_in):
        ada = await sign_in()
        (member,) = await sign_ins.members.members("acme")
        others = []
        for agent in ("Mozilla/5.0 (iPhone) Version/18.0 Safari/604.1", "curl/8", "Firefox/140.0 (Windows)"):
            others.append(Browser(platform.client(**{"user-agent": agent})))
            await others[-1].open(f"/console/sign-in/{await sign_ins.create_link(member.id)}")
            await others[-1].send({})
        text = await ada.open("/console/account")
        for shown in ("Safari on iPhone", "Unknown browser", "Firefox on Windows", "This browser"):
            assert shown in text
        phone = next(session for session in await sign_ins.sessions(member.id) if "iPhone" in session.agent)
        await ada.send({"session": phone.token}, "/console/account/sessions")
        signed_in = []
        for device in (*others, ada):
            await device.open("/console")
            signed_in.append(device.page.url.path == "/console")
        assert signed_in == [False, True, True, True]
        await ada.open("/console/account")
        await ada.send({"session": ""}, "/console/account/sessions")
        assert [session.agent for session in await sign_ins.sessions(member.id)] == [
            ada.client.headers["user-agent"]
        ]


async def test_an_api_key_is_shown_once_and_revoked():
    """The new key works immediately. Another organizer's keys cannot be seen or revoked."""
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        foreign = (await platform.new_key("read", organizer="other"))[3:35]  # the id after "vk_"
        await owner.open("/console/keys")
        assert "Choose at least one" in await owner.send({"label": "Website"})
        text = await owner.send({"label": "<b>Website", "read": "1"})
        assert "&lt;b&gt;Website" in text
        secret = text.partition('readonly value="')[2].partition('"')[0]
        assert (await platform.client(secret).get("/v1/events")).status_code == 200
        assert secret not in await owner.open("/console/keys")
        assert foreign not in owner.page.text
        for key, status in ((f"key_{foreign}", 404), (f"key_{secret[3:35]}", 200)):
            await owner.open("/console/keys")
            await owner.send({"action": "revoke", "key": key})
            assert owner.page.status_code == status
        assert [stored_key.organizer for stored_key in await platform.access.keys()] == ["acme", "other"]


async def test_links_that_a_former_owner_made_for_others_sign_nobody_in():
    """The former owner may have kept a link, and could sign in as another member."""
    async with running_console() as (platform, _, sign_in):
        owners = [await sign_in() for _ in range(2)]
        first, second = [
            member["id"] for member in (await platform.organizer.get("/v1/members")).json()["items"]
        ]
        await owners[0].open(f"/console/team/{second}")
        (path,) = set(re.findall(r"/console/sign-in/[\w-]{43}", await owners[0].send({"action": "link"})))
        stranger = Browser(platform.client())
        await stranger.open(path)
        assert stranger.page.status_code == 200
        await platform.organizer.patch(f"/v1/members/{first}", json={"role": "manager"})
        await stranger.send({})
        assert (stranger.page.status_code, stranger.page.url.path) == (410, path)


@pytest.mark.parametrize("language", ["en", "de", "fr"])
async def test_an_invitation_has_the_name_of_the_organization(language):
    """The mail uses the display name. The slug "acme" is only for URLs."""
    async with running_console() as (platform, _, sign_in):
        await platform.organizer.put("/v1/branding", json={"name": "River Club"})
        owner = await sign_in()
        await owner.open(f"/console/team?lang={language}")
        await owner.send(GRACE | {"lang": language})
        ((_, mail),) = mails(platform)
        assert mail["subject"].endswith(" River Club")
        assert "acme" not in mail.get_body(("plain",)).get_content()
