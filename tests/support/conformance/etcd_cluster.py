"""Runs a real etcd cluster, for tests that kill, pause or disconnect its members."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import RunningProcess, answers_http, directory_for, free_port, running
from veltrix.lab.cluster.etcd import start_command
from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.etcd import EtcdMember


@dataclass
class EtcdCluster:
    """The processes of an etcd cluster, addressed by index. `stack` stops them at the end, even if paused."""

    tools: Tools
    members: list[EtcdMember]
    directory: Path
    stack: ExitStack
    extra: Sequence[str] = ()
    """Additional etcd arguments. If there are any, the client URLs use HTTPS."""
    ctl_extra: Sequence[str] = ()
    """Additional etcdctl arguments."""
    processes: dict[int, RunningProcess] = field(default_factory=dict)
    _start_count: int = 0

    @property
    def endpoints(self) -> tuple[str, ...]:
        """The members' client addresses."""
        return tuple(member.address for member in self.members)

    def start(self, *indexes: int) -> None:
        """Start the given members, or all members, on their existing data."""
        for index in indexes or range(len(self.members)):
            command = start_command(self.tools, self.members[index], self.members, "veltrix-tests")
            command = [self._use_https_if_needed(argument) for argument in command]
            self._start_count += 1
            log = self.directory / f"{index}.{self._start_count}.log"
            self.processes[index] = self.stack.enter_context(running([*command, *self.extra], log))

    def _use_https_if_needed(self, argument: str) -> str:
        secured = self.extra and "client-urls" in argument
        return argument.replace("http://", "https://") if secured else argument

    def ctl(self, *arguments: str, endpoint: int | None = None, check: bool = True) -> str:
        """Run etcdctl and return its output."""
        endpoints = self.endpoints if endpoint is None else (self.endpoints[endpoint],)
        result = subprocess.run(
            [str(self.tools.etcdctl()), f"--endpoints={','.join(endpoints)}", *self.ctl_extra, *arguments],
            env=os.environ | {"ETCDCTL_API": "3"},
            capture_output=True,
            text=True,
            check=check,
        )
        return result.stdout

    def wait(self) -> None:
        """Wait until every member is healthy."""
        for index, process in self.processes.items():
            process.wait_until(partial(self.is_healthy, index), f"etcd {index}")

    def is_healthy(self, index: int) -> bool:
        return answers_http(f"http://{self.members[index].address}/health")

    def leader(self) -> int:
        """The index of the leader."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        while time.monotonic() < deadline_s:
            for index in self.processes:
                status = self.ctl("endpoint", "status", "--write-out=json", endpoint=index, check=False)
                for report in json.loads(status or "[]"):
                    if report["Status"]["leader"] == report["Status"]["header"]["member_id"]:
                        return index
        raise AssertionError("there is no leader")

    def signal(self, number: signal.Signals, *indexes: int) -> None:
        """Send a signal to members, by default to all."""
        for index in indexes or tuple(self.processes):
            self.processes[index].process.send_signal(number)

    def kill(self, *indexes: int) -> None:
        """Kill the given members, or all members, and wait for them to exit."""
        self.signal(signal.SIGKILL, *indexes)
        for index in indexes or tuple(self.processes):
            self.processes.pop(index).process.wait()


@contextmanager
def etcd_cluster(tools: Tools, size: int = 3, extra: Sequence[str] = ()) -> Iterator[EtcdCluster]:
    """Start a cluster. Without `extra` arguments, also wait until it is healthy."""
    with directory_for("etcd-cluster") as directory, ExitStack() as stack:
        members = []
        for index in range(size):
            (directory / str(index)).mkdir()
            members.append(
                EtcdMember(f"etcd-{index}", "127.0.0.1", free_port(), free_port(), directory / str(index))
            )
        cluster = EtcdCluster(tools, members, directory, stack, extra)
        cluster.start()
        if not extra:
            cluster.wait()
        yield cluster
