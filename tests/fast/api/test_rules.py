"""Tests that every API operation follows the conventions of docs/api/basics.md, such as paging and ETags.

`run_scenario` runs a scenario (a shared script of valid API calls) and passes each request, as a step, to
`RuleWalk.visit`. Together, the scenarios call every operation.
"""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from itertools import product

import jsonschema_rs

from tests.support.api.scenarios import ALL_SCENARIOS
from tests.support.api.walking import Walk, api_operations, run_scenario
from tests.support.invoices.business import SELLER
from tests.support.platform import Platform, new_idempotency_key, running_platform
from tests.support.series.bookings import booking_body
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.adapters.memory import MemoryMembers
from veltrix.foundation.web.operations import Idempotency
from veltrix.ports.registration import ConsolePorts
from veltrix.services.registration.openapi_tags import tags_of

WITHOUT_ETAG = {"saveRefundAccount"}
"""Payers can save a refund account but not read it, so If-Match refers to the registration."""
TOPIC_MAX_OPERATIONS = 25


@dataclass
class RuleWalk(Walk):
    """A scenario runner that checks the API rules at each step.

    `paged` collects the lists with several pages.
    """

    paged: set[str] = field(default_factory=set)

    async def visit(self, step):
        operation = step.operation
        methods = self.platform.service.app.paths.find(step.path)[0].operations
        is_editable = "GET" in methods and not methods.keys().isdisjoint({"PUT", "PATCH"})
        if operation.method == "GET":
            return await self._read(step) if step.path.startswith("/v1/") else await step.send()
        if operation.idempotency is not Idempotency.READ_ONLY:
            await self._check_dry_run(step)
        if is_editable and operation.name not in WITHOUT_ETAG:
            return await self._edit(step)
        if operation.accepts_idempotency_key and operation.path.startswith("/v1/registrations/{ref}/"):
            assert operation.if_match, operation.name
            stale = await step.send(if_match='"999999999"')
            assert stale.status_code == 412, (operation.name, stale.text)
        response = await step.send()
        if response.status_code == 201:
            await self._check_location(step, response.headers["location"])
        return response

    async def _check_dry_run(self, step):
        """Assert that `dry_run` appends no command, and is accepted only where declared (query or body)."""
        operation = step.operation
        appended = await self.platform.log_length()
        attempts = [(await step.send({"dry_run": "true"}), [param.name for param in operation.query])]
        if step.body is None or isinstance(step.body, dict):
            body = (step.body or {}) | {"dry_run": True}
            headers = {"idempotency-key": new_idempotency_key()}
            response = await step.client.request(operation.method, step.path, json=body, headers=headers)
            attempts.append(
                (response, operation.body and getattr(operation.body[0].type, "__struct_fields__", ()))
            )
        for response, declared in attempts:
            is_refused = response.status_code in (400, 422) and "dry_run" in response.text
            assert response.is_success if "dry_run" in declared else is_refused, (
                operation.name,
                response.text,
            )
        assert await self.platform.log_length() == appended, operation.name

    async def _check_location(self, step, location):
        route, _ = self.platform.service.app.paths.find(
            location.removeprefix(self.platform.service.settings.base_url)
        )
        assert route.operations, (step.operation.name, location)
        if "GET" in route.operations:
            assert (await step.client.get(location)).is_success, (step.operation.name, location)

    async def _read(self, step):
        """Assert that a strongly consistent read waits at the database's read barrier, and check paging."""
        name = step.operation.name
        ledger = self.platform.ledger
        barriers = []
        assert (await step.send({"consistency": "weak"})).status_code == 400, name

        async def barrier():
            barriers.append(name)

        ledger.sync_reads = barrier
        response = await step.send({"consistency": "strong"})
        del ledger.sync_reads
        assert response.is_success, (name, response.text)
        assert barriers, name
        if response.headers.get("content-type") == "application/json" and "items" in response.json():
            await self._check_paging(step, response.json())
        return response

    async def _check_paging(self, step, full_list):
        name = step.operation.name
        items = []
        query = {"limit": 1}
        assert {"limit", "cursor"} <= {param.name for param in step.operation.query}, name
        assert full_list["next_cursor"] is None, name
        assert (await step.send({"limit": 0})).status_code == 400, name
        assert (await step.send({"cursor": "no cursor"})).json()["type"].endswith(":bad_cursor"), name
        while query.get("cursor", "") is not None:
            page = (await step.send(query)).json()
            assert len(page["items"]) <= 1, name
            items += page["items"]
            assert len(items) <= len(full_list["items"]), name
            query["cursor"] = page["next_cursor"]
        assert items == full_list["items"], name
        if len(items) > 1:
            self.paged.add(name)

    async def _edit(self, step):
        """Assert that an edit fails with a stale ETag, then send it with the current one."""
        name = step.operation.name
        assert step.operation.if_match, name
        if not (await step.client.get(step.path)).is_success:  # it does not exist yet
            assert not (await step.send(if_match='"1"')).is_success, name
            assert (await step.send()).is_success, name
        before = (await step.client.get(step.path)).headers["etag"]
        assert (await step.send(if_match='"999999999"')).status_code == 412, name
        assert (await step.client.get(step.path)).headers["etag"] == before, name
        response = await step.send(if_match=before)
        if response.status_code == 200:
            assert response.headers["etag"] == (await step.client.get(step.path)).headers["etag"], name
        return response


