"""Lists every kind of mail, with a `MailSpec` that says what triggers it and what it shows.

Read `CONFIRMED` like this: when the change (`fact`) "registration confirmed" is recorded, the buyer gets a
mail with ticket codes and the invoice, ahead of less urgent mail. Previews show it for a registration with
the given `status`. A kind with a `reason` replaces the usual mail of any fact with that reason. The other
kinds are chosen in `notices.py`, or sent by a feature itself. A queued mail is called a notice.

Unless a `Layout` says otherwise, a mail shows amounts (`sums`) and the order's link, and an organizer's own
template can list the tickets (`passes_tickets`). `spec.py` documents all options.
"""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum
from typing import Final, Self

from veltrix.domain import facts, limits
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.spec import (
    CANCEL,
    INVITATIONS,
    MESSAGES,
    REMINDERS,
    REQUEST,
    Layout,
    MailSpec,
    Priority,
    Source,
    Topic,
)
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.orders.registration import RegistrationStatus as Status

_TICKET_CODES_LAYOUT: Final = Layout(cover=True, tickets=True, codes=True, method=REQUEST)
"""Shows the cover picture and the tickets with their codes, and attaches an iCalendar REQUEST (an
invitation).
"""
_HOLD_LAYOUT: Final = Layout(tickets=True, deadline=True)
"""Lists the reserved tickets, and says when the reservation expires."""
_TICKETS_LAYOUT: Final = Layout(tickets=True)
_ENDED_LAYOUT: Final = Layout(ended=True)
"""For a recipient whose tickets are gone."""
_MONEY_LAYOUT: Final = Layout(ended=None)
"""For mails about payments. With `ended=None`, the registration determines whether the tickets are gone."""

_DEFAULT_SPEC: Final = MailSpec()
_DIRECT: Final = MailSpec(source=Source.DIRECT, priority=Priority.URGENT)
_LETTER: Final = replace(_DIRECT, stored_as="letter")
"""The spec of the direct mails that are all stored under the generic kind "letter"."""
_EVENT_INVITATION: Final = replace(_DIRECT, priority=Priority.BULK, category=INVITATIONS)


