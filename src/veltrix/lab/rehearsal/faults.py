"""The faults that a rehearsal (a fault-injection test) can inject into a cluster, with their recovery goals.

Registration processes append requests to a partitioned Kafka log ("intake"). Each partition is owned by one
processing process, its decider, which accepts or refuses the requests ("deciding"). A "hand-over" moves a
partition to another process. The engines are Kafka, etcd and PostgreSQL.
"""

from __future__ import annotations

import json
import subprocess
import time
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from veltrix.adapters.outbound.blocking import open_response
from veltrix.lab.cluster.local import READY_S, ClusterError, LocalCluster
from veltrix.lab.cluster.network import Direction
from veltrix.lab.cluster.probes import kafka_admin, latest_election, url_of
from veltrix.lab.rehearsal.measures import OffsetWatcher
from veltrix.lab.rehearsal.provider import Provider
from veltrix.lab.rehearsal.slowdowns import slow_disk, starved, throttled
from veltrix.ops.setup.cluster_files.topology import Kind, Node

COMMAND_TOPIC: Final = "veltrix.commands"
_LEADER_PROBES: Final = 5
"""On a busy machine, even a healthy leader can miss a probe."""
_LEADER_MOVE_TIMEOUT_S: Final = 30.0
_LOAD_FACTOR_WITH_BUYERS: Final = 0.05
_FSYNC_DELAY_MS: Final = 50
_PACKET_DELAY_MS: Final = 10
WAIT_LIMIT_S: Final = 5.0
"""The longest that a buyer should wait during a single fault, if early failover is on."""


class Measure(StrEnum):
    """The time that a recovery goal limits: the pause in deciding or in intake, or a partition hand-over.

    `RECOVERY` lasts from the end of the fault until no buyer waits longer than `WAIT_LIMIT_S` any more.
    """

    DECIDING = "deciding"
    INTAKE = "intake"
    HAND_OVER = "hand-over"
    RECOVERY = "recovery"


