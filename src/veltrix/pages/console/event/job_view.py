"""View models for the pages of background jobs, such as bulk actions, imports and exports.

A job that changes data starts as a preview, whose report has a result code for each row. For an import of 100
people, it might say that 97 would be "accepted" and 3 "waitlisted". The page shows the 3 as notable, the 97
as planned, and a button that starts the job.

`job.order` is the API's name for the job's parameters. It is not a ticket order.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.features.bulk.actions import FULL_PERCENT, Action
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.bulk.job_reports import EXPLAINED, ListedPerson, ReportPage, ReportRow
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.events import price_step_titles
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.people.applications import read_seats, seats_left
from veltrix.pages.kit.parts import Badge, Tone

_ROWS_SHOWN: Final = 100
_DANGEROUS_ACTIONS: Final = (
    Action.CANCEL, Action.RELEASE_UNPAID, Action.CANCEL_TICKETS, Action.RETURN_MONEY, Action.RETURN_PART,
    Action.DECLINE, Action.RELEASE_OVERDUE, Action.KEEP_MONEY,
)  # fmt: skip
_SUCCESS_RESULTS: Final = ("done", "accepted", "meant")
"""The result codes that need no attention. "meant" says that a bulk action would apply to the row."""
_CHANGING_RESULTS: Final = ("meant", "accepted", "waitlisted")
"""The result codes of the preview rows for which starting the job would change something."""
_ENDED_STATUSES: Final = ("done", "stopped", "failed")
_ACTIONS_WITHOUT_MAIL: Final = (Action.CHECK_IN, Action.ADD_TAG, Action.REMOVE_TAG, Action.MARK_REFUNDED)
_TONES: Final[dict[str, Tone]] = {"done": "good", "failed": "bad", "waiting": "warn", "running": "warn"}


@dataclass(frozen=True, slots=True)
class JobKind:
    """How a kind of job is displayed."""

    planned: str = ""
    """The result code of preview rows that need no attention; empty if there is no report."""
    reads_file: bool = False
    """Whether the rows come from a file, in which case mailing the people is optional."""


JOB_KINDS: Final = {
    "action": JobKind(planned="meant"),
    "import": JobKind(planned="accepted", reads_file=True),
    "export": JobKind(),
    "invoice_books": JobKind(),
}
"""The kinds of jobs that members start themselves. Only these appear in the list of recent jobs."""


@dataclass(frozen=True, slots=True)
class JobView:
    """The content of a job's page."""

    kind: JobKind
    title: str
    status: Badge
    has_ended: bool
    consequences: Sequence[str]
    hold_warning: str
    """A warning that imported orders are reserved only until their payment deadline."""
    notable: Sequence[ReportRow]
    """The report rows that need attention."""
    planned: Sequence[ReportRow]
    """The preview's other rows, which the job will process as requested."""
    has_more: bool
    begin: str
    """The label of the start button; empty if the job would change nothing."""
    is_dangerous: bool


def kind_of(job: JobOut) -> JobKind:
    return JOB_KINDS.get(job.kind, JobKind())


def has_donations_to_refund(event: EventOut) -> bool:
    """Whether the action `return_money` can refund donations too."""
    return event.status == "cancelled" and any(ticket_type.is_donation for ticket_type in event.ticket_types)


def job_title(visitor: Visitor, event: EventOut, job: JobOut) -> str:
    params = job.order
    text = visitor.text
    # A job that has begun may be older than the event's cancellation.
    if job.status == "preview" and has_donations_to_refund(event):
        if params.get("action") == Action.RETURN_MONEY and not params.keys() & {"from_day", "unused"}:
            return str(text["bulk"]["return_donations_too"])
        if params.get("action") == Action.RETURN_PART and params["percent"] == FULL_PERCENT:
            return str(text["bulk"]["return_tickets"])
    name = text["bulk"].get(params.get("action")) or text["jobs"]["kinds"].get(job.kind, job.kind)
    ticket_type = None
    if "action" in params:
        ticket_type = price_step_titles(visitor, event).get(params.get("category", ""))
    percent = params.get("percent") and f"{params['percent']}\N{NO-BREAK SPACE}%"
    return " · ".join(filter(None, (name, params.get("tag") or percent or ticket_type)))


def job_status(visitor: Visitor, job: JobOut) -> Badge:
    words = visitor.text["jobs"]
    is_stopping = job.stopping and job.status not in _ENDED_STATUSES
    return Badge(
        words["stopping"] if is_stopping else words["status"][job.status], _TONES.get(job.status, "plain")
    )


