"""Issues and corrects, in the background, the invoices of orders that span several registrations.

For example, Ada orders four occurrences of a workshop together (a "booking"). She has four registrations but
one invoice, which is stored in one of them, the billing registration. The business rules see only one
occurrence at a time, so they cannot correct the invoice when she cancels another. Instead:

1. A reaction calls `review`, which loads the order's `Bill`: its charges, invoices and credit notes.
2. If charges and invoice disagree, it stores an `InvoiceCheck` for any server process to pick up.
3. `_reconcile` submits the command that replaces the invoice.

Reads are preceded by `queries.sync_reads()`, because a replaced database primary could return stale data.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.facts import INVOICE_ISSUED, NumberedFact
from veltrix.domain.money.invoicing import invoice_payload, is_rebooked, transferred_ticket_numbers
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.billing import order_awaiting_invoice
from veltrix.features.invoices.bills import Bill, Bills, orders_of
from veltrix.features.invoices.number_prefixes import InvoicePrefixOperations
from veltrix.features.journal.conversion import concerns_journal
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.registration import Ports

_RETRY_MS: Final = 1_000
_NEVER: Final = 0
"""The `due_ms` of a finished check."""


class InvoiceCheck(msgspec.Struct):
    """A stored task to update the invoice of an order that last changed at `changed_ms`."""

    order: str
    registration: str
    changed_ms: int
    corrects_vat: bool = False
    """Whether an invoice is also replaced if only its VAT rates are wrong."""


class InvoiceReconciler:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        system_commands: SystemCommands,
        bills: Bills,
        prefixes: InvoicePrefixOperations,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self._ports = ports
        self._commands = system_commands
        self.bills = bills
        self._prefixes = prefixes
        self._checks = RecordStore(ports.documents, signer, ports.entropy, "invoice_check", InvoiceCheck)
        self.work = DueWork(WorkKind.INVOICE, self._checks, self._step, retries)
        self.reaction = Reaction(ReactionName.INVOICES, reactions, _subject_of, self._review_orders)

    async def review(self, registration: Registration, order: str) -> None:
        """Schedule the work that the order's invoice needs, if any."""
        bill = await self.bills.load(registration, order)
        if not _needs_work(bill):
            return
        now_ms = self._ports.clock.now_ms()
        # A booking's registrations change one by one. Each change postpones the check, so that cancelling
        # three occurrences yields one correction. A move to another occurrence at the same price does not
        # wait.
        is_debounced = bill.documents and bill.parts.is_booking and not bill.is_only_rebooked()
        due_ms = now_ms + (round(limits.INVOICE_DEBOUNCE_S * 1000) if is_debounced else 0)
        await self.schedule(
            bill.cached_event.event, InvoiceCheck(order, bill.registration.id, now_ms), due_ms
        )

    async def schedule(self, event: Event, check: InvoiceCheck, due_ms: int) -> None:
        check_id = f"{check.registration}/{check.order}"
        await self._checks.update(
            event.organizer, check_id, lambda _: check, check.changed_ms, event=event.id, due_ms=due_ms
        )
        self.work.wake()

    async def issue_requested_invoice(self, registration_id: str) -> None:
        """Issue the invoice of a booking now, so that it exists when the buyer gets the response."""
        registration = await self._ports.queries.registration(registration_id)
        if registration is not None and (order := order_awaiting_invoice(registration)) is not None:
            with suppress(Problem):  # on failure, the reaction still schedules the invoice
                await self._reconcile(InvoiceCheck(order, registration_id, self._ports.clock.now_ms()))

    async def correct_now(self, organizer: str) -> None:
        """Issue all delayed corrections before an accounting export.

        Raises `Problem` if it must be retried.
        """
        await self.reaction.catch_up()
        for record in await self._checks.load_current(
            organizer, lambda check: check.document.due_ms != _NEVER
        ):
            await self._reconcile(record.value)

    async def _review_orders(self, organizer: str, registration_id: str) -> None:
        # An organizer without an invoice number prefix has no issued or requested invoices.
        if await self._prefixes.has_any(organizer) and (
            registration := await self._ports.queries.registration(registration_id)
        ):
            for order in orders_of(registration):
                await self.review(registration, order)

    async def _step(self, record: Record[InvoiceCheck]) -> None:
        await self._ports.queries.sync_reads()
        is_done = await self._reconcile(record.value)
        await self._checks.change(
            record, record.value, due_ms=_NEVER if is_done else self._next_attempt_ms(record)
        )

    def _next_attempt_ms(self, record: Record[InvoiceCheck]) -> int:
        """Return the time of the next retry. The delay grows with the time since the order changed."""
        now_ms = self._ports.clock.now_ms()
        return now_ms + max(_RETRY_MS, min(now_ms - record.value.changed_ms, limits.INVOICE_RETRY_MAX_MS))

    async def _reconcile(self, check: InvoiceCheck) -> bool:
        """Issue or correct the invoice, and return whether the work is finished.

        Raises `Problem` if the command's outcome does not arrive in time.
        """
        bill = await self._load(check)
        corrects_vat = check.corrects_vat and bill is not None and bill.has_wrong_vat()
        if bill is None or not (corrects_vat or _needs_work(bill)):
            return True
        invoice_request = bill.registration.invoice_wish
        if corrects_vat or bill.is_outdated():
            last_document = bill.documents[-1]
            command = bill.command(
                last_document.prefix,
                last_document.language,
                invoice_payload(bill.registration, last_document),
            )
        elif invoice_request is not UNSET and bill.is_requested_invoice_due():
            command = bill.command(invoice_request.prefix, invoice_request.language, invoice_request.payload)
        else:
            # Nothing can be issued yet, as when a payment is outstanding. Give up only on a first invoice
            # whose deadline has passed.
            return self._ports.clock.now_ms() >= bill.request_deadline_ms and not bill.documents
        versions = _versions(bill)
        if _versions(await self._load(check)) != versions:  # changed during the non-atomic read
            return False
        # The command's id derives from the versions, so processes that saw the same state issue one invoice.
        outcome = await self._commands.submit_named(
            bill.cached_event,
            command,
            "invoice of an order",
            f"{check.order}/{versions}",
            bill.registration.version,
        )
        if outcome is None:
            raise Problem("overloaded")
        if outcome.decision.refusal is Refusal.VERSION_CONFLICT:
            return False
        # Check again if anything changed meanwhile. Skip the billing registration's version, which the
        # command itself changes.
        return _versions(await self._load(check))[1:] == versions[1:]

    async def _load(self, check: InvoiceCheck) -> Bill | None:
        registration = await self._ports.queries.registration(check.registration)
        return None if registration is None else await self.bills.load(registration, check.order)


