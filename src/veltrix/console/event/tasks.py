"""What needs the organizer of an event, each with the page that solves it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import Final, NamedTuple

from veltrix.console.common.event_sentences import EventSentences
from veltrix.console.common.events import payment_account
from veltrix.console.common.invoice_details import invoice_details, lacks_exemption_reason
from veltrix.console.common.pages import Visitor
from veltrix.console.common.provider_limits import refused_price_text
from veltrix.console.common.sale_status import sale_of
from veltrix.console.common.ticket_types import ticket_types
from veltrix.console.money.unaccounted_payments import UNACCOUNTED_PAGE, count_unaccounted
from veltrix.console.people.applications import takes_answers
from veltrix.domain.event import Event, EventSpec
from veltrix.jobs.stalls import WorkKind
from veltrix.kit.parts import Link, Tone
from veltrix.messaging.mail_accounts import MailStatusOut
from veltrix.organizers.bulk.job_operations import StalledWorkList
from veltrix.payments.bank.restore_operations import RestoreTasks
from veltrix.payments.bank.unmatched_operations import PaymentQuestionList
from veltrix.payments.online.accounting import WaitingRefunds
from veltrix.payments.online.operations import PaymentList
from veltrix.payments.online.webhook_monitor import organizers_with_refused_webhooks
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.notification.accounts import MailState
from veltrix.registrations.summaries import EventSummary
from veltrix.schemas.events import EventOut
from veltrix.site.common.draw_view import is_beacon_overdue

_ACCOUNT: Final = "/console/payment-account"
_MAIL_ACCOUNT: Final = "/console/mail-account"
_LATEST: Final = 20
"""Online payments among which one was tried: the others wait for their turn."""
_STALLED_PAGES: Final = {
    WorkKind.PAYMENT: "/payments/online",
    WorkKind.REFUND: "/payments/online",
    WorkKind.COMPARISON: _ACCOUNT,
    WorkKind.UNACCOUNTED_PAYMENT: UNACCOUNTED_PAGE,
    WorkKind.REFUND_FILE: "/payments",
}
_URGENCY: Final[tuple[Tone, ...]] = ("bad", "warn", "good")


class Task(NamedTuple):
    text: str
    link: Link | None
    tone: Tone


class _Need(NamedTuple):
    """`name` is that of its texts. `path` is a page of the event, unless it begins with `/console`; empty
    if the member cannot solve it. `said` is what only this event has to say. With a `number` of 0 there is
    nothing to do."""

    name: str
    path: str
    tone: Tone = "warn"
    number: int = 1
    said: str = ""


async def tasks_of(
    visitor: Visitor, event: EventOut, stored: Event, totals: EventSummary | None, documents: Documents
) -> list[Task]:
    """The most urgent first. `totals` is None while people are still being counted."""
    needs = [
        *await _mail(visitor),
        *[need async for need in _after_restore(visitor, event)],
        *await _stalled(visitor, event),
        *[need async for need in _unclear_payments(visitor, event)],
        *(_of_people(event, totals) if totals else ()),
        *_of_sale(visitor, event, stored.spec),
        *_of_draw(visitor, stored),
        *[need async for need in _vat(visitor, event)],
        *[need async for need in _online(visitor, event)],
    ]
    if event.payment and event.payment.online and not visitor.member.events:
        refusing = await organizers_with_refused_webhooks(documents, visitor.fmt.now_ms)
        needs.append(_Need("refused_webhooks", _ACCOUNT, "bad", stored.organizer in refusing))
    tasks = []
    for need in sorted((need for need in needs if need.number), key=lambda need: _URGENCY.index(need.tone)):
        words = visitor.text["tasks"][need.name]
        href = need.path if need.path.startswith("/console") else f"/console/events/{event.id}{need.path}"
        text = words["text"].format(count=need.number, said=need.said)
        tasks.append(Task(text, Link(words["link"], href) if need.path else None, need.tone))
    return tasks


async def _mail(visitor: Visitor) -> list[_Need]:
    if (state := visitor.call.mail_state) is not MailState.WORKING:
        return [_Need(f"mail_{state}", "" if visitor.member.events else _MAIL_ACCOUNT, "bad")]
    if visitor.member.events:
        return []
    waiting = (await visitor.api.read(MailStatusOut, "/v1/mail-status")).waiting
    return [_Need("mail_waiting", _MAIL_ACCOUNT, "bad", waiting)]


async def _after_restore(visitor: Visitor, event: EventOut) -> AsyncIterator[_Need]:
    if not event.payment and not _costs(event):
        return
    restore = await visitor.api.read(RestoreTasks, f"/v1/events/{event.id}/restore-tasks")
    backup = visitor.fmt.when(restore.backup_at, event.time_zone, short=True) if restore.backup_at else ""
    yield _Need("statements_due", "/payments/files", "bad", restore.statements_due, backup)
    yield _Need("invoices_lost", "/console/finances", "warn", restore.invoices_lost, backup)
    yield _Need("unconfirmed_refunds", "/payments/refunds", "bad", restore.unconfirmed_refunds)


async def _stalled(visitor: Visitor, event: EventOut) -> list[_Need]:
    """One line for each kind of stalled work that concerns this event or several, leading to the oldest."""
    needs, text = dict[str, _Need](), visitor.text["jobs"]
    for work in (await visitor.api.read(StalledWorkList, "/v1/stalled-work")).items:
        if work.event not in (None, event.id):
            continue
        if work.job_kind:
            name, path = text["kinds"].get(work.job_kind, work.job_kind), f"/jobs/{work.id}"
        else:
            name, path = text["work"][work.kind.value], _STALLED_PAGES.get(work.kind, "/people")
        need = needs.get(name, _Need("stalled", path, "bad", 0, name))
        needs[name] = need._replace(number=need.number + 1)
    return list(needs.values())


async def _unclear_payments(visitor: Visitor, event: EventOut) -> AsyncIterator[_Need]:
    if not event.payment:
        return
    problems = await visitor.api.read(PaymentList, f"/v1/events/{event.id}/online-payment-problems")
    yield _Need("payment_problems", "/payments", "bad", len(problems.items))
    questions = await visitor.api.read(PaymentQuestionList, f"/v1/events/{event.id}/payment-questions")
    unknown = sum(question.reason == "no_reference" for question in questions.items)
    yield _Need("no_reference", "/payments", "warn", unknown)
    yield _Need("unclear_payments", "/payments", "warn", questions.total - unknown)


def _of_people(event: EventOut, totals: EventSummary) -> Iterator[_Need]:
    yield _Need("returned_mails", "/people?mail=returned", "bad", totals.returned_mails)
    if event.status in ("open", "closed"):
        yield _Need("suspicious", "/people?suspicious=true", "warn", totals.suspicious_seats)
    if event.status == "open":
        yield _Need("turned_away", "/settings/unpaid", "warn", totals.turned_away)
    if takes_answers(event):
        yield _Need("applications", "/guests", "warn", totals.registrations.get("applied", 0))
    if sums := totals.payments:
        if event.status == "cancelled":
            yield _Need("money_kept", "/actions?action=return_money", "warn", sums.payers)
        yield _Need(
            "refunds", "/people?payment=refund_owed", "warn", sums.registrations.get("refund_owed", 0)
        )


def _of_sale(visitor: Visitor, event: EventOut, spec: EventSpec) -> Iterator[_Need]:
    fmt, terms = visitor.fmt, spec.payment
    only_transfer = terms.transfer if terms and terms.online is None and not terms.at_door else None
    if event.status == "open" and _costs(event) and only_transfer:
        has_ended = not only_transfer.offered(fmt.now_ms, spec.starts_ms())
        yield _Need("transfers_ended", "/settings#payment", "bad", has_ended)
    if (sale := sale_of(event, fmt.now_ms)).state == "planned":
        yield _Need("planned", "/live", "good", said=fmt.when(sale.opens_ms, event.time_zone, short=True))


def _of_draw(visitor: Visitor, event: Event) -> Iterator[_Need]:
    if is_beacon_overdue(event, visitor.fmt.now_ms):
        yield _Need("beacon_overdue", "/give-up-beacon" if visitor.api.may(Scope.WRITE) else "", "bad")
    needs_beacon = event.spec.draw and event.spec.draw.beacon and (not event.draw or event.draw.awaited_round)
    if needs_beacon and event.has_pending_draw and not visitor.console.settings.current.has_beacon_relays:
        yield _Need("no_relays", "", "bad")


async def _vat(visitor: Visitor, event: EventOut) -> AsyncIterator[_Need]:
    if event.status == "open" and _costs(event) and not EventSentences(visitor, event).tax_rates_bp:
        yield _Need("no_vat", "/vat", "bad", lacks_exemption_reason(visitor, await invoice_details(visitor)))


async def _online(visitor: Visitor, event: EventOut) -> AsyncIterator[_Need]:
    """Online money that waits or is unaccounted for, and why nobody pays real money online."""
    account = await payment_account(visitor, event)
    if account is None:
        needs_account = event.payment and event.payment.online and _costs(event) and not visitor.member.events
        if needs_account and event.status not in ("ended", "cancelled"):
            yield _Need("no_account", _ACCOUNT, "bad")
        return
    for waiting in (await visitor.api.read(WaitingRefunds, "/v1/waiting-refunds")).sums:
        for name, minor in (("stop_refunds", waiting.disputed_minor), ("top_up", waiting.amount_minor)):
            money = f"{visitor.fmt.money(minor, waiting.currency)} ({waiting.provider.capitalize()})"
            yield _Need(name, "/payments/online", "bad", bool(minor), money)
    yield _Need("unaccounted", UNACCOUNTED_PAGE, "warn", await count_unaccounted(visitor))
    if account.test:
        yield _Need("practice" if account.provider == "practice" else "test_account", _ACCOUNT)
    if refusal := refused_price_text(visitor, event, account.provider):
        yield _Need("refused_price", "/tickets", "bad", said=refusal)
    if event.status == "open":
        latest = await visitor.api.read(PaymentList, f"/v1/events/{event.id}/online-payments", limit=_LATEST)
        tried = next((payment for payment in latest.items if payment.state != "waiting"), None)
        yield _Need("not_opened", "/payments/online", "warn", bool(tried and tried.problem))


def _costs(event: EventOut) -> bool:
    return any(ticket.may_cost for ticket in ticket_types(event))
