"""Probes the nodes of a local cluster for their readiness and role."""

from __future__ import annotations

import json
import logging
import ssl
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from veltrix.adapters.outbound.blocking import open_response
from veltrix.lab.cluster.launch import Launcher
from veltrix.observability.diagnosis import CHECK_EXPLANATIONS
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER
from veltrix.ops.setup.cluster_files.topology import Kind, Node

if TYPE_CHECKING:
    from confluent_kafka.admin import AdminClient

TIMEOUT_S: Final = 1.0


class ProbeResult(NamedTuple):
    """A node's readiness and role. `reason` explains why a Veltrix service is not ready."""

    ready: bool
    role: str = ""
    is_leader: bool = False
    reason: str = ""


NO_RESPONSE: Final = ProbeResult(ready=False)


def probe(launcher: Launcher, nodes: Sequence[Node]) -> dict[str, ProbeResult]:
    """Probe the nodes in parallel. A node that times out gets `NO_RESPONSE`."""
    brokers = [node for node in nodes if node.kind is Kind.KAFKA]
    others = [node for node in nodes if node.kind is not Kind.KAFKA]
    if not nodes:
        return {}
    with ThreadPoolExecutor(len(others) + 1) as pool:
        kafka = pool.submit(_probe_kafka, launcher, brokers) if brokers else None
        results = dict(pool.map(lambda node: (node.name, _probe_node(launcher, node)), others))
        if kafka is not None:
            results |= kafka.result()
        return results


def _probe_node(launcher: Launcher, node: Node) -> ProbeResult:
    if node.kind is Kind.ETCD:
        return _probe_etcd(node, launcher.tls_context())
    if node.kind is Kind.POSTGRES:
        if launcher.plan.under_patroni:
            return _probe_patroni(node, launcher.tls_context())
        return _probe_postgres(launcher, node)
    port = "http" if node.kind is Kind.REGISTRATION else "operations"
    return _parse_readiness(_json(_get(node.endpoint(port), "/readyz", accepted=(200, 503))))


def _parse_readiness(body: Any) -> ProbeResult:
    """Convert a service's /readyz response into a `ProbeResult`."""
    if not isinstance(body, dict):
        return NO_RESPONSE
    failed_checks = [name for name, passed in body.get("checks", {}).items() if not passed]
    still_starting = CHECK_EXPLANATIONS["started"][0]  # normal, so it is not reported as a problem
    problems = [
        f"{problem['problem']}; {problem['remedy']}"
        for problem in body.get("problems", [])
        if problem["problem"] != still_starting
    ]
    role = f"not {', '.join(failed_checks)}" if failed_checks else ""
    return ProbeResult(body.get("status") == "ready", role, reason=". ".join(problems))


def url_of(endpoint: str, path: str, tls: ssl.SSLContext | None) -> str:
    return f"{'https' if tls else 'http'}://{endpoint}{path}"


def _get(
    endpoint: str, path: str, tls: ssl.SSLContext | None = None, accepted: Sequence[int] = (200,)
) -> bytes:
    """Return the body of a response with an accepted status, or else empty bytes."""
    url = url_of(endpoint, path, tls)
    with suppress(OSError), open_response("GET", url, TIMEOUT_S, tls=tls) as response:
        if response.status_code in accepted:
            return response.read()
    return b""


def _json(body: bytes) -> Any:
    try:
        return json.loads(body)
    except ValueError:
        return None


def _probe_etcd(node: Node, tls: ssl.SSLContext | None) -> ProbeResult:
    """Probe an etcd member, which is healthy while it can reach a majority.

    The member is ready only once the cluster has also agreed on its version, because Patroni exits if it
    connects earlier.
    """
    endpoint = node.endpoint("client")
    if not _get(endpoint, "/health", tls):
        return NO_RESPONSE
    metrics = _get(endpoint, "/metrics", tls)
    if not metrics:
        return NO_RESPONSE
    version = _get(endpoint, "/version", tls)
    if not version or b"not_decided" in version:
        return NO_RESPONSE
    is_leader = b"etcd_server_is_leader 1" in metrics.splitlines()
    return ProbeResult(True, "leader" if is_leader else "follower", is_leader)


