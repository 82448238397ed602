"""Loses the primary's host during an update to early failover, after it, and after going back to 1.1.0."""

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
from tests.support.cluster.releases import RELEASES, check_out
from tests.support.docs.server.debian import debian
from tests.support.docs.server.wheel import build_wheel
from veltrix.app.failover.keys import RELEASE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]

SETTING = "\nearly_failover = true\n"
UPDATE = "Update Veltrix or its settings"


@asynccontextmanager
async def site_with_release(tools, monkeypatch):
    """Yield a site with empty hosts. Its folder `released` has the package of 1.1.0, unpacked in `lib`."""
    with TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as path:
        directory = Path(path)
        checkout = check_out(RELEASES["1.1.0"], directory / "released", ".")
        shutil.unpack_archive(build_wheel(checkout, checkout), checkout / "lib", "zip")
        with debian(directory / "debian", "trixie", EMPTY_HOST) as image:
            async with (
                prepared_site(directory, image) as site,
                deployable(site, tools, monkeypatch) as mirror,
            ):
                mirror.publish_python_packages("3.13", checkout)
                yield site


async def deploy_release(site):
    await site.shell(
        f"PYTHONPATH=$PWD/released/lib veltrix cluster deploy {' '.join(NAMES)} --package released/*.whl"
    )
    assert (await site.shell("on_all veltrix --version")).count("1.1.0") == len(NAMES)


def set_early_failover(site, *, is_on):
    file = site.machines.directory / "cluster/deployment.toml"
    file.write_text(file.read_text().removesuffix(SETTING) + SETTING * is_on)


async def patroni_members(site):
    return json.loads(await site.shell("on_one veltrix-host patronictl list --format json"))


async def count_fenced_hosts(site):
    return sum("Tags" in member for member in await patroni_members(site))


async def lose_primary(sale):
    """Return the kind of the election. Afterwards, the host is back, and the ten minutes are reset."""
    site = sale.site
    (primary,) = (member["Host"] for member in await patroni_members(site) if member["Role"] == "Leader")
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


async def test_election_is_early_only_while_all_hosts_have_the_fence(engine_tools, monkeypatch):
    async with site_with_release(engine_tools, monkeypatch) as site:
        await deploy_release(site)
        await site.shell("on_one veltrix cluster settings set processing.rules_version=14")
        sale = await open_sale(site)

        set_early_failover(site, is_on=True)
        await update_only_the_standbys(site)
        assert await count_fenced_hosts(site) == 2
        assert await lose_primary(sale) == "ordinary"

        await site.follow(UPDATE)
        await wait_until_armed(sale)
        assert await lose_primary(sale) == "early"

        set_early_failover(site, is_on=False)
        await deploy_release(site)
        assert await count_fenced_hosts(site) == 0
        assert await lose_primary(sale) == "ordinary"
        assert await site.shell("on_all 'systemctl is-active veltrix-failover || :'") == "inactive\n" * 3
        await sale.assert_works()
