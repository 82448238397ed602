"""Kafka's settings. Each node is both broker and controller (KRaft), so one of three nodes may fail."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.ops.setup.cluster_files.credentials import OPERATOR, Tls
from veltrix.ops.setup.cluster_files.topology import Kind

TOPIC_ACCESS: Final[Mapping[str, Mapping[str, Sequence[str]]]] = {
    Kind.REGISTRATION: {"commands": ("READ", "WRITE"), "facts": ("READ",), "replies": ("READ", "WRITE")},
    Kind.PROCESSING: {"commands": ("READ", "WRITE"), "facts": ("READ", "WRITE"), "replies": ("WRITE",)},
    Kind.TICKER: {"commands": ("READ", "WRITE")},
    Kind.NOTIFICATION: {"facts": ("READ",)},
}
"""What each service may do with each topic. Registration sends itself a test reply when it starts."""


@dataclass(frozen=True, slots=True)
class KafkaNode:
    """A node: where it listens and where its data is."""

    id: int
    host: str
    port: int
    controller_port: int
    directory: Path

    @property
    def address(self) -> str:
        """Return where clients connect."""
        return f"{self.host}:{self.port}"


def properties(node: KafkaNode, nodes: Sequence[KafkaNode]) -> dict[str, str]:
    """Return the configuration of a node."""
    replicas = str(min(3, len(nodes)))
    return {
        "process.roles": "broker,controller",
        "node.id": str(node.id),
        "controller.quorum.voters": ",".join(f"{n.id}@{n.host}:{n.controller_port}" for n in nodes),
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "CLIENT",
        "listeners": f"CLIENT://{node.address},CONTROLLER://{node.host}:{node.controller_port}",
        "advertised.listeners": f"CLIENT://{node.address}",
        "log.dirs": str(node.directory / "data"),
        # Acknowledged records are on a majority of nodes, and an out-of-sync replica never becomes leader.
        "default.replication.factor": replicas,
        "offsets.topic.replication.factor": replicas,
        "transaction.state.log.replication.factor": replicas,
        "transaction.state.log.min.isr": str(min(2, len(nodes))),
        "min.insync.replicas": str(min(2, len(nodes))),
        "unclean.leader.election.enable": "false",
        "auto.create.topics.enable": "false",  # such topics would have the wrong partitions and replicas
        # Detect a dead node quickly (Kafka's default: 9 s). Losing the active controller takes longer,
        # because an election comes first and then all sessions restart.
        "broker.session.timeout.ms": "1500",
        "broker.heartbeat.interval.ms": "250",
        "controller.quorum.election.timeout.ms": "400",
        "controller.quorum.election.backoff.max.ms": "300",
        "controller.quorum.fetch.timeout.ms": "800",
        "controller.quorum.request.timeout.ms": "1000",
        "replica.lag.time.max.ms": "5000",  # then appends stop waiting for a lagging follower
        "replica.fetch.backoff.ms": "100",  # appends wait for a follower that asked a new leader too early
        "controlled.shutdown.enable": "true",
        # All clients reconnect at once to a node that comes back. With a full backlog they wait 1 s, 2 s …
        "socket.listen.backlog.size": "1024",
        # A node shares its machine, and nobody stores offsets or transactions in Kafka.
        "offsets.topic.num.partitions": replicas,  # spreads the connections to group coordinators
        "transaction.state.log.num.partitions": "1",
        "metadata.max.idle.interval.ms": "10000",  # all nodes write and apply each empty record
        "num.network.threads": "2",
        "num.io.threads": "4",
        "log.cleaner.dedupe.buffer.size": "4194304",
        "group.initial.rebalance.delay.ms": "0",
    }


def security(node: KafkaNode, tls: Tls, listen: str) -> dict[str, str]:
    """Return the settings that require mutual TLS and ACLs. A certificate's common name is its user."""
    return {
        "listeners": f"CLIENT://{listen}:{node.port},CONTROLLER://{listen}:{node.controller_port}",
        "advertised.listeners": f"CLIENT://{node.address},CONTROLLER://{node.host}:{node.controller_port}",
        "listener.security.protocol.map": "CLIENT:SSL,CONTROLLER:SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": tls.identity,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": tls.authority,
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=([^,]+).*$/$1/,DEFAULT",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": f"User:{Kind.KAFKA};User:{OPERATOR}",
    }


def cluster_id(identity: str) -> str:
    """Return the cluster's id, padded to the 22 characters of a Kafka UUID."""
    return f"Veltrix-{identity}".ljust(22, "A")
