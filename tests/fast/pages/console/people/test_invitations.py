"""Tests the console pages on which organizers invite people, send reminders and revoke invitations.

`sign_in()` returns a team member's simulated browser, and `platform.organizer` is an API client. `send`
submits a form and accepts its confirmation dialog (the field `sure`).
"""

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from veltrix.features.events.copies import copy_request_body
from veltrix.ports.members import Role

# Pasted input: two valid addresses in different formats, and an invalid one.
ADDRESSES = "Ada Lovelace <ada@example.org>\r\nbob@\r\nGrace\tHopper\tgrace@example.org"


async def invitations(platform, event):
    return (await platform.organizer.get(f"/v1/events/{event}/invitations")).json()["items"]


async def test_inviting_shows_who_gets_a_mail_first():
    """Going back keeps the form, and sending the confirmation twice invites once."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        path = f"/console/events/{event}/invite"
        assert f'href="{path}"' in await member.open(f"/console/events/{event}/people")
        await member.open(path)
        fields = member.hidden_fields() | {"addresses": ADDRESSES, "message": "Do come.", "companions": "1"}
        preview = (await member.client.post(path, data=fields)).text
        for expected_text in (
            "Invite 2 people?",
            "Grace Hopper",
            "1 invalid address",
            "bob@",
            "Send 2 invitations",
        ):
            assert expected_text in preview
        assert await invitations(platform, event) == []
        assert "Do come.</textarea>" in (await member.client.post(path, data=fields | {"change": "1"})).text
        for _ in range(2):
            sent = await member.client.post(path, data=fields | {"sure": "a-key"}, follow_redirects=True)
            assert "The invitations are being sent." in sent.text
            assert "2 invited" in sent.text
        assert "Applied and invited" in await member.open(f"/console/events/{event}/people")
        listed = [(item["name"], item["companions"]) for item in await invitations(platform, event)]
        assert listed == [("Grace Hopper", 1), ("Ada Lovelace", 1)]
        invalid_response = await member.client.post(path, data=fields | {"companions": "many"})
        assert invalid_response.status_code == 422
        assert 'aria-invalid="true"' in invalid_response.text


async def test_invitation_list_filters_by_answer_and_lets_staff_remind_and_revoke():
    """Reminding and revoking need a confirmation. A viewer can do neither, and sees no personal link."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        path = f"/console/events/{event}/invitations"
        await platform.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": ADDRESSES})
        # The default registrant is Ada, so only Grace has not answered.
        await platform.register(event)
        page = await member.open(f"{path}?answer=none")
        assert "Grace Hopper" in page
        assert "Ada Lovelace" not in page
        assert "Remind 1 person" in page
        csrf = {"csrf": member.hidden_fields()["csrf"]}
        assert "1 person gets an e-mail." in (await member.client.post(path, data=csrf)).text
        reminded = await member.client.post(path, data=csrf | {"sure": "yes"}, follow_redirects=True)
        assert "The reminders are being sent." in reminded.text
        assert "grace@example.org,none" in await member.open(f"{path}?format=csv")
        viewer_page = await (await sign_in(Role.VIEWER)).open(path)
        # Personal invitation links begin with /i/i1.
        assert "Grace Hopper" in viewer_page
        assert "/i/i1" not in viewer_page
        assert "Remind 1" not in viewer_page
        await member.open(path)
        await member.send({"revoke": "2", "who": "Grace Hopper"})
        assert member.confirmation.startswith("Withdraw the invitation of Grace Hopper?")
        assert [item["name"] for item in await invitations(platform, event)] == ["Ada Lovelace"]


async def test_copy_of_invitation_only_event_keeps_setting_but_no_invitations():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        await platform.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": ADDRESSES})
        await member.open(f"/console/events/{event}/settings/invited")
        assert "Invited people only" in await member.send({"invited_only": "1"})
        assert (await platform.register(event)).status_code == 403
        body = copy_request_body((await platform.organizer.get(f"/v1/events/{event}")).json(), [])
        copy = (await platform.organizer.post("/v1/events", json=body | {"slug": "copy"})).json()
        assert (copy["invited_only"], await invitations(platform, copy["id"])) == (True, [])


async def test_invited_person_without_order_is_erased_after_confirmation():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        await platform.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": ADDRESSES})
        assert "Erase personal data" in await member.open(f"/console/events/{event}/invitations")
        await member.send({"erase": "grace@example.org", "revoke": "", "who": "Grace Hopper"})
        assert member.confirmation.startswith("Erase the data of Grace Hopper?")
        assert [item["name"] for item in await invitations(platform, event)] == ["Ada Lovelace"]


async def test_invite_form_is_replaced_by_notice_while_sale_is_closed():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        await platform.organizer.post(f"/v1/events/{event}/close")
        page = await member.open(f"/console/events/{event}/invite")
        assert "Open the sale first" in page
        assert "<textarea" not in page


async def test_invitation_list_shows_name_and_waitlist_status_from_registration():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
        await platform.organizer.post(
            f"/v1/events/{event}/invitations", json={"addresses": "isa@example.org"}
        )
        await platform.register(event)
        isa = order_body() | {"contact": {"name": "Isa Four", "email": "isa@example.org"}}
        response = await platform.register(event, isa)
        assert "waitlisted" in response.text, response.text
        page = await (await sign_in()).open(f"/console/events/{event}/invitations")
        assert "Isa Four" in page
        assert ">Waitlist<" in page
