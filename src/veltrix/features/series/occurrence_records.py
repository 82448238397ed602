"""Decides which scheduled messages and which print design belong to a series, and so to its new dates.

Organizers edit these records at single dates. So a record counts as the series' own if the series' last dates
share it.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from veltrix.features.organizers.record_copies import EventRecords, PlannedMessage, RecordCopier
from veltrix.features.series.records import Series
from veltrix.ports.queries import Queries

_SERIES_COMPARED_DATES: Final = 5
"""How many of the series' last dates are compared."""


async def series_records(queries: Queries, copier: RecordCopier, series: Series) -> EventRecords:
    """Return the records that more than half of the last dates have, and at least two of them.

    A record that the first event had (`Series.first_records`) needs only half of the dates.
    """
    event_ids = [occurrence.event for occurrence in series.dates if occurrence.event]
    views = [await queries.event(event_id) for event_id in event_ids[-_SERIES_COMPARED_DATES:]]
    by_date = [await copier.records_of(view.event) for view in views if view]
    counts = Counter(fingerprint for records in by_date for fingerprint in records)
    # Release 1.1.0 copied messages for the people of earlier events as messages to everybody. Leave them out.
    first = await queries.event(event_ids[0]) if event_ids else None
    messages = await copier.messages.of_event(first.event) if first else []
    advertisements = [message.value.body.texts for message in messages if message.value.body.earlier]

    def is_shared(fingerprint: str) -> bool:
        count, half = counts[fingerprint], len(by_date) / 2
        return count >= half if fingerprint in series.first_records else count > max(1, half)

    return {
        fingerprint: record
        for records in by_date
        for fingerprint, record in records.items()
        if is_shared(fingerprint)
        if not (isinstance(record, PlannedMessage) and record.body.texts in advertisements)
    }
