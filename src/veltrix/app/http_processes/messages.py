"""Messages from the main process to its HTTP child processes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from veltrix.config import Config
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ports.log import LogIdentity


@dataclass(frozen=True, slots=True)
class Status:
    """The health of the main process. `halted` maps each halted partition to the reason."""

    halted: Mapping[int, str]
    log_problem: str
    problems: Sequence[Diagnosis]


@dataclass(frozen=True, slots=True)
class Setup:
    """Startup data of an HTTP process. `address` is its reply address; `share` counts the HTTP processes."""

    config: Config
    port: int
    identity: LogIdentity
    address: str
    share: int
    status: Status