def _subject_of(numbered: NumberedFact) -> str | None:
    """Return the id of a registration whose orders may need an invoice or a correction after this fact."""
    fact = numbered.fact
    registration = fact.registration
    if registration is None or fact.reason == INVOICE_ISSUED:
        return None
    # Without an account, a fact shows neither its charges nor whether its order is shared.
    may_be_outdated = (
        concerns_journal(fact) if registration.account is UNSET else registration.invoices and fact.charges
    )
    return registration.id if may_be_outdated or _may_share_order(registration) else None


def _may_share_order(registration: Registration) -> bool:
    """Return whether the registration's orders may include other registrations."""
    if registration.booking or registration.from_booking:
        return True
    account = registration.account
    # `origin` is the registration that this one was transferred or rebooked from.
    return account is not UNSET and bool(
        account.origin or is_rebooked(registration) or transferred_ticket_numbers(registration)
    )


def _needs_work(bill: Bill) -> bool:
    """Return whether the invoice must be issued or corrected here.

    The business rules themselves issue the requested invoice of an order with a single registration.
    """
    if bill.parts.is_incomplete:  # a registration is still being created, so the charges are unknown
        return bool(bill.documents) or bill.has_pending_request
    return bill.is_outdated() or (
        bill.has_pending_request and not bill.is_withheld and bool(bill.parts.others) and bill.total_minor > 0
    )


def _versions(bill: Bill | None) -> list[int]:
    """Return the versions of everything that the bill depends on, the billing registration's first."""
    parts = [] if bill is None else bill.all_parts
    return [
        *(part.registration.version for part in parts),
        *(part.cached_event.event.version for part in parts),
    ]
