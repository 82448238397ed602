"""The rule for transferring tickets to another person, and for correcting the contact's e-mail address.

For example, Ada gives her ticket to Bo. Her link and ticket code must stop working, so both contain a
counter, the holder version (`holder`), which each transfer or correction increments. Ada keeps her "order":
her charges, payments and invoices. Bo gets a new order for whatever he pays later.

The `Transfer` command names the recipient by `person` (a keyed hash of the address) and an encrypted
`payload`. Without a `ticket_number`, it transfers all tickets. A donation always stays with its donor.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Buyer, Pot
from veltrix.domain.commands import Transfer
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import ADDRESS_CORRECTED, FORMER_HOLDER_CORRECTED, Fact, FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.allocation import bookkeeper_of, settle
from veltrix.domain.money.bookkeeper import Bookkeeper
from veltrix.domain.money.orders import order_of, order_of_holder
from veltrix.domain.money.refunds import bought_ms
from veltrix.domain.money.returns import donated_funds, own_donations
from veltrix.domain.orders.holder_versions import next_holder
from veltrix.domain.orders.items import count_tickets, leading_numbers
from veltrix.domain.orders.registration import (
    SEATED,
    UNDECIDED,
    FormerHolder,
    Payment,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import is_gift_pass, split_passes
from veltrix.domain.rules.admission import person_limit_refusal
from veltrix.domain.rules.billing import is_invoiced
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules.lookup import (
    active_addons,
    find_active_registration,
    find_any_registration,
    link_covers,
    next_version,
    tickets_with,
)
from veltrix.domain.rules.memberships import is_members_order
from veltrix.domain.rules.settlement import confirm_if_paid, is_paid_hold
from veltrix.domain.values import replace

_FORMER_HOLDER_VERSION_BASE: Final = 1 << 30
"""The start of a separate range of holder versions, for former holders whose address is corrected.

