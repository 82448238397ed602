"""Decides which notices (mails) a fact causes, and who gets them.

Ada registers herself and Ben, so she is the registration's contact. There are three kinds of audience:

- `addressees`: when the registration changes, Ada is notified. Ben hears about his ticket only if it has his
  own address, which is stored encrypted in the ticket's `payload`.
- `buyer_notices`: if Ada pays and then transfers the tickets, she becomes a previous holder, but still gets
  the notices about her money and invoices. Her order id tells her money from the new holder's.
- `fan_out`: when the event moves or is cancelled, everybody is notified.

Refusals cause no notice, because the response already reported them. Neither do check-ins, nor creating,
opening or closing an event.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Buyer, MoneySource, Pot
from veltrix.domain.accounts.journal import Entry, EntryKind
from veltrix.domain.events.event import Day, EventSpec, EventStatus, SeriesAnnouncement
from veltrix.domain.events.programme import is_among
from veltrix.domain.facts import (
    ACCOUNT_SETTLED,
    ADDRESS_CORRECTED,
    AFTER_RESTORE,
    APPLICATION_REPLACED,
    CHARGEBACK,
    CLOCK_CORRECTED,
    CONSENT_WITHDRAWN,
    DATE_CHANGED,
    DAY_REFUND,
    DRAW_TIME_CHANGED,
    DRAWN,
    ENTRY_REFUSED,
    ERASURE,
    FORMER_HOLDER_CORRECTED,
    INVOICE_ISSUED,
    MAILBOX_VERIFIED,
    MONEY_KEPT,
    MONEY_KEPT_FOR_SEVERAL_DATES,
    MOVED_SLOT_ROW_PREFIX,
    OPEN_APPLICATIONS,
    PAID_AFTER_TRANSFER,
    PAYMENT_OPENED,
    PAYMENT_QUESTION,
    PAYMENT_REVERSED,
    PRIVATE_CHANGE,
    REFUND,
    REFUND_DECIDED,
    REFUND_FAILED,
    REFUND_PROGRESS,
    REFUNDED_ELSEWHERE,
    RESCHEDULED,
    SEATS_CHANGED,
    SILENT_CHANGE,
    SUSPICIOUS,
    TEST_PAYMENT,
    TICKET_ADDED,
    TICKET_CLAIMED,
    TICKET_ENDED,
    TRANSFER_OVERDUE,
    VISIT_USED,
    VISITS_CORRECTED,
    WITHDRAWAL_DEFERRED,
    Fact,
    FactKind,
    NumberedFact,
)
from veltrix.domain.identifiers import ORDER, REGISTRATION, split_arrival
from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.domain.money.bookings import awaits_payment
from veltrix.domain.money.day_refunds import has_reduction_notice
from veltrix.domain.money.orders import order_of, refund_recipient
from veltrix.domain.money.unpaid import needs_mail_code
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    UNDECIDED,
    AddOnStatus,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.rules.billing import invoices_of
from veltrix.domain.slots.schedule import attends_day, party_schedule


@dataclass(slots=True)
class Addressee:
    """One person who gets a notice, and its kind.

    `key_id` names the key of the encrypted payload with their name and address. `recipient` is their keyed
    e-mail hash. It is None for the recipient of a single ticket that does not store the hash.
    """

    kind: NoticeKind
    registration: Registration
    key_id: str
    recipient: str | None


class BuyerNotice(NamedTuple):
    """A notice to a previous holder, whose name and address may be in another registration."""

    kind: NoticeKind
    buyer: Buyer


# The contact's notice for each kind of fact. Promotions and transfers are refined in `_holders`.
_CONTACT_NOTICES: Final = {kind.spec.fact: kind for kind in NoticeKind if kind.spec.fact}

# Replacement notices for entries ranked in a draw. Late entries get the usual notices.
_DRAW_RESULTS: Final = {
    NoticeKind.CONFIRMED: NoticeKind.DRAW_WON,
    NoticeKind.HELD: NoticeKind.DRAW_WON_HELD,
    NoticeKind.WAITLISTED: NoticeKind.DRAW_WAITLISTED,
}

# For attendees with their own data: what happens to their ticket. Payments concern only the contact.
_ATTENDEE_NOTICES: Final = {
    FactKind.REGISTRATION_CONFIRMED: NoticeKind.TICKET,
    FactKind.REGISTRATION_HELD: NoticeKind.TICKET,
    FactKind.REGISTRATION_WAITLISTED: NoticeKind.TICKET,
    FactKind.REGISTRATION_PROMOTED: NoticeKind.TICKET,
    FactKind.REGISTRATION_MOVED: NoticeKind.TICKET,
    FactKind.REGISTRATION_CANCELLED: NoticeKind.TICKET_WITHDRAWN,
    FactKind.REGISTRATION_TICKET_CANCELLED: NoticeKind.TICKET_WITHDRAWN,
    FactKind.REGISTRATION_EXPIRED: NoticeKind.TICKET_WITHDRAWN,
    FactKind.REGISTRATION_RELEASED: NoticeKind.TICKET_WITHDRAWN,
}

# Reasons for which the contact gets the notice of the registration's status again.
_RESEND_REASONS: Final = frozenset({ADDRESS_CORRECTED, TICKET_ADDED})
_STATUS_NOTICES: Final = {
    RegistrationStatus.CONFIRMED: NoticeKind.CONFIRMED,
    RegistrationStatus.HELD: NoticeKind.HELD,
    RegistrationStatus.WAITLISTED: NoticeKind.WAITLISTED,
    RegistrationStatus.APPLIED: NoticeKind.APPLIED,
    RegistrationStatus.ENTERED: NoticeKind.ENTERED,
}

_SILENT_REASONS: Final = frozenset(
    {
        APPLICATION_REPLACED,
        ENTRY_REFUSED,
        WITHDRAWAL_DEFERRED,
        ERASURE,
        PRIVATE_CHANGE,
        CONSENT_WITHDRAWN,
        FORMER_HOLDER_CORRECTED,
        PAYMENT_QUESTION,
        PAYMENT_OPENED,
        TRANSFER_OVERDUE,
        REFUNDED_ELSEWHERE,
        PAID_AFTER_TRANSFER,
        REFUND_DECIDED,
        MONEY_KEPT_FOR_SEVERAL_DATES,
        VISIT_USED,
        VISITS_CORRECTED,
        REFUND_PROGRESS,
        ACCOUNT_SETTLED,
        TEST_PAYMENT,
        CHARGEBACK,
        AFTER_RESTORE,
        RESCHEDULED,
    }
)
_SILENT_IN_BOOKING: Final = frozenset({FactKind.REGISTRATION_HELD, FactKind.REGISTRATION_RELEASED})
"""Facts that cause no notice when they concern one date of a booking, which has one mail for all dates."""
_NOTICE_BY_REASON: Final = {kind.spec.reason: kind for kind in NoticeKind if kind.spec.reason}
_OWED_POTS: Final = (Pot.OWED, Pot.SENDING)
_HOLD_ENDED: Final = frozenset({FactKind.REGISTRATION_EXPIRED, FactKind.REGISTRATION_RELEASED})

# For the same attendees: what happens to an add-on of their ticket.
_ADDON_NOTICES: Final = {
    FactKind.REGISTRATION_TICKET_CANCELLED: NoticeKind.TICKET_CANCELLED,
    FactKind.REGISTRATION_MOVED: NoticeKind.MOVED,
    FactKind.ADDON_CHOSEN: NoticeKind.ADDON_CHOSEN,
    FactKind.ADDON_PROMOTED: NoticeKind.ADDON_PROMOTED,
}

# Notices that a visitor can trigger without the organizer. Receipts have a separate limit.
_COMBINABLE: Final = frozenset(
    {
        *_STATUS_NOTICES.values(),
        NoticeKind.UNVERIFIED,
        NoticeKind.RECEIVED,
        NoticeKind.HANDED_OVER,
        NoticeKind.TICKET,
        NoticeKind.TICKET_WITHDRAWN,
        NoticeKind.EXPIRED,
        NoticeKind.ADDON_EXPIRED,
        NoticeKind.WITHDRAWN,
        NoticeKind.INVOICE,
        NoticeKind.PAYMENT_DUE,
        NoticeKind.REMINDER,
    }
)

# Changes of these event fields are announced to attendees.
ANNOUNCED_CHANGES: Final = frozenset(
    {"starts_local", "ends_local", "time_zone", "venue", "join_url", "days", "postponed_ms"}
)
_DAY_NOTICES: Final = {
    FactKind.EVENT_REMINDED: NoticeKind.REMINDER,
    FactKind.EVENT_DAY_MOVED: NoticeKind.DAY_MOVED,
    FactKind.EVENT_DAY_CANCELLED: NoticeKind.DAY_CANCELLED,
}


def addressees(fact: Fact) -> list[Addressee]:
    """Return the holders to notify of this fact, without duplicates and excluding event-wide notices.

    A new invoice is sent to the contact even if the fact causes no other notice.
    """
    registration = fact.registration
    if registration is None:
        return []
    if registration.status is RegistrationStatus.UNVERIFIED:  # the address may be a stranger's
        return list(_unverified_addressees(fact, registration))
    recipients = _affected_holders(fact, registration)
    if _contact_has_new_invoice(registration) and all(
        addressee.key_id != registration.payload.key_id for addressee in recipients
    ):
        return _deduplicate([*recipients, _contact(NoticeKind.INVOICE, registration)])
    return recipients


def _unverified_addressees(fact: Fact, registration: Registration) -> Iterator[Addressee]:
    if fact.kind is FactKind.REGISTRATION_UNVERIFIED or fact.reason == ADDRESS_CORRECTED:
        yield _contact(NoticeKind.UNVERIFIED, registration)
    if fact.previous is not None and fact.previous.is_listed():
        yield _contact(NoticeKind.ENTRY_READDRESSED, fact.previous)


def buyer_notices(fact: Fact) -> list[BuyerNotice]:
    """One notice for each previous holder whose money or invoice this fact changes."""
    registration = fact.registration
    if registration is None or registration.account is UNSET or not registration.account.buyers:
        return []
    kinds = _kinds_by_payer(fact, registration, registration.account)
    return [
        BuyerNotice(kinds.get(buyer.order, NoticeKind.INVOICE), buyer)
        for buyer in registration.account.buyers
        if buyer.order in kinds or _has_new_invoice(registration, buyer.order)
    ]


def paying_previous_holders(registration: Registration) -> list[Buyer]:
    """Return the previous holders who have paid for the registration's active tickets."""
    account = registration.account
    if account is UNSET or not account.buyers:
        return []
    ticket_numbers = {ticket.number for ticket in registration.active_tickets()}
    payment_ids = {funds.payment for funds in account.funds if funds.ticket_number in ticket_numbers}
    payers = {payment.payer for payment in account.payments if payment.id in payment_ids}
    return [buyer for buyer in account.buyers if buyer.order in payers]


