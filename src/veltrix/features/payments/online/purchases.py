"""Connects an online payment to the registrations that it pays for.

Usually there is one registration. But a booking of three evenings (occurrences) of a class at 10 EUR has
three, which share one checkout of 30 EUR at the provider. The payment's `dates` then maps each registration
id to its 10 EUR. `hold` reserves their seats for the checkout, and `record_paid` or `record_closed` reports
how it ended.

Each of these sends one command per registration. Commands are decided (accepted or refused) asynchronously
and are idempotent, so callers repeat them after a crash or while the decision is pending.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot
from veltrix.domain.commands import ClosePayment, Command, OpenPayment, RecordPayment
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.money.bookings import awaits_payment, is_held_until_paid, is_incomplete
from veltrix.domain.orders.registration import MoneySource, OpenedPayment, Registration, RegistrationStatus
from veltrix.features.payments.online.records import COMMAND_TOPIC, PaymentRecord
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    BookingLookup,
)
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record
from veltrix.ports.registration import Ports

_EXTEND_COMMAND: Final = "opened"
"""The name, within a command id, of an `OpenPayment` that extends the hold for an open checkout."""
_EXTEND_INTERVAL_MS: Final = 60_000
"""How often a hold is extended while the provider fails to open its checkout."""
_LONG_WAIT_MS: Final = 10_000
"""If a payer has waited this long for the checkout, an expiring hold is extended to leave time to pay."""


class RecordedPaymentResult(NamedTuple):
    """A registration's share of a payment, and the decision about recording it."""

    registration: Registration
    amount_minor: int
    decided: DecidedCommand

    def only_pays_tickets(self, payment_id: str) -> bool:
        """Whether the whole share went towards ticket prices, leaving nothing to refund.

        Returns False for a repeated command, whose result may be outdated.
        """
        updated = self.decided.registration
        if updated is None or updated.account is UNSET or updated.version <= self.registration.version:
            return False
        # Each part of a payment is in a pot, which says what the part is used for.
        return self.amount_minor == sum(
            funds.amount_minor
            for funds in updated.account.funds
            if funds.payment == payment_id and funds.pot is Pot.PRICE
        )


