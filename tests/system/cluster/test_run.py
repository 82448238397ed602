"""Tests the services as separate processes (`veltrix run`) on real Kafka, PostgreSQL and etcd.

Registration serves HTTP and appends commands to the log, processing decides them, notification sends notices
(mails and webhooks), and the ticker handles deadlines. The audit checks that replaying the log reproduces the
database.
"""

from __future__ import annotations

import asyncio
import json
import signal
from collections import Counter
from email import message_from_bytes

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import (
    PARTITIONS,
    Cluster,
    Process,
    assert_audit_passes,
    open_event,
    register,
)
from tests.support.e2e.running import until, wait_for_notices
from tests.support.notification.mail_server import MailServer, serving
from tests.support.webhook.receiver import accept, hang, running_receiver

SERVICE_KINDS = ("registration", "processing", "notification", "ticker")

NOTIFICATION_CONFIG = """
[notification]
channel = "smtp"
sender = "tickets@example.org"
lease = "5 s"
[smtp]
host = "127.0.0.1"
port = {port}
security = "none"
timeout = "4 s"
[webhooks]
allow_networks = ["127.0.0.0/8"]
"""


@pytest.mark.quick
async def test_each_service_can_stop_while_the_others_continue(cluster):
    """Without processing, requests are queued (202).

    Without notification, mails are sent later. A killed processing process is replaced by its peer.
    """
    assert (await cluster.prepare())["postgres"] == []  # a second time there is nothing to do
    registration, processing, notification, ticker = await cluster.start(*SERVICE_KINDS)
    url = registration.base_url
    for process in (registration, processing, notification, ticker):
        assert (await process.ready())["code"] == 200, process.tail
    key = await cluster.key()
    event = await open_event(url, key)
    assert [response.status_code for response in await register(url, event, range(20))] == [201] * 20
    await until(lambda: cluster.mails() == 20, "20 mails")

    assert await notification.end() == 0
    assert [response.status_code for response in await register(url, event, range(20, 30))] == [201] * 10
    assert await processing.end() == 0, processing.tail
    queued = [(await register(url, event, [number], wait_s=0))[0] for number in range(30, 40)]
    assert [response.status_code for response in queued] == [202] * 10
    assert [response.json()["place_in_line"] for response in queued] == list(range(10))
    pending = asyncio.create_task(register(url, event, range(40, 45), wait_s=60))
    assert (await registration.ready())["code"] == 200
    assert cluster.mails() == 20

    first, second = await cluster.start("processing", "processing")
    assert {response.status_code for response in await pending} == {201}
    async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=30) as client:
        for response in queued:
            decision = await client.get(response.headers["location"], headers={"prefer": "wait=20"})
            assert decision.json()["registration"]["status"] == "confirmed", decision.text
    await first.end(signal.SIGKILL)
    assert {response.status_code for response in await register(url, event, range(45, 60), wait_s=60)} == {
        201
    }
    assert (await second.ready())["code"] == 200
    await cluster.start("notification")
    await until(lambda: cluster.mails() == 60, "60 mails")
    assert [await process.end() for process in (registration, second, ticker)] == [0, 0, 0]
    await assert_audit_passes(cluster, commands=62)  # create, open and 60 registrations


async def test_notices_are_resent_after_workers_are_killed_before_acknowledgement(cluster):
    """A mail or webhook may arrive again only once per attempt whose outcome is unknown."""
    server = MailServer(mute=True)
    async with (
        serving(server),
        running_receiver(hang) as receiver,
        httpx.AsyncClient(trust_env=False, timeout=HANG_TIMEOUT_S) as organizer,
    ):
        with cluster.file.open("a", encoding="utf-8") as file:
            file.write(NOTIFICATION_CONFIG.format(port=server.port))
        kinds = ("registration", "processing", "ticker", "notification", "notification")
        registration, _, _, *workers = await cluster.start(*kinds)
        key = await cluster.key()
        event = await open_event(registration.base_url, key)
        organizer.base_url, organizer.headers["authorization"] = registration.base_url, f"Bearer {key}"
        body = {"url": receiver.url, "kinds": ["registration.confirmed"]}
        created = await organizer.post("/v1/endpoints", json=body)
        assert created.status_code == 201, created.text
        responses = await register(registration.base_url, event, range(6))
        assert [response.status_code for response in responses] == [201] * 6
        async with asyncio.timeout(HANG_TIMEOUT_S):
            await asyncio.gather(server.reached.wait(), receiver.request_arrived.wait())
        await asyncio.gather(*(worker.end(signal.SIGKILL) for worker in workers))
        server.mute, receiver.behaviour = False, accept
        server.release.set()
        await cluster.start("notification", VELTRIX_NOTIFICATION_LEASE="60 s")
        deliveries = [
            delivery
            for channel in ("email", "webhook")
            for delivery in await wait_for_notices(organizer, channel, 6)
        ]
    arrival_counts = Counter(receiver.ids)
    for *_, mail, _ in server.accepted:
        arrival_counts[message_from_bytes(mail)["Message-ID"][1:].partition("@")[0]] += 1
    assert set(arrival_counts) == {delivery["notice"]["id"] for delivery in deliveries}
    assert (
        len({(delivery["notice"]["fact"], delivery["notice"]["channel"]) for delivery in deliveries})
        == len(deliveries)
        == 12
    )
    for delivery in deliveries:
        unknown_attempts = sum(attempt["outcome"] == "unknown" for attempt in delivery["attempts"])
        assert arrival_counts[delivery["notice"]["id"]] - 1 <= unknown_attempts
    assert arrival_counts.total() - len(arrival_counts) >= 2, (
        "the unacknowledged notices should have been resent"
    )


