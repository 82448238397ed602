"""API tests of accepting and declining invitations, and of the resulting answers and webhooks.

`inviter` is an organizer with a three-seat event and a fake mailbox. `inviter.invite()` invites Ada by
default, and returns the token of her invitation link. An invitee's answer (yes, no or none) follows their
registration, and a background review sends a webhook when it changes. Sleeps take only simulated time.
"""

import asyncio
import json

import pytest

from tests.support.invitations import GRACE, PAID, InvitingOrganizer, inviting_organizer
from tests.support.notification.mails import parse_mail
from tests.support.outages import in_simulated_time
from tests.support.platform import order_body
from tests.support.restarts import disconnect_feed
from veltrix.ports.notification.admin_actions import AdminActionKind


def problem_type(response):
    return response.json()["type"].rpartition(":")[2]


@in_simulated_time
async def test_invitee_can_change_answer_and_declining_cancels_the_registration():
    async with inviting_organizer(invited_only=True) as inviter:
        link = await inviter.invite(companions=1)
        assert (await inviter.decline(link)).json()["answer"] == "no"
        registration = (await inviter.accept(link, tickets=2)).json()["registration"]["id"]
        (item,) = (await inviter.list_invitations())["items"]
        assert (item["answer"], item["registration"]) == ("yes", registration)
        again = await inviter.accept(link)
        assert (again.status_code, problem_type(again)) == (409, "invitation_used")
        assert (await inviter.decline(link)).json()["answer"] == "no"
        assert (await inviter.platform.ledger.registration(registration)).status == "cancelled"
        assert (await inviter.accept(link)).status_code == 201


@in_simulated_time
async def test_invitation_link_is_valid_only_for_its_address_and_event_until_revoked():
    async with inviting_organizer(invited_only=True) as inviter:
        link = await inviter.invite()
        platform = inviter.platform
        assert (await inviter.accept(link, "Eve")).json()["errors"][0]["field"] == "/contact/email"
        assert problem_type(await inviter.accept(link, tickets=2)) == "party_too_large"
        other = InvitingOrganizer(platform, await platform.open_event(slug="other"))
        assert problem_type(await other.accept(link)) == "unknown_invitation"
        assert (
            problem_type(await inviter.accept(link[:-1] + ("a" if link[-1] != "a" else "b")))
            == "unknown_invitation"
        )
        assert (await platform.organizer.delete(f"{inviter.event_path}/invitations/1")).status_code == 204
        assert (
            problem_type(await inviter.accept(link))
            == problem_type(await inviter.decline(link))
            == "unknown_invitation"
        )
        assert await inviter.invite() != link


@pytest.mark.parametrize("number", ["0", "2", "-1", "x", "9" * 30])
@in_simulated_time
async def test_revoking_an_unknown_invitation_removes_no_other(number):
    async with inviting_organizer() as inviter:
        await inviter.invite()
        assert (
            problem_type(
                await inviter.platform.organizer.delete(f"{inviter.event_path}/invitations/{number}")
            )
            == "unknown_invitation"
        )
        assert await inviter.answers() == {"ada": "none"}


@in_simulated_time
async def test_registering_without_the_link_counts_as_yes_and_cancelling_as_no():
    async with inviting_organizer() as inviter:
        await inviter.invite(GRACE)
        link = await inviter.invite()
        body = order_body("Ada", tickets=2)
        body["seats"][1]["attendee"] = {"name": "Grace", "email": GRACE}
        order = (await inviter.platform.register(inviter.event, body)).json()
        assert await inviter.answers() == {"ada": "yes", "grace": "yes"}
        assert problem_type(await inviter.decline(link)) == "invitation_used"
        await inviter.platform.organizer.post(f"/v1/registrations/{order['registration']['id']}/cancel")
        assert await inviter.answers() == {"ada": "no", "grace": "no"}


@in_simulated_time
async def test_cancellation_before_the_invitation_does_not_count_as_an_answer():
    async with inviting_organizer() as inviter:
        await inviter.platform.organizer.post(f"/v1/registrations/{await inviter.register('Ada')}/cancel")
        await asyncio.sleep(1)
        await inviter.invite()
        assert await inviter.answers() == {"ada": "none"}


@in_simulated_time
async def test_invitation_link_cannot_cancel_a_priced_or_transferred_order():
    """The invitation mail may have been forwarded to somebody else."""
    async with inviting_organizer(**PAID) as inviter:
        link = await inviter.invite()
        assert (await inviter.accept(link)).status_code == 201
        assert problem_type(await inviter.decline(link)) == "invitation_used"
    async with inviting_organizer() as inviter:
        link = await inviter.invite()
        await inviter.decline(link)
        registration = (await inviter.accept(link)).json()["registration"]["id"]
        bob = {"contact": {"name": "Bob", "email": "bob@example.org"}}
        assert (
            await inviter.platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=bob)
        ).is_success
        assert (
            problem_type(await inviter.decline(link))
            == problem_type(await inviter.accept(link))
            == "invitation_used"
        )
        assert "bob" not in (await inviter.platform.public.get(f"/v1/invitations/{link}")).text.lower()


async def subscribe(inviter):
    kinds = [f"invitation.{name}" for name in ("sent", "accepted", "declined", "reopened")]
    body = {"url": "https://example.org/hook", "kinds": kinds}
    created = await inviter.platform.organizer.post("/v1/endpoints", json=body)
    assert created.status_code == 201, created.text