async def job_view(visitor: Visitor, event: EventOut, job: JobOut) -> JobView:
    kind = kind_of(job)
    path = f"/v1/jobs/{job.id}/report"
    is_preview = job.status == "preview"
    notable_page = planned_page = ReportPage([], None)
    unusual_results = sorted(job.counts.keys() - _SUCCESS_RESULTS)
    if is_preview or (unusual_results and job.begun and job.status in _ENDED_STATUSES):
        # The filter value `EXPLAINED` also selects successful rows that have an explanation.
        results = ",".join([*unusual_results, EXPLAINED])
        notable_page = await visitor.api.read(ReportPage, path, result=results, limit=_ROWS_SHOWN)
    if is_preview and kind.planned:
        planned_page = await visitor.api.read(ReportPage, path, result=kind.planned, limit=_ROWS_SHOWN)
    accepted_people = [
        row.person
        for row in (*notable_page.items, *planned_page.items)
        if row.result == "accepted" and row.person
    ]
    action = job.order.get("action")
    button_label = ""
    change_count = sum(job.counts.get(result, 0) for result in _CHANGING_RESULTS)
    if is_preview and change_count:
        action_label = visitor.text["bulk"]["buttons"].get(action)
        button_label = action_label or visitor.text["jobs"]["import"].format(count=change_count)
    consequences = list(_consequences(visitor, event, job)) if is_preview and action else []
    if consequences and action == Action.APPROVE:
        words = visitor.text["applications"]
        seats = await read_seats(visitor, event)
        # There may be more applications than free seats, so say what happens to the rest.
        overflow_text = words["rest_waits" if event.waitlist else "rest_stays"]
        consequences.append(f"{seats_left(visitor, seats)}. {overflow_text}")
    creates_holds = is_preview and any(_is_held(person, event) for person in accepted_people)
    return JobView(
        kind=kind,
        title=job_title(visitor, event, job),
        status=job_status(visitor, job),
        has_ended=job.status in _ENDED_STATUSES,
        consequences=consequences,
        hold_warning=_hold_warning(visitor, event) if creates_holds else "",
        notable=notable_page.items,
        planned=[row for row in planned_page.items if not row.explanation],
        has_more=bool(notable_page.next_cursor or planned_page.next_cursor),
        begin=button_label,
        is_dangerous=action in _DANGEROUS_ACTIONS,
    )


def _consequences(visitor: Visitor, event: EventOut, job: JobOut) -> Iterator[str]:
    """Yield sentences that describe the effects of a bulk action."""
    words = visitor.text["bulk"]
    discontinuation_words = visitor.text["end_tickets"]
    params = job.order
    # Pairs of a sentence and its amount in minor currency units. `unsent_minor` is owed but cannot be sent,
    # `record_minor` is recorded as paid, and `give_back_minor` is refunded.
    amount_sentences = [(words["unsent"], job.unsent_minor), (words["records"], job.record_minor)]
    if job.ticket_count:  # the number of unpaid tickets that the job cancels
        yield words["seats"].format(count=job.ticket_count)
    if job.total and params["action"] not in _ACTIONS_WITHOUT_MAIL:
        yield visitor.mail_notice(words["mailed"])
    # Whether only a part of the price is refunded after a cancellation, and the organizer keeps the rest.
    is_partial_cancellation_refund = (
        "from_day" in params
        or "unused" in params
        or (params["action"] == Action.RETURN_PART and event.status == "cancelled")
    )
    hint_key = "return_part_cancelled" if is_partial_cancellation_refund else params["action"]
    if is_partial_cancellation_refund and params.get("percent") == FULL_PERCENT:
        hint_key = Action.RETURN_MONEY  # no fee remains
    hint = words["hints"].get(hint_key)
    if job.total and hint:
        yield hint
    # An action that names a ticket type discontinues that type.
    if params.get("category") and job.total:
        amount_sentences.insert(0, (discontinuation_words["give_back"], job.give_back_minor))
        if not job.give_back_minor:
            yield discontinuation_words["no_money"]
        if params.get("message"):
            yield discontinuation_words["written"]
    elif params["action"] in (Action.RETURN_MONEY, Action.RETURN_PART):
        amount_sentences.insert(0, (words["goes_back"], job.give_back_minor))
    elif params["action"] == Action.KEEP_MONEY:
        amount_sentences[:0] = [(words["kept"], job.kept_minor), (words["goes_back"], job.give_back_minor)]
    for text, amount_minor in amount_sentences:
        if amount_minor:
            yield text.format(amount=visitor.fmt.money(amount_minor, event.ticket_types[0].price.currency))


def _hold_warning(visitor: Visitor, event: EventOut) -> str:
    terms = event.payment
    words = visitor.text["jobs"]
    if terms and terms.online:
        return str(words["held_online"].format(count=terms.online.minutes))
    return str(words["held_transfer"].format(count=terms.transfer.days)) if terms and terms.transfer else ""


def _is_held(person: ListedPerson, event: EventOut) -> bool:
    """Whether an imported person's tickets would only be reserved until they are paid.

    An `arrangement`, such as "paid elsewhere" or "free", overrides the event's payment terms.
    """
    priced_type_keys = {
        ticket_type.key for ticket_type in event.ticket_types if ticket_type.price.amount_minor
    }
    type_keys = (key for ticket in person.tickets for key in (ticket.ticket_type, *ticket.addons))
    return person.arrangement is None and not priced_type_keys.isdisjoint(type_keys)
