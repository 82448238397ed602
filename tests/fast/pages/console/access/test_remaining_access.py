"""Removing or demoting a member shows what the member could still use, and revokes the selection."""

import re
from dataclasses import replace

import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.console.passkeys import Authenticator
from tests.support.platform import EVENT
from veltrix.pages.console.common.api import key_of
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended


def bearer(secret):
    return {"authorization": f"Bearer {secret}"}


def checkboxes(page):
    """Return whether each listed resource is preselected, by its path."""
    return {
        match[1]: "checked" in match[0]
        for match in re.finditer(r'<input[^>]*name="((?:/v1|passkey|session)/[^"]*)"[^>]*>', page)
    }


async def create_key(browser, label):
    """Return the secret and the path of a new key."""
    await browser.open("/console/keys/new")
    page = await browser.send({"label": label, "write": "1", "admin": "1"}, "/console/keys")
    match = re.search(r"vk_([0-9a-f]{32})_[\w-]+", page)
    return match[0], f"/v1/keys/key_{match[1]}"


async def post(platform, secret, path, body=None):
    response = await platform.client().post(path, json=body, headers=bearer(secret))
    assert response.is_success, response.text
    return response.json()


async def ask(owner, member, fields):
    """Submit the member's form without confirming, and return the dialog's checkboxes."""
    path = f"/console/team/{member.id}"
    await owner.open(path)
    owner.page = await owner.client.post(path, data=owner.hidden_fields() | fields, follow_redirects=True)
    return checkboxes(owner.page.text)


@pytest.mark.parametrize("change", [{"action": "remove"}, {"role": "viewer"}])
async def test_what_a_member_created_through_keys_is_revoked(change):
    async with running_console() as (platform, sign_ins, sign_in):
        leaving = await sign_in()
        (member,) = await sign_ins.members.members("acme")
        owner, event = await sign_in(), await platform.open_event()
        owners_secret, owners_key = await create_key(owner, "Website")
        first_secret, first_key = await create_key(leaving, "Laptop")
        second = await post(platform, first_secret, "/v1/keys", {"scopes": ["write"]})
        assert (await platform.client().delete(first_key, headers=bearer(first_secret))).is_success
        doors = f"/v1/events/{event}/doors"
        link, owners_link = [
            await post(platform, secret, doors) for secret in (second["secret"], owners_secret)
        ]
        webhook = await post(platform, second["secret"], "/v1/endpoints", {"url": "https://crm.example.org/"})
        endpoint = f"/v1/endpoints/{webhook['endpoint']['id']}"

        listed = await ask(owner, member, change)
        selected = {path for path in listed if listed[path]}
        assert selected == {f"/v1/keys/{second['key']['id']}", f"{doors}/{link['id']}", endpoint}
        assert f"{doors}/{owners_link['id']}" in listed and owners_key not in listed
        assert any(path.startswith("/v1/keys") for path in listed.keys() - selected), "the operator's key"
        assert await sign_ins.members.member(member.id) == member

        await owner.send(dict.fromkeys(selected, "1"))
        assert await sign_ins.members.member(member.id) != member
        assert second["key"]["id"] not in await owner.open("/console/keys")
        assert (await platform.organizer.get("/v1/doors")).json()["items"] == [owners_link]
        assert (await platform.organizer.get(endpoint)).json()["enabled"] is False


async def test_kept_key_works_but_its_earlier_sign_in_links_end():
    async with running_console() as (platform, sign_ins, sign_in):
        secret, _ = await create_key(await sign_in(), "Laptop")
        (member,) = await sign_ins.members.members("acme")
        owner = await sign_in()
        earlier = await post(platform, secret, "/v1/members", {"name": "Spare", "role": "owner"})
        await ask(owner, member, {"action": "remove"})
        await owner.send({})
        later = await post(platform, secret, f"/v1/members/{earlier['member']['id']}/links")
        assert not await sign_ins.find_valid_link(earlier["url"].rpartition("/")[2])
        assert await sign_ins.find_valid_link(later["url"].rpartition("/")[2])
        assert "Created by a former member" in await owner.open("/console/keys")


