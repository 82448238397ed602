"""Tests that a write is compared with what is stored.

No difference means no change, a private difference means no mail, and edited read-only fields are named.
"""

import asyncio
from dataclasses import replace

import pytest

from tests.support.api.changes import ChangeReader
from tests.support.api.scenarios import SCENARIOS
from tests.support.api.walking import Walk, api_operations, run_scenario
from tests.support.platform import new_idempotency_key, notices_of, order_body, running_platform
from tests.support.site.camp import CAMP, child, family
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.foundation.web.operations import Idempotency

pytestmark = pytest.mark.extended

NEW_EACH_TIME = {
    "It creates something.": "register seatsRegistration bookDates offerCard useCard",
    "It moves money.": "recordPayment recordDatesPayment refundOnlinePayment",
    "It asks for a message.": "sendTicketsAgain askForAddress pingEndpoint testTemplate testMessage testNews",
    "It asks for another attempt at delivery.": "enableEndpoint replayNotices releaseNotices",
    "It tries the mail server, and resumes the mails that wait for it.": "saveMailAccount testMailAccount",
    "The deadline counts from now.": "extendRegistration",
    "It replaces the link and the codes.": "transferRegistration",
    "It destroys whatever was stored since, which only the relay knows.": (
        "erasePerson erasePersonEverywhere"
    ),
}
"""The operations that have an effect each time, by reason. The walk does not repeat them."""
NOT_REPEATED = set(" ".join(NEW_EACH_TIME.values()).split())


class ComparingWalk(Walk):
    """Sends each write again with another Idempotency-Key, and sends back each object that was read."""

    async def read(self, *names, **options):
        """Skip reads."""

    async def visit(self, step):
        response = await step.send()
        if step.operation.name not in NOT_REPEATED:
            before = await self._effects()
            repeated = await step.send()
            assert repeated.is_success or step.operation.method not in ("PUT", "PATCH"), repeated.text
            if step.operation.accepts and step.operation.method == "PATCH":
                await self._send_back(step)
            assert await self._effects() == before, step.operation.name
        return response

    async def _effects(self):
        """Return the listed changes, and the number of mails and webhooks that no fact has caused."""
        await asyncio.sleep(3)
        changes = await ChangeReader(limit=500).catch_up(self.platform.organizer)
        return [change["type"] for change in changes], len(self.platform.notification_settings._actions)

    async def _send_back(self, step):
        read = (await step.client.get(step.path)).json()
        stored = read.get("registration", read)
        description = self.platform.service.description
        content = description["paths"][step.operation.path]["patch"]["requestBody"]["content"]
        body_name = content["application/json"]["schema"]["$ref"].rpartition("/")[2]
        read_only = sorted(
            stored.keys() - description["components"]["schemas"][body_name]["properties"].keys()
        )
        for edited in [], read_only:
            response = await replace(step, body=stored | dict.fromkeys(edited, "edited")).send()
            assert response.is_success, response.text
            assert response.headers.get("ignored-fields", "") == ", ".join(f"/{name}" for name in edited)
        assert (await step.client.get(step.path)).json() == read


def test_no_write_has_an_effect_without_a_difference():
    walks = [run_scenario(scenario, ComparingWalk) for scenario in SCENARIOS]
    platform = walks[0].platform
    declared = api_operations(platform)
    writes = {
        operation["operationId"]: method
        for methods in platform.service.description["paths"].values()
        for method, operation in methods.items()
        if method != "get" and declared[operation["operationId"]].idempotency is not Idempotency.READ_ONLY
    }
    assert {name for walk in walks for name in walk.visited} == writes.keys()
    assert {name for name in NOT_REPEATED if writes[name] != "post"} == {"saveMailAccount"}


async def new_order(platform):
    created = await platform.register(await platform.open_event(), order_body(tickets=2))
    return f"/v1/registrations/{created.json()['registration']['id']}"