def test_every_operation_follows_the_rules():
    """Reads take `consistency`, lists have pages, edits honour If-Match, a 201 has a Location, and a dry run
    has no effect."""
    walks = [run_scenario(scenario, RuleWalk) for scenario in ALL_SCENARIOS]
    visited = {name for walk in walks for name in walk.visited}
    assert visited == api_operations(walks[0].platform).keys(), "add each new operation to a scenario"
    paged = {name for walk in walks for name in walk.paged}
    assert paged >= {"getHistory", "listDrafts", "pollChanges", "listKeys", "listPayouts", "listOtherDates"}


async def test_a_dry_run_in_any_spelling_cancels_no_event():
    """Only the last request, with `dry_run=false`, cancels the event."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event()}"
        for query in ("dry_run", "dry_run=1", "a=b&dryRun=True", "dry-run=yes", "dry%5Frun=true"):
            assert (await platform.organizer.post(f"{path}/cancel?{query}")).status_code == 400, query
        assert (await platform.organizer.get(path)).json()["status"] == "open"
        response = await platform.organizer.post(f"{path}/cancel?dry_run=false&a=b", json={"dry_run": False})
        assert response.json()["status"] == "cancelled"


def test_every_operation_has_a_topic():
    """The size limit prevents a catch-all tag."""
    operations = api_operations(Platform(console=ConsolePorts(MemoryMembers())))
    topics = {name: tags_of(operation)[-1] for name, operation in operations.items()}
    assert max(Counter(topics.values()).values()) <= TOPIC_MAX_OPERATIONS
    assert [topics[name] for name in ("payOnline", "listInvoices", "getSeries")] == [
        "Payments",
        "Invoices",
        "Series",
    ]


async def test_only_one_of_concurrent_edits_succeeds():
    """Edits with the same ETag exclude each other, and the ETag of a series ignores its counters."""
    async with running_platform() as platform:
        path = f"/v1/series/{await create_weekly_series(platform)}"
        headers = {"if-match": (await platform.organizer.get(path)).headers["etag"]}
        edits = [
            platform.organizer.patch(path, json={"changeable_until": hours}, headers=headers)
            for hours in (1, 2, 3)
        ]
        assert sorted(response.status_code for response in await asyncio.gather(*edits)) == [200, 412, 412]


async def test_paging_skips_nothing_while_items_are_removed():
    """A client that deletes what it has read gets every item. A cursor whose item is gone is refused."""
    async with running_platform() as platform:
        for number in range(4):
            await platform.organizer.post("/v1/endpoints", json={"url": f"https://crm.example.org/{number}"})
        ids = [item["id"] for item in (await platform.organizer.get("/v1/endpoints")).json()["items"]]
        query = {"cursor": (await platform.organizer.get("/v1/endpoints?limit=1")).json()["next_cursor"]}
        await platform.organizer.delete(f"/v1/endpoints/{ids[0]}")
        rest = (await platform.organizer.get("/v1/endpoints", params=query)).json()
        assert [item["id"] for item in rest["items"]] == ids[1:]
        await platform.organizer.delete(f"/v1/endpoints/{ids[1]}")
        assert (
            (await platform.organizer.get("/v1/endpoints", params=query))
            .json()["type"]
            .endswith(":bad_cursor")
        )


async def test_the_dates_of_a_booking_name_their_registrations():
    """Organizers need the registration id for operations that the buyer's secret link does not authorize."""
    async with running_platform() as platform:
        event_ids = [
            occurrence["event"]
            for occurrence in await fetch_dates(platform, await create_weekly_series(platform))
        ]
        response = await platform.organizer.post("/v1/bookings", json=booking_body(event_ids[:2]))
        for date, event_id in zip(response.json()["dates"], event_ids[:2], strict=True):
            registration = (await platform.organizer.get(f"/v1/registrations/{date['registration']}")).json()
            assert registration["registration"]["event"] == event_id


async def test_the_schema_of_invoice_details_requires_what_the_server_does():
    async with running_platform() as platform:
        schema = platform.service.description["components"]["schemas"]["InvoiceDetails"]
        for receipts, omitted_field in product((False, True), SELLER):
            body = {name: value for name, value in SELLER.items() if name != omitted_field} | {
                "receipts": receipts
            }
            response = await platform.organizer.put("/v1/invoice-details", json=body)
            is_complete = not any(
                error["fault"] == "is missing" for error in response.json().get("errors", ())
            )
            assert jsonschema_rs.is_valid(schema, body) == is_complete, (body, response.text)


async def test_the_schema_of_a_bulk_action_requires_a_percentage_only_for_a_partial_refund():
    async with running_platform() as platform:
        components = platform.service.description["components"]
    schema = components["schemas"]["ActionBody"] | {"components": components}
    assert not jsonschema_rs.is_valid(schema, {"action": "return_part"})
    assert jsonschema_rs.is_valid(schema, {"action": "return_part", "percent": 50})
    assert jsonschema_rs.is_valid(schema, {"action": "cancel"})


async def test_the_schema_of_a_cancellation_requires_a_ticket_only_with_further_tickets():
    async with running_platform() as platform:
        schema = platform.service.description["components"]["schemas"]["CancelBody"]
    assert not jsonschema_rs.is_valid(schema, {"together": [2]})
    assert jsonschema_rs.is_valid(schema, {"seat": 1, "together": [2]})
    assert jsonschema_rs.is_valid(schema, {"together": []})
