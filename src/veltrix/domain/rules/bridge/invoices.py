"""Builds invoice lines as rules version 10 did: from tickets and payments instead of charges."""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import InvoiceLine, Registration
from veltrix.domain.rules.legacy import invoicing
from veltrix.domain.rules_versions import Since


def lines_by_old_rules(event: Event, registration: Registration, language: str) -> tuple[InvoiceLine, ...]:
    """Return the invoice lines without transferred tickets.

    A cancelled ticket is included only if it is on the registration's open invoice.
    """
    # `Since.JOURNAL - 1` is version 10, the last without a bookkeeping journal.
    lines = invoicing.invoice_lines(event, registration, language, Since.JOURNAL - 1)
    return invoicing.without_tickets(lines, invoicing.passed_tickets(registration))
