"""Tests the lifecycle of a real server: a registration, graceful shutdown, and starting on damaged data.

`log.db` holds the accepted commands, and `ledger.db` the state that results from them. `veltrix audit`
replays the log and compares the result with the ledger.
"""

from __future__ import annotations

import asyncio
import json
import sqlite3

import httpx

from tests.support.e2e.running import ServerProcess, key_of, person, until


def _insert_raw_records(platform: ServerProcess, *values: bytes) -> None:
    """Insert records directly into the log, bypassing the adapter's validation."""
    database = sqlite3.connect(platform.directory / "log.db")
    try:
        for value in values:
            database.execute(
                "INSERT INTO records (id, append_ms, value, trace, reply_to) "
                "SELECT max(id) + 1, max(append_ms), ?, '', '' FROM records",
                (value,),
            )
        database.commit()
    finally:
        database.close()


async def test_registration_is_mailed_readable_by_its_link_and_cancellable(
    shared_platform: ServerProcess,
) -> None:
    key = await shared_platform.key()
    event = await shared_platform.open_event(key)
    async with shared_platform.public() as http:
        response = await http.post(
            f"/v1/events/{event}/registrations",
            json=person(101, tickets=2),
            headers={"idempotency-key": key_of(1)},
        )
        assert response.status_code == 201, response.text
        link = response.json()["link"]
        await until(lambda: shared_platform.mails("person101@"), "the mail")
        shown = await http.get(f"/v1/registrations/{link}")
        page = await http.get(f"/r/{link}")
        assert shown.status_code == page.status_code == 200
        assert (await http.get(f"/v1/registrations/{link}")).json() == shown.json()
        assert shown.json()["registration"]["status"] == "confirmed"
        cancelled = await http.post(
            f"/v1/registrations/{link}/cancel", headers={"idempotency-key": key_of(2)}
        )
        assert cancelled.status_code == 200, cancelled.text
        await until(lambda: len(shared_platform.mails("person101@")) == 2, "the second mail")


async def test_graceful_stop_under_load_loses_no_accepted_registration(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    async with platform.public() as http:

        async def register(number: int) -> int | None:
            try:
                response = await http.post(
                    f"/v1/events/{event}/registrations",
                    json=person(number),
                    headers={"idempotency-key": key_of(number)},
                )
            except httpx.ConnectError:
                return None  # the server had already stopped listening
            return response.status_code

        clients = [asyncio.create_task(register(number)) for number in range(80)]
        await clients[0]
        code = await platform.stop()
        statuses = await asyncio.gather(*clients, return_exceptions=True)
    assert code == 0, "\n".join(platform.tail)
    answered = [status for status in statuses if status == 201]
    assert answered
    assert {status for status in statuses if isinstance(status, int)} <= {201, 202, 503}
    await platform.start()
    rows = await platform.export(key, event)
    assert len(rows) >= len(answered)
    code, out = await platform.run("audit", "--json")
    assert code == 0, out


async def test_second_server_on_the_same_data_directory_is_refused(shared_platform: ServerProcess) -> None:
    code, out = await shared_platform.run("serve", "--port", "0")
    assert code == 3
    assert "Traceback" not in out
    assert str(shared_platform.directory) in out


async def test_malformed_unknown_and_oversized_log_records_do_not_block_the_partition(
    platform: ServerProcess,
) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    assert await platform.stop() == 0
    _insert_raw_records(
        platform, b"\x00garbage", b'{"v":99}', b'{"v":1,"kind":"fly"}', b'{"v":1}' + b" " * 98_304
    )
    await platform.start()
    async with platform.public() as http:
        response = await http.post(
            f"/v1/events/{event}/registrations", json=person(1), headers={"idempotency-key": key_of(1)}
        )
        assert response.status_code == 201
    code, out = await platform.run("audit", "--json")
    assert code == 0, out


async def test_audit_fails_and_names_the_table_after_the_ledger_is_altered(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    async with platform.public() as http:
        await http.post(
            f"/v1/events/{event}/registrations", json=person(1), headers={"idempotency-key": key_of(1)}
        )
    assert await platform.stop() == 0
    database = sqlite3.connect(platform.directory / "ledger.db")
    database.execute("UPDATE pools SET taken = taken + 1")
    database.commit()
    database.close()
    code, out = await platform.run("audit", "--json")
    assert code == 1
    report = json.loads(out)
    assert report["verdict"] == "FAIL"
    assert report["difference"]["table"] == "pools"
    code, out = await platform.run("audit")
    assert code == 1
    assert "VERDICT FAIL" in out


async def test_log_that_does_not_match_the_ledger_stops_intake(platform: ServerProcess) -> None:
    key = await platform.key()
    event = await platform.open_event(key)
    assert await platform.stop() == 0
    database = sqlite3.connect(platform.directory / "log.db")
    database.execute(
        "UPDATE records SET value = CAST(value || ' ' AS BLOB) WHERE id = (SELECT max(id) FROM records)"
    )
    database.commit()
    database.close()
    await platform.start()
    async with platform.public() as http:
        await until(lambda: any("partition_stopped" in line for line in platform.tail), "the refusal")
        ready = await http.get("/readyz")
        response = await http.post(
            f"/v1/events/{event}/registrations", json=person(1), headers={"idempotency-key": key_of(1)}
        )
    assert ready.status_code == 503
    assert ready.json()["checks"]["partitions_sound"] is False
    assert response.status_code == 503
    assert "retry-after" in response.headers
    assert "restore both" in "\n".join(platform.tail).lower()
