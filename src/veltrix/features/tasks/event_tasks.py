"""Finds the organizer's to-do items (tasks) that need separate queries for each event.

A task such as "3 applications to answer" has cases, here the ids of three registrations. Most cases come from
the event's order rows, which list the newest first.

`compute` finds the tasks that change only when the event publishes a fact, so `TaskList` caches them until
the next fact. `poll` finds the tasks that can change at any time.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.times import known_or
from veltrix.domain.figures import total_of
from veltrix.domain.money.transfer_calendar import grace_end_ms
from veltrix.domain.orders.registration import SEATED
from veltrix.domain.statement import statement_of
from veltrix.features.answer_files.downloads import active_files
from veltrix.features.invitations.answers import answer_of
from veltrix.features.invitations.delivery import deliveries_of
from veltrix.features.invitations.schemas import InvitationAnswer, InvitationDelivery
from veltrix.features.invitations.store import InvitationStore
from veltrix.features.payments.bank.restore_operations import RestoreOperations
from veltrix.features.payments.bank.statement_times import StatementTimeStore
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.features.registrations.order_rows.figures import HOUR_MS, stored_figures
from veltrix.features.registrations.order_rows.reader import EventOrders, OrderRows
from veltrix.features.registrations.people import People
from veltrix.features.tasks.kinds import Task, TaskKind
from veltrix.features.tasks.organization_tasks import costs_money
from veltrix.formats.encoding.requested_files import ticket_type_questions, unanswered_by_ticket
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.event_query import UPCOMING
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_RECENT_PAYMENTS_MAX: Final = 20
"""How many of an event's newest online payments are read to find the last attempt."""
_ORDER_ROWS_TIMEOUT_S: Final = 1.0
"""How long to wait for an event's order rows to catch up with the ledger."""
_STATEMENT_LEAD_MS: Final = 86_400_000
"""How long before an unpaid order expires the organizer is asked to import a bank statement."""
_STATEMENT_VALID_MS: Final = 2 * 86_400_000
"""No bank statement is requested for an order that expires within this time after the last import."""