async def test_refused_removal_revokes_nothing():
    async with running_console() as (_, sign_ins, sign_in):
        owner = await sign_in()
        (member,) = await sign_ins.members.members("acme")
        _, key = await create_key(owner, "Laptop")
        await ask(owner, member, {"action": "remove"})
        await owner.send({key: "1"})
        assert "Laptop" in await owner.open("/console/keys")


async def test_limiting_events_is_reviewed_and_a_promotion_is_not():
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in(Role.VIEWER)
        (member,) = await sign_ins.members.members("acme")
        owner, event = await sign_in(), await platform.open_event()
        assert not await ask(owner, member, {"role": "manager"})
        assert await ask(owner, member, {"role": "manager", f"event.{event}": "1"})
        await owner.send({})
        changed = await sign_ins.members.member(member.id)
        assert (changed.role, changed.events) == (Role.MANAGER, (event,))


@pytest.mark.parametrize("has_joined", [True, False])
async def test_an_account_that_the_member_added_is_selected_until_somebody_joins(has_joined):
    async with running_console() as (platform, sign_ins, sign_in):
        secret, _ = await create_key(await sign_in(), "Laptop")
        (member,) = await sign_ins.members.members("acme")
        owner = await sign_in()
        body = {"name": "Spare", "role": "owner", "email": "spare@example.org"}
        spare = (await post(platform, secret, "/v1/members", body))["member"]["id"]
        if has_joined:
            await sign_ins.start_session(await sign_ins.members.member(spare), "")
        key = (await platform.organizer.post("/v1/keys", json={"scopes": ["read"]})).json()["key"]["id"]
        await platform.service.foundation.creators.add(key_of(await sign_ins.members.member(spare)), key)
        listed = await ask(owner, member, {"action": "remove"})
        assert {path: listed[path] for path in listed if "members" in path} == {
            f"/v1/members/{spare}": not has_joined
        }
        assert listed[f"/v1/keys/{key}"] is False
        assert "Owner · Spare · spare@example.org" in owner.page.text
        await owner.send({f"/v1/members/{spare}": "1"})
        assert await sign_ins.members.member(spare) is None


async def test_keys_are_offered_with_their_permissions():
    async with running_console() as (_, sign_ins, sign_in):
        await create_key(await sign_in(), "")
        (member,) = await sign_ins.members.members("acme")
        owner = await sign_in()
        await ask(owner, member, {"action": "remove"})
        assert "manage the team and API keys, change events and people" in owner.page.text


@pytest.mark.parametrize("friend_has_left", [False, True])
async def test_invitees_of_invitees_are_offered_with_their_keys(friend_has_left):
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in()
        (member,) = await sign_ins.members.members("acme")
        owner, inviter, accounts, keys = await sign_in(), member, [], []
        for name in "Friend", "Second", "Third":
            secret, key = await create_key(owner, name)
            creators, key_id = platform.service.foundation.creators, key.rpartition("/")[2]
            await creators.remove("acme", key_id)
            await creators.add(key_of(inviter), key_id)
            invited = await post(platform, secret, "/v1/members", {"name": name, "role": "owner"})
            inviter = await sign_ins.members.member(invited["member"]["id"])
            accounts.append(f"/v1/members/{inviter.id}")
            keys.append(key)
        secret, _ = await create_key(owner, "Website")
        await post(platform, secret, "/v1/members", {"name": "Unrelated", "role": "owner"})
        if friend_has_left:
            assert (await platform.organizer.delete(accounts.pop(0))).is_success

        listed = await ask(owner, member, {"action": "remove"})
        assert {path for path in listed if "members" in path} == set(accounts)
        assert listed.keys() >= set(keys)


@pytest.mark.parametrize("role", [Role.OWNER, Role.VIEWER])
async def test_accounts_with_an_unknown_inviter_are_offered_when_an_owner_leaves(role):
    async with running_console() as (_, sign_ins, sign_in):
        await sign_in(role)
        (member,) = await sign_ins.members.members("acme")
        await sign_in(Role.MANAGER)
        listed = await ask(await sign_in(), member, {"action": "remove"})
        assert [listed[path] for path in listed if "members" in path] == (
            [False] if role is Role.OWNER else []
        )


