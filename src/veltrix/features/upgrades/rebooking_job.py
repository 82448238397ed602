"""Moves a registration to another occurrence of its series in the way that release 0.7.0 does.

To move a paid €20 ticket from Tuesday to Friday, the job holds a seat in a `new` registration for Friday,
records a payment of -€20 on the `old` registration and of €20 on the new one, confirms the new one, and
cancels the old one.

The job only finishes stored rebookings of this kind. All new rebookings use
`series/rebooking/job.py`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.commands import (
    Cancel,
    Command,
    ConfirmHold,
    IssueInvoice,
    RecordPayment,
    Register,
)
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.orders import transferred_registration_ids
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    InvoiceWish,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.features.series.rebooking.replacement import (
    ROUTE,
    Replacements,
    keeps_confirmation,
    rebooking_booking_id,
)
from veltrix.features.upgrades.refund_accounts import AccountsByRegistration
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.runner import JobContext, JobKind
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.bookings import (
    RebookingRecord,
)
from veltrix.foundation.schemas.registration_requests import Buyer
from veltrix.foundation.web.problems import Problem
from veltrix.ports.system import Clock

FindBuyer = Callable[[Registration], Awaitable[Buyer | None]]
"""Finds the buyer on a registration's invoice, if an invoice was issued or requested."""


class BegunRebooking(msgspec.Struct):
    """The registration to rebook, and the event of the new occurrence."""

    registration: str
    to: str


class RebookingProgress(msgspec.Struct, omit_defaults=True):
    """The state that the job saves between its steps."""

    confirmed: bool | UnsetType = UNSET
    """Whether the new registration is to be confirmed."""
    new_registration: str = msgspec.field(default="", name="made")
    payments: list[tuple[MoneySource, int, str]] | UnsetType = msgspec.field(default=UNSET, name="money")
    """The payments to move, as (source, amount in minor units, reference)."""
    of_previous_holder: list[int] | UnsetType = msgspec.field(default=UNSET, name="of_giver")
    """The indexes of the payments that a previous ticket holder made."""
    days: list[str] | UnsetType = UNSET
    """The day on which each payment arrived; "" for today."""


_Context = JobContext[BegunRebooking, RebookingProgress]


