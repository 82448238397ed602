"""Loses the primary's host in a new cluster, during and after updates, and after going back."""

import asyncio
import json
import os
import shutil
import signal
import subprocess
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.deployment import EMPTY_HOST, deployable
from tests.support.cluster.guide import blocks, prepared_site
from tests.support.cluster.guide_sale import open_sale
from tests.support.cluster.machines import NAMES
from tests.support.cluster.releases import LAST_COMMIT, LAST_RELEASE, check_out
from tests.support.docs.server.debian import debian
from tests.support.docs.server.wheel import build_wheel
from veltrix.app.failover.keys import RELEASE
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]

SETTING = "\nearly_failover = true\n"
UPDATE = "Update Veltrix or its settings"


@asynccontextmanager
async def empty_hosts(tools, monkeypatch, release=None):
    """Yield a site. Its folder `released` has the package of the commit `release`, unpacked in `lib`."""
    with (
        TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as path,
        debian(Path(path, "debian"), "trixie", EMPTY_HOST) as image,
    ):
        async with prepared_site(Path(path), image) as site, deployable(site, tools, monkeypatch) as mirror:
            if release:
                checkout = check_out(release, Path(path, "released"), ".")
                shutil.unpack_archive(build_wheel(checkout, checkout), checkout / "lib", "zip")
                mirror.publish_python_packages("3.13", checkout)
            yield site


async def deploy_release(site):
    await site.shell(
        f"PYTHONPATH=$PWD/released/lib veltrix cluster deploy {' '.join(NAMES)} --package released/*.whl"
    )


async def pin_rules(site, version):
    """Without a pin, an update adopts the new rules, and the cluster cannot go back."""
    await site.shell(f"on_one veltrix cluster settings set processing.rules_version={version}")


async def count_hosts_with(site, version):
    return (await site.shell("on_all veltrix --version")).count(version)


def set_early_failover(site, *, is_on):
    file = site.machines.directory / "cluster/deployment.toml"
    file.write_text(file.read_text().removesuffix(SETTING) + SETTING * is_on)


async def patroni_members(site):
    return json.loads(await site.shell("on_one veltrix-host patronictl list --format json"))


async def primary_host(site):
    (primary,) = (member["Host"] for member in await patroni_members(site) if member["Role"] == "Leader")
    return primary


async def count_fenced_hosts(site):
    return sum("Tags" in member for member in await patroni_members(site))


async def doctor(site):
    return " ".join((await site.shell("on_one veltrix doctor")).split())


async def lose_primary(sale):
    """Return the kind of the election. Afterwards, the host is back, and the ten minutes are reset."""
    site = sale.site
    primary = await primary_host(site)
    async with sale.while_people_buy():
        await asyncio.to_thread(site.machines.power_off, primary)
    await asyncio.to_thread(site.machines.boot, primary)
    await site.shell(f"ssh {primary} veltrix-host step await_redundancy")
    await sale.assert_sells()
    return "early" if int(await site.shell(f"on_one veltrix-host etcdctl del {RELEASE}")) else "ordinary"


async def update_only_the_standbys(site):
    process = await asyncio.create_subprocess_shell(
        blocks(UPDATE)[0], stderr=subprocess.PIPE, start_new_session=True, **site.process_options
    )
    for _ in NAMES:
        await process.stderr.readuntil(b"Restart the next host")
    os.killpg(process.pid, signal.SIGKILL)
    await process.communicate()


async def wait_until_armed(sale):
    def is_armed(name):
        log = sale.site.machines.run(name, "journalctl --unit veltrix-failover").stdout
        return log.rfind("early_failover_armed") > log.rfind("early_failover_suspended")

    await sale.until(lambda: all(map(is_armed, NAMES)), "early failover is suspended")


async def assert_older_package_is_refused(site):
    """Mark the ledger as a later release would, after which this cluster cannot sell any more."""
    update = f"UPDATE ledger.partitions SET rules_version = {NEWEST_RULES + 1}"
    primary = await primary_host(site)
    await site.shell(f"echo '{update}' | ssh {primary} runuser -u postgres -- psql veltrix")
    output = " ".join((await site.shell(f"! {blocks(UPDATE)[0].strip()} 2>&1")).split())
    assert f"The ledger uses rules {NEWEST_RULES + 1}, but this package knows only" in output


async def test_new_cluster_replaces_its_primary_early_without_a_setting(engine_tools, monkeypatch):
    async with empty_hosts(engine_tools, monkeypatch) as site:
        await site.follow("Deploy")
        assert "Added early_failover = true" in site.outputs[-1]
        sale = await open_sale(site)
        await wait_until_armed(sale)
        assert "early failover would replace it" in await doctor(site)
        assert await lose_primary(sale) == "early"
        await sale.assert_works()
        await assert_older_package_is_refused(site)


async def test_early_failover_works_during_an_update_and_the_cluster_can_go_back(engine_tools, monkeypatch):
    async with empty_hosts(engine_tools, monkeypatch, LAST_COMMIT) as site:
        set_early_failover(site, is_on=True)
        await deploy_release(site)
        await pin_rules(site, BASE_RULES)
        sale = await open_sale(site)
        await site.shell("on_all systemctl start veltrix-backup")

        async with sale.while_people_buy():
            await update_only_the_standbys(site)
        assert await count_fenced_hosts(site) == len(NAMES)
        await wait_until_armed(sale)
        assert await lose_primary(sale) == "early"

        set_early_failover(site, is_on=False)
        await site.follow(UPDATE)
        assert "early failover is off" in await doctor(site)
        await deploy_release(site)
        assert await count_hosts_with(site, LAST_RELEASE) == len(NAMES)
        assert await count_fenced_hosts(site) == 0
        assert await lose_primary(sale) == "ordinary"
        assert await site.shell("on_all 'systemctl is-active veltrix-failover || :'") == "inactive\n" * 3
        await sale.assert_works()
