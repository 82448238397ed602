"""Makes running processes slow without stopping them."""

from __future__ import annotations

import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from veltrix.lab.cluster.local import ClusterError
from veltrix.lab.cluster.processes import Process

_DUTY_CYCLE_S: Final = {signal.SIGSTOP: 0.27, signal.SIGCONT: 0.03}
_SYNC_CALLS: Final = "fsync,fdatasync"


@contextmanager
def throttled(processes: Sequence[Process]) -> Iterator[None]:
    """Let processes run for a tenth of the time, in pauses that are too short to lose a lease."""
    stop_requested = threading.Event()

    def throttle() -> None:
        while not stop_requested.is_set():
            for signal_number, duration_s in _DUTY_CYCLE_S.items():
                for process in processes:
                    process.send(signal_number)
                stop_requested.wait(duration_s)

    thread = threading.Thread(target=throttle, name="throttle", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop_requested.set()
        thread.join()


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
