"""API tests that access codes are stored encrypted, and that only their organizer can read them back.

An access code is a password that buyers enter to unlock tickets. Up to version 10 of the business rules, only
its hash was stored. A series is a repeating event, whose occurrences are created from a template.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import msgspec

from tests.support.platform import local_today, order_body, running_platform
from tests.support.series.series import wait_for_series
from veltrix.features.events.copies import copy_request_body

SPEAKER_CODES = [{"code": " Speaker–2027 ", "label": "Talks"}]
CODE_TEXT = SPEAKER_CODES[0]["code"].strip()


async def codes_of(client: Any, event: str) -> list[str | None]:
    return [code.get("code") for code in (await client.get(f"/v1/events/{event}")).json()["access_codes"]]


async def read_command_log(platform: Any) -> bytes:
    return b"".join(
        record.value for record in await platform.log.read(partition=0, offset=0, max_records=1_000, wait_s=0)
    )


async def test_code_is_returned_as_typed_to_the_organizer_but_not_to_the_public():
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=SPEAKER_CODES)
        path = f"/v1/events/{event}"
        (code,) = (await platform.organizer.get(path)).json()["access_codes"]
        await platform.organizer.patch(path, json={"access_codes": [{"id": code["id"], "uses": 5}]})
        assert await codes_of(platform.client(await platform.new_key("read")), event) == [CODE_TEXT]
        assert "Speaker" not in (await platform.client().get(path)).text
        assert (await platform.register(event, order_body(access_code=CODE_TEXT))).status_code == 201


async def test_a_code_is_never_stored_in_clear_text():
    """The test searches for "peaker", which also matches the code in lower case."""
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=SPEAKER_CODES)
        log = await read_command_log(platform)
        facts = await platform.organizer.get("/v1/changes")
        assert b'"encrypted"' in log
        assert facts.status_code == 200
        assert b"peaker" not in log + facts.content
        stored = (await platform.service.foundation.ports.queries.event(event)).event.spec.access_codes[0]
        assert b"peaker" not in stored.encrypted + msgspec.json.encode(stored)


async def test_a_code_that_has_only_its_hash_works_and_gets_its_text_when_it_is_resent():
    """Rules 10 stored an event's access code without its text."""
    async with running_platform(snapshot="codes/only-hash") as platform:
        event = platform.recorded["event"]
        assert await codes_of(platform.organizer, event) == [None]
        assert (await platform.register(event, order_body(access_code=CODE_TEXT))).status_code == 201
        await platform.organizer.patch(f"/v1/events/{event}", json={"access_codes": SPEAKER_CODES})
        assert await codes_of(platform.organizer, event) == [CODE_TEXT]


async def test_occurrences_of_a_series_inherit_the_codes():
    async with running_platform() as platform:
        day = local_today() + timedelta(days=2)
        times = {"starts_at": f"{day}T10:00", "ends_at": f"{day}T12:00"}
        event = await platform.open_event(access_codes=SPEAKER_CODES, **times)
        response = await platform.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=2"}
        )
        await wait_for_series(platform, response.json()["id"])
        dates = (await platform.organizer.get(f"/v1/series/{response.json()['id']}/dates")).json()["items"]
        assert [await codes_of(platform.organizer, date["event"]) for date in dates] == [
            [CODE_TEXT],
            [CODE_TEXT],
        ]


async def test_copied_event_inherits_working_codes_despite_its_different_key():
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=SPEAKER_CODES)
        body = copy_request_body((await platform.organizer.get(f"/v1/events/{event}")).json())
        copy = await platform.open_event(**body | {"slug": "copy"})
        assert await codes_of(platform.organizer, copy) == [CODE_TEXT]
        assert (await platform.register(copy, order_body(access_code=CODE_TEXT))).status_code == 201


async def test_new_code_propagates_through_a_series_that_has_a_hash_only_code():
    """The occurrences have only the old code's hash, but the series template has its text."""
    async with running_platform(snapshot="codes/only-hash-in-series") as platform:
        event, series, code = (platform.recorded[name] for name in ("event", "series", "code"))
        patch = {"access_codes": [{"id": code, "label": "Talks"}, {"code": "PRESS"}]}
        body = {"event": event, "patch": patch, "merge": True}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
        await wait_for_series(platform, series)
        dates = (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"]
        assert await codes_of(platform.organizer, dates[1]["event"]) == [CODE_TEXT, "PRESS"]