@dataclass(slots=True)
class FaultContext:
    """The state that a fault's `prepare`, `inject` and `heal` functions share."""

    cluster: LocalCluster
    partitions: Sequence[int]
    offsets: OffsetWatcher
    provider: Provider | None = None
    victims: list[Node] = field(default_factory=list)
    """The nodes that the fault affects."""
    displaced_deciders: list[Node] = field(default_factory=list)
    """Deciders that stay alive while others take over. The rehearsal checks that they write nothing more."""
    host: str = ""
    """The test host that network faults affect. `gather_leaders` chooses it."""
    slowdowns: ExitStack = field(default_factory=ExitStack)
    """The active CPU and disk slowdowns. Closing the stack ends them."""
    evidence: list[str] = field(default_factory=list)
    """What the fault itself has observed, for the report."""

    def busiest_decider(self) -> Node:
        """Return the process that decides most of the partitions under load."""
        partition_counts = Counter(filter(None, map(self.offsets.decider_of, self.partitions)))
        name = partition_counts.most_common(1)[0][0] if partition_counts else ""
        return next(
            (node for node in self.offsets.nodes if node.name == name),
            next(iter(self.offsets.nodes)),
        )

    def leader(self, kind: Kind) -> Node:
        """Return the leader of an engine. Raises `ClusterError` if there is none."""
        for _ in range(_LEADER_PROBES):
            if node := self.cluster.leader_of(kind):
                return node
        raise ClusterError(f"{kind.value} has no leader")

    def busiest_broker(self, besides: Node | None = None) -> Node:
        """Return the broker that leads most of the partitions under load."""
        leaders = partition_leaders(self.cluster, self.partitions)
        brokers = [node for node in self.cluster.plan.nodes_of(Kind.KAFKA) if node != besides]
        return max(brokers, key=lambda node: leaders.count(node.number))

    def kill(self, *nodes: Node) -> None:
        """Kill nodes at once."""
        self.victims += nodes
        self.cluster.kill(nodes)


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault to rehearse.

    `prepare` runs before the load starts, `inject` starts the fault, and `heal` ends it after `duration_s`.
    """

    name: str
    description: str
    measure: Measure
    goal_s: float | None
    """The limit for the time that `measure` names. It applies unless `WAIT_LIMIT_S` does."""
    duration_s: float
    inject: Callable[[FaultContext], None]
    heal: Callable[[FaultContext], None]
    prepare: Callable[[FaultContext], None] | None = None
    needs_test_hosts: bool = False
    """Whether the fault needs a cluster with test hosts (network namespaces)."""
    needs_ha: bool = False
    """Whether the fault needs the high-availability profile."""
    with_buyers: bool = False
    """Whether to add buyers who pay and cancel."""
    load_factor: float = 1.0
    """Lowers the load during a long fault, in which orders pile up for minutes."""
    recovers_only_when_healed: bool = False
    """Whether the cluster cannot fail over, and so recovers only when the fault ends."""
    is_total_outage: bool = False
    """Whether no process can serve a page, in which case no browsers are simulated."""
    is_single: bool = True
    """Whether one node or host fails in a healthy cluster."""
    follows_failover: bool = False
    """Whether the fault strikes soon after a failover, while early failover is suspended."""


def partition_leaders(cluster: LocalCluster, partitions: Sequence[int]) -> list[int]:
    """Return the numbers of the brokers that lead these partitions of the command topic."""
    from confluent_kafka import KafkaException

    admin = kafka_admin(cluster.launcher)
    try:
        topic = admin.list_topics(topic=COMMAND_TOPIC, timeout=5).topics[COMMAND_TOPIC]
    except (KafkaException, KeyError) as error:
        raise ClusterError(f"Kafka does not say who leads: {error}") from error
    return [topic.partitions[partition].leader for partition in partitions if partition in topic.partitions]


# Injecting and healing faults


def _do_nothing(context: FaultContext) -> None:
    del context


def _start_again(context: FaultContext) -> None:
    context.cluster.start(context.victims)


def _kill_decider(context: FaultContext) -> None:
    context.kill(context.busiest_decider())


def _stop_decider(context: FaultContext) -> None:
    node = context.busiest_decider()
    context.victims.append(node)
    context.cluster.stop([node])


def _pause_decider(context: FaultContext) -> None:
    node = context.busiest_decider()
    context.victims.append(node)
    context.displaced_deciders.append(node)
    context.cluster.pause([node])


def _resume(context: FaultContext) -> None:
    context.cluster.resume(context.victims)


def _throttle_decider(context: FaultContext) -> None:
    node = context.busiest_decider()
    context.victims.append(node)
    context.displaced_deciders.append(node)
    context.slowdowns.enter_context(throttled(context.cluster.processes(node)))


def _slow_primary_disk(context: FaultContext) -> None:
    node = context.leader(Kind.POSTGRES)
    context.victims.append(node)
    context.slowdowns.enter_context(slow_disk(context.cluster.processes(node), _FSYNC_DELAY_MS))


def _end_slowdowns(context: FaultContext) -> None:
    context.slowdowns.close()


def _starve(context: FaultContext) -> None:
    cluster = context.cluster
    brokers = cluster.plan.nodes_of(Kind.KAFKA)
    before = latest_election(cluster.launcher, brokers)

    def count_elections() -> None:
        count = latest_election(cluster.launcher, brokers).epoch - before.epoch
        context.evidence.append(f"Kafka began {count} elections during the fault")

    context.slowdowns.enter_context(starved(cluster))
    context.slowdowns.callback(count_elections)


def _end_starvation(context: FaultContext) -> None:
    """Also restart the nodes that have exited, as systemd does on a host."""
    context.slowdowns.close()
    cluster = context.cluster
    exited = [node for node in cluster.plan.nodes if cluster.registry.find(node.name) is None]
    context.evidence += [f"{node.name} exited, and was restarted" for node in exited]
    cluster.start_in_order(exited)


def _delay_host(context: FaultContext) -> None:
    context.cluster.delay(context.host, _PACKET_DELAY_MS)


def _kill_registration(context: FaultContext) -> None:
    context.kill(context.cluster.plan.nodes_of(Kind.REGISTRATION)[0])


def _kill_broker(context: FaultContext) -> None:
    context.kill(context.busiest_broker())


def _kill_ordinary_broker(context: FaultContext) -> None:
    context.kill(context.busiest_broker(besides=context.leader(Kind.KAFKA)))


def _kill_controller(context: FaultContext) -> None:
    context.kill(context.leader(Kind.KAFKA))


def _kill_postmaster(context: FaultContext) -> None:
    node = context.leader(Kind.POSTGRES)
    context.victims.append(node)
    context.cluster.kill_server(node)


def _kill_primary(context: FaultContext) -> None:
    context.kill(context.leader(Kind.POSTGRES))


def _replace_primary(context: FaultContext) -> None:
    """Kill the primary's node, and wait for its successor."""
    context.cluster.kill([context.leader(Kind.POSTGRES)])
    deadline_s = time.monotonic() + READY_S
    while context.cluster.leader_of(Kind.POSTGRES) is None:
        if time.monotonic() > deadline_s:
            raise ClusterError("no standby became the primary")
        time.sleep(1.0)


