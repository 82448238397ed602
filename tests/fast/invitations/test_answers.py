"""API tests of accepting and declining invitations, and of the resulting answers and webhooks.

`host` is an organizer with a three-seat event and a fake mailbox. `host.invite()` invites Ada by default, and
returns the token of her invitation link. An invitee's answer (yes, no or none) follows their registration,
and a background review sends a webhook when it changes. Sleeps take only simulated time.
"""

import asyncio
import json

import pytest

from tests.support.invitations import GRACE, PAID, InvitingOrganizer, inviting_organizer
from tests.support.notification.mails import parse_mail
from tests.support.outages import in_simulated_time
from tests.support.platform import person
from veltrix.domain import limits
from veltrix.ports.notification.admin_actions import AdminActionKind


def problem_type(response):
    return response.json()["type"].rpartition(":")[2]


@in_simulated_time
async def test_invitee_can_change_answer_and_declining_cancels_the_registration():
    async with inviting_organizer(invited_only=True) as host:
        link = await host.invite(companions=1)
        assert (await host.decline(link)).json()["answer"] == "no"
        registration = (await host.accept(link, seats=2)).json()["registration"]["id"]
        (item,) = (await host.list_invitations())["items"]
        assert (item["answer"], item["registration"]) == ("yes", registration)
        again = await host.accept(link)
        assert (again.status_code, problem_type(again)) == (409, "invitation_used")
        assert (await host.decline(link)).json()["answer"] == "no"
        assert (await host.platform.ledger.registration(registration)).status == "cancelled"
        assert (await host.accept(link)).status_code == 201


@in_simulated_time
async def test_invitation_link_is_valid_only_for_its_address_and_event_until_revoked():
    async with inviting_organizer(invited_only=True) as host:
        link, platform = await host.invite(), host.platform
        assert (await host.accept(link, "Eve")).json()["errors"][0]["field"] == "/contact/email"
        assert problem_type(await host.accept(link, seats=2)) == "party_too_large"
        other = InvitingOrganizer(platform, await platform.open_event(slug="other"))
        assert problem_type(await other.accept(link)) == "unknown_invitation"
        assert (
            problem_type(await host.accept(link[:-1] + ("a" if link[-1] != "a" else "b")))
            == "unknown_invitation"
        )
        assert (await platform.organizer.delete(f"{host.base}/invitations/1")).status_code == 204
        assert (
            problem_type(await host.accept(link))
            == problem_type(await host.decline(link))
            == "unknown_invitation"
        )
        assert await host.invite() != link


@pytest.mark.parametrize("number", ["0", "2", "-1", "x", "9" * 30])
@in_simulated_time
async def test_revoking_an_unknown_invitation_removes_no_other(number):
    async with inviting_organizer() as host:
        await host.invite()
        assert (
            problem_type(await host.platform.organizer.delete(f"{host.base}/invitations/{number}"))
            == "unknown_invitation"
        )
        assert await host.answers() == {"ada": "none"}


@in_simulated_time
async def test_registering_without_the_link_counts_as_yes_and_cancelling_as_no():
    async with inviting_organizer() as host:
        await host.invite(GRACE)
        link, body = await host.invite(), person("Ada", seats=2)
        body["seats"][1]["attendee"] = {"name": "Grace", "email": GRACE}
        order = (await host.platform.register(host.event, body)).json()
        assert await host.answers() == {"ada": "yes", "grace": "yes"}
        assert problem_type(await host.decline(link)) == "invitation_used"
        await host.platform.organizer.post(f"/v1/registrations/{order['registration']['id']}/cancel")
        assert await host.answers() == {"ada": "no", "grace": "no"}


@in_simulated_time
async def test_cancellation_before_the_invitation_does_not_count_as_an_answer():
    async with inviting_organizer() as host:
        await host.platform.organizer.post(f"/v1/registrations/{await host.register('Ada')}/cancel")
        await asyncio.sleep(1)
        await host.invite()
        assert await host.answers() == {"ada": "none"}


@in_simulated_time
async def test_invitation_link_cannot_cancel_a_priced_or_transferred_order():
    """The invitation mail may have been forwarded to somebody else."""
    async with inviting_organizer(**PAID) as host:
        link = await host.invite()
        assert (await host.accept(link)).status_code == 201
        assert problem_type(await host.decline(link)) == "invitation_used"
    async with inviting_organizer() as host:
        link = await host.invite()
        await host.decline(link)
        registration = (await host.accept(link)).json()["registration"]["id"]
        bob = {"contact": {"name": "Bob", "email": "bob@example.org"}}
        assert (
            await host.platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=bob)
        ).is_success
        assert (
            problem_type(await host.decline(link))
            == problem_type(await host.accept(link))
            == "invitation_used"
        )
        assert "bob" not in (await host.platform.public.get(f"/v1/invitations/{link}")).text.lower()


async def subscribe(host):
    kinds = [f"invitation.{name}" for name in ("sent", "accepted", "declined", "reopened")]
    body = {"url": "https://example.org/hook", "kinds": kinds}
    created = await host.platform.organizer.post("/v1/endpoints", json=body)
    assert created.status_code == 201, created.text