async def test_api_processes_share_event_changes_and_idempotency_keys(cluster):
    api_a, api_b, *_ = await cluster.start("registration", "registration", "processing", "ticker")
    key = await cluster.key()
    event = await open_event(api_a.base_url, key)
    (first,) = await register(api_a.base_url, event, [1])
    (retry,) = await register(api_b.base_url, event, [1])
    assert (first.status_code, retry.status_code) == (201, 201)
    assert retry.json()["registration"]["id"] == first.json()["registration"]["id"]
    assert retry.headers["idempotent-replayed"] == "true"
    async with httpx.AsyncClient(trust_env=False, timeout=30) as client:
        headers = {"authorization": f"Bearer {key}"}
        closed = await client.post(f"{api_b.base_url}/v1/events/{event}/close", headers=headers)
        assert closed.status_code == 200, closed.text
        fetched = await client.get(f"{api_a.base_url}/v1/events/{event}")
        assert fetched.json()["status"] == "closed"
    (late,) = await register(api_a.base_url, event, [2])
    assert late.status_code == 409, late.text
    await assert_audit_passes(cluster, commands=5)  # create, open, close and two registrations


async def test_seat_stream_shows_a_sale_from_another_process_with_its_offset(cluster):
    api_a, api_b, *_ = await cluster.start("registration", "registration", "processing", "ticker")
    event = await open_event(api_a.base_url, await cluster.key())
    watching = httpx.AsyncClient(base_url=api_b.base_url, trust_env=False, timeout=HANG_TIMEOUT_S)
    async with watching as client, client.stream("GET", f"/v1/events/{event}/seats/stream") as response:
        lines = response.aiter_lines()
        updates = (json.loads(line[5:]) async for line in lines if line.startswith("data:"))
        assert [pool["taken"] for pool in (await anext(updates))["pools"]] == [0]
        (registered,) = await register(api_a.base_url, event, [1])
        seats = await anext(updates)
    assert [pool["taken"] for pool in seats["pools"]] == [1]
    decision = registered.json()["decision"]
    assert seats["as_of"]["partition"] == decision["partition"]
    assert seats["as_of"]["offset"] >= decision["offset"]


async def test_cluster_setting_reaches_every_process(cluster):
    processes = await cluster.start(*SERVICE_KINDS)
    code, out, err = await cluster.run("cluster", "settings", "set", "http.rate_burst=70000", "--json")
    assert code == 0, out + err

    def has_applied(process) -> bool:
        lines = [json.loads(line) for line in process.tail if line[:1] == "{"]
        return any(line["message"] == "cluster_settings_applied" for line in lines)

    await until(lambda: all(map(has_applied, processes)), "all processes")


async def test_doctor_suggests_raising_the_epoch_after_etcd_is_replaced(cluster):
    """The database has seen higher fencing tokens than a new etcd issues, so no process can own a
    partition.
    """
    code, out, err = await cluster.run("cluster", "epoch", "raise", "--to", "3")
    assert code == 0, out + err
    (processing,) = await cluster.start("processing")
    await until(
        lambda: sum('"partition_taken"' in line for line in processing.tail) == PARTITIONS, "all partitions"
    )
    assert await processing.end() == 0
    text = cluster.file.read_text(encoding="utf-8")
    cluster.file.write_text(text.replace('prefix = "/', 'prefix = "/replaced/'), encoding="utf-8")
    code, out, err = await cluster.run("doctor", "--no-canary", "--json")
    assert code == 1, out + err
    remedies = {
        check["said"]: check["remedy"] for check in json.loads(out)["looks"] if check["name"] == "processing"
    }
    assert "run: veltrix cluster epoch raise --to 4" in remedies.values(), remedies


async def test_process_exits_with_a_remedy_when_engines_stay_unreachable(
    tmp_path, postgres_server, etcd_server
):
    cluster = Cluster(tmp_path, "127.0.0.1:1", postgres_server, etcd_server, "nobody")
    text = cluster.file.read_text(encoding="utf-8").replace('"60 s"', '"1 s"')
    cluster.file.write_text(text.replace(etcd_server, "127.0.0.1:1"), encoding="utf-8")
    code, out, err = await cluster.run("run", "processing", VELTRIX_LOGGING_FORMAT="json")
    assert code == 3, err
    assert '"message":"waiting_for_engine","engine":"etcd"' in err
    assert "operations.start_wait" in err
    assert "Traceback" not in err + out


async def test_process_waits_for_a_database_that_stops_answering_during_its_start(cluster):
    """A locked table makes one step of the start time out, after the process has connected."""
    steps = [
        ("registration", False, "ledger.partitions"),
        ("registration", True, "vault.keys"),
        ("notification", False, "ledger.partitions"),
        ("notification", False, "notification.targets"),
    ]
    for kind, in_vault, table in steps:
        process = Process(cluster, kind)
        cluster.processes.append(process)

        def waits_or_ended(process=process):
            return process.running.done() or any("waiting_for_engine" in line for line in process.tail)

        async with cluster.connect(vault=in_vault) as pool, pool.acquire() as holder, holder.transaction():
            await holder.execute(f"LOCK TABLE {table}")
            await process.spawn()
            await until(waits_or_ended, f"{kind} to reach {table}")
            assert not process.running.done(), process.tail
        await process.running
        assert await process.end() == 0