async def test_preview_link_is_offered_when_the_member_can_no_longer_see_the_draft():
    async with running_console() as (platform, sign_ins, sign_in):
        await sign_in(Role.MANAGER)
        (member,) = await sign_ins.members.members("acme")
        owner = await sign_in()
        await platform.open_event()
        await platform.organizer.post("/v1/events", json=EVENT | {"slug": "unshared"})
        draft = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        preview = f"/v1/events/{draft}/preview"
        url = (await platform.organizer.post(preview)).json()["url"]
        assert (await platform.client().get(url)).status_code == 200

        assert preview not in await ask(owner, member, {"role": "viewer"})
        listed = await ask(owner, member, {"action": "remove"})
        assert [path for path in listed if "preview" in path] == [preview]
        assert "Preview link · " in owner.page.text
        await owner.send({preview: "1"})
        assert (await platform.client().get(url)).status_code == 404


async def open_link(platform, text):
    """Sign a new browser in with the link in this text."""
    browser = Browser(platform.client())
    await browser.open(re.search(r"/console/sign-in/[\w-]{43}", text)[0])
    await browser.send({})
    assert await is_signed_in(browser)
    return browser


async def borrow(platform, owner, member):
    """Return a browser that has used a link which the owner made for the member."""
    await owner.open(f"/console/team/{member.id}")
    return await open_link(platform, await owner.send({"action": "link"}))


async def is_signed_in(browser):
    return (await browser.client.get("/console/account", follow_redirects=False)).status_code == 200


async def two_owners(sign_ins, sign_in):
    """Return the browser and the member of the owner who leaves, and then of the one who stays."""
    leaving = await sign_in()
    (leaver,) = await sign_ins.members.members("acme")
    staying = await sign_in()
    (colleague,) = set(await sign_ins.members.members("acme")) - {leaver}
    return leaving, leaver, staying, colleague


@pytest.mark.parametrize("way", ["removal", "demotion", "command line"])
async def test_sessions_from_an_owners_links_end_with_the_owner_also_through_further_links(way):
    async with running_console() as (platform, sign_ins, sign_in):
        leaving, leaver, staying, colleague = await two_owners(sign_ins, sign_in)
        laptop = await borrow(platform, leaving, colleague)
        secret, _ = await create_key(laptop, "Laptop")
        links = f"/v1/members/{colleague.id}/links"
        borrowed = [
            laptop,
            await borrow(platform, laptop, colleague),
            await open_link(platform, (await post(platform, secret, links))["url"]),
        ]
        unused = (await post(platform, secret, links))["url"]
        phone = await borrow(platform, staying, colleague)
        if way == "command line":
            await sign_ins.members.remove(leaver.id)
        else:
            await ask(staying, leaver, {"action": "remove"} if way == "removal" else {"role": "manager"})
            assert "signed out in browsers" in staying.page.text and "this browser" not in staying.page.text
            await staying.send({})
        assert len(await sign_ins.sessions(colleague.id)) == 2
        assert [await is_signed_in(browser) for browser in borrowed] == [False] * 3
        assert (await platform.client().get(unused)).status_code == 410
        assert await is_signed_in(staying) and await is_signed_in(phone)
        await open_link(platform, (await post(platform, secret, links))["url"])  # the key was kept


async def test_the_review_lists_what_was_made_in_those_sessions():
    async with running_console() as (platform, sign_ins, sign_in):
        leaving, leaver, staying, colleague = await two_owners(sign_ins, sign_in)
        laptop = await borrow(platform, leaving, colleague)
        secret, key = await create_key(laptop, "Laptop")
        second = (await post(platform, secret, "/v1/keys", {"scopes": ["read"]}))["key"]
        spare = (await post(platform, secret, "/v1/members", {"name": "Spare", "role": "owner"}))["member"]
        assert (second["created_by"], second["sponsors"]) == (colleague.id, [leaver.id])
        _, own_key = await create_key(staying, "Website")
        listed = await ask(staying, leaver, {"action": "remove"})
        assert listed.keys() >= {key, f"/v1/keys/{second['id']}", f"/v1/members/{spare['id']}"}
        assert own_key not in listed
        assert {path for path in listed if listed[path]} == {
            key,
            f"/v1/keys/{second['id']}",
            f"/v1/members/{spare['id']}",
        }
        await staying.send({path: "1" for path in listed if listed[path]})
        keys = await staying.open("/console/keys")
        assert "Website" in keys and "Laptop" not in keys


