"""Tests that only one server may write to a replica, the continuous off-site copy of its databases.

A restored server takes over by starting a new generation of the replica. The old server is then superseded,
and exits with code 2. A trial copy (`restore --trial`) rehearses a restore, and must neither write to the
replica nor contact any outside service.
"""

import asyncio
import json
import random
import shutil
import time
from contextlib import AsyncExitStack, suppress
from itertools import count

import httpx
import pytest

from tests.support.e2e.running import until
from tests.support.observability.chat import Chat
from tests.support.replica.disaster import replicated_sale
from tests.support.replica.machine import running_machine
from tests.support.replica.storage import replica_settings, running_s3_server
from tests.support.serving import served_app

MAX_DATA_LOSS_S = 2
"""How many seconds of orders may be lost together with a machine."""


async def orders_missing_from_successor(machine):
    """Return the ids of the orders that a superseded server has and its successor lacks."""
    code, out = await machine.run("restore", "--check", "--json")
    assert code == 1, out
    return {item["details"]["registration"] for item in json.loads(out)["open_items"]}


async def test_an_old_server_sells_without_storage_and_stops_when_it_sees_its_successor(tmp_path):
    """The old server alerts once, lists its later order, and can take the replica back only on purpose."""
    chat = Chat()
    async with served_app(chat) as chat_url, running_s3_server(tmp_path) as s3, AsyncExitStack() as stack:
        settings = s3.settings("one") | {"VELTRIX_ALERTS_CHAT_URL": chat_url}
        old_server = await stack.enter_async_context(running_machine(tmp_path, settings))
        key = await old_server.key()
        event = await old_server.open_event(key)
        await old_server.order(event, number=1)  # as person1@example.org
        await old_server.wait_until_replicated()
        await old_server.crash()
        new_server = old_server.empty_clone("new")
        await new_server.restore()
        await new_server.start()
        stack.push_async_callback(new_server.stop)
        await new_server.order(event, number=2)
        await new_server.stop()

        s3.is_down = True
        await old_server.start()
        late_order = await old_server.order(event, number=3)
        s3.is_down = False

        assert await old_server.process.wait() == 2
        assert await orders_missing_from_successor(old_server) == {late_order["registration"]["id"]}
        for code, out in (
            await old_server.run("serve", "--port", "0"),
            await old_server.run("restore"),
            await old_server.doctor(),
        ):
            assert code and "has taken over the replica" in out, out
        assert chat.statuses_mentioning("has taken over the replica") == ["Problem"]

        shutil.rmtree(new_server.directory)
        await new_server.restore()
        await new_server.start()
        assert [f"person{n}@" in str(await new_server.export(key, event)) for n in (1, 2, 3)] == [
            True,
            True,
            False,
        ]
        await new_server.stop()
        # The operator deliberately returns to the old server, by deleting its marker file and restoring.
        (old_server.directory / "superseded").unlink()
        assert (await old_server.run("restore"))[0] == 0
        await old_server.start()
        await old_server.wait_until_replicated()
        assert (await new_server.run("serve", "--port", "0"))[0] == 2


async def test_a_trial_copy_contacts_nobody_and_begins_no_generation(tmp_path):
    """One listener stands for the mail server, the provider, the chat, the heartbeat and a webhook."""
    connections = []

    def record_connection(_reader, writer):
        connections.append(writer)
        writer.close()

    listener = await asyncio.start_server(record_connection, "127.0.0.1", 0)
    port = listener.sockets[0].getsockname()[1]
    settings = replica_settings(tmp_path / "replica") | {"VELTRIX_WEBHOOKS_ALLOW_NETWORKS": "127.0.0.1/32"}
    async with listener, replicated_sale(tmp_path, settings) as sale, AsyncExitStack() as stack:
        original = sale.machine
        url = f"http://127.0.0.1:{port}"
        async with original.organizer(sale.key) as organizer:
            (await organizer.post("/v1/endpoints", json={"url": url})).raise_for_status()
        await original.wait_until_replicated()
        await original.stop()
        assert (await original.run("restore", "--replica", "--trial"))[0] == 2
        connections.clear()
        replica_before = sorted((tmp_path / "replica").rglob("*"))
        trial = original.empty_clone("trial")
        external_settings = dict.fromkeys(
            ("PAYMENTS_STRIPE_URL", "ALERTS_CHAT_URL", "ALERTS_HEARTBEAT_URL"), url
        )
        external_settings |= {"SMTP_HOST": "127.0.0.1", "SMTP_PORT": str(port), "SMTP_SECURITY": "none"}
        external_settings |= {"NOTIFICATION_CHANNEL": "smtp", "NOTIFICATION_SENDER": "tickets@example.org"}
        trial.settings |= {f"VELTRIX_{name}": value for name, value in external_settings.items()}

        assert (await trial.restore("--trial"))["verdict"] == "PASS"
        await trial.start()
        stack.push_async_callback(trial.stop)
        await trial.order(sale.event, number=1, payment="at_door")
        await until(lambda: trial.mails("person1@"), "the spooled mail")
        _, report = await trial.doctor()
        assert "Stripe cannot be read" in (await trial.run("payments", "check"))[1]
        async with trial.organizer(sale.key) as organizer:
            webhooks = await organizer.get("/v1/notices", params={"channel": "webhook"})

        assert "out of reach for a trial copy" in webhooks.text
        assert "its notice: not sent" in report
        # The doctor marks a skipped check with "?".
        assert "? trial copy" in report and "The deployment works" in report, report
        assert "replica.url" not in report and "smtp.host" not in report, report
        assert connections == []
        assert sorted((tmp_path / "replica").rglob("*")) == replica_before
        await original.start()
        await original.wait_until_replicated()