class BegunRebookingJob:
    def __init__(
        self,
        clock: Clock,
        event_cache: EventCache,
        system_commands: SystemCommands,
        refund_accounts: AccountsByRegistration,
        replacements: Replacements,
        find_buyer: FindBuyer,
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._commands = system_commands
        self._refund_accounts = refund_accounts
        self._replacements = replacements
        self._find_buyer = find_buyer
        self.job_kind = JobKind("series-date", BegunRebooking, RebookingProgress, self.step, indivisible=True)

    async def step(self, context: _Context) -> NextStep:
        """Run the next idempotent step.

        The steps are: register at the new occurrence; list the payments; move them and cancel the old
        registration.
        """
        progress = context.progress
        old = await self._replacements.load(context.params.registration)
        old_event = (await self._event_cache.latest(old.event)).event
        if not progress.new_registration:
            progress.confirmed = keeps_confirmation(old_event, old)
            progress.new_registration = (await self._claim_and_register(context, old)).id
            return Step.CONTINUE
        if progress.payments is UNSET:
            self._list_payments(progress, old_event, old)
            return Step.CONTINUE
        new = await self._replacements.load(progress.new_registration)
        await self._move_payments(context, old, new)
        new = await self._replacements.load(new.id)
        await self._refund_accounts.copy_to_rebooking(context.organizer, old, new, self._clock.now_ms())
        if progress.confirmed and new.status is RegistrationStatus.HELD:
            await self._submit(context, new, ConfirmHold(new.id), "confirm")
        # Issue the invoice that `_deferred_invoice` postponed. `payload` holds the encrypted buyer details.
        if (invoice_request := new.invoice_wish) is not UNSET and invoice_request.together:
            command = IssueInvoice(
                new.id, invoice_request.prefix, invoice_request.language, invoice_request.payload
            )
            await self._submit(context, new, command, "invoice")
        if old_event.status is not EventStatus.CANCELLED and old.status in ACTIVE:
            await self._submit(context, old, Cancel(old.id, moved=True), "cancel")
        if progress.payments:
            await self._cancel_transferred_meanwhile(context, old_event, new)
        return Step.DONE

    async def _cancel_transferred_meanwhile(self, context: _Context, event: Event, new: Registration) -> None:
        """Cancel tickets that the holder gave to somebody else after their money had left for the new date.

        Such a ticket has become a registration of its own, which is unpaid and no older than `new`. It would
        otherwise survive the cancellation of the old registration.
        """
        old = await self._replacements.load(context.params.registration)
        for registration_id in transferred_registration_ids(old):
            recipient_registration = await self._replacements.find(registration_id)
            if (
                recipient_registration is None
                or recipient_registration.status not in ACTIVE
                or recipient_registration.decided_ms < new.decided_ms
            ):
                continue
            if not statement_of(event, recipient_registration).paid_minor:
                await self._submit(
                    context,
                    recipient_registration,
                    Cancel(recipient_registration.id),
                    f"cancel-{registration_id}",
                )

    async def _claim_and_register(self, context: _Context, old: Registration) -> Registration:
        """Claim `old`, so that it is not rebooked twice, and create its replacement. Raises `Problem`."""
        organizer = context.organizer
        target_id = context.params.to
        replacements = self._replacements
        claim = await replacements.claim(organizer, old, RebookingRecord(target_id))

        def amend_command(command: Register) -> Register:
            """If the registration will be confirmed, add a booking id, which holds it until it is paid."""
            if not context.progress.confirmed:
                return command
            return replace(
                command, booking=rebooking_booking_id(context.id), invoice=_deferred_invoice(command, old)
            )

        try:
            buyer = await self._find_buyer(old) if _is_invoice_recipient(old) else None
            new = await replacements.register(context, old, target_id, amend_command, buyer)
            # A place on the waitlist is no replacement for a seat.
            if new.status not in SEATED:
                await self._submit(context, new, Cancel(new.id), "leave")
                raise Problem("date_taken")
        except Problem as problem:
            if not problem.is_retryable:
                await replacements.claims.remove(organizer, old.id)
            raise
        await replacements.claims.change(claim, RebookingRecord(target_id, new.id))
        await replacements.add_to_booking(organizer, old, new)
        return new

    def _list_payments(self, progress: RebookingProgress, event: Event, old: Registration) -> None:
        """Store in `progress` the unrefunded part of each payment, and the day on which it arrived."""
        zone = event.spec.time_zone
        now_ms = self._clock.now_ms()
        today = local_day(now_ms, zone).isoformat()
        # `held_minor` is the part that was not refunded; of that, `sending_minor` is being refunded now.
        payment_balances = [
            balance
            for balance in statement_of(event, old).payments
            if balance.held_minor > balance.sending_minor
        ]
        progress.payments = [
            (balance.payment.source, balance.held_minor - balance.sending_minor, balance.payment.reference)
            for balance in payment_balances
        ]
        progress.of_previous_holder = [
            index for index, balance in enumerate(payment_balances) if balance.by_previous_holder
        ]
        days = [
            balance.payment.day or local_day(balance.payment.at_ms or now_ms, zone).isoformat()
            for balance in payment_balances
        ]
        progress.days = ["" if day == today else day for day in days]

    async def _move_payments(self, context: _Context, old: Registration, new: Registration) -> None:
        """Debit each payment from the old registration, and credit it to the new one.

        The newest payment is debited first, because a debit without a reference takes the newest money. A
        payment that is being refunded right now is not moved.
        """
        progress = context.progress
        credit_commands = dict[int, RecordPayment]()
        for index, (source, amount_minor, reference) in reversed(list(enumerate(progress.payments or ()))):
            debit = RecordPayment(old.id, old.person, -amount_minor, reference, source, moved=True)
            if await self._submit(context, old, debit, f"money-{index}"):
                credit_commands[index] = RecordPayment(
                    new.id, new.person, amount_minor, reference, source, moved=True,
                    day=(progress.days[index] if progress.days else "") or UNSET,
                    of_giver=index in (progress.of_previous_holder or ()) or UNSET,
                )  # fmt: skip
        for index in sorted(credit_commands):
            await self._submit(context, new, credit_commands[index], f"money-{index}")

    async def _submit(
        self, context: _Context, registration: Registration, command: Command, name: str
    ) -> bool:
        """Submit a system command, and return whether it was accepted. Raises `Problem` if it is not decided
        yet, so that the step is retried."""
        cached_event = await self._event_cache.latest(registration.event)
        result = await self._commands.submit_named(cached_event, command, ROUTE, f"{context.id}/{name}")
        if result is None:
            raise Problem("overloaded")
        return result.is_accepted


def _is_invoice_recipient(registration: Registration) -> bool:
    """Return whether the registration's invoice, issued or requested, is addressed to its current holder."""
    if not registration.invoices:
        return not registration.is_passed_on
    last_invoice = registration.invoices[-1]
    return not last_invoice.received and registration.is_current_holder(last_invoice.holder)


def _deferred_invoice(command: Register, old: Registration) -> InvoiceWish | UnsetType:
    """Defer the invoice until the payments have been moved. For a bank transfer it would otherwise be issued
    during the hold, and demand the money again."""
    invoice_request = command.invoice
    has_price = any(ticket.price_minor for ticket in old.priced_units())
    if (
        invoice_request is UNSET
        or invoice_request.receipt
        or command.payment is not PaymentMethod.TRANSFER
        or not has_price
    ):
        return invoice_request
    # With `together`, the invoice waits for the `IssueInvoice` command in `step`.
    return replace(invoice_request, together=True)
