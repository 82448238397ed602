"""Builds invoice lines as rules version 10 did: from tickets and payments instead of charges."""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.history import invoicing
from veltrix.domain.orders.registration import InvoiceLine, Registration


def lines_by_old_rules(event: Event, registration: Registration, language: str) -> tuple[InvoiceLine, ...]:
    """Return the invoice lines without transferred tickets.

    A cancelled ticket is included only if it is on the registration's open invoice.
    """
    lines = invoicing.invoice_lines(event, registration, language, 10)
    return invoicing.without_tickets(lines, invoicing.passed_tickets(registration))
