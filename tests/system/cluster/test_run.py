"""The services as processes of their own on real engines: each may stop while the others go on."""

from __future__ import annotations

import asyncio
import json
import signal
from collections import Counter
from datetime import UTC, datetime, timedelta
from email import message_from_bytes

import httpx
import pytest

from tests.support.cluster.running import PARTITIONS, START_TIMEOUT_S, Cluster, open_event, register, sound
from tests.support.e2e.running import told, until
from tests.support.notification.mail_server import MailServer, serving
from tests.support.webhook.receiver import a_receiver, accept, hang

ALL = ("registration", "processing", "notification", "ticker")

NOTIFYING = """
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

pytestmark = pytest.mark.timeout(400)


async def test_each_service_may_stop_while_the_others_go_on(cluster):
    """Intake goes on without processing (202, the line grows, then all are answered), processing without
    notification (mails come later); a processing process that is killed is replaced by the other one."""
    assert (await cluster.prepare())["postgres"] == []  # a second time there is nothing to do
    registration, processing, notification, ticker = await cluster.start(*ALL)
    url = registration.watch
    for process in (registration, processing, notification, ticker):
        assert (await process.ready())["code"] == 200, process.tail
    key = await cluster.key()
    event = await open_event(url, key)
    assert [answer.status_code for answer in await register(url, event, range(20))] == [201] * 20
    await until(lambda: cluster.mails() == 20, "20 mails")

    assert await notification.end() == 0
    assert [answer.status_code for answer in await register(url, event, range(20, 30))] == [201] * 10
    assert await processing.end() == 0, processing.tail
    queued = [(await register(url, event, [number], wait_s=0))[0] for number in range(30, 40)]
    assert [answer.status_code for answer in queued] == [202] * 10
    assert [answer.json()["place_in_line"] for answer in queued] == list(range(10))
    held = asyncio.create_task(register(url, event, range(40, 45), wait_s=60))
    assert (await registration.ready())["code"] == 200
    assert cluster.mails() == 20

    first, second = await cluster.start("processing", "processing")
    assert {answer.status_code for answer in await held} == {201}
    async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=30) as client:
        for answer in queued:
            found = await client.get(answer.headers["location"], headers={"prefer": "wait=20"})
            assert found.json()["registration"]["status"] == "confirmed", found.text
    await first.end(signal.SIGKILL)
    assert {answer.status_code for answer in await register(url, event, range(45, 60), wait_s=60)} == {201}
    assert (await second.ready())["code"] == 200
    await cluster.start("notification")
    await until(lambda: cluster.mails() == 60, "60 mails")
    assert [await process.end() for process in (registration, second, ticker)] == [0, 0, 0]
    await sound(cluster, 62)


async def test_workers_are_killed_after_transmitting(cluster):
    """Both notification processes are killed when mails and posts had arrived and nothing was answered: the
    next one tells everybody, once a change and channel, and twice no more often than it is unknown."""
    server = MailServer(mute=True)
    async with serving(server), a_receiver(hang) as receiver, httpx.AsyncClient(trust_env=False) as organizer:
        with cluster.file.open("a", encoding="utf-8") as file:
            file.write(NOTIFYING.format(port=server.port))
        kinds = ("registration", "processing", "notification", "notification")
        registration, _, *workers = await cluster.start(*kinds)
        key = await cluster.key()
        event = await open_event(registration.watch, key)
        organizer.base_url, organizer.headers["authorization"] = registration.watch, f"Bearer {key}"
        body = {"url": receiver.url, "kinds": ["registration.confirmed"]}
        made = await organizer.post("/v1/endpoints", json=body)
        assert made.status_code == 201, made.text
        answers = await register(registration.watch, event, range(6))
        assert [answer.status_code for answer in answers] == [201] * 6
        async with asyncio.timeout(START_TIMEOUT_S):
            await asyncio.gather(server.reached.wait(), receiver.came.wait())
        await asyncio.gather(*(worker.end(signal.SIGKILL) for worker in workers))
        server.mute, receiver.behaviour = False, accept
        server.release.set()
        await cluster.start("notification")
        views = [view for channel in ("email", "webhook") for view in await told(organizer, channel, 6)]
    arrived = Counter(receiver.ids)
    for *_, mail, _ in server.accepted:
        arrived[message_from_bytes(mail)["Message-ID"][1:].partition("@")[0]] += 1
    assert set(arrived) == {view["notice"]["id"] for view in views}
    assert len({(view["notice"]["fact"], view["notice"]["channel"]) for view in views}) == len(views) == 12
    for view in views:
        unknown = sum(row["outcome"] == "unknown" for row in view["attempts"])
        assert arrived[view["notice"]["id"]] - 1 <= unknown
    assert arrived.total() - len(arrived) >= 2, "what had arrived came again"


async def test_what_is_known_through_one_process_is_known_to_all(cluster):
    """Two API processes: an event that was changed through one is as it is now in the other; a request that
    is repeated through the other one gets the first one's answer."""
    one, other, _ = await cluster.start("registration", "registration", "processing")
    key = await cluster.key()
    event = await open_event(one.watch, key)
    (first,) = await register(one.watch, event, [1])
    (again,) = await register(other.watch, event, [1])
    assert (first.status_code, again.status_code) == (201, 201)
    assert again.json()["registration"]["id"] == first.json()["registration"]["id"]
    assert again.headers["idempotent-replayed"] == "true"
    async with httpx.AsyncClient(trust_env=False, timeout=30) as client:
        head = {"authorization": f"Bearer {key}"}
        closed = await client.post(f"{other.watch}/v1/events/{event}/close", headers=head)
        assert closed.status_code == 200, closed.text
        seen = await client.get(f"{one.watch}/v1/events/{event}")
        assert seen.json()["status"] == "closed"
    (late,) = await register(one.watch, event, [2])
    assert late.status_code == 409, late.text
    await sound(cluster, 5)