def _kinds_by_payer(fact: Fact, registration: Registration, account: Account) -> dict[str, NoticeKind]:
    """Return the notice kind for each payer.

    Refunds are read from the account, because test mode writes no journal entries.
    """
    if fact.reason in (AFTER_RESTORE, CHARGEBACK, TEST_PAYMENT):
        return {}
    payers = {payment.id: refund_recipient(registration, account, payment) for payment in account.payments}
    entries = defaultdict[str, list[Entry]](list)
    for entry in fact.entries:
        entries[payers.get(entry.payment, entry.payer)].append(entry)
    kinds = {
        payer: kind
        for payer, payer_entries in entries.items()
        if (kind := _kind_of_change(payer_entries, fact.reason))
    }
    if fact.reason in (REFUND, REFUND_FAILED) and account.refunds:
        kinds |= {payers[part.payment]: _NOTICE_BY_REASON[fact.reason] for part in account.refunds[-1].parts}
    return kinds


def _kind_of_change(entries: Sequence[Entry], reason: str | None) -> NoticeKind | None:
    """Return the notice for the most important net change in one payer's journal entries.

    Each entry moves money between pots, which say what it counts as: a cancellation may move €20 from `PRICE`
    to `OWED`. Return None if the money only moved between tickets. A refund owed through a payment provider
    is not announced, because the refund and its own notice follow at once.
    """
    change_by_pot = Counter[Pot]()
    manual_refund_minor = 0
    for entry in entries:
        for pot, change_minor in ((entry.from_pot, -entry.amount_minor), (entry.to_pot, entry.amount_minor)):
            change_by_pot[pot] += change_minor
            if pot in _OWED_POTS and entry.source is not MoneySource.PROVIDER:
                manual_refund_minor += change_minor
    entry_kinds = {entry.kind for entry in entries}
    owed_minor = sum(change_by_pot[pot] for pot in _OWED_POTS)
    notices_by_priority = (
        (NoticeKind.REFUNDED, EntryKind.REFUND in entry_kinds),
        (NoticeKind.REFUND_OWED, manual_refund_minor > 0),
        (NoticeKind.PAYMENT_RECORDED, EntryKind.PAYMENT in entry_kinds),
        (NoticeKind.PAYMENT_TAKEN_BACK, EntryKind.REVERSAL in entry_kinds),
        (NoticeKind.REFUND_UNDECIDED, change_by_pot[Pot.UNDECIDED] > 0),
        (None, owed_minor > 0),  # an online refund is under way, and will have its own notice
        (
            NoticeKind.MONEY_KEPT,
            change_by_pot[Pot.FEE] > 0 or (reason == MONEY_KEPT and change_by_pot[Pot.PRICE] > 0),
        ),
        (NoticeKind.REFUND_CANCELLED, owed_minor + change_by_pot[Pot.UNDECIDED] < 0),
    )
    return next((kind for kind, applies in notices_by_priority if applies), None)