Their new link thus never has the same version as the link of a later holder.
"""


def transfer(context: Context, body: Transfer) -> StepResult:
    """Transfer a registration or one ticket to another person, or correct the contact's address.

    A single ticket becomes a registration of its own, which the previous holder cannot read or change. A
    waitlisted party stays together instead, because it has one waitlist position. A group ticket, which has
    one price, and the group in a private slot also stay together.
    """
    if body.corrects:
        # `body.order` is set if the address is that of a former holder.
        return (
            _correct_address(context, body) if body.order is UNSET else _correct_former_holder(context, body)
        )
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant and not may_transfer(context.event.spec, registration, body.ticket_number):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer transfers tickets of this event")
    if registration.status is RegistrationStatus.ENTERED:
        return refused(Refusal.NOT_CONFIRMED, "an entry cannot change hands before it is drawn")
    tickets = _requested_tickets(context, body, registration)
    if isinstance(tickets, StepResult):
        return tickets
    to_another_person = body.person != registration.person
    if body.ticket_number is not None:
        leaves_registration = to_another_person and splits_off(registration, body.ticket_number)
        if not leaves_registration:
            return _change_attendee(context, body, registration, tickets[0])
    if to_another_person and (refusal := person_limit_refusal(context, body.person, count_tickets(tickets))):
        return refusal
    if registration.account is not UNSET and len(registration.account.buyers) >= limits.FORMER_HOLDERS_MAX:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, f"it was transferred {limits.FORMER_HOLDERS_MAX} times")
    # A donor keeps the registration, unless it has a waitlist position or guests, whose codes must last.
    keeps_registration = (
        to_another_person
        and own_donations(registration)
        and registration.status in SEATED
        and not registration.guests()
    )
    if body.ticket_number is None and not keeps_registration:
        return _change_contact(context, body, registration)
    return _split_off(context, body, registration, tickets)


def _requested_tickets(
    context: Context, body: Transfer, registration: Registration
) -> list[Ticket] | StepResult:
    """Return the tickets that the command transfers, or refuse it."""
    has_ticket_link = context.envelope.ticket_number is not None
    if has_ticket_link and body.ticket_number is None:
        return refused(Refusal.UNKNOWN_TICKET, "a ticket's link passes on only that ticket; name its seat")
    tickets = [
        ticket
        for ticket in registration.tickets_and_donations()
        if body.ticket_number in (None, ticket.number) and link_covers(context, ticket)
    ]
    if not tickets:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no ticket {body.ticket_number}")
    tickets = [ticket for ticket in tickets if not ticket.donation]
    if not tickets:
        return refused(Refusal.UNKNOWN_TICKET, "a donation stays with its donor")
    is_named_by_contact = context.by_registrant and not has_ticket_link and body.ticket_number is not None
    if is_named_by_contact and tickets[0].is_transferred:
        return refused(Refusal.UNKNOWN_TICKET, f"ticket {body.ticket_number} was passed on")
    if any(ticket.checked_in_ms is not None for ticket in tickets):
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot change hands")
    return tickets


def splits_off(registration: Registration, number: int) -> bool:
    """Whether this ticket becomes a registration of its own when another person gets it."""
    ticket = registration.find_item(number)
    if ticket is not None:
        is_part_of_group_ticket = len(registration.group_of(ticket)) > 1
        comes_with_others = len(registration.party_of(ticket)) > 1  # as in a shared private slot
        if is_part_of_group_ticket or comes_with_others:
            return False
    return registration.status in SEATED


def may_transfer(spec: EventSpec, registration: Registration, ticket_number: int | None) -> bool:
    """Return whether the holder may transfer this ticket, or all tickets if its number is None.

    Tickets that need approval or a membership cannot be transferred, because both are personal.
    """
    type_keys = [
        ticket.ticket_type
        for ticket in registration.tickets_and_donations()
        if ticket_number in (None, ticket.number)
    ]
    is_for_members = any(spec.membership_terms(key) for key in type_keys)
    is_personal = spec.needs_approval or spec.needs_approval_for(type_keys) or is_for_members
    is_allowed = spec.passing_on or is_gift_pass(spec, registration)
    return is_allowed and registration.status not in UNDECIDED and not is_personal


def has_fixed_address(spec: EventSpec, registration: Registration, ticket_number: int | None) -> bool:
    """Return whether only the organizer may change the address of a ticket's guest, or else the contact's."""
    if ticket_number is not None:
        return any(map(spec.membership_terms, registration.ticket_types_of(ticket_number)))
    is_selected = bool(registration.approved) or registration.status is RegistrationStatus.ENTERED
    return is_selected or is_members_order(spec, registration)


def _transfer_fact(context: Context, body: Transfer, before: Registration, after: Registration) -> Fact:
    fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after, ticket_number=body.ticket_number)
    fact.person, fact.previous = body.person, before
    return fact


def _change_attendee(
    context: Context, body: Transfer, registration: Registration, ticket: Ticket
) -> StepResult:
    """Give a ticket to another attendee within its registration."""
    changed = replace(
        with_next_holder(context, ticket), payload=body.payload, person=body.person, claimed=UNSET
    )
    after = next_version(context, registration, items=tickets_with(registration, changed))
    return accepted(_transfer_fact(context, body, registration, after))


def _change_contact(context: Context, body: Transfer, registration: Registration) -> StepResult:
    """Transfer the whole registration. Guests with personal data of their own keep their tickets."""
    after = _with_new_contact(context, body, registration)
    contact_ticket_numbers = {
        ticket.number for ticket in registration.tickets_and_donations() if ticket.payload is None
    }
    after.items = tuple(
        with_next_holder(context, ticket) if ticket.number in contact_ticket_numbers else ticket
        for ticket in registration.items
    )
    if body.person == registration.person:
        return accepted(_transfer_fact(context, body, registration, after))
    after.memberships = UNSET  # the new holder has proven nothing
    if donations := own_donations(registration):  # donations never pass to a new contact
        _end_donations(context, after, donations)
    # Mark the tickets that were cancelled earlier, which the new holder must not see.
    after.items = tuple(
        ticket if ticket.active else replace(ticket, ended_before_transfer=True) for ticket in after.items
    )
    if after.account is not UNSET:
        # The account has the charges and payments. Leave the old order with its buyer, and begin a new one.
        books = bookkeeper_of(after)
        new_order = order_of_holder(after, after.holder)
        former = FormerHolder(books.order, registration.holder, registration.person, registration.payload)
        after.former_holders = (*(registration.former_holders or ()), former)
        books.buyers[books.order] = _keep_order_with_buyer(
            body, registration, after, books, registration.items, new_order
        )
        books.order = new_order
        settle(context.event, after, books)
    confirmation = confirm_if_paid(context, after) if donations else []
    return accepted(_transfer_fact(context, body, registration, after), *confirmation)


def _end_donations(context: Context, after: Registration, numbers: set[int]) -> None:
    """End these donations before their registration changes hands. What was paid stays donated."""
    paid = Counter[int]()
    for part in donated_funds(after):
        paid[part.ticket_number] += part.amount_minor
    after.items = tuple(
        replace(item, active=False, kept_minor=paid[item.number]) if item.number in numbers else item
        for item in after.items
    )
    settle(context.event, after)


def _split_off(
    context: Context, body: Transfer, registration: Registration, given: Sequence[Ticket]
) -> StepResult:
    """Move the `given` tickets and their add-ons, with their prices and money, to one new registration.

    `received` is that new registration, and `remaining` the next version of the old one.
    """
    first = given[0]
    addon_numbers = {addon.number for ticket in given for addon in active_addons(registration, ticket.number)}
    tickets = [item for item in registration.items if item in given or item.number in addon_numbers]
    new_numbers = {
        ticket.number: number for number, ticket in enumerate(tickets, context.event_state.next_ticket_number)
    }
    remaining = next_version(context, registration)
    passed_with = dict.fromkeys(new_numbers.keys() - {first.number}, first.number) if given[1:] else {}
    remaining.set_tickets(
        tuple(
            replace(item, active=False, passed_on=True, passed_with=passed_with.get(item.number, UNSET))
            if item.number in new_numbers
            else item
            for item in registration.items
        )
    )
    received = _received_registration(context, body, registration, first)
    received.set_tickets(tuple(_received_ticket(item, new_numbers) for item in tickets))
    if body.ticket_number is None:
        _hand_over_admission(registration, remaining, received)
    if not remaining.tickets_and_donations():
        remaining.status, remaining.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    split_passes(context.event.spec, remaining, received)
    _split_money(context, body, remaining, received, tickets)
    if is_paid_hold(received):
        received.status = RegistrationStatus.CONFIRMED
    elif received.status is RegistrationStatus.HELD:
        received.hold_number, received.hold_deadline_ms = 1, registration.hold_deadline_ms
    fact = _transfer_fact(context, replace(body, ticket_number=first.number), registration, remaining)
    if len(leading := leading_numbers(given)) > 1:
        fact.together = tuple(leading)
    return accepted(
        fact, context.fact(FactKind.REGISTRATION_RECEIVED, received), *confirm_if_paid(context, remaining)
    )


def _hand_over_admission(before: Registration, remaining: Registration, received: Registration) -> None:
    """Move the event's access code and the invitation with a donor's tickets, which they admitted."""
    if not any(item.passed_on for item in before.items):  # otherwise they also count for those tickets
        received.access_code, remaining.access_code = before.access_code, None
        received.invitation, remaining.invitation = before.invitation, UNSET


def _received_registration(
    context: Context, body: Transfer, registration: Registration, ticket: Ticket
) -> Registration:
    """Return the recipient's registration, still without tickets and money."""
    received = Registration(
        id=received_id(registration.id, ticket.number),
        event=registration.event,
        arrival=context.arrival,
        status=registration.status,
        person=body.person,
        payload=body.payload,
        items=(),
        decided_ms=context.now_ms,
        changed_ms=context.now_ms,
        source=registration.source,
        from_booking=registration.booking or registration.from_booking,
        origin=registration.origin,
        visit=registration.visit,
        referral=registration.referral,
        first_sold_ms=registration.sold_ms,
    )
    # A registration with this id may have been lost in a restore, so skip the holder versions it used.
    received.holder, received.holder_skips = next_holder(
        holder=0, skips=UNSET, floor=context.event_state.counters.holder_floor
    )
    return received


