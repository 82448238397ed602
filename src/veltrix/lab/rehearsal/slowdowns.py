"""Makes running processes slow without stopping them."""

from __future__ import annotations

import random
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from typing import Final

from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.cluster.processes import Process
from veltrix.ops.setup.cluster_files.topology import Node

_DUTY_CYCLE_S: Final = {signal.SIGSTOP: 0.27, signal.SIGCONT: 0.03}
_TURN_S: Final = 0.1
_MEAN_STARVED_S: Final = 3.0
"""The mean time between two turns of a node. It exceeds the election timeouts of Kafka and etcd."""
_SYNC_CALLS: Final = "fsync,fdatasync"


def _send(processes: Sequence[Process], signal_number: signal.Signals) -> None:
    for process in processes:
        process.send(signal_number)


@contextmanager
def _in_background(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Run `work` in a thread. It must return once its argument is set."""
    stop_requested = threading.Event()
    with ThreadPoolExecutor(1, thread_name_prefix="slowdown") as pool:
        running = pool.submit(work, stop_requested)
        try:
            yield
        finally:
            stop_requested.set()
            running.result()


def throttled(processes: Sequence[Process]) -> AbstractContextManager[None]:
    """Let processes run for a tenth of the time, in pauses that are too short to lose a lease."""

    def throttle(stop_requested: threading.Event) -> None:
        while not stop_requested.is_set():
            for signal_number, duration_s in _DUTY_CYCLE_S.items():
                _send(processes, signal_number)
                stop_requested.wait(duration_s)

    return _in_background(throttle)


def starved(cluster: LocalCluster) -> AbstractContextManager[None]:
    """Let one node run at a time, in short and random turns, so that heartbeats and votes come too late.

    Unlike competing load, signals leave the machine's other programs alone, and need no root.
    """
    nodes = cluster.plan.nodes
    paused: dict[str, Sequence[Process]] = {}

    def pause(node: Node) -> None:
        paused[node.name] = cluster.processes(node)  # PostgreSQL starts new processes during its turn
        _send(paused[node.name], signal.SIGSTOP)

    def starve(stop_requested: threading.Event) -> None:
        idle_s = max(0.0, _MEAN_STARVED_S / len(nodes) - _TURN_S)
        try:
            for node in nodes:
                pause(node)
            while not stop_requested.wait(idle_s):
                node = random.choice(nodes)  # noqa: S311 - no secret depends on it
                _send(paused[node.name], signal.SIGCONT)
                stop_requested.wait(_TURN_S)
                pause(node)
        finally:
            for processes in paused.values():
                _send(processes, signal.SIGCONT)

    return _in_background(starve)


@contextmanager
def slow_disk(processes: Sequence[Process], delay_ms: int) -> Iterator[None]:
    """Delay each fsync of these processes and their new children. Raises `ClusterError` if that fails."""
    if shutil.which("strace") is None:
        raise ClusterError("a slow disk needs strace", "install strace")
    command = ["strace", "-fqc", f"--trace={_SYNC_CALLS}", f"--inject={_SYNC_CALLS}:delay_enter={delay_ms}ms"]
    command += [f"--attach={process.pid}" for process in processes]
    tracer = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    try:
        yield
    finally:
        tracer.send_signal(signal.SIGINT)
        _, summary = tracer.communicate()
    if "sync" not in summary:
        raise ClusterError(f"strace delayed no fsync: {summary.strip()}")