def _is_others_payment(fact: Fact, account: Account) -> bool:
    """Return whether the fact only records previous holders' money that pays no ticket price."""
    return (
        fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED
        and bool(fact.entries)
        and not any(
            entry.payer == account.order or Pot.PRICE in (entry.from_pot, entry.to_pot)
            for entry in fact.entries
        )
    )


def _affected_holders(fact: Fact, registration: Registration) -> list[Addressee]:
    """Return the holders to notify, omitting the current holder if only other payers' money is affected."""
    if fact.reason == DAY_REFUND:
        return all_addressees(registration, NoticeKind.DAY_CANCELLED)
    if fact.reason == TICKET_ENDED:
        kind = NoticeKind.TICKET_ENDED
        attendees = (
            _attendee(kind, registration, ticket) for ticket in registration.guests() if fact.is_about(ticket)
        )
        return _deduplicate([_contact(kind, registration), *(each for each in attendees if each.key_id)])
    account = registration.account
    is_due_from_others = fact.reason == PAYMENT_REVERSED and registration.others_debt_minor()
    if is_due_from_others and all(entry.payer != order_of(registration) for entry in fact.entries):
        return []
    if account is not UNSET and any(payment.payer != account.order for payment in account.payments):
        if fact.reason in _NOTICE_BY_REASON and _NOTICE_BY_REASON[fact.reason].spec.for_payer:
            own_kind = _kinds_by_payer(fact, registration, account).get(account.order)
            return [] if own_kind is None else [_contact(own_kind, registration)]
        if _is_others_payment(fact, account):
            return []
    return _holders(fact, registration)


