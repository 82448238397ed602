"""Finds the unfinished updates of a series, so that pages can say that its dates are changing."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.features.series.update_records import SeriesUpdateParams
from veltrix.foundation.jobs.runner import FINAL_JOB_STATUSES, JobRunner

RECENT_JOBS: Final = 5


async def running_updates(jobs: JobRunner, organizer: str, series_id: str) -> list[SeriesUpdateParams]:
    """Return the series' unfinished updates, the newest first."""
    return [
        msgspec.convert(record.value.params, SeriesUpdateParams)
        for record in await jobs.records.page(organizer, RECENT_JOBS, about=series_id)
        if record.value.status not in FINAL_JOB_STATUSES
    ]