class NoticeKind(StrEnum):
    """The kinds of mail. Each member has a value, which is stored and shown by the API, and a `spec`."""

    _value_: str
    spec: MailSpec

    def __new__(cls, value: str, spec: MailSpec = _DEFAULT_SPEC) -> Self:
        kind = str.__new__(cls, value)
        kind._value_, kind.spec = value, spec
        return kind

    @property
    def template(self) -> str:
        return self.spec.template or self.value

    CONFIRMED = (
        "confirmed",
        MailSpec(
            _TICKET_CODES_LAYOUT,
            status=Status.CONFIRMED,
            fact=FactKind.REGISTRATION_CONFIRMED,
            priority=Priority.TICKET,
            with_invoice=True,
        ),
    )
    HELD = (
        "held",
        MailSpec(
            _HOLD_LAYOUT,
            status=Status.HELD,
            fact=FactKind.REGISTRATION_HELD,
            priority=Priority.TICKET,
            asks_for_code=True,
        ),
    )
    WAITLISTED = (
        "waitlisted",
        MailSpec(_TICKETS_LAYOUT, status=Status.WAITLISTED, fact=FactKind.REGISTRATION_WAITLISTED),
    )
    APPLIED = "applied", MailSpec(_TICKETS_LAYOUT, status=Status.APPLIED, fact=FactKind.REGISTRATION_APPLIED)
    DECLINED = (
        "declined",
        MailSpec(_ENDED_LAYOUT, status=Status.DECLINED, fact=FactKind.REGISTRATION_DECLINED),
    )
    APPLICATION_WITHDRAWN = (
        "application_withdrawn",
        MailSpec(_ENDED_LAYOUT, status=Status.CANCELLED, reason=facts.APPLICATION_WITHDRAWN, is_receipt=True),
    )
    APPLICATION_LAPSED = (
        "application_lapsed",
        MailSpec(
            Layout(ended=True, link=False),
            status=Status.APPLIED,
            source=Source.CURRENT_STATE,
            audience=frozenset({Status.APPLIED}),
            priority=Priority.BULK,
        ),
    )
    # This mail includes no user input, since a stranger may have entered the address.
    UNVERIFIED = (
        "unverified",
        MailSpec(Layout(passes_tickets=False), status=Status.UNVERIFIED, priority=Priority.TICKET),
    )
    # The following mails are about a draw. An entry is an order that takes part in it.
    ENTERED = (
        "entered",
        MailSpec(
            _TICKETS_LAYOUT, status=Status.ENTERED, fact=FactKind.REGISTRATION_ENTERED, for_entrants=True
        ),
    )
    ENTRY_WITHDRAWN = (
        "entry_withdrawn",
        MailSpec(_ENDED_LAYOUT, status=Status.CANCELLED, reason=facts.ENTRY_WITHDRAWN, is_receipt=True),
    )
    # Sent to the previous address after an entry's e-mail address has changed.
    ENTRY_READDRESSED = (
        "entry_readdressed",
        MailSpec(
            Layout(passes_tickets=False, sums=False, link=False),
            status=Status.ENTERED,
            for_entrants=True,
            ends_participation=True,
        ),
    )
    DRAW_MOVED = (
        "draw_moved",
        MailSpec(
            Layout(sums=False),
            status=Status.ENTERED,
            source=Source.CURRENT_STATE,
            audience=frozenset({Status.ENTERED}),
            topic=Topic.SAME_KIND,
            for_entrants=True,
        ),
    )
    DRAW_WON = (
        "draw_won",
        MailSpec(_TICKET_CODES_LAYOUT, status=Status.CONFIRMED, priority=Priority.TICKET, with_invoice=True),
    )
    DRAW_WON_HELD = "draw_won_held", MailSpec(_HOLD_LAYOUT, status=Status.HELD, priority=Priority.TICKET)
    DRAW_WAITLISTED = (
        "draw_waitlisted",
        MailSpec(_TICKETS_LAYOUT, status=Status.WAITLISTED, priority=Priority.BULK),
    )
    PROMOTED = (
        "promoted",
        MailSpec(
            _TICKET_CODES_LAYOUT,
            status=Status.CONFIRMED,
            fact=FactKind.REGISTRATION_PROMOTED,
            priority=Priority.TICKET,
            template="confirmed",
            with_invoice=True,
        ),
    )
    PROMOTED_HELD = (
        "promoted_held",
        MailSpec(
            _HOLD_LAYOUT, status=Status.HELD, priority=Priority.TICKET, template="held", asks_for_code=True
        ),
    )
    CANCELLED = (
        "cancelled",
        MailSpec(
            Layout(ended=True, method=CANCEL),
            status=Status.CANCELLED,
            fact=FactKind.REGISTRATION_CANCELLED,
            is_receipt=True,
            ends_participation=True,
        ),
    )
    TICKET_CANCELLED = (
        "seat_cancelled",
        MailSpec(
            _TICKETS_LAYOUT, fact=FactKind.REGISTRATION_TICKET_CANCELLED, is_receipt=True, about_addon=True
        ),
    )
    TICKET_ENDED = "ticket_ended", MailSpec(_TICKETS_LAYOUT, reason=facts.TICKET_ENDED)
    EXPIRED = (
        "expired",
        MailSpec(
            _ENDED_LAYOUT, status=Status.EXPIRED, fact=FactKind.REGISTRATION_EXPIRED, ends_participation=True
        ),
    )
    RELEASED = (
        "released",
        MailSpec(
            _ENDED_LAYOUT,
            status=Status.CANCELLED,
            fact=FactKind.REGISTRATION_RELEASED,
            is_receipt=True,
            ends_participation=True,
        ),
    )
    HOLD_EXTENDED = (
        "hold_extended",
        MailSpec(
            _HOLD_LAYOUT,
            status=Status.HELD,
            fact=FactKind.REGISTRATION_HOLD_EXTENDED,
            priority=Priority.TICKET,
            template="held",
            asks_for_code=True,
        ),
    )
    MOVED = (
        "moved",
        MailSpec(
            Layout(tickets=True, method=REQUEST),
            fact=FactKind.REGISTRATION_MOVED,
            is_receipt=True,
            about_addon=True,
        ),
    )
    CHANGED = "changed", MailSpec(Layout(sums=False), fact=FactKind.REGISTRATION_CHANGED, is_receipt=True)
    # A ticket transfer sends this to the new holder, and one of the next two to the previous holder.
    RECEIVED = (
        "received",
        MailSpec(
            replace(_TICKET_CODES_LAYOUT, deadline=True),
            fact=FactKind.REGISTRATION_RECEIVED,
            priority=Priority.TICKET,
            asks_for_code=True,
        ),
    )
    HANDED_OVER = (
        "handed_over",
        MailSpec(Layout(passes_tickets=False, link=False, method=CANCEL), ends_participation=True),
    )
    TICKET_HANDED_OVER = "seat_handed_over", MailSpec(Layout(tickets=True, sums=False), is_receipt=True)
    # These two go to an attendee with their own e-mail address, rather than to the buyer.
    TICKET = "ticket", MailSpec(_TICKET_CODES_LAYOUT, status=Status.CONFIRMED, priority=Priority.TICKET)
    TICKET_WITHDRAWN = (
        "ticket_withdrawn",
        MailSpec(Layout(ended=True, tickets=True, link=False, method=CANCEL), ends_participation=True),
    )
    # `CURRENT_STATE` shows the registration as it is at sending. With `SAME_KIND`, a newer mail of this kind
    # supersedes an unsent one.
    EVENT_CHANGED = (
        "event_changed",
        MailSpec(
            Layout(sums=False, method=REQUEST),
            source=Source.CURRENT_STATE,
            topic=Topic.SAME_KIND,
            offers_refund=True,
        ),
    )
    # Expired registrations are included: a reservation may expire before these mails are queued.
    EVENT_CANCELLED = (
        "event_cancelled",
        MailSpec(
            Layout(ended=True, method=CANCEL), source=Source.CURRENT_STATE, audience=ACTIVE | {Status.EXPIRED}
        ),
    )
    TRANSFERRED_EVENT_CANCELLED = (
        "transferred_event_cancelled",
        MailSpec(Layout(ended=True, passes_tickets=False), source=Source.CURRENT_STATE),
    )
    REMINDER = (
        "reminder",
        MailSpec(
            replace(_TICKET_CODES_LAYOUT, sums=False),
            status=Status.CONFIRMED,
            source=Source.CURRENT_STATE,
            audience=frozenset({Status.CONFIRMED}),
            priority=Priority.BULK,
            category=REMINDERS,
            topic=Topic.SAME_KIND,
        ),
    )
    DAY_MOVED = (
        "day_moved",
        MailSpec(
            Layout(sums=False, method=REQUEST),
            source=Source.CURRENT_STATE,
            topic=Topic.DAY_OR_SLOT,
            offers_refund=True,
        ),
    )
    DAY_CANCELLED = (
        "day_cancelled",
        MailSpec(Layout(sums=False, method=CANCEL), topic=Topic.DAY_OR_SLOT, offers_refund=True),
    )
    SLOT_MOVED = (
        "slot_moved",
        MailSpec(
            Layout(tickets=True, sums=False, method=REQUEST),
            source=Source.CURRENT_STATE,
            topic=Topic.DAY_OR_SLOT,
        ),
    )
    ADDON_CHOSEN = (
        "addon_chosen",
        MailSpec(_TICKETS_LAYOUT, fact=FactKind.ADDON_CHOSEN, is_receipt=True, about_addon=True),
    )
    ADDON_PROMOTED = (
        "addon_promoted",
        MailSpec(_TICKETS_LAYOUT, fact=FactKind.ADDON_PROMOTED, priority=Priority.TICKET, about_addon=True),
    )
    ADDON_EXPIRED = "addon_expired", MailSpec(Layout(ended=True, tickets=True), fact=FactKind.ADDON_EXPIRED)
    PAYMENT_RECORDED = (
        "payment_recorded",
        MailSpec(
            _MONEY_LAYOUT,
            fact=FactKind.REGISTRATION_PAYMENT_RECORDED,
            reason=facts.PAID_AFTER_EVENT_CANCELLED,
            with_invoice=True,
        ),
    )
    PAYMENT_TAKEN_BACK = "payment_taken_back", MailSpec(_MONEY_LAYOUT, reason=facts.PAYMENT_REVERSED)
    REFUND_OWED = "refund_owed", MailSpec(_MONEY_LAYOUT, reason=facts.REFUND_OWED, for_payer=True)
    REFUND_UNDECIDED = "refund_undecided", MailSpec(_MONEY_LAYOUT)
    REFUND_CANCELLED = "refund_cancelled", MailSpec(_MONEY_LAYOUT)
    REFUNDED = "refunded", MailSpec(_MONEY_LAYOUT, reason=facts.REFUND, for_payer=True)
    REFUND_FAILED = "refund_failed", MailSpec(_MONEY_LAYOUT, reason=facts.REFUND_FAILED, for_payer=True)
    MONEY_KEPT = "money_kept", MailSpec(_MONEY_LAYOUT, reason=facts.MONEY_KEPT, for_payer=True)
    WITHDRAWN = (
        "withdrawn",
        MailSpec(Layout(ended=True, deadline=True), reason=facts.WITHDRAWN, ends_participation=True),
    )
    GIFT_WITHDRAWN = (
        "gift_withdrawn",
        MailSpec(Layout(ended=True), reason=facts.GIFT_WITHDRAWN, ends_participation=True),
    )
    INVOICE = "invoice", MailSpec(_MONEY_LAYOUT, reason=facts.INVOICE_ISSUED, topic=Topic.SAME_KIND)
    PAYMENT_DUE = "payment_due", MailSpec(source=Source.CURRENT_STATE, with_invoice=True)
    TICKETS = (
        "tickets",
        MailSpec(
            replace(_TICKET_CODES_LAYOUT, deadline=True),
            source=Source.ADMIN_ACTION,
            priority=Priority.TICKET,
            with_invoice=True,
            asks_for_code=True,
        ),
    )
    MESSAGE = (
        "message",
        MailSpec(
            Layout(ended=None, deadline=True),
            source=Source.ADMIN_ACTION,
            priority=Priority.BULK,
            category=MESSAGES,
            topic=Topic.SAME_KIND,
            for_entrants=True,
        ),
    )

    # Direct mails. `TEST` is an organizer's text, and `LETTER` only a stored name: neither has a template.
    TEST = "test", MailSpec(source=Source.DIRECT)
    LETTER = "letter", _DIRECT
    SIGN_IN = "sign_in", replace(_DIRECT, lifetime_s=limits.SIGN_IN_LINK_S)
    TEAM_SIGN_IN = "team_sign_in", replace(_DIRECT, template="sign_in", stored_as="invitation")
    INVITATION = "invitation", _DIRECT
    EVENT_INVITATION = "event_invitation", replace(_EVENT_INVITATION, layout=Layout(cover=True))
    INVITATION_CANCELLED = "invitation_cancelled", replace(_EVENT_INVITATION, stored_as="event_invitation")
    # A booking covers several occurrences of a series, and gets one mail for all of them.
    BOOKING_CONFIRMED = "booking_confirmed", replace(_LETTER, layout=Layout(cover=True))
    BOOKING_HELD = "booking_held", _LETTER
    BOOKING_PAYMENT = "booking_payment", _LETTER
    BOOKING_CANCELLED = "booking_cancelled", _LETTER
    BOOKING_REFUND_DECIDED = "booking_refund_decided", _LETTER
    BOOKING_REFUNDED = "booking_refunded", _LETTER
    BOOKING_LINKS = "booking_links", _LETTER
    SERIES_CHANGED = "series_changed", _LETTER
    SERIES_CANCELLED = "series_cancelled", _LETTER
    PASS_WITHDRAWAL = "pass_withdrawal", _LETTER
    PAYER_REFUND = "payer_refund", _LETTER
    ADDRESS_CONFIRMATION = "address_confirmation", _LETTER
    ADDRESS_CHANGED = "address_changed", _LETTER
    ADDRESS_CORRECTED = "address_corrected", _LETTER
    MY_TICKETS = "my_tickets", _LETTER
    MEMBERSHIP_LINK = "membership_link", _LETTER
    # Strangers cause these two, so they are not urgent and cannot delay tickets.
    SIGN_UP = "sign_up", MailSpec(source=Source.DIRECT)
    SALE_ALERT = "sale_alert", MailSpec(Layout(cover=True), source=Source.DIRECT)
    COMBINED = "combined", _LETTER
    LOW_BOOKINGS = "low_bookings", _LETTER
    TASKS = "tasks", _LETTER
    DAILY_SUMMARY = "daily_summary", _LETTER
    NEW_ORDERS = "new_orders", _LETTER
    ACCOUNT_TEST = "account_test", _LETTER


_SPECS: Final = {kind.value: kind.spec for kind in NoticeKind}
TEMPLATED: Final = tuple(
    kind for kind in NoticeKind if kind.spec.source is not Source.DIRECT and kind is not NoticeKind.MESSAGE
)
"""The kinds that organizers can write a template for. A message is written for one event."""


def spec_of(kind: str) -> MailSpec:
    """Return the spec of a stored kind; the default for webhooks and kinds from a later release."""
    return _SPECS.get(kind, _DEFAULT_SPEC)


def subscription_category(kind: str) -> str:
    """Return the subscription category that a link in this kind of mail controls; empty if it has none."""
    return REMINDERS if kind == NoticeKind.TICKETS else spec_of(kind).category
