"""Describes how changing a ticket's type, ending the ticket early, or a waiver affects an order's prices."""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.money.early_end import possible_ends
from veltrix.domain.money.paid_elsewhere import elsewhere_refund_minor
from veltrix.domain.money.returns import own_donations
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.lookup import active_ticket
from veltrix.domain.rules.settlement import waive_shortfall
from veltrix.domain.statement import Statement, if_ended, if_moved, statement_of
from veltrix.domain.values import replace
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.people.order import Order
from veltrix.ports.queries import Queries


def describe_change(visitor: Visitor, event: Event, registration: Registration, fields: Fields) -> str:
    """Describe the price difference; empty unless the form names an active ticket and a different type."""
    target = event.spec.ticket_type(fields.get("category", ""))
    ticket = active_ticket(registration, whole_number(fields.get("seat", "")) or 0)
    if target is None or ticket is None or ticket.ticket_type == target.key:
        return ""
    # Simulate the change, and compare the order's totals (its statement) before and after.
    moved = if_moved(event, registration, ticket, target, visitor.fmt.now_ms)
    return _describe_totals(visitor, statement_of(event, registration), statement_of(event, moved))


async def describe_waiver(visitor: Visitor, queries: Queries, order: Order) -> list[tuple[str, str]]:
    """Return the label and the old and new price of each item that waiving the rest makes cheaper."""
    before = await queries.registration(order.registration.id)
    if before is None:
        return []
    after = replace(before)
    waive_shortfall(after, own_donations(after))
    labels = {item.number: order.ticket_label(item) for item in order.registration.items}
    wording, money = visitor.text["asks"]["lower_price"], visitor.fmt.money
    return [
        (
            labels.get(old.number, ""),
            wording.format(
                new=money(new.price_minor, new.currency), old=money(old.price_minor, old.currency)
            ),
        )
        for old, new in zip(before.priced_units(), after.priced_units(), strict=True)
        if new.price_minor < old.price_minor
    ]


def end_options(visitor: Visitor, event: Event, registration: Registration, fields: Fields) -> dict[str, str]:
    """Return the labels, by key, of the days from which the form's ticket can end."""
    spec = event.spec
    ticket = active_ticket(registration, whole_number(fields.get("seat", "")) or 0)
    labels = {}
    for day in possible_ends(spec, registration, ticket) if ticket else ():
        date = visitor.fmt.day(spec.starts_ms(day), spec.time_zone, weekday=True)
        labels[day.key] = visitor.text["person"]["end_cancelled"].format(day=date) if day.cancelled else date
    return labels


def describe_end(visitor: Visitor, event: Event, registration: Registration, fields: Fields) -> str:
    """Describe what ending a ticket means. Raises `Problem` unless the ticket can end from the form's day."""
    labels = end_options(visitor, event, registration, fields)
    day = event.spec.day(fields.get("from_day"))
    if day is None or day.key not in labels:
        raise invalid_body(FieldFault("/from_day", "missing"))
    ended = if_ended(event, registration, whole_number(fields["seat"]) or 0, day)
    sentences = [
        visitor.text["ticket_change"]["ends"].format(day=labels[day.key]),
        _describe_totals(visitor, statement_of(event, registration), statement_of(event, ended)),
    ]
    if elsewhere_minor := elsewhere_refund_minor(event, ended):
        money = visitor.fmt.money(elsewhere_minor, ended.currency)
        sentences.append(visitor.text["ticket_change"]["refund"].format(money=money))
    return " ".join(sentences)


def _describe_totals(visitor: Visitor, before: Statement, after: Statement) -> str:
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
