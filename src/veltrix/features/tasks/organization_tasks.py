"""Finds the to-do items (tasks) whose causes are cheap to read for all of an organizer's events at once.

`TaskList` calls `find` for every listing. A task groups the cases of one kind, as in "2 disputes to answer",
and belongs to one event, or to the whole organization if its event id is empty. The caller drops tasks with a
count of 0, so the finders yield counts without checking them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain.circuit_breakers import TargetState
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.times import known_or
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.features.door.access import DoorAccess
from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.messaging.bounce_inboxes import BounceInboxes
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.messaging.unsent_mails import UnsentMails
from veltrix.features.payments.bank.unmatched_payments import (
    Reason,
    UnmatchedPaymentStore,
    deduplicate_by_payment,
)
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.provider_limits import refused_price
from veltrix.features.payments.online.records import DISPUTE, LOST_DISPUTE
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.features.payments.online.unaccounted import UnaccountedStore
from veltrix.features.payments.online.webhook_monitor import organizers_with_refused_webhooks
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.features.series.records import template_title
from veltrix.features.tasks.change_tasks import ChangeTaskFinder
from veltrix.features.tasks.kinds import PAYMENT_ACCOUNT_PAGE, Task, TaskKind
from veltrix.features.tasks.unsellable import (
    is_locked_by_expired_codes,
    oversized_ticket_types,
    ticket_types_without_entrance,
    unbookable_rooms,
    unsellable_seats,
    unsellable_slot_places,
)
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.jobs.stalls import Stalls, WorkKind
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.records.restores import RestoreStore, end_of_minute
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.schemas.unsupported_pairs import unsupported_pairs
from veltrix.ports.event_query import UPCOMING, EventOrder, EventQuery
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.queries import EventView
from veltrix.ports.registration import NotificationPorts, Ports

_BEACON_RELAY_TASK_MS: Final = 30_000
"""How long a closed draw may wait for a beacon relay before a task reports that no relay is available."""

_STALLED_PAGES: Final = {
    WorkKind.PAYMENT: "/payments/online",
    WorkKind.REFUND: "/payments/online",
    WorkKind.COMPARISON: PAYMENT_ACCOUNT_PAGE,
    WorkKind.STATEMENT: PAYMENT_ACCOUNT_PAGE,
    WorkKind.UNACCOUNTED_PAYMENT: TaskKind.UNACCOUNTED.spec.path,
    WorkKind.BOUNCES: TaskKind.INBOX_FAILING.spec.path,
    WorkKind.REFUND_FILE: "/payments",
}
"""The console page to which the task for each kind of delayed background work links."""


@dataclass(frozen=True)
class OrganizationTaskFinder:
    ports: Ports
    notification: NotificationPorts
    settings: LiveSettings
    mail_states: MailStates
    backlog: MailBacklog
    unsent: UnsentMails
    inboxes: BounceInboxes
    stalls: Stalls
    jobs: JobRunner
    payments: OnlinePayments
    unmatched: UnmatchedPaymentStore
    unaccounted: UnaccountedStore
    invoice_details: InvoiceDetailsOperations
    restores: RestoreStore
    files: AnswerFileStore
    changes: ChangeTaskFinder
    name_expiry: ExpiryStore
    doors: DoorAccess

    async def find(self, organizer: str, views: Sequence[EventView]) -> list[Task]:
        upcoming = [view for view in views if view.event.status in UPCOMING]
        paid_events = [view.event for view in upcoming if costs_money(view.event)]
        finders = (
            self._mail_tasks(organizer),
            self._restore_tasks(organizer, views),
            self._stalled_work(organizer),
            self._webhook_tasks(organizer),
            self._expiring_names(organizer),
            self._ending_door_links(organizer),
            self._upload_tasks(organizer, upcoming),
            self._payment_tasks(organizer, upcoming),
            self._waiting_refunds(organizer),
            self._provider_tasks(organizer),
            self._payment_account_tasks(organizer, paid_events),
            self._vat_tasks(organizer, paid_events),
            self.changes.find(organizer, upcoming),
            self.changes.find_pass_tasks(organizer),
            self.changes.find_vat_tasks(organizer),
            self.changes.find_consent_tasks(organizer),
        )
        tasks = [task for finder in finders async for task in finder]
        return tasks + [task for view in upcoming for task in self._sale_tasks(view)]

    async def _mail_tasks(self, organizer: str) -> AsyncIterator[Task]:
        if await self.inboxes.fault(organizer):
            yield Task(TaskKind.INBOX_FAILING)
        state = await self.mail_states.of(organizer)
        if state is MailState.WORKING:
            yield Task(TaskKind.MAIL_DEFERRED, count=await self.mail_states.count_deferred(organizer))
            yield Task(TaskKind.MAIL_WAITING, count=await self.unsent.count_waiting(organizer))
            if await self.backlog.is_over_limit(organizer):
                yield Task(TaskKind.MAIL_OVER_LIMIT)
        else:
            yield Task(TaskKind.MAIL_FAILING if state is MailState.FAILING else TaskKind.MAIL_NOT_SET_UP)

    async def _restore_tasks(self, organizer: str, views: Sequence[EventView]) -> AsyncIterator[Task]:
        """Yield the tasks that follow a restore from backup."""
        if (restore := await self.restores.last()) is None:
            return
        if await self.restores.is_announced(organizer):
            from_ms = await self.restores.lost_from_ms(organizer, restore)
            times = map(format_timestamp, (from_ms, end_of_minute(restore.restored_ms)))
            first = await self.ports.queries.events(EventQuery(organizer, order=EventOrder.ID), "", 1)
            yield Task(TaskKind.RESTORED, values=(*times, first[0].event.spec.time_zone if first else "UTC"))
            for event in (view.event for view in views):
                if event.spec.hall and event.status in UPCOMING and event.created_ms <= restore.restored_ms:
                    yield Task(TaskKind.RESOLD_SEATS, event.id)
        for event, pause in await self.restores.paused(self.ports.queries, organizer, prune=True):
            # Each kind of pause has a task kind of the same name.
            yield Task(TaskKind[pause.upper()], event.id)

    async def _stalled_work(self, organizer: str) -> AsyncIterator[Task]:
        """Yield a task for each event and kind of stalled background work, linking to its oldest item."""
        # The key is the event id, followed by the group and name of the work's label in the text catalogue.
        paths = defaultdict[tuple[str, str, str], list[str]](list)
        for stall in await self.stalls.of_organizer(organizer):
            if stall.kind is WorkKind.JOB and (job := await self.jobs.records.get(organizer, stall.id)):
                paths[stall.event, "kinds", job.value.kind].append(f"/jobs/{stall.id}")
            else:
                paths[stall.event, "work", stall.kind.value].append(_STALLED_PAGES.get(stall.kind, ""))
        for (event_id, group, name), pages in paths.items():
            yield Task(TaskKind.STALLED, event_id, len(pages), values=(group, name), path=pages[0])

    async def _webhook_tasks(self, organizer: str) -> AsyncIterator[Task]:
        endpoints = await self.notification.notification_settings.endpoints(organizer)
        if enabled := [endpoint.id for endpoint in endpoints if endpoint.enabled]:
            targets = await self.notification.deliveries.targets(enabled)
            disabled = [target.name for target in targets if target.state is TargetState.DISABLED]
            yield Task.from_cases(TaskKind.WEBHOOKS_DISABLED, event="", cases=disabled)

    async def _expiring_names(self, organizer: str) -> AsyncIterator[Task]:
        if record := await self.name_expiry.find(organizer):
            erases_at = format_timestamp(record.value.erases_ms)
            yield Task(TaskKind.NAMES_EXPIRING, count=record.value.announced, values=(erases_at,))

    async def _ending_door_links(self, organizer: str) -> AsyncIterator[Task]:
        for link, series in await self.doors.ending_series_links(organizer):
            title = template_title(series.template)
            yield Task(
                TaskKind.DOOR_LINK_ENDING,
                values=(
                    link.series,
                    title["values"][title["default"]],
                    format_timestamp(link.until_ms - 1),
                    series.zone,
                ),
                path=f"/console/series/{link.series}/door",
            )

    async def _upload_tasks(self, organizer: str, upcoming: Sequence[EventView]) -> AsyncIterator[Task]:
        events = [view.event for view in upcoming if view.event.spec.form.file_keys]
        if events and await self.files.is_full(organizer, self.settings.current.answer_files_max_bytes):
            for event in events:
                yield Task(TaskKind.UPLOADS_FULL, event.id)

    async def _payment_tasks(self, organizer: str, upcoming: Sequence[EventView]) -> AsyncIterator[Task]:
        """Yield the tasks for payment problems, each with its next deadline.

        An unmatched transfer is due when its event starts.
        """
        # Both are keyed by (task kind, event id). `deadlines` has each case's deadline, or 0 if it has none.
        deadlines = defaultdict[tuple[TaskKind, str], dict[str, int]](dict)
        refund_orders = defaultdict[tuple[TaskKind, str], set[str]](set)
        for payment in await self.payments.problems.list_indexed(organizer):
            event_id = payment.document.event
            for problem in await self.payments.problems.open_problems(payment):
                if problem == DISPUTE:
                    deadlines[TaskKind.DISPUTES, event_id][payment.id] = payment.value.respond_by_ms
                elif problem == LOST_DISPUTE:
                    deadlines[TaskKind.LOST_DISPUTES, event_id][payment.id] = 0
                else:
                    # Any other problem is the id of a failed refund.
                    deadlines[TaskKind.FAILED_REFUNDS, event_id][f"{payment.id}/{problem}"] = 0
                    refund_orders[TaskKind.FAILED_REFUNDS, event_id].update(
                        refund.registration for refund in payment.value.refunds if refund.id == problem
                    )
        specs = {view.event.id: view.event.spec for view in upcoming}
        for unmatched_payment in deduplicate_by_payment(await self.unmatched.list_open(organizer)):
            event_id = unmatched_payment.document.event
            lacks_reference = unmatched_payment.value.reason is Reason.NO_REFERENCE
            kind = TaskKind.NO_REFERENCE if lacks_reference else TaskKind.UNCLEAR_PAYMENTS
            deadlines[kind, event_id][unmatched_payment.id] = (
                known_or(specs[event_id].starts_ms(), 0) if event_id in specs else 0
            )
        # Payments or refunds that the provider has, but Veltrix cannot account for.
        # Items that are settled together form a group, which counts as one case.
        for group in reversed(await self.unaccounted.unsettled(organizer)):
            deadlines[TaskKind.UNACCOUNTED, ""][group[0].id] = 0
        now_ms = self.ports.clock.now_ms()
        for (kind, event_id), deadline_by_case in deadlines.items():
            next_ms = min((due_ms for due_ms in deadline_by_case.values() if due_ms > now_ms), default=0)
            task = Task.from_cases(kind, event_id, list(deadline_by_case), next_ms)
            yield msgspec.structs.replace(task, refunds_of=frozenset(refund_orders[kind, event_id]))

    async def _waiting_refunds(self, organizer: str) -> AsyncIterator[Task]:
        """Yield the tasks for refunds that wait because the balance at the payment provider is too low.

        The organizer should top up the balance, or stop a refund whose money was already charged back. All
        events share the balance, so a task links to the event of the first affected payment.
        """
        amounts = defaultdict[tuple[TaskKind, str, str], dict[str, int]](dict)
        for entry in await self.payments.problems.waiting.entries(organizer):
            waiting = entry.value
            kind = TaskKind.STOP_REFUNDS if waiting.disputed_minor else TaskKind.TOP_UP
            amounts[kind, waiting.provider, waiting.currency][entry.id] = (
                waiting.disputed_minor or waiting.amount_minor
            )
        for (kind, provider, currency), by_payment in amounts.items():
            path = TaskKind.UNACCOUNTED.spec.path
            if payment := await self.payments.records.get(organizer, next(iter(by_payment))):
                path = f"/console/events/{payment.document.event}{kind.spec.path}"
            yield Task(kind, values=(provider, currency), amount_minor=sum(by_payment.values()), path=path)

    async def _provider_tasks(self, organizer: str) -> AsyncIterator[Task]:
        affected_organizers = await organizers_with_refused_webhooks(
            self.ports.documents, self.ports.clock.now_ms()
        )
        if organizer in affected_organizers:
            yield Task(TaskKind.REFUSED_WEBHOOKS)
        if (
            account := await self.payments.accounts.current_account(organizer)
        ) and not account.reads_disputes:
            yield Task(TaskKind.DISPUTES_UNREADABLE)
        if account and account.is_balance_refused(self.payments.accounts.traits(account)):
            yield Task(TaskKind.BALANCE_UNREADABLE)

    async def _payment_account_tasks(
        self, organizer: str, paid_events: Sequence[Event]
    ) -> AsyncIterator[Task]:
        online = [event for event in paid_events if event.spec.payment and event.spec.payment.online]
        if not online:
            return
        account = await self.payments.accounts.current_account(organizer)
        if account is None:
            yield Task(TaskKind.NO_ACCOUNT)
            return
        if account.test:
            yield Task(
                TaskKind.TEST_MODE if account.provider == TEST_MODE_PROVIDER else TaskKind.TEST_ACCOUNT
            )
        for event in online:
            if refusal := refused_price(self.payments.accounts.traits(account), _payable_prices(event)):
                values = account.provider, refusal.why, refusal.currency, str(refusal.limit_minor)
                yield Task(TaskKind.REFUSED_PRICE, event.id, values=values, amount_minor=refusal.price_minor)

    async def _vat_tasks(self, organizer: str, paid_events: Sequence[Event]) -> AsyncIterator[Task]:
        """Yield a task for each open event without VAT rates, unless the organizer is exempt or issues
        receipts.
        """
        if not await self.invoice_details.exist(organizer):
            return
        details = await self.invoice_details.load(organizer)
        if details.exempt or details.receipts:
            return
        for event in paid_events:
            if event.status is EventStatus.OPEN and not _has_vat(event):
                yield Task(TaskKind.NO_VAT, event.id)

    def _sale_tasks(self, view: EventView) -> Iterator[Task]:
        """Yield the tasks for problems with an event's ticket sale or draw."""
        event = view.event
        spec = view.event.spec
        now_ms = self.ports.clock.now_ms()
        if event.status is EventStatus.OPEN:
            yield Task(TaskKind.TURNED_AWAY, event.id, count=view.counters.turned_away(now_ms))
            yield Task(TaskKind.UNSELLABLE_SLOTS, event.id, count=unsellable_slot_places(spec))
            yield Task(TaskKind.UNSELLABLE_SEATS, event.id, count=unsellable_seats(spec))
            yield Task(TaskKind.OVERSIZED_TICKETS, event.id, count=oversized_ticket_types(spec))
            yield Task(TaskKind.UNBOOKABLE_ROOMS, event.id, count=unbookable_rooms(spec))
            if is_locked_by_expired_codes(spec, now_ms):
                yield Task(TaskKind.CODES_EXPIRED, event.id)
            terms = spec.payment
            only_transfer = terms.transfer if terms and terms.online is None and not terms.at_door else None
            if only_transfer and costs_money(event) and not offers_transfer(spec, now_ms):
                yield Task(TaskKind.TRANSFERS_ENDED, event.id)
        yield Task(TaskKind.NO_ENTRANCE, event.id, count=ticket_types_without_entrance(spec))
        for pair in unsupported_pairs(spec):  # two features that do not work together
            yield Task(TaskKind.UNSUPPORTED_PAIR, event.id, values=(pair.code,))
        # A draw fetches public randomness (the beacon) from relay servers. Relays that stay silent for too
        # long count as missing.
        if event.is_beacon_overdue(now_ms):
            yield Task(TaskKind.BEACON_OVERDUE, event.id)
        # `spec.draw` has the draw's settings, and `event.draw` its progress once the entries have closed.
        needs_beacon = spec.draw and spec.draw.beacon and (not event.draw or event.draw.awaited_round)
        waited_ms = now_ms - event.draw.closed_ms if event.draw and event.draw.awaits_relay else 0
        has_relay = self.settings.current.has_beacon_relays and waited_ms < _BEACON_RELAY_TASK_MS
        if needs_beacon and event.has_pending_draw and not has_relay:
            yield Task(TaskKind.NO_RELAYS, event.id)


def costs_money(event: Event) -> bool:
    return any(ticket_type.may_cost for ticket_type in event.spec.ticket_types)


def _has_vat(event: Event) -> bool:
    return any(ticket_type.tax_rates_bp for ticket_type in event.spec.ticket_types if ticket_type.price_minor)


def _payable_prices(event: Event) -> Iterator[tuple[int, str]]:
    """Yield the prices that may be paid on their own. Add-ons count only if there is a free ticket."""
    tickets = [ticket_type for ticket_type in event.spec.ticket_types if ticket_type.addon_to is None]
    has_free_ticket = not all(ticket.price_minor for ticket in tickets)
    for ticket_type in event.spec.ticket_types if has_free_ticket else tickets:
        if ticket_type.price_minor:
            yield ticket_type.minimum_minor or ticket_type.price_minor, ticket_type.currency
