"""Tests `veltrix move`, which copies a single server's SQLite data into real Kafka, PostgreSQL and etcd.

Links, API keys and tickets must stay valid. `cluster.veltrix` runs a command, and `cluster.run` starts a
service and returns its URL.
"""

from __future__ import annotations

import asyncio
import json
import sqlite3
from pathlib import Path
from typing import Any

import httpx

from tests.support.e2e.courses import assert_course_works, create_course
from tests.support.e2e.followers import sign_up
from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.memberships.lists import Club
from tests.support.moving.prepared import Cluster
from tests.support.site.camp import CAMP, PDF, child, family
from veltrix.domain import limits
from veltrix.ops.findings import State
from veltrix.ops.journal_audit import JournalReport
from veltrix.ops.rules_pin import examine_rules
from veltrix.ops.stores import audit


async def _populate_and_stop(platform: ServerProcess) -> tuple[str, str, dict[int, dict[str, Any]], str]:
    """Create confirmed, waitlisted, cancelled and erased registrations, and stop the platform.

    Return the API key, the event id, the responses by person number, and the export as JSON.
    """
    key = await platform.key()
    event = await platform.open_event(key, pools=[{"key": "main", "capacity": 4}])
    orders = {}
    async with platform.public() as http:
        for number in range(7):
            orders[number] = await _register(http, event, number)
        path = f"/v1/registrations/{orders[1]['link']}/cancel"
        assert (await http.post(path, headers={"idempotency-key": key_of(100)})).status_code == 200
    async with platform.organizer(key) as client:
        erased = await client.post(f"/v1/events/{event}/erasures", json={"email": "person2@example.org"})
        assert erased.is_success, erased.text
    await until(lambda: len(platform.mails()) >= 7, "the mails")
    rows = json.dumps(await platform.export(key, event))
    assert await platform.stop() == 0
    return key, event, orders, rows


async def _register(http: httpx.AsyncClient, event: str, number: int) -> dict[str, Any]:
    response = await http.post(
        f"/v1/events/{event}/registrations",
        json=person(number),
        headers={"idempotency-key": key_of(number), "prefer": "wait=20"},
    )
    assert response.status_code == 201, response.text
    body: dict[str, Any] = response.json()
    return body


def _client(url: str, key: str = "") -> httpx.AsyncClient:
    headers = {"authorization": f"Bearer {key}"} if key else {}
    return httpx.AsyncClient(base_url=url, headers=headers, timeout=30, trust_env=False)


async def test_move_keeps_links_tickets_idempotency_keys_and_arrival_order(
    platform: ServerProcess, cluster: Cluster
) -> None:
    key, event, orders, export_before = await _populate_and_stop(platform)
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    report = json.loads(out)
    assert (report["verdict"], report["audits"]) == ("PASS", {"source": "PASS", "target": "PASS"})
    assert report["rows"]["registration.api_keys"] == 1
    await cluster.run("processing")
    url = await cluster.run("registration")
    async with _client(url) as http:
        for number, original in orders.items():
            if number != 2:  # person 2 was erased
                replayed = await _register(http, event, number)
                assert replayed["link"] == original["link"]
                assert replayed["registration"]["id"] == original["registration"]["id"]
                assert replayed["decision"] == original["decision"]
                ticket_codes = [ticket.get("ticket") for ticket in replayed["registration"]["seats"]]
                assert ticket_codes == [ticket.get("ticket") for ticket in original["registration"]["seats"]]
        erased = (await http.get(f"/v1/registrations/{orders[2]['link']}")).json()
        assert erased["contact"] is None
        new_order = await _register(http, event, 50)
        assert new_order["registration"]["status"] == "waitlisted"
        generation, offset = new_order["registration"]["arrival"].split(".")
        assert generation == "0"
        assert int(offset) > 10
    async with _client(url, key) as client:
        export = await client.get(
            f"/v1/events/{event}/export", params={"by": "registration", "format": "ndjson"}
        )
        rows_after = [json.loads(line) for line in export.text.splitlines() if line]
        assert json.dumps(rows_after[:-1]) == export_before
    await cluster.stop()
    code, out, err = await cluster.veltrix("audit", "--json")
    assert code == 0, out + err


async def test_move_keeps_course_bookings_pass_visits_memberships_and_followers(
    platform: ServerProcess, cluster: Cluster
) -> None:
    key = await platform.key()
    course = await create_course(platform, key)
    async with platform.organizer(key) as client:
        club = await Club.create(client)
        await club.add("member@example.org", "Mia")
        await client.put("/v1/follow-settings", json={"follow": True})
    await sign_up(platform, "/follow/acme", "fan@example.org")
    assert await platform.stop() == 0
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    await cluster.run("processing")
    url = await cluster.run("registration")
    async with _client(url, key) as client, _client(url) as http:
        await assert_course_works(course, client, http)
        person_data = await client.get("/v1/people/export", params={"email": "member@example.org"})
        assert [record["name"] for record in person_data.json()["records"]] == ["Mia"]
        (follower,) = (await client.get("/v1/followers")).json()["items"]
        assert follower["email"] == "fan@example.org"


