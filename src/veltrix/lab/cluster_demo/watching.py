"""Keeps the demo's recording up to date with the nodes, their leaders, and what Prometheus reports."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any, Final

import httpx2
from confluent_kafka import KafkaException

from veltrix.lab.cluster.probes import TIMEOUT_S, kafka_admin
from veltrix.lab.cluster_demo.recording import Recording
from veltrix.lab.rehearsal.faults import COMMAND_TOPIC, FaultContext
from veltrix.observability.prometheus import MAIN_QUERIES
from veltrix.ops.setup.cluster_files.topology import Kind

INTERVAL_S: Final = 1.0


async def watch_nodes(context: FaultContext, recording: Recording) -> None:
    """Watch all nodes except the brokers, until cancelled."""
    nodes = [node for node in context.cluster.plan.nodes if node.kind is not Kind.KAFKA]
    while True:
        statuses = await asyncio.to_thread(context.cluster.status, nodes)
        decider = context.offsets.decider_of(context.partitions[0])
        for status in statuses:
            recording.states[status.node.name] = status.state
            if status.pid and (status.leads or status.node.name == decider):
                recording.see_leader(status.node.kind, status.node.name)
        await asyncio.sleep(INTERVAL_S)


async def watch_brokers(context: FaultContext, recording: Recording) -> None:
    """Watch Kafka until cancelled. The recorded leader is the broker that leads the event's partition."""
    cluster = context.cluster
    admin = kafka_admin(cluster.launcher)
    while True:
        brokers, leader = {}, None
        with suppress(KafkaException, KeyError):
            metadata = await asyncio.to_thread(admin.list_topics, COMMAND_TOPIC, timeout=TIMEOUT_S)
            brokers = metadata.brokers
            leader = metadata.topics[COMMAND_TOPIC].partitions[context.partitions[0]].leader
        for node in cluster.plan.nodes_of(Kind.KAFKA):
            if cluster.registry.find(node.name) is None:
                recording.states[node.name] = "dead"
                continue
            recording.states[node.name] = "ready" if node.number in brokers else "not ready"
            if node.number == leader:
                recording.see_leader(Kind.KAFKA, node.name)
        await asyncio.sleep(INTERVAL_S)


async def watch_prometheus(client: httpx2.AsyncClient, url: str, recording: Recording) -> None:
    """Watch the main figures and the alerts, until cancelled."""

    async def query(expression: str) -> Any:
        response = await client.get(f"{url}/api/v1/query", params={"query": expression})
        return response.raise_for_status().json()["data"]["result"]

    while True:
        try:
            recording.figures = {
                unit: float(series["value"][1])
                for unit, expression in MAIN_QUERIES.items()
                for series in await query(expression)
            }
            # An alert that fires for one process and is pending for another counts as firing.
            alert_states = {}
            for state in ("pending", "firing"):
                for series in await query(f'ALERTS{{alertstate="{state}"}}'):
                    alert_states[series["metric"]["alertname"]] = state
            recording.see_alerts(alert_states)
        except httpx2.HTTPError:
            recording.figures = {}
        await asyncio.sleep(2 * INTERVAL_S)
