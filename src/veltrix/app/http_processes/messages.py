"""Messages from the main process to its HTTP child processes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from veltrix.config import Config
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ports.log import LogIdentity


@dataclass(frozen=True, slots=True)
class Status:
    """The health of the main process."""

    halted: Mapping[int, str]
    """The log partitions that accept no commands, each with the reason."""
    log_problem: str
    """Why the command log cannot be written, or an empty string if it can."""
    problems: Sequence[Diagnosis]


@dataclass(frozen=True, slots=True)
class Setup:
    """The data that an HTTP process needs to start."""

    config: Config
    port: int
    identity: LogIdentity
    address: str
    """The child's name, by which replies to its commands are routed."""
    process_count: int
    """The number of HTTP processes, among which the server-wide limits are divided."""
    status: Status
