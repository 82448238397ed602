"""Finds the registrations that were bought together, so that they can be shown, paid and cancelled together.

Ada buys three evenings of a weekly class. Each evening is a separate event, an occurrence of the series, with
a separate registration. A booking is the stored list of these three registrations, and Ada's order is what
she is charged for them. Later, her tickets and her charges can diverge from that list:

- She rebooks an evening. A new registration replaces the listed one, so lookups follow the replacements.
- She transfers an evening to Ben. She no longer sees that ticket, but its price stays on her invoice.

Amounts are in minor currency units, such as cents.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.history.accounts import account_of
from veltrix.domain.money.course_fees import course_fees
from veltrix.domain.money.orders import order_of, transferred_registration_ids
from veltrix.domain.money.refunds import cancellation_refund_percent
from veltrix.domain.money.returns import judge_return
from veltrix.domain.orders.registration import ACTIVE, MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.billing import open_invoice
from veltrix.domain.statement import (
    Statement,
    holder_statement,
    if_cancelled,
    order_statement,
    payable_minor,
    statement_of,
    statement_of_all,
)
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.records.bookings import Booking, BookingStage, booking_records, rebooking_records
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.vault import Vault

_REBOOKINGS_FOLLOWED_MAX: Final = 20


class BookedOccurrence(NamedTuple):
    """One occurrence of a booking, with the registration for it."""

    registration: Registration
    event: Event

    @property
    def is_event_cancelled(self) -> bool:
        """Whether the organizer cancelled the occurrence. That does not change the registration's status."""
        return self.event.status is EventStatus.CANCELLED

    @property
    def is_active(self) -> bool:
        """Whether the registration is active and the occurrence takes place."""
        return self.registration.status in ACTIVE and not self.is_event_cancelled

    @property
    def statement(self) -> Statement:
        """The totals of the registration's charges, payments and refunds."""
        return statement_of(self.event, self.registration)

    @property
    def due_minor(self) -> int:
        """The amount due, which is negative for a refund, and 0 if the registration has no payment terms."""
        return 0 if self.registration.payment is UNSET else self.statement.balance_minor

    @property
    def payable_minor(self) -> int:
        """The amount due, or what would reinstate the tickets if they have expired."""
        if self.registration.status is RegistrationStatus.EXPIRED and not self.is_event_cancelled:
            return payable_minor(self.registration)
        return max(0, self.due_minor) if self.is_active else 0

    @property
    def was_paid(self) -> bool:
        """Whether a payment arrived, even if it has been refunded since."""
        return bool(self.statement.payments)


class OrderOccurrences(NamedTuple):
    """The occurrences that one buyer is charged for."""

    order: str
    """The id of the order."""
    held: list[BookedOccurrence]
    """The occurrences whose tickets the buyer still holds."""
    transferred: list[BookedOccurrence]
    """The occurrences that were transferred but remain on the buyer's invoice.

    The buyer sees only their amounts.
    """

    @property
    def due_minor(self) -> int:
        return total_amount_due(self.held) + sum(self.transferred_due().values())

    @property
    def total_minor(self) -> int:
        """The total price of the active occurrences."""
        held = booking_statement(occurrence for occurrence in self.held if occurrence.is_active)
        return held.total_minor + sum(
            statement.total_minor for statement in self._transferred_statements().values()
        )

    def transferred_due(self) -> dict[str, int]:
        """Return the order's amount due for each transferred registration, by registration id."""
        statements = self._transferred_statements().items()
        return {
            registration_id: statement.due_minor
            for registration_id, statement in statements
            if statement.due_minor
        }

    def with_updated_registrations(self, registrations: Mapping[str, Registration]) -> OrderOccurrences:
        """Return a copy in which the given registrations replace the registrations with the same ids."""
        held, transferred = (
            [BookedOccurrence(registrations.get(old.id, old), event) for old, event in occurrences]
            for occurrences in (self.held, self.transferred)
        )
        return OrderOccurrences(self.order, held, transferred)

    def _transferred_statements(self) -> dict[str, Statement]:
        return {
            occurrence.registration.id: order_statement(
                self.order, [(occurrence.event, occurrence.registration)]
            )
            for occurrence in self.transferred
            if occurrence.is_active
        }


