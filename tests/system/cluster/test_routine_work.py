"""Measures the buyers' waits during routine work on three deployed hosts; run it with `make bench-hosts`.

The waits are printed, not asserted. The test fails if a buyer gets no ticket, or sees an error page.
As in a rehearsal, the load is halved up to twice if buyers wait too long in a control run.
"""

# ruff: noqa: T201 - the measurements are printed

import asyncio
import os
import time
import zipfile
from collections import defaultdict
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.cluster.deployment import EMPTY_HOST, deployable
from tests.support.cluster.guide import PUBLIC_URL, blocks, prepared_site
from tests.support.cluster.guide_sale import open_sale
from tests.support.cluster.machines import NAMES
from tests.support.cluster.paying_browsers import paying_browsers
from tests.support.cluster.shared_cores import used_cores
from tests.support.docs.server.debian import debian
from tests.support.paths import ROOT
from veltrix.lab.rehearsal.cpu_pressure import CpuPressure
from veltrix.lab.rehearsal.journeys import fit_rate

pytestmark = [pytest.mark.slow, pytest.mark.timeout(14_400)]

COMMANDS = {
    "control": "sleep 45",
    "update": blocks("Update Veltrix or its settings")[0],
    "reboot": blocks("Patch and reboot")[0],
    "passwords": blocks("Change the passwords")[0],
    "certificates": blocks("Renew the internal certificates")[0],
}
WORKS = os.environ.get("WORKS", "").split() or list(COMMANDS)
REPEAT = int(os.environ.get("REPEAT", "1"))
JOURNALS = ROOT / "var/bench-hosts"
MAX_BROWSERS_PER_S = 1
LIMIT_S = 5
SETTLING_S = 30
"""After a start, registration goes on reading the log for about 20 s."""
IDLE_S = 30
"""One round of the upkeep timer and of Prometheus's rules."""


def change_package(site):
    """The hosts install a package with another checksum from scratch, as they do a new release."""
    (package,) = site.machines.directory.glob("dist/*.whl")
    with zipfile.ZipFile(package, "a") as archive:
        archive.comment += b"newer "


async def measure_idle_hosts(machines):
    await asyncio.sleep(SETTLING_S)
    totals = []
    for _ in range(REPEAT):
        cores = await used_cores(machines, IDLE_S)
        totals.append(sum(cores.values()))
        units = ", ".join(f"{unit} {used:.3f}" for unit, used in cores.items())
        print(f"idle: {totals[-1]:.2f} cores ({units})", flush=True)
    return max(totals)


async def measure(sale, work, browsers_per_s):
    """Return the longest wait in seconds."""
    site, pressure, began_s, reports = sale.site, CpuPressure(), time.monotonic(), []
    if work == "update":
        change_package(site)
    async with paying_browsers(
        PUBLIC_URL, sale.shop, sale.api_key, site.provider, reports.append, browsers_per_s
    ):
        await site.shell(f"nice {COMMANDS[work]}")  # an operator's computer takes no CPU from the hosts
    (waits,), share = reports, pressure.share()
    percent = "unknown" if share is None else f"{share:.0%}"
    print(f"{work}: {time.monotonic() - began_s:.0f} s, CPU pressure {percent}, {waits}", flush=True)
    return waits.longest_first_s[0]


def print_table(waits_s_by_work, browsers_per_s, idle_cores):
    """Print rows for the table in docs/operators/recovery.md."""
    print("| work | early failover | browsers/s | API/s | runs | longest wait | limit | verdict |")
    print("|---" * 8 + "|")
    for work, waits_s in waits_s_by_work.items():
        longest_s = max(waits_s)
        verdict = "PASS" if longest_s <= LIMIT_S else "SLOW"
        print(
            f"| {work} | on | {browsers_per_s} | 0 | {len(waits_s)} | {longest_s} | {LIMIT_S} | {verdict} |"
        )
    print(f"Three idle hosts use {idle_cores:.2f} cores, with Prometheus and Alertmanager on each.")


async def measure_works(sale):
    idle_cores = await measure_idle_hosts(sale.site.machines)
    browsers_per_s = await fit_rate(MAX_BROWSERS_PER_S, partial(measure, sale, "control"), print)
    waits_s_by_work = defaultdict(list)
    try:
        for work in WORKS * REPEAT:
            longest_s = await measure(sale, work, browsers_per_s)
            waits_s_by_work[work].append(longest_s)
    finally:
        print_table(waits_s_by_work, browsers_per_s, idle_cores)


def keep_journals(machines, folder):
    for name in NAMES:
        (folder / f"{name}.log").write_text(machines.run(name, "journalctl --output short-precise").stdout)


async def test_everybody_gets_a_ticket_during_routine_work(engine_tools, monkeypatch):
    assert set(WORKS) <= set(COMMANDS)
    JOURNALS.mkdir(parents=True, exist_ok=True)
    with (
        TemporaryDirectory(prefix="veltrix-test-hosts-", dir="/var/tmp") as directory,
        debian(Path(directory, "debian"), "trixie", EMPTY_HOST) as image,
    ):
        async with (
            prepared_site(Path(directory), image) as site,
            deployable(site, engine_tools, monkeypatch) as mirror,
        ):
            mirror.publish_grafana(version=1)
            await site.follow("Deploy")
            sale = await open_sale(site)
            await sale.buy()
            try:
                await measure_works(sale)
            finally:
                keep_journals(site.machines, JOURNALS)
            await sale.assert_works()