def _holders(fact: Fact, registration: Registration) -> list[Addressee]:
    """Return the contact and the attendees to notify. The fact's reason can override its usual notice."""
    if fact.kind is FactKind.REGISTRATION_TRANSFERRED:
        return _deduplicate(_transfer_addressees(fact, registration))
    kind = _CONTACT_NOTICES.get(fact.kind)
    is_further_ticket = fact.ticket_number in fact.together[1:]  # the first ticket's fact causes the mails
    if kind is None or fact.reason in _SILENT_REASONS or is_further_ticket:
        return []
    if registration.booking is not UNSET and fact.kind in _SILENT_IN_BOOKING:
        return []
    is_undone = fact.reason == PAYMENT_REVERSED and registration.status in SEATED
    if is_undone and registration.payment_state() is not PaymentState.DUE:
        return []  # such as a sale at the door that is undone
    if fact.reason == INVOICE_ISSUED and not _contact_has_new_invoice(registration):
        return []  # the invoice belongs to a previous holder
    if fact.reason in _NOTICE_BY_REASON:
        return [_contact(_NOTICE_BY_REASON[fact.reason], registration)]
    if fact.reason == DATE_CHANGED:  # the contact gets one separate mail about all dates
        return _deduplicate(_attendees(fact, registration))
    if fact.reason in _RESEND_REASONS:
        return _resend_addressees(fact, registration)
    if fact.kind is FactKind.REGISTRATION_CHANGED and fact.ticket_number is not None:
        # An attendee made the change through their ticket's link.
        kind = NoticeKind.TICKET if fact.reason == TICKET_CLAIMED else kind
        return [
            _attendee(kind, registration, ticket)
            for ticket in registration.items
            if ticket.number == fact.ticket_number
        ]
    if kind is NoticeKind.PROMOTED and registration.status is RegistrationStatus.HELD:
        kind = NoticeKind.PROMOTED_HELD
    if kind is NoticeKind.HOLD_EXTENDED and fact.reason in (CLOCK_CORRECTED, MAILBOX_VERIFIED, SUSPICIOUS):
        if registration.status is not RegistrationStatus.HELD:
            return []  # only an add-on is held
        kind = NoticeKind.HELD  # states the deadline without announcing an extension
    if fact.reason == DRAWN and drawn_place(registration):
        kind = _DRAW_RESULTS.get(kind, kind)
    recipients = [_contact(kind, registration)]
    if (
        any(ticket.payload is not None for ticket in registration.items)
        and registration.status not in UNDECIDED
    ):
        recipients.extend(_attendees(fact, registration))
        return _deduplicate(recipients)
    return recipients