class BookingLookup:
    """Finds the registrations that belong to the same booking."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        series_reader: SeriesReader,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._bookings = booking_records(ports.documents, signer, ports.entropy)
        self._rebookings = rebooking_records(ports.documents, signer, ports.entropy)

    async def occurrences_of(self, registration: Registration) -> list[BookedOccurrence]:
        """Return all occurrences of the registration's booking, earliest first.

        For a transferred ticket, return only its own occurrence.
        """
        event = (await self._event_cache.find(registration.event)).event
        own_occurrence_only = [BookedOccurrence(registration, event)]
        if registration.booking is UNSET or registration.is_passed_on:  # bought alone, or transferred
            return own_occurrence_only
        booking = await self._original_booking(event.organizer, registration.booking)
        if booking is None or len(booking.value.dates) == 1:
            return own_occurrence_only
        histories = [
            await self._rebooking_history(event.organizer, entry.registration)
            for entry in booking.value.registrations()
        ]
        untransferred = [
            history for history in histories if history and not any(step.is_passed_on for step in history)
        ]
        if not any(step.id == registration.id for history in untransferred for step in history):
            return own_occurrence_only  # a new holder has rebooked it
        current_registrations = [history[-1] for history in untransferred]
        occurrences = {
            current.id: await self._with_event(current)
            for current in current_registrations
            if await is_same_person(self._ports.vault, registration, current)
        }
        occurrences[registration.id] = own_occurrence_only[0]
        return sorted(occurrences.values(), key=lambda occurrence: occurrence.event.spec.planned_start_ms())

    async def order_occurrences(self, registration: Registration, order: str = "") -> OrderOccurrences:
        """Return the occurrences charged to the order with the id `order`; by default the holder's order."""
        order = order or order_of(registration)
        related = await self._related_registrations(registration)
        buyer_registration = next(
            (other for other in (registration, *related) if order_of(other) == order), None
        )
        held = [] if buyer_registration is None else await self.occurrences_of(buyer_registration)
        # Only a valid invoice keeps transferred tickets in the buyer's totals.
        if all(open_invoice(other, order) is None for other in related):
            return OrderOccurrences(order, held, [])
        held_ids = {occurrence.registration.id for occurrence in held}
        others = [await self._with_event(other) for other in related if other.id not in held_ids]
        # Keep those that have a new holder but are still charged to this order. Only amounts in the same
        # currency can be summed, and a registration's currency is that of its tickets.
        transferred = [
            occurrence
            for occurrence in others
            if order_of(occurrence.registration) != order
            and occurrence.registration.currency == registration.currency
            and any(
                charge.order == order
                for charge in account_of(occurrence.event.spec, occurrence.registration).charges
            )
        ]
        return OrderOccurrences(
            order, held, sorted(transferred, key=lambda other: other.event.spec.planned_start_ms())
        )

    async def _related_registrations(self, registration: Registration) -> list[Registration]:
        """Return a booking's registrations, and all that received its tickets by transfer or rebooking."""
        if registration.booking is UNSET or registration.payment is UNSET:
            return []
        organizer = (await self._event_cache.find(registration.event)).event.organizer
        ids = await self.related_registration_ids(organizer, registration)
        known_ids = set(ids)
        registrations = list[Registration]()
        for registration_id in ids:
            loaded = (
                registration
                if registration_id == registration.id
                else await self._ports.queries.registration(registration_id)
            )
            if loaded is None or len(registrations) >= limits.ORDER_REGISTRATIONS_MAX:
                continue
            registrations.append(loaded)
            rebooked_ids = [loaded.account.rebooked.to] if loaded.account and loaded.account.rebooked else []
            # Extending `ids` makes this loop visit the newly found registrations too.
            new_ids = [
                new_id
                for new_id in (*transferred_registration_ids(loaded), *rebooked_ids)
                if new_id not in known_ids
            ]
            ids += new_ids
            known_ids.update(new_ids)
        return registrations

    async def holds_pass(self, visit: Registration) -> bool:
        return await holds_pass(self._ports.queries, self._ports.vault, visit)

    async def refund_group(self, registration: Registration) -> list[BookedOccurrence]:
        """Return the cancelled occurrences whose refunds are shown as one sum with this registration's.

        If Ada cancels two paid evenings of 10 EUR, she sees one refund of 20 EUR.
        """
        this_occurrence = await self._with_event(registration)
        if registration.status is not RegistrationStatus.CANCELLED:
            return [this_occurrence]
        occurrences = await self.occurrences_of(registration)
        cancelled = [
            occurrence
            for occurrence in occurrences
            if occurrence.registration.status is RegistrationStatus.CANCELLED
            and occurrence.registration.currency == registration.currency
        ]
        paid = [occurrence for occurrence in cancelled if occurrence.was_paid]
        # A series that is sold only as a whole has one refund once nothing of it is left, whichever of its
        # registrations the payment was recorded for.
        if (
            paid
            and not any(occurrence.is_active for occurrence in occurrences)
            and not await self._series_reader.is_sold_individually(this_occurrence.event)
        ):
            return cancelled
        # A final refund is not summed with one from which the organizer may still deduct a fee.
        is_fee_undecided = bool(this_occurrence.statement.undecided_minor)
        same_fee_state = [
            occurrence
            for occurrence in paid
            if bool(occurrence.statement.undecided_minor) == is_fee_undecided
        ]
        return same_fee_state if this_occurrence.was_paid else [this_occurrence]

    async def cancellation_fees(self, occurrences: Sequence[BookedOccurrence], now_ms: int) -> dict[str, int]:
        """Return the fee for cancelling all these occurrences now, split by registration id.

        Only a course, a series that is sold as a whole, has such a joint fee. An empty result means that each
        registration is charged its own fee.
        """
        fees = course_fees(
            [(occurrence.event.spec, occurrence.registration) for occurrence in occurrences], now_ms
        )
        if not fees or await self._series_reader.is_sold_individually(occurrences[0].event):
            return {}
        return fees

    async def related_registration_ids(self, organizer: str, registration: Registration) -> list[str]:
        """The ids of this registration, of the others in its booking, and of all their rebookings."""
        booking = None
        if registration.booking is not UNSET:
            booking = await self._original_booking(organizer, registration.booking)
        entries = [] if booking is None else booking.value.registrations()
        ids = list(dict.fromkeys([registration.id, *(entry.registration for entry in entries)]))
        for registration_id in ids:
            rebooking = await self._rebookings.get(organizer, registration_id)
            replacement_id = None if rebooking is None else rebooking.value.registration
            if replacement_id and replacement_id not in ids:
                ids.append(replacement_id)  # this loop visits it too, as it may have been rebooked again
        return ids

    async def _original_booking(self, organizer: str, booking: str) -> Record[Booking] | None:
        """Load a booking, or the original booking if this one was created by a rebooking."""
        record = await self._bookings.get(organizer, booking)
        if record is not None and record.value.instead_of:
            return await self._bookings.get(organizer, record.value.instead_of)
        return record

    async def settle_after_payment(
        self, paid_registration: Registration, shares: Iterable[DecidedCommand]
    ) -> None:
        """Schedule the background job that confirms or releases a booking as a whole, after a payment.

        The payment was split among the booking's registrations, and `shares` has the result of recording each
        part. A late payment may win back only two of three expired registrations. The released booking is
        then processed again, so that it ends with all its occurrences confirmed or none.
        """
        organizer = (await self._event_cache.find(paid_registration.event)).event.organizer
        confirmed_ids = {
            result.decision.subject
            for result in shares
            if result.result_fact is not None
            and result.result_fact.fact.kind is FactKind.REGISTRATION_CONFIRMED
        }

        def note_payment(record: Record[Booking]) -> Booking | None:
            booking = record.value
            # If a bank transfer arrived in parts, `announced` lists the registrations that confirmation mails
            # have covered so far. Such a booking is not final, because a payment may confirm more.
            is_final = booking.stage is BookingStage.CONFIRMED and not booking.announced
            # A booking that is not scheduled needs processing only if the payment confirmed something.
            if is_final or not (record.document.due_ms or confirmed_ids):
                return None
            stage = BookingStage.RELEASING if booking.stage is BookingStage.RELEASED else booking.stage
            return replace(booking, stage=stage, paid=sorted({*booking.paid, *confirmed_ids}))

        if paid_registration.booking is not UNSET:
            record = await self._bookings.get(organizer, paid_registration.booking)
            await self._bookings.make_due(record, self._ports.clock.now_ms(), note_payment)

    async def current_registration(self, organizer: str, registration_id: str) -> Registration | None:
        """Return the registration with this id or, if it was rebooked, its latest replacement."""
        history = await self._rebooking_history(organizer, registration_id)
        return history[-1] if history else None

    async def _rebooking_history(self, organizer: str, registration_id: str) -> list[Registration]:
        """Return the registration with this id, followed by its successive replacements from rebookings."""
        history = list[Registration]()
        for _ in range(_REBOOKINGS_FOLLOWED_MAX):
            registration = await self._ports.queries.registration(registration_id)
            if registration is None:
                break
            history.append(registration)
            if (await self._with_event(registration)).is_active:
                break
            rebooking = await self._rebookings.get(organizer, registration.id)
            if rebooking is None or not rebooking.value.registration:
                break
            registration_id = rebooking.value.registration
        return history

    async def _with_event(self, registration: Registration) -> BookedOccurrence:
        return BookedOccurrence(registration, (await self._event_cache.find(registration.event)).event)


