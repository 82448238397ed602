"""Runs the commands of docs/operators/cluster.md verbatim on three machines with Debian and systemd, while
people buy tickets.

`site.follow` runs the commands under the given headings of that guide. `on_one` and `on_all` run a shell
command on one or all of the machines.
"""

import asyncio
import json
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.guide import install_programs, prepared_site
from tests.support.cluster.guide_sale import open_sale, set_up
from tests.support.cluster.machines import NAMES
from tests.support.docs.server.debian import debian
from veltrix.lab.rehearsal.shop import PRICE_MINOR

MAX_DATA_LOSS_S = 60
LIST_LEADERS_SCRIPT = """on_one /opt/veltrix/bin/python <<END
from confluent_kafka import ElectionType
from confluent_kafka.admin import AdminClient
from veltrix.adapters.kafka.settings import client_config
from veltrix.app.engines import kafka_settings
from veltrix.config import load

admin = AdminClient(client_config(kafka_settings(load().config, "test")))
admin.elect_leaders(ElectionType.PREFERRED).result()
print(*{partition.leader for partition in admin.list_topics().topics["veltrix.commands"].partitions.values()})
END"""


async def assert_backup_is_encrypted(site):
    (stanza,) = json.loads(await site.shell("on_one runuser -u postgres -- pgbackrest info --output=json"))
    assert (stanza["cipher"], stanza["status"]["message"]) == ("aes-256-cbc", "ok")


async def replace_the_primarys_machine(site, sale):
    """Make the third machine PostgreSQL's primary, then destroy and replace it during the sale."""

    async def new_broker_leads():
        return "3" in (await site.shell(LIST_LEADERS_SCRIPT)).split()

    members = json.loads(await site.shell("on_one veltrix-host patronictl list --format json"))
    if members[2]["Role"] != "Leader":
        await site.shell("on_one veltrix-host patronictl switchover --candidate postgres-3 --force")
        await site.shell("on_one veltrix-host check")
    async with sale.while_people_buy():
        await asyncio.to_thread(site.machines.destroy, "c.internal")
        await sale.wait_for_orders()
        await asyncio.to_thread(site.machines.boot, "c.internal")
        await site.follow("Replace a machine")
        await sale.shop.poll_until(new_broker_leads, "the new broker leads no partition")
    await sale.until(
        lambda: {order.email for order in sale.orders} <= site.mailbox.recipients, "mails are missing"
    )
    assert sum(checkout.balance_minor for checkout in site.provider.checkouts.values()) == PRICE_MINOR * len(
        sale.orders
    )


async def renew_certificates(site, sale):
    """Renew certificates by a rolling restart, in which every quorum needs the replaced machine."""
    async with sale.while_people_buy(at_once=1):
        output = await site.follow("Generate the files", "Change settings or renew certificates")
    assert output.count("fit for production") == len(NAMES)


async def lose_data(site, engine):
    unit = f"veltrix-{engine}"
    await site.shell(f"on_all systemctl kill --signal STOP {unit}")
    await site.shell(
        f"on_all 'rm -r /var/lib/{unit}/data; systemctl kill --signal KILL {unit}; systemctl stop {unit}'"
    )


async def lose_everything(site, sale):
    """Destroy and recover all machines, and return how many seconds of paid orders were lost."""
    async with sale.while_people_buy(at_once=1):
        await asyncio.sleep(1.5 * MAX_DATA_LOSS_S)
    destroyed_at_s = time.monotonic()
    await asyncio.to_thread(site.machines.destroy, *NAMES)
    await asyncio.to_thread(site.machines.boot, *NAMES)
    await site.follow("Generate the files", "Recover from the loss of everything", "Start the services")
    lost_orders = [order for order in sale.orders if not await sale.is_complete(order)]
    sale.orders = [order for order in sale.orders if order not in lost_orders]
    return max((destroyed_at_s - order.paid_at_s for order in lost_orders), default=0)


@pytest.fixture
def directory():
    """A temporary directory on disk, because `tmp_path` may be in memory."""
    with TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as path:
        yield Path(path)


@pytest.mark.slow
@pytest.mark.timeout(5400)
async def test_cluster_from_the_guide_survives_each_loss(directory, engine_tools, record_property):
    """Losing a machine or an engine's data costs no order, and losing everything costs at most a minute."""
    with debian(directory / "debian") as image:
        install_programs(image, engine_tools)
        async with prepared_site(directory, image) as site:
            await set_up(site)
            await assert_backup_is_encrypted(site)
            sale = await open_sale(site)

            await replace_the_primarys_machine(site, sale)
            await renew_certificates(site, sale)
            await sale.assert_works()

            for engine, remedy in (
                ("etcd", ["Replace etcd"]),
                ("postgres", ["Restore PostgreSQL", "Start the services"]),
                ("kafka", ["Replace Kafka", "Start the services"]),
            ):
                await lose_data(site, engine)
                await site.follow(*remedy)
                await sale.assert_works()

            lost_s = await lose_everything(site, sale)
            record_property("lost", f"the last {lost_s:.0f} s; {len(sale.orders)} paid orders remain")
            assert lost_s <= MAX_DATA_LOSS_S
            await sale.assert_works()