def _received_ticket(ticket: Ticket, new_numbers: Mapping[int, int]) -> Ticket:
    """Copy a ticket or add-on for the new registration, without its previous holder's data and fees."""
    addon = UNSET if ticket.addon is UNSET else replace(ticket.addon, ticket=new_numbers[ticket.addon.ticket])
    return replace(
        ticket,
        number=new_numbers[ticket.number],
        part_of=ticket.part_of and new_numbers[ticket.part_of],
        holder=1,
        holder_skips=UNSET,
        renewed=UNSET,
        payload=None,
        person=UNSET,
        addon=addon,
        downgrade_minor=UNSET,
        downgrade_fee_minor=UNSET,
        group_price=UNSET,
    )


def _keep_order_with_buyer(
    body: Transfer,
    before: Registration,
    after: Registration,
    books: Bookkeeper,
    tickets: Sequence[Ticket],
    new_order: str,
) -> Buyer:
    """Keep the existing order and open checkout with the previous holder, and return that `Buyer`.

    The charges for the transferred `tickets` move to `new_order` only if they are unpaid, not invoiced and
    not charged back.
    """
    if not body.invoiced and not is_invoiced(before, books.order):
        unpaid_numbers = {
            claim.ticket_number
            for claim, amount_minor in books.charges.items()
            if claim.pot is Pot.PRICE and books.paid_minor(claim) < amount_minor
        }
        parts = (part for dispute in books.disputes.values() for part in dispute.parts)
        unpaid_numbers -= {part.ticket_number for part in parts if part.pot is Pot.PRICE}
        books.reassign(unpaid_numbers & {ticket.number for ticket in tickets}, new_order)
    if after.payment is not UNSET and (checkout := after.payment.opened) is not UNSET:
        after.payment = replace(after.payment, opened=replace(checkout, payer=checkout.payer or books.order))
    return Buyer(books.order, before.id, before.holder)


