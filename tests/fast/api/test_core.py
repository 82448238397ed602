"""Consistency tests of the core API, the subset of operations (`CORE`) that most integrations need.

An object must have the same fields in every response, be accepted back as a patch, and be fetchable by its
id. Scenarios are shared scripts of valid API calls; `run_scenario` runs one and passes each request to a
`Walk` subclass for checking.
"""

import re

import pytest

from tests.support.api import scenarios
from tests.support.api.walking import Walk, run_scenario
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.series.bookings import booking_body
from tests.support.series.series import fetch_dates, wait_for_series
from tests.support.site.camp import CAMP, QUESTIONS, child, family, upload
from veltrix.services.registration.api_core import CORE

pytestmark = pytest.mark.extended

PATH_BY_ID_PREFIX = {
    "evt": "/v1/events/{id}",
    "reg": "/v1/registrations/{id}",
    "ord": "/v1/orders/{id}",
    "pay": "/v1/registrations/{ref}/payments/{id}",
    "rfd": "/v1/registrations/{ref}/refunds/{id}",
    "ep": "/v1/endpoints/{id}",
    "sgn": "/v1/endpoints",
    "srs": "/v1/series/{id}",
}
"""The path that returns an object, by id prefix. A signing secret ("sgn") is part of its endpoint."""
ID_PATTERN = re.compile(r'"([a-z]{2,3}_[0-9a-f]{32})"')
DISTINGUISHING_FIELDS = {
    "evt": "pools",
    "reg": "waitlist_ahead",
    "pay": "refunds",
    "rfd": "state",
    "ep": "kinds",
}
"""For each id prefix, a field that the full object has and a mere reference to it lacks."""
FIELDS_IGNORED_IN_SHAPE = {"ticket", "idempotency_key"}
OPERATIONS_WITHOUT_API_KEY = {"getDecision"}
"""Operations that need no API key, and whose objects are not compared with the organizer's view."""
CORE_SCENARIOS = (
    scenarios.events, scenarios.event_parts, scenarios.registrations, scenarios.door, scenarios.messaging,
    scenarios.bank_refunds, scenarios.online_payments, scenarios.queues_and_codes,
    scenarios.documents_and_payouts,
)  # fmt: skip


def objects_in(value):
    """Yield every object in a JSON value, at any depth."""
    if isinstance(value, dict):
        yield value
        yield from objects_in(list(value.values()))
    elif isinstance(value, list):
        for item in value:
            yield from objects_in(item)


def shape(value):
    """Return the nested field names of a JSON value, without the values."""
    if isinstance(value, dict):
        return {name: shape(item) for name, item in value.items() if name not in FIELDS_IGNORED_IN_SHAPE}
    return [shape(item) for item in value] if isinstance(value, list) else None


def unwrap_registration(response):
    """Return the response's JSON, or only its `registration` object if it has one."""
    body = response.json()
    return body["registration"] if isinstance(body.get("registration"), dict) else body


async def assert_patch_round_trip(client, path, **edits):
    """GET an object, PATCH it back with `edits`, and assert that nothing else has changed."""
    sent = unwrap_registration(await client.get(path)) | edits
    response = await client.patch(path, json=sent)
    assert response.is_success, (path, response.text)
    counters = {"version": 0, "changed_at": ""}
    assert unwrap_registration(await client.get(path)) | counters == sent | counters


class CoreWalk(Walk):
    """A scenario runner that compares each object in a core response with the same object fetched by id."""

    async def visit(self, step):
        name = step.operation.name
        organizer = self.platform.organizer
        if name not in CORE:
            return await step.send()
        step.client = organizer
        response = await step.send()
        if response.headers.get("content-type") != "application/json":
            return response
        fetched = {id_: await self._fetch(id_, response.text) for id_ in ID_PATTERN.findall(response.text)}
        for value in objects_in(response.json()) if name not in OPERATIONS_WITHOUT_API_KEY else ():
            if (
                value.get("id") in fetched
                and DISTINGUISHING_FIELDS.get(value["id"].partition("_")[0]) in value
            ):
                assert shape(value) == shape(fetched[value["id"]]), name
        # A part of an event, at /v1/events/{event}/<collection>, must match its copy inside the event.
        if step.operation.path.split("/")[4:5] in (["categories"], ["access-codes"], ["questions"]):
            read = (await organizer.get(response.headers.get("location", step.path))).json()
            assert shape(response.json()) == shape(read), name
            in_events = list(objects_in((await organizer.get("/v1/events")).json()))
            assert all(part in in_events for part in read.get("items", [read])), name
        if step.operation.method == "PATCH":
            await assert_patch_round_trip(organizer, step.path)
        return response

    async def _fetch(self, id_, text):
        """Fetch an object by id. For a payment or refund, try each registration id in the response `text`."""
        for ref in re.findall(r"reg_[0-9a-f]{32}", text) or [""]:
            response = await self.platform.organizer.get(
                PATH_BY_ID_PREFIX[id_.partition("_")[0]].format(id=id_, ref=ref)
            )
            if response.is_success and id_ in response.text:
                return unwrap_registration(response)
        pytest.fail(f"{id_} cannot be fetched: {text}")


