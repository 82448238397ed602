"""Structured logging: each line has a message name and fields, as JSON or for the console.

    log = get_logger("processing")
    log.info("batch_committed", partition=0, offset=41, event=event_id)

The name is in snake_case and says what happened. `fields.py` lists the keys of fields. The field `event`
holds the id of an event that people register for, so the name is written under the key `message`. structlog
reserves `event` for the name, and is therefore used only to render the console format.

Before `configure`, warnings and errors go to the standard library's logging. A call below the level costs one
comparison.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, ClassVar, Final, TextIO

from veltrix.domain.backoff import Backoff
from veltrix.observability.sink import Fields, Sink

DEBUG: Final = 10
INFO: Final = 20
WARNING: Final = 30
ERROR: Final = 40
LEVELS: Final = {"debug": DEBUG, "info": INFO, "warning": WARNING, "error": ERROR}


_bound: ContextVar[Mapping[str, Any] | None] = ContextVar("veltrix_log_fields", default=None)


def _to_standard_library(level: int, entry: Fields) -> None:
    """The output before `configure`: the standard library's logging."""
    fields = {key: value for key, value in entry.items() if key not in ("message", "service", "exc_info")}
    text = " ".join([entry["message"], *(f"{key}={value!r}" for key, value in fields.items())])
    logging.getLogger(f"veltrix.{entry['service']}").log(level, text, exc_info=entry.get("exc_info"))


class _State:
    """State shared by all loggers of the process."""

    level: int = WARNING
    written: ClassVar[dict[int, int]] = dict.fromkeys(LEVELS.values(), 0)
    sink: Sink = staticmethod(_to_standard_library)


class Logger:
    """Logs the lines of one service."""

    __slots__ = ("_service",)

    def __init__(self, service: str) -> None:
        self._service = service

    def debug(self, message: str, /, **fields: Any) -> None:
        """Log details for troubleshooting, which are hidden by default."""
        if _State.level <= DEBUG:
            self._write(DEBUG, message, fields)

    def info(self, message: str, /, **fields: Any) -> None:
        """Log a change that may interest an operator later."""
        if _State.level <= INFO:
            self._write(INFO, message, fields)

    def warning(self, message: str, /, **fields: Any) -> None:
        """Log a problem that was handled."""
        if _State.level <= WARNING:
            self._write(WARNING, message, fields)

    def error(self, message: str, /, **fields: Any) -> None:
        """Log a problem that needs an operator."""
        if _State.level <= ERROR:
            self._write(ERROR, message, fields)

    def exception(self, message: str, /, **fields: Any) -> None:
        """Log an error with the current exception."""
        if _State.level <= ERROR:
            fields.setdefault("exc_info", True)
            self._write(ERROR, message, fields)

    def backoff(self, message: str, /, min_delay_s: float, max_delay_s: float) -> LoggedBackoff:
        """Return an exponential backoff that logs failures as `message`."""
        return LoggedBackoff(self, message, Backoff(min_delay_s, max_delay_s))

    def enabled(self, level: int) -> bool:
        """Whether a level is logged; use it before computing expensive fields."""
        return _State.level <= level

    def _write(self, level: int, message: str, fields: Fields) -> None:
        bound = _bound.get()
        entry = {"message": message, "service": self._service, **(bound or {}), **fields}
        _State.written[level] += 1
        _State.sink(level, entry)


class LoggedBackoff:
    """Exponential backoff with logging: the first failure is a warning, and further ones are debug lines."""

    __slots__ = ("_backoff", "_log", "_message", "_tries")

    def __init__(self, log: Logger, message: str, backoff: Backoff) -> None:
        self._log = log
        self._message = message
        self._backoff = backoff
        self._tries = 0

    def record_failure(self, error: Exception, **fields: Any) -> float:
        """Log a failure and return the delay before the next attempt, which doubles each time."""
        log = self._log.debug if self._tries else self._log.warning
        log(self._message, error=str(error), **fields)
        self._tries += 1
        return self._backoff.next_delay_s()

    def record_success(self) -> None:
        """Reset the delay, and log the recovery if there were failures."""
        if self._tries:
            self._log.info("works_again", after=self._message, tries=self._tries)
            self._backoff.reset()
            self._tries = 0


def get_logger(service: str) -> Logger:
    """The logger of a service; can be called at import time."""
    return Logger(service)


def line_counts() -> dict[str, int]:
    """The number of logged lines by level."""
    return {name: _State.written[level] for name, level in LEVELS.items()}


bind: Final = _bound.set
"""Sets the fields, such as a trace id, of all further lines of this task and its subtasks."""


@contextmanager
def captured(level: int = DEBUG) -> Iterator[list[Fields]]:
    """For tests: collect the lines logged inside the block instead of writing them."""
    lines: list[Fields] = []
    before = _State.level, _State.sink

    def collect(entry_level: int, entry: Fields) -> None:
        lines.append({"level": logging.getLevelName(entry_level).lower(), **entry})

    _State.level, _State.sink = level, collect
    try:
        yield lines
    finally:
        _State.level, _State.sink = before


def wants_json(output_format: str, stream: TextIO) -> bool:
    """Whether this format means JSON; `auto` does unless the stream is a terminal."""
    return output_format == "json" or (output_format == "auto" and not stream.isatty())


def configure(level: str, output_format: str, stream: TextIO, *, colours: bool | None = None) -> None:
    """Log lines from `level` on to `stream`; `output_format` is auto, json or console.

    `colours` None means colours on a terminal. The standard library's loggers, such as uvicorn's, use the
    same output.
    """
    from veltrix.observability.pipeline import (
        console_renderer,
        json_renderer,
        pipeline,
        take_over_standard_library,
    )

    as_json = wants_json(output_format, stream)
    render = json_renderer() if as_json else console_renderer(stream.isatty() if colours is None else colours)
    _State.sink = sink = pipeline(render, stream)
    _State.level = LEVELS[level]
    take_over_standard_library(_State.level, sink)


def set_level(level: str) -> None:
    """Change the log level."""
    _State.level = LEVELS[level]
    if _State.sink is not _to_standard_library:
        from veltrix.observability.pipeline import take_over_standard_library

        take_over_standard_library(_State.level, _State.sink)
