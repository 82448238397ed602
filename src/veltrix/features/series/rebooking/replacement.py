"""Creates the replacement registration for a rebooking (a move to another occurrence of a series).

When Ada moves from Tuesday's class to Friday's, a background job calls `Replacements.register`. It submits
a copy of the `old` registration for Friday on the organizer's behalf. Moving the money and ending the old
registration are left to the job.

`Problem("overloaded")` makes the job retry its step, and `Problem("date_taken")` makes it fail.

The tickets keep their prices, their answers and any reserved seats that are free on Friday. A group's tickets
that were transferred move too, and stay with their holders.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Register,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.money.bookings import awaits_payment, awaits_shared_transfer
from veltrix.domain.money.refunds import cancellation_refund_percent
from veltrix.domain.orders.registration import (
    ACTIVE,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)
from veltrix.domain.outcomes import UNPAID_REFUSALS, Outcome, Refusal
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.domain.statement import if_rebooked, statement_of
from veltrix.domain.values import replace
from veltrix.features.events.calendar_sequence import latest_sequence
from veltrix.features.registrations.register import InvoiceWishBuilder
from veltrix.features.series.rebooking.copying import RegistrationCopier
from veltrix.features.series.records import SeriesStore
from veltrix.formats.encoding.encryption import DateBefore, EntryBefore, Person, PersonalData
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.origins import origin_of
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.jobs.runner import AnyJobContext
from veltrix.foundation.records.bookings import (
    BOOKING,
    Booking,
    BookingEntry,
    BookingStage,
    RebookingRecord,
    booking_records,
    rebooking_records,
)
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import (
    AttendeeIn,
    Buyer,
    Contact,
    RegisterBody,
    TicketIn,
)
from veltrix.foundation.schemas.registration_responses import attendee_out
from veltrix.foundation.web.problems import Problem
from veltrix.ports.registration import Ports

ROUTE: Final = "another date"
"""The pseudo-route from which the ids of rebooking commands are derived."""
_FULL_REFUND_PERCENT: Final = 100


class Replacements:
    """Creates replacement registrations.

    `claims` has one record per rebooked registration, which prevents rebooking it twice.
    """

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series_store: SeriesStore,
        copier: RegistrationCopier,
        build_invoice_request: InvoiceWishBuilder,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._series_store = series_store
        self._copier = copier
        self._build_invoice_request = build_invoice_request
        self._bookings = booking_records(ports.documents, signer, ports.entropy)
        self.claims = rebooking_records(ports.documents, signer, ports.entropy)

    async def claim(
        self, organizer: str, old: Registration, rebooking: RebookingRecord
    ) -> Record[RebookingRecord]:
        """Reserve a registration for a rebooking.

        Idempotent. Raises `Problem` if another rebooking claimed it.
        """
        record = self.claims.new(organizer, old.id, rebooking, self._ports.clock.now_ms(), event=old.event)
        (added,) = await self.claims.add(record)
        stored = record if added else await self.claims.get(organizer, old.id)
        if stored is None or (stored.value.to, stored.value.job) != (rebooking.to, rebooking.job):
            raise Problem("date_taken")
        return stored

    async def register(
        self,
        context: AnyJobContext,
        old: Registration,
        target_id: str,
        amend_command: Callable[[Register], Register],
        buyer: Buyer | None = None,
        network: str | msgspec.UnsetType = UNSET,
        slot: str | msgspec.UnsetType = UNSET,
    ) -> Registration:
        """Create the replacement at the event with the id `target_id`. Idempotent per job. Raises `Problem`.

        `amend_command` can modify the command before it is submitted. If a `buyer` is given, an invoice is
        requested. `slot` is another entry time for the timed tickets.
        """
        cached_event = await self._event_cache.find(target_id)
        request = RequestIdentity(
            ROUTE, context.job.by, f"{context.id}-register", is_key_generated=False, actor=Actor.ORGANIZER
        )
        command_id = self._submitter.command_id(request, cached_event)
        existing_decision = await self._ports.queries.decision(command_id)
        if existing_decision is None:
            command = amend_command(
                await self._build_command(command_id, old, cached_event, buyer, network, slot)
            )
            envelope = self._submitter.envelope(request, cached_event, command, old.id.encode())
            await self._submitter.mail_limit.mark_rebooking(envelope, old)
            outcome = await self._submitter.gateway.append_and_wait(
                envelope, cached_event.partition, limits.WAIT_DEFAULT_S, ""
            )
            if not isinstance(outcome, DecidedCommand):
                raise Problem("overloaded")
            decision = outcome.decision
        else:
            decision, _ = existing_decision
        if decision.refusal in UNPAID_REFUSALS:  # the payment method cannot be changed here
            is_mailbox = decision.refusal is Refusal.MAILBOX_UNPAID
            raise Problem(Refusal.MAILBOX_UNPAID.value if is_mailbox else Refusal.NETWORK_UNPAID.value)
        if decision.outcome is not Outcome.ACCEPTED:
            raise Problem("date_taken")
        # The decision's subject is the id of the new registration.
        return await self.load(decision.subject)

    async def load(self, registration_id: str) -> Registration:
        """Return the latest version of a registration. Raises a retryable `Problem` if it is not found."""
        registration = await self.find(registration_id)
        if registration is None:
            raise Problem("overloaded")
        return registration

    async def find(self, registration_id: str) -> Registration | None:
        # Make sure that the following read sees all committed writes.
        await self._ports.queries.sync_reads()
        return await self._ports.queries.registration(registration_id)

    async def add_to_booking(self, organizer: str, old: Registration, new: Registration) -> None:
        """If `old` was bought together with other dates (a booking), link `new` to that purchase.

        `new` has a booking of its own, whose `instead_of` names the original one even after several
        rebookings. A ticket that was transferred to somebody else is not linked.
        """
        if old.booking is UNSET or old.is_passed_on or new.booking is UNSET or new.booking == old.booking:
            return
        old_booking = await self._bookings.get(organizer, old.booking)
        original_booking_id = (
            old.booking if old_booking is None else old_booking.value.instead_of or old.booking
        )
        booking = Booking(
            [BookingEntry(new.event, command="", registration=new.id)],
            BookingStage.CONFIRMED,
            instead_of=original_booking_id,
        )
        await self._bookings.add(
            self._bookings.new(organizer, new.booking, booking, self._ports.clock.now_ms())
        )

    async def is_transfer_requested(self, organizer: str, held: Registration) -> bool:
        """Whether the booking of `held` has all its seats, and waits only for its bank transfer."""
        record = await self._bookings.get(organizer, held.booking or "")
        if record is None or not awaits_payment(held, PaymentMethod.TRANSFER):
            return False
        booking = record.value
        # A replacement is not ready before it has received the prices of its `origin`.
        is_ready = held.source is Source.PUBLIC or bool(held.account and held.account.origin)
        return is_ready and booking.payment_requested and booking.stage is not BookingStage.RELEASING

    async def review_booking(self, organizer: str, old: Registration, new: Registration) -> None:
        """If `new` has stayed in an unpaid booking, let that booking request its transfer again."""
        if new.booking and new.booking == old.booking:
            record = await self._bookings.get(organizer, new.booking)
            await self._bookings.make_due(record, self._ports.clock.now_ms())

    async def refunds_from_ms(self, registration: Registration, event: Event) -> int | None:
        """Return the start time from which refund deadlines count after a rebooking; None for the new start.

        Suppose that refunds end a week before the start. Somebody who moves tomorrow's ticket to next month
        must not regain the refund, so the deadlines stay anchored to tomorrow. There is no anchor if a full
        refund is still possible, or if the old occurrence is cancelled or has no date. In a course (a series
        sold only as a whole), the anchor is always the first occurrence.
        """
        if registration.payment is UNSET or event.spec.series is None or due_again_minor(event, registration):
            return None
        # `lead_ms` is how far the current anchor lies before this occurrence's start.
        anchor_ms = event.spec.planned_start_ms() - (registration.payment.lead_ms or 0)
        series = await self._series_store.get_cached(event.organizer, event.spec.series.id)
        if series is not None and series.only_together:
            return anchor_ms
        is_paid = statement_of(event, registration).paid_minor or registration.has_paid_elsewhere()
        if not is_paid or event.status is EventStatus.CANCELLED or not event.spec.has_date():
            return None
        percent = cancellation_refund_percent(event.spec, registration, self._ports.clock.now_ms())
        return None if percent in (None, _FULL_REFUND_PERCENT) else anchor_ms

    async def _build_command(
        self,
        command_id: str,
        old: Registration,
        target: CachedEvent,
        buyer: Buyer | None,
        network: str | msgspec.UnsetType,
        slot: str | msgspec.UnsetType,
    ) -> Register:
        if old.status not in ACTIVE:  # it has ended since the job was started
            raise Problem("date_taken")
        (decrypted,) = await decrypt_registrations(self._ports.vault, [old])
        person = decrypted.person
        if person is None:
            raise Problem("person_erased")
        old_event = (await self._event_cache.latest(old.event)).event
        spec = target.event.spec
        old_start = scheduled_for(old, old_event.spec).starts_local
        # The mail about the new date names the old one, and moves the holder's existing calendar entry.
        person.entry = await self._calendar_entry(old, person)
        person.instead_of = DateBefore(old_start, person.booked_with_others(old))
        if not awaits_shared_transfer(old):  # otherwise the booking's mails still cover this occurrence
            person.quiet = person.listed = False
        command = await self._copier.build_command(
            _with_entry_time(old, slot), old_event.spec.form, decrypted, target, command_id
        )
        command.payment = payment_method_at(spec, old, self._ports.clock.now_ms()) or UNSET
        if buyer:
            body = _invoice_body(old, decrypted, person, buyer)
            occurrence_count, is_rebooking = 1, True
            command.invoice = await self._build_invoice_request(
                target, command_id, body, command, person.locale, occurrence_count, is_rebooking
            )
        was_at_door = old.payment and old.payment.method is PaymentMethod.AT_DOOR
        if (
            was_at_door
            and old.priced_units(with_ended=True)[0].arranged
            and spec.payment
            and not command.payment
        ):
            # Keep it a box office sale, which may be paid at the door even if buyers are not offered that.
            command.device = ""  # any value but UNSET marks a box office sale
        # The origin (network and mailbox) is what the limits on unpaid tickets are counted by.
        command.origin = origin_of(target, network, person.email)
        anchor_ms = await self.refunds_from_ms(old, old_event)
        if anchor_ms is not None and anchor_ms < spec.planned_start_ms():
            command.lead_ms = spec.planned_start_ms() - anchor_ms
        return command

    async def _calendar_entry(self, registration: Registration, person: Person) -> EntryBefore | None:
        """The holder's calendar entry for the old occurrence; None if the event's cancellation has removed
        it."""
        cached_event = await self._event_cache.latest(registration.event)
        if cached_event.event.status is EventStatus.CANCELLED:
            return None
        sequence = await latest_sequence(self._ports.queries, cached_event) + 1
        return EntryBefore(*person.calendar_uid_and_sequence(registration.id, sequence))


def _with_entry_time(registration: Registration, slot: str | msgspec.UnsetType) -> Registration:
    return registration.with_items(
        lambda item: replace(item, slot=slot) if slot and item.slot and not item.addon else item
    )


def rebooking_booking_id(job: str) -> str:
    """The id of the booking that keeps the new registration on hold until the money has moved."""
    return BOOKING + job.partition("_")[2]


def due_again_minor(event: Event, registration: Registration) -> int:
    """Return the amount to pay again after rebooking from a cancelled occurrence whose refund has begun."""
    statement = statement_of(event, registration)
    if event.status is not EventStatus.CANCELLED or not (statement.refunded_minor or statement.sending_minor):
        return 0
    handover = if_rebooked(event, registration)
    return sum(handover.prices_minor) - handover.paid_minor


def keeps_confirmation(event: Event, registration: Registration) -> bool:
    """Whether the new registration is confirmed even if it is not fully paid."""
    return registration.status is RegistrationStatus.CONFIRMED and not due_again_minor(event, registration)


def payment_method_at(target: EventSpec, registration: Registration, now_ms: int) -> PaymentMethod | None:
    """The order's payment method. None if the new date lacks that method, so that its default applies."""
    if not (registration.payment and (terms := target.payment)):
        return None
    is_offered = {
        PaymentMethod.AT_DOOR: terms.at_door,
        PaymentMethod.ONLINE: terms.online,
        PaymentMethod.TRANSFER: terms.transfer and terms.transfer.offered(now_ms, target.starts_ms()),
    }
    return registration.payment.method if is_offered[registration.payment.method] else None


def _invoice_body(old: Registration, data: PersonalData, contact: Person, buyer: Buyer) -> RegisterBody:
    """The names for the new invoice that the legacy job requests."""
    tickets = [
        TicketIn(ticket.ticket_type, AttendeeIn((attendee_out(old, index, data) or contact).name))
        for index, ticket in old.indexed(old.tickets_and_donations())
    ]
    return RegisterBody(Contact(contact.name, contact.email), tickets, invoice=buyer)
