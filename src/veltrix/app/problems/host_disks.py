"""Checks the disks of a cluster's engines.

A process sees only its own host's disks, so each registration process reports their free space in etcd.
"""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.names import KeyNames
from veltrix.app.disk_check import free_space, low_disk
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis

ENGINE_DIRECTORIES: Final = {name: Path(f"/var/lib/veltrix-{name}") for name in ("etcd", "kafka", "postgres")}
"""Where generated hosts keep the engines' data."""


async def check_disks(etcd: EtcdClient) -> AsyncIterator[Diagnosis]:
    """Report this host's fullest disk in etcd, and yield a problem for each host with little space."""
    disks = KeyNames(etcd.prefix).disks
    if free_bytes := free_space(ENGINE_DIRECTORIES):
        report = b"%d" % min(free_bytes.values())
        await etcd.run(etcd.put_expiring, disks + socket.gethostname(), report, limits.DISK_REPORT_TTL_S)
    for entry in (await etcd.run(etcd.list, disks)).entries:
        if int(entry.value) < limits.DISK_FREE_LOW_BYTES:
            yield low_disk(entry.key.removeprefix(disks), int(entry.value))
