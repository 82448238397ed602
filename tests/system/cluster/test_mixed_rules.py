"""Tests that processes of release 0.8.0 and of this version make identical decisions in a mixed cluster.

The business rules are versioned. The cluster keeps version 11, the newest that 0.8.0 knows, until the last
old process has stopped. A 20% refund for a cancelled event reveals the version: 11 refunds the full price,
and the newest rules refund 20%.
"""

import asyncio
import uuid
from itertools import count

import httpx
import pytest

from tests.support.cluster.releases import RELEASES, release_environment
from tests.support.cluster.running import PARTITIONS, Cluster, assert_audit_passes, open_event
from tests.support.e2e.running import person
from veltrix.domain.limits import NEWEST_RULES

PRICE = 2500
PARTIAL_REFUND = {"percent": 20}
ORDERS_PER_EVENT = 3
SERVICE_KINDS = ("processing", "ticker", "registration")


async def post(client, process, path, body=None):
    """Repeat a request while its partition changes owners."""
    headers = {"idempotency-key": str(uuid.uuid4())}
    while True:
        response = await client.post(process.base_url + path, json=body, headers=headers)
        if response.status_code not in (202, 503) or "upgrade_in_progress" in response.text:
            return response.json()
        await asyncio.sleep(0.1)


async def create_paid_orders(client, process, key):
    """Return batches of paid orders of cancelled events, each with one order per partition."""
    by_partition = {}
    numbers = count()
    while len(by_partition) < PARTITIONS:
        event = await open_event(process.base_url, key, f"event-{next(numbers)}", payment={"at_door": True})
        orders = []
        for _ in range(ORDERS_PER_EVENT):
            result = await post(client, process, f"/v1/events/{event}/registrations", person(next(numbers)))
            orders.append(f"/v1/registrations/{result['registration']['id']}")
            await post(client, process, f"{orders[-1]}/payments", {"amount_minor": PRICE})
        await post(client, process, f"/v1/events/{event}/cancel")
        by_partition[result["decision"]["partition"]] = orders
    return zip(*by_partition.values(), strict=True)


async def refund_orders(client, process, orders):
    """Refund a percentage of each order, and return the rules versions with the amounts that are owed."""
    results = [await post(client, process, f"{order}/money-returns", PARTIAL_REFUND) for order in orders]
    return {
        (result["decision"]["rules_version"], -result["registration"]["payment"]["due_minor"])
        for result in results
    }


async def wait_for_partitions(cluster, expression, value):
    async with cluster.connect() as database:
        query = f"SELECT {expression} FROM ledger.partitions"
        while await database.fetchval(query) != value:  # noqa: ASYNC110 - other processes
            await asyncio.sleep(0.2)


@pytest.mark.slow  # released/test_behaviour.py compares the decisions of the last release
async def test_both_releases_decide_alike_until_the_new_rules_are_adopted(
    tmp_path, kafka_broker, postgres_server, etcd_server
):
    cluster = Cluster(tmp_path, kafka_broker, postgres_server, etcd_server, "mixed_rules")
    old_release_env = release_environment(RELEASES["0.8.0"], tmp_path)
    code, _, err = await cluster.run(
        "cluster", "prepare", VELTRIX_POSTGRES_USER=cluster.superuser, **old_release_env
    )
    assert code == 0, err
    try:
        *old_workers, old_api = await cluster.start(*SERVICE_KINDS, **old_release_env)
        await cluster.prepare()
        *_, new_api = await cluster.start(*SERVICE_KINDS)
        key = await cluster.key()
        await wait_for_partitions(cluster, "count(DISTINCT owner)", 2)
        await wait_for_partitions(cluster, "min(rules_version)", 11)
        headers = {"authorization": f"Bearer {key}"}
        async with httpx.AsyncClient(trust_env=False, timeout=30, headers=headers) as client:
            first_batch, second_batch, third_batch = await create_paid_orders(client, new_api, key)
            assert await refund_orders(client, old_api, first_batch) == {(11, PRICE)}

            # One remaining process of 0.8.0 is enough to keep the cluster on rules version 11.
            for process in old_workers:
                assert await process.end() == 0
            refusal = await post(client, new_api, f"{third_batch[0]}/money-returns", PARTIAL_REFUND)
            assert refusal["type"].endswith("upgrade_in_progress")
            assert await refund_orders(client, old_api, second_batch) == {(11, PRICE)}

            assert await old_api.end() == 0
            await wait_for_partitions(cluster, "min(rules_version)", NEWEST_RULES)
            assert await refund_orders(client, new_api, third_batch) == {(NEWEST_RULES, PRICE // 5)}
        await assert_audit_passes(cluster, commands=3 * ORDERS_PER_EVENT * PARTITIONS)
    finally:
        await cluster.close()
