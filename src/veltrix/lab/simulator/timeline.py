"""Merges a simulation's faults, service logs and client requests into one timeline for debugging."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from veltrix.lab.simulator.exchanges import Exchange
from veltrix.lab.simulator.loop import CURRENT_PROCESS, SimulatedLoop
from veltrix.observability.logging import set_level

LOG_ENTRIES_MAX: Final = 5_000
_PARTITION_STOPPED: Final = "partition_stopped"
_LOG_BEHIND_TEXT: Final = "the log holds"
"""Part of a transient error message: after a leader change, the log may briefly lag behind the database."""
Line = tuple[float, str, str]
"""Virtual seconds, host, text."""


class _Listener(logging.Handler):
    """Reports errors that services log as violations, and keeps the other entries for the timeline."""

    def __init__(self, loop: SimulatedLoop, errors: list[str], entries: deque[Line] | None) -> None:
        super().__init__(logging.ERROR if entries is None else logging.DEBUG)
        self._loop = loop
        self._errors = errors
        self._entries = entries

    def emit(self, record: logging.LogRecord) -> None:
        """Keep an entry, with the last line of its exception."""
        message = record.getMessage()
        error = record.exc_info[1] if record.exc_info else None
        if error is not None:
            message += f": {type(error).__name__}: {error}"
        is_transient = message.startswith(_PARTITION_STOPPED) and _LOG_BEHIND_TEXT in message
        if record.levelno >= logging.ERROR and not is_transient:
            self._errors.append(message)
        if self._entries is not None:
            # `outside` stands for code that runs in no simulated process.
            host = CURRENT_PROCESS.get(self._loop.outside).host
            self._entries.append((self._loop.time(), host, message))


class Timeline:
    """Merges the events of a run."""

    def __init__(self, loop: SimulatedLoop, fault_log: Sequence[str], exchanges: Sequence[Exchange]) -> None:
        self._loop = loop
        self._fault_log = fault_log
        self._exchanges = exchanges
        self._logged: deque[Line] = deque(maxlen=LOG_ENTRIES_MAX)

    @contextmanager
    def listening(self, errors: list[str], *, tracing: bool) -> Iterator[None]:
        """Listen to the services' logs. Errors are violations; anything less is normal under faults."""
        logger = logging.getLogger("veltrix")
        handler = _Listener(self._loop, errors, self._logged if tracing else None)
        propagate, logger.propagate = logger.propagate, False
        level = logger.level
        logger.setLevel(handler.level)
        set_level("info" if tracing else "error")
        logger.addHandler(handler)
        try:
            yield
        finally:
            logger.removeHandler(handler)
            set_level("warning")
            logger.setLevel(level)
            logger.propagate = propagate

    def lines(self) -> list[str]:
        """Return everything that was kept, by time, each line with its host."""
        entries = [*self._logged, *self._faults(), *self._requests()]
        return [
            f"{at_s:9.3f}  {host:<15} {text}"
            for at_s, host, text in sorted(entries, key=lambda line: line[0])
        ]

    def _faults(self) -> Iterator[Line]:
        """Yield the injected faults. Their host is "nemesis", the name of the fault injector."""
        for line in self._fault_log:
            at_s, _, text = line.strip().partition(" ")
            yield float(at_s), "nemesis", f"*** {' '.join(text.split())}"

    def _requests(self) -> Iterator[Line]:
        for exchange in self._exchanges:
            text = f"{exchange.method} {exchange.path} {exchange.key}"
            yield exchange.sent_s, exchange.client, f"asks {exchange.host}: {text}"
            if exchange.received_s is not None:
                yield (
                    exchange.received_s,
                    exchange.client,
                    f"hears {exchange.status}{_summarize_response(exchange)}",
                )


def _summarize_response(exchange: Exchange) -> str:
    """Return the decision or problem in a response, in few words."""
    body = exchange.answer if isinstance(exchange.answer, dict) else {}
    summary = f" for {exchange.key}"
    if body.get("type"):
        summary += f": {str(body['type']).rpartition(':')[2]}"
    if isinstance(body.get("registration"), dict):
        summary += f": {body['registration'].get('id')} {body['registration'].get('status')}"
    if isinstance(body.get("decision"), dict):
        summary += f" at {body['decision'].get('partition')}/{body['decision'].get('offset')}"
    return summary
