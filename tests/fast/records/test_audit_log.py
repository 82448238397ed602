"""The audit log: what organizers changed."""

from contextlib import suppress

from tests.support.console.browsing import a_console
from tests.support.house import a_house, person
from veltrix.domain import limits
from veltrix.ports.documents import Selection
from veltrix.ports.errors import Unavailable


async def changes(house, **query):
    """The entries that a query finds, on all pages."""
    found, cursor = [], ""
    while cursor is not None:
        params = query | ({"cursor": cursor} if cursor else {})
        body = (await house.organizer.get("/v1/audit-log", params=params)).json()
        found += body["items"]
        cursor = body["next_cursor"]
    return found


async def test_changes_by_organizers_are_recorded():
    """Each once, with what was changed in which event. Reads, refusals and people's own changes are not."""
    async with a_house() as house:
        event = await house.open_event()
        made = (await house.register(event)).json()
        ada = made["registration"]["id"]
        await house.public.post(f"/v1/registrations/{made['link']}/cancel")
        bo = (await house.organizer.post(f"/v1/events/{event}/registrations", json=person("Bo"))).json()
        ticket = bo["registration"]["seats"][0]["ticket"]
        for undo in (False, True, True):
            scan = {"ticket": ticket, "scan_id": f"scan-{undo}", "undo": undo}
            assert (await house.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).status_code == 200
        await house.organizer.patch(f"/v1/registrations/{ada}/note", json={"text": "Gone"})
        assert (await house.organizer.post(f"/v1/registrations/{ada}/confirm")).status_code == 409
        await house.organizer.get(f"/v1/registrations/{ada}")
        found = await changes(house)
        registration = bo["registration"]["id"]
        assert [(each["operation"], each["target"]) for each in found] == [
            ("changeNote", ada),
            ("undoCheckIn", registration),
            ("checkIn", registration),
            ("register", registration),
            ("openEvent", None),
            ("createEvent", None),
        ]
        assert {each["event"] for each in found} == {event}
        assert {each["by"]["id"] for each in found} == {(await house.access.keys())[0].id}
        assert await changes(house, registration=ada) == found[:1]
        assert await changes(house, operation="checkIn,openEvent", limit=1) == [found[2], found[4]]
        assert await changes(house, event="evt_other") == await changes(house, by="nobody") == []
        (stored, *_) = await house.documents.documents(Selection("acme", "audit"), 1)
        assert stored.expires_ms - stored.created_ms == limits.AUDIT_LOG_DAYS * 24 * 3_600_000


async def test_members_are_named():
    """By the name that they had; whoever may not change anything may not read the log."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        owner = await browser()
        await owner.open(f"/console/events/{event}")
        await owner.send({"action": "close"})
        (found,) = await changes(house, by="the OWN")
        assert (found["operation"], found["by"]["name"]) == ("closeEvent", "The owner")
        reader = house.client(await house.new_key("read"))
        assert (await reader.get("/v1/audit-log")).status_code == 403
        stranger = house.client(await house.new_key("write", organizer="other"))
        assert (await stranger.get("/v1/audit-log")).json()["items"] == []


async def test_changes_are_kept_while_the_store_is_away(monkeypatch):
    """They are stored later, once; if too many wait, the oldest are dropped."""
    async with a_house() as house:
        log, add = house.service.base.audit_log, house.documents.add
        await log.flush()

        async def lost(documents):
            await add(documents)
            raise Unavailable("gone")

        with monkeypatch.context() as patched:
            patched.setattr(house.documents, "add", lost)
            patched.setattr(limits, "AUDIT_WAITING_MAX", 2)
            for _ in range(3):
                await house.open_event()
            with suppress(Unavailable):
                await log.flush()
        assert [each["operation"] for each in await changes(house)] == ["openEvent", "createEvent"]


async def test_a_query_hides_no_change():
    """`dry_run=true` is not logged, whether it is previewed or refused. `dry_run=false` is a change."""
    async with a_house() as house:
        event = await house.open_event()
        assert (await house.organizer.post(f"/v1/events/{event}/close?dry_run=true")).status_code == 400
        closed = await house.organizer.post(f"/v1/events/{event}/close?dry_run=false")
        assert closed.json()["status"] == "closed"
        checked = await house.organizer.post(
            f"/v1/events/{event}/imports?dry_run=true",
            content="name,email,categories\nAda,ada@example.org,std\n",
            headers={"content-type": "text/csv"},
        )
        assert checked.status_code == 200, checked.text
        operations = [entry["operation"] for entry in await changes(house)]
        assert operations == ["closeEvent", "openEvent", "createEvent"]