def _probe_patroni(node: Node, tls: ssl.SSLContext | None) -> ProbeResult:
    body = _json(_get(node.endpoint("rest"), "/patroni", tls))
    if not isinstance(body, dict) or body.get("state") != "running":
        return NO_RESPONSE
    if body.get("role") in ("primary", "master"):
        return ProbeResult(ready=True, role="primary", is_leader=True)
    synchronous = bool(body.get("quorum_standby") or body.get("sync_standby"))
    is_streaming = body.get("replication_state") == "streaming"
    return ProbeResult(is_streaming, "synchronous standby" if synchronous else "standby")


def _probe_postgres(launcher: Launcher, node: Node) -> ProbeResult:
    isready = str(launcher.tools.postgres("pg_isready"))
    connection_args = ["-h", node.address, "-p", str(node.ports["client"]), "-U", SUPERUSER, "-d", "postgres"]
    command = [isready, "-q", "-t", "1", *connection_args]
    ready = subprocess.run(command, check=False, capture_output=True).returncode == 0
    return ProbeResult(ready, "primary" if ready else "", ready)


def _probe_kafka(launcher: Launcher, nodes: Sequence[Node]) -> dict[str, ProbeResult]:
    """Probe the Kafka brokers. A broker is ready if the cluster's metadata lists it."""
    leader_counts = _leaderships(launcher)
    controller = latest_election(launcher, nodes).winner
    results = {}
    for node in nodes:
        if node.number not in leader_counts:
            results[node.name] = NO_RESPONSE
            continue
        led_partitions = leader_counts[node.number]
        is_controller = node.number == controller
        roles = ["controller"] if is_controller else []
        if led_partitions:
            roles.append(f"leads {led_partitions}")
        results[node.name] = ProbeResult(True, ", ".join(roles), is_controller)
    return results


def kafka_admin(launcher: Launcher) -> AdminClient:
    """Return a Kafka client for the operator, which soon gives up on a dead broker and logs nothing."""
    from confluent_kafka.admin import AdminClient

    from veltrix.adapters.kafka.settings import client_config
    from veltrix.app.engines import kafka_settings

    silent_logger = logging.getLogger("veltrix.lab.cluster.probes")
    silent_logger.addHandler(logging.NullHandler())
    silent_logger.propagate = False
    settings: dict[str, Any] = {
        **client_config(kafka_settings(launcher.config(), "veltrix-probe")),
        "socket.timeout.ms": 1_000,
        "socket.connection.setup.timeout.ms": 1_000,
        "reconnect.backoff.max.ms": 200,
    }
    return AdminClient(settings, logger=silent_logger)


def _leaderships(launcher: Launcher) -> dict[int, int]:
    """Return how many partitions each living broker leads."""
    from confluent_kafka import KafkaException

    try:
        metadata = kafka_admin(launcher).list_topics(timeout=2 * TIMEOUT_S)
    except KafkaException:
        return {}
    counts = dict.fromkeys(metadata.brokers, 0)
    for topic in metadata.topics.values():
        for partition in topic.partitions.values():
            if partition.leader in counts:
                counts[partition.leader] += 1
    return counts


class Election(NamedTuple):
    """An election of Kafka's controller. `winner` is a node's number, or -1 if nobody has won."""

    epoch: int
    winner: int


def latest_election(launcher: Launcher, nodes: Sequence[Node]) -> Election:
    """Return the latest election in the files of these Kafka nodes."""
    latest = Election(-1, -1)
    for node in nodes:
        path = launcher.directory / node.name / "data" / "__cluster_metadata-0" / "quorum-state"
        with suppress(OSError, ValueError, KeyError):
            state = json.loads(path.read_text(encoding="utf-8"))
            latest = max(latest, Election(int(state["leaderEpoch"]), int(state["leaderId"])))
    return latest


def leader_of(launcher: Launcher, kind: Kind, alive: Callable[[Node], bool]) -> Node | None:
    """Return the living leader of an engine."""
    nodes = [node for node in launcher.plan.nodes_of(kind) if alive(node)]
    results = probe(launcher, nodes)
    return next((node for node in nodes if results[node.name].is_leader), None)