def _kill_etcd_leader(context: FaultContext) -> None:
    context.kill(context.leader(Kind.ETCD))


def _kill_etcd_leader_and_decider(context: FaultContext) -> None:
    context.kill(context.leader(Kind.ETCD), context.busiest_decider())


def _kill_etcd(context: FaultContext) -> None:
    context.kill(*context.cluster.plan.nodes_of(Kind.ETCD))


def _kill_processing(context: FaultContext) -> None:
    context.kill(*context.cluster.plan.nodes_of(Kind.PROCESSING))


def _set_provider(*, is_down: bool) -> Callable[[FaultContext], None]:
    def switch(context: FaultContext) -> None:
        assert context.provider is not None, "this fault needs a payment provider"
        context.provider.is_down = is_down

    return switch


def _kill_everything(context: FaultContext) -> None:
    context.kill(*context.cluster.plan.nodes)


def _start_everything(context: FaultContext) -> None:
    context.cluster.up()


def _cut(direction: Direction) -> Callable[[FaultContext], None]:
    def cut(context: FaultContext) -> None:
        context.victims = context.cluster.plan.nodes_matching(context.host)
        context.displaced_deciders = [node for node in context.victims if node.kind is Kind.PROCESSING]
        context.cluster.cut(context.host, direction)

    return cut


def _heal_network(context: FaultContext) -> None:
    context.cluster.heal([context.host])


def gather_leaders(context: FaultContext) -> None:
    """Move the leaders of all three engines to one test host: that of Kafka's active controller.

    Each broker also leads its share of the partitions, wherever the controller is.
    """
    cluster = context.cluster
    context.host = context.leader(Kind.KAFKA).host
    _move_leader_to_host(context, Kind.ETCD, _move_etcd)
    _move_leader_to_host(context, Kind.POSTGRES, _switch_over)
    engine_nodes = [
        node
        for node in cluster.plan.nodes_matching(context.host)
        if node.kind in (Kind.ETCD, Kind.POSTGRES, Kind.KAFKA)
    ]
    for node in engine_nodes:
        if context.leader(node.kind).name != node.name:
            raise ClusterError(f"the leader of {node.kind.value} could not be moved to {context.host}")


def _move_leader_to_host(
    context: FaultContext, kind: Kind, move_leader: Callable[[FaultContext, Node, Node], None]
) -> None:
    target = next(node for node in context.cluster.plan.nodes_of(kind) if node.host == context.host)
    deadline_s = time.monotonic() + _LEADER_MOVE_TIMEOUT_S
    while time.monotonic() < deadline_s:
        leader = context.cluster.leader_of(kind)
        if leader is not None and leader.name == target.name:
            return
        if leader is not None:
            move_leader(context, leader, target)
        time.sleep(1.0)


def _move_etcd(context: FaultContext, leader: Node, target: Node) -> None:
    etcdctl = [*context.cluster.launcher.etcdctl_prefix(leader), "etcdctl"]
    members = subprocess.run([*etcdctl, "member", "list"], capture_output=True, text=True, check=False).stdout
    for line in members.splitlines():
        member_id, _, name, *_ = line.split(", ")
        if name == target.name:
            subprocess.run([*etcdctl, "move-leader", member_id], capture_output=True, check=False)