async def booking_member(queries: Queries, registration_id: str) -> Registration | None:
    """Load a registration of a booking, or the one that replaced it before the booking was paid."""
    member = await queries.registration(registration_id)
    while member and member.account and member.account.rebooked:
        replacement = await queries.registration(member.account.rebooked.to)
        if replacement is None or replacement.booking != member.booking:
            break
        member = replacement
    return member


async def without_cancelled_events(
    event_cache: EventCache, registrations: Sequence[Registration]
) -> list[Registration]:
    """Return the registrations whose event is not cancelled."""
    return [
        registration
        for registration in registrations
        if (await event_cache.find(registration.event)).event.status is not EventStatus.CANCELLED
    ]


async def decrypt_contact(vault: Vault, registration: Registration) -> Person | None:
    """Return the personal data of the registration's holder, or None if it was erased."""
    (person,) = await decrypt_payloads(vault, registration.event, [registration.payload])
    return person


async def is_same_person(vault: Vault, registration: Registration, other: Registration) -> bool:
    """Return whether two related registrations have the same e-mail address.

    Only then may one registration's link give access to the other. Addresses can differ within a booking,
    because a correction updates one registration at a time. `holder == 1` means that the holder never
    changed.
    """
    is_one_booking = registration.booking is not UNSET and registration.booking == other.booking
    if registration.id == other.id or (is_one_booking and registration.holder == other.holder == 1):
        return True
    contact, other_contact = await decrypt_contact(vault, registration), await decrypt_contact(vault, other)
    return (
        contact is not None and other_contact is not None and same_email(contact.email, other_contact.email)
    )


