"""Processes uploaded files in isolation from the registration service."""

from __future__ import annotations

from collections.abc import AsyncIterable, Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import BinaryIO, Protocol

from veltrix.ports.errors import PortError

Task = Callable[[BinaryIO, BinaryIO, str], None]
"""A module-level function. It reads the first file and writes the second. The third argument is its folder
for temporary files, or "" for the system's."""


class Limit(StrEnum):
    """Why a task ended without a result."""

    MEMORY = "memory"
    TIME = "time"
    SIZE = "size"
    CRASHED = "crashed"


class TaskFailed(PortError):
    """The task has no result. `limit` says which limit it reached."""

    def __init__(self, limit: Limit, detail: str = "") -> None:
        super().__init__(f"an isolated task ended early ({limit}) {detail}".rstrip())
        self.limit = limit


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of a task: memory, the size of each file that it writes, CPU time and total time.

    A `background` task has the lowest priority. After a success, the process stays alive for `warm_s` seconds
    to be reused by a task with the same limits. Reuse is safe only for tasks whose output depends on nothing
    but their input, and which parse no uploaded file.
    """

    memory_bytes: int
    file_bytes: int
    cpu_s: int
    total_s: float
    background: bool = False
    warm_s: float = 0
    confined_to: tuple[str, ...] = ()
    """The names of the task's module and of the modules that load shared libraries.

    If they are given and the system supports it, the task can open no files except installed Python code.
    """


class Isolation(Protocol):
    """Runs tasks that cannot harm the caller."""

    async def run(self, task: Task, content: AsyncIterable[bytes], limits: Limits) -> BinaryIO:
        """Run a task; returns its output as a file at position 0, which the caller closes.

        `content` is read as fast as the task consumes it. The task has ended and its files are gone when
        this returns, raises `TaskFailed` or is cancelled.
        """
        ...
