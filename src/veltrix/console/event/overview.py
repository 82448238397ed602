"""The overview of an event: what was sold, what came in, and what needs somebody; and the view for a rush."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Iterator, Mapping
from datetime import datetime
from typing import Final, NamedTuple

from veltrix.commands.event_cache import EventCache
from veltrix.console.common.confirmation import ask, confirmed, people_of
from veltrix.console.common.cookies import cookies_of
from veltrix.console.common.events import best, event_of, is_paid, payment_account, summary_of, titles_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.provider_limits import said
from veltrix.console.common.sale_status import Event, room_of, sale_of
from veltrix.console.event.event_list import all_events, earlier_dates
from veltrix.console.event.reports import short_answers
from veltrix.console.event.sales_chart import HOUR_MS, Chart, Curve, chart_of, choices_for, curve_of
from veltrix.console.money.unaccounted_payments import UNACCOUNTED_PAGE, count_unaccounted
from veltrix.domain import limits
from veltrix.domain.event import EventSpec
from veltrix.formatting.formats import amount
from veltrix.formatting.name_matching import fold_name
from veltrix.jobs.stalls import WorkKind
from veltrix.messaging.mail_accounts import MailStatusOut
from veltrix.organizers.bulk.job_operations import StalledWorkList
from veltrix.payments.online.webhook_monitor import organizers_with_refused_webhooks
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.notification.accounts import MailState
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

_ACTIONS: Final = ("open", "close", "cancel", "delete")
_CANCEL_DATE: Final = "cancel_date"
_ARCHIVING: Final = {"archive": True, "restore": False}
_BESIDE: Final = "veltrix_beside"
"""Cookie of one event's pages with the event that it is compared with."""
_NONE: Final = "none"
_BESIDE_S: Final = 365 * 86_400
_DAY_H: Final = 24
_PATIENCE_S: Final = 0.7
_ACCOUNT: Final = "/console/payment-account"
_LATEST: Final = 20
"""Online payments among which one was tried: the others wait for their turn."""
_STALLED_PAGES: Final = {
    WorkKind.PAYMENT: "/payments/online",
    WorkKind.REFUND: "/payments/online",
    WorkKind.COMPARISON: _ACCOUNT,
    WorkKind.UNACCOUNTED_PAYMENT: UNACCOUNTED_PAGE,
    WorkKind.REFUND_FILE: "/payments",
}


class Task(NamedTuple):
    """Something that needs somebody. `name` is that of its texts, `path` the page that solves it: one of the
    event, unless it begins with `/console`. `said` is what only this event has to say."""

    name: str
    path: str
    number: int = 0
    said: str = ""


