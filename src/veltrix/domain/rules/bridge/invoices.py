"""The lines that rules 10 put on an invoice. They follow from seats and money, not from charges."""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import InvoiceLine, Registration
from veltrix.domain.rules.legacy import invoicing
from veltrix.domain.rules_versions import Since


def lines_by_old_rules(event: Event, registration: Registration, language: str) -> tuple[InvoiceLine, ...]:
    """Without transferred seats. A cancelled seat counts only if it is on the registration's open invoice."""
    lines = invoicing.invoice_lines(event, registration, language, Since.JOURNAL - 1)
    return invoicing.without_seats(lines, invoicing.passed_seats(registration))