async def test_uploaded_files_move(platform: ServerProcess, cluster: Cluster) -> None:
    """A file of the largest size survives the move, and the cluster takes another."""
    content = PDF.ljust(limits.ANSWER_FILE_MAX_BYTES)
    event = await platform.open_event(await platform.key(), **CAMP)

    async def order_with_file(http: httpx.AsyncClient) -> str:
        file = (await http.post(f"/v1/events/{event}/answer-files", content=content)).json()
        body = family(child(consent=file["answer"]))
        created = (
            await http.post(f"/v1/events/{event}/registrations", json=body, headers={"prefer": "wait=20"})
        ).json()
        ticket_number = created["registration"]["seats"][0]["number"]
        return f"/v1/registrations/{created['link']}/answer-file?question=consent&seat={ticket_number}"

    async with platform.public() as http:
        moved_file_path = await order_with_file(http)
    assert await platform.stop() == 0
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    await cluster.run("processing")
    async with _client(await cluster.run("registration")) as http:
        for path in moved_file_path, await order_with_file(http):
            assert (await http.get(path)).content == content


async def test_the_cluster_rebuilds_the_journal(platform: ServerProcess, cluster: Cluster) -> None:
    """The accounting journal gets the same two rows (sale and payment) and passes the audit.

    The move must also not leave the cluster pinned to a version of the decision rules.
    """
    key = await platform.key()
    event = await platform.open_event(key)
    async with platform.organizer(key) as client, platform.public() as http:
        registration = (await _register(http, event, 1))["registration"]["id"]
        await client.post(f"/v1/registrations/{registration}/payments", json={"amount_minor": 2500})
        before = (await client.get("/v1/journal")).json()
    assert len(before["items"]) == 2
    assert await platform.stop() == 0
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    async with _client(await cluster.run("registration"), key) as client:
        assert (await client.get("/v1/journal")).json() == before
    report = await audit(cluster.config, lambda *_: None)
    assert (report.passed, report.journal) == (True, JournalReport(registrations=1, rows=2))
    assert [result.state for result in await examine_rules(cluster.config)] == [State.OK]


async def test_the_log_is_the_same_record_by_record(platform: ServerProcess, cluster: Cluster) -> None:
    """Offsets, bytes and append times are preserved.

    Afterwards the topic uses the broker's timestamps again.
    """
    from veltrix.adapters.kafka import KafkaLog, inspect_topics
    from veltrix.adapters.sqlite import SqliteLog
    from veltrix.app.engines import kafka_settings

    await _populate_and_stop(platform)
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    settings = kafka_settings(cluster.config, "test")
    source_log = await SqliteLog.open(platform.directory / "log.db", read_only=True)
    target_log = await KafkaLog.open(settings, write=False)
    try:
        _, end = await source_log.bounds(0)
        assert await target_log.read(
            partition=0, offset=0, max_records=1_000, wait_s=5
        ) == await source_log.read(partition=0, offset=0, max_records=1_000, wait_s=0)
        assert (await target_log.bounds(0), await target_log.bounds(1)) == ((0, end), (0, 0))
        assert end > 10
    finally:
        await source_log.close()
        await target_log.close()
    commands = (await inspect_topics(settings)).commands
    assert commands.settings["message.timestamp.type"] == "LogAppendTime"


async def test_failed_move_leaves_the_cluster_unusable_until_it_is_resumed(
    platform: ServerProcess, cluster: Cluster
) -> None:
    await _populate_and_stop(platform)
    database = sqlite3.connect(platform.directory / "access.db")  # the copy of this table fails
    database.execute("PRAGMA writable_schema = ON")
    database.execute("ALTER TABLE api_keys RENAME TO hidden")
    database.commit()
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 3, out + err
    assert (await cluster.sql("SELECT DISTINCT topic_id LIKE 'moving:%' FROM ledger.partitions")) == [(True,)]
    url = await cluster.run("processing")
    async with _client(url) as http:
        while (await http.get("/readyz")).status_code != 503:  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.1)
    await cluster.stop()
    database.execute("ALTER TABLE hidden RENAME TO api_keys")
    database.commit()
    database.close()
    code, out, err = await cluster.veltrix("move", "--data", str(platform.directory), "--json")
    assert code == 0, out + err
    report = json.loads(out)
    assert (report["verdict"], report["resumed"]) == ("PASS", True)


async def test_move_refuses_a_running_or_missing_source_and_an_unsuitable_target(
    platform: ServerProcess, cluster: Cluster, tmp_path: Path
) -> None:
    code, _, err = await cluster.veltrix("move", "--data", str(platform.directory))
    assert code == 3, err
    assert "in use by process" in err, err
    await platform.stop()
    code, _, err = await cluster.veltrix("move", "--data", str(tmp_path / "nothing"))
    assert code == 3, err
    assert "is not a complete deployment" in err, err
    await cluster.run("processing")
    code, _, err = await cluster.veltrix("move", "--data", str(platform.directory))
    assert code == 3, err
    assert "stop them first" in err, err
    await cluster.stop()
    code, _, err = await cluster.veltrix("key", "create", "--organizer", "acme")
    assert code == 0, err
    code, _, err = await cluster.veltrix("move", "--data", str(platform.directory))
    assert code == 3, err
    assert "the cluster is not empty: " in err, err
    assert "api_keys" in err, err
    code, out = await platform.run("move", "--data", str(platform.directory))
    assert code == 2, out
    assert "no cluster is configured" in out, out
