"""Retains invoices for the legal retention period, and then destroys their encryption keys.

Stored invoices are immutable, so their names and addresses are deleted by destroying the key. Each key has a
record that becomes due when the key expires. The record is stored before the key is used, so no key is
overlooked. An `invoice_wish` is an invoice that was requested at checkout but not issued yet.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import AttributeKey, ErasePerson
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.invoicing import transferred_ticket_numbers
from veltrix.domain.orders.registration import Registration
from veltrix.features.invoices.content import invoice_request_deadline_ms
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.invoice_keys import InvoiceKeyRecord, invoice_key_records
from veltrix.foundation.records.store import Record
from veltrix.ports.registration import Ports

_POSTPONED_REVIEW_MS: Final = 30 * 86_400_000  # how often a postponed event is checked for a new date


class InvoiceKeyRetention:
    """Stores when each invoice's encryption key expires, and destroys expired keys."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        retries: Retries,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._records = invoice_key_records(ports.documents, signer, ports.entropy)
        self._commands = system_commands
        self.work = DueWork(WorkKind.INVOICE_DELETION, self._records, self._destroy_unless_needed, retries)

    async def retain_invoice_key(
        self, organizer: str, registration: Registration, key_id: str, logo: str
    ) -> None:
        """Store the expiry of a new invoice's key, and the path of the invoice's logo."""
        now_ms = self._ports.clock.now_ms()
        year = datetime.fromtimestamp(now_ms / 1000, UTC).year
        record = self._records.new(
            organizer,
            key_id,
            InvoiceKeyRecord(registration.id),
            now_ms,
            event=registration.event,
            about=logo,
            due_ms=_year_end_ms(year + self._settings.current.invoice_years),
        )
        await self._records.add(record)

    async def retain_request_key(self, event: Event, command_id: str, key_id: str, logo: str) -> None:
        """Store the key expiry for a requested invoice, which is issued only once there is a charge."""
        ends_ms = self._request_due_ms(event)
        value = InvoiceKeyRecord(command=command_id)
        now_ms = self._ports.clock.now_ms()
        await self._records.add(
            self._records.new(
                event.organizer, key_id, value, now_ms, event=event.id, about=logo, due_ms=ends_ms
            )
        )

    def _request_due_ms(self, event: Event) -> int:
        """Return when the key of a requested invoice expires, or when to check a postponed event again."""
        if event.spec.postponed_ms:
            return self._ports.clock.now_ms() + _POSTPONED_REVIEW_MS
        return invoice_request_deadline_ms(event.spec)

    async def destroy_request_key(self, registration: Registration) -> None:
        """Destroy the key of a requested but unissued invoice when its buyer is erased."""
        if registration.invoice_wish is not UNSET:
            cached_event = await self._event_cache.latest(registration.event)
            await self.destroy(cached_event, registration.invoice_wish.payload.key_id)

    async def _destroy_unless_needed(self, record: Record[InvoiceKeyRecord]) -> None:
        """Destroy an expired key unless a later document still needs it."""
        if not await self._extend_if_needed(record, self._ports.clock.now_ms()):
            await self.destroy(await self._event_cache.latest(record.document.event), record.id)

    async def destroy(self, cached_event: CachedEvent, key_id: str) -> None:
        """Destroy a key, which makes the names and addresses on its invoices unreadable.

        The key is assigned to a placeholder person, who is then erased. The erasure is recorded in the
        command log, so the key is destroyed again if the key store is restored from a backup.
        """
        placeholder_person = cached_event.hashes.person(f"invoice {key_id}")  # no e-mail address has a space
        await self._commands.submit_one(cached_event, AttributeKey(placeholder_person, key_id, whole=True))
        await self._commands.submit_one(cached_event, ErasePerson(placeholder_person))
        await self._records.remove(cached_event.event.organizer, key_id)

    async def _extend_if_needed(self, record: Record[InvoiceKeyRecord], now_ms: int) -> bool:
        """Postpone the key's expiry if the key is still needed, and return whether it is."""
        queries = self._ports.queries
        registration_id = record.value.registration
        if not registration_id:
            stored_decision = await queries.decision(record.value.command)
            registration_id = "" if stored_decision is None else stored_decision[0].subject
        end_ms = await self._needed_until_ms(registration_id, record.id) if registration_id else 0
        if end_ms <= now_ms:
            return False
        await self._records.change(record, record.value, due_ms=end_ms)
        return True

    async def _needed_until_ms(self, registration_id: str, key_id: str) -> int:
        """Return until when the key is needed, or 0 if nothing uses it.

        The deadline of a requested invoice moves if its event is postponed. The registration that a ticket
        transfer created may have later documents under the same key, so those registrations are checked too.
        """
        registration = await self._ports.queries.registration(registration_id)
        if registration is None:
            return 0
        if registration.invoice_wish and registration.invoice_wish.payload.key_id == key_id:
            return self._request_due_ms((await self._event_cache.latest(registration.event)).event)
        years = self._settings.current.invoice_years
        ends_ms = [
            _year_end_ms(int(invoice.date[:4]) + years) for invoice in registration.invoices_under(key_id)
        ]
        transferred_ids = [
            received_id(registration.id, number) for number in transferred_ticket_numbers(registration)
        ]
        ends_ms += [await self._needed_until_ms(transferred_id, key_id) for transferred_id in transferred_ids]
        return max(ends_ms, default=0)


def _year_end_ms(year: int) -> int:
    """Return the time at which the year has ended in every time zone."""
    return round(datetime(year + 1, 1, 1, 12, tzinfo=UTC).timestamp() * 1000)
