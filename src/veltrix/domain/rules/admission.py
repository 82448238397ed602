"""Checks whether a person may register or choose a ticket type, before free seats are considered.

The rules for new and changed registrations chain these checks. Each `…_refusal` function returns the first
reason to refuse the command (`body`), or None. `body.ticket_types` has one ticket type key per ticket.

Restrictions depend on who sells. For example, the registration window stops a buyer at the checkout, but not
an organizer who adds a guest; `context.enforces` makes that distinction. Logged commands must replay with the
same result, so later corrections apply only if `context.has` them.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.codes import find_code, is_invitation_used, times_used
from veltrix.domain.commands import Register
from veltrix.domain.events.event import AccessCode, EventSpec, EventStatus, TicketType
from veltrix.domain.money.pricing import choices_of, code_uses, ordered_prices_minor
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.domain.money.unpaid import mailbox_allowance, network_allowance, network_share
from veltrix.domain.orders.groups import missing_members
from veltrix.domain.orders.registration import Arrangement, Origin, PaymentMethod, Registration, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import Policy, SalesChannel, is_in_window
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.events import finished_refusal
from veltrix.domain.waitlist_promotion import could_ever_fit


def closed_refusal(context: Context) -> StepResult | None:
    """Refuse if the event accepts no registrations now."""
    event = context.event
    if event.status is not EventStatus.OPEN:
        return finished_refusal(event) or refused(Refusal.NOT_OPEN, f"the event is {event.status}")
    windows = event.spec.windows
    if not windows or not context.enforces(Policy.EVENT_WINDOW):
        return None
    if any(window.contains(context.now_ms) for window in windows):
        return None
    if any(window.opens_ms is not None and window.opens_ms > context.now_ms for window in windows):
        return refused(Refusal.WINDOW_NOT_OPEN_YET, "registration has not opened yet")
    return refused(Refusal.WINDOW_OVER, "registration is over")


def code_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if the access code is invalid or missing. `locked` holds the ticket types that need a code."""
    spec = context.event.spec
    if not (spec.access_codes or spec.code_batches or context.event_state.locked):
        return None
    if spec.codes_by_ticket_type:
        return _ticket_type_code_refusal(context, body)
    return _event_code_refusal(context, body)


def _event_code_refusal(context: Context, body: Register) -> StepResult | None:
    """Check the access code where codes lock the whole event. A registration is one use."""
    spec = context.event.spec
    if not spec.access_codes or not context.enforces(Policy.ACCESS_CODE):
        return None
    if body.access_code is None:
        return refused(Refusal.ACCESS_CODE_REQUIRED, "registration needs an access code")
    code = spec.access_code(body.access_code)
    if code is None:
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is unknown")
    if not code.applies_to(body.ticket_types):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not for these categories")
    is_used_up = code.uses is not None and context.event_state.code_uses.get(code.hash, 0) >= code.uses
    if is_used_up and not only_donates(context, body):
        return refused(Refusal.ACCESS_CODE_USED_UP, f"the access code was used {code.uses} times")
    return None


def _ticket_type_code_refusal(context: Context, body: Register) -> StepResult | None:
    """Check the access code where codes lock only their ticket types.

    A ticket with its add-ons is one use.
    """
    event = context.event_state
    locked_types = event.locked if context.enforces(Policy.ACCESS_CODE) else frozenset()
    if body.access_code is None and not locked_types:
        return None
    # Each element holds the type keys of a ticket and its add-ons, such as {"standard", "dinner"}.
    types_per_ticket = list(code_uses(event.event.spec, choices_of(body)).values())
    if "" in locked_types:  # the empty key means that the whole event is locked
        locked_tickets = types_per_ticket
    else:
        locked_tickets = [keys & locked_types for keys in types_per_ticket if keys & locked_types]
    if body.access_code is None:
        if locked_tickets:
            return refused(Refusal.ACCESS_CODE_REQUIRED, "registration needs an access code")
        return None
    code = find_code(event.event.spec, body.access_code)
    if code is None:
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is unknown")
    if code.valid is not None and not code.valid.contains(context.now_ms):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not valid now")
    if not all(code.unlocks(type_keys) for type_keys in locked_tickets):
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not for these categories")
    if not code.ticket_types:
        # A donation uses only a code that names it, so drop the elements that are only donations.
        are_donations = event.event.spec.are_donations
        types_per_ticket = [keys for keys in types_per_ticket if not are_donations(keys)]
        locked_tickets = [keys for keys in locked_tickets if not are_donations(keys)]
    if code.uses is None or not any(
        code.applies_to((key,)) for type_keys in types_per_ticket for key in type_keys
    ):
        return None
    uses_left = max(0, code.uses - times_used(event.code_uses, code.hash))
    # Each locked ticket needs a use. A code that only gives a discount needs at least one.
    if uses_left < max(1, len(locked_tickets)):
        return refused(Refusal.ACCESS_CODE_USED_UP, f"the access code is left for {uses_left} tickets")
    return None


