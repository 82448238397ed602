"""Makes a local cluster's nodes run like those of deployed hosts, and records what would harm such a host."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tests.support.failover.watchdog import Watchdog
from veltrix.lab.cluster.launch import Launcher
from veltrix.lab.cluster.local import LocalCluster, watcher_name
from veltrix.ops.setup.cluster_files.generator import Generator, merge_settings
from veltrix.ops.setup.cluster_files.hosts import PATRONI_OVERRIDES
from veltrix.ops.setup.cluster_files.topology import Kind, Node

WATCHDOG_PIPE = "watchdog"
_UPLOAD = "sleep 0.2"
"""Stands in for pgBackRest. A shutdown and a rewind wait for the archive."""


class _HostGenerator(Generator):
    def patroni_files(self, node: Node, bin_directory: Path, overrides):
        directory = self.state_directory(node)
        simulated = {
            "watchdog": {"driver": "testing", "device": str(directory / WATCHDOG_PIPE)},
            "postgresql": {"parameters": {"unix_socket_directories": "", "archive_command": _UPLOAD}},
        }
        of_host = merge_settings(PATRONI_OVERRIDES, simulated)
        return super().patroni_files(node, bin_directory, merge_settings(of_host, overrides))


class _HostLauncher(Launcher):
    @property
    def generator(self) -> Generator:
        local = super().generator
        return _HostGenerator(
            local.topology, local.credentials, local.config_directory, local.state_directory
        )


@dataclass(frozen=True)
class SimulatedHosts(LocalCluster):
    """Killing or pausing a PostgreSQL node does the same to its host's watchdog."""

    watchdogs: dict[str, Watchdog] = field(default_factory=dict)
    _harm: list[str] = field(default_factory=list)

    @property
    def launcher(self) -> Launcher:
        return _HostLauncher(self.plan, self.directory, self.tools, self.variables)

    def member(self, server: Node) -> Node:
        """Return the etcd member on a server's host."""
        return self.plan.nodes_of(Kind.ETCD)[server.number - 1]

    def install_watchdogs(self) -> None:
        for server in self.plan.nodes_of(Kind.POSTGRES):
            pipe = self.launcher.generator.state_directory(server) / WATCHDOG_PIPE
            self.watchdogs[server.name] = Watchdog(pipe, partial(self._reset, server))

    def remove_watchdogs(self) -> None:
        while self.watchdogs:
            self.watchdogs.popitem()[1].remove()

    def take_harm(self) -> tuple[str, ...]:
        """Return what has happened since the last call."""
        self._note_crashes(self.plan.nodes)
        harm = tuple(self._harm)
        self._harm.clear()
        return harm

    def start(self, nodes: Sequence[Node]) -> None:
        self._note_crashes(nodes)
        super().start(nodes)

    def kill(self, nodes: Sequence[Node]) -> None:
        self._kill_processes(nodes)
        for watchdog in self._watchdogs_of(nodes):
            watchdog.power_off()

    def stop(self, nodes: Sequence[Node]) -> None:
        super().stop(nodes)
        self._forget(nodes)

    def pause(self, nodes: Sequence[Node]) -> None:
        super().pause(nodes)
        for watchdog in self._watchdogs_of(nodes):
            watchdog.is_frozen = True

    def resume(self, nodes: Sequence[Node]) -> None:
        super().resume(nodes)
        for watchdog in self._watchdogs_of(nodes):
            watchdog.is_frozen = False
            watchdog.end_hang()

    def _reset(self, server: Node, has_hung: bool) -> None:
        if not has_hung:
            self._harm.append(f"the healthy host of {server.name} was reset")
        self._kill_processes([self.member(server), server])

    def _kill_processes(self, nodes: Sequence[Node]) -> None:
        super().kill(nodes)
        self._forget(nodes)

    def _note_crashes(self, nodes: Sequence[Node]) -> None:
        """On a host, systemd would start these processes again, as `Testbed.settle` does."""
        for name in _process_names(nodes):
            if self.registry.should_be_running(name) and not self.registry.find(name):
                self._harm.append(f"{name} ended: {self.registry.log_tail(name, lines=1)}")
                self.registry.forget(name)

    def _forget(self, nodes: Sequence[Node]) -> None:
        for name in _process_names(nodes):
            self.registry.forget(name)

    def _watchdogs_of(self, nodes: Sequence[Node]) -> list[Watchdog]:
        return [self.watchdogs[node.name] for node in nodes if node.name in self.watchdogs]


def _process_names(nodes: Sequence[Node]) -> list[str]:
    return [name for node in nodes for name in (node.name, watcher_name(node))]
