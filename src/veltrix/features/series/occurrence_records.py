"""Decides which scheduled messages and which print design belong to a series, and so to its new dates.

Organizers create and edit these records for single dates, never for the series. So a record is considered
part of the series if most of the last dates have an equal one, that is, one with the same fingerprint (hash).
`OccurrenceGenerator` copies these records to each new date.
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
    # Leave out stored copies of messages for the people of earlier events: such a copy goes to everybody.
    first = await queries.event(event_ids[0]) if event_ids else None
    messages = await copier.messages.of_event(first.event) if first else []
    advertisements = [message.value.body.texts for message in messages if message.value.body.earlier]

    def is_shared(fingerprint: str) -> bool:
        half = len(by_date) / 2
        if fingerprint in series.first_records:
            return counts[fingerprint] >= half
        return counts[fingerprint] > max(1, half)

    shared_records = {}
    for records in by_date:
        for fingerprint, record in records.items():
            is_advertisement = isinstance(record, PlannedMessage) and record.body.texts in advertisements
            if is_shared(fingerprint) and not is_advertisement:
                shared_records[fingerprint] = record
    return shared_records