def only_donates(context: Context, body: Register) -> bool:
    return context.event.spec.are_donations(body.ticket_types)


def invitation_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if a required invitation is missing or already used."""
    if body.invitation is UNSET:
        if context.event.spec.invited_only and context.enforces(Policy.INVITATION):
            return refused(Refusal.NOT_INVITED, "registration needs an invitation")
    elif not only_donates(context, body) and is_invitation_used(
        context.event_state.code_uses, body.invitation.number
    ):
        return refused(Refusal.INVITATION_USED, f"invitation {body.invitation.number} has a registration")
    return None


def ticket_code(context: Context, order: Registration, ticket: Ticket) -> AccessCode | None:
    """The access code that a ticket or its group used, if it is still valid."""
    return ticket_code_at(context.event.spec, order.group_of(ticket)[0], context.now_ms)


def ticket_code_at(spec: EventSpec, ticket: Ticket, now_ms: int) -> AccessCode | None:
    code = None if ticket.code is UNSET else find_code(spec, ticket.code)
    if code is None or (code.valid is not None and not code.valid.contains(now_ms)):
        return None
    return code


def waitlist_refusal(context: Context, tickets: tuple[str, ...]) -> StepResult | None:
    """Refuse if an order that gets no seats cannot join the waitlist."""
    event = context.event_state
    waitlist = context.event.spec.waitlist
    if waitlist is None or not could_ever_fit(event, event.need_of(tickets)):
        return refused(Refusal.FULL, "there is no room, and no waitlist that could help")
    # Waiting add-ons have separate limits, so they are not counted here.
    if event.waiting.parties - event.waiting.addons >= waitlist.size:
        return refused(Refusal.WAITLIST_FULL, f"{waitlist.size} registrations wait already")
    return None


def entries_refusal(context: Context) -> StepResult | None:
    if len(context.event_state.entries.undecided) < limits.DRAW_ENTRIES_MAX:
        return None
    return refused(Refusal.FULL, f"the draw has {limits.DRAW_ENTRIES_MAX} entries already")


def form_refusal(context: Context, version: int) -> StepResult | None:
    form = context.event.spec.form
    if not form.min_version <= version <= form.version:
        return refused(
            Refusal.FORM_VERSION_OUTDATED,
            f"answers are to form version {version}; {form.min_version} to {form.version} are accepted",
        )
    return None


def party_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if a ticket type is not on sale or the number of tickets is not allowed."""
    # Fast path for plain tickets whose types are always on sale.
    if (
        body.addons is UNSET
        and body.invitation is UNSET
        and context.event_state.always_offers(body.ticket_types)
    ):
        return None
    spec = context.event.spec
    off_sale_key: str | None = None
    for key in (*body.ticket_types, *(addon.ticket_type for addon in body.addons or ())):
        ticket_type = spec.ticket_type(key)
        if ticket_type is None:
            return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {key!r}")
        if not is_on_sale(context, ticket_type, context.channel):
            off_sale_key = key
    if off_sale_key is not None:
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {off_sale_key!r} is not on sale now")
    max_tickets = (
        spec.tickets_per_registration
        if context.enforces(Policy.TICKET_LIMITS)
        else limits.TICKETS_PER_REGISTRATION_MAX
    )
    if body.invitation is not UNSET:
        max_tickets = min(max_tickets, 1 + body.invitation.companions)
    donations = len(body.ticket_types) - len(spec.without_donations(body.ticket_types))
    max_items = min(max_tickets + donations, limits.TICKETS_PER_REGISTRATION_MAX)
    if not 1 <= len(body.ticket_types) <= max_items:
        return refused(
            Refusal.PARTY_TOO_LARGE, f"{len(body.ticket_types)} seats; 1 to {max_items} are allowed"
        )
    if missing := missing_members(spec, body.ticket_types):
        return refused(Refusal.PARTY_TOO_LARGE, f"a group of category {missing[0]!r} is incomplete")
    return None


