"""Adds to a mail's variant what a ticket transfer has made necessary.

Ada pays for two tickets and passes one on. Her money is then in two registrations, each of which mails her,
so each mail names its ticket.
"""

from __future__ import annotations

from veltrix.domain.identifiers import received_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket
from veltrix.services.notification.mail.prepared_template import Variant
from veltrix.services.notification.notice_data import NoticeData


def with_transfers(variant: Variant, data: NoticeData) -> Variant:
    order, giver = data.registration, data.previous_holder
    if variant.kind is NoticeKind.TICKET_HANDED_OVER:
        is_in_group = any(
            data.fact.is_about(ticket) and len(order.party_of(ticket)) > 1 for ticket in order.tickets()
        )
        return variant._replace(renews_group_code=is_in_group)
    if variant.kind is NoticeKind.HANDED_OVER and giver is not None:
        variant = variant._replace(has_own_money=_has_own_money(order, giver.order))
    if variant.kind is NoticeKind.CANCELLED and not variant.is_attendee:
        variant = variant._replace(has_split=_has_split(order))
    is_about_money = variant.kind.spec.layout.ended is None
    if not is_about_money or variant.is_attendee or not (giver or _has_split(order)):
        return variant
    numbers = {number for entry in data.fact.entries for number in (entry.from_ticket, entry.to_ticket)}
    tickets = [ticket for ticket in order.tickets(with_ended=True) if ticket.number in numbers]
    if giver is None:
        return variant._replace(paid_tickets=order.places_and_kinds(tickets))
    # The giver knows the tickets by their positions in the giver's own order.
    given = giver.registration.places_and_kinds(_tickets_moved(giver.registration, to=order))
    is_cancelled = order.status is RegistrationStatus.CANCELLED and not _has_split(order)
    return variant._replace(
        paid_tickets=given if len(given) == 1 else order.places_and_kinds(tickets),
        is_cancelled_since=is_cancelled or (bool(tickets) and not any(ticket.active for ticket in tickets)),
    )


def _has_own_money(registration: Registration, order: str) -> bool:
    """Whether the order has a charge or a payment, unlike that of a holder who was given the tickets."""
    account = registration.account
    if not account:
        return False
    is_charged = any(charge.order == order for charge in account.charges)
    return is_charged or any(payment.payer == order for payment in account.payments)


def _has_split(order: Registration) -> bool:
    return any(ticket.passed_on for ticket in order.tickets(with_ended=True))


def _tickets_moved(origin: Registration, to: Registration) -> list[Ticket]:
    return [
        ticket
        for ticket in origin.tickets(with_ended=True)
        if ticket.passed_on and received_id(origin.id, ticket.passed_with or ticket.number) == to.id
    ]
