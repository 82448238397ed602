"""Yes is a registration, no can be taken back, and the counts follow the guest list."""

import asyncio
import json

import pytest

from tests.support.house import person
from tests.support.invitations import GRACE, PAID, Host, a_host
from tests.support.outages import in_simulated_time
from veltrix.domain.identifiers import partition_of
from veltrix.encoding.change_webhooks import changes_of, encode_fact_change
from veltrix.ports.notification.admin_actions import AdminActionKind


def problem(response):
    return response.json()["type"].rpartition(":")[2]


@in_simulated_time
async def test_people_change_their_mind():
    """No after yes cancels, and so frees the seats."""
    async with a_host(invited_only=True) as host:
        link = await host.invite(companions=1)
        assert (await host.decline(link)).json()["answer"] == "no"
        registration = (await host.accept(link, seats=2)).json()["registration"]["id"]
        (item,) = (await host.listed())["items"]
        assert (item["answer"], item["registration"]) == ("yes", registration)
        again = await host.accept(link)
        assert (again.status_code, problem(again)) == (409, "invitation_used")
        assert (await host.decline(link)).json()["answer"] == "no"
        assert (await host.house.ledger.registration(registration)).status == "cancelled"
        assert (await host.accept(link)).status_code == 201


@in_simulated_time
async def test_the_link_admits_only_its_address_to_its_event():
    """Neither a changed link nor a revoked one admits anybody."""
    async with a_host(invited_only=True) as host:
        link, house = await host.invite(), host.house
        assert (await host.accept(link, "Eve")).json()["errors"][0]["field"] == "/contact/email"
        assert problem(await host.accept(link, seats=2)) == "party_too_large"
        other = Host(house, await house.open_event(slug="other"))
        assert problem(await other.accept(link)) == "unknown_invitation"
        assert (
            problem(await host.accept(link[:-1] + ("a" if link[-1] != "a" else "b"))) == "unknown_invitation"
        )
        assert (await house.organizer.delete(f"{host.base}/invitations/1")).status_code == 204
        assert problem(await host.accept(link)) == problem(await host.decline(link)) == "unknown_invitation"
        assert await host.invite() != link


@pytest.mark.parametrize("number", ["0", "2", "-1", "x", "9" * 30])
@in_simulated_time
async def test_revoking_an_unknown_invitation_removes_no_other(number):
    """Whatever the path has for its number."""
    async with a_host() as host:
        await host.invite()
        assert (
            problem(await host.house.organizer.delete(f"{host.base}/invitations/{number}"))
            == "unknown_invitation"
        )
        assert await host.answers() == {"ada": "none"}


@in_simulated_time
async def test_registering_without_the_link_is_a_yes_and_cancelling_a_no():
    """Also as somebody's guest. The link cannot cancel an order that it did not make."""
    async with a_host() as host:
        await host.invite(GRACE)
        link, body = await host.invite(), person("Ada", seats=2)
        body["seats"][1]["attendee"] = {"name": "Grace", "email": GRACE}
        order = (await host.house.register(host.event, body)).json()
        assert await host.answers() == {"ada": "yes", "grace": "yes"}
        assert problem(await host.decline(link)) == "invitation_used"
        await host.house.organizer.post(f"/v1/registrations/{order['registration']['id']}/cancel")
        assert await host.answers() == {"ada": "no", "grace": "no"}


@in_simulated_time
async def test_an_earlier_cancellation_is_no_answer():
    """The invitation came after it."""
    async with a_host() as host:
        await host.house.organizer.post(f"/v1/registrations/{await host.register('Ada')}/cancel")
        await asyncio.sleep(1)
        await host.invite()
        assert await host.answers() == {"ada": "none"}


@in_simulated_time
async def test_the_link_cancels_nothing_that_costs_money_or_was_transferred():
    """The mail may have been forwarded."""
    async with a_host(**PAID) as host:
        link = await host.invite()
        assert (await host.accept(link)).status_code == 201
        assert problem(await host.decline(link)) == "invitation_used"
    async with a_host() as host:
        link = await host.invite()
        await host.decline(link)
        registration = (await host.accept(link)).json()["registration"]["id"]
        bob = {"contact": {"name": "Bob", "email": "bob@example.org"}}
        assert (
            await host.house.organizer.post(f"/v1/registrations/{registration}/transfer", json=bob)
        ).is_success
        assert problem(await host.decline(link)) == problem(await host.accept(link)) == "invitation_used"
        assert "bob" not in (await host.house.public.get(f"/v1/invitations/{link}")).text.lower()


@in_simulated_time
async def test_webhooks_name_the_invitation_and_no_person():
    """Sending and a plain no are records; accepting and cancelling are facts."""
    async with a_host() as host:
        house, kinds = host.house, ["invitation.sent", "invitation.declined"]
        created = await house.organizer.post(
            "/v1/endpoints", json={"url": "https://example.org/hook", "kinds": kinds}
        )
        assert created.status_code == 201, created.text
        link = await host.invite()
        await host.remind()
        for _ in range(2):
            await host.decline(link)
        actions = await house.notification_settings.actions(0, 20)
        records = [json.loads(action.payload) for action in actions if action.kind is AdminActionKind.WEBHOOK]
        data = {"organizer": "acme", "event": host.event, "invitation": 1}
        assert [(record["kind"], record["data"]) for record in records] == [(kind, data) for kind in kinds]
        await host.accept(link)
        await host.decline(link)
        facts = [
            fact for fact in await house.ledger.facts(partition_of(host.event), 0, 50) if changes_of(fact)
        ]
        bodies = [json.loads(encode_fact_change(fact, 1, "")) for fact in facts]
        assert [(body["type"], body["data"]["invitation"]) for body in bodies] == [
            ("veltrix.invitation.accepted.v1", 1),
            ("veltrix.invitation.declined.v1", 1),
        ]