class Purchases:
    """Finds the registrations of payments, and submits their commands."""

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        system_commands: SystemCommands,
        online_sales: OnlineSales,
        booked_occurrences: BookingLookup,
        mails: BookingMails,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._online_sales = online_sales
        self._commands = system_commands
        self.bookings = booked_occurrences
        self._mails = mails

    async def registrations_to_pay(
        self, registration: Registration, *, all_dates: bool
    ) -> list[Registration]:
        """Return the registrations to pay in one checkout.

        A booking that is held until payment is paid as a whole. One that is already confirmed, because it was
        to be paid at the door, is paid as a whole only with `all_dates`.
        """
        # A registration is incomplete while it is held and waits for the rest of its booking.
        payable = []
        if is_incomplete(registration):
            payable = await self.payable_holds(await self.bookings.occurrences_of(registration))
        elif all_dates:
            occurrences = await self.bookings.occurrences_of(registration)
            payable = await self.unpaid_confirmed(registration, occurrences)
        return payable or [registration]

    async def payable_holds(self, dates: Sequence[BookedOccurrence]) -> list[Registration]:
        """Return the held registrations among these occurrences that can be paid online, including those
        that expect a bank transfer.
        """
        payable = []
        for occurrence in dates:
            registration = occurrence.registration
            if not (occurrence.is_active and is_held_until_paid(registration)):
                continue
            chose_online_payment = awaits_payment(registration)
            if chose_online_payment or await self._online_sales.accepts_real_payments(occurrence.event):
                payable.append(registration)
        return payable

    async def unpaid_confirmed(
        self, registration: Registration, dates: Sequence[BookedOccurrence]
    ) -> list[Registration]:
        """Return the confirmed, unpaid registrations among these occurrences that one checkout can cover.

        They must all have the same open checkout, or none.
        """
        unpaid = [
            occurrence.registration
            for occurrence in dates
            if occurrence.is_active
            and occurrence.due_minor > 0
            and occurrence.registration.status is RegistrationStatus.CONFIRMED
            and occurrence.registration.currency == registration.currency
            and await self._online_sales.accepts_real_payments(occurrence.event)
        ]
        if not unpaid:
            return []
        primary = next((candidate for candidate in unpaid if candidate.id == registration.id), unpaid[0])
        return [candidate for candidate in unpaid if _opened_id(candidate) == _opened_id(primary)]

    async def load_registrations(self, payment: PaymentRecord) -> list[Registration]:
        """Load the payer's registrations that a payment is for, starting with its main registration."""
        return await self._load([*payment.dates] or [payment.registration])

    async def transferred_due(self, registration: Registration) -> dict[str, int]:
        """Return what the holder still owes for tickets that they transferred, by registration id."""
        return (await self.bookings.order_occurrences(registration)).transferred_due()

    async def load_transferred(self, payment: PaymentRecord) -> list[Registration]:
        """Load the registrations of transferred tickets that the payment also pays for."""
        return await self._load([*payment.transferred])

    async def hold(
        self, record: Record[PaymentRecord], registrations: Sequence[Registration]
    ) -> list[Registration] | None:
        """Hold all registrations for the payment, and return them.

        Returns an empty list if one cannot be held, and None if a command is not decided yet.
        """
        held: list[Registration] = []
        for registration in registrations:
            checkout = open_checkout_of(registration)
            updated: Registration | None = registration
            # A payment for a single registration has no `dates`, and was opened by the buyer's request.
            if checkout is None and record.value.dates:
                updated = await self._open(record, registration, "open")
            elif (
                checkout is not None
                and checkout.id == record.id
                and self._needs_extension(record, registration)
            ):
                minute = self._ports.clock.now_ms() // _EXTEND_INTERVAL_MS  # one extension per minute
                updated = await self._open(record, registration, f"{_EXTEND_COMMAND}/{minute}")
            if updated is None:
                return None
            checkout = open_checkout_of(updated)
            if checkout is None or checkout.id != record.id:
                return []
            held.append(updated)
        return held

    async def record_paid(
        self,
        record: Record[PaymentRecord],
        registrations: Sequence[Registration],
        paid_minor: int,
        *,
        is_recovered: bool,
    ) -> list[RecordedPaymentResult] | None:
        """Record each registration's share of the payment. Returns None if a command is not decided yet."""
        recorded = []
        shares_minor = record.value.dates | record.value.transferred
        for registration in (*registrations, *await self.load_transferred(record.value)):
            # One mail reports the whole payment, but the new holder of a transferred ticket is not in it.
            is_in_joint_mail = record.value.one_mail and registration.id not in record.value.transferred
            amount_minor = shares_minor.get(registration.id, 0)
            if registration.id == record.value.registration:
                # The main registration gets whatever the other shares leave.
                other_shares_minor = sum(shares_minor.values()) - amount_minor
                amount_minor = paid_minor - other_shares_minor
            command = RecordPayment(
                registration.id,
                registration.person,
                amount_minor,
                record.id,
                MoneySource.PROVIDER,
                question=record.id,  # the id of the checkout that this payment ends
                test_mode=record.value.in_test_mode,
                moved=is_in_joint_mail or UNSET,  # suppresses the registration's own mail
                payer=record.value.orders.get(registration.id, UNSET),
                test=record.value.is_test or UNSET,
                recovered=is_recovered or UNSET,
            )
            decided = await self.submit(record, command, _command_name("paid", record, registration.id))
            if decided is None:
                return None
            recorded.append(RecordedPaymentResult(registration, amount_minor, decided))
        if shares_minor:
            await self.bookings.settle_after_payment(registrations[0], [share.decided for share in recorded])
        if record.value.one_mail:
            await self._send_paid_mail(record, recorded)
        return recorded

    async def record_closed(self, record: Record[PaymentRecord]) -> bool:
        """Record that the checkout is closed. False if that is not decided yet."""
        for registration_id in [*record.value.dates] or [record.value.registration]:
            command = ClosePayment(registration_id, record.id)
            if await self.submit(record, command, _command_name("closed", record, registration_id)) is None:
                return False
        return True

    async def close_lost(self, registration: Registration, payment_id: str) -> None:
        """Record that a checkout without a record is closed."""
        cached_event = await self._event_cache.latest(registration.event)
        command = ClosePayment(registration.id, payment_id)
        await self._commands.submit_named(
            cached_event, command, COMMAND_TOPIC, f"{payment_id}/lost/{registration.id}"
        )

    async def submit(
        self, record: Record[PaymentRecord], command: Command, name: str
    ) -> DecidedCommand | None:
        """Submit a command for a payment. `name` becomes part of the command's id.

        Returns None while the decision is pending, in which case the caller retries later.
        """
        event, registration_id = record.document.event, getattr(command, "registration")  # noqa: B009 - every payment command has it
        if registration_id != record.value.registration:  # it may belong to another occurrence
            (registration,) = await self._load([registration_id])
            event = registration.event
        cached_event = await self._event_cache.find(event)
        return await self._commands.submit_named(cached_event, command, COMMAND_TOPIC, f"{record.id}/{name}")

    async def _open(
        self, record: Record[PaymentRecord], registration: Registration, name: str
    ) -> Registration | None:
        """Hold a registration for the payment. Returns its new state, or None if that is not decided."""
        booking = registration.booking if is_incomplete(registration) else UNSET
        is_extension = True if name.startswith(_EXTEND_COMMAND) else UNSET
        command = OpenPayment(registration.id, record.id, record.value.in_test_mode, booking, is_extension)
        decided = await self.submit(record, command, _command_name(name, record, registration.id))
        if decided is None:
            return None
        if not decided.is_accepted:
            # A refused extension means that another worker has closed the checkout.
            return None if is_extension else registration
        return record.value.note_decision(decided) or registration

    def _needs_extension(self, record: Record[PaymentRecord], registration: Registration) -> bool:
        """Whether the payer waited so long for the checkout that the hold leaves too little time to pay."""
        now_ms = self._ports.clock.now_ms()
        ends_ms = registration.hold_deadline_ms
        waited_ms = now_ms - record.document.created_ms
        soon_ms = now_ms + limits.PAYMENT_LEAST_S * 1000
        return waited_ms >= _LONG_WAIT_MS and ends_ms is not None and ends_ms <= soon_ms

    async def _send_paid_mail(
        self, record: Record[PaymentRecord], recorded: Sequence[RecordedPaymentResult]
    ) -> None:
        """Send one mail about all active occurrences that the payment paid for.

        Money for a cancelled occurrence is refunded, and that refund has a mail of its own.
        """
        accepted = [share for share in recorded if share.decided.is_accepted]
        if not accepted:
            return
        await self._ports.queries.sync_reads()  # the mail says what is left to pay
        paid_by_id = {share.registration.id: share.amount_minor for share in accepted}
        (first,) = await self._load([accepted[0].registration.id])
        order = await self.bookings.order_occurrences(first)
        paid_occurrences = [
            occurrence
            for occurrence in order.held
            if occurrence.is_active and occurrence.registration.id in paid_by_id
        ]
        if paid_minor := sum(paid_by_id[occurrence.registration.id] for occurrence in paid_occurrences):
            paid_minor += sum(
                paid_by_id.get(registration_id, 0) for registration_id in record.value.transferred
            )
            await self._mails.notify_paid_or_cancelled(
                record.document.organizer, record.id, paid_occurrences, paid_minor, order.due_minor
            )

    async def _load(self, ids: list[str]) -> list[Registration]:
        queries = self._ports.queries
        return [
            registration
            for registration_id in ids
            if (registration := await queries.registration(registration_id))
        ]