def _switch_over(context: FaultContext, leader: Node, target: Node) -> None:
    """Ask Patroni for a switchover. It waits until the candidate has all data."""
    launcher = context.cluster.launcher
    headers = {"Content-Type": "application/json"}
    if launcher.credentials:
        login = f"patroni:{launcher.credentials.password('patroni_api')}"
        headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
    body = json.dumps({"leader": leader.name, "candidate": target.name}).encode()
    tls = launcher.tls_context()
    url = url_of(leader.endpoint("rest"), "/switchover", tls)
    try:
        with open_response("POST", url, timeout_s=20, headers=headers, body=body, tls=tls) as response:
            response.read()
    except OSError as error:
        raise ClusterError(f"{leader.name} did not switch over: {error}") from error


FAULTS: Final[tuple[Fault, ...]] = (
    Fault(
        "nothing",
        "None (the control)",
        Measure.DECIDING,
        goal_s=None,
        duration_s=10.0,
        inject=_do_nothing,
        heal=_do_nothing,
    ),
    Fault(
        "processing-kill",
        "The process that decides the events is killed",
        Measure.DECIDING,
        goal_s=3.0,
        duration_s=10.0,
        inject=_kill_decider,
        heal=_start_again,
    ),
    Fault(
        "processing-stop",
        "The process that decides the events is stopped, as in an update",
        Measure.DECIDING,
        goal_s=1.0,
        duration_s=10.0,
        inject=_stop_decider,
        heal=_start_again,
    ),
    Fault(
        "processing-pause",
        "The process that decides the events hangs for 10 s",
        Measure.DECIDING,
        goal_s=3.0,
        duration_s=10.0,
        inject=_pause_decider,
        heal=_resume,
    ),
    Fault(
        "processing-slow",
        "The process that decides the events gets a tenth of a core",
        Measure.HAND_OVER,
        goal_s=5.0,
        duration_s=12.0,
        inject=_throttle_decider,
        heal=_end_slowdowns,
    ),
    Fault(
        "registration-kill",
        "A web process is killed",
        Measure.INTAKE,
        goal_s=1.0,
        duration_s=10.0,
        inject=_kill_registration,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "kafka-leader-kill",
        "The busiest Kafka broker is killed, whether or not it is the controller",
        Measure.INTAKE,
        goal_s=4.0,
        duration_s=10.0,
        inject=_kill_broker,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "kafka-broker-kill",
        "An ordinary Kafka broker is killed",
        Measure.INTAKE,
        goal_s=4.0,
        duration_s=10.0,
        inject=_kill_ordinary_broker,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "kafka-controller-kill",
        "Kafka's active controller is killed",
        Measure.INTAKE,
        goal_s=5.0,
        duration_s=10.0,
        inject=_kill_controller,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "postgres-primary-kill",
        "The PostgreSQL primary is killed, but not its Patroni",
        Measure.DECIDING,
        goal_s=4.0,
        duration_s=10.0,
        inject=_kill_postmaster,
        heal=_start_again,
    ),
    Fault(
        "postgres-node-kill",
        "The PostgreSQL primary and its Patroni are killed",
        Measure.DECIDING,
        goal_s=22.0,
        duration_s=30.0,
        inject=_kill_primary,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "etcd-leader-kill",
        "The etcd leader is killed",
        Measure.DECIDING,
        goal_s=1.0,
        duration_s=10.0,
        inject=_kill_etcd_leader,
        heal=_start_again,
        needs_ha=True,
    ),
    Fault(
        "etcd-leader-and-processing-kill",
        "The etcd leader and the process that decides the events are killed",
        Measure.DECIDING,
        goal_s=4.5,
        duration_s=10.0,
        inject=_kill_etcd_leader_and_decider,
        heal=_start_again,
        needs_ha=True,
        is_single=False,
    ),
    Fault(
        "postgres-node-kill-again",
        "The next PostgreSQL primary and its Patroni are killed within ten minutes",
        Measure.DECIDING,
        goal_s=22.0,
        duration_s=30.0,
        inject=_kill_primary,
        heal=_start_again,
        prepare=_replace_primary,
        needs_ha=True,
        is_single=False,
        follows_failover=True,
    ),
    Fault(
        "etcd-down",
        "All of etcd is down for 30 s",
        Measure.DECIDING,
        goal_s=1.0,
        duration_s=30.0,
        inject=_kill_etcd,
        heal=_start_again,
        is_single=False,
    ),
    Fault(
        "disk-slow",
        f"The primary's disk needs {_FSYNC_DELAY_MS} ms more for each fsync",
        Measure.HAND_OVER,
        goal_s=0.0,
        duration_s=10.0,
        inject=_slow_primary_disk,
        heal=_end_slowdowns,
        needs_test_hosts=True,
        needs_ha=True,
        recovers_only_when_healed=True,
    ),
    Fault(
        "host-cut",
        "The leaders' host falls silent",
        Measure.DECIDING,
        goal_s=25.0,
        duration_s=35.0,
        inject=_cut(Direction.BOTH),
        heal=_heal_network,
        prepare=gather_leaders,
        needs_test_hosts=True,
        needs_ha=True,
    ),
    Fault(
        "host-deaf",
        "The leaders' host receives no packets",
        Measure.DECIDING,
        goal_s=25.0,
        duration_s=35.0,
        inject=_cut(Direction.TO),
        heal=_heal_network,
        prepare=gather_leaders,
        needs_test_hosts=True,
        needs_ha=True,
    ),
    Fault(
        "host-mute",
        "The leaders' host cannot send packets",
        Measure.DECIDING,
        goal_s=25.0,
        duration_s=35.0,
        inject=_cut(Direction.FROM),
        heal=_heal_network,
        prepare=gather_leaders,
        needs_test_hosts=True,
        needs_ha=True,
    ),
    Fault(
        "host-slow",
        f"The network of the leaders' host is {_PACKET_DELAY_MS} ms slower each way",
        Measure.HAND_OVER,
        goal_s=0.0,
        duration_s=10.0,
        inject=_delay_host,
        heal=_heal_network,
        prepare=gather_leaders,
        needs_test_hosts=True,
        needs_ha=True,
        recovers_only_when_healed=True,
    ),
    Fault(
        "processing-down",
        "Processing is down for 30 s",
        Measure.INTAKE,
        goal_s=1.0,
        duration_s=30.0,
        inject=_kill_processing,
        heal=_start_again,
        is_single=False,
    ),
    Fault(
        "processing-long-down",
        "Processing is down for 7 minutes, while people pay and cancel",
        Measure.INTAKE,
        goal_s=1.0,
        duration_s=420.0,
        inject=_kill_processing,
        heal=_start_again,
        with_buyers=True,
        load_factor=_LOAD_FACTOR_WITH_BUYERS,
        is_single=False,
    ),
    Fault(
        "provider-down",
        "The payment provider is down for 6 minutes, while people pay and cancel",
        Measure.DECIDING,
        goal_s=1.0,
        duration_s=360.0,
        inject=_set_provider(is_down=True),
        heal=_set_provider(is_down=False),
        with_buyers=True,
        load_factor=_LOAD_FACTOR_WITH_BUYERS,
        recovers_only_when_healed=True,
        is_single=False,
    ),
    Fault(
        "cpu-starvation",
        "All nodes are starved of CPU for two minutes, so that elections fail",
        Measure.RECOVERY,
        goal_s=60.0,
        duration_s=120.0,
        inject=_starve,
        heal=_end_starvation,
        load_factor=0.2,
        recovers_only_when_healed=True,
        is_single=False,
    ),
    Fault(
        "everything-kill",
        "Everything is killed at once, and started again",
        Measure.DECIDING,
        goal_s=None,
        duration_s=1.0,
        inject=_kill_everything,
        heal=_start_everything,
        is_total_outage=True,
        is_single=False,
    ),
)
FAULTS_BY_NAME: Final = {fault.name: fault for fault in FAULTS}
