"""Lets three hosts share this machine's cores, and measures what they use of them."""

import asyncio
import math
import os
import re
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

from tests.support.cluster.machines import NAMES
from veltrix.lab.cluster.processes import find, process_tree
from veltrix.ops.setup.cluster_files.generator import TEMPLATES

UNITS = "etc/systemd/system"
SMALL_JVM = '[Service]\nEnvironment="JAVA_OPTIONS=-Xmx384m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"\n'
"""With full JIT compilation, brokers on shared cores miss heartbeats."""
SMALL_GO = "[Service]\nEnvironment=GOMAXPROCS=1\n"
"""With more, Go's threads spin on the cores that the other hosts need."""


def drop_ins():
    """Return systemd's drop-ins by path.

    CPUWeight has no effect in these containers, so each unit that has one gets the equivalent Nice: the
    default weight is 100, and each step of Nice changes a process's weight by a quarter.
    """
    files = {
        f"{UNITS}/veltrix-kafka.service.d/small-jvm.conf": SMALL_JVM,
        f"{UNITS}/veltrix-etcd.service.d/small-go.conf": SMALL_GO,
    }
    for name in TEMPLATES.list_templates():
        source, _, _ = TEMPLATES.loader.get_source(TEMPLATES, name)
        if weight := re.search(r"^CPUWeight=(\d+)", source, re.MULTILINE):
            nice = round(math.log(100 / int(weight[1]), 1.25))
            files[f"{name.partition('.service')[0]}.service.d/nice.conf"] = f"[Service]\nNice={nice}\n"
    return files


async def used_cores(machines, duration_s):
    """Return how many cores the three hosts use from now on, by systemd unit."""
    before, began_s = _cpu_seconds(machines), time.monotonic()
    await asyncio.sleep(duration_s)
    used, elapsed_s = _cpu_seconds(machines) - before, time.monotonic() - began_s
    return {unit: seconds / elapsed_s for unit, seconds in used.most_common()}


def _cpu_seconds(machines):
    """A process that has ended counts for its parent, so the timers' jobs count for systemd."""
    seconds = Counter()
    for name in NAMES:
        for process in process_tree(find(machines.containers[name].pid)):
            with suppress(OSError):
                folder = Path(f"/proc/{process.pid}")
                unit = re.search(r"([^/]+)\.service$", (folder / "cgroup").read_text(), re.MULTILINE)
                ticks = sum(map(int, (folder / "stat").read_text().rpartition(")")[2].split()[11:15]))
                seconds[unit[1] if unit else "systemd"] += ticks / os.sysconf("SC_CLK_TCK")
    return seconds
