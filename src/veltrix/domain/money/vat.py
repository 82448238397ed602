"""Decides which VAT applies to a sold ticket, for reports, invoices, mails and the journal alike.

A sale follows its ticket type, so that an organizer can correct a wrong rate. If a new rate is only for
later sales, the event keeps the earlier version of the type. The rates in a ticket's charge then identify
the version that was sold.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET
from msgspec.structs import replace as replace_fields

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Rates, TicketCharge
from veltrix.domain.events.event import Event, EventSpec, TicketType, VatHistory
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.orders.registration import Registration, Ticket


def type_as_sold(event: Event, ticket_type: TicketType, charged: Rates) -> TicketType:
    """Return the ticket type with the VAT that applies to a ticket which was charged at these rates."""
    kept = [version for version in event.vat.kept if version.key == ticket_type.key]
    if not kept or charged == rates_of(ticket_type):
        return ticket_type
    # Unknown rates were corrected before the first version was kept.
    sold = next((version for version in kept if rates_of(version) == charged), kept[0])
    return replace(ticket_type, price_minor=sold.price_minor, tax_bp=sold.tax_bp, tax_parts=sold.tax_parts)


def charged_rates(registration: Registration, ticket: Ticket) -> Rates:
    """Return the rates in a ticket's charge; empty if the ticket has no charge."""
    charges = () if registration.account is UNSET else registration.account.charges
    return next((charge.rates for charge in charges if charge.seat == ticket.number), ())


def with_corrected_rates(event: Event, account: Account) -> Account:
    return replace_fields(account, charges=tuple([_corrected(event, charge) for charge in account.charges]))


def _corrected(event: Event, charge: TicketCharge) -> TicketCharge:
    ticket_type = event.spec.ticket_type(charge.category)
    rates = rates_of(type_as_sold(event, ticket_type, charge.rates)) if ticket_type else charge.rates
    if rates == charge.rates or (
        _is_price_change(charge.rates, rates) and charge.category not in event.vat.corrected
    ):
        return charge
    return replace_fields(charge, rates=rates)


def corrected_types(event: Event, registration: Registration) -> set[str]:
    """Return the ticket types for which an invoice at other rates is outdated."""
    return {
        ticket.invoiced_as or ticket.category
        for ticket in registration.seats
        if ticket.category in event.vat.corrected
    }


def history_after(event: Event, spec: EventSpec, now_ms: int, *, keeps_sold: bool) -> VatHistory:
    """Return the event's history after a change to `spec`. A new price never changes earlier sales."""
    history = event.vat
    kept = {(version.key, rates_of(version)): version for version in history.kept}
    for old_type in event.spec.categories:
        key, new_type = old_type.key, spec.ticket_type(old_type.key)
        if new_type is None or (old_rates := rates_of(old_type)) == rates_of(new_type):
            continue
        if _is_price_change(old_rates, rates_of(new_type)):
            if len(kept) < limits.KEPT_VAT_VERSIONS_MAX:
                kept.setdefault((key, old_rates), old_type)
            continue
        history = replace(history, changed_ms=now_ms, last_change_kept=keeps_sold)
        if keeps_sold:
            kept.setdefault((key, old_rates), old_type)
        else:
            kept = {identity: version for identity, version in kept.items() if version.key != key}
            history = replace(history, corrected=tuple(sorted({*history.corrected, key})))
    return replace(history, kept=tuple(kept.values()))


def _is_price_change(old: Rates, new: Rates) -> bool:
    """Whether the same rates divide another price. The weights of several rates add up to the price."""
    old_weights, new_weights = dict(old), dict(new)
    return old_weights.keys() == new_weights.keys() and sum(old_weights.values()) != sum(new_weights.values())
