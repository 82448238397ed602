"""The API operation that estimates when all bulk mail will be sent, given the account's sending limits."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.mail.spec import Priority
from veltrix.features.messaging.mail_account_schemas import SendingLimits
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import BudgetReads
from veltrix.ports.system import Clock

_MAIL_FORECAST_MAX_MS: Final = 3_650 * limits.DAY_MS

_MAILING_JOBS: Final = ("invitations", "message", "news")
_MAILS_PARAM: Final = QueryParam(
    "mails",
    "How many more you would send.",
    {"type": "integer", "minimum": 0, "maximum": limits.MAIL_BUDGET_MAX},
)
_BULK_PARAM: Final = QueryParam(
    "bulk", "`false` for mails about a changed event, which may use more of the limits.", {"type": "boolean"}
)


class MailForecast(msgspec.Struct):
    """When bulk mail will have left."""

    sending_limits: Annotated[SendingLimits, Meta(description="Of your account, or of the installation")]
    finishes_at: Annotated[
        str | None, Meta(description="About when the last mail leaves; null if the limits delay none")
    ]


class MailForecastOperations:
    def __init__(self, clock: Clock, store: BudgetReads, backlog: MailBacklog, jobs: JobRunner) -> None:
        self._clock = clock
        self._store = store
        self._backlog = backlog
        self._jobs = jobs

    @Operation(
        "GET",
        "/v1/mail-forecast",
        "getMailForecast",
        "Estimate when bulk mail is finished",
        ORGANIZER,
        "It includes your waiting mails, and the rest of messages and invitations that are being sent.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_MAILS_PARAM, _BULK_PARAM),
        returns="The estimate",
    )
    async def forecast(self, organizer: str, query: Query) -> MailForecast:
        additional = query.get("mails", "0")
        if not re.fullmatch(r"[0-9]{1,9}", additional) or int(additional) > limits.MAIL_BUDGET_MAX:
            raise invalid_query("mails", "out_of_range", expected=f"0 to {limits.MAIL_BUDGET_MAX}")
        priority = {"true": Priority.BULK, "false": Priority.NORMAL}.get(query.get("bulk", "true"))
        if priority is None:
            raise invalid_query("bulk", "wrong_value", expected="true, false")
        target, budget = await self._backlog.route(organizer)
        due_ms = now_ms = self._clock.now_ms()
        if budget:  # a budget without limits is false
            mail_count = int(additional) + await self._count_waiting(organizer, target, priority)
            if mail_count:
                usage, _ = await self._store.mail_usage(target)
                mails_before_last = mail_count - 1
                last_mail_ms = budget.due_ms(usage, priority, now_ms, mails_before_last)
                due_ms = min(last_mail_ms, now_ms + _MAIL_FORECAST_MAX_MS)
        return MailForecast(SendingLimits.of(budget), format_timestamp(due_ms) if due_ms > now_ms else None)

    async def _count_waiting(self, organizer: str, target: str, priority: Priority) -> int:
        """Count the mails waiting for the sending limits. For bulk mail, add what jobs have yet to queue."""
        queued = await self._store.over_budget(target)
        if priority is not Priority.BULK:
            return queued
        jobs = [record.value for record in await self._jobs.records.page(organizer, limits.PAGE_MAX_ROWS)]
        unqueued = sum(
            max(0, job.total - job.done) for job in jobs if job.kind in _MAILING_JOBS and not job.ended_ms
        )
        return unqueued + queued