def _resend_addressees(fact: Fact, registration: Registration) -> list[Addressee]:
    if registration.status not in ACTIVE:
        return []  # no tickets to resend; the address correction job mails the new link
    attendees = [
        _attendee(NoticeKind.TICKET, registration, ticket) for ticket in reissued_attendee_tickets(fact)
    ]
    return _deduplicate([_contact(_STATUS_NOTICES[registration.status], registration), *attendees])


def reissued_attendee_tickets(fact: Fact) -> list[Ticket]:
    """Return the tickets that got new codes because this fact corrected the contact's address.

    Only tickets whose attendees have their own data are included.
    """
    if fact.reason != ADDRESS_CORRECTED or fact.previous is None or fact.registration is None:
        return []
    pairs = zip(fact.previous.items, fact.registration.items, strict=True)
    return [after for before, after in pairs if after.payload is not None and after.holder != before.holder]


def fan_out(fact: Fact) -> NoticeKind | None:
    """Return the notice that the event's whole audience gets because of this fact, if any.

    A change of the event is announced only if its time or place changed. The fact's `reason` lists the
    changed fields.
    """
    if fact.kind in _DAY_NOTICES:
        has_days = fact.event_after is not None and fact.event_after.spec.days
        # In an event with days, a fact that names no day in its `reason` notifies nobody.
        return None if has_days and fact.reason is None else _DAY_NOTICES[fact.kind]
    if only_moved_rows(fact):
        return NoticeKind.SLOT_MOVED
    if fact.reason == OPEN_APPLICATIONS:
        return NoticeKind.APPLICATION_LAPSED
    series = None if fact.event_after is None else fact.event_after.spec.series
    if fact.kind is FactKind.EVENT_CANCELLED:
        is_announced_by_series = series is not None and series.told in (
            SeriesAnnouncement.CANCELLATION,
            SeriesAnnouncement.REFUNDS,
        )
        return None if is_announced_by_series else NoticeKind.EVENT_CANCELLED
    if fact.kind is not FactKind.EVENT_CHANGED or fact.event_after is None:
        return None
    if series is not None and series.told is not None:
        return None
    if fact.event_after.status is EventStatus.DRAFT:
        return None
    changed = set((fact.reason or "").split(","))
    if changed & ANNOUNCED_CHANGES and SILENT_CHANGE not in changed:
        return NoticeKind.EVENT_CHANGED  # this mail also tells entrants the time of the draw
    return NoticeKind.DRAW_MOVED if DRAW_TIME_CHANGED in changed else None


def changes_only_join_url(fact: Fact) -> bool:
    """Return whether the join URL is the only announced change, which concerns only valid ticket holders."""
    changed = set((fact.reason or "").split(","))
    announced = changed & (ANNOUNCED_CHANGES | {DRAW_TIME_CHANGED})
    return announced == {"join_url"}


def day_of(fact: Fact, spec: EventSpec) -> Day | None:
    """The day of the specification that a fact is about, if it is about one."""
    if fact.kind in _DAY_NOTICES:
        return spec.day(fact.reason)
    payment = fact.registration.payment if fact.registration and fact.reason == DAY_REFUND else UNSET
    return spec.day(payment.refunded_days[-1]) if payment and payment.refunded_days else None


