"""Decides which VAT applies to a sold ticket, for reports, invoices, mails and the journal alike.

An organizer who changes a ticket type from 19 % to 7 % means one of two things:

- A correction: 19 % was wrong, so the tickets already sold get 7 % too.
- A change for later sales only. The event then keeps the earlier version of the type in `VatHistory.kept`,
  and the rates recorded in a ticket's charge identify the version that was sold.

A price may be split among several rates, such as admission and food. A correction changes the rates of an
earlier sale, but not its split, which `VatHistory.splits` remembers.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Rates, TicketCharge
from veltrix.domain.events.event import Event, EventSpec, TicketType, VatHistory
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.values import replace


def type_as_sold(event: Event, ticket_type: TicketType, charged: Rates) -> TicketType:
    """Return the ticket type with the VAT that applies to a ticket which was charged at these rates."""
    history = event.vat
    has_earlier_versions = history.kept or history.splits
    if not has_earlier_versions or charged == rates_of(ticket_type):
        return ticket_type
    kept = [version for version in history.kept if version.key == ticket_type.key]
    versions = _by_charged_rates(history, ticket_type.key, kept)
    # Rates that match no version were corrected before any version was kept, so the oldest one applies.
    sold = versions.get(charged, kept[0] if kept else ticket_type)
    return replace(ticket_type, price_minor=sold.price_minor, tax_bp=sold.tax_bp, tax_parts=sold.tax_parts)


def _by_charged_rates(
    history: VatHistory, key: str, versions: Iterable[TicketType]
) -> dict[Rates, TicketType]:
    """Return a ticket type's corrected versions and these `versions`, by the rates in their charges."""
    splits = {rates: version for rates, version in history.splits if version.key == key}
    return splits | {rates_of(version): version for version in (*splits.values(), *versions)}


def charged_rates(registration: Registration, ticket: Ticket) -> Rates:
    """Return the rates in a ticket's charge; empty if the ticket has no charge."""
    charges = () if registration.account is UNSET else registration.account.charges
    return next((charge.rates for charge in charges if charge.ticket_number == ticket.number), ())


def with_rates(account: Account, rates: Mapping[int, Rates]) -> Account:
    """Return the account with new VAT rates in its charges. `rates` is keyed by ticket number."""
    charges = (
        replace(charge, rates=rates.get(charge.ticket_number, charge.rates)) for charge in account.charges
    )
    return replace(account, charges=tuple(charges))


def with_corrected_rates(event: Event, account: Account) -> Account:
    """Return the account with the organizer's VAT corrections applied to its charges."""
    return replace(account, charges=tuple([_corrected(event, charge) for charge in account.charges]))


def _corrected(event: Event, charge: TicketCharge) -> TicketCharge:
    ticket_type = event.spec.ticket_type(charge.ticket_type)
    rates = rates_of(type_as_sold(event, ticket_type, charge.rates)) if ticket_type else charge.rates
    if rates == charge.rates:
        return charge
    # A new price shifts the weights of the rates. That alone is no correction, and leaves the sale as it is.
    if _is_price_change(charge.rates, rates) and charge.ticket_type not in event.vat.corrected:
        return charge
    return replace(charge, rates=rates)


def corrected_types(event: Event, registration: Registration) -> set[str]:
    """Return the keys of the order's ticket types whose VAT was corrected, as invoices name them."""
    return {
        ticket.invoiced_as or ticket.ticket_type
        for ticket in registration.items
        if ticket.ticket_type in event.vat.corrected
    }


def history_after(event: Event, spec: EventSpec, now_ms: int, *, keeps_sold: bool) -> VatHistory:
    """Return the event's VAT history after a change to `spec`. A new price never changes earlier sales.

    With `keeps_sold`, sold tickets keep their VAT; otherwise the new rates correct them. A corrected sale
    keeps the split of its price among the rates.
    """
    history = event.vat
    kept = {(version.key, rates_of(version)): version for version in history.kept}
    for old_type in event.spec.ticket_types:
        key = old_type.key
        new_type = spec.ticket_type(key)
        old_rates = rates_of(old_type)
        if new_type is None or old_rates == rates_of(new_type):
            continue
        if _is_price_change(old_rates, rates_of(new_type)):
            if len(kept) < limits.KEPT_VAT_VERSIONS_MAX:
                kept.setdefault((key, old_rates), old_type)
            continue
        history = replace(history, changed_ms=now_ms, last_change_kept=keeps_sold)
        if keeps_sold:
            kept.setdefault((key, old_rates), old_type)
        else:
            history = _with_corrected_splits(history, old_type, new_type)
            kept = {identity: version for identity, version in kept.items() if version.key != key}
            history = replace(history, corrected=tuple(sorted({*history.corrected, key})))
    return replace(history, kept=tuple(kept.values()))


def _with_corrected_splits(history: VatHistory, old_type: TicketType, new_type: TicketType) -> VatHistory:
    """Give a ticket type's sold versions the new rates, unless the correction concerns the split itself.

    A ticket was sold for €100 with €30 of food, and now costs €120. The corrected sale keeps its €30.
    """
    splits = [(rates, version) for rates, version in history.splits if version.key != new_type.key]
    old_parts = [part.price_minor for part in old_type.tax_parts]
    new_parts = [part.price_minor for part in new_type.tax_parts]
    corrects_split = old_parts != new_parts and old_type.price_minor == new_type.price_minor
    kept = [version for version in history.kept if version.key == new_type.key]
    for rates, sold in _by_charged_rates(history, new_type.key, [*kept, old_type]).items():
        if corrects_split or len(sold.tax_parts) != len(new_parts):
            continue
        parts = tuple(
            replace(part, price_minor=sold_part.price_minor)
            for part, sold_part in zip(new_type.tax_parts, sold.tax_parts, strict=True)
        )
        version = replace(sold, tax_bp=new_type.tax_bp, tax_parts=parts)
        if rates_of(version) != rates_of(new_type):
            splits.append((rates, version))
    return replace(history, splits=tuple(splits[-limits.KEPT_VAT_VERSIONS_MAX :]))


def _is_price_change(old: Rates, new: Rates) -> bool:
    """Whether the price differs, but not the VAT rates. The weights of several rates sum to the price."""
    old_weights, new_weights = dict(old), dict(new)
    return old_weights.keys() == new_weights.keys() and sum(old_weights.values()) != sum(new_weights.values())