def open_checkout_of(registration: Registration) -> OpenedPayment | None:
    """Return the registration's open checkout, if any."""
    payment = registration.payment
    return None if payment is UNSET or payment.opened is UNSET else payment.opened


def closing_periods(numbered: NumberedFact) -> int:
    """Return how long an expired hold has waited for its checkout to close, in `PAYMENT_CLOSING_S` periods.

    Seats are not released while the buyer could still pay, so the hold is extended period by period.
    The result is 0 unless the fact `numbered` is such an extension.
    """
    registration = numbered.fact.registration
    if registration is None or numbered.fact.kind is not FactKind.REGISTRATION_HOLD_EXTENDED:
        return 0
    checkout = open_checkout_of(registration)
    if checkout is None or checkout.closing_until_ms is UNSET:
        return 0
    # Only the final deadline for closing is stored, so derive the time at which closing began.
    since_ms = checkout.closing_until_ms - limits.PAYMENT_CLOSING_DAYS_MAX * limits.DAY_MS
    return max(0, numbered.log_time_ms - since_ms) // (limits.PAYMENT_CLOSING_S * 1000)


def _opened_id(registration: Registration) -> str:
    checkout = open_checkout_of(registration)
    return "" if checkout is None else checkout.id


def _command_name(name: str, record: Record[PaymentRecord], registration: str) -> str:
    """Return the name for a command id, adding the registration id unless it is the payment's main one."""
    return name if registration == record.value.registration else f"{name}/{registration}"
