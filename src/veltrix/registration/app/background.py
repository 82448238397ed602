"""Connects background jobs of all kinds with what they need."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from veltrix.ports.isolation import Isolation
from veltrix.ports.people_search import PeopleSearch
from veltrix.registration.commands.core import Core
from veltrix.registration.http.routing import Router
from veltrix.registration.imports.jobs import ImportJobs
from veltrix.registration.organizer.bulk_actions import BulkActions, ReadUnsent
from veltrix.registration.organizer.export_jobs import ExportJobs
from veltrix.registration.organizer.job_files import FileHandlers, Files
from veltrix.registration.organizer.job_operations import JobHandlers
from veltrix.registration.organizer.job_reports import JobReports
from veltrix.registration.organizer.job_requests import JobRequests
from veltrix.registration.organizer.jobs import Jobs
from veltrix.registration.pages.tickets_again import ask_for_tickets
from veltrix.registration.registrations.exports import Exports
from veltrix.registration.series.exports import SeriesExports
from veltrix.registration.series.money import SeriesMoney


def job_handlers(
    core: Core,
    jobs: Jobs,
    files: Files,
    router: Callable[[], Router],
    people: PeopleSearch,
    isolation: Isolation,
    read_unsent: ReadUnsent,
) -> list[object]:
    """Handlers of background jobs and of what starts them."""
    reports, requests = JobReports(core, jobs, isolation), JobRequests(core, jobs, router)
    exports, send = Exports(core, isolation, people), None
    if core.notification is not None:
        send = partial(ask_for_tickets, core, core.notification.notification_settings)
    return [
        JobHandlers(core, jobs),
        reports,
        FileHandlers(jobs, files),
        BulkActions(core, jobs, reports, requests, people, send, read_unsent),
        ExportJobs(core, jobs, files, exports, people),
        SeriesExports(core, exports, isolation),
        SeriesMoney(core),
        ImportJobs(core, jobs, files, reports, requests, isolation),
    ]