async def test_storing_an_id_changes_the_order_once_and_mails_nobody():
    """Each response has the ticket codes."""
    async with running_platform() as platform:
        path = await new_order(platform)
        for body in [{"metadata": {"crm": "7"}}] * 2 + [{}]:
            order = (await platform.organizer.patch(path, json=body)).json()["registration"]
            assert (order["version"], order["metadata"], order["contact"]["name"]) == (2, {"crm": "7"}, "Ada")
            assert order["seats"][0]["ticket"]
        assert (await notices_of(platform))[NoticeKind.CHANGED] == 0
        await platform.organizer.patch(path, json={"metadata": {"crm": "8"}, "contact": {"name": "Ada King"}})
        assert (await notices_of(platform))[NoticeKind.CHANGED] == 1


async def test_a_guest_who_changes_nothing_causes_no_change():
    async with running_platform() as platform:
        created = await platform.register(
            await platform.open_event(**CAMP), family(child(), child("Ben", "ben@example.org"))
        )
        order = await platform.ledger.registration(created.json()["registration"]["id"])
        link = platform.signer.ticket_link(order.id, order.items[1].number, order.items[1].holder)
        for name, version in ("Ben", 1), ("Benjamin", 2):
            response = await platform.public.patch(
                f"/v1/registrations/{link}", json={"contact": {"name": name}}
            )
            assert response.json()["registration"]["version"] == version


async def test_a_late_retry_of_an_unchanged_write_neither_undoes_a_transfer_nor_shows_its_codes():
    async with running_platform() as platform:
        path = await new_order(platform)
        request = {
            "json": {"contact": {"name": "Ada"}},
            "headers": {"idempotency-key": new_idempotency_key()},
        }
        await platform.organizer.patch(path, **request)
        await platform.organizer.post(f"{path}/transfer", json={"contact": order_body("Bo")["contact"]})
        order = (await platform.organizer.patch(path, **request)).json()["registration"]
        assert order["contact"]["name"] == "Bo" and not order["seats"][0].get("ticket")


async def test_only_edited_read_only_fields_are_named_while_the_other_edits_apply():
    """The version that the write itself raises is no edit, and neither is another spelling of a time."""
    async with running_platform() as platform:
        path = await new_order(platform)
        order = (await platform.organizer.get(path)).json()["registration"]
        order["seats"][1]["category"] = "vip"
        order |= {
            "tags": ["vip"],
            "metadata": {"crm": "7"},
            "changed_at": order["changed_at"][:-1] + "+00:00",
        }
        response = await platform.organizer.patch(path, json=order)
        assert response.headers["ignored-fields"] == "/seats/1/category, /tags"
        changed = response.json()["registration"]
        assert (changed["metadata"], changed["tags"], changed["seats"][1]["category"]) == (
            {"crm": "7"},
            [],
            "std",
        )


@pytest.mark.parametrize("cancelled", ["order", "event"])
async def test_only_the_organizers_metadata_can_change_after_a_cancellation(cancelled):
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True})
        created = (await platform.register(event)).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 1000})
        await platform.organizer.post(
            f"{path}/cancel" if cancelled == "order" else f"/v1/events/{event}/cancel"
        )
        await asyncio.sleep(5)
        order, mails = (await platform.organizer.get(path)).json()["registration"], await notices_of(platform)
        for metadata in {}, {"crm": "7"}:
            response = await platform.organizer.patch(path, json=order | {"metadata": metadata})
            assert response.is_success, response.text
        changed = (await platform.organizer.get(path)).json()["registration"]
        assert {name for name in order if changed[name] != order[name]} == {
            "metadata",
            "version",
            "changed_at",
        }
        assert await notices_of(platform) == mails
        renamed = await platform.organizer.patch(path, json={"contact": {"name": "Bo"}})
        by_buyer = await platform.public.patch(
            f"/v1/registrations/{created['link']}", json={"metadata": {"crm": "8"}}
        )
        assert renamed.status_code == by_buyer.status_code == 409