async def queued_webhooks(host):
    """Wait for the next review of the answers, and return the queued webhook payloads."""
    await asyncio.sleep(15)
    actions = await host.platform.notification_settings.actions(0, 100)
    return [json.loads(action.payload) for action in actions if action.kind is AdminActionKind.WEBHOOK]


async def last_webhook_and_answer(host):
    return (await queued_webhooks(host))[-1]["kind"].removeprefix("invitation."), (await host.answers())[
        "ada"
    ]


@in_simulated_time
async def test_each_answer_change_sends_a_webhook_without_personal_data():
    async with inviting_organizer() as host:
        await subscribe(host)
        link = await host.invite()
        await host.remind()
        for _ in range(2):
            await host.decline(link)
        data = {"organizer": "acme", "event": host.event, "invitation": 1}
        assert [(record["kind"], record["data"]) for record in await queued_webhooks(host)] == [
            ("invitation.sent", data),
            ("invitation.declined", data),
        ]
        registration = (await host.accept(link)).json()["registration"]["id"]
        assert (await queued_webhooks(host))[-1]["data"]["registration"]["id"] == registration
        await host.decline(link)
        records = await queued_webhooks(host)
        assert [record["kind"] for record in records[2:]] == ["invitation.accepted", "invitation.declined"]
        assert "ada" not in json.dumps([record["data"] for record in records]).lower().replace(
            host.event, ""
        ).replace(registration, "")


@pytest.mark.parametrize("with_link", [True, False])
@in_simulated_time
async def test_webhooks_match_the_listed_answer_after_ordering_and_releasing(with_link):
    async with inviting_organizer(**PAID) as host:
        await subscribe(host)
        link = await host.invite()
        order = await (host.accept(link) if with_link else host.platform.register(host.event))
        assert await last_webhook_and_answer(host) == ("accepted", "yes")
        await host.platform.organizer.post(f"/v1/registrations/{order.json()['registration']['id']}/release")
        assert await last_webhook_and_answer(host) == ("declined", "no")


@in_simulated_time
async def test_an_expired_reservation_reopens_the_invitation():
    async with inviting_organizer(invited_only=True, holds={"ttl_s": 60}) as host:
        await subscribe(host)
        link = await host.invite()
        order = (await host.accept(link)).json()
        assert await last_webhook_and_answer(host) == ("accepted", "yes")
        await asyncio.sleep(90)
        assert await last_webhook_and_answer(host) == ("reopened", "none")
        assert (await host.list_invitations())["items"][0]["has_expired"] is True
        assert f'href="/i/{link}?lang=en"' in (await host.platform.public.get(f"/r/{order['link']}")).text


@in_simulated_time
async def test_periodic_review_sends_webhooks_for_changes_that_it_was_not_notified_of(monkeypatch):
    monkeypatch.setattr("veltrix.invitations.reviews.InvitationReviews.apply_fact", lambda *_: None)
    monkeypatch.setattr(limits, "INVITATION_REVIEW_MS", 60_000)
    async with inviting_organizer() as host:
        await subscribe(host)
        link = await host.invite()
        await queued_webhooks(host)
        await host.accept(link)
        await asyncio.sleep(60)
        assert await last_webhook_and_answer(host) == ("accepted", "yes")


@pytest.mark.parametrize("limit", [{}, {"one_per_email": True}, {"seats_per_person": 1}])
@in_simulated_time
async def test_application_is_not_an_answer_and_accepting_replaces_it(limit):
    """An application is a registration that awaits approval. Anybody can apply with an invitee's address."""
    async with inviting_organizer(needs_approval=True, **limit) as host:
        link, platform = await host.invite(), host.platform
        withdrawn = (await platform.register(host.event)).json()
        await platform.public.post(f"/v1/registrations/{withdrawn['link']}/cancel")
        application = (await platform.register(host.event)).json()["registration"]
        assert (application["status"], await host.answers()) == ("applied", {"ada": "none"})
        assert "Yes, I’ll come" in (await platform.public.get(f"/i/{link}")).text
        assert (await host.accept(link)).json()["registration"]["status"] == "confirmed"
        assert (await platform.ledger.registration(application["id"])).status == "cancelled"
        assert await host.answers() == {"ada": "yes"}


@in_simulated_time
async def test_accepting_for_a_full_event_fails_and_keeps_the_application():
    async with inviting_organizer(needs_approval=True, waitlist=None) as host:
        link, platform = await host.invite(), host.platform
        application = (await platform.register(host.event)).json()["registration"]["id"]
        await platform.organizer.post(f"{host.base}/registrations", json=person("Eve", seats=3))
        assert problem_type(await host.accept(link)) == "full"
        assert (await platform.ledger.registration(application)).status == "applied"


@in_simulated_time
async def test_declining_after_accepting_sends_a_thank_you_mail():
    async with inviting_organizer() as host:
        link = await host.invite()
        await host.accept(link)
        await asyncio.sleep(15)
        await host.decline(link)
        await asyncio.sleep(15)
        last = parse_mail([*host.mailbox.sent.values()][-1].content)
        assert last.text.startswith("Thanks for letting us know")
