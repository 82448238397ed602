"""Collects inputs for capacity planning: this machine's resources, its settings and its recovery times."""

from __future__ import annotations

import os
import platform
import re
import time
from contextlib import suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryFile
from typing import Final

from veltrix.app.connections import max_connections
from veltrix.app.machine import http_processes_of, usable_cores, usable_memory_bytes
from veltrix.app.process import raise_file_limit
from veltrix.app.service_settings import provider_rates
from veltrix.config import Config
from veltrix.domain.mail.budget import MailBudget
from veltrix.features.planning.inputs import Recovery, Setup
from veltrix.lab.rehearsal.report import RESULTS_FILE, read_results

_PROCESSOR: Final = re.compile(r"^model name\s*: (.+)$", re.MULTILINE)
_FSYNCS: Final = 15
_COMMIT_BYTES: Final = 40 * 1024
_PROCESS_FAULTS: Final = (
    "processing-kill",
    "kafka-leader-kill",
    "kafka-broker-kill",
    "kafka-controller-kill",
    "postgres-primary-kill",
)
_NODE_FAULTS: Final = ("postgres-node-kill", "host-cut", "host-deaf", "host-mute")


def machine_name() -> str:
    """Describe the CPU and Python version. The host name is omitted: it changes with each container."""
    processor = platform.machine()
    with suppress(OSError):
        if match := _PROCESSOR.search(Path("/proc/cpuinfo").read_text("utf-8")):
            processor = match[1]
    return f"{processor}, {usable_cores()} cores, Python {platform.python_version()}"


def setup_of(config: Config) -> Setup:
    """Return the `Setup` of this machine with this configuration. A cluster counts as one such node."""
    processes = http_processes_of(config.http)
    buyers_per_s = min(rate.buyers_per_s for rate in provider_rates(config).values())
    return Setup(
        cores=usable_cores(),
        memory_bytes=usable_memory_bytes(),
        http_processes=max(1, processes) if config.clustered else processes,
        is_cluster=config.clustered,
        connections=max_connections(raise_file_limit()),
        mails_per_s=config.notification.mails_per_s,
        mail_budget=MailBudget(
            config.smtp.mails_per_minute, config.smtp.mails_per_hour, config.smtp.mails_per_day
        ),
        mail_delay_s=config.notification.rush_delay_s,
        payments_per_s=buyers_per_s,
        configured_payments_per_s=buyers_per_s,
        partitions=config.log.partitions,
    )


def measure_fsync_s(directory: Path) -> float:
    """Return the median time of an fsync in this directory, or in the temporary one if it is not writable."""
    durations_s = []
    with TemporaryFile(dir=directory if os.access(directory, os.W_OK) else None, buffering=0) as file:
        for _ in range(_FSYNCS):
            file.write(bytes(_COMMIT_BYTES))
            began_s = time.monotonic()
            os.fsync(file.fileno())
            durations_s.append(time.monotonic() - began_s)
    return median(durations_s)


def read_recovery_times(directory: Path) -> Recovery:
    """Return the longest outages measured in this cluster's fault rehearsals, or the published defaults.

    Raises `ValueError` if the results file is damaged.
    """
    try:
        results = [result for result in read_results(directory / RESULTS_FILE) if not result.error]
    except (TypeError, KeyError) as error:
        raise ValueError(str(error)) from error
    # Early failover may be suspended when a node fails, so plans assume the slower failover by lease expiry.
    results = [
        result for result in results if not (result.has_early_failover and result.fault in _NODE_FAULTS)
    ]
    outages_s = [(result.fault, max(result.deciding_s, result.intake_s)) for result in results]
    process_outages_s = [outage_s for fault, outage_s in outages_s if fault in _PROCESS_FAULTS]
    node_outages_s = [outage_s for fault, outage_s in outages_s if fault in _NODE_FAULTS]
    defaults = Recovery()
    return Recovery(
        max(process_outages_s, default=defaults.process_s),
        max(node_outages_s, default=defaults.node_s),
        bool(process_outages_s),
        bool(node_outages_s),
    )
