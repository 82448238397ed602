"""Starts, stops and inspects a cluster on this machine, and injects faults into it.

The engines are Kafka, etcd and PostgreSQL. A test host is a network namespace that stands in for a machine.
"""

from __future__ import annotations

import json
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from fcntl import LOCK_EX, LOCK_NB, flock
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

from veltrix.lab.cluster import probes
from veltrix.lab.cluster.launch import Launcher, run_setup_commands
from veltrix.lab.cluster.network import Direction, Network, NetworkError, free_subnet, unavailable_reason
from veltrix.lab.cluster.plan import Plan, Profile, free_ports, make_plan, with_ports
from veltrix.lab.cluster.postgres import forget_postmaster, postmaster_pid
from veltrix.lab.cluster.processes import Process, Registry, find, process_tree, stop_all
from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files import early_failover
from veltrix.ops.setup.cluster_files.generator import OPERATOR_SECRETS
from veltrix.ops.setup.cluster_files.topology import ENGINES, SERVICES, Kind, Node

PLAN_FILE: Final = "cluster.json"
VARIABLES_FILE: Final = "run/variables.json"
"""Stores the services' environment variables during a rehearsal (a fault test), for use at restarts."""
BALANCER: Final = "load-balancer"
READY_S: Final = 180.0
STOP_S: Final = 20.0
_POLL_S: Final = 0.2
_POLL_MAX_S: Final = 1.0

T = TypeVar("T")
ProgressCallback = Callable[[str, int, int], None]