class OverviewPages:
    """Handlers of an event's overview."""

    def __init__(self, console: ConsolePages, event_cache: EventCache, documents: Documents) -> None:
        self._documents = documents
        self._event_cache = event_cache
        self.console = console
        self._counting: set[asyncio.Task[Event]] = set()

    @console_page("GET", "/events/{event}", "event", Scope.READ)
    @signed_in
    async def overview(self, visitor: Visitor) -> HttpResponse:
        """How an event is doing, beside an earlier one if there is one like it or one was chosen."""
        return await self._overview(visitor)

    @console_page("GET", "/events/{event}/live", "liveView", Scope.READ)
    @signed_in
    async def live(self, visitor: Visitor) -> HttpResponse:
        """Large numbers for the minutes after the sale opens. The page follows them by itself."""
        event = await event_of(visitor)
        seats = await visitor.api.get(f"/v1/events/{event['id']}/seats")
        return visitor.page("live.html", event=event, seats=seats, room=room_of(event, seats))

    @console_page("POST", "/events/{event}", "eventAction", Scope.WRITE)
    @signed_in
    async def act(self, visitor: Visitor) -> HttpResponse:
        """Open, close, cancel, archive or delete the event."""
        fields, event = await visitor.form(), visitor.call.params["event"]
        action = fields.get("action", "")
        if action in _ARCHIVING:
            return await self._archive(visitor, fields, action)
        if action not in _ACTIONS:
            raise Problem("not_found")
        if not confirmed(fields):
            visitor.require(Scope.WRITE)
            shown = await event_of(visitor)
            if action == "open" and shown["status"] == "draft" and is_paid(shown):
                return visitor.go(f"/console/events/{event}/opening")
            if action == "cancel":
                return await _ask_to_cancel(visitor, shown, fields, self.console.clock.now_ms())
            return ask(visitor, shown, fields, f"{action}_event", await people_of(visitor, shown))
        method, path = ("DELETE", "") if action == "delete" else ("POST", f"/{action}")
        try:
            await visitor.api.ask(method, f"/v1/events/{event}{path}", key=fields.get("key", ""))
        except Problem as problem:
            return await self._overview(visitor, problem)
        if action == "delete":
            return visitor.go("/console", "event_delete")
        done = "date_cancel" if _CANCEL_DATE in fields["sure"].split() else f"event_{action}"
        if action == "cancel" and fields.get("return_money"):
            body, key = {"action": "return_money", "at_once": True}, f"{fields.get('key', '')}+"
            job = await visitor.api.post(f"/v1/events/{event}/actions", body, key=key)
            return visitor.go(f"/console/events/{event}/jobs/{job['id']}", done)
        return visitor.go(f"/console/events/{event}", done)

    async def _archive(self, visitor: Visitor, fields: Fields, action: str) -> HttpResponse:
        """Put an event that is over into the archive, or take it out."""
        event, change = visitor.call.params["event"], {"archived": _ARCHIVING[action]}
        try:
            await visitor.api.patch(f"/v1/events/{event}", change, key=fields.get("key", ""))
        except Problem as problem:
            return await self._overview(visitor, problem)
        return visitor.go(f"/console/events/{event}", f"event_{action}")

    async def _overview(self, visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
        event, now_ms = await event_of(visitor), self.console.clock.now_ms()
        path = f"/v1/events/{event['id']}"
        seats, totals = await visitor.api.get(f"{path}/seats"), await self._totals(visitor, event)
        questions, problems = [], []
        if event["payment"]:
            questions = (await visitor.api.get(f"{path}/payment-questions"))["items"]
            problems = (await visitor.api.get(f"{path}/online-payment-problems"))["items"]
        spec = (await self._event_cache.latest(event["id"])).event.spec
        ours = curve_of(event, totals)
        others = [*await all_events(visitor), *await earlier_dates(visitor, event)]
        choices = choices_for(event, others, limits.COMPARED_EVENTS_MAX)
        beside = _beside(visitor, event, choices)
        answer = visitor.page(
            "event.html",
            problem,
            event=event,
            seats=seats,
            room=room_of(event, seats),
            own_pools=_own_pools(event, seats),
            unused=not sum(totals["registrations"].values()) if totals["complete"] else False,
            titles=titles_of(visitor, event),
            totals=totals,
            lately=sum(count for hour, count in ours.hours.items() if hour > now_ms // HOUR_MS - _DAY_H),
            tasks=[
                *await _mail_tasks(visitor),
                *[task async for task in _restore_tasks(visitor, event)],
                *await _stalled_tasks(visitor, event),
                *await self._webhook_tasks(visitor, event),
                *_tasks(event, spec, totals, questions, len(problems), now_ms),
                *[task async for task in _online_tasks(visitor, event)],
            ],
            answers=await short_answers(visitor, event) if totals["complete"] else None,
            choices=choices,
            beside=beside,
            chart=await self._chart(visitor, event, ours, beside) if totals["complete"] else None,
            key=new_key(visitor),
        )
        if "beside" in lenient_query(visitor.call.scope):
            value = _NONE if beside is None else beside["id"]
            page = f"/console/events/{event['id']}"
            answer.headers.append(self.console.cookie(_BESIDE, value, _BESIDE_S, path=page))
        return answer

    async def _webhook_tasks(self, visitor: Visitor, event: Event) -> list[Task]:
        if visitor.member.events or not (event["payment"] and event["payment"]["online"]):
            return []
        organizers = await organizers_with_refused_webhooks(self._documents, self.console.clock.now_ms())
        organizer = (await self._event_cache.find(event["id"])).event.organizer
        return [Task("refused_webhooks", _ACCOUNT, 1)] if organizer in organizers else []

    async def _totals(self, visitor: Visitor, event: Event) -> Event:
        """The event's summary. If it takes long, such as after a start, the page does not wait for it: it is
        loaded again until everybody is counted."""

        def counted(task: asyncio.Task[Event]) -> None:
            self._counting.discard(task)
            if not task.cancelled():
                task.exception()  # the next look tells it, if it lasts

        counting: asyncio.Task[Event] = asyncio.create_task(summary_of(visitor, event))
        self._counting.add(counting)
        counting.add_done_callback(counted)
        done, _ = await asyncio.wait([counting], timeout=_PATIENCE_S)
        if done:
            return counting.result()
        tickets = [{"taken": 0, "waiting": 0, "checked_in": 0} for _ in event["categories"]]
        return {"complete": False, "payments": None, "tickets": tickets, "hours": [], "returned_mails": 0}

    async def _chart(self, visitor: Visitor, event: Event, ours: Curve, beside: Event | None) -> Chart | None:
        theirs = None
        if beside is not None:
            totals = await visitor.api.get(f"/v1/events/{beside['id']}/summary")
            theirs = curve_of(beside, totals) if totals["complete"] else None
        now_ms = self.console.clock.now_ms()
        return chart_of(ours, theirs, now_ms, event["time_zone"], visitor.language)


async def _ask_to_cancel(visitor: Visitor, event: Event, fields: Fields, now_ms: int) -> HttpResponse:
    """The question before a cancellation, with the money that goes back then, and what is not sent."""
    path, question = f"/v1/events/{event['id']}", _CANCEL_DATE if _is_date(event) else "cancel_event"
    people, sums = await people_of(visitor, event), (await visitor.api.get(f"{path}/summary"))["payments"]
    if sums is None or not sums["payers"]:
        return ask(visitor, event, fields, question, people)
    unsent = await visitor.api.get(f"{path}/unsent-refunds")
    money, rest = (
        amount(minor, sums["currency"], visitor.language)
        for minor in (sums["returnable_minor"] - unsent["unsent_minor"], unsent["unsent_minor"])
    )
    note = visitor.text["bulk"]["unsent"].format(amount=rest) if unsent["unsent_minor"] else ""
    payers, choice = sums["payers"] - unsent["registrations"], "return_money"
    if _is_promised(event, now_ms):
        fields, choice = fields | {"return_money": "1"}, "return_promised"
    elif _is_date(event):
        note = f"{visitor.text['questions']['choices']['date_choice']} {note}".strip()
    return ask(visitor, event, fields, question, people, str(payers), money, choice, note=note)


def _is_promised(event: Event, now_ms: int) -> bool:
    """Whether people can have the full price back at this time, because the event was moved."""
    until: str | None = event["full_refund_until"]
    return until is not None and now_ms < datetime.fromisoformat(until).timestamp() * 1000


def _is_date(event: Event) -> bool:
    """Whether it is a date of a series, and not the sale of cards for its dates."""
    return bool(event["series"]) and not event["categories"][0]["card"]


def _tasks(
    event: Event, spec: EventSpec, totals: Event, questions: list[Event], problems: int, now_ms: int
) -> Iterator[Task]:
    """What needs somebody, the most urgent first. `problems` is the number of online payments with one."""
    unknown = sum(each["reason"] == "no_reference" for each in questions)
    sums = totals["payments"] or {"registrations": {}, "payers": 0}
    refunds = sums["registrations"].get("refund_owed", 0)
    keeps = sums["payers"] if event["status"] == "cancelled" else 0
    counted = (
        Task("payment_problems", "/payments", problems),
        Task("returned_mails", "/people?mail=returned", totals["returned_mails"]),
        Task("no_reference", "/payments", unknown),
        Task("unclear_payments", "/payments", len(questions) - unknown),
        Task("money_kept", "/actions?action=return_money", keeps),
        Task("refunds", "/people?payment=refund_owed", refunds),
    )
    yield from (task for task in counted if task.number)
    if event["status"] == "draft":
        yield from (Task(name, "/settings") for name in _lacking(event))
    if event["status"] == "open" and is_paid(event) and _transfers_ended(spec, now_ms):
        yield Task("transfers_ended", "/settings#payment", 1)
    if sale_of(event, now_ms).state == "planned":
        yield Task("planned", "/live")


async def _mail_tasks(visitor: Visitor) -> list[Task]:
    """Mail that does not work, or people who still wait because it did not."""
    state, page = visitor.call.mail_state, "/console/mail-account"
    if state is not MailState.WORKING:
        return [Task(f"mail_{state}", page, 1)]
    waiting = (
        0 if visitor.member.events else (await visitor.api.read(MailStatusOut, "/v1/mail-status")).waiting
    )
    return [Task("mail_waiting", page, waiting)] if waiting else []


async def _stalled_tasks(visitor: Visitor, event: Event) -> list[Task]:
    """One line for each kind of stalled work that concerns this event or several, leading to the oldest."""
    tasks, text = dict[str, Task](), visitor.text["jobs"]
    for work in (await visitor.api.read(StalledWorkList, "/v1/stalled-work")).items:
        if work.event not in (None, event["id"]):
            continue
        if work.job_kind:
            name, path = text["kinds"].get(work.job_kind, work.job_kind), f"/jobs/{work.id}"
        else:
            name, path = text["work"][work.kind.value], _STALLED_PAGES.get(work.kind, "/people")
        task = tasks.get(name, Task("stalled", path, 0, name))
        tasks[name] = task._replace(number=task.number + 1)
    return list(tasks.values())


def _transfers_ended(spec: EventSpec, now_ms: int) -> bool:
    """Whether the event takes only transfers, and the time for them is over."""
    terms = spec.payment
    if terms is None or terms.transfer is None or terms.online is not None or terms.at_door:
        return False
    return not terms.transfer.offered(now_ms, spec.starts_ms())


async def _restore_tasks(visitor: Visitor, event: Event) -> AsyncIterator[Task]:
    if not event["payment"] and not is_paid(event):
        return
    tasks = await visitor.api.get(f"/v1/events/{event['id']}/restore-tasks")
    if tasks["statements_due"]:
        yield Task(
            "statements_due",
            "/files",
            1,
            visitor.fmt.when(tasks["backup_at"], event["time_zone"], short=True),
        )
    if tasks["invoices_lost"]:
        yield Task(
            "invoices_lost",
            "/console/finances",
            1,
            visitor.fmt.when(tasks["backup_at"], event["time_zone"], short=True),
        )
    if tasks["unconfirmed_refunds"]:
        yield Task("unconfirmed_refunds", "/payments/refunds", tasks["unconfirmed_refunds"])


async def _online_tasks(visitor: Visitor, event: Event) -> AsyncIterator[Task]:
    """Online money that waits or is unaccounted for, and why nobody pays real money online."""
    account = await payment_account(visitor, event)
    for waiting in (await visitor.api.get("/v1/waiting-refunds"))["sums"] if account else ():
        for task, field in (("stop_refunds", "disputed_minor"), ("top_up", "amount_minor")):
            if waiting[field]:
                money = amount(waiting[field], waiting["currency"], visitor.language)
                yield Task(task, "/payments/online", 1, f"{money} ({waiting['provider'].capitalize()})")
    if account and (unaccounted := await count_unaccounted(visitor)):
        yield Task("unaccounted", UNACCOUNTED_PAGE, unaccounted)
    online = event["payment"] and event["payment"]["online"] and not visitor.member.events
    if online and account is None and event["status"] == "open" and is_paid(event):
        yield Task("no_account", _ACCOUNT, 1)
    if account and account["test"]:
        yield Task("practice" if account["provider"] == "practice" else "test_account", _ACCOUNT, 1)
    if account and (wrong := said(visitor, event, account["provider"])):
        yield Task("refused_price", "/tickets", 1, wrong)
    if account and event["status"] == "open":
        latest = (await visitor.api.get(f"/v1/events/{event['id']}/online-payments", limit=_LATEST))["items"]
        tried = next((each for each in latest if each["state"] != "waiting"), None)
        if tried is not None and tried["problem"]:
            yield Task("not_opened", "/payments/online", 1)


def _lacking(event: Event) -> Iterator[str]:
    """What a draft does not say yet, by the names of tasks."""
    payment = event["payment"] or {"transfer": None, "online": None}
    charges = any(each["price"]["amount_minor"] for each in event["categories"])
    if charges and not payment["transfer"] and not payment["online"]:
        yield "no_payment"
    if event["venue"] is None:
        yield "no_venue"
    if event["description"] is None:
        yield "no_description"


def _beside(visitor: Visitor, event: Event, choices: list[Event]) -> Event | None:
    """The earlier event to compare with: the chosen one, else the last one of the same name."""
    chosen = lenient_query(visitor.call.scope).get("beside") or cookies_of(visitor.call).get(_BESIDE, "")
    if chosen == _NONE:
        return None
    named = (each for each in choices if _name_of(each, visitor) == _name_of(event, visitor))
    return next((each for each in choices if each["id"] == chosen), next(named, None))


def _name_of(event: Event, visitor: Visitor) -> str:
    """An event's name without its year."""
    return re.sub(r"\W*\d+\W*", "", fold_name(best(event["title"], visitor)))


def _own_pools(event: Event, seats: Event) -> Mapping[str, int]:
    """How many there are of a ticket, by its key, if something limits only this one."""
    users: dict[str, list[str]] = {}
    for each in event["categories"]:
        for pool in each["pools"]:
            users.setdefault(pool, []).append(each["key"])
    own = [(users[each["key"]], each["capacity"]) for each in seats["pools"] if each["key"] in users]
    return {keys[0]: capacity for keys, capacity in own if len(keys) == 1}
