"""Includes invoices in the export and erasure of personal data.

Issued invoices must be retained by law, so they have their own encryption keys and an erasure only lists
them. `subject` is the person concerned, and each of their `events` holds their registrations for one
event.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.billing import invoices_of, order_awaiting_invoice
from veltrix.features.invoices.issuing import InvoiceService
from veltrix.features.privacy.data_subject import DataSubject
from veltrix.features.privacy.export_schemas import PersonExport
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.registration_responses import Erased, KeptInvoice


class InvoiceData(PersonalDataStore):
    kinds = ("invoice_key",)

    def __init__(self, settings: LiveSettings, invoices: InvoiceService) -> None:
        self._settings = settings
        self._invoices = invoices

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        """Export the invoices issued while the person was the contact, even after a ticket transfer."""
        for event_data in subject.events:
            event_export = export.of_event(event_data.cached_event.event.id)
            versions = event_data.registration_snapshots()
            for registration in event_data.registrations:
                if holders := {version.holder for version in versions if version.id == registration.id}:
                    event_export.invoices += await self._invoices.export_person_invoices(
                        registration, holders
                    )

    async def erase(self, subject: DataSubject) -> None:
        """Delete the person's own billing addresses for invoices that were never issued."""
        for event_data in subject.events:
            for registration in event_data.registrations:
                if order_awaiting_invoice(registration) in event_data.orders:
                    await self._invoices.keys.destroy_request_key(registration)

    def report_retained(self, subject: DataSubject, erased: Erased) -> None:
        """List in the erasure's result the invoices that are retained, and until when.

        An invoice names the attendees, so the orders in which the person is a guest count too.
        """
        years = self._settings.current.invoice_years
        orders: dict[tuple[str, str], Registration] = {}  # by registration id and order id
        for event_data in subject.events:
            for registration in event_data.registrations:
                for order in sorted(event_data.orders):
                    orders[registration.id, order] = registration
        for event_data in subject.events:
            for registration in event_data.guest_registrations:
                orders[registration.id, order_of(registration)] = registration
        retained = [
            KeptInvoice(invoice.name, registration.kept_until(invoice, years))
            for (_, order), registration in orders.items()
            for invoice in invoices_of(registration, order)
        ]
        erased.kept_invoices = retained or UNSET