class ClusterError(Exception):
    """A cluster operation failed. `remedy` tells the user what to do."""

    def __init__(self, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.remedy = remedy


@dataclass(frozen=True, slots=True)
class Status:
    """A node as `veltrix cluster status` shows it.

    `state` is "ready", "starting" (it runs and does not answer), "not ready" (`role` says why), "unreachable"
    (its host is cut off), "paused", "dead" (it ended by itself) or "down".
    """

    node: Node
    pid: int | None
    state: str
    role: str
    leads: bool
    """Whether the node is its engine's leader."""
    network: str
    """The network fault injected on the node's test host, or ""."""


def _relay_name(host: str) -> str:
    return f"delay-{host}"


def watcher_name(node: Node) -> str:
    """Return the name of a PostgreSQL node's process for early failover."""
    return f"{node.name}-watcher"


def _kill_and_wait(processes: Sequence[Process]) -> None:
    for process in processes:
        process.send(signal.SIGKILL)
    for process in processes:
        process.wait_for_exit(STOP_S)


def _ignore_progress(_: str, __: int, ___: int) -> None:
    """Discard a progress report."""


@dataclass(frozen=True, slots=True)
class LocalCluster:
    """A cluster that runs the nodes of `plan` and keeps its files in `directory`."""

    plan: Plan
    directory: Path
    tools: Tools
    variables: Mapping[str, str] = field(default_factory=dict)
    """Additional environment variables for Veltrix's services."""

    @classmethod
    def create(
        cls,
        directory: Path,
        tools: Tools,
        profile: Profile,
        hosts: int = 0,
        processing: int = 0,
        services: int = 0,
    ) -> tuple[LocalCluster, str]:
        """Create a cluster without starting it. `make_plan` describes the counts.

        Return the cluster, and the reason why the requested test hosts are unavailable ("" if they are
        available).
        """
        reason = unavailable_reason() if hosts else ""
        if hosts and not reason:
            plan = make_plan(profile, hosts, free_subnet(), processing=processing, services=services)
        else:
            plan = with_ports(make_plan(profile, 0, processing=processing, services=services), free_ports)
        cluster = cls(plan, directory, tools)
        cluster.launcher.check()
        directory.mkdir(parents=True, exist_ok=True)
        plan.write(directory / PLAN_FILE)
        return cluster, reason

    @classmethod
    def open(cls, directory: Path, tools: Tools, profile: str | None = None, hosts: int = 0) -> LocalCluster:
        """Open the cluster in this directory. Raises `ClusterError` if it does not match the request."""
        try:
            plan = Plan.read(directory / PLAN_FILE)
            plan.check_matches(profile, hosts)
            variables = directory / VARIABLES_FILE
            return cls(
                plan, directory, tools, json.loads(variables.read_bytes()) if variables.exists() else {}
            )
        except FileNotFoundError:
            raise ClusterError(
                f"there is no cluster in {directory}", "veltrix cluster up makes one"
            ) from None
        except ValueError as error:
            remedy = "choose that, another --directory, or veltrix cluster down --remove first"
            raise ClusterError(str(error), remedy) from error

    def with_early_failover(self, is_on: bool) -> LocalCluster:
        """Store the setting and return the changed cluster, if it has Patroni and is stopped."""
        if self.is_running or not self.plan.under_patroni:
            return self
        plan = replace(self.plan, has_early_failover=is_on)
        plan.write(self.directory / PLAN_FILE)
        return replace(self, plan=plan)

    @property
    def launcher(self) -> Launcher:
        return Launcher(self.plan, self.directory, self.tools, self.variables)

    @property
    def registry(self) -> Registry:
        return Registry(self.directory)

    @property
    def network(self) -> Network:
        return Network(self.plan)

    @property
    def is_running(self) -> bool:
        """Whether any node runs."""
        return any(self.registry.find(node.name) for node in self.plan.nodes)

    # Starting

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Hold a file lock that prevents concurrent commands from starting or stopping the cluster."""
        with (self.directory / "lock").open("w") as lock:
            try:
                flock(lock, LOCK_EX | LOCK_NB)
            except OSError:
                raise ClusterError(
                    f"another command is starting or stopping the cluster in {self.directory}",
                    "wait until it is done",
                ) from None
            yield

    def up(self, on_progress: ProgressCallback = _ignore_progress, *, engines_only: bool = False) -> None:
        """Start everything that does not run, and wait until it is ready."""
        self.launcher.check()
        with self.lock():
            self.create_test_hosts()
            self.launcher.write_configuration()
            engines = self.plan.nodes_of(*ENGINES)
            self.start_in_order(engines, on_progress)
            self.wait_ready(engines, on_progress)
            self._prepare(*self.launcher.access_commands())
            if engines_only:
                return
            on_progress("preparing topics, roles and schemas", 0, 1)
            self._prepare(self.launcher.prepare_command())
            # With TLS, start one service at a time: on shared cores, the brokers cannot serve all at once.
            batches = [[kind] for kind in SERVICES] if self.plan.is_secured else [list(SERVICES)]
            for kinds in batches:
                self.start(self.plan.nodes_of(*kinds))
                self.wait_ready(self.plan.nodes_of(*kinds), on_progress)

    def create_test_hosts(self) -> None:
        """Create the plan's test hosts and their network, unless they exist."""
        try:
            self.network.up()
        except NetworkError as error:
            raise ClusterError(
                f"the test hosts cannot be made: {error}", "veltrix cluster up --hosts 0"
            ) from error

    def _prepare(self, *commands: Sequence[str]) -> None:
        log = self.registry.log("prepare")
        for command in commands:
            with log.open("ab") as output:
                start = output.tell()
                result = subprocess.run(
                    command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
                )
            if result.returncode != 0:
                tail = self.registry.log_tail("prepare", since=start)
                raise ClusterError(f"preparing failed:\n{tail}", f"see {log}, and repeat veltrix cluster up")

    def start(self, nodes: Sequence[Node]) -> None:
        """Start the nodes that are not running, in parallel, without waiting until they are ready."""
        stopped = [node for node in nodes if self.registry.find(node.name) is None]
        if not stopped:
            return
        with ThreadPoolExecutor(len(stopped)) as pool:
            list(pool.map(self._start, stopped))

    def start_in_order(self, nodes: Sequence[Node], on_progress: ProgressCallback = _ignore_progress) -> None:
        """Start the nodes, but PostgreSQL only after their etcd members are ready.

        Patroni exits if etcd is not ready, and a local cluster has no supervisor that restarts it.
        """
        self.start([node for node in nodes if node.kind is not Kind.POSTGRES])
        self.wait_ready([node for node in nodes if node.kind is Kind.ETCD], on_progress)
        self.start([node for node in nodes if node.kind is Kind.POSTGRES])

    def _start(self, node: Node) -> None:
        launch = self.launcher.launch(node)
        if node.kind is Kind.POSTGRES and self.postmaster(node) is None:
            forget_postmaster(self.launcher.generator.postgres_node(node))
        try:
            run_setup_commands(launch, self.registry.log(node.name))
            command = self.network.command_on_host(node.host, launch.command)
            # A broker gets its higher priority only once it is ready, in `_prioritize_brokers`.
            niceness = 0 if node.kind is Kind.KAFKA else self.plan.niceness(node)
            self.registry.start(node.name, command, launch.directory, launch.environment, niceness=niceness)
            if node.kind is Kind.POSTGRES and self.plan.has_early_failover:
                self._start_watcher(node, launch.directory)
        except (OSError, subprocess.CalledProcessError) as error:
            message = f"{node.name} cannot be started: {error}\n{self.registry.log_tail(node.name)}"
            raise ClusterError(message, f"see {self.registry.log(node.name)}") from error

    def _start_watcher(self, node: Node, directory: Path) -> None:
        command = [sys.executable, "-m", "veltrix.app.failover", early_failover.CONFIGURATION]
        self._stop_helper(watcher_name(node))
        self.registry.start(watcher_name(node), self.network.command_on_host(node.host, command), directory)

    def wait_ready(
        self,
        nodes: Sequence[Node],
        on_progress: ProgressCallback = _ignore_progress,
        timeout_s: float = READY_S,
    ) -> None:
        """Wait until the nodes are ready. Raises `ClusterError` if one exits or times out."""
        deadline_s = time.monotonic() + timeout_s
        while True:
            probe_began_s = time.monotonic()
            ready, reasons = self._ready(nodes)
            pending = [node for node in nodes if node.name not in ready]
            pending_text = ", ".join(node.name for node in pending)
            if reason := next((reasons[node.name] for node in pending if node.name in reasons), ""):
                pending_text = f"{pending_text}: {reason}"
            on_progress(f"waiting for {pending_text}" if pending else "ready", len(ready), len(nodes))
            if not pending:
                self._prioritize_brokers(nodes)
                return
            exited = [node for node in pending if self.registry.find(node.name) is None]
            if exited or time.monotonic() > deadline_s:
                node = (exited or pending)[0]
                failure = "ended" if exited else f"is not ready after {timeout_s:.0f} s"
                if cause := reasons.get(node.name):
                    raise ClusterError(
                        f"{node.name} {failure}: {cause}", f"see {self.registry.log(node.name)}"
                    )
                log_tail = self.registry.log_tail(node.name)
                raise ClusterError(
                    f"{node.name} {failure}:\n{log_tail}", f"see {self.registry.log(node.name)}"
                )
            # Slow probes mean a busy machine, whose cores the starting nodes need.
            time.sleep(min(_POLL_S + time.monotonic() - probe_began_s, _POLL_MAX_S))

    def _prioritize_brokers(self, nodes: Sequence[Node]) -> None:
        """Raise the CPU priority of ready brokers. A starting broker would starve the other nodes."""
        for node in nodes:
            if node.kind is Kind.KAFKA and (process := self.registry.find(node.name)):
                process.set_niceness(self.plan.niceness(node))

    def _ready(self, nodes: Sequence[Node]) -> tuple[set[str], dict[str, str]]:
        """Return the names of the ready nodes, and the reasons that other nodes report for not being ready.

        Replicated PostgreSQL is ready only once it has a primary and a synchronous standby.
        """
        results = probes.probe(self.launcher, nodes)
        ready = {name for name, result in results.items() if result.ready}
        databases = self.plan.nodes_of(Kind.POSTGRES)
        if self.plan.under_patroni and {node.name for node in databases} <= ready:
            roles = [results[node.name].role for node in databases]
            if "primary" not in roles or "synchronous standby" not in roles:
                ready -= {node.name for node in databases}
        return ready, {name: result.reason for name, result in results.items() if result.reason}

    # Inspection

    def status(self, nodes: Sequence[Node] | None = None) -> list[Status]:
        """Return the current state of the nodes."""
        nodes = self.plan.nodes if nodes is None else nodes
        running = {node.name: self.registry.find(node.name) for node in nodes}
        results = probes.probe(self.launcher, [node for node in nodes if running[node.name]])
        networks = {host.name: self.network.state(host.name) for host in self.plan.hosts}
        statuses = []
        for node in nodes:
            process = running[node.name]
            result = results.get(node.name, probes.NO_RESPONSE)
            network = networks.get(node.host, "")
            state = self._state(node, process, result)
            if state == "starting" and network not in ("", "delayed"):
                state = "unreachable"
            role = result.role if process else ""
            statuses.append(
                Status(node, process.pid if process else None, state, role, result.is_leader, network)
            )
        return statuses

    def _state(self, node: Node, process: Process | None, result: probes.ProbeResult) -> str:
        if process is None:
            return "dead" if self.registry.should_be_running(node.name) else "down"
        if process.state == "paused":
            return "paused"
        if result.ready:
            return "ready"
        return "not ready" if result.role else "starting"

    def leader_of(self, kind: Kind) -> Node | None:
        """Return an engine's leader: etcd's leader, Kafka's controller, the primary."""

        def alive(node: Node) -> bool:
            process = self.registry.find(node.name)
            return process is not None and process.state == "running"

        return probes.leader_of(self.launcher, kind, alive)

    # Faults

    def processes(self, node: Node) -> list[Process]:
        """Return all processes of a node. For PostgreSQL: agent, server, watcher and their children."""
        process = self.registry.find(node.name)
        processes = [process] if process else []
        if node.kind is Kind.POSTGRES:
            roots = [
                *processes,
                *filter(None, [self.postmaster(node), self.registry.find(watcher_name(node))]),
            ]
            processes = list(dict.fromkeys(member for root in roots for member in process_tree(root)))
        return processes

    def postmaster(self, node: Node) -> Process | None:
        """Return the server process of a PostgreSQL node, if it runs. Its pid file may be outdated."""
        server = self.launcher.generator.postgres_node(node)
        pid = postmaster_pid(server)
        process = find(pid) if pid else None
        if process is None:
            return None
        with suppress(OSError):
            if Path(f"/proc/{process.pid}/cwd").resolve() != server.data.resolve():
                return None  # the pid has been reused
        return process

    def kill(self, nodes: Sequence[Node]) -> None:
        """Kill all processes of the nodes at once (SIGKILL), like a power cut."""
        _kill_and_wait([process for node in nodes for process in self.processes(node)])

    def kill_server(self, node: Node) -> None:
        """Kill only the server of a PostgreSQL node, leaving its Patroni agent to notice."""
        server = self.postmaster(node)
        if server is None:
            raise ClusterError(f"the server of {node.name} does not run")
        _kill_and_wait([server])

    def pause(self, nodes: Sequence[Node]) -> None:
        """Pause the nodes (SIGSTOP)."""
        for node in nodes:
            for process in self.processes(node):
                process.send(signal.SIGSTOP)

    def resume(self, nodes: Sequence[Node]) -> None:
        """Continue paused processes."""
        for node in nodes:
            for process in self.processes(node):
                process.send(signal.SIGCONT)

    def restart(self, nodes: Sequence[Node], on_progress: ProgressCallback = _ignore_progress) -> None:
        """Stop the nodes gracefully if they are running, and start them again."""
        with self.lock():
            self.stop(nodes)
            self.start(nodes)
            self.wait_ready(nodes, on_progress)

    def cut(self, host: str, direction: Direction = Direction.BOTH) -> None:
        """Cut a test host off the network."""
        self.heal([host])
        self._change_network(lambda: self.network.cut(host, direction))

    def delay(self, host: str, delay_ms: int) -> None:
        """Delay everything that a test host sends and receives."""
        self.heal([host])
        relay = self._change_network(lambda: self.network.delay(host, delay_ms))
        if relay:
            self.registry.start(_relay_name(host), relay, self.directory)

    def heal(self, hosts: Sequence[str] = ()) -> None:
        """End cuts and delays, on all test hosts unless some are named."""
        for host in hosts or [host.name for host in self.plan.hosts]:
            self._stop_helper(_relay_name(host))
            self._change_network(partial(self.network.heal, host))

    def _stop_helper(self, name: str) -> None:
        stop_all([*filter(None, [self.registry.find(name)])], signal.SIGTERM, 5.0)
        self.registry.forget(name)

    def _change_network(self, change: Callable[[], T]) -> T:
        if not self.plan.hosts:
            remedy = "make one with veltrix cluster up --hosts 3 (root on Linux)"
            raise ClusterError("this cluster has no test hosts: all of it is on the loopback", remedy)
        try:
            return change()
        except NetworkError as error:
            raise ClusterError(str(error)) from error

    # Stopping

    def stop(self, nodes: Sequence[Node]) -> None:
        """Stop the nodes gracefully: services first (registration before the others), and etcd last."""
        order = [*reversed(SERVICES), Kind.KAFKA, Kind.POSTGRES, Kind.ETCD]
        for kind in order:
            self._stop_together([node for node in nodes if node.kind is kind])

    def _stop_together(self, nodes: Sequence[Node]) -> None:
        if not nodes:
            return
        self.resume(nodes)  # a paused process cannot handle signals
        main_processes = {node.name: self.registry.find(node.name) for node in nodes}
        all_processes = [process for node in nodes for process in self.processes(node)]
        is_standalone_postgres = nodes[0].kind is Kind.POSTGRES and not self.plan.under_patroni
        # On SIGTERM, PostgreSQL would wait for all its clients to disconnect.
        stop_signal = signal.SIGINT if is_standalone_postgres else signal.SIGTERM
        stop_all([process for process in main_processes.values() if process], stop_signal, STOP_S)
        for node in nodes:
            self.registry.forget(node.name)
            if node.kind is Kind.POSTGRES and (server := self.postmaster(node)):
                stop_all([server], signal.SIGINT, STOP_S)  # the server has outlived its Patroni agent
        # Kill what is left, such as the initdb of a Patroni agent that was stopped during its first start.
        _kill_and_wait(all_processes)

    def end_rehearsal(self) -> None:
        """Stop a rehearsal's load balancers, and forget its variables."""
        for name in self.registry.find_all(f"{BALANCER}*"):
            self._stop_helper(name)
        (self.directory / VARIABLES_FILE).unlink(missing_ok=True)

    def down(self) -> None:
        """Stop everything and remove the test hosts. The data stays."""
        with self.lock():
            self.stop(self.plan.nodes)
            for host in self.plan.hosts:
                self._stop_helper(_relay_name(host.name))
            self.end_rehearsal()
            self.network.down()

    def remove(self) -> None:
        """Delete the files of a stopped cluster."""
        if self.is_running:
            raise ClusterError("the cluster runs", "veltrix cluster down")
        shutil.rmtree(self.launcher.fallback_directory(), ignore_errors=True)
        files = (PLAN_FILE, "veltrix.toml", "master.key", "lock", "secrets", *OPERATOR_SECRETS)
        for name in [*(node.name for node in self.plan.nodes), "logs", "run", "spool", "veltrix", *files]:
            path = self.directory / name
            if path.is_symlink() or path.is_file():
                path.unlink()
            else:
                shutil.rmtree(path, ignore_errors=True)
        with suppress(OSError):
            self.directory.rmdir()  # unless somebody put something else there
