"""Checks after an outage that background work was completed exactly once, and that retries backed off."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from msgspec import UNSET

from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.foundation.jobs.runner import Job, JobStatus
from veltrix.foundation.web.problems import Problem

RETRIES_PER_MINUTE_MAX: Final = 6.0
"""The retry limit for one command or payment, once an outage has lasted for minutes."""
CALLS_PER_SECOND_MAX: Final = 30.0
"""The call limit from one process to one server. Processing tries each partition a few times a second."""


@dataclass(frozen=True, slots=True)
class BankTransfer:
    """Money that an organizer asked to record. `accepted` is None while the request has no final answer."""

    reference: str
    amount_minor: int
    accepted: bool | None


def unfinished_jobs(jobs: Mapping[str, Job]) -> Iterator[str]:
    """Check that every job has completed all its items, unless a business rule refused it."""
    for job_id, job in jobs.items():
        # HTTP statuses from 429 upwards mean overload or a server error, not a refusal.
        is_refused = job.status is JobStatus.FAILED and Problem(job.problem).status < 429
        if job.status is not JobStatus.DONE and not is_refused:
            yield f"the job {job_id} ({job.kind}) is {job.status}: {job.problem or 'no problem'}"
        elif job.status is JobStatus.DONE and job.done < job.total:
            yield f"the job {job_id} ({job.kind}) is done after {job.done} of {job.total} items"


def partial_bookings(registrations: Iterable[Registration]) -> Iterator[str]:
    """Report bookings with only some occurrences active. Assumes that nobody cancels single occurrences."""
    bookings = defaultdict[str, list[bool]](list)
    for registration in registrations:
        if registration.booking is not UNSET:
            bookings[registration.booking].append(registration.status in ACTIVE)
    for booking, active in bookings.items():
        if any(active) and not all(active):
            yield f"{booking}: {sum(active)} of its {len(active)} occurrences are left"


def misrecorded_transfers(
    transfers: Iterable[BankTransfer], registrations: Iterable[Registration]
) -> Iterator[str]:
    """Check that an accepted bank transfer is recorded once and in full, and a refused one not at all."""
    recorded = Counter[str]()
    for registration in registrations:
        if not registration.account:
            continue
        for payment in registration.account.payments:
            recorded[payment.reference] += payment.arrived_minor
    for transfer in transfers:
        allowed = {True: [transfer.amount_minor], False: [0], None: [0, transfer.amount_minor]}
        recorded_minor = recorded[transfer.reference]
        if recorded_minor not in allowed[transfer.accepted]:
            yield (
                f"{recorded_minor} are recorded for the bank transfer '{transfer.reference}' of "
                f"{transfer.amount_minor} (accepted: {transfer.accepted})"
            )


def missing_backoff(retries: Mapping[str, int], calls: Mapping[str, int], seconds: float) -> Iterator[str]:
    """Report excessive retry rates over a period late in an outage, without client requests.

    `retries` counts the attempts by command and by payment, `calls` the requests by process and server.
    """
    for counts, limit in (
        (retries, RETRIES_PER_MINUTE_MAX * seconds / 60),
        (calls, CALLS_PER_SECOND_MAX * seconds),
    ):
        for subject, count in Counter(counts).most_common(1):
            if count > limit:
                yield f"no backoff: {subject} {count} times in {seconds:.0f} s of an outage"
