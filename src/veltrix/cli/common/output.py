"""Prints results on standard output, and messages and progress on standard error."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    import rich.progress
    from rich.console import Console
    from rich.table import Table

# Wide enough that table rows do not wrap in files and pipes.
_NON_TERMINAL_WIDTH: Final = 1_000


def console(*, stderr: bool = False) -> Console:
    """Return a Rich console, which prints plain text if it is not a terminal or NO_COLOR is set."""
    from rich.console import Console

    return Console(stderr=stderr, highlight=False, emoji=False)


def print_table(table: Table) -> None:
    """Print a table, fitted to the terminal if there is one."""
    out = console()
    if not out.is_terminal:
        out.width = _NON_TERMINAL_WIDTH
    out.print(table)


def print_json(document: Any) -> None:
    """Print a JSON document."""
    sys.stdout.write(json.dumps(document, indent=2, ensure_ascii=False, default=str) + "\n")


def print_text(text: str) -> None:
    """Print text without markup and wrapping."""
    sys.stdout.write(f"{text}\n")


def print_line(text: str, *, style: str | None = None, stderr: bool = False) -> None:
    """Print a message for a person at once. Brackets are not markup, and only the terminal wraps the line."""
    console(stderr=stderr).print(text, style=style, markup=False, soft_wrap=True)


def warn(text: str) -> None:
    """Print a note on standard error."""
    console(stderr=True).print(f"[yellow]Note:[/] {escape(text)}", soft_wrap=True)


def escape(text: str) -> str:
    """Escape rich's markup."""
    from rich.markup import escape as escaped

    return escaped(text)


_REFRESH_S: Final = 0.1


class Progress:
    """A progress bar on standard error, which is shown only on a terminal."""

    def __init__(self, title: str, *, quiet: bool = False) -> None:
        self._title = title
        self._quiet = quiet
        self._bar: rich.progress.Progress | None = None
        self._task: rich.progress.TaskID | None = None
        self._last_refresh_s = 0.0

    def __enter__(self) -> Progress:
        stderr = console(stderr=True)
        if not self._quiet and stderr.is_terminal:
            from rich.progress import BarColumn, MofNCompleteColumn, TextColumn, TimeRemainingColumn
            from rich.progress import Progress as RichProgress

            self._bar = RichProgress(
                TextColumn("{task.description}"),
                BarColumn(),
                MofNCompleteColumn(),
                TimeRemainingColumn(),
                console=stderr,
                transient=True,
                auto_refresh=False,  # no extra thread next to the event loop
            )
            self._task = self._bar.add_task(self._title, total=None)
            self._bar.start()
        return self

    def update(self, done: int, total: int) -> None:
        """Set the progress; cheap to call often."""
        now_s = time.monotonic()
        if (
            self._bar is None
            or self._task is None
            or (now_s - self._last_refresh_s < _REFRESH_S and done < total)
        ):
            return
        self._last_refresh_s = now_s
        self._bar.update(self._task, completed=done, total=total, refresh=True)

    def step(self, title: str, done: int, total: int) -> None:
        """Set the progress and the title of the current step."""
        if self._bar is not None and self._task is not None and title != self._title:
            self._title, self._last_refresh_s = title, 0.0
            self._bar.update(self._task, description=title)
        self.update(done, total)

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Hide the bar while the command prints or asks something."""
        if self._bar is not None:
            self._bar.stop()
        yield
        if self._bar is not None:
            self._bar.start()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._bar is not None:
            self._bar.stop()
