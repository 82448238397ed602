"""The rule that decides a `Register` command (`body`), a request for tickets.

Suppose that Ada asks for two tickets, so `body.ticket_types` holds two ticket type keys. The request first
passes the `*_refusal` checks, each of which returns a refusal or None. If two seats are free, her
registration is confirmed, or held until she pays; otherwise it is waitlisted. If the event selects its
attendees, the registration becomes an application for approval or an entry in a draw instead.

Every outcome, even a refusal, is recorded as a fact with the new registration.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, MoneySource, ReceivedPayment
from veltrix.domain.accounts.amounts import split_proportionally, take_in_order
from veltrix.domain.codes import find_code, times_used
from veltrix.domain.commands import Invited, Register
from veltrix.domain.draws.model import DrawPhase, Entry
from veltrix.domain.events.event import AccessCode, EventStatus
from veltrix.domain.facts import APPLICATION_REPLACED, FactKind
from veltrix.domain.identifiers import REGISTRATION, entity_id
from veltrix.domain.money.allocation import bookkeeper_of
from veltrix.domain.money.orders import payment_id
from veltrix.domain.money.pricing import (
    AppliedCode,
    TicketChoice,
    price_lines,
    price_with,
    steps_with_room,
    ticket_types_across_steps,
)
from veltrix.domain.money.refunds import current_refund_terms
from veltrix.domain.money.unpaid import priced_tickets
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.orders.registration import (
    Arranged,
    Arrangement,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import Policy
from veltrix.domain.rules.addons import combination_refusal, ordered_addons
from veltrix.domain.rules.admission import (
    bank_transfers_ended,
    closed_refusal,
    code_refusal,
    default_method_for_applicants,
    entries_refusal,
    exceeds_network_share,
    form_refusal,
    invitation_refusal,
    is_paid_to_organizer,
    mailbox_refusal,
    network_refusal,
    offered_methods,
    only_donates,
    party_refusal,
    payment_method_refusal,
    person_limit_refusal,
    price_refusal,
    prices_are_already_paid,
    second_application_refusal,
    waitlist_refusal,
)
from veltrix.domain.rules.context import Context, accepted, refused, tag_with_device
from veltrix.domain.rules.lookup import active_addons, next_version, payment_of
from veltrix.domain.rules.memberships import new_order_refusal
from veltrix.domain.rules.overtaking import make_room
from veltrix.domain.rules.seats.assigning import record_requested_seats
from veltrix.domain.rules.slots.choosing import ordered_slot, ticket_kinds, with_chosen_slots
from veltrix.domain.rules.transfers import with_next_holder
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import could_ever_fit, give_seats


def register(context: Context, body: Register) -> StepResult:
    """Decide a new registration."""
    if body.invitation is UNSET or only_donates(context, body):
        decided = tag_with_device(body.device, _register(context, body, replaced=()))
    else:
        decided = _accept_invitation(context, body, body.invitation)
    if decided.refusal is not None or not _is_ahead_of_waitlist(context, body):
        return decided
    decided = make_room(context, decided)
    return decided if decided.refusal is None else _record_refusal(context, body, decided)


def _is_ahead_of_waitlist(context: Context, body: Register) -> bool:
    return body.ahead_of_waitlist is True and not context.by_registrant


def _accept_invitation(context: Context, body: Register, invitation: Invited) -> StepResult:
    """Register, and cancel any applications with the same e-mail address, which anybody could have sent."""
    applications = []
    for application_id in dict.fromkeys(invitation.applications):
        application = context.event_state.registrations.get(application_id)
        if (
            application
            and application.status is RegistrationStatus.APPLIED
            and application.person == body.person
        ):
            applications.append(application)
    decided = _register(context, body, applications)
    if decided.refusal is not None:
        return decided
    cancelled = [
        next_version(context, application, status=RegistrationStatus.CANCELLED)
        for application in applications
    ]
    kind = FactKind.REGISTRATION_CANCELLED
    return accepted(
        *decided.facts,
        *(context.fact(kind, application, reason=APPLICATION_REPLACED) for application in cancelled),
    )


def _register(context: Context, body: Register, replaced: Sequence[Registration]) -> StepResult:
    """Seat or waitlist all tickets together. Add-ons are decided one by one, and never delay a ticket.

    `replaced` are the applications that this order cancels. They do not count towards the person's limits.
    """
    if body.visit or body.order:
        body = _with_free_price_steps(context, body)
    # Time slots are chosen now, but a failure is reported in its turn among the checks below.
    slot_refusal = None
    if context.event_state.has_slots or body.slots is not UNSET:
        with_slots = with_chosen_slots(context, body)
        if isinstance(with_slots, StepResult):
            slot_refusal = with_slots
        else:
            body = with_slots
    event = context.event_state
    sale_refusal = closed_refusal(context)
    refusal = (
        (None if sale_refusal and _is_added_while_closed(context, body) else sale_refusal)
        or code_refusal(context, body)
        or invitation_refusal(context, body)
        or form_refusal(context, body.form_version)
        or party_refusal(context, body)
        or slot_refusal
        or combination_refusal(context, body)
        or price_refusal(context, body)
        or payment_method_refusal(context, body)
        or (new_order_refusal(context, body, replaced) if event.has_member_types else None)
    )
    people = len(context.event.spec.without_donations(body.ticket_types))
    if not refusal and people and event.event.has_pending_draw and _is_subject_to_selection(context, body):
        return _enter_draw(context, body)
    if refusal := refusal or person_limit_refusal(context, body.person, people, replaced):
        return _record_refusal(context, body, refusal)
    has_seats = context.can_seat(event.need_of(ticket_kinds(body)), skips_queue=context.skips_queue)
    is_seated = has_seats or _is_ahead_of_waitlist(context, body)
    if not is_seated and (refusal := _price_step_refusal(context, body) or _waitlist_refusal(context, body)):
        return _record_refusal(context, body, refusal)
    status = RegistrationStatus.CONFIRMED if is_seated else RegistrationStatus.WAITLISTED
    registration = _build_registration(context, body, status)
    if refusal := _total_refusal(body, registration) or _appointment_refusal(body, registration):
        return _record_refusal(context, body, refusal)
    if _must_apply(context, body):
        return _create_application(context, body, registration)
    # `origin` identifies the buyer's network and mailbox, each of which has a limit on unpaid tickets.
    if body.origin is not UNSET and (refusal := _limit_unpaid(context, body, registration)):
        return _record_refusal(context, body, refusal)
    if not is_seated:
        return accepted(context.fact(FactKind.REGISTRATION_WAITLISTED, registration))
    if body.seats is not UNSET:
        record_requested_seats(event, registration, body.seats)
    if is_paid_to_organizer(context, body):
        _record_full_payment(context, registration, body.paid_by or MoneySource.BY_HAND)
    give_seats(event, registration, context.now_ms, has_waited=False)
    if registration.hold_deadline_ms is None:
        return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, registration))
    return accepted(context.fact(FactKind.REGISTRATION_HELD, registration))


def _with_free_price_steps(context: Context, body: Register) -> Register:
    """Move a pass's visit or a rebooked ticket to any price step, such as early bird, that has free seats."""
    type_keys = steps_with_room(context.event.spec, body.ticket_types, context.event_state.free_seats())
    return body if type_keys == body.ticket_types else replace(body, ticket_types=type_keys, prices=UNSET)