def only_moved_rows(fact: Fact) -> set[str]:
    """Return the keys of the moved rows or slots; empty if the change is silent or goes to everybody."""
    changed = set((fact.reason or "").split(","))
    if fact.kind is not FactKind.EVENT_CHANGED or changed & ANNOUNCED_CHANGES or SILENT_CHANGE in changed:
        return set()
    return {
        name.removeprefix(MOVED_SLOT_ROW_PREFIX) for name in changed if name.startswith(MOVED_SLOT_ROW_PREFIX)
    }


def is_in_fan_out(fact: Fact, registration: Registration) -> bool:
    """Whether the registration gets the event-wide notice of this fact.

    A notice about a day goes to holders of a ticket for that day. Holders whose price is reduced are notified
    with the reduction instead, so that their notice has the amount and the corrected invoice.
    """
    spec = None if fact.event_after is None else fact.event_after.spec
    day = None if spec is None else day_of(fact, spec)
    if rows := only_moved_rows(fact):
        return any(is_among(ticket.slot, rows) for ticket in registration.active_tickets() if ticket.slot)
    if spec is not None and day is None and fact.kind is FactKind.EVENT_REMINDED:
        return bool(party_schedule(spec, registration))
    if spec is None or day is None:
        return True
    return attends_day(spec, day, registration) and not has_reduction_notice(spec, day, registration)


def existed_at_change(registration: Registration, changed: NumberedFact) -> bool:
    """Whether a registration existed when this fact changed the event. Later ones need no notice.

    `arrival` is the request's position in the command log, but a draw or an approval replaces it. A draw
    entry keeps the original, and for an approved application the times are compared instead.
    """
    arrival = registration.entry.arrival if registration.entry else registration.arrival
    _, offset = split_arrival(arrival)  # compare offsets, because log time can be set back
    had_applied = registration.approved and registration.decided_ms <= changed.log_time_ms
    if offset > changed.offset and not had_applied:
        return False
    return registration.status in ACTIVE or registration.changed_ms >= changed.log_time_ms


def expires_ms(fact: Fact) -> int | None:
    """Return when a reminder becomes useless: at the start of its event or day. None for other facts."""
    if fact.kind is not FactKind.EVENT_REMINDED or fact.event_after is None:
        return None
    spec = fact.event_after.spec
    day = spec.day(fact.reason)
    return spec.planned_start_ms() if day is None else day.planned_start_ms(spec.time_zone)


def delays_payment_request(fact: Fact) -> bool:
    """Whether the contact's notice would ask for an online payment that is probably in progress.

    Such a notice is sent later, and only if the order is still unpaid.
    """
    registration = fact.registration
    return (
        registration is not None
        and awaits_payment(registration)
        and not (registration.approved or registration.entry)
        and (fact.kind is FactKind.REGISTRATION_HELD or fact.reason == TICKET_ADDED)
    )


def drawn_place(registration: Registration) -> int:
    """Return the registration's place in the draw, or 0 if it has none."""
    return (registration.entry.place or 0) if registration.entry else 0


def is_waitlisted_by_draw(fact: Fact) -> bool:
    return fact.kind is FactKind.REGISTRATION_WAITLISTED and fact.reason == DRAWN