async def holds_pass(queries: Queries, vault: Vault, visit: Registration) -> bool:
    """Return whether the holder of the registration `visit` also holds the multi-visit pass that paid it."""
    visit_pass = None if visit.visit is UNSET else await queries.registration(visit.visit.pass_id)
    return (
        visit_pass is not None
        and visit_pass.status is RegistrationStatus.CONFIRMED
        and await is_same_person(vault, visit_pass, visit)
    )


def may_cancel_occurrence(occurrence: BookedOccurrence, now_ms: int) -> bool:
    """Whether the holder can cancel this occurrence now."""
    registration, event = occurrence.registration, occurrence.event
    too_late = event.status in (EventStatus.CANCELLED, EventStatus.ENDED) or event.spec.has_begun(now_ms)
    if too_late or registration.status not in ACTIVE:
        return False
    return judge_return(event.spec, registration, None, now_ms).is_offered


def refund_and_fee_if_cancelled(
    occurrences: Sequence[BookedOccurrence], fees: Mapping[str, int], now_ms: int
) -> tuple[int, int]:
    """Return the refund and the cancellation fee if these occurrences are cancelled now.

    The cancellation is simulated, and the statements before and after it are compared. A paid ticket of 50
    EUR with an 80% refund gives (4000, 1000). An earlier overpayment is added to the refund. `fees`, from
    `BookingLookup.cancellation_fees`, overrides the fee of a registration.
    """
    refund_minor = fee_minor = 0
    for registration, event in occurrences:
        if not has_refund_terms(BookedOccurrence(registration, event), now_ms):
            continue
        cancelled_registration = if_cancelled(event, registration, None, now_ms)
        before = holder_statement([(event, registration)])
        after = holder_statement([(event, cancelled_registration)])
        standalone_fee_minor = after.fee_minor - before.fee_minor
        # The amount that the cancellation frees, which is split into a fee and a refund.
        freed_minor = standalone_fee_minor + after.owed_minor - before.owed_minor
        charged_fee_minor = min(freed_minor, fees.get(registration.id, standalone_fee_minor))
        refund_minor += before.owed_minor + freed_minor - charged_fee_minor
        fee_minor += charged_fee_minor
    return refund_minor, fee_minor


def has_refund_terms(occurrence: BookedOccurrence, now_ms: int) -> bool:
    """Return whether cancellation terms determine the refund now.

    If not, the organizer decides the amount.
    """
    registration, event = occurrence
    return (
        registration.payment is not UNSET
        and cancellation_refund_percent(event.spec, registration, now_ms) is not None
    )


def booking_statement(occurrences: Iterable[BookedOccurrence]) -> Statement:
    return statement_of_all((event, registration) for registration, event in occurrences)


def total_retainable(occurrences: Sequence[BookedOccurrence]) -> int:
    """The part of the refund due that the organizer can still decide to retain as a fee."""
    return booking_statement(occurrences).undecided_minor


def total_amount_due(occurrences: Sequence[BookedOccurrence]) -> int:
    """The amount due for the active occurrences."""
    return sum(max(0, occurrence.due_minor) for occurrence in occurrences if occurrence.is_active)


def total_reversible_cash(occurrences: Sequence[BookedOccurrence]) -> int:
    """Return the cash that can be reversed as a mistake: each occurrence's last payment, if it was cash."""
    last_payments = (occurrence.statement.reversible for occurrence in occurrences)
    return sum(
        line.held_minor for line in last_payments if line and line.payment.source is MoneySource.AT_DOOR
    )


def is_active_or_unsettled(occurrence: BookedOccurrence) -> bool:
    """Whether the occurrence is active, or has an amount or a refund due."""
    return occurrence.is_active or (
        occurrence.registration.status is not RegistrationStatus.DELETED and occurrence.due_minor != 0
    )
