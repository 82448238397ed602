"""SQL fragments and row conversions for the tables in `sql/notices.sql`.

A notice is one mail or webhook to deliver. Its status is `unknown` if it may or may not have been sent. After
a restore from a backup, such notices are held: they have no due time until they are released. An ordered
notice must be delivered in sequence with the other notices of its queue.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from veltrix.adapters.sqlite.database import DatabaseKind
from veltrix.ports.notification.notices import Notice

# The destination of a notice. Indexes use exactly this expression, and the conditions below.
TARGET: Final = "CASE channel WHEN 'webhook' THEN recipient ELSE channel END"

# SQLite's application id marks the file type: "VLT" in ASCII, and this store's number.
KIND: Final = DatabaseKind(
    "store of notices", application_id=0x56_4C_54_03, version=1, schema="notices", secure_delete=True
)

WAITING: Final = "status IN ('pending', 'unknown')"
OPEN: Final = "status IN ('pending', 'attempting', 'unknown')"
IS_HELD: Final = f"{WAITING} AND status = 'unknown' AND due_ms IS NULL"
"""Matches held notices. The redundant first condition lets SQLite use the index of waiting notices."""
SET_RELEASED_STATUS: Final = "status = iif(ordered IS NULL, 'unknown', 'pending')"
"""Sets the status of a held notice that is released. An ordered notice returns to its queue."""

NOTICE_COLUMNS: Final = (
    "id, organizer, event, partition, seq, kind, registration, recipient, channel, key_id, created_ms, "
    "trace, expires_ms, ordered, thread"
)
JOB_COLUMNS: Final = "partition, seq, organizer, event, kind, after_arrival, trace, expires_ms"
TARGET_COLUMNS: Final = "name, state, since_ms, why, failures, opened, blocked_until_ms, version"


def json_of(value: object) -> str:
    """Encode a value as JSON text, for `json_each` in a statement."""
    return msgspec.json.encode(value).decode()


def notice_rows(notices: Iterable[Notice], unset: int | None = None) -> list[tuple[Any, ...]]:
    """Convert notices to rows of `NOTICE_COLUMNS`, with the value of `unset` in place of NULL.

    Bulk inserts pass a placeholder number, because `sqlite3` binds integers much faster than None.
    """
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
    """Build a notice from a row of `NOTICE_COLUMNS`."""
    return Notice.from_row(fields)
