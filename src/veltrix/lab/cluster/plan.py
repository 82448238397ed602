"""The plan of a local cluster: its processes, test hosts and ports."""

from __future__ import annotations

import json
import secrets
import socket
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

from veltrix.ops.setup.cluster_files.topology import ENGINES, PORT_NAMES, SERVICES, Kind, Node, Topology

FORMAT: Final = 1
LOOPBACK: Final = "127.0.0.1"
# Below the ephemeral port range, so that a node's ports are still free when it restarts.
PORTS: Final = range(20_000, 32_000)
_PORTS_PER_BLOCK: Final = 100


class Profile(StrEnum):
    """The size of a cluster."""

    SMALL = "small"
    HA = "ha"


@dataclass(frozen=True, slots=True)
class Host:
    """A test host: a network namespace with its own address."""

    name: str
    address: str


@dataclass(frozen=True, slots=True)
class Plan(Topology):
    """The layout of a cluster. It is saved to a file, so that a restart uses the same layout."""

    profile: Profile
    hosts: Sequence[Host]
    is_secured: bool = False
    """Whether the engines require TLS and logins, as in production."""
    has_early_failover: bool = False

    @property
    def under_patroni(self) -> bool:
        """Whether PostgreSQL's nodes elect a primary."""
        return self.profile is Profile.HA

    @property
    def gateway(self) -> str:
        """Return this machine's address in the network of test hosts."""
        return f"{self.hosts[0].address.rpartition('.')[0]}.254" if self.hosts else LOOPBACK

    def niceness(self, node: Node) -> int:
        """Return a node's CPU niceness.

        The notification service gets low priority, because no request waits for it. Replicated engines
        get high priority, because missed heartbeats stop the whole cluster.
        """
        if node.kind is Kind.NOTIFICATION:
            return 10
        return -7 if self.profile is Profile.HA and node.kind in ENGINES else 0

    def spare_ports(self, count: int) -> list[int]:
        """Return free loopback ports that no node will need when it starts."""
        planned = {port for node in self.nodes for port in node.ports.values()}
        return [port for port in free_ports(count + len(planned)) if port not in planned][:count]

    def nodes_matching(self, name: str) -> list[Node]:
        """Return the nodes selected by a node's name, a kind, a host's name or "all". Raises `KeyError`."""
        nodes = [node for node in self.nodes if name in (node.name, node.kind.value, node.host, "all")]
        if not name or not nodes:  # an empty name would select every node that has no test host
            raise KeyError(name)
        return nodes

    def check_matches(self, profile: str | None, hosts: int) -> None:
        """Raise `ValueError` if the profile or number of hosts differs. None and 0 match anything."""
        if profile not in (None, self.profile.value) or hosts not in (0, len(self.hosts)):
            raise ValueError(f"the cluster is {self.profile} with {len(self.hosts)} test hosts")

    def write(self, path: Path) -> None:
        """Store the plan."""
        document = {"format": FORMAT} | asdict(self)
        temporary = path.with_suffix(".new")
        temporary.write_text(json.dumps(document, indent=2) + "\n", encoding="utf-8")
        temporary.replace(path)

    @classmethod
    def read(cls, path: Path) -> Plan:
        """Read a stored plan. Raises `OSError`, or `ValueError` for another version."""
        document: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
        if document.get("format") != FORMAT:
            raise ValueError(f"{path} is of another version of Veltrix")
        return cls(
            document["identity"],
            [Node(**(node | {"kind": Kind(node["kind"])})) for node in document["nodes"]],
            Profile(document["profile"]),
            [Host(**host) for host in document["hosts"]],
            document.get("is_secured", False),
            document.get("has_early_failover", False),
        )


def make_plan(
    profile: Profile,
    hosts: int,
    subnet: str = "",
    identity: str = "",
    processing: int = 0,
    services: int = 0,
) -> Plan:
    """Plan a new cluster on `hosts` test hosts.

    If `hosts` is 0, assign ports with `with_ports` afterwards.

    `services` is the number of processes per Veltrix service, and `processing` overrides it for the
    processing service; 0 selects the default. `subnet` is the prefix of the hosts' addresses, such as
    "10.77.3".
    """
    test_hosts = [Host(f"host-{number}", f"{subnet}.{number}") for number in range(1, hosts + 1)]
    nodes_per_engine = 3 if profile is Profile.HA else 1
    default_services = max(2, hosts) if profile is Profile.HA else 1
    nodes: list[Node] = []
    for kind in (*ENGINES, *SERVICES):
        count = nodes_per_engine if kind.is_engine else services or default_services
        if kind is Kind.PROCESSING:
            count = processing or count
        for number in range(1, count + 1):
            host, index_on_host = Host("", LOOPBACK), 0
            if test_hosts:  # the hosts get the nodes in turn
                index_on_host, host_index = divmod(number - 1, len(test_hosts))
                host = test_hosts[host_index]
            # Nodes of one kind that share a host use ports that are 100 apart.
            ports = {name: port + 100 * index_on_host for name, port in PORT_NAMES[kind].items()}
            if profile is Profile.SMALL:
                ports.pop("rest", None)  # one server needs no Patroni
            nodes.append(Node(f"{kind}-{number}", kind, number, host.name, host.address, ports))
    return Plan(
        identity or secrets.token_hex(3), nodes, profile, test_hosts, is_secured=profile is Profile.HA
    )


def with_ports(plan: Plan, find_free_ports: Callable[[int], Sequence[int]]) -> Plan:
    """Return a copy of the plan in which all ports are unique, as needed on a shared loopback address."""
    ports = iter(find_free_ports(sum(len(node.ports) for node in plan.nodes)))
    nodes = [replace(node, ports={name: next(ports) for name in node.ports}) for node in plan.nodes]
    return replace(plan, nodes=nodes)


def free_ports(count: int) -> list[int]:
    """Return consecutive loopback ports from a block that is entirely free.

    In a partly used block, a free port may belong to a node of another cluster that is restarting.
    """
    starts = PORTS[::_PORTS_PER_BLOCK]
    for start in secrets.SystemRandom().sample(starts, len(starts)):
        block = range(start, start + max(count, _PORTS_PER_BLOCK))
        if all(map(_is_free, block)):
            return list(block[:count])
    raise OSError(f"this machine has no block of free ports between {PORTS.start} and {PORTS.stop}")


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
        return True
