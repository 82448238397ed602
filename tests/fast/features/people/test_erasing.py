"""Tests the copy and the erasure of a person's data for a whole organization."""

import asyncio
from unittest.mock import patch

from tests.support.people import (
    erase_everywhere,
    events_with_erasure,
    found_names,
    interrupted_erasure,
    place_order,
    read_person,
    ticket_for,
)
from tests.support.person_records import Lockers, install_lockers
from tests.support.platform import running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import create_rebookable_series
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import partition_of
from veltrix.features.people import erasure
from veltrix.features.privacy.key_rotation import KeyRotation
from veltrix.features.privacy.payload_index import PayloadIndex
from veltrix.foundation.web.problems import Problem
from veltrix.services.registration.wiring.personal_data import organization_erasure, person_lookup

ADA = {"email": "ada@example.org"}


async def copy_of_data(platform, **query):
    return await platform.organizer.get("/v1/people/export", params=ADA | query)


async def test_one_request_erases_orders_tickets_and_invitations_in_all_events(monkeypatch):
    monkeypatch.setattr(erasure, "_EVENTS_PER_STEP", 2)
    async with running_platform() as platform:
        own, as_guest, invited, unrelated = [await platform.open_event() for _ in range(4)]
        await place_order(platform, own, seats=[ticket_for("Cy", "cy@example.org"), ticket_for("Kid")])
        await place_order(platform, as_guest, "Bo", seats=[ticket_for("Ada", ADA["email"])])
        await place_order(platform, unrelated, "Di")
        invitation = {"addresses": "Ada <ada@example.org>"}
        assert (
            await platform.organizer.post(f"/v1/events/{invited}/invitations", json=invitation)
        ).is_success
        assert [event["id"] for event in (await read_person(platform))["invitations"]] == [invited]
        assert await found_names(platform) == ["Ada", "Bo", "Cy", "Di"]

        job = await erase_everywhere(platform, "ADA@example.org")

        assert (job["done"], job["total"]) == (3, 3)
        assert "ada" not in str(job["order"])
        assert await found_names(platform) == ["Bo", "Cy", "Di"]
        assert await found_names(platform, "kid") == await found_names(platform, ADA["email"]) == []
        assert '"Ada"' not in (await copy_of_data(platform)).text


async def test_records_join_the_person_and_end_only_with_the_organizations_erasure(monkeypatch):
    install_lockers(monkeypatch)
    async with running_platform() as platform:
        for name in ("Ada", "Bo"):
            await Lockers(platform.service.foundation).rent(name)
        assert await found_names(platform, ADA["email"]) == ["Ada"]
        event = await platform.open_event()
        link = (await platform.register(event)).json()["link"]
        copy = (await copy_of_data(platform)).json()
        assert [record["title"] for record in copy["records"]] == ["Locker 7"]
        assert copy["events"][0]["starts_at"].startswith("2031-")
        assert (await platform.public.get(f"/v1/registrations/{link}/export")).json()["records"] == []
        assert (await copy_of_data(platform, event=event)).json()["records"] == []

        await platform.organizer.post(f"/v1/events/{event}/erasures", json=ADA)
        assert (await read_person(platform))["records"] == copy["records"]
        await erase_everywhere(platform)
        assert (await read_person(platform))["records"] == []
        assert (await read_person(platform, "bo@example.org"))["records"]


async def test_erasing_a_mistyped_address_keeps_the_corrected_order():
    async with running_platform() as platform:
        order = await place_order(platform, await platform.open_event())
        change = {"contact": {"email": "new@example.org"}}
        assert (await platform.organizer.patch(f"/v1/registrations/{order['id']}", json=change)).is_success
        await erase_everywhere(platform)
        assert len((await read_person(platform, "new@example.org"))["orders"]) == 1


async def test_another_job_can_repeat_an_erasure_without_a_second_command():
    async with running_platform() as platform:
        order = await place_order(platform, await platform.open_event())
        service = platform.service
        base, features = service.foundation, service.features
        found = await person_lookup(base, features).find("acme", ADA["email"])
        for _ in range(2):
            index = PayloadIndex(base.ports)
            await organization_erasure(base, features).erase("acme", ADA["email"], found, "job", index)
        facts = await platform.ledger.facts(partition_of(order["event"]), after_seq=0, limit=100)
        assert [numbered.fact.kind for numbered in facts].count(FactKind.PERSON_ERASED) == 1


async def test_an_interrupted_job_erases_a_guest_whom_the_orders_no_longer_name():
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(3)]
        for event in events:
            await place_order(platform, event, "Bo", seats=[ticket_for("Ada", ADA["email"])])
        failures, replacing = [Problem("unavailable").retry_after(1)], KeyRotation.replacing

        def replace_or_fail(*arguments):
            if failures:
                raise failures.pop()
            return replacing(*arguments)

        with patch.object(KeyRotation, "replacing", replace_or_fail):
            await erase_everywhere(platform)
        assert await events_with_erasure(platform, events) == set(events)


async def test_an_interrupted_request_is_finished_in_the_dates_of_the_booking_and_no_others():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        assert (await book(platform, booking_body(events[:2]))).is_success
        await place_order(platform, events[2])
        with interrupted_erasure(2):
            response = await platform.organizer.post(f"/v1/events/{events[0]}/erasures", json=ADA)
        assert response.status_code == 503
        await asyncio.sleep(120)
        assert await events_with_erasure(platform, events) == set(events[:2])


async def test_a_finished_request_leaves_no_job_with_the_address():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        assert (await book(platform, booking_body(events[:2]))).is_success
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/erasures", json=ADA)).is_success
        jobs = await platform.service.features.jobs.runner.records.load_all("acme")
        assert erasure.ERASURE_JOB not in [record.value.kind for record in jobs]
