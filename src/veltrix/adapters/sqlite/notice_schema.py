"""Converts notices to rows of `sql/notices.sql`, and back."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from veltrix.adapters.sqlite.database import Kind
from veltrix.ports.notification.notices import Notice

# The destination of a notice. Indexes use exactly this expression, and the conditions below.
TARGET: Final = "CASE channel WHEN 'webhook' THEN recipient ELSE channel END"

KIND: Final = Kind("store of notices", 0x56_4C_54_03, 1, "notices", secure_delete=True)

WAITING: Final = "status IN ('pending', 'unknown')"
OPEN: Final = "status IN ('pending', 'attempting', 'unknown')"
IS_HELD: Final = f"{WAITING} AND status = 'unknown' AND due_ms IS NULL"
"""Matches held notices. The redundant first condition lets SQLite use the index of waiting notices."""
RELEASED: Final = "status = iif(ordered IS NULL, 'unknown', 'pending')"
"""Sets the status of a held notice that is released. An ordered notice returns to its queue."""

NOTICE_COLUMNS: Final = (
    "id, organizer, event, partition, seq, kind, registration, recipient, channel, key_id, created_ms, "
    "trace, expires_ms, ordered, thread"
)
JOB_COLUMNS: Final = "partition, seq, organizer, event, kind, after_arrival, trace, expires_ms"
TARGET_COLUMNS: Final = "name, state, since_ms, why, failures, opened, blocked_until_ms, version"


def json_of(value: object) -> str:
    """A value as JSON text, for `json_each` in a statement."""
    return msgspec.json.encode(value).decode()


def notice_rows(notices: Iterable[Notice], unset: int | None = None) -> list[tuple[Any, ...]]:
    """Notices as rows of `NOTICE_COLUMNS`; `unset` replaces NULL."""
    return [
        (
            notice.id,
            notice.organizer,
            notice.event,
            notice.partition,
            notice.seq,
            notice.kind,
            notice.registration,
            notice.recipient,
            notice.stored_channel,
            notice.key_id,
            notice.created_ms,
            notice.trace,
            unset if notice.expires_ms is None else notice.expires_ms,
            1 if notice.ordered else unset,
            notice.thread,
        )
        for notice in notices
    ]


def notice_of(fields: Sequence[Any]) -> Notice:
    """The notice in a row of `NOTICE_COLUMNS`."""
    return Notice.from_row(fields)
