"""Runs rebookings as the legacy job, which otherwise only finishes the jobs that release 0.7.0 stored."""

from tests.support.platform import new_idempotency_key
from veltrix.features.series.occurrence_generator import series_api_key
from veltrix.features.series.rebooking.offers import Rebookings
from veltrix.features.upgrades.rebooking_job import BegunRebooking

LEGACY_JOB_KIND = "series-date"


def rebook_with_legacy_job(monkeypatch):
    """Let every further request for a rebooking store the job as release 0.7.0 did."""

    async def start_job(rebookings, registration, event, target_id, *_):
        jobs = rebookings._jobs
        return await jobs.start(
            series_api_key(event.organizer, event.spec.series.id),
            jobs.kinds[LEGACY_JOB_KIND],
            BegunRebooking(registration.id, target_id),
            event=event.id,
            dedup_key=new_idempotency_key(),
        )

    monkeypatch.setattr(Rebookings, "_start_job", start_job)