def ticket_type_refusal(context: Context, key: str, code: AccessCode | None) -> StepResult | None:
    """Refuse if an existing order with this access code cannot get the ticket type."""
    ticket_type = context.event.spec.ticket_type(key)
    if ticket_type is None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {key!r}")
    is_too_late = context.event.spec.has_ended(context.now_ms) and context.enforces(Policy.PAST_PERIOD)
    if is_too_late or not is_on_sale(context, ticket_type, context.channel):
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {key!r} is not on sale now")
    needs_code = key in context.event_state.locked and context.enforces(Policy.ACCESS_CODE)
    if needs_code and (code is None or not code.unlocks((key,))):
        detail = f"category {key!r} is only for people with a code for it"
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, detail)
    return None


def is_on_sale(
    context: Context, ticket_type: TicketType, channel: SalesChannel = SalesChannel.CHECKOUT
) -> bool:
    """Whether the channel sells the ticket type now."""
    event, now_ms = context.event_state, context.now_ms
    is_over = event.lapses.offered_until_ms(ticket_type.key, channel) <= now_ms
    return not is_over and is_in_window(ticket_type, now_ms, channel)


def has_lapsed(context: Context, order: Registration, ticket: Ticket, channel: SalesChannel) -> bool:
    """Whether the ticket can no longer get a seat because its days or slot are over or cancelled."""
    until_ms = context.event_state.lapses.ticket_until_ms(order, ticket, channel)
    return until_ms <= context.now_ms


def is_paid_to_organizer(context: Context, body: Register) -> bool:
    """Whether the organizer enters an order whose total they have already received.

    Buyers cannot claim this.
    """
    return body.paid is True and not context.enforces(Policy.LIST_PRICE)


def prices_are_already_paid(context: Context, body: Register) -> bool:
    """Whether `Register.prices` holds amounts already paid, rather than prices that a buyer chose."""
    return body.arrangement is Arrangement.PAID_ELSEWHERE or is_paid_to_organizer(context, body)


def price_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if a price that the buyer chose is not allowed. The minimum does not apply to organizers."""
    if body.arrangement is not UNSET and context.enforces(Policy.LIST_PRICE):
        return refused(Refusal.PRICE_REFUSED, "only the organizer makes an arrangement")
    if body.prices is UNSET:
        return None
    for key, price_minor in zip(body.ticket_types, body.prices, strict=False):
        ticket_type = context.event.spec.ticket_type(key)
        if price_minor is None or ticket_type is None:
            continue
        if ticket_type.minimum_minor is None and not prices_are_already_paid(context, body):
            return refused(Refusal.PRICE_REFUSED, f"category {key!r} has a fixed price")
        minimum_minor = (ticket_type.minimum_minor or 0) if context.enforces(Policy.LIST_PRICE) else 0
        if not minimum_minor <= price_minor <= limits.PRICE_MAX_MINOR:
            return refused(Refusal.PRICE_REFUSED, f"category {key!r} costs at least {minimum_minor}")
    return None


def payment_method_refusal(context: Context, body: Register) -> StepResult | None:
    """Refuse if the chosen method is not offered, or if none was chosen and no method is left to pay with."""
    if body.payment is not UNSET:
        if body.payment not in offered_methods(context) and not _may_transfer_late(context, body):
            return refused(Refusal.PAYMENT_REFUSED, f"{body.payment} is not offered")
    elif (
        body.visit is UNSET  # no multi-visit pass pays for the order
        and bank_transfers_ended(context)
        and context.enforces(Policy.TRANSFER_CALENDAR)
        and any(ordered_prices_minor(context.event.spec, body, context.now_ms))
    ):
        return refused(Refusal.PAYMENT_REFUSED, "it is too late for a transfer")
    return None


def _may_transfer_late(context: Context, body: Register) -> bool:
    """Whether a bank transfer may arrive late, which is allowed for organizers and rebooked orders."""
    spec = context.event.spec
    transfer = spec.payment.transfer if spec.payment and body.payment is PaymentMethod.TRANSFER else None
    # `body.order` is set if an existing order is rebooked from another date.
    is_purchase = context.enforces(Policy.TRANSFER_CALENDAR) and body.order is UNSET
    return not is_purchase and transfer is not None and transfer.offered(context.now_ms, spec.starts_ms())


def offered_methods(context: Context) -> list[PaymentMethod]:
    """The payment methods that are offered now. The first one is the default."""
    spec = context.event.spec
    terms = spec.payment
    methods = []
    if terms is None:
        return []
    if terms.online is not None:
        methods.append(PaymentMethod.ONLINE)
    if offers_transfer(spec, context.now_ms):
        methods.append(PaymentMethod.TRANSFER)
    if terms.at_door:
        methods.append(PaymentMethod.AT_DOOR)
    return methods


def default_method_for_applicants(context: Context) -> PaymentMethod | None:
    """Return the payment method for applicants, who do not choose one.

    Bank transfer is preferred, because they can then still pay online.
    """
    methods = offered_methods(context)
    return PaymentMethod.TRANSFER if PaymentMethod.TRANSFER in methods else next(iter(methods), None)


def bank_transfers_ended(context: Context) -> bool:
    """Whether bank transfer was the only payment method, and it is too late for one."""
    terms = context.event.spec.payment
    if terms is None or terms.transfer is None or terms.at_door or terms.online is not None:
        return False
    return not offers_transfer(context.event.spec, context.now_ms)


def person_limit_refusal(
    context: Context, person: str, tickets: int, replaced: Sequence[Registration] = ()
) -> StepResult | None:
    """Refuse if the added tickets exceed the person's limits, not counting `replaced` registrations."""
    spec = context.event.spec
    if not (tickets and spec.has_per_person_limit and context.enforces(Policy.TICKET_LIMITS)):
        return None
    holdings = context.event_state.person(person)
    replaced_parties = [party for order in replaced if (party := order.tickets())]
    if spec.one_per_email and holdings.registrations > len(replaced_parties):
        return refused(Refusal.ALREADY_REGISTERED, "this e-mail address has a registration")
    owned_tickets = holdings.ticket_count - sum(map(len, replaced_parties))
    if spec.tickets_per_person is not None and owned_tickets + tickets > spec.tickets_per_person:
        detail = f"{owned_tickets} seats are held; {spec.tickets_per_person} are allowed"
        return refused(Refusal.TICKETS_PER_PERSON, detail)
    return None


