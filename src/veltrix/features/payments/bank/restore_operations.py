"""API operations for the organizer's payment tasks after a backup was restored.

Changes since the backup are lost. So bank statements must be imported again, and the organizer must confirm
which refunds the bank has already sent.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.features.payments.bank.refund_files import RefundFiles
from veltrix.features.payments.bank.refund_list import BankRefund
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.system import Clock


class RestoreTasks(msgspec.Struct):
    """The tasks left by the last restore of a backup; `backup_at` is null if there was none. While
    `statements_due`, upload the bank statements since that time again. `unconfirmed_refunds` counts the
    registrations whose refund by bank transfer may have been sent since. For a week, `invoices_lost` warns
    that invoices and credit notes issued since are unknown here."""

    backup_at: str | None
    statements_due: bool
    unconfirmed_refunds: int
    invoices_lost: bool


class RefundConfirmation(msgspec.Struct, forbid_unknown_fields=True):
    """Whether the bank has `sent` the unconfirmed refunds: all of the event, or those that are listed with
    these `registrations`. `order` chooses among several payers."""

    sent: bool
    registrations: Annotated[list[str], Meta(max_length=limits.PAGE_MAX_ROWS)] | UnsetType = UNSET
    order: str | UnsetType = UNSET

    def covers(self, refund: BankRefund) -> bool:
        is_selected = self.registrations is UNSET or refund.registration.id in self.registrations
        return is_selected and self.order in (UNSET, refund.parts[0].payer.contact.order)


class RestoreOperations:
    def __init__(
        self,
        clock: Clock,
        restores: RestoreStore,
        unconfirmed: UnconfirmedRefunds,
        files: RefundFiles,
        issues_invoices: Callable[[str], Awaitable[bool]],
    ) -> None:
        self._clock = clock
        self._restores = restores
        self._unconfirmed = unconfirmed
        self._files = files
        self._issues_invoices = issues_invoices

    @Operation(
        "GET",
        "/v1/events/{event}/restore-tasks",
        "getRestoreTasks",
        "Read the open tasks after a restore",
        ORGANIZER,
        scope=Scope.READ,
        returns="The tasks",
        problems=("unknown_event",),
    )
    async def read_tasks(self, event: Event) -> RestoreTasks:
        restore = await self._restores.last()
        payment_terms = event.spec.payment
        if restore is None:
            return RestoreTasks(
                backup_at=None, statements_due=False, unconfirmed_refunds=0, invoices_lost=False
            )
        # `holds_until_ms` ends the grace period in which lost bank transfers can be recorded again.
        is_recent = self._clock.now_ms() < restore.holds_until_ms
        statements_due = (
            payment_terms is not None
            and payment_terms.transfer is not None
            and event.created_ms < restore.restored_ms
            and restore.backup_ms < event.spec.effective_end_ms()
            and is_recent
            and not await self._restores.has_statement(event, restore)
        )
        has_paid_tickets = any(ticket_type.price_minor for ticket_type in event.spec.ticket_types)
        invoices_lost = is_recent and has_paid_tickets and await self._issues_invoices(event.organizer)
        unconfirmed_count = len(await self._unconfirmed.registrations(event))
        return RestoreTasks(
            format_timestamp(restore.backup_ms), statements_due, unconfirmed_count, invoices_lost
        )

    @Operation(
        "POST",
        "/v1/events/{event}/transfer-refunds/confirm",
        "confirmTransferRefunds",
        "Mark unconfirmed refunds as sent or unsent",
        ORGANIZER,
        "Use this after a restore. Refunds that were sent are recorded, without a mail. The others can go "
        "into a file. For refunds that are in a file, mark the file as sent or discard it. Repeating it "
        "changes nothing.",
        scope=Scope.WRITE,
        example={"sent": False},
        problems=("unknown_event", "upgrade_in_progress"),
    )
    async def confirm(self, key: ApiKey, body: RefundConfirmation, event: Event) -> None:
        await self._files.confirm(event, key.can_access_event, body.covers, sent=body.sent)