def payment_request_ms(registration: Registration, held_ms: int) -> int:
    """When to ask for the online payment of what was held at `held_ms`: well before the hold ends."""
    remaining_ms = max(0, (registration.hold_deadline_ms or 0) - held_ms)
    return held_ms + min(limits.PAYMENT_REQUEST_DELAY_MS, remaining_ms // limits.PAYMENT_REQUEST_HOLD_PARTS)


def payment_reminder_ms(registration: Registration, spec: EventSpec) -> int | None:
    """Return when to remind the contact of a missing payment, or None if no reminder is sent."""
    if not has_days_to_pay(registration) or registration.overdue_since_ms:
        return None
    days = limits.APPROVAL_REMINDER_DAYS
    if awaits_transfer(registration):
        days = spec.payment.transfer.remind_days if spec.payment and spec.payment.transfer else 0
    assert registration.hold_deadline_ms is not None, "an order that awaits payment has a deadline"
    if not days:
        return None
    return min(registration.hold_deadline_ms, spec.effective_end_ms()) - days * limits.DAY_MS


def has_days_to_pay(registration: Registration) -> bool:
    """Whether seats are held for a bank transfer, or for the online payment of an applicant or entrant."""
    if needs_mail_code(registration):
        return False
    was_undecided = bool(registration.approved or registration.entry)
    return awaits_transfer(registration) or (was_undecided and awaits_payment(registration))


def awaits_transfer(registration: Registration) -> bool:
    """Whether seats are held until a bank transfer arrives."""
    payment = registration.payment
    return (
        payment is not UNSET
        and payment.method is PaymentMethod.TRANSFER
        and registration.status in SEATED
        and registration.hold_deadline_ms is not None
        and registration.payment_state() is PaymentState.DUE
    )


def thread_of(order: str) -> str:
    """Return the mail thread id of an order, which is the id of its first registration.

    If the order began with a booking or a ticket transfer, no registration has this id.
    """
    return REGISTRATION + order.removeprefix(ORDER)


def was_paid(registration: Registration) -> bool:
    """Whether real money has arrived for the registration, even if that was refunded since."""
    account, payment = registration.account, registration.payment
    return not registration.is_test_mode and bool(
        (account and account.payments) or (payment and payment.paid_minor)
    )


def is_waitlist_offer(fact: Fact) -> bool:
    """Whether the waitlist gave seats to an unpaid order. Visitors can cause that by cancelling."""
    is_promotion = fact.kind in (FactKind.REGISTRATION_PROMOTED, FactKind.ADDON_PROMOTED)
    return is_promotion and fact.registration is not None and not was_paid(fact.registration)


def is_combinable(kind: str, fact: Fact, registration: Registration, *, is_rebooked: bool) -> bool:
    """Return whether a notice may be replaced by the combined mail, which limits the mails to one mailbox.

    Offers of seats and notices about paid orders are sent individually. Rebooked orders are an exception,
    because one payment could cause any number of rebooking mails.
    """
    is_offer = fact.kind is FactKind.REGISTRATION_PROMOTED or fact.reason == DRAWN or registration.approved
    if is_offer or kind not in _COMBINABLE:
        return False
    return not was_paid(registration) or (
        is_rebooked and kind not in (NoticeKind.REMINDER, NoticeKind.INVOICE)
    )


def is_receipt(kind: str, fact: Fact) -> bool:
    """Whether a notice only confirms a change to somebody who already has their link, and moves no money."""
    if fact.entries and fact.registration and was_paid(fact.registration):
        return False
    if fact.reason == TICKET_ADDED:
        return kind in _STATUS_NOTICES.values()
    return spec_of(kind).is_receipt or (
        kind == NoticeKind.TICKET and fact.kind is FactKind.REGISTRATION_MOVED
    )


def all_addressees(registration: Registration, kind: NoticeKind) -> list[Addressee]:
    """Return the contact and the attendees with their own data as addressees.

    For an undecided application or draw entry, return only the contact; its attendees have not been told of
    it.
    """
    recipients = [_contact(kind, registration)]
    if registration.status in UNDECIDED:
        return recipients
    recipients.extend(_attendee(kind, registration, ticket) for ticket in registration.items if ticket.active)
    return _deduplicate(addressee for addressee in recipients if addressee.key_id)


def person_erased_by(fact: Fact) -> tuple[str, str] | None:
    """Return the event id and the keyed hash of the person whom the fact erases, or None."""
    if fact.kind is not FactKind.PERSON_ERASED or fact.person is None:
        return None
    return fact.event, fact.person


def _transfer_addressees(fact: Fact, after: Registration) -> Iterator[Addressee]:
    """Yield the addressees of a ticket transfer.

    The new holder comes first, so that someone who transfers to themselves gets the new link and codes.
    """
    before = fact.previous
    if fact.ticket_number is None:
        yield _contact(NoticeKind.RECEIVED, after)
        if before is not None:
            yield _contact(NoticeKind.HANDED_OVER, before)
            retained_numbers = {ticket.number for ticket in after.items if ticket.payload is not None}
            for ticket in before.items:
                if ticket.active and ticket.payload is not None and ticket.number not in retained_numbers:
                    yield _attendee(NoticeKind.TICKET_WITHDRAWN, before, ticket)
        return
    for ticket in after.items:
        # A ticket that was passed on has a registration of its own, whose fact tells the new holder.
        if ticket.number == fact.ticket_number and ticket.payload is not None and ticket.passed_on is UNSET:
            yield Addressee(NoticeKind.TICKET, after, ticket.payload.key_id, fact.person)
    if before is not None and after.status is RegistrationStatus.CANCELLED:  # that was the last ticket
        yield _contact(NoticeKind.HANDED_OVER, before)
    else:
        yield _contact(NoticeKind.TICKET_HANDED_OVER, after)
    if before is None:
        return
    for ticket in before.items:
        if ticket.number == fact.ticket_number and ticket.payload is not None:
            kind = NoticeKind.TICKET_WITHDRAWN if ticket.person is UNSET else NoticeKind.HANDED_OVER
            yield _attendee(kind, before, ticket)


def _contact_has_new_invoice(registration: Registration) -> bool:
    """Whether the last change issued an invoice or a credit note to the present contact."""
    return bool(registration.invoices) and _has_new_invoice(registration, order_of(registration))


def _has_new_invoice(registration: Registration, order: str) -> bool:
    return any(invoice.version == registration.version for invoice in invoices_of(registration, order))


def _attendees(fact: Fact, registration: Registration) -> Iterator[Addressee]:
    """Yield the attendees with their own data whose ticket or add-on the fact concerns."""
    for number in fact.together or (fact.ticket_number,):
        yield from _attendees_of_item(fact, registration, number)


def _attendees_of_item(fact: Fact, registration: Registration, number: int | None) -> Iterator[Addressee]:
    """Yield the attendees concerned by the item `number`, or by the whole registration if it is None."""
    item = registration.find_item(number)
    ticket_number: int | None
    if item is not None and item.addon is not UNSET:
        kind = _ADDON_NOTICES.get(fact.kind)
        ticket_number = item.addon.ticket
    else:
        kind = _ATTENDEE_NOTICES.get(fact.kind)
        ticket_number = number
    # A hold lasts minutes while the contact decides or pays online. Attendees are not told of it.
    payment = registration.payment
    is_brief_hold = (payment is UNSET or payment.method is PaymentMethod.ONLINE) and (
        registration.status is RegistrationStatus.HELD or fact.kind in _HOLD_ENDED
    )
    tickets_with_expired_addons = (
        _tickets_with_expired_addons(registration) if fact.kind is FactKind.ADDON_EXPIRED else frozenset()
    )
    ticket_numbers = {ticket_number}
    if (
        fact.kind in (FactKind.REGISTRATION_TICKET_CANCELLED, FactKind.REGISTRATION_MOVED)
        and fact.reason != SEATS_CHANGED
    ):
        ticket_numbers.update(ticket.number for ticket in registration.items if ticket.part_of == number)
    if fact.reason == SEATS_CHANGED and fact.previous is not None:
        new_seats = registration.reserved_seats().items() - fact.previous.reserved_seats().items()
        ticket_numbers.update(reseated_number for reseated_number, _ in new_seats)
    for attendee_ticket in registration.items:
        if attendee_ticket.payload is None or (is_brief_hold and attendee_ticket.person is not UNSET):
            continue
        is_concerned = (
            attendee_ticket.active if ticket_number is None else attendee_ticket.number in ticket_numbers
        )
        if attendee_ticket.number in tickets_with_expired_addons:
            yield _attendee(NoticeKind.ADDON_EXPIRED, registration, attendee_ticket)
        elif kind is not None and is_concerned:
            yield _attendee(kind, registration, attendee_ticket)


def _tickets_with_expired_addons(registration: Registration) -> frozenset[int]:
    """The tickets that lost an add-on because it was not paid in time."""
    return frozenset(
        ticket.addon.ticket
        for ticket in registration.items
        if ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.EXPIRED
    )


def _contact(kind: NoticeKind, registration: Registration) -> Addressee:
    return Addressee(kind, registration, registration.payload.key_id, registration.person)


def _attendee(kind: NoticeKind, registration: Registration, ticket: Ticket) -> Addressee:
    person = None if ticket.person is UNSET else ticket.person
    return Addressee(kind, registration, ticket.payload.key_id if ticket.payload is not None else "", person)


def _deduplicate(recipients: Iterator[Addressee] | list[Addressee]) -> list[Addressee]:
    """Drop the addressees whose key or recipient occurred before."""
    seen: set[str] = set()
    unique: list[Addressee] = []
    for addressee in recipients:
        if addressee.key_id in seen or (addressee.recipient is not None and addressee.recipient in seen):
            continue
        seen.add(addressee.key_id)
        if addressee.recipient is not None:
            seen.add(addressee.recipient)
        unique.append(addressee)
    return unique