async def test_seats_left_are_told_by_all_as_of_a_command(cluster):
    """Who watches an event through one API process sees what was taken through the other, and as of which
    offset: that of the decision, or a later one."""
    one, other, _ = await cluster.start("registration", "registration", "processing")
    event = await open_event(one.watch, await cluster.key())
    watching = httpx.AsyncClient(base_url=other.watch, trust_env=False, timeout=START_TIMEOUT_S)
    async with watching as client, client.stream("GET", f"/v1/events/{event}/seats/stream") as answer:
        lines = answer.aiter_lines()
        told = (json.loads(line[5:]) async for line in lines if line.startswith("data:"))
        assert [pool["taken"] for pool in (await anext(told))["pools"]] == [0]
        (registered,) = await register(one.watch, event, [1])
        seats = await anext(told)
    assert [pool["taken"] for pool in seats["pools"]] == [1]
    decision = registered.json()["decision"]
    assert seats["as_of"]["partition"] == decision["partition"]
    assert seats["as_of"]["offset"] >= decision["offset"]


async def test_a_setting_of_the_cluster_reaches_every_process(cluster):
    """A process of each kind has taken a new setting over two seconds after it was written, and none was
    restarted for it."""
    processes = await cluster.start(*ALL)
    code, out, err = await cluster.run("cluster", "settings", "set", "http.rate_burst=70000", "--json")
    assert code == 0, out + err
    written = datetime.now(UTC)

    def applied() -> list[datetime]:
        lines = [json.loads(line) for process in processes for line in process.tail if line[:1] == "{"]
        return [
            datetime.fromisoformat(line["time"])
            for line in lines
            if line["message"] == "cluster_settings_applied"
        ]

    await until(lambda: len(applied()) == len(ALL), "all processes")
    assert max(applied()) - written < timedelta(seconds=2)


async def test_the_doctor_names_an_etcd_that_was_replaced(cluster):
    """The ledger knows terms that a new etcd will not reach: nobody can own a partition, and the doctor says
    why and how to go on."""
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
    said = {look["said"]: look["remedy"] for look in json.loads(out)["looks"] if look["name"] == "processing"}
    assert "run: veltrix cluster epoch raise --to 4" in said.values(), said


async def test_a_process_waits_for_its_engines_and_gives_up_in_time(tmp_path, postgres_server, etcd_server):
    """Without engines: a line that says what is waited for, then exit code 3 and the remedy."""
    made = Cluster(tmp_path, "127.0.0.1:1", postgres_server, etcd_server, "nobody")
    text = made.file.read_text(encoding="utf-8").replace('"60 s"', '"1 s"')
    made.file.write_text(text.replace(etcd_server, "127.0.0.1:1"), encoding="utf-8")
    code, out, err = await made.run("run", "processing", VELTRIX_LOGGING_FORMAT="json")
    assert code == 3, err
    assert '"message":"waiting_for_engine","engine":"etcd"' in err
    assert "operations.start_wait" in err
    assert "Traceback" not in err + out