def second_application_refusal(context: Context, person: str) -> StepResult | None:
    spec = context.event.spec
    if spec.one_application and spec.takes_applications and context.event_state.person(person).registrations:
        return refused(Refusal.ALREADY_REGISTERED, "this e-mail address has applied or registered")
    return None


def mailbox_refusal(context: Context, mailbox: str, added_tickets: int) -> StepResult | None:
    """Refuse if the mailbox would have too many unpaid tickets.

    This limit and the one for networks stop one person from blocking the seats with orders that are never
    paid.
    """
    spec = context.event.spec
    unpaid = context.event_state.unpaid[mailbox]
    if spec.unpaid_limit is None or added_tickets <= 0:
        return None
    allowance = mailbox_allowance(spec, spec.unpaid_limit)
    if unpaid + added_tickets <= allowance:
        return None
    return refused(Refusal.MAILBOX_UNPAID, f"this mailbox has {unpaid} unpaid seats; {allowance} are allowed")


def parse_mailbox_allowance(detail: str) -> int:
    """Parse the allowance from the detail of a `mailbox_refusal`.

    The event's setting may have changed since.
    """
    return int(detail.removesuffix(" are allowed").rpartition(" ")[2])


def network_refusal(
    context: Context, origin: Origin, added_tickets: int, *, provisional: bool = False
) -> StepResult | None:
    """Refuse if the buyer's IP network would have too many unpaid tickets.

    Many honest buyers can share a network, so one order of the maximum size always fits, and orders that were
    `verified` by mail are exempt. The allowance is higher for `provisional` orders, which are held only
    briefly.
    """
    spec = context.event.spec
    unpaid = context.event_state.unpaid[origin.network]
    if (
        spec.unpaid_limit is None
        or origin.verified
        or added_tickets <= 0
        or unpaid + added_tickets <= spec.tickets_per_registration
    ):
        return None
    if unpaid + added_tickets <= network_allowance(spec, spec.unpaid_limit, provisional=provisional):
        return None
    return refused(Refusal.NETWORK_UNPAID, f"this network has {unpaid} unpaid seats")


def exceeds_network_share(context: Context, origin: Origin, added_tickets: int) -> bool:
    """Whether the order takes its IP network beyond its share of unpaid tickets.

    Such an order may become provisional. A network's first unpaid order never exceeds the share.
    """
    spec = context.event.spec
    unpaid = context.event_state.unpaid[origin.network]
    if spec.unpaid_limit is None or origin.verified or added_tickets <= 0 or not unpaid:
        return False
    return unpaid + added_tickets > network_share(spec, spec.unpaid_limit)
