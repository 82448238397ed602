"""Reads the CPU time of a product, of the load generator and of the whole machine."""

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

import psutil


@dataclass(frozen=True)
class CpuTimes:
    """Seconds in user and kernel mode. The generator's time includes the SMTP server."""

    product_s: float
    generator_s: float
    machine_s: float
    elapsed_s: float

    @classmethod
    def read(cls, pids: Sequence[int]) -> "CpuTimes":
        """Return the times so far, for the product that consists of these processes and their descendants."""
        machine = psutil.cpu_times()
        busy_s = machine.user + machine.nice + machine.system + machine.irq + machine.softirq
        return cls(sum(map(_tree_s, pids)), time.process_time(), busy_s, time.monotonic())

    @property
    def others_cores(self) -> float:
        """How many cores were used by programs that disturb the measurement."""
        return max(0.0, self.machine_s - self.product_s - self.generator_s) / self.elapsed_s

    def since(self, before: "CpuTimes") -> "CpuTimes":
        return CpuTimes(
            self.product_s - before.product_s,
            self.generator_s - before.generator_s,
            self.machine_s - before.machine_s,
            self.elapsed_s - before.elapsed_s,
        )


def _tree_s(pid: int) -> float:
    """Count children that have ended too: PostgreSQL has a process for each connection."""
    root = psutil.Process(pid)
    total_s = 0.0
    for process in (root, *root.children(recursive=True)):
        with suppress(psutil.NoSuchProcess):
            used = process.cpu_times()
            total_s += used.user + used.system + used.children_user + used.children_system
    return total_s
