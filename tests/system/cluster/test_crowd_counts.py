"""Counts what a crowd of browsers costs PostgreSQL and Kafka, from the event's page to the ticket's mail.

Heartbeats go on while the crowd is served. Their allowance grows with the time, so a slow machine passes too.
"""

import time

from tests.support.cluster.request_counts import KafkaProxy, PostgresProxy
from veltrix.lab.browsers.command import execute
from veltrix.lab.rehearsal.rush import Rush

BUYERS = 400
STATEMENTS_PER_BUYER = 3
KAFKA_REQUESTS_PER_BUYER = 1
IDLE_STATEMENTS_PER_S = 30
IDLE_KAFKA_REQUESTS_PER_S = 50


async def test_buyers_in_a_crowd_share_statements_and_kafka_requests(cluster, kafka_broker, postgres_server):
    key, spool = await cluster.key(), cluster.directory / "spool"
    async with (
        KafkaProxy(kafka_broker).running() as kafka,
        PostgresProxy(f"{postgres_server.host}:{postgres_server.port}").running() as postgres,
    ):
        registration, *_ = await cluster.start(
            "registration",
            "processing",
            "notification",
            "ticker",
            VELTRIX_KAFKA_BOOTSTRAP_SERVERS=kafka.address,
            VELTRIX_POSTGRES_HOSTS=postgres.address,
        )
        await execute(Rush(10).options(registration.base_url, key, spool))  # opens the connections
        kafka.counts.clear()
        postgres.counts.clear()
        began_s = time.monotonic()
        report = await execute(Rush(BUYERS).options(registration.base_url, key, spool))
        duration_s = time.monotonic() - began_s
        await cluster.close()  # the processes would reconnect while the proxies close

    assert not report.failures
    assert kafka.counts["produce"], "the clients have bypassed the proxy"
    assert postgres.counts["statements"], "the clients have bypassed the proxy"
    statements = postgres.counts["statements"] - IDLE_STATEMENTS_PER_S * duration_s
    requests = kafka.counts.total() - IDLE_KAFKA_REQUESTS_PER_S * duration_s
    assert statements / BUYERS < STATEMENTS_PER_BUYER
    assert requests / BUYERS < KAFKA_REQUESTS_PER_BUYER, kafka.counts
    assert kafka.counts["produce"] < BUYERS, "appends, replies or facts are no longer sent in batches"
