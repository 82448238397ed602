"""Builds the view model of the page behind a registration's secret link, and of its wallet passes.

If Ada registers herself and Ben, she is the contact, and her link shows both tickets and the payment. Ben's
link shows only his ticket (`only_ticket`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from markupsafe import Markup
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.codes import find_code
from veltrix.domain.credentials import Signer
from veltrix.domain.draws.model import DrawPhase
from veltrix.domain.events.event import Event, EventStatus, Question, QuestionKind, QuestionScope, Window
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.pricing import AppliedCode
from veltrix.domain.money.returns import ReturnedBy, donated_minor, donations_of_others, judge_return
from veltrix.domain.money.unpaid import needs_mail_code
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    AddOnStatus,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.passes import is_late_cancellation, visit_returns_until_ms
from veltrix.domain.rules.test_mode import accepts_test_money
from veltrix.domain.rules.transfers import may_transfer
from veltrix.domain.slots.schedule import scheduled_for, sorted_by_slot, stranded_tickets
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.domain.statement import has_payments, holder_statement, refunds_previous_holder
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.registrations.consents import agreed_label
from veltrix.formats.encoding.encryption import Person, PersonalData
from veltrix.formats.encoding.requested_files import missing_answers, requested_files
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.refund_terms import refund_terms_for
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_responses import is_missing_details
from veltrix.foundation.web.links import Links
from veltrix.pages.site.common.draw_view import (
    BEFORE_RESULT,
    EntryView,
    ended_entry_heading,
    entry_status,
    entry_view,
    has_won,
    is_withdrawn_entry,
    refused_entry_status,
)
from veltrix.pages.site.common.event_view import bank_transfer_is_late, occurrence_cancelled_text
from veltrix.pages.site.common.payment_view import (
    PaymentView,
    RefundPreview,
    bank_transfer_view,
    describe_cancellation,
    payment_view,
    preview_cancellation,
)
from veltrix.pages.site.common.ticket_types import ON_SALE, TicketTypeView, TicketTypeViewBuilder
from veltrix.pages.site.common.ticket_view import AddOnView, TicketView
from veltrix.ports.queries import PoolView

_DONATION_HEADINGS = {
    RegistrationStatus.HELD: "status_donated",
    RegistrationStatus.CONFIRMED: "status_donated",
    RegistrationStatus.EXPIRED: "status_cancelled",
}


class PermissionView(NamedTuple):
    """A consent question and its answer. If it concerns one ticket, `ticket_number` is that ticket's number
    and `place` its position within the registration.
    """

    question: str
    label: str
    allowed: bool
    ticket_number: int | None = None
    place: int = 0


class RegistrationPageView(NamedTuple):
    """A registration as its holder sees it."""

    status: str
    status_text: str  # the page's heading
    lead: str  # the sentence below the heading
    name: str
    email: str
    tickets: list[TicketView]
    payment: PaymentView | None
    refunds_others: bool  # whether a refund would go to a previous holder of the tickets
    pay_by: str  # the payment deadline of reserved tickets
    paid_otherwise: str  # a note if the tickets were paid with a pass or outside this system
    is_pending: bool  # whether the registration may change without the visitor doing anything
    may_confirm: bool
    may_change: bool
    may_cancel: bool
    permissions: list[PermissionView]
    missing_files: list[str]  # the labels of the questions that still need an upload
    missing_answers: list[str]
    back: RefundPreview | None  # the refund if all tickets are cancelled now
    test_mode: bool  # whether the order was placed in test mode
    waiting: list[str]  # hints for a waitlisted order
    visit: str  # until when cancelling credits the visit back to a multi-visit pass
    is_approved: bool
    invitation: str  # the invitation link with which an expired order can be placed again
    order_again: str  # the label of the "order again" link; empty unless the reservation was lost
    entry: EntryView | None  # the order's entry in a draw

    @property
    def has_several_people(self) -> bool:
        return sum(not ticket.is_donation for ticket in self.tickets) > 1


def can_change(registration: Registration, event: Event) -> bool:
    """Whether the registration can still be changed by its link."""
    has_ended = event.status is EventStatus.ENDED and not event.spec.sells_passes  # a pass outlasts its sale
    over = has_ended or event.status is EventStatus.CANCELLED
    return (
        registration.status in ACTIVE
        and not over
        and not (registration.entry and registration.entry.withdrew_late)
    )


def _is_locked_entry(registration: Registration, event: Event, now_ms: int) -> bool:
    """Return whether the order awaits the result of a closed draw, and can only be withdrawn as a whole."""
    return (
        registration.status is RegistrationStatus.ENTERED
        and registration.is_listed()
        and event.spec.draw is not None
        and bool(event.spec.draw.proves_winners)  # only draws of protocol version 2 or later lock entries
        and event.draw_phase(now_ms) is not DrawPhase.OPEN
    )


def offers_addons(event: Event, registration: Registration) -> bool:
    """Whether add-ons can still be added to its tickets."""
    return (
        event.status is EventStatus.OPEN
        and registration.status in ACTIVE
        and any(ticket_type.addon_to is not None for ticket_type in event.spec.ticket_types)
    )


class RegistrationViewBuilder:
    """Builds a `RegistrationPageView`.

    `only_ticket` is the ticket number if the link gives access to only one ticket. `ahead` is the number of
    orders ahead on the waitlist. Callers set the public attributes before calling `view`.
    """

    def __init__(
        self,
        registration: Registration,
        event: Event,
        personal_data: PersonalData,
        signer: Signer,
        links: Links,
        language: str,
        now_ms: int,
        only_ticket: int | None = None,
        ahead: int | None = None,
    ) -> None:
        self._registration = registration
        self._event = event
        self._personal_data = personal_data
        self._signer = signer
        self._links = links
        self._language = language
        self._text: Mapping[str, str] = texts(language, "pages")
        self._now_ms = now_ms
        self._fmt = Formatter(language, now_ms)
        self._only_ticket = only_ticket
        self._waitlist_ahead = ahead
        self._can_change = can_change(registration, event)
        self._is_locked = _is_locked_entry(registration, event, now_ms)
        self.pools: Sequence[PoolView] = ()
        """The event's free seats, if add-ons can still be added."""
        self.refund_ibans: list[str] = []
        """The masked account to which a refund by bank transfer goes, if it is known."""
        self.holds_pass = False
        """Whether the holder has the pass that this occurrence was booked with."""
        self.accepts_real_payments = True
        """Whether the organizer can take real online payments, as opposed to test mode."""
        self.chargebacks: dict[str, int] = {}
        """What a refund would be offset against, by payment id."""
        self.addons_ahead: Mapping[int, int] = {}
        """How many are ahead of each waitlisted add-on, by ticket number."""
        self.summed_occurrences: Sequence[BookedOccurrence] = (BookedOccurrence(registration, event),)
        """The occurrences of a booking whose payments are shown as one sum."""

    @cached_property
    def _has_payments(self) -> bool:
        event, order = self._event, self._registration
        return has_payments(event, order) and holder_statement([(event, order)]).paid_minor > 0

    @property
    def reader(self) -> Person | None:
        """The person viewing the page, or None if their data was erased or not entered yet."""
        data = self._personal_data
        return data.person if self._only_ticket is None else data.tickets.get(self._only_ticket)

    def view(self) -> RegistrationPageView:
        registration, only_ticket = self._registration, self._only_ticket
        status, status_text, lead = self._status()
        tickets = [
            self._ticket_view(index, ticket)
            for index, ticket in registration.indexed(registration.tickets_and_donations(with_ended=True))
            if (ticket.number == only_ticket if only_ticket else not ticket.is_of_former_holder)
        ]
        if only_ticket is not None and status in ACTIVE and not tickets[0].active:
            status, status_text, lead = RegistrationStatus.CANCELLED, self._text["status_returned"], ""
        person = self.reader
        is_changeable = self._can_change and status in ACTIVE
        payment = None if only_ticket is not None else self._payment_view()
        return RegistrationPageView(
            status=status.value,
            status_text=status_text,
            lead=lead,
            name=person.name if person else "",
            email=person.email if person else "",
            tickets=tickets,
            payment=payment,
            refunds_others=only_ticket is None and refunds_previous_holder(self._event, registration),
            pay_by=self._payment_deadline() if is_changeable else "",
            paid_otherwise=self._paid_otherwise() if is_changeable else "",
            is_pending=is_changeable and self._is_pending(payment),
            may_confirm=is_changeable and only_ticket is None and self._may_confirm(),
            may_change=is_changeable and person is not None and not self._is_locked,
            may_cancel=is_changeable and only_ticket is None and self._may_cancel(None),
            permissions=list(self._permissions()),
            missing_files=self._missing_files() if is_changeable else [],
            missing_answers=self._missing_answers() if is_changeable else [],
            back=self._refund_preview(None),
            test_mode=registration.is_test_mode,
            waiting=list(self._waitlist_hints()) if status is RegistrationStatus.WAITLISTED else [],
            visit=self._visit_deadline_text() if is_changeable and only_ticket is None else "",
            is_approved=is_changeable
            and registration.approved is True
            and status is not RegistrationStatus.CONFIRMED,
            invitation=self._invitation_link(),
            order_again=self._order_again_label(),
            entry=entry_view(registration, self._event, self._fmt) if only_ticket is None else None,
        )

    def cancellation_policy(self, view: RegistrationPageView) -> str:
        """Describe the refund terms. They are not part of the view, because only one dialog shows them."""
        if not (self._can_change and RegistrationStatus(view.status) in ACTIVE):
            return ""
        return refund_terms_for(
            self._event.spec, self._registration, self._now_ms, self._language, self._only_ticket
        )

    def _order_again_label(self) -> str:
        """Return the "order again" label if the hold expired or was released before the event's end, else
        "".
        """
        registration, event = self._registration, self._event
        is_over = event.status in (EventStatus.CANCELLED, EventStatus.ENDED)
        is_lost = registration.status is RegistrationStatus.EXPIRED or self._is_released_as_suspicious()
        if not is_lost or is_over or event.spec.postponed_ms or event.spec.has_ended(self._now_ms):
            return ""
        return self._text["apply_again" if registration.approved else "order_again"]

    def _invitation_link(self) -> str:
        """Return an expired order's invitation link, but only to the invited person."""
        order = self._registration
        # After a transfer or a corrected address, the holder may not be the invited person.
        is_first_holder = order.held_since(order.holder) == 1  # holders are numbered from 1
        is_invitee = self._only_ticket is None and is_first_holder and not order.corrected
        if order.invitation is UNSET or order.status is not RegistrationStatus.EXPIRED or not is_invitee:
            return ""
        return self._signer.invitation(order.event, order.invitation, order.person)

    def _has_late_slots(self) -> bool:
        """Return whether the event has ended but still has upcoming slots, as a stored event may."""
        spec = self._event.spec
        is_cancelled = self._event.status is EventStatus.CANCELLED
        has_slots_left = not extended_to_last_slot(spec).has_ended(self._now_ms)
        return not is_cancelled and spec.has_ended(self._now_ms) and has_slots_left

    def _hold_ends_ms(self) -> int:
        return min(self._registration.pay_by_ms or 0, self._event.spec.effective_end_ms())

    def _awaits_payment(self) -> bool:
        """Whether the tickets are held until they are paid."""
        registration = self._registration
        if registration.status is not RegistrationStatus.HELD or registration.payment is UNSET:
            return False
        return registration.payment.method is not PaymentMethod.AT_DOOR and not needs_mail_code(registration)

    def _payment_deadline(self) -> str:
        if self._only_ticket is not None or not self._awaits_payment() or self._registration.overdue_since_ms:
            return ""
        return self._fmt.deadline(self._hold_ends_ms(), self._event.spec.time_zone, "by")

    def _paid_otherwise(self) -> str:
        if self._registration.visit:
            return self._text["paid_by_pass"]
        is_paid_elsewhere = all(map(_is_paid_elsewhere, self._registration.tickets_and_donations()))
        return self._text["paid_elsewhere"] if is_paid_elsewhere else ""

    def _is_pending(self, payment: PaymentView | None) -> bool:
        registration = self._registration
        if registration.entry and registration.status not in SEATED:
            return False  # many draw entrants wait for days, so they get a mail instead of live updates
        if registration.status is not RegistrationStatus.CONFIRMED:
            return True
        is_due = payment is not None and bool(payment.due) and (payment.online or not payment.at_door)
        return is_due or any(
            ticket.addon is not UNSET and ticket.addon.status in (AddOnStatus.WAITING, AddOnStatus.HELD)
            for ticket in registration.addons()
        )

    def _waitlist_hints(self) -> Iterator[str]:
        """Hints for a waitlisted registration: how tickets from several pools wait, and when payment is
        due."""
        spec = self._event.spec
        tickets = self._registration.tickets()
        ticket_types = filter(None, (spec.ticket_type(ticket.ticket_type) for ticket in tickets))
        if len({pool for ticket_type in ticket_types for pool in ticket_type.pools}) > 1:
            yield self._text["waits_rule"]
        if any(item.price_minor for item in self._registration.tickets_and_donations()):
            yield self._text["pay_waits"]

    def _visit_deadline_text(self) -> str:
        """Until when cancelling returns the visit to the pass that paid for this occurrence."""
        spec = self._event.spec
        if not (self.holds_pass and spec.has_date()):
            return ""
        until_ms = visit_returns_until_ms(spec, self._registration)
        if until_ms <= self._now_ms:
            return ""
        return self._text["visit_returns"].format(deadline=self._fmt.deadline(until_ms, spec.time_zone, "by"))

    def _refund_preview(self, ticket: Ticket | None) -> RefundPreview | None:
        """Describe the refund if the ticket or order is cancelled now: amount, method, fee and recipient."""
        registration, text = self._registration, self._text
        if self.holds_pass:
            late = is_late_cancellation(self._event.spec, registration, self._now_ms)
            return RefundPreview(text["visit_lost" if late else "visit_back"])
        is_cancellable = self._can_change and (ticket is None or ticket.active)
        if not is_cancellable or registration.payment is UNSET:
            return None
        if not (self._has_payments or registration.payment.discounts):
            return None
        preview = preview_cancellation(
            self._event, registration, ticket, self._now_ms, self._returned_by, self.chargebacks
        )
        if not (self._has_payments or preview.lost_discount_minor):
            return None
        if self._only_ticket is not None:
            notes = text["back_to_payer"] if preview.refunds_anything else ""
            return RefundPreview(text["no_refund"], notes=notes)
        account_hint = ""
        if len(self.refund_ibans) > 1:
            account_hint = text["refund_split"].format(accounts=", ".join(self.refund_ibans))
        elif self.refund_ibans:
            account_hint = text["refund_goes"].format(iban=self.refund_ibans[0])
        elif registration.currency == SEPA_CURRENCY:
            account_hint = text["refund_asks"]
        described = describe_cancellation(preview, registration.currency, account_hint, self._fmt)
        return described if self._has_payments else described._replace(headline=text["nothing_paid_yet"])

    def _missing_files(self) -> list[str]:
        """The questions for which the reader still has to send a file."""
        files = requested_files(self._event.spec.form, self._registration, self._personal_data)
        return [
            file.question.label.best(self._language)
            for file in files
            if file.is_due and file.guest_ticket_number == self._only_ticket
        ]

    def _missing_answers(self) -> list[str]:
        """The labels of the required questions, other than uploads, that the reader still has to answer."""
        data = self._personal_data
        # An attendee with separate personal data (`data.tickets`) answers for their own ticket. The contact,
        # for whom `_only_ticket` is None, answers all other questions.
        return [
            question.label.best(self._language)
            for question, number in missing_answers(self._event, self._registration, data, self._fmt.now_ms)
            if question.kind is not QuestionKind.FILE
            and self._only_ticket == (number if number in data.tickets else None)
        ]

    def _permissions(self) -> Iterator[PermissionView]:
        """The consent questions that the reader may answer. An inactive order has only given ones."""
        person = self.reader
        if person is None:
            return
        may_give = self._registration.status in ACTIVE and self._event.status is not EventStatus.CANCELLED
        for question in self._event.spec.form.permissions:
            for permission in self._permissions_for(question, person):
                if permission.allowed or may_give:
                    yield permission

    def _permissions_for(self, question: Question, person: Person) -> Iterator[PermissionView]:
        registration, key = self._registration, question.key
        per_ticket = question.scope is QuestionScope.TICKET
        is_attendee = self._only_ticket is not None
        # An attendee sees a question about the whole order only if they have answered it themselves.
        if is_attendee and not per_ticket and key not in person.answers:
            return
        if is_attendee or not per_ticket:
            label = self._permission_label(question, person, key)
            yield PermissionView(key, label, person.answers.get(key) is True)
            return
        answers_by_index = dict(enumerate(person.ticket_answers))
        for index, ticket in registration.indexed(registration.tickets(with_ended=True)):
            allowed = (answers_by_index.get(index) or {}).get(key) is True
            # A ticket with its own encrypted data has an attendee who answers for it.
            if ticket.payload is None and (ticket.active or allowed):
                label = self._permission_label(question, person, f"{key}.{index + 1}")
                yield PermissionView(key, label, allowed, ticket.number, registration.place_of(ticket.number))

    def _permission_label(self, question: Question, person: Person, consent_key: str) -> str:
        """The label to which the person has agreed, or else the one to which they would agree now."""
        texts = {consent.key: consent.text for consent in person.consents if not consent.withdrawn}
        earlier_label = agreed_label(texts.get(consent_key), question.label.values.values())
        return earlier_label or question.label.best(self._language)

    def _status(self) -> tuple[RegistrationStatus, str, str]:
        """The status to show, its heading, and a sentence if that needs one."""
        registration, event, text = self._registration, self._event, self._text
        status = registration.status
        if event.status is EventStatus.CANCELLED:
            tickets = registration.tickets() or registration.tickets(with_ended=True)
            numbers = [self._only_ticket] if self._only_ticket else [ticket.number for ticket in tickets]
            scheduled = scheduled_for(registration, event.spec, numbers)
            lead = occurrence_cancelled_text(event, scheduled, self._fmt) or text["lead_event_cancelled"]
            if self._only_ticket is None and status in ACTIVE and registration.has_paid_elsewhere():
                lead = f"{lead} {text['refund_elsewhere']}"
            return RegistrationStatus.CANCELLED, text["status_called_off"], lead
        if status in BEFORE_RESULT:
            return status, *entry_status(registration, event, self._fmt)
        if registration.entry and registration.entry.refusal:
            return status, *refused_entry_status(registration.entry.refusal, self._language)
        if is_withdrawn_entry(registration, event):
            return status, ended_entry_heading(registration, self._language), ""
        heading = text[f"status_{status.value}"]
        if registration.is_donation and status in _DONATION_HEADINGS and not needs_mail_code(registration):
            key = "status_cancelled" if donations_of_others(registration) else _DONATION_HEADINGS[status]
            return status, text[key], ""
        if has_won(registration, event):
            heading = texts(self._language, "pages")["entry"]["won"]
        if status is RegistrationStatus.CONFIRMED and self._needs_new_slot():
            heading = texts(self._language, "pages")["slots"]["choose_time"]
        if registration.is_application:
            return self._application_status(heading)
        own_spec = event.spec
        if registration.ends_early():
            own_spec = scheduled_for(registration, own_spec, [self._only_ticket] if self._only_ticket else ())
        is_past = status is RegistrationStatus.CONFIRMED and own_spec.has_ended(self._now_ms)
        has_ended = is_past or (event.status is EventStatus.ENDED and status in ACTIVE)
        if has_ended and not (event.spec.sells_passes or self._has_late_slots()):
            return status, text["status_over"], ""
        if status is RegistrationStatus.HELD:
            deadline = self._fmt.deadline(self._hold_ends_ms(), event.spec.time_zone)
            if needs_mail_code(registration) and self._only_ticket is None:
                return status, text["mail_code_heading"], text["lead_provisional"].format(deadline=deadline)
            return status, heading, text[self._held_lead_key()].format(deadline=deadline)
        if status is RegistrationStatus.WAITLISTED:
            single_key = "lead_waitlisted" if self._waitlist_ahead else "lead_waitlisted_next"
            lead = "lead_party_waitlisted" if len(registration.tickets()) > 1 else single_key
            return status, heading, text[lead].format(count=(self._waitlist_ahead or 0) + 1)
        if status is RegistrationStatus.CANCELLED and all(
            ticket.passed_on is not UNSET for ticket in registration.priced_units(with_ended=True)
        ):
            return status, text["status_passed_on"], ""
        lead = text["lead_expired"] if status is RegistrationStatus.EXPIRED else ""
        return status, heading, text["lead_suspicious"] if self._is_released_as_suspicious() else lead

    def _held_lead_key(self) -> str:
        if self._registration.overdue_since_ms:
            return "lead_overdue"
        if self._awaits_payment():
            return "lead_held_unpaid"
        return "lead_held" if self._may_confirm() else "lead_held_organizer"

    def _needs_new_slot(self) -> bool:
        """Whether the reader can replace a cancelled slot, without which their ticket is not valid."""
        may_choose = self._can_change and self._only_ticket is None
        return may_choose and bool(stranded_tickets(self._event.spec, self._registration))

    def _is_released_as_suspicious(self) -> bool:
        payment = self._registration.payment
        return payment is not UNSET and payment.suspicious is True

    def _application_status(self, heading: str) -> tuple[RegistrationStatus, str, str]:
        registration, text, person = self._registration, self._text, self._personal_data.person
        if registration.status is RegistrationStatus.CANCELLED:
            return registration.status, text["status_application_withdrawn"], ""
        if registration.status is RegistrationStatus.DECLINED:
            note = person.decline_note if person and self._only_ticket is None else ""
            return registration.status, heading, note and text["lead_declined"].format(note=note)
        if self._event.status is EventStatus.ENDED:
            return registration.status, text["status_over"], text["lead_lapsed"]
        lead = "lead_applied_paid" if registration.has_price() else "lead_applied"
        return registration.status, heading, text[lead]

    def _may_confirm(self) -> bool:
        """Whether the contact may confirm this hold. Never if the event or the registration involves
        payment."""
        spec, registration = self._event.spec, self._registration
        if registration.status is not RegistrationStatus.HELD:
            return False
        if spec.payment is not None or registration.payment is not UNSET:
            return False
        return spec.holds is None or spec.holds.registrant_may_confirm

    @property
    def _returned_by(self) -> ReturnedBy:
        return ReturnedBy.CONTACT if self._only_ticket is None else ReturnedBy.ATTENDEE

    def _may_cancel(self, ticket: Ticket | None) -> bool:
        """Whether the reader may cancel this ticket or add-on, or all tickets for None."""
        order = self._registration
        verdict = judge_return(self._event.spec, order, ticket, self._now_ms, self._returned_by)
        if not verdict.is_offered:
            return False
        # The whole order can be cancelled only if every ticket can.
        return ticket is not None or verdict.numbers >= {item.number for item in order.tickets()}

    def _ticket_view(self, index: int, ticket: Ticket) -> TicketView:
        registration, event = self._registration, self._event
        addons = [
            other
            for other in registration.addons(with_ended=True)
            if other.addon is not UNSET
            and other.addon.ticket == ticket.number
            and not other.is_of_former_holder
        ]
        type_order = [ticket_type.key for ticket_type in event.spec.ticket_types]
        addons.sort(
            key=lambda addon: (
                type_order.index(addon.ticket_type) if addon.ticket_type in type_order else len(type_order)
            )
        )
        is_changeable = self._can_change and ticket.active and not self._is_locked
        is_code_hidden = self._only_ticket is None and ticket.is_transferred
        is_usable = is_changeable or (ticket.active and not self._is_locked and self._has_late_slots())
        is_valid = is_usable and registration.status is RegistrationStatus.CONFIRMED and not is_code_hidden
        code, qr = self._code_and_qr(ticket) if is_valid and ticket.admits else ("", "")
        name, email = self._attendee(index, ticket)
        seat_id = registration.seat_of(ticket)
        group = registration.group_of(ticket)
        if self._only_ticket:  # an attendee cannot cancel for a whole group
            is_cancellable_alone = len(group) == 1
        else:  # a group is cancelled through its first ticket, and only if the order has other items
            has_other_items = len(registration.tickets_and_donations()) > len(group)
            is_cancellable_alone = not ticket.part_of and has_other_items
        ended_key = "ticket_passed_on" if ticket.passed_on is not UNSET else "ticket_cancelled"
        return TicketView(
            number=ticket.number,
            place=registration.place_of(ticket.number),
            title=self._title(ticket),
            price="" if registration.visit or ticket.part_of else self._price(ticket),
            active=ticket.active,
            state="" if ticket.active else self._text[ended_key],
            attendee=name,
            email=email,
            checked_in=ticket.is_checked_in(event.spec.current_day(self._now_ms)),
            ticket_code=code,
            qr=qr,
            may_cancel=is_changeable and is_cancellable_alone and self._may_cancel(ticket),
            back=None if ticket.part_of else self._refund_preview(ticket),
            may_pass_on=is_changeable
            and ticket.admits
            and ticket.checked_in_ms is None
            and not is_code_hidden
            and may_transfer(event.spec, registration, ticket.number),
            addons=[self._addon_view(addon) for addon in sorted_by_slot(event.spec, addons)]
            if ticket.active
            else [],
            more=self._available_addons(group[0], addons)
            if is_changeable and ticket.admits and self._only_ticket is None
            else [],
            claim=self._claim_link(index, ticket) if is_changeable and self._only_ticket is None else "",
            seat=ticket_seats_label(event.spec, [seat_id], self._language) if seat_id else "",
            group_size=len(group),
            is_donation=bool(ticket.donation),
        )

    def _code_and_qr(self, ticket: Ticket) -> tuple[str, str]:
        """The ticket's code, and its QR code as SVG."""
        code = self._signer.ticket_code(self._event.id, ticket.number, ticket.holder)
        return code, Markup(self._links.ticket_qr_code(self._event.id, code).svg())  # noqa: S704 - only a path

    def _claim_link(self, index: int, ticket: Ticket) -> str:
        """The link with which a ticket's attendee enters missing details; empty if none are missing. The
        first ticket is the contact's."""
        person, spec = self._personal_data.person, self._event.spec
        if person is None or not is_missing_details(self._registration, index, person, spec):
            return ""
        return self._links.page(self._signer.ticket_link(self._registration.id, ticket.number, ticket.holder))

    def _title(self, ticket: Ticket) -> str:
        title = ticket_kind_label(self._event.spec, ticket.kind, self._fmt)
        if self._registration.is_test_mode and ticket.addon is UNSET:
            colon = texts(self._language, "formats")["colon"]
            return f"{self._text['practice_ticket']}{colon} {title}"
        return title

    def _attendee(self, index: int, ticket: Ticket) -> tuple[str, str]:
        """Name and address of the ticket's attendee, if that is not the contact. The address is shown only if
        the contact entered it."""
        if self._only_ticket is not None:
            return "", ""
        personal_data = self._personal_data
        if ticket.number in personal_data.tickets:
            holder = personal_data.tickets[ticket.number]
            if holder is None:
                return "", ""
            return holder.name, "" if ticket.is_transferred else holder.email
        attendees = [] if personal_data.person is None else personal_data.person.attendees
        attendee = attendees[index] if index < len(attendees) else None
        return (attendee.name, attendee.email or "") if attendee else ("", "")

    def _price(self, ticket: Ticket) -> str:
        if _is_paid_elsewhere(ticket):
            return str(self._text["paid_elsewhere"])
        return self._fmt.price(ticket.price_minor, ticket.currency)

    def _addon_view(self, addon_ticket: Ticket) -> AddOnView:
        assert addon_ticket.addon is not UNSET
        text, status, state = self._text, addon_ticket.addon.status, ""
        price = self._price(addon_ticket)
        waits = addon_ticket.active and status is AddOnStatus.WAITING
        if waits:
            state = text["addon_waiting"]
            if addon_ticket.number in self.addons_ahead:
                state = text["addon_in_line"].format(place=self.addons_ahead[addon_ticket.number] + 1)
            price = text["addon_price_later"].format(price=price) if addon_ticket.price_minor else ""
        elif addon_ticket.active and status is AddOnStatus.HELD:
            until_ms = max(addon_ticket.held_until_ms or 0, self._registration.hold_deadline_ms or 0)
            deadline = self._fmt.deadline(until_ms, self._event.spec.time_zone, "by")
            state = text["addon_held"].format(deadline=deadline)
        elif not addon_ticket.active:
            reasons = {AddOnStatus.FULL: "addon_full", AddOnStatus.EXPIRED: "addon_unpaid"}
            state = text[reasons.get(status, "ticket_cancelled")]
        return AddOnView(
            number=addon_ticket.number,
            title=self._title(addon_ticket),
            price=price if addon_ticket.active else "",
            active=addon_ticket.active,
            state=state,
            waits=waits,
            may_cancel=self._can_change and addon_ticket.active and self._may_cancel(addon_ticket),
            back=None if waits else self._refund_preview(addon_ticket),
            is_timed=bool(addon_ticket.slot),
        )

    def _available_addons(self, ticket: Ticket, addons: Sequence[Ticket]) -> list[TicketTypeView]:
        """The add-ons that can still be added to this ticket."""
        spec = self._event.spec
        windows = spec.windows or (Window(),)
        if not self.pools or not any(window.contains(self._now_ms) for window in windows):
            return []
        code = None if ticket.code is UNSET else find_code(spec, ticket.code)
        applied = None if code is None else AppliedCode(code, None)
        views = TicketTypeViewBuilder(spec, self._language, self._now_ms, self.pools, 0, applied).views()
        chosen_keys = {ticket.ticket_type for ticket in addons if ticket.active}
        chosen_groups = {addon.group for addon in views if addon.key in chosen_keys and addon.group}
        return [
            addon
            for addon in views
            if addon.fits(ticket.ticket_type)
            and addon.offer in ON_SALE
            and addon.key not in chosen_keys | spec.timed_ticket_types
            and addon.group not in chosen_groups
            and len(chosen_keys) < limits.ADDONS_PER_TICKET_MAX
        ]

    def _payment_view(self) -> PaymentView | None:
        """What the holder's tickets cost and how they are paid; None if they are free."""
        registration, fmt, spec = self._registration, self._fmt, self._event.spec
        statement = holder_statement((event, booked) for booked, event in self.summed_occurrences)
        is_cancelled = self._event.status is EventStatus.CANCELLED
        # After the event's cancellation, the organizer may still refund what is neither a fee nor a donation.
        # A payment is retained if its unrefunded part (`held_minor`) exceeds what is already refundable.
        may_be_refunded = is_cancelled and statement.total_minor > statement.fee_minor + donated_minor(
            registration
        )
        retained_payments = [
            line for line in statement.payments if may_be_refunded and line.held_minor > line.refundable_minor
        ]
        paid_by_holder = any(not line.by_previous_holder for line in retained_payments)
        view = payment_view(
            statement, spec.time_zone, fmt, is_cancelled=is_cancelled, awaits_decision=paid_by_holder
        )
        payment = registration.payment
        if view is None or payment is UNSET:  # without payment terms, nothing is collected here
            return view and view._replace(due="")
        owes = statement.due_minor > 0 and registration.status in SEATED
        is_payable_online = self.accepts_real_payments or accepts_test_money(registration)
        transfer = None
        if owes and payment.method is PaymentMethod.TRANSFER:
            deadline_ms = None if registration.overdue_since_ms else registration.hold_deadline_ms
            transfer = bank_transfer_view(
                spec, registration, order_of(registration), statement, deadline_ms, fmt
            )
        is_over = spec.has_ended(self._now_ms) or self._event.status is EventStatus.ENDED
        dates = self.summed_occurrences if len(self.summed_occurrences) > 1 else ()
        payer_note_key = "back_rest_to_payer" if statement.own_minor else "back_to_payer"
        return view._replace(
            transfer=transfer,
            to_payer=self._text[payer_note_key]
            if any(line.by_previous_holder for line in retained_payments)
            else "",
            at_door=payment.method is PaymentMethod.AT_DOOR and not is_over,
            online=owes and bool(spec.payment and spec.payment.online) and is_payable_online,
            door_instead=bool(transfer and spec.payment and spec.payment.at_door)
            and bank_transfer_is_late(spec, self._now_ms),
            dates=tuple(fmt.when(date.event.spec.starts_ms(), spec.time_zone, short=True) for date in dates),
        )


def _is_paid_elsewhere(ticket: Ticket) -> bool:
    return ticket.is_paid_elsewhere and not ticket.price_minor
