"""Records incoming bank transfers as payments of registrations.

Registrations change only through commands, which are appended to the event's log and then accepted or
refused. A command id (`identity`) is decided only once, so a retry under the same id records nothing twice.

The callers are the statement import, and the review of unmatched payments ("questions").
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Envelope, QuestionPayment, RecordPayment, ReleaseHold
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.orders import only_payer
from veltrix.domain.orders.registration import MoneySource, Registration
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.features.payments.bank.booking_payments import BookingTransferAllocator
from veltrix.features.payments.bank.refund_account_store import NO_ACCOUNT, ImportedTransfer
from veltrix.features.payments.bank.refund_accounts import RefundAccounts
from veltrix.features.payments.bank.statement_plan import Plan
from veltrix.features.payments.bank.unmatched_payments import BankPayerDetails, Part, UnmatchedPayment
from veltrix.features.payments.operations import bank_day, imported_reference
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand, QueuedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

CloseDuplicates = Callable[[HttpRequest, Sequence[Record[UnmatchedPayment]]], Awaitable[set[str]]]
"""Closes those of the questions whose payment was recorded for another event, and returns their ids."""


class BankTransferRecorder:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        allocator: BookingTransferAllocator,
        refund_accounts: RefundAccounts,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._submitter = submitter
        self._allocator = allocator
        self._refund_accounts = refund_accounts

    async def find_event(self, event: str) -> Event:
        return (await self._event_cache.find(event)).event

    async def record(
        self,
        request: HttpRequest,
        registration: Registration,
        command: RecordPayment,
        identity: str,
        transfer: ImportedTransfer,
    ) -> Registration | None:
        """Record a payment, and store its bank details for refunds and accounting.

        Returns the updated registration. Raises `Problem`, including when the payment is refused.
        """
        api_key = request.organizer_key
        cached_event = await self._event_cache.find(registration.event)
        command = replace(command, day=bank_day(self._clock, cached_event, registration, transfer.day))
        account = transfer.account
        # If the ticket has changed hands and the reference does not say who paid, the account may tell.
        if account != NO_ACCOUNT and not command.payer:
            payer_order = await self._refund_accounts.owner_of(registration, account)
            command = replace(command, payer=payer_order or UNSET)
        # The allocator records the payment only if it must be split among the dates of a booking.
        if await self._allocator.record(api_key, registration, command, identity):
            updated = await self._queries.registration(registration.id)
        else:
            outcome = await submit_and_wait(
                self._clock, self._submitter.gateway, request, cached_event, identity, command
            )
            if not outcome.is_accepted:
                raise self._submitter.refusal_problem(request, outcome)
            updated = outcome.registration
        await self._refund_accounts.save_incoming_transfer(
            updated or registration, command.reference, transfer
        )
        return updated

    async def save_missing_transfers(self, organizer: str, recorded_plans: Iterable[Plan]) -> None:
        """Store the bank details of payments that an interrupted import recorded without them.

        Each plan pairs a payment of the bank statement with the registrations that it matches. The details
        are stored only under the payer's encryption key, so that erasing the payer erases them too.
        """
        plan_by_reference = {
            imported_reference(plan.payment.key): plan for plan in recorded_plans if plan.matches
        }
        for reference in await self._refund_accounts.references_without_transfer(
            organizer, plan_by_reference
        ):
            plan = plan_by_reference[reference]
            registration = plan.matches[0].current
            received_payments = statement_of(await self.find_event(registration.event), registration).arrivals
            payer_order = next(
                (payment.payer for payment in received_payments if payment.reference == reference), None
            )
            if payer_order is not None and await find_buyer(self._queries, registration, payer_order):
                transfer = imported_transfer(plan.payer, plan.payment.day, plan.payment.key)
                await self._refund_accounts.save_incoming_transfer(registration, reference, transfer)

    async def release_overdue_hold(self, request: HttpRequest, order: Registration) -> None:
        """End an overdue hold, unless the order has changed since it was read."""
        cached_event = await self._event_cache.find(order.event)
        identity = command_id((cached_event.event.organizer, "overdue", order.id, str(order.version)))
        gateway = self._submitter.gateway
        command = ReleaseHold(order.id)
        await submit_and_wait(self._clock, gateway, request, cached_event, identity, command, order.version)

    async def mark_under_review(
        self, request: HttpRequest, parts: Iterable[Part], question: str, *, answered: bool
    ) -> None:
        """Hold seats while the unmatched payment `question` is reviewed, or end the hold if `answered`.

        `parts` is the suggested split of the payment among registrations, whose seats are held.
        """
        state = "answered" if answered else "open"
        for part in parts:
            if (registration := await self._queries.registration(part.registration)) is None:
                continue
            cached_event = await self._event_cache.find(registration.event)
            identity = command_id(
                (
                    cached_event.event.organizer,
                    "payment question",
                    cached_event.event.id,
                    registration.id,
                    f"{question}/{state}",
                )
            )
            command = QuestionPayment(registration.id, question, answered)
            await submit_and_wait(
                self._clock, self._submitter.gateway, request, cached_event, identity, command
            )


def imported_transfer(payer: BankPayerDetails | None, day: str, payment_key: str) -> ImportedTransfer:
    payer = payer or BankPayerDetails("")
    return ImportedTransfer(payer.name, "".join(payer.account.split()).upper(), payer.text, day, payment_key)


def transfer_command(
    registration: Registration, amount_minor: int, key: str, orders: Iterable[str]
) -> RecordPayment:
    """Build the command that records a bank transfer.

    `key` identifies the transfer. Each successive holder of a ticket has an order with its own payment
    reference, and `orders` are those that the transfer names. The payer stays unset unless they identify one.
    """
    payer = only_payer(registration, orders) or UNSET
    return RecordPayment(
        registration.id,
        registration.person,
        amount_minor,
        imported_reference(key),
        MoneySource.TRANSFER,
        payer=payer,
    )


async def submit_and_wait(
    clock: Clock,
    gateway: CommandGateway,
    request: HttpRequest,
    cached_event: CachedEvent,
    identity: str,
    command: Command,
    version: int | None = None,
) -> DecidedCommand:
    """Append a command under the id `identity`, and wait for its decision.

    Raises `Problem` on a timeout, after which the request can safely be retried.
    """
    envelope = Envelope(
        identity,
        cached_event.event.organizer,
        cached_event.event.id,
        command,
        Actor.ORGANIZER,
        clock.now_ms(),
        "",
        version=version,
    )
    outcome = await gateway.append_and_wait(
        envelope, cached_event.partition, limits.WAIT_MAX_S, request.trace
    )
    if isinstance(outcome, QueuedCommand):
        raise Problem("unavailable").retry_after(5)
    return outcome