async def queued_webhooks(inviter):
    """Wait for the next review of the answers, and return the queued webhook payloads."""
    await asyncio.sleep(15)
    actions = await inviter.platform.notification_settings.actions(after_seq=0, limit=100)
    return [json.loads(action.payload) for action in actions if action.kind is AdminActionKind.WEBHOOK]


async def last_webhook_and_answer(inviter):
    return (await queued_webhooks(inviter))[-1]["kind"].removeprefix("invitation."), (
        await inviter.answers()
    )["ada"]


@in_simulated_time
async def test_each_answer_change_sends_a_webhook_without_personal_data():
    async with inviting_organizer() as inviter:
        await subscribe(inviter)
        link = await inviter.invite()
        await inviter.remind()
        for _ in range(2):
            await inviter.decline(link)
        data = {"organizer": "acme", "event": inviter.event, "invitation": 1}
        assert [(record["kind"], record["data"]) for record in await queued_webhooks(inviter)] == [
            ("invitation.sent", data),
            ("invitation.declined", data),
        ]
        registration = (await inviter.accept(link)).json()["registration"]["id"]
        assert (await queued_webhooks(inviter))[-1]["data"]["registration"]["id"] == registration
        await inviter.decline(link)
        records = await queued_webhooks(inviter)
        assert [record["kind"] for record in records[2:]] == ["invitation.accepted", "invitation.declined"]
        assert "ada" not in json.dumps([record["data"] for record in records]).lower().replace(
            inviter.event, ""
        ).replace(registration, "")


@pytest.mark.parametrize("with_link", [True, False])
@in_simulated_time
async def test_webhooks_match_the_listed_answer_after_ordering_and_releasing(with_link):
    async with inviting_organizer(**PAID) as inviter:
        await subscribe(inviter)
        link = await inviter.invite()
        order = await (inviter.accept(link) if with_link else inviter.platform.register(inviter.event))
        assert await last_webhook_and_answer(inviter) == ("accepted", "yes")
        await inviter.platform.organizer.post(
            f"/v1/registrations/{order.json()['registration']['id']}/release"
        )
        assert await last_webhook_and_answer(inviter) == ("declined", "no")


@in_simulated_time
async def test_an_expired_reservation_reopens_the_invitation():
    async with inviting_organizer(invited_only=True, holds={"ttl_s": 60}) as inviter:
        await subscribe(inviter)
        link = await inviter.invite()
        order = (await inviter.accept(link)).json()
        assert await last_webhook_and_answer(inviter) == ("accepted", "yes")
        await asyncio.sleep(90)
        assert await last_webhook_and_answer(inviter) == ("reopened", "none")
        assert (await inviter.list_invitations())["items"][0]["has_expired"] is True
        assert f'href="/i/{link}?lang=en"' in (await inviter.platform.public.get(f"/r/{order['link']}")).text


@in_simulated_time
async def test_webhook_reports_an_answer_whose_fact_was_not_published():
    async with inviting_organizer() as inviter:
        await subscribe(inviter)
        link = await inviter.invite()
        await queued_webhooks(inviter)
        await asyncio.sleep(60)  # the review of the new invitation is over
        disconnect_feed(inviter.platform)
        await inviter.accept(link)
        await asyncio.sleep(60)
        assert await last_webhook_and_answer(inviter) == ("accepted", "yes")


@pytest.mark.parametrize("limit", [{}, {"one_per_email": True}, {"seats_per_person": 1}])
@in_simulated_time
async def test_application_is_not_an_answer_and_accepting_replaces_it(limit):
    """An application is a registration that awaits approval. Anybody can apply with an invitee's address."""
    async with inviting_organizer(needs_approval=True, **limit) as inviter:
        link = await inviter.invite()
        platform = inviter.platform
        withdrawn = (await platform.register(inviter.event)).json()
        await platform.public.post(f"/v1/registrations/{withdrawn['link']}/cancel")
        application = (await platform.register(inviter.event)).json()["registration"]
        assert (application["status"], await inviter.answers()) == ("applied", {"ada": "none"})
        assert "Yes, I’ll come" in (await platform.public.get(f"/i/{link}")).text
        assert (await inviter.accept(link)).json()["registration"]["status"] == "confirmed"
        assert (await platform.ledger.registration(application["id"])).status == "cancelled"
        assert await inviter.answers() == {"ada": "yes"}


@in_simulated_time
async def test_accepting_for_a_full_event_fails_and_keeps_the_application():
    async with inviting_organizer(needs_approval=True, waitlist=None) as inviter:
        link = await inviter.invite()
        platform = inviter.platform
        application = (await platform.register(inviter.event)).json()["registration"]["id"]
        await platform.organizer.post(
            f"{inviter.event_path}/registrations", json=order_body("Eve", tickets=3)
        )
        assert problem_type(await inviter.accept(link)) == "full"
        assert (await platform.ledger.registration(application)).status == "applied"


@in_simulated_time
async def test_declining_after_accepting_sends_a_thank_you_mail():
    async with inviting_organizer() as inviter:
        link = await inviter.invite()
        await inviter.accept(link)
        await asyncio.sleep(15)
        await inviter.decline(link)
        await asyncio.sleep(15)
        last = parse_mail([*inviter.mailbox.sent.values()][-1].content)
        assert last.text.startswith("Thanks for letting us know")
