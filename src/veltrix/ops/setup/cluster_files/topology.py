"""The processes of a cluster, and where they listen."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final


class Kind(StrEnum):
    """The kind of a process."""

    ETCD = "etcd"
    KAFKA = "kafka"
    POSTGRES = "postgres"
    PROCESSING = "processing"
    TICKER = "ticker"
    NOTIFICATION = "notification"
    REGISTRATION = "registration"

    @property
    def is_engine(self) -> bool:
        """Whether this is an external server (etcd, Kafka, PostgreSQL) rather than a Veltrix service."""
        return self in ENGINES


ENGINES: Final = (Kind.ETCD, Kind.KAFKA, Kind.POSTGRES)
# Start order: back ends first, so that each service finds the services it depends on.
SERVICES: Final = (Kind.PROCESSING, Kind.TICKER, Kind.NOTIFICATION, Kind.REGISTRATION)
# The named ports of each kind of node, with their numbers on a dedicated host.
PORT_NAMES: Final[Mapping[Kind, Mapping[str, int]]] = {
    Kind.ETCD: {"client": 2379, "peer": 2380},
    Kind.KAFKA: {"client": 9092, "controller": 9093},
    Kind.POSTGRES: {"client": 5432, "rest": 8008},
    Kind.PROCESSING: {"operations": 9101},
    Kind.TICKER: {"operations": 9102},
    Kind.NOTIFICATION: {"operations": 9103},
    Kind.REGISTRATION: {"http": 8080},
}


@dataclass(frozen=True, slots=True)
class Node:
    """One process of the cluster. Patroni and the PostgreSQL server that it runs count as one node."""

    name: str
    kind: Kind
    number: int
    host: str  # empty if all nodes run on one machine's loopback interface
    address: str
    ports: Mapping[str, int]

    def endpoint(self, port: str) -> str:
        """Return the address of the named port, as host:port."""
        return f"{self.address}:{self.ports[port]}"


@dataclass(frozen=True, slots=True)
class Topology:
    """All nodes of a cluster. `identity` keeps its engines from joining those of another cluster."""

    identity: str
    nodes: Sequence[Node]

    def nodes_of(self, *kinds: Kind) -> list[Node]:
        """Return the nodes of these kinds, in the order of the kinds."""
        return [node for kind in kinds for node in self.nodes if node.kind is kind]

    def endpoints(self, kind: Kind, port: str = "client") -> list[str]:
        """Return where the nodes of a kind listen."""
        return [node.endpoint(port) for node in self.nodes_of(kind)]
