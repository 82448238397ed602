"""Connects background jobs of all kinds with what they need."""

from __future__ import annotations

from functools import partial

from veltrix.commands.core import Core
from veltrix.imports.jobs import ImportJobs
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.files import FileHandlers, Files
from veltrix.jobs.runner import Jobs
from veltrix.organizers.bulk.actions import BulkActions, ReadUnsent
from veltrix.organizers.bulk.exports import ExportJobs
from veltrix.organizers.bulk.job_operations import JobHandlers
from veltrix.organizers.bulk.job_reports import JobReports
from veltrix.ports.isolation import Isolation
from veltrix.ports.people_search import PeopleSearch
from veltrix.registrations.exports import Exports
from veltrix.series.exports import SeriesExports
from veltrix.series.revenue import SeriesMoney
from veltrix.site.tickets.resend_tickets import ask_for_tickets
from veltrix.web.routing import InProcessRouter


def job_handlers(
    core: Core,
    jobs: Jobs,
    files: Files,
    router: InProcessRouter,
    people: PeopleSearch,
    isolation: Isolation,
    read_unsent: ReadUnsent,
) -> list[object]:
    """Handlers of background jobs and of what starts them."""
    reports, requests = JobReports(core, jobs, isolation), JobRequests(core, jobs, router)
    exports, send = Exports(core, isolation, people), None
    if core.notification is not None:
        send = partial(ask_for_tickets, core, core.notification.notification_settings)
    actions = BulkActions(core, jobs, reports, requests, people, send, read_unsent)
    export_jobs = ExportJobs(core, jobs, files, exports, people)
    imports = ImportJobs(core, jobs, files, reports, requests, isolation)
    jobs.register(actions.job_kind, export_jobs.job_kind, imports.job_kind)
    return [
        JobHandlers(core, jobs),
        reports,
        FileHandlers(jobs, files),
        actions,
        export_jobs,
        SeriesExports(core, exports, isolation),
        SeriesMoney(core),
        imports,
    ]