def _split_money(
    context: Context,
    body: Transfer,
    remaining: Registration,
    received: Registration,
    tickets: Sequence[Ticket],
) -> None:
    """Move the prices, payments and refund terms of the transferred tickets to their new registration."""
    before = context.event_state.registrations[remaining.id]
    assert before is not None, "its ticket is being transferred"
    if (payment := before.payment) is not UNSET:
        received.payment = Payment(
            payment.method,
            promised=payment.promised,
            test_mode=payment.test_mode,
            bought_ms=bought_ms(before),
            lead_ms=payment.lead_ms,
            refunded_days=payment.refunded_days,
            bought_days=payment.bought_days,
            missed_ms=payment.missed_ms,
        )
    if remaining.account is UNSET:
        return
    books = bookkeeper_of(remaining)
    new_books = Bookkeeper(Account(order_of(received)))
    buyer = _keep_order_with_buyer(body, before, remaining, books, tickets, new_books.order)
    prices_minor = {ticket.number: ticket.price_minor for ticket in tickets}
    handover = books.hand_over(received.id, prices_minor, buyer)
    new_books.take_over(handover, [ticket.number for ticket in received.items])
    new_books.test_payments = books.test_payments
    new_books.others_reversed_minor = books.others_reversed_minor
    settle(context.event, remaining, books)
    settle(context.event, received, new_books)


