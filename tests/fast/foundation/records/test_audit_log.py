"""The audit log records the changes that organizers make."""

import asyncio
from contextlib import suppress

from tests.support.console.browsing import running_console
from tests.support.platform import order_body, running_platform
from tests.support.restarts import restart_after
from veltrix.domain import limits
from veltrix.ports.documents import Selection
from veltrix.ports.errors import Unavailable


async def audit_entries(platform, **query):
    """Return the entries that match a query, from all pages."""
    entries = []
    cursor = ""
    while cursor is not None:
        params = query | ({"cursor": cursor} if cursor else {})
        body = (await platform.organizer.get("/v1/audit-log", params=params)).json()
        entries += body["items"]
        cursor = body["next_cursor"]
    return entries


async def test_changes_by_organizers_are_recorded():
    """Reads, refused requests, retries and attendees' own changes are not recorded."""
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        ada = created["registration"]["id"]
        await platform.public.post(f"/v1/registrations/{created['link']}/cancel")
        bo = (
            await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Bo"))
        ).json()
        ticket = bo["registration"]["seats"][0]["ticket"]
        for undo in (False, True, True):
            scan = {"ticket": ticket, "scan_id": f"scan-{undo}", "undo": undo}
            assert (
                await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
            ).status_code == 200
        await platform.organizer.patch(f"/v1/registrations/{ada}/note", json={"text": "Gone"})
        assert (await platform.organizer.post(f"/v1/registrations/{ada}/confirm")).status_code == 409
        await platform.organizer.get(f"/v1/registrations/{ada}")
        entries = await audit_entries(platform)
        registration = bo["registration"]["id"]
        assert [(entry["operation"], entry["target"]) for entry in entries] == [
            ("changeNote", ada),
            ("undoCheckIn", registration),
            ("checkIn", registration),
            ("register", registration),
            ("openEvent", None),
            ("createEvent", None),
        ]
        assert {entry["event"] for entry in entries} == {event}
        assert {entry["by"]["id"] for entry in entries} == {(await platform.access.keys())[0].id}
        assert await audit_entries(platform, registration=ada) == entries[:1]
        assert await audit_entries(platform, operation="checkIn,openEvent", limit=1) == [
            entries[2],
            entries[4],
        ]
        assert (
            await audit_entries(platform, event="evt_other")
            == await audit_entries(platform, by="nobody")
            == []
        )
        (stored, *_) = await platform.documents.documents(Selection("acme", "audit"), limit=1)
        assert stored.expires_ms - stored.created_ms == limits.AUDIT_LOG_DAYS * 24 * 3_600_000


async def test_entries_name_the_member_and_are_hidden_from_readers_and_other_organizers():
    """The filter `by` matches part of a name in any case, so "the OWN" finds "The owner"."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        await owner.open(f"/console/events/{event}")
        await owner.send({"action": "close"})
        (entry,) = await audit_entries(platform, by="the OWN")
        assert (entry["operation"], entry["by"]["name"]) == ("closeEvent", "The owner")
        reader = platform.client(await platform.new_key("read"))
        assert (await reader.get("/v1/audit-log")).status_code == 403
        stranger = platform.client(await platform.new_key("write", organizer="other"))
        assert (await stranger.get("/v1/audit-log")).json()["items"] == []


async def test_newest_entries_are_buffered_during_a_store_outage_and_stored_once(monkeypatch):
    async with running_platform() as platform:
        log = platform.service.foundation.audit_log
        add = platform.documents.add
        await log.flush()

        async def add_then_fail(documents):
            await add(documents)
            raise Unavailable("gone")

        with monkeypatch.context() as patched:
            patched.setattr(platform.documents, "add", add_then_fail)
            patched.setattr("veltrix.foundation.records.audit_log.AUDIT_WAITING_MAX", 2)
            for _ in range(3):
                await platform.open_event()
            with suppress(Unavailable):
                await log.flush()
        assert [entry["operation"] for entry in await audit_entries(platform)] == ["openEvent", "createEvent"]


async def test_dry_run_is_not_logged_but_dry_run_false_is():
    async with running_platform() as platform:
        event = await platform.open_event()
        assert (await platform.organizer.post(f"/v1/events/{event}/close?dry_run=true")).status_code == 400
        closed = await platform.organizer.post(f"/v1/events/{event}/close?dry_run=false")
        assert closed.json()["status"] == "closed"
        checked = await platform.organizer.post(
            f"/v1/events/{event}/imports?dry_run=true",
            content="name,email,categories\nAda,ada@example.org,std\n",
            headers={"content-type": "text/csv"},
        )
        assert checked.status_code == 200, checked.text
        operations = [entry["operation"] for entry in await audit_entries(platform)]
        assert operations == ["closeEvent", "openEvent", "createEvent"]


async def test_change_of_a_job_is_recorded_although_the_service_stops_before_its_decision():
    async with running_platform() as platform:
        event = await platform.open_event()
        ada = (await platform.register(event)).json()["registration"]["id"]
        body = {"action": "cancel", "people": {"q": "ada"}}
        job = (await platform.organizer.post(f"/v1/events/{event}/actions", json=body)).json()
        await restart_after(platform, "cancel", platform.organizer.post(f"/v1/jobs/{job['id']}/begin"))
        await asyncio.sleep(5)
        assert (await platform.organizer.get(f"/v1/jobs/{job['id']}")).json()["counts"] == {"done": 1}
        entries = await audit_entries(platform, registration=ada)
        assert [entry["operation"] for entry in entries] == ["cancelRegistration"]