def _appointment_refusal(body: Register, registration: Registration) -> StepResult | None:
    """Refuse a sale by a box office `device` if a chosen appointment slot is full."""
    if body.device and any(ticket.slot and not ticket.has_place for ticket in registration.items):
        return refused(Refusal.FULL, "there is no room in a chosen slot")
    return None


def _is_added_while_closed(context: Context, body: Register) -> bool:
    """Whether the sale is closed, but an organizer overrides that or the sales channel is exempt."""
    return context.event.status is EventStatus.CLOSED and (
        (body.while_closed is True and not context.by_registrant) or not context.enforces(Policy.OPEN_SALE)
    )


def _record_full_payment(context: Context, registration: Registration, source: MoneySource) -> None:
    """Record the full payment as part of the first fact, so that no mail asks for it."""
    total_minor = registration.total_minor()
    if total_minor:
        registration.payment = payment_of(registration)
        books = bookkeeper_of(registration)
        new_payment_id = payment_id(context.envelope.id)
        books.receive(
            ReceivedPayment(
                new_payment_id,
                payer=books.order,
                source=source,
                reference="",
                at_ms=context.now_ms,
                day="",
                arrived_minor=total_minor,
            )
        )
        registration.account = books.account()


def _is_subject_to_selection(context: Context, body: Register) -> bool:
    """Whether approvals and draws apply. People whom the organizer adds or invites are exempt."""
    return context.enforces(Policy.SELECTION) and body.invitation is UNSET