def test_core_operations_return_consistent_fetchable_and_patchable_objects():
    assert {name for scenario in CORE_SCENARIOS for name in run_scenario(scenario, CoreWalk).visited} >= CORE


async def test_core_has_its_own_openapi_file_and_is_listed_first_in_docs():
    """The file is self-contained."""
    async with running_platform(deciding=False) as platform:
        response = await platform.public.get("/openapi-core.json")
        core, all_operations = (
            {operation["operationId"]: operation for path in paths.values() for operation in path.values()}
            for paths in (response.json()["paths"], platform.service.description["paths"])
        )
        assert core == {name: all_operations[name] for name in CORE}
        assert len(core) <= 46
        schemas = response.json()["components"]["schemas"]
        assert set(re.findall(r'"#/components/schemas/(\w+)"', response.text)) == schemas.keys()
        assert re.search(r"Idempotency-Key.*202.*RFC 9457.*\.$", response.json()["info"]["description"])
        listed = re.findall(r'id="(\w+)" class="operation"', (await platform.public.get("/docs")).text)
        assert set(listed[: len(CORE)]) == CORE
        assert sorted(listed) == sorted(all_operations)


async def test_an_event_that_was_read_is_accepted_as_a_patch_and_as_a_new_event():
    """A misspelled field is still refused, and so is a read-only field on its own."""
    async with running_platform() as platform:
        codes = {"access_codes": [{"code": "MEMBER-1"}], "code_batches": [{"key": "press", "count": 2}]}
        path = f"/v1/events/{await platform.open_event(**CAMP, **codes)}"
        await assert_patch_round_trip(platform.organizer, path, seats_per_registration=3)
        event = (await platform.organizer.get(path)).json()
        changed = await platform.organizer.patch(
            path, json={"access_codes": [*event["access_codes"], {"code": "MEMBER-2"}]}
        )
        assert [code["code"] for code in changed.json()["access_codes"]] == ["MEMBER-1", "MEMBER-2"]
        assert (await platform.organizer.post("/v1/events", json=event | {"slug": "copy"})).status_code == 201
        for body in (event | {"venu": "Hall"}, {"status": "closed"}):
            assert (await platform.organizer.patch(path, json=body)).status_code == 422


async def test_a_registration_that_is_sent_back_keeps_files_guests_and_withdrawn_consents():
    async with running_platform() as platform:
        questions = [*QUESTIONS, {"key": "photos", "label": "Photos", "kind": "permission"}]
        event = await platform.open_event(**CAMP | {"form": {"questions": questions}})
        tickets = child(consent=await upload(platform, event)), child("Ben", "ben@example.org")
        created = (await platform.register(event, family(*tickets, answers={"photos": True}))).json()
        by_id, by_link = (
            f"/v1/registrations/{ref}" for ref in (created["registration"]["id"], created["link"])
        )
        await platform.public.patch(by_link, json={"answers": {"photos": False}})
        read = unwrap_registration(await platform.organizer.get(by_id))
        assert read["consents"][0]["withdrawn_at"]
        read["seats"][0]["answers"]["born"] = "2020-02-02"
        await assert_patch_round_trip(
            platform.organizer,
            by_id,
            metadata={"crm": "7"},
            metadata_authors={"crm": "organizer"},
            seats=read["seats"],
        )
        await assert_patch_round_trip(platform.public, by_link, answers={"photos": False, "cakes": 2})
        assert (await platform.organizer.patch(by_id, json=read | {"id": "reg_other"})).status_code == 422


async def test_registration_response_hides_private_data_from_link_holders():
    """A guest sees nothing of the contact, links show no note, and a transfer shows no new holder."""
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        body = family(child(), child("Ben", "ben@example.org"), metadata={"crm": "private"})
        created = (await platform.register(event, body)).json()
        stored = await platform.ledger.registration(created["registration"]["id"])
        await platform.organizer.patch(f"/v1/registrations/{stored.id}/note", json={"text": "internal"})
        guest = platform.signer.ticket_link(stored.id, stored.items[1].number, stored.items[1].holder)
        response = await platform.public.get(f"/v1/registrations/{guest}")
        assert unwrap_registration(response)["contact"]["name"] == "Ben"
        assert not re.search("ada@|private|internal", response.text)
        path = f"/v1/registrations/{created['link']}"
        assert "internal" not in (await platform.organizer.get(path)).text
        transferred = await platform.public.post(f"{path}/transfer", json=scenarios.BO)
        assert transferred.is_success and "@" not in transferred.text


