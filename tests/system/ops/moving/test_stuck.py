"""Tests that `veltrix doctor` finds a log record that blocks its partition, and that an operator can skip it.

A trigger ends the database session whenever the first record is decided, unless the record is quarantined
(set aside). In the doctor's JSON, `looks` are the checks and `said` is a check's message.
"""

from __future__ import annotations

import asyncio
import json

from confluent_kafka import Producer

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.moving.prepared import Cluster

CREATE_CRASH_FUNCTION = """
CREATE FUNCTION crash() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_terminate_backend(pg_backend_pid());
    RETURN NEW;
END $$
"""
CREATE_CRASH_TRIGGER = """
CREATE TRIGGER crash BEFORE INSERT ON ledger.decisions FOR EACH ROW
    WHEN (NEW.partition = 0 AND NEW."offset" = 0 AND NEW.outcome <> 'quarantined') EXECUTE FUNCTION crash()
"""


async def test_a_record_that_crashes_the_database_is_found_and_skipped(cluster: Cluster):
    """The crash looks like an outage, so the record is not quarantined automatically."""
    for statement in (CREATE_CRASH_FUNCTION, CREATE_CRASH_TRIGGER):
        await cluster.sql(statement)
    producer = Producer({"bootstrap.servers": cluster.config.kafka.bootstrap_servers[0]})
    for partition in (0, 0, 1):
        producer.produce(f"{cluster.config.kafka.topic_prefix}.commands", b"foreign", partition=partition)
    assert producer.flush(30) == 0
    await cluster.run("processing")

    code, out, _ = await cluster.veltrix("doctor", "--no-canary", "--json")
    checks = {check["name"]: check for check in json.loads(out)["looks"]}
    assert code == 1
    assert "2 records wait from offset 0 on" in checks["decisions of partition 0"]["said"]
    assert "veltrix record skip 0 0" in checks["decisions of partition 0"]["remedy"]
    assert "decisions of partition 1" not in checks

    code, out, err = await cluster.veltrix("record", "skip", "0", "0", "--reason", "crashes the database")
    assert code == 0, err
    offsets_query = "SELECT next_offset FROM ledger.partitions ORDER BY partition"
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while await cluster.sql(offsets_query) != [(2,), (1,)]:  # noqa: ASYNC110 - another process decides them
            await asyncio.sleep(0.2)
    code, out, _ = await cluster.veltrix("record", "list", "--json")
    reason = "skipped by an operator: crashes the database"
    assert json.loads(out) == [{"partition": 0, "offset": 0, "reason": reason}]
    assert (await cluster.veltrix("audit"))[0] == 0
