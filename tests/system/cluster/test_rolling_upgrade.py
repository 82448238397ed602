"""Tests that a cluster is upgraded from the last release without downtime, one process at a time, while
people register.
"""

import asyncio
from uuid import uuid4

import httpx
import pytest

from tests.support.cluster.releases import LAST_COMMIT, release_environment
from tests.support.cluster.running import Cluster, assert_audit_passes, open_event
from tests.support.e2e.running import key_of, person, until
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES

PEOPLE_AT_ONCE = 3


@pytest.fixture
def old_release_env(tmp_path):
    """Environment variables that make `veltrix` run the last release."""
    return release_environment(LAST_COMMIT, tmp_path)


class Crowd:
    """People who register one after the other, and repeat their request until there is a decision."""

    def __init__(self, event):
        self.event = event
        self.urls = []
        self.registered = {}
        self.rules_version = 0
        self.stop = asyncio.Event()

    async def register_until_stopped(self, first_number):
        """Register people, numbered from `first_number`, until `stop` is set."""
        async with httpx.AsyncClient(trust_env=False, timeout=30, headers={"prefer": "wait=10"}) as client:
            for number in range(first_number, first_number + 1_000_000):
                if self.stop.is_set():
                    return
                while number not in self.registered:
                    await self.register(client, number)

    async def register(self, client, number):
        """Make one attempt to register. The idempotency key makes retries safe."""
        try:
            response = await client.post(
                f"{self.urls[-1]}/v1/events/{self.event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
        except httpx.TransportError:  # its process ended; the next attempt asks another
            await asyncio.sleep(0)
            return
        assert response.status_code in (201, 202, 429, 503), response.text
        if response.status_code == 201:
            self.registered[number] = response.json()["registration"]["id"]
            self.rules_version = response.json()["decision"]["rules_version"]

    async def wait_for_registrations(self):
        target = len(self.registered) + 2 * PEOPLE_AT_ONCE
        await until(lambda: len(self.registered) >= target, "more registrations")


@pytest.mark.slow  # test_paying_upgrade.py covers the update with a pin
async def test_people_register_during_an_upgrade(
    tmp_path, old_release_env, kafka_broker, postgres_server, etcd_server
):
    """Nobody is lost, registered twice or left without a mail, the audit passes, and PostgreSQL has the
    settings that the old release stored in etcd."""
    cluster = Cluster(
        tmp_path, kafka_broker, postgres_server, etcd_server, f"upgrade_{tmp_path.name[-8:].lower()}"
    )
    superuser = {"VELTRIX_POSTGRES_USER": cluster.superuser}
    code, _, err = await cluster.run("cluster", "prepare", **superuser, **old_release_env)
    assert code == 0, err
    assert (tmp_path / "released/src/veltrix/__pycache__").exists(), "the release was not imported"
    code, _, _ = await cluster.run("cluster", "settings", "set", "processing.batch_max=77", **old_release_env)
    assert code == 0
    try:
        old_processes = await cluster.start(
            "processing", "processing", "ticker", "notification", "registration", **old_release_env
        )
        url = old_processes[-1].base_url
        key = await cluster.key()
        event = await open_event(url, key, pools=[{"key": "main", "capacity": 100_000}])
        crowd = Crowd(event)
        crowd.urls.append(url)
        async with asyncio.TaskGroup() as people:
            for client_number in range(PEOPLE_AT_ONCE):
                people.create_task(crowd.register_until_stopped(client_number * 1_000_000))
            await crowd.wait_for_registrations()
            await cluster.prepare()
            await crowd.wait_for_registrations()
            old_processes += await cluster.start(
                "ticker", **old_release_env
            )  # the old release still starts on the new schema
            for process in old_processes:
                assert crowd.rules_version == BASE_RULES  # a single old process holds the new rules back
                (successor,) = await cluster.start(process.kind)
                if successor.kind == "registration":
                    crowd.urls.append(successor.base_url)
                assert await process.end() == 0
                await crowd.wait_for_registrations()
            await until(lambda: crowd.rules_version == NEWEST_RULES, "the new rules")
            crowd.stop.set()
        async with httpx.AsyncClient(base_url=crowd.urls[-1], trust_env=False, timeout=30) as client:
            client.headers["authorization"] = f"Bearer {key}"
            response = await client.get(
                f"/v1/events/{event}/export", params={"by": "registration", "format": "ndjson"}
            )
        assert response.text.count("\n") == len(crowd.registered) == len(set(crowd.registered.values()))
        assert all(registration in response.text for registration in crowd.registered.values())
        await until(lambda: cluster.mails() == len(crowd.registered), "a mail for everybody")
        await assert_audit_passes(cluster, commands=len(crowd.registered))
        # With an empty etcd, the old setting can only come from its copy in PostgreSQL.
        empty_etcd = {"VELTRIX_ETCD_PREFIX": f"/{uuid4().hex}"}
        # Resetting an unrelated setting prints the settings that remain.
        _, output, _ = await cluster.run("cluster", "settings", "set", "logging.level=", **empty_etcd)
        assert "batch_max=77" in output
    finally:
        await cluster.close()