@pytest.mark.parametrize("is_revoked", [True, False])
async def test_a_passkey_from_such_a_session_works_again_unless_it_is_revoked(is_revoked):
    async with running_console() as (platform, sign_ins, sign_in):
        leaving, leaver, staying, colleague = await two_owners(sign_ins, sign_in)
        laptop = await borrow(platform, leaving, colleague)
        for browser, name in (staying, "Own phone"), (laptop, "Laptop"):
            device = Authenticator(platform.service.foundation.settings.current.base_url)
            await browser.open("/console/account")
            fields = {"name": name, "credential": await device.create(browser)}
            assert name in await browser.send(fields, "/console/account/passkey")

        async def use_passkey():
            await laptop.open("/console/sign-in")
            await laptop.send({"credential": await device.get(laptop)}, "/console/sign-in/passkey")
            return laptop.page.is_success and await is_signed_in(laptop)

        assert await use_passkey()
        (passkey,) = [name for name in await ask(staying, leaver, {"action": "remove"}) if "passkey" in name]
        assert "Passkey · Laptop" in staying.page.text
        await staying.send({passkey: "1"} if is_revoked else {})
        assert not await is_signed_in(laptop)
        assert await use_passkey() != is_revoked


async def test_a_successor_is_warned_before_ending_their_own_session():
    async with running_console() as (platform, sign_ins, sign_in):
        leaving, leaver, _, colleague = await two_owners(sign_ins, sign_in)
        successor = await borrow(platform, leaving, colleague)
        await ask(successor, leaver, {"action": "remove"})
        assert "this browser" in successor.page.text
        await successor.send({})
        assert successor.page.url.path == "/console/sign-in"


@pytest.mark.parametrize("change", [{"action": "remove"}, {"role": "manager"}])
async def test_sessions_of_unknown_origin_are_selected_except_the_current_one(change):
    async with running_console() as (platform, sign_ins, sign_in):
        leaving, leaver, staying, colleague = await two_owners(sign_ins, sign_in)
        laptop = await borrow(platform, leaving, colleague)
        for session in await sign_ins.sessions(colleague.id):
            await sign_ins.members.end_session(session.token)
            await sign_ins.members.add_session(replace(session, sponsors=None))
        newcomer = await sign_in()
        assert await is_signed_in(laptop)
        listed = await ask(staying, leaver, change)
        await staying.send({path: "1" for path in listed if listed[path]})
        assert [await is_signed_in(browser) for browser in (laptop, staying, newcomer)] == [False, True, True]


async def test_keys_created_during_the_review_are_shown_once_and_then_revoked():
    async with running_console() as (_, sign_ins, sign_in):
        leaving, leaver, staying, _ = await two_owners(sign_ins, sign_in)
        _, kept = await create_key(leaving, "Website")
        _, early = await create_key(leaving, "Laptop 1")
        await ask(staying, leaver, {"action": "remove"})
        _, late = await create_key(leaving, "Laptop 2")
        fields = staying.hidden_fields() | {early: "1"}
        staying.page = await staying.client.post(staying.page.url, data=fields)
        listed = checkboxes(staying.page.text)
        assert (listed[kept], listed[early], listed[late]) == (False, True, True)
        assert early not in staying.hidden_fields()
        await create_key(leaving, "Laptop 3")
        await staying.send({early: "1", late: "1"})
        assert not staying.confirmation and await sign_ins.members.member(leaver.id) is None
        keys = await staying.open("/console/keys")
        assert "Website" in keys and "Laptop" not in keys


async def test_the_list_of_keys_revokes_a_key_after_a_confirmation():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        secret, path = await create_key(owner, "Laptop")
        key_id = path.rpartition("/")[2]
        assert key_id in await owner.open("/console/keys")
        assert key_id not in await owner.send({"action": "revoke", "key": key_id})
        assert owner.confirmation
        assert (await platform.client().get("/v1/members", headers=bearer(secret))).status_code == 401
