"""Tracks the latest outage of the database or the command log.

A hold reserves seats until a deadline. Buyers can neither pay nor confirm during an outage, so the ticker
extends the affected holds instead of expiring them.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from veltrix.ports.errors import PortError
from veltrix.ports.ledger import DueItem
from veltrix.ports.system import Clock

_OUTAGE_MIN_MS: Final = 2_000  # a shorter outage extends no hold
_OUTAGE_AFTERMATH_MS: Final = 10_000
"""Holds that expire this soon after an outage are extended too, so that waiting pages can continue."""
_OUTAGE_HOLDS_REMEMBERED: Final = 100_000


class LastOutage:
    """The time span of the latest outage.

    `extended` lists the registrations whose holds were extended; each is extended only once, so that seats
    still become free while a partition keeps failing.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._began_ms = self._ended_ms = 0
        self.extended: set[str] = set()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Count the block's duration as part of an outage if the block fails or hangs."""
        began_s = self._clock.monotonic_s()
        has_failed = False
        try:
            yield
        except PortError:
            has_failed = True
            raise
        finally:
            duration_ms = round((self._clock.monotonic_s() - began_s) * 1000)
            if has_failed or duration_ms >= _OUTAGE_MIN_MS:
                self._record(duration_ms)

    def affects(self, due: DueItem) -> bool:
        """Return whether `due` is a hold that expired during or close to the outage and has not been
        extended yet.
        """
        # Due work other than a hold's expiry has the `hold_number` 0.
        return (
            due.hold_number > 0
            and self._ended_ms - self._began_ms >= _OUTAGE_MIN_MS
            and self._began_ms - _OUTAGE_MIN_MS <= due.due_ms <= self._ended_ms + _OUTAGE_AFTERMATH_MS
            and due.registration not in self.extended
        )

    def _record(self, duration_ms: int) -> None:
        now_ms = self._clock.now_ms()
        is_new = now_ms - duration_ms > self._ended_ms + _OUTAGE_AFTERMATH_MS
        if is_new or len(self.extended) > _OUTAGE_HOLDS_REMEMBERED:
            self._began_ms = now_ms - duration_ms
            self.extended.clear()
        self._ended_ms = now_ms
