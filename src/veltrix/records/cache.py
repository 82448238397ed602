"""Records that public pages need, kept for a few seconds."""

from __future__ import annotations

from collections import OrderedDict
from typing import Generic, NamedTuple, TypeVar

from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.records.store import Records

T = TypeVar("T")
_log = get_logger("registration")


class _Known(NamedTuple, Generic[T]):
    value: T
    until_s: float


class RecentRecords(Generic[T]):
    """Reads records of one kind. A missing one is `empty`. One that cannot be read is `unread`, or also
    `empty`, because pages work without it."""

    def __init__(self, records: Records[T], clock: Clock, empty: T, unread: T | None = None) -> None:
        self._records = records
        self._clock = clock
        self._empty = empty
        self._unread = empty if unread is None else unread
        self._known: OrderedDict[tuple[str, str], _Known[T]] = OrderedDict()

    async def get(self, organizer: str, record: str) -> T:
        """The value of a record, at most `limits.BRANDING_FRESH_S` old."""
        key, until_s = (organizer, record), self._clock.monotonic_s() + limits.BRANDING_FRESH_S
        known = self._known.get(key)
        if known is not None:
            if known.until_s > until_s - limits.BRANDING_FRESH_S:
                return known.value
            self._known[key] = _Known(known.value, until_s)  # others need not read it at the same time
        try:
            found = await self._records.get(organizer, record)
        except PortError as error:
            _log.warning("branding_not_read", organizer=organizer, error=str(error))
            return self._unread if known is None else known.value
        value = self._empty if found is None else found.value
        self._known[key] = _Known(value, until_s)
        self._known.move_to_end(key)
        if len(self._known) > limits.BRANDINGS_CACHED:
            self._known.popitem(last=False)
        return value

    def forget(self, organizer: str, record: str) -> None:
        """Read a record again, because this process changed it."""
        self._known.pop((organizer, record), None)