@dataclass(frozen=True)
class EventTaskFinder:
    ports: Ports
    orders: OrderRows
    people: People
    payments: RecordStore[PaymentRecord]
    restores: RestoreOperations
    statement_times: StatementTimeStore
    invitations: InvitationStore
    deliveries: Deliveries
    accounts: AccountStore

    async def compute(self, event: Event) -> tuple[list[Task], int, int, list[int]] | None:
        """Compute the event's cacheable tasks and totals, or return None if that would take long.

        Return the tasks, the number of tickets sold, the sales in minor units, and `expiries_ms` for `poll`.
        """
        try:
            async with asyncio.timeout(_ORDER_ROWS_TIMEOUT_S):
                orders = await self.orders.of_event(event.id)
        except TimeoutError:
            return None

        async def task_for(kind: TaskKind, label: Label, deadline_ms: int = 0) -> Task:
            return Task.from_cases(kind, event.id, await orders.ids(label), deadline_ms)

        tasks = [await self._refunds(event, orders)]
        starts_ms = _start_deadline_ms(event)
        if not event.spec.archived:
            tasks.append(await task_for(TaskKind.REFUNDS_ELSEWHERE, Label.REFUND_ELSEWHERE))
            tasks.append(await task_for(TaskKind.CANCELLED_DAY_TICKETS, Label.CANCELLED_DAY))
            tasks.append((await task_for(TaskKind.LOST_ADDRESSES, Label.LOST_ADDRESS)).linked_to_orders())
        if event.status in UPCOMING and event.spec.slot_rows:
            tasks.append(await task_for(TaskKind.MISSING_SLOTS, Label.SLOT, starts_ms))
        expiries_ms = []
        if event.status in UPCOMING:
            # The search for suspicious unpaid orders may end before it has seen all of them.
            unpaid = await self.people.suspicious(event, orders)
            if not unpaid.complete:
                return None
            # Of the hours in which bank transfers are due, keep those that no grace period follows.
            hours_ms = sorted(int(hour) * HOUR_MS for hour in orders.totals["transfer_hours"])
            expiries_ms = [hour_ms for hour_ms in hours_ms if grace_end_ms(event.spec, hour_ms) <= hour_ms]
            tasks += [
                await task_for(TaskKind.APPLICATIONS, Label.APPLIED, starts_ms),
                await self._overdue_transfers(event, orders),
                await task_for(TaskKind.SHORTFALLS, Label.SHORTFALL, starts_ms),
                await task_for(TaskKind.MIXED_MONEY, Label.MIXED_MONEY, starts_ms),
                Task(TaskKind.SUSPICIOUS, event.id, sum(group.ticket_count for group in unpaid.suspicious)),
            ]
        if event.status in UPCOMING and event.spec.form.file_keys:
            tasks.append(await self._missing_files(event))
        if event.status in UPCOMING and ticket_type_questions(event.spec.form):
            tasks.append(await self._missing_answers(event))
        if event.status is EventStatus.CANCELLED and not event.spec.archived:
            tasks.append(Task(TaskKind.MONEY_KEPT, event.id, orders.count(Label.MONEY_KEPT)))
        figures = total_of(stored_figures(orders.totals, with_test_mode=False).values())
        return [task for task in tasks if task.count], figures.tickets, figures.sales_minor, expiries_ms

    async def _missing_files(self, event: Event) -> Task:
        """Return the task for orders that have yet to upload a file that the registration form asks for."""
        order_ids = [order async for order, file in active_files(self.ports, event, SEATED) if file.is_due]
        newest_first = list(dict.fromkeys(order_ids))[::-1]
        return Task.from_cases(TaskKind.MISSING_FILES, event.id, newest_first, _start_deadline_ms(event))

    async def _missing_answers(self, event: Event) -> Task:
        """Return the task for orders with an unused ticket that lacks an answer which its type requires."""
        form = event.spec.form
        type_keys = {key for question in ticket_type_questions(form) for key in question.asked_with}
        order_ids = []
        async for page in registration_pages(self.ports.queries, Filter(event.id, SEATED)):
            orders_with_questions = [
                order
                for order in page
                if any(ticket.ticket_type in type_keys for ticket in order.places(with_ended=True))
            ]
            for order, data in zip(
                orders_with_questions,
                await decrypt_registrations(self.ports.vault, orders_with_questions),
                strict=True,
            ):
                unanswered = unanswered_by_ticket(form, order, data)
                if any(
                    ticket.number in unanswered and not ticket.is_checked_in(None)
                    for ticket in order.tickets(with_ended=True)
                ):
                    order_ids.append(order.id)
        task = Task.from_cases(TaskKind.MISSING_ANSWERS, event.id, order_ids[::-1], _start_deadline_ms(event))
        return task.linked_to_orders()

    async def _overdue_transfers(self, event: Event, orders: EventOrders) -> Task:
        """Return the task for overdue bank transfers, with the oldest order's deadline."""
        order_ids = await orders.ids(Label.TRANSFER)
        oldest = await self.ports.queries.registration(order_ids[-1]) if order_ids else None
        deadline_ms = oldest.hold_deadline_ms if oldest else None
        return Task.from_cases(TaskKind.TRANSFERS_OVERDUE, event.id, order_ids, deadline_ms or 0)

    async def _refunds(self, event: Event, orders: EventOrders) -> Task:
        """Return the task for refunds that the organizer owes.

        Refunds that the payment provider handles automatically are excluded, but only the newest
        `TASK_CASES_MAX` orders are checked for that.
        """
        order_ids = [
            order_id
            for position, order_id in enumerate(await orders.ids(Label.REFUND_OWED))
            if position >= limits.TASK_CASES_MAX or await self._needs_organizer(event, order_id)
        ]
        return Task.from_cases(TaskKind.REFUNDS, event.id, order_ids)

    async def _needs_organizer(self, event: Event, registration_id: str) -> bool:
        """Whether a refund needs a person: it is undecided, has failed, or is for money not paid online."""
        registration = await self.ports.queries.registration(registration_id)
        return registration is not None and any(
            line.undecided_minor or line.failed_minor or line.payment.source is not MoneySource.PROVIDER
            for line in statement_of(event, registration).payments
            if line.refundable_minor
        )

    async def poll(self, event: Event, expiries_ms: Sequence[int]) -> AsyncIterator[Task]:
        """Yield the tasks whose causes publish no fact, and so must be polled.

        `expiries_ms` are the hours in which unpaid bank transfer orders expire without a grace period.
        """
        spec = event.spec
        if not spec.has_ended(self.ports.clock.now_ms()):
            bounced = sorted(await self.people.bounces.bounced_registrations(event.id))
            yield Task.from_cases(TaskKind.RETURNED_MAILS, event.id, bounced, _start_deadline_ms(event))
            if expiries_ms and await self._needs_statement(event, expiries_ms):
                yield Task(TaskKind.TRANSFERS_DUE, event.id)
        if event.status is EventStatus.OPEN and spec.payment and spec.payment.online:
            recent_payments = await self.payments.page(event.organizer, _RECENT_PAYMENTS_MAX, event=event.id)
            last_attempt = next(
                (record for record in recent_payments if record.value.stage is not Stage.WAITING), None
            )
            if last_attempt and last_attempt.value.problem:
                account = await self.accounts.current_account(event.organizer)
                # Report that a payment could not be opened, unless the account was checked afterwards.
                if account is None or account.checked_ms <= last_attempt.document.created_ms:
                    yield Task(TaskKind.NOT_OPENED, event.id)
        if event.status is EventStatus.OPEN:
            invitations = await self._undeliverable_invitations(event)
            yield Task.from_cases(
                TaskKind.RETURNED_INVITATIONS, event.id, invitations, _start_deadline_ms(event)
            )
        if spec.payment or costs_money(event):
            # Restoring a backup loses the later bank statements, invoices and refunds. Without a restore,
            # the counts are 0, and the caller drops these tasks.
            restore = await self.restores.read_tasks(event)
            backup_time_and_zone = restore.backup_at or "", spec.time_zone
            yield Task(
                TaskKind.STATEMENTS_DUE, event.id, int(restore.statements_due), values=backup_time_and_zone
            )
            yield Task(TaskKind.INVOICES_LOST, count=int(restore.invoices_lost), values=backup_time_and_zone)
            yield Task(TaskKind.UNCONFIRMED_REFUNDS, event.id, restore.unconfirmed_refunds)
            if restore.invoices_lost:
                withheld = await (await self.orders.of_event(event.id)).ids(Label.WITHHELD_INVOICE)
                yield Task.from_cases(TaskKind.WITHHELD_INVOICES, event.id, withheld)

    async def _needs_statement(self, event: Event, expiries_ms: Sequence[int]) -> bool:
        """Return whether a bank statement should be imported, because an unpaid order expires soon and its
        transfer may have arrived since the last statement.
        """
        checked_until_ms = await self.statement_times.last_ms(event) + _STATEMENT_VALID_MS
        soon_ms = self.ports.clock.now_ms() + _STATEMENT_LEAD_MS
        return any(checked_until_ms < expiry_ms <= soon_ms for expiry_ms in expiries_ms)

    async def _undeliverable_invitations(self, event: Event) -> list[str]:
        """Return the numbers of the undeliverable invitations that have no answer."""
        failed = []
        async for block in self.invitations.blocks(event.organizer, event.id):
            states = await deliveries_of(self.deliveries, block.invitations)
            failed += [
                invitation
                for invitation in reversed(block.invitations)
                if states[invitation.number] is InvitationDelivery.UNDELIVERABLE
            ]
        if not failed:
            return []
        guests = await self.people.guest_list(event.id)
        return [
            str(invitation.number)
            for invitation in failed
            if answer_of(invitation, guests) is InvitationAnswer.NONE
        ]


def _start_deadline_ms(event: Event) -> int:
    """Return the event's start as a task's deadline, skipping days that took place. 0 if it is unknown."""
    return known_or(event.spec.remainder().starts_ms(), 0)
