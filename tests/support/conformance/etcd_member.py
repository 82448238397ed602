"""A script that acquires resources through etcd and prints each ownership change as a JSON line.

Tests pause or kill it. Usage: python etcd_member.py PREFIX GROUP ENDPOINTS RESOURCE…
"""

from __future__ import annotations

import asyncio
import json
import sys

from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator, EtcdSettings


def report(change: str, resource: str, term: object = "") -> None:
    sys.stdout.write(json.dumps([change, resource, str(term)]) + "\n")
    sys.stdout.flush()


async def keep_acquiring(coordinator: EtcdCoordinator, resource: str) -> None:
    """Acquire a resource, and acquire it again whenever it is lost."""
    while True:
        grant = await coordinator.acquire(resource)
        report("owns", resource, grant.term)
        await grant.lost.wait()
        report("lost", resource, grant.term)
        await coordinator.release(grant)


async def main(prefix: str, group: str, endpoints: str, resources: list[str]) -> None:
    client = await EtcdClient.open(EtcdSettings(tuple(endpoints.split(",")), prefix=prefix))
    coordinator = await EtcdCoordinator.open(client, group=group)
    report("joined", coordinator.member)
    await asyncio.gather(*(keep_acquiring(coordinator, resource) for resource in resources))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], sys.argv[3], sys.argv[4:]))
