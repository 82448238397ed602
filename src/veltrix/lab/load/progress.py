"""Progress reporting for load tests."""

from __future__ import annotations

import time
from contextlib import AbstractContextManager
from typing import Any, Final, Protocol

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

REFRESH_S: Final = 0.2


class ProgressListener(Protocol):
    """Receives the progress of a run."""

    def phase(self, name: str, total: int) -> None:
        """Begin a phase with `total` items."""
        ...

    def reached(self, done: int) -> None:
        """Report how many items of the current phase are done."""
        ...


class NoProgress:
    """A `ProgressListener` that shows nothing."""

    def phase(self, name: str, total: int) -> None:
        """Ignore the new phase."""

    def reached(self, done: int) -> None:
        """Ignore the progress."""


class ProgressBars(AbstractContextManager["ProgressBars"]):
    """Progress bars that redraw on updates, because a refresh thread would disturb the load generator."""

    def __init__(self, console: Console) -> None:
        columns = (
            TextColumn("{task.description:<12}"),
            BarColumn(),
            MofNCompleteColumn(),
            TimeElapsedColumn(),
        )
        self._progress = Progress(
            *columns, console=console, auto_refresh=False, disable=not console.is_terminal
        )
        self._task: Any = None
        self._drawn_s = 0.0

    def __enter__(self) -> ProgressBars:
        self._progress.start()
        return self

    def __exit__(self, *reason: object) -> None:
        self._progress.refresh()
        self._progress.stop()

    def phase(self, name: str, total: int) -> None:
        """Add a bar."""
        self._task = self._progress.add_task(name, total=total)
        self._progress.refresh()

    def reached(self, done: int) -> None:
        """Move the bar; redraw it a few times a second."""
        self._progress.update(self._task, completed=done)
        now_s = time.monotonic()
        if now_s - self._drawn_s > REFRESH_S:
            self._drawn_s = now_s
            self._progress.refresh()