def _must_apply(context: Context, body: Register) -> bool:
    needs_approval = context.event.spec.needs_approval_for(body.ticket_types)
    return needs_approval and _is_subject_to_selection(context, body)


def _enter_draw(context: Context, body: Register) -> StepResult:
    """Create a draw entry (`draws/`).

    While the draw is open, an entry counts only once it is verified. A late entry is subject to the usual
    limits and is decided after the listed entries.
    """
    event = context.event_state
    needed_seats = event.need_of(ticket_kinds(body))
    is_late = event.event.draw_phase(context.now_ms) is not DrawPhase.OPEN
    status = RegistrationStatus.CONFIRMED if context.can_seat(needed_seats) else RegistrationStatus.WAITLISTED
    registration = _build_registration(context, body, status)  # so its add-ons show what is available
    refusal = _total_refusal(body, registration)
    if is_late:
        refusal = refusal or person_limit_refusal(context, body.person, len(registration.tickets()))
    if not could_ever_fit(event, needed_seats):
        refusal = refusal or refused(Refusal.PARTY_TOO_LARGE, "the party is larger than the event")
    refusal = refusal or entries_refusal(context)
    if is_late:
        refusal = refusal or _limit_unpaid(context, body, registration)
    if refusal is not None:
        return _record_refusal(context, body, refusal)
    registration.status = RegistrationStatus.ENTERED if is_late else RegistrationStatus.UNVERIFIED
    # The entry's mailbox stays empty until its address is verified.
    registration.entry = Entry(mailbox="", arrival=context.arrival)
    kind = FactKind.REGISTRATION_ENTERED if is_late else FactKind.REGISTRATION_UNVERIFIED
    return accepted(context.fact(kind, registration))


def _create_application(context: Context, body: Register, registration: Registration) -> StepResult:
    """Turn a new registration into an application, which keeps its prices and refund terms."""
    if refusal := second_application_refusal(context, body.person):
        return _record_refusal(context, body, refusal)
    if context.event_state.counters.open_applications >= limits.APPLICATIONS_MAX:
        detail = f"{limits.APPLICATIONS_MAX} applications are open already"
        return _record_refusal(context, body, refused(Refusal.FULL, detail))
    registration.status, registration.approved = RegistrationStatus.APPLIED, False
    registration.origin = UNSET  # the organizer's approval replaces the limit of unpaid seats
    if (
        registration.payment is not UNSET
        and body.payment is UNSET
        and (method := default_method_for_applicants(context))
    ):
        registration.payment = replace(registration.payment, method=method)
    return accepted(context.fact(FactKind.REGISTRATION_APPLIED, registration))


def _is_for_series(body: Register) -> bool:
    """Whether the registration is one of several dates bought together (a booking), or is paid by a pass."""
    return body.booking is not UNSET or body.visit is not UNSET