def _correct_address(context: Context, body: Transfer) -> StepResult:
    """Correct the contact's address, and replace the link and the codes that were sent to the wrong one.

    `body.follows` is set when a correction is carried over to a related or inactive registration. It skips
    the checks of status and limits, because no link sent to the wrong address may stay valid.
    """
    find = find_any_registration if body.follows else find_active_registration
    registration = find(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant and is_members_order(context.event.spec, registration):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a member's order stays with the member's address")
    if not body.follows:
        if context.envelope.ticket_number is not None:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the contact")
        if context.by_registrant and registration.approved:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "an approval is for the address that applied")
        if context.by_registrant and registration.status is RegistrationStatus.ENTERED:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "an entry is for the address that confirmed it")
        if body.person != registration.person and (
            refusal := person_limit_refusal(context, body.person, len(registration.tickets()))
        ):
            return refusal
    after = _with_new_contact(context, body, registration)
    event = context.event_state
    entry = registration.entry
    # A draw allows one entry per mailbox. Until its list is frozen, the entry follows the address.
    is_draw_open = event.event.has_pending_draw and event.event.draw is None
    if is_draw_open and entry and entry.listed and body.mailbox and body.mailbox != entry.mailbox:
        if body.mailbox in event.entries.mailboxes:
            return refused(Refusal.ALREADY_ENTERED, "this mailbox has an entry")
        after.entry = replace(entry, mailbox=body.mailbox)
    # Record that the new holder version belongs to the same person.
    after.corrected = (*(registration.corrected or ()), after.holder)
    needs_no_new_codes = body.follows and has_passed(context.event, context.now_ms)
    mailed_tickets = [] if needs_no_new_codes else registration.mailed_tickets()
    after.items = tuple(_corrected_ticket(context, ticket, mailed_tickets) for ticket in registration.items)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after, reason=ADDRESS_CORRECTED)
    fact.previous = registration
    return accepted(fact)


def _correct_former_holder(context: Context, body: Transfer) -> StepResult:
    """Correct a former holder's address, and invalidate their order link with a new holder version."""
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    former_holders = registration.former_holders or ()
    if context.by_registrant and not body.follows:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer corrects a former holder")
    if all(former.order != body.order for former in former_holders):
        return refused(Refusal.UNKNOWN_REGISTRATION, f"no former holder has the order {body.order}")
    floor = _FORMER_HOLDER_VERSION_BASE + context.event_state.counters.holder_floor
    new_version = max(floor, *(former.holder for former in former_holders)) + 1
    after = next_version(context, registration)
    after.former_holders = tuple(
        replace(former, holder=new_version, person=body.person, payload=body.payload)
        if former.order == body.order
        else former
        for former in former_holders
    )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after, reason=FORMER_HOLDER_CORRECTED)
    fact.previous = registration
    return accepted(fact)


def _corrected_ticket(context: Context, ticket: Ticket, mailed: Sequence[Ticket]) -> Ticket:
    """Return the ticket after an address correction.

    An unused, unclaimed ticket gets a new link and code. Another attendee's ticket gets only a new code, and
    only if it was `mailed` to the contact.
    """
    if ticket.payload is None and ticket.checked_in_ms is None:
        return with_next_holder(context, ticket)
    if ticket in mailed:
        changed = with_new_code(context, ticket)
        # Listing the version in `renewed` keeps the attendee's own link valid.
        return replace(changed, renewed=(*(ticket.renewed or ()), changed.holder))
    return ticket


def with_new_code(context: Context, ticket: Ticket) -> Ticket:
    """Return the ticket with a new holder version, and thus a new code, for the same attendee."""
    # Without `claimed`, the higher version would make a guest's ticket look transferred.
    claimed = ticket.payload is not None and not ticket.is_transferred
    return replace(with_next_holder(context, ticket), claimed=claimed or UNSET)


def with_next_holder(context: Context, ticket: Ticket) -> Ticket:
    """Return the ticket with its next holder version.

    After a restore from backup, versions jump to `holder_floor`, so that a version which was issued and lost
    is not issued again. `holder_skips` records such jumps.
    """
    holder, skips = next_holder(ticket.holder, ticket.holder_skips, context.event_state.counters.holder_floor)
    return replace(ticket, holder=holder, holder_skips=skips)


def _with_new_contact(context: Context, body: Transfer, registration: Registration) -> Registration:
    after = next_version(context, registration, person=body.person, payload=body.payload)
    after.holder, after.holder_skips = next_holder(
        after.holder, after.holder_skips, context.event_state.counters.holder_floor
    )
    return after