async def test_the_order_of_a_free_ticket_can_be_fetched():
    """The same holds for a free booking and a transferred ticket. Another organizer gets 404."""
    async with running_platform(partitions=2) as platform:
        first = await platform.open_event(**scenarios.AMPLE_CAPACITY, categories=[{"key": "std"}])
        rule = {"event": first, "rule": "FREQ=WEEKLY;COUNT=2"}
        series = (await platform.organizer.post("/v1/series", json=rule)).json()["id"]
        await wait_for_series(platform, series)
        events = [date["event"] for date in await fetch_dates(platform, series)][:2]
        assert (await platform.organizer.post("/v1/bookings", json=booking_body(events))).is_success
        for transfer_all in (True, False):
            created = (await platform.register(events[0], order_body("Di", 1 if transfer_all else 2))).json()
            ticket_number = None if transfer_all else created["registration"]["seats"][1]["number"]
            path = f"/v1/registrations/{created['registration']['id']}/transfer"
            assert (
                await platform.organizer.post(path, json=scenarios.BO | {"seat": ticket_number})
            ).is_success
        other_organizer = platform.client(await platform.new_key("read", organizer="other"))
        for row in (await platform.organizer.get(f"/v1/events/{events[0]}/registrations")).json()["items"]:
            order = (await platform.organizer.get(f"/v1/orders/{row['order']}")).json()
            assert row["id"] in [registration["id"] for registration in order["registrations"]]
            assert order["total_minor"] == 0
            assert (await other_organizer.get(f"/v1/orders/{row['order']}")).status_code == 404


@pytest.mark.parametrize("source", ["transfer", "by_hand", "at_door", "terminal"])
async def test_a_recorded_payment_is_refunded_like_an_online_payment(source):
    """Only the named payment is refunded, and never by more than is left of it."""
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True})
        path = f"/v1/registrations/{unwrap_registration(await platform.register(event))['id']}"
        first, second = [
            (
                await platform.organizer.post(
                    f"{path}/payments", json={"amount_minor": amount, "source": source}
                )
            ).json()["payment"]
            for amount in (1000, 1500)
        ]
        for amount, status in ((400, 200), (601, 422), (None, 200), (None, 422)):
            body = {"payment": first, "amount_minor": amount, "accept_less": True}
            assert (await platform.organizer.post(f"{path}/refunds", json=body)).status_code == status
        payment = (await platform.organizer.get(f"{path}/payments/{first}")).json()
        assert (payment["source"], payment["amount_minor"]) == (source, 1000)
        assert [(refund["amount_minor"], refund["state"]) for refund in payment["refunds"]] == [
            (400, "done"),
            (600, "done"),
        ]
        assert (await platform.organizer.get(f"{path}/payments/{second}")).json()["refunds"] == []
        listed = (await platform.organizer.get(f"{path}/payments")).json()["items"]
        assert [item["id"] for item in listed] == [second, first] and listed[1] == payment
        balance = unwrap_registration(await platform.organizer.get(path))["payment"]
        assert (balance["total_minor"], balance["due_minor"]) == (1500, 0)


async def test_an_event_with_a_seating_plan_needs_no_pools():
    """Without a plan, `pools` is still required."""
    async with running_platform() as platform:
        body = EVENT | {"categories": [{"key": "seat", "pools": ["front"]}]}
        del body["pools"]
        refused = await platform.organizer.post("/v1/events", json=body)
        assert [error["field"] for error in refused.json()["errors"]] == ["/pools"]
        created = await platform.organizer.post("/v1/events", json=body | {"hall": "[front]\nA-B: 1-8"})
        assert created.json()["pools"] == [{"key": "front", "capacity": 16}]


async def test_ticket_types_and_codes_are_listed_only_for_their_organizer():
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(access_codes=[{'code': 'MEMBER-1'}])}"
        event = (await platform.organizer.get(path)).json()
        stranger = platform.client(await platform.new_key("read", organizer="other"))
        for part, items in ("categories", event["categories"]), ("access-codes", event["access_codes"]):
            assert (await platform.organizer.get(f"{path}/{part}")).json()["items"] == items
            assert (await stranger.get(f"{path}/{part}")).status_code == 404