def _price_step_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if the price step sold out during checkout, so that the buyer can accept the next price."""
    if body.max_total_minor is UNSET:
        return None
    event = context.event_state
    spec = context.event.spec
    code = None if body.access_code is None else find_code(spec, body.access_code)
    type_keys = ticket_types_across_steps(spec, body.ticket_types, context.now_ms, event.free_seats(), code)
    if tuple(type_keys) == body.ticket_types:
        return None
    return refused(Refusal.PRICE_REFUSED, "there are not enough tickets left at this price")


def _total_refusal(body: Register, registration: Registration) -> StepResult | None:
    """Refuse if the tickets now cost more than the total that the buyer was shown."""
    if body.max_total_minor is UNSET:
        return None
    total_minor = sum(ticket.price_minor for ticket in registration.items if ticket.has_place)
    if total_minor <= body.max_total_minor:
        return None
    return refused(Refusal.PRICE_REFUSED, f"the total is {total_minor} now")


def _limit_unpaid(context: Context, body: Register, registration: Registration) -> StepResult | None:
    """Enforce the limits on unpaid tickets per mailbox and per client network.

    A registration over its network's share is marked provisional if it can be confirmed within minutes, by
    online payment or by a verification mail. The registrations of a booking get no such mail.
    """
    origin, payment = registration.origin, registration.payment
    if origin is UNSET or payment is UNSET:
        return None
    priced_count = priced_tickets(registration, registration.tickets())
    if refusal := mailbox_refusal(context, origin.mailbox, priced_count):
        return refusal
    can_confirm_quickly = payment.method is PaymentMethod.ONLINE or (
        body.verifiable is True and body.booking is UNSET
    )
    if can_confirm_quickly and exceeds_network_share(context, origin, priced_count):
        registration.origin = replace(origin, provisional=True)
    return network_refusal(context, origin, priced_count, provisional=can_confirm_quickly)


def _waitlist_refusal(context: Context, body: Register) -> StepResult | None:
    if refusal := waitlist_refusal(context, ticket_kinds(body)):
        return refusal
    cannot_wait = _is_for_series(body) or body.paid is True or body.device is not UNSET
    return refused(Refusal.FULL, "there is no room") if cannot_wait else None


def _record_refusal(context: Context, body: Register, refusal: StepResult) -> StepResult:
    """Return the refusal together with a fact that records the refused registration."""
    registration = _new_registration(context, body, RegistrationStatus.REFUSED, tickets=())
    fact = context.fact(FactKind.REGISTRATION_REFUSED, registration, reason=refusal.refusal)
    return StepResult([fact], refusal.refusal, refusal.detail)


def _new_registration(
    context: Context, body: Register, status: RegistrationStatus, tickets: tuple[Ticket, ...]
) -> Registration:
    now_ms = context.now_ms
    registration = Registration(  # positional arguments are faster, and this is the hot path
        entity_id(REGISTRATION, now_ms, context.state.partition, context.envelope.id),
        context.event.id,
        context.arrival,
        status,
        body.person,
        body.payload,
        tickets,
        now_ms,
        now_ms,
    )
    registration.source = body.source
    registration.access_code = body.access_code
    registration.booking = body.booking
    return registration


def _build_registration(context: Context, body: Register, status: RegistrationStatus) -> Registration:
    """A new registration with its tickets, add-ons, prices and payment terms."""
    spec = context.event.spec
    registration = _new_registration(context, body, status, _build_tickets(context, body))
    registration.visit = body.visit
    registration.referral = body.referral
    registration.first_sold_ms = body.first_sold_ms
    if body.member is not UNSET:
        registration.memberships = body.member.memberships
    if body.invitation is UNSET:
        registration.origin = body.origin
    elif only_donates(context, body):
        registration.donor_invitation = body.invitation.number
    else:
        registration.invitation = body.invitation.number
    if body.order is not UNSET:
        registration.account = Account(body.order)
    registration.invoice_wish = body.invoice
    if spec.payment is not None:
        registration.payment = _new_payment(context, body)
    if body.addons is not UNSET:
        registration.items += tuple(ordered_addons(context, registration, body))
    code = None
    if body.access_code is not None and spec.codes_by_ticket_type:
        registration.access_code = None  # the code's uses are counted per ticket instead
        code = find_code(spec, body.access_code)
    elif body.access_code is not None and only_donates(context, body):
        registration.access_code = None
    if code is not None or spec.quantity_discounts or spec.prorated:
        _apply_discounts(context, body, code, registration)
    if body.arrangement is not UNSET:
        _apply_arrangement(registration.items, body.arrangement, max(0, body.covered_minor or 0))
    return registration


def _apply_arrangement(tickets: Sequence[Ticket], arrangement: Arrangement, stated_minor: int) -> None:
    """Reduce the prices by what is not charged here, because the organizer has arranged it otherwise.

    `stated_minor` is the amount paid outside Veltrix. Take two €20 tickets and a stated €30. With
    `PAY_LATER`, the tickets then cost €0 and €10. With `PAID_ELSEWHERE`, both cost nothing, and €15 are
    recorded for each. The stated amount is recorded in full even if it exceeds the prices.
    """
    covered_by_ticket = {ticket.number: ticket.price_minor for ticket in tickets}
    list_total_minor = sum(covered_by_ticket.values())
    covers_everything = arrangement is Arrangement.PAID_ELSEWHERE or stated_minor > list_total_minor
    if stated_minor and covers_everything and any(covered_by_ticket.values()):
        covered_by_ticket = split_proportionally(stated_minor, covered_by_ticket)
    elif arrangement is Arrangement.PAY_LATER:
        covered_by_ticket = dict(take_in_order(stated_minor, covered_by_ticket.items()))
    for ticket in tickets:
        ticket.arranged = Arranged(arrangement, covered_by_ticket.get(ticket.number, 0))
        ticket.price_minor = 0 if covers_everything else ticket.price_minor - ticket.covered_minor


def _build_tickets(context: Context, body: Register) -> tuple[Ticket, ...]:
    tickets: list[Ticket] = []
    chosen_prices = iter(body.prices or ())
    has_group = False
    for number, type_key in enumerate(body.ticket_types, context.event_state.next_ticket_number):
        ticket_type = context.event.spec.ticket_type(type_key)
        assert ticket_type is not None, "an unknown category is refused"
        chosen_minor = next(chosen_prices, None)
        price_minor = price_with(None, ticket_type, chosen_minor) if body.visit is UNSET else 0
        if chosen_minor is not None and prices_are_already_paid(context, body):
            price_minor = chosen_minor
        tickets.append(Ticket(number, type_key, price_minor, ticket_type.currency))
        if ticket_type.is_donation:
            tickets[-1].donation = True
        has_group = has_group or ticket_type.admits > 1
    # A group's first ticket carries the whole price; the others refer to it in `part_of`.
    if has_group:
        for index, leader_index in enumerate(group_start_indexes(context.event.spec, body.ticket_types)):
            if leader_index != index:
                tickets[index].part_of = tickets[leader_index].number
                tickets[index].price_minor = 0
    if body.slots is not UNSET:
        for index, ticket in enumerate(tickets):
            ticket.slot = ordered_slot(body, index)
    if body.guests is not UNSET:
        for index, (ticket, guest) in enumerate(zip(tickets, body.guests, strict=False)):
            if guest is not None:
                ticket.payload, ticket.person = guest.payload, guest.person
                if index in (body.transferred or ()):
                    tickets[index] = with_next_holder(context, ticket)
    return tuple(tickets)


def _new_payment(context: Context, body: Register) -> Payment | UnsetType:
    """Return the payment terms: the chosen or default method, and the refund terms that apply now."""
    if body.payment is not UNSET:
        method = body.payment
    elif body.device is not UNSET:
        method = PaymentMethod.AT_DOOR
    elif methods := offered_methods(context):
        method = methods[0]
    elif bank_transfers_ended(context):  # organizers can still register people who will pay by transfer
        method = PaymentMethod.TRANSFER
    else:
        return UNSET
    spec = context.event.spec
    # `lead_ms` moves the refund deadlines earlier, for example to count from a course's first date.
    promised = current_refund_terms(spec, body.lead_ms or 0)
    days = tuple(day.key for day in spec.coming_days(context.now_ms)) if spec.days else UNSET
    return Payment(
        method,
        promised=promised or UNSET,
        lead_ms=body.lead_ms,
        bought_days=days,
        discounts=spec.quantity_discounts or UNSET,
    )


def _apply_discounts(
    context: Context, body: Register, code: AccessCode | None, registration: Registration
) -> None:
    """Lower the ticket prices to the discounted prices that `price_lines` computes.

    A price that the organizer states as already paid is kept. Prices never rise, so tickets paid with a pass
    stay free.
    """
    tickets_with_addons = [
        [ticket, *active_addons(registration, ticket.number)]
        for ticket in registration.tickets_and_donations()
    ]
    choices = [
        TicketChoice(ticket.ticket_type, tuple(addon.ticket_type for addon in addons), ticket.price_minor)
        for ticket, *addons in tickets_with_addons
    ]
    spec = context.event.spec
    applied_code = None
    if code is not None:
        uses_left = (
            None if code.uses is None else code.uses - times_used(context.event_state.code_uses, code.hash)
        )
        applied_code = AppliedCode(code, uses_left)
    lines = price_lines(spec, choices, applied_code, context.now_ms)
    stated_prices = (
        dict(enumerate(body.prices)) if body.prices and prices_are_already_paid(context, body) else {}
    )
    items = [ticket for tickets in tickets_with_addons for ticket in tickets]
    for ticket, line in zip(items, lines, strict=True):
        if code is not None and line.uses_code:
            ticket.code = code.hash
        list_minor = (spec.ticket_type(ticket.ticket_type) or line.ticket_type).price_minor
        if body.visit is UNSET:
            stated_minor = stated_prices.get(line.ticket)
            keeps_price = ticket.addon is UNSET and stated_minor not in (None, line.price_minor)
            ticket.list_minor = list_minor if spec.prorated else UNSET
        else:
            # A pass visit's special price is recognized by its difference from the list price.
            keeps_price = not line.uses_code and ticket.price_minor != list_minor
        if not keeps_price:
            ticket.price_minor = min(ticket.price_minor, line.price_minor)
            ticket.group_price = line.group_price or UNSET
