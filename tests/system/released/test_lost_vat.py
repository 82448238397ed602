"""Lets real processes of 1.1.0 lose a VAT history, and tests the restore and the repair of their data."""

import asyncio
import json
from contextlib import asynccontextmanager
from uuid import uuid4

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.releases import RELEASES, release_environment
from tests.support.cluster.running import Cluster, assert_audit_passes, open_event
from tests.support.conformance.on_postgres import execute
from tests.support.e2e.running import ServerProcess
from tests.support.invoices.business import COMPANY, SELLER, TAXED_EVENT
from tests.support.platform import growing_pauses_s, order_body

LATER_TYPE = TAXED_EVENT["categories"][0] | {"tax_percent": 7}


class Sale:
    """Three tickets of €119 at 19%, whose event has 7% for later sales."""

    def __init__(self, url, key):
        self.url, self.key = url, key

    async def call(self, method, path, body=None):
        """Repeat a request while its partition has no owner, or has yet to adopt its rules."""
        headers = {"authorization": f"Bearer {self.key}", "idempotency-key": str(uuid4())}
        async with (
            httpx.AsyncClient(trust_env=False, timeout=HANG_TIMEOUT_S, headers=headers) as client,
            asyncio.timeout(HANG_TIMEOUT_S),
        ):
            for pause_s in growing_pauses_s():
                response = await client.request(method, f"{self.url}/v1{path}", json=body)
                if response.status_code not in (202, 503):
                    break
                await asyncio.sleep(pause_s)
        assert response.is_success, response.text
        return response.json() if response.content else None

    async def sell(self):
        await self.call("PUT", "/invoice-details", SELLER)
        self.event = f"/events/{await open_event(self.url, self.key, **TAXED_EVENT)}"
        self.orders = {}
        for name in ("Ada", "Bo", "Cy"):
            created = await self.call("POST", f"{self.event}/registrations", order_body(name))
            self.orders[name] = f"/registrations/{created['registration']['id']}"
        await self.call("PATCH", self.event, {"categories": [LATER_TYPE], "keep_sold_vat": True})

    async def invoice(self, name):
        await self.call("POST", f"{self.orders[name]}/invoices", {"buyer": COMPANY})

    async def document_counts(self):
        return [len((await self.call("GET", f"{order}/invoices"))["items"]) for order in self.orders.values()]

    async def wrong_invoices(self):
        tasks = (await self.call("GET", "/tasks"))["tasks"]
        return sum(task["count"] for task in tasks if task["kind"] == "wrong_invoices")

    async def assert_repaired(self):
        """Only Bo's invoice was issued without the history."""
        await wait_for(self.wrong_invoices, 1)
        report = await self.call("GET", f"{self.event}/report?consistency=strong")
        assert report["tickets"][0]["tax_minor"] == 5700
        assert await self.document_counts() == [1, 1, 0]
        await self.call("POST", f"{self.event}/reissue-invoices")
        await wait_for(self.document_counts, [1, 3, 0])


async def wait_for(read, expected):
    async with asyncio.timeout(HANG_TIMEOUT_S):
        for pause_s in growing_pauses_s():
            if await read() == expected:
                return
            await asyncio.sleep(pause_s)


@asynccontextmanager
async def running(server):
    await server.start()
    try:
        yield
    finally:
        await server.stop()


async def test_a_failed_backup_of_one_machine_is_restored_and_repaired(tmp_path):
    old, new = ServerProcess(tmp_path / "old"), ServerProcess(tmp_path / "new")
    old.settings = release_environment(RELEASES["1.1.0"], tmp_path)
    async with running(old):
        sale = Sale(old.url, await old.key())
        await sale.sell()
        await sale.invoice("Ada")
    async with running(old):
        sale.url = old.url
        await sale.invoice("Bo")
    code, output = await old.run("backup", str(tmp_path / "backups"))
    assert code == 1 and "ledger and replay differ" in output, output

    (backup,) = (tmp_path / "backups").iterdir()
    code, output = await new.run("restore", "--from", str(backup))
    assert code == 0, output
    async with running(new):
        sale.url = new.url
        await sale.assert_repaired()
    code, output = await new.run("audit")
    assert code == 0, output


async def test_a_cluster_is_repaired_after_a_rolling_update_and_a_restore(
    tmp_path, kafka_broker, postgres_server, etcd_server
):
    """The new release stores a history, which a process of 1.1.0 ignores and overwrites after the backup."""

    async def copy_database(source, target):
        await execute(postgres_server, "postgres", f"DROP DATABASE IF EXISTS {target} WITH (FORCE)")
        await execute(
            postgres_server, "postgres", f"CREATE DATABASE {target} TEMPLATE {source} OWNER veltrix_owner"
        )

    async def run(*arguments):
        code, out, err = await cluster.run(*arguments)
        assert code == 0, out + err

    @asynccontextmanager
    async def services(**environment):
        processes = await cluster.start("processing", "ticker", "registration", **environment)
        sale.url = processes[-1].base_url
        yield
        await asyncio.gather(*(process.end() for process in processes))

    cluster = Cluster(tmp_path, kafka_broker, postgres_server, etcd_server, "lost_vat")
    await cluster.prepare()
    await run("cluster", "settings", "set", "processing.rules_version=14")
    _, out, _ = await cluster.run(
        "key",
        "create",
        "--organizer",
        "acme",
        "--scope",
        "admin",
        "--scope",
        "write",
        "--scope",
        "read",
        "--json",
    )
    sale = Sale("", json.loads(out)["key"])
    try:
        async with services():
            await sale.sell()
            await sale.invoice("Ada")
        await copy_database("lost_vat", "lost_vat_backup")
        async with services(**release_environment(RELEASES["1.1.0"], tmp_path)):
            await sale.invoice("Bo")
            await sale.call("PATCH", sale.event, {"title": "Renamed"})

        await copy_database("lost_vat_backup", "lost_vat")
        await cluster.prepare()
        await run("restore")
        await run("cluster", "settings", "set", "processing.rules_version=")
        async with services():
            await sale.assert_repaired()
        await assert_audit_passes(cluster, commands=10)
    finally:
        await cluster.close()