async def test_a_replica_without_generations_is_restored_and_taken_over(tmp_path):
    """The replica imitates release 0.9.0, whose databases are in the root."""
    replica = tmp_path / "replica"
    async with running_machine(tmp_path, replica_settings(replica)) as machine:
        key = await machine.key()
        event = await machine.open_event(key)
        await machine.order(event, 1)
        await machine.stop()
        for database in list(replica.glob("generations/*/*.db")):
            database.rename(replica / database.name)
        shutil.rmtree(replica / "generations")
        (machine.directory / "generation.json").unlink()
        machine.directory.rename(tmp_path / "old")

        await machine.restore()
        await machine.start()
        await machine.wait_until_replicated()

        assert "person1@" in str(await machine.export(key, event))
        assert (await machine.empty_clone("old").run("serve", "--port", "0"))[0] == 2


class FaultScenario:
    """A sale during which the server is killed, lost and restored.

    `order_times` has the time of each order that the active machine must have. `replaced_machines` pairs each
    replaced machine with the ids of the orders that were lost with it.
    """

    def __init__(self, machine, key, event, seed):
        self.active_machine, self.key, self.event = machine, key, event
        self.random = random.Random(seed)
        self.numbers = count(1)
        self.order_times = {}
        self.replaced_machines = []
        self.losses_s = []

    async def sell(self):
        with suppress(httpx.TransportError):
            for _ in range(2_000):
                order = await self.active_machine.order(self.event, next(self.numbers))
                self.order_times[order["registration"]["id"]] = time.time()
                await asyncio.sleep(0.1)

    async def crash_while_selling(self):
        selling = asyncio.create_task(self.sell())
        await asyncio.sleep(self.random.uniform(0.2, 4))
        killed_at_s = await self.active_machine.crash()
        await selling
        return killed_at_s

    async def missing_orders(self):
        rows = await self.active_machine.export(self.key, self.event)
        assert all("@example.org" in str(row) for row in rows)
        return self.order_times.keys() - {row["id"] for row in rows}

    async def kill(self):
        await self.crash_while_selling()
        await self.active_machine.start()
        assert not await self.missing_orders()

    async def lose_machine(self):
        killed_at_s = await self.crash_while_selling()
        lost_machine = self.active_machine
        successor = self.active_machine.empty_clone(f"machine{next(self.numbers)}")
        assert (await successor.restore())["verdict"] == "PASS"
        self.active_machine = successor
        await self.active_machine.start()
        lost_orders = await self.missing_orders()
        lost_order_times = [self.order_times.pop(order) for order in lost_orders]
        self.losses_s.append(killed_at_s - min([killed_at_s, *lost_order_times]))
        self.replaced_machines.append((lost_machine, lost_orders))

    async def run_trial_copy(self):
        copy = self.active_machine.empty_clone(f"trial{next(self.numbers)}")
        assert (await copy.restore("--trial"))["verdict"] == "PASS"
        await copy.start()
        try:
            await copy.order(self.event, next(self.numbers))
        finally:
            await copy.stop()

    async def restart_former_machine(self):
        machine, lost_orders = self.random.choice(self.replaced_machines)
        assert (await machine.run("serve", "--port", "0"))[0] == 2
        listed = await orders_missing_from_successor(machine)
        assert lost_orders <= listed and not listed & self.order_times.keys()


@pytest.mark.slow
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("storage", "seed"), [("directory", 1), ("s3", 2)])
async def test_random_kills_restores_trials_and_comebacks_lose_two_seconds_at_most(
    tmp_path, storage, seed, record_property
):
    """All earlier orders stay readable, and a returning machine lists the orders that its successor lacks."""
    async with AsyncExitStack() as stack:
        settings = replica_settings(tmp_path / "replica")
        if storage == "s3":
            settings = (await stack.enter_async_context(running_s3_server(tmp_path))).settings("one")
        machine = await stack.enter_async_context(running_machine(tmp_path, settings))
        key = await machine.key()
        event = await machine.open_event(key, pools=[{"key": "main", "capacity": 100_000}])
        await machine.wait_until_replicated()
        scenario = FaultScenario(machine, key, event, seed)
        steps = [
            scenario.kill,
            scenario.lose_machine,
            scenario.run_trial_copy,
            scenario.restart_former_machine,
        ] * 2
        scenario.random.shuffle(steps)
        try:
            for step in (scenario.lose_machine, *steps, scenario.lose_machine):
                await step()
        finally:
            await scenario.active_machine.stop()
    record_property(
        "lost", f"at most {max(scenario.losses_s):.1f} s; {len(scenario.order_times)} orders remain"
    )
    assert scenario.order_times
    assert max(scenario.losses_s) <= MAX_DATA_LOSS_S
