"""Describes how changing a ticket's type affects the order's balance, for the confirmation page."""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.lookup import active_ticket
from veltrix.domain.rules_versions import Fix
from veltrix.domain.statement import Statement, if_moved, statement_of
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.pages.console.common.pages import Fields, Visitor


async def describe_change(visitor: Visitor, event: Event, registration: Registration, fields: Fields) -> str:
    """Describe the price difference; empty unless the form names an active ticket and a different type."""
    target = event.spec.ticket_type(fields.get("category", ""))
    ticket = active_ticket(registration, whole_number(fields.get("seat", "")) or 0)
    if target is None or ticket is None or ticket.ticket_type == target.key:
        return ""
    before = statement_of(event, registration)
    # Newer versions of the business rules price the new ticket as the checkout does.
    as_checkout = await visitor.console.has_rules(event.id, Fix.UNIFORM_SALE_CHECKS.since)
    # Simulate the change, and compare the order's totals (its statement) before and after.
    moved = if_moved(event, registration, ticket, target, visitor.fmt.now_ms, as_checkout=as_checkout)
    after = statement_of(event, moved)
    words = visitor.text["ticket_change"]
    if before.total_minor == after.total_minor:
        return str(words["same"])
    old, new = (visitor.fmt.money(side.total_minor, after.currency) for side in (before, after))
    automatic_minor = max(0, _automatic_minor(after) - _automatic_minor(before))
    amounts = {
        "automatic": automatic_minor,
        "refund": after.owed_minor - before.owed_minor - automatic_minor,
        "due": after.due_minor,
    }
    consequences = (
        words[name].format(money=visitor.fmt.money(minor, after.currency))
        for name, minor in amounts.items()
        if minor > 0
    )
    return " ".join((words["total"].format(before=old, after=new), *consequences))


def _automatic_minor(statement: Statement) -> int:
    """Return the amount that is refunded automatically, in minor currency units."""
    return sum(line.automatic_minor for line in statement.payments)
