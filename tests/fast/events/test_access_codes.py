"""Tests that access codes are stored encrypted, and that only their organizer can read them back."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import msgspec

from tests.support.house import a_house, local_today, person
from tests.support.series.series import settled
from veltrix.events.copies import copy_request_body

SPEAKERS = [{"code": " Speaker–2027 ", "label": "Talks"}]
TEXT = SPEAKERS[0]["code"].strip()


async def codes_of(client: Any, event: str) -> list[str | None]:
    return [code.get("code") for code in (await client.get(f"/v1/events/{event}")).json()["access_codes"]]


async def log_of(house: Any) -> bytes:
    return b"".join(record.value for record in await house.log.read(0, 0, 1_000, 0))


async def test_code_is_returned_as_typed_to_the_organizer_but_not_to_the_public():
    async with a_house() as house:
        event = await house.open_event(access_codes=SPEAKERS)
        path = f"/v1/events/{event}"
        (code,) = (await house.organizer.get(path)).json()["access_codes"]
        await house.organizer.patch(path, json={"access_codes": [{"id": code["id"], "uses": 5}]})
        assert await codes_of(house.client(await house.new_key("read")), event) == [TEXT]
        assert "Speaker" not in (await house.client().get(path)).text
        assert (await house.register(event, person(access_code=TEXT))).status_code == 201


async def test_a_code_is_never_stored_in_clear_text():
    async with a_house() as house:
        event = await house.open_event(access_codes=SPEAKERS)
        log, facts = await log_of(house), await house.organizer.get("/v1/facts")
        assert b'"encrypted"' in log
        assert facts.status_code == 200
        assert b"peaker" not in log + facts.content
        stored = (await house.service.base.ports.queries.event(event)).event.spec.access_codes[0]
        assert b"peaker" not in stored.encrypted + msgspec.json.encode(stored)


async def test_old_rules_store_only_the_hash():
    """A release with rules 10 would drop the text. Resending the code after the upgrade stores it."""
    async with a_house(rules_version=10) as house:
        event = await house.open_event(access_codes=SPEAKERS)
        assert b'"encrypted"' not in await log_of(house)
        assert await codes_of(house.organizer, event) == [None]
        assert (await house.register(event, person(access_code=TEXT))).status_code == 201
        await house.adopt_newest_rules()
        await house.organizer.patch(f"/v1/events/{event}", json={"access_codes": SPEAKERS})
        assert await codes_of(house.organizer, event) == [TEXT]


async def test_occurrences_of_a_series_inherit_the_codes():
    async with a_house() as house:
        day = local_today() + timedelta(days=2)
        times = {"starts_at": f"{day}T10:00", "ends_at": f"{day}T12:00"}
        event = await house.open_event(access_codes=SPEAKERS, **times)
        response = await house.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        )
        await settled(house, response.json()["id"])
        dates = (await house.organizer.get(f"/v1/series/{response.json()['id']}/dates")).json()["items"]
        assert [await codes_of(house.organizer, date["event"]) for date in dates] == [[TEXT], [TEXT]]


async def test_copied_event_inherits_working_codes_despite_its_different_key():
    async with a_house() as house:
        event = await house.open_event(access_codes=SPEAKERS)
        body = copy_request_body((await house.organizer.get(f"/v1/events/{event}")).json())
        copy = await house.open_event(**body | {"slug": "copy"})
        assert await codes_of(house.organizer, copy) == [TEXT]
        assert (await house.register(copy, person(access_code=TEXT))).status_code == 201


async def test_new_code_propagates_through_a_series_that_has_a_hash_only_code():
    """The occurrences have only the old code's hash, but the series template has its text."""
    async with a_house(rules_version=10) as house:
        day = local_today() + timedelta(days=2)
        event = await house.open_event(
            access_codes=SPEAKERS, starts_at=f"{day}T10:00", ends_at=f"{day}T12:00"
        )
        (old,) = (await house.organizer.get(f"/v1/events/{event}")).json()["access_codes"]
        body = {"event": event, "rule": "FREQ=WEEKLY;COUNT=2", "codes": {old["id"]: TEXT}}
        series = (await house.organizer.post("/v1/series", json=body)).json()["id"]
        await settled(house, series)
        await house.adopt_newest_rules()
        patch = {"access_codes": [{"id": old["id"], "label": "Talks"}, {"code": "PRESS"}]}
        body = {"event": event, "patch": patch, "merge": True}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
        await settled(house, series)
        dates = (await house.organizer.get(f"/v1/series/{series}/dates")).json()["items"]
        assert await codes_of(house.organizer, dates[1]["event"]) == [TEXT, "PRESS"]
