"""Fills the columns that event queries filter by, from the JSON in each event's `spec`.

`derived_version` is the event version from which the columns were last filled.
"""

from __future__ import annotations

import hashlib
import sqlite3
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.local_times import instant_ms

_SPEC: Final = "CAST(spec AS TEXT)"
DERIVE_EVENT_COLUMNS: Final = f"""
UPDATE events SET
    derived_version = version,
    first_start_ms = instant_ms({_SPEC} ->> '$.starts_local', {_SPEC} ->> '$.time_zone'),
    archived = {_SPEC} ->> '$.archived' IS 1,
    iban = {_SPEC} ->> '$.payment.transfer.iban',
    hall_hash = sha256({_SPEC} ->> '$.hall'),
    asks_permission = (
        SELECT 1 FROM json_each({_SPEC}, '$.form.questions') WHERE value ->> 'kind' = 'permission'
    ),
    answers_due_ms = max(ends_ms + ({_SPEC} ->> '$.answers_kept_days') * {limits.DAY_MS}, changed_ms)
WHERE id IN (SELECT id FROM events WHERE derived_version IS NOT version);
"""


def prepare_event_columns(connection: sqlite3.Connection) -> None:
    """Define the SQL functions of `DERIVE_EVENT_COLUMNS`, and run it for rows of earlier releases."""
    connection.create_function("instant_ms", 2, instant_ms)
    connection.create_function("sha256", 1, lambda text: text and hashlib.sha256(text.encode()).hexdigest())
    connection.execute(DERIVE_EVENT_COLUMNS)
