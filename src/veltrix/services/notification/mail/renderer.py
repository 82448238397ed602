"""Renders the mail for a notice, which is one queued mail to one recipient.

Suppose Ada registers herself and Ben. The confirmation is recorded as a fact, which causes two notices. Ada
is the registration's contact, and sees both tickets and the prices. Ben is an attendee, and sees only his own
ticket. Such differences in wording make up a `Variant`. A template is prepared once per variant, and then
filled with each recipient's `PersonalValues`.

`fact.ticket_number` is the ticket or add-on that changed. `data.payload` is the recipient's encrypted data.
So `ticket.payload is data.payload` means that the ticket is in the recipient's name.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from cachetools import LRUCache
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot, RefundStatus
from veltrix.domain.codes import find_code
from veltrix.domain.credentials import Signer
from veltrix.domain.draws.protocol import entry_id
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.facts import (
    APPROVALS,
    DRAWN,
    INVITATION_DECLINED,
    LATE_PAYMENT,
    SEATS_CHANGED,
    SUSPICIOUS,
    Fact,
    FactKind,
)
from veltrix.domain.mail.kinds import NoticeKind, spec_of, subscription_category
from veltrix.domain.money.invoicing import other_lines
from veltrix.domain.money.orders import buyer_link
from veltrix.domain.money.returns import used_items
from veltrix.domain.money.unpaid import asks_for_mail_code, needs_mail_code, was_asked_to_confirm
from veltrix.domain.money.vat import charged_rates
from veltrix.domain.notices import (
    changes_only_join_url,
    day_of,
    drawn_place,
    reissued_attendee_tickets,
)
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    AddOnStatus,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.passes import consumes_visit, pass_terms_of
from veltrix.domain.slots.schedule import (
    ScheduleEntry,
    party_schedule,
    slot_entry,
    sorted_by_slot,
)
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.statement import statement_of
from veltrix.formats.encoding.encryption import AddressHashes, PersonalData
from veltrix.formats.encoding.requested_files import missing_files_text
from veltrix.formats.formatting.email_addresses import canonical_email, mailable_email
from veltrix.observability.logging import get_logger
from veltrix.ports.branding import Branding
from veltrix.ports.notification.attachments import Attachment
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notices import Notice
from veltrix.services.notification.mail.branding import MailBrandings
from veltrix.services.notification.mail.built_in_texts import BuiltInTexts
from veltrix.services.notification.mail.calendar import Entry
from veltrix.services.notification.mail.composition import SenderIdentity
from veltrix.services.notification.mail.custom_text_language import TemplateFault
from veltrix.services.notification.mail.custom_texts import CustomText, CustomTextCache
from veltrix.services.notification.mail.invoices import mailed_invoices
from veltrix.services.notification.mail.messages import MessageTexts
from veltrix.services.notification.mail.prepared_template import (
    Details,
    PersonalValues,
    PreparedTemplate,
    Variant,
    locale_of,
)
from veltrix.services.notification.mail.schedule_variants import (
    recipient_schedule,
    with_day,
    with_moved_slots,
    with_schedule,
)
from veltrix.services.notification.mail.ticket_lines import AddOnLine, Balance, TicketLine, balance_of
from veltrix.services.notification.mail.transfer_variants import with_transfers
from veltrix.services.notification.notice_data import NoticeData, is_named_by_contact

_log = get_logger("notification")

_TEMPLATES_MAX = 256
_LOCALES_MAX = 1_024
_LOCALE_MAX_CHARS = 35  # RFC 5646, 4.4.1


class UnrenderableMail(Exception):
    """This notice can never be written as a mail. The message says why, without personal data."""


@dataclass(slots=True)
class Renderer:
    """Renders mails, and caches the prepared templates."""

    sender: SenderIdentity
    signer: Signer
    texts: BuiltInTexts
    _addresses: AddressHashes = field(init=False)
    custom_texts: CustomTextCache = field(default_factory=CustomTextCache)
    messages: MessageTexts = field(default_factory=MessageTexts)
    brandings: MailBrandings = field(default_factory=MailBrandings)
    # The keys of both caches start with the id and the version of the event.
    _templates: LRUCache[tuple[str, int, Variant, CustomText | None, Branding], PreparedTemplate] = field(
        default_factory=lambda: LRUCache(_TEMPLATES_MAX)
    )
    _locales: LRUCache[tuple[str, int, str], str] = field(default_factory=lambda: LRUCache(_LOCALES_MAX))

    def __post_init__(self) -> None:
        self._addresses = AddressHashes.from_secret(self.signer.secret)

    def mail(self, data: NoticeData, files: Sequence[Attachment] = (), sender: str = "") -> Mail:
        """Render the mail for a notice, with the invoices in `files` attached. Raises `UnrenderableMail`.

        `sender` is the address of the organizer's own mail account, or empty if no such account is used.
        """
        notice, registration, person = data.notice, data.registration, data.person
        recipient = mailable_email(person.email)
        if recipient is None:
            raise UnrenderableMail("invalid e-mail address")
        is_attendee = data.is_for_attendee
        event, asks_to_confirm = data.event, _asks_to_confirm_order(data)
        kind = NoticeKind.HELD if asks_to_confirm else NoticeKind(notice.kind)
        variant = _variant(data, kind, self._locale(event, person.locale), files, is_attendee=is_attendee)
        custom = self._custom_text(notice, variant, person.locale[:_LOCALE_MAX_CHARS], event)
        shows_tickets = not variant.is_multi_date_invoice and not variant.transferred
        tickets = _shown_tickets(data) if shows_tickets else []  # (index in the order, ticket) pairs
        admission_count = sum(not ticket.is_transferred for ticket in registration.tickets())
        lines = self._ticket_lines(tickets, data, kind)
        shows_money = kind.spec.layout.passes_tickets and not (
            is_attendee or variant.is_multi_date_invoice or asks_to_confirm
        )
        balance = _balance(data, kind) if shows_money else None
        variant = variant._replace(
            sender=sender,
            ticket_count=max(1, len(lines) if is_attendee else admission_count),
            amount_label="" if balance is None else balance.main_label,
            pays_later_online=balance is not None and _pays_later_online(data, balance),
        )
        schedule = recipient_schedule(data, variant.day, [ticket.number for _, ticket in tickets])
        if event.spec.days or event.spec.programme:
            variant = with_moved_slots(with_schedule(variant, data, schedule), data, lines)
        template = self._template(event, variant, custom, self.brandings.find(notice.organizer, notice.event))
        if balance and balance.statement.total_minor and registration.status in SEATED and shows_tickets:
            balance = balance._replace(terms=template.refund_terms(registration, balance, notice.created_ms))
        earlier = data.earlier_registration
        own_ticket = tickets[0][1] if is_attendee else None
        has_calendar_entry = template.invite or event.spec.programme
        personal = PersonalValues(
            notice=notice.id,
            created_ms=notice.created_ms,
            name=person.name,
            email=recipient,
            registration=notice.registration,
            link=self._main_url(data, own_ticket, template),
            deadline_ms=_deadline_ms(data, kind, template) or 0,
            tickets=lines,
            calendar_entry=self._calendar_entry(data, own_ticket, recipient) if has_calendar_entry else None,
            schedule=schedule if template.calendar_method else _changed_slot(data, kind),
            unsubscribe=self.unsubscribe_url(notice, person.email),
            giver_name=data.names.get(data.giver_key_id, "") if data.giver_key_id else "",
            earlier_registration_url="" if earlier is None else self._registration_url(earlier),
            balance=balance,
            decline_note=person.decline_note,
            entry_id=entry_id(registration.id) if registration.entry else "",
            draw_rank=drawn_place(registration),
            files=files,
            missing_files=_missing_files(data, tickets, template) if event.spec.form.questions else "",
            file_urls=[self._invoice_url(data, file) for file in files],
        )
        return Mail(notice.id, sender or self.envelope_sender(notice.id), recipient, template.write(personal))

    def _custom_text(self, notice: Notice, variant: Variant, locale: str, event: Event) -> CustomText | None:
        """The organizer's text for this mail, if there is one. Raises `UnrenderableMail`."""
        if variant.provisional or variant.suspicious or variant.used_tickets:
            return None  # a custom text would not explain this case
        if variant.status is RegistrationStatus.ENTERED and not variant.kind.spec.for_entrants:
            return None
        event_language = event.spec.title.default
        kind = variant.kind
        if kind is not NoticeKind.MESSAGE:
            custom = self.custom_texts.find(event.organizer, kind, locale, event_language)
            has_note = variant.slot_note or any(change.note for change in variant.changes(event))
            # Use the built-in text if the custom text would omit the organizer's note on a change.
            return None if has_note and custom and "change_note" not in custom.draft.text else custom
        custom = self.messages.find(notice, locale, event_language)
        if custom is None:
            raise UnrenderableMail("the message cannot be read")
        return custom

    def _main_url(self, data: NoticeData, ticket: Ticket | None, template: PreparedTemplate) -> str:
        """Return the URL of the mail's main button, or an empty string if there is no button."""
        url_prefix = f"{self.sender.base_url}/r/"
        registration = data.registration
        if data.rebooked_buyer is not None:
            return url_prefix + buyer_link(self.signer, data.rebooked_buyer)
        if _asks_to_confirm_order(data) or data.notice.kind == NoticeKind.UNVERIFIED:
            code = self.signer.mail_code(registration.id, registration.holder, registration.person)
            return f"{self._registration_url(registration)}?code={code}"
        return url_prefix + self._recipient_link(data, ticket) if template.has_link else ""

    def _recipient_link(self, data: NoticeData, ticket: Ticket | None = None) -> str:
        """Return the signed link token for the recipient: an attendee, the contact or a previous holder.

        `holder` is a counter that rises with each ticket transfer, which invalidates older links.
        """
        registration = data.registration
        if ticket is not None:
            return self.signer.ticket_link(registration.id, ticket.number, ticket.holder)
        if data.previous_holder is None:
            return self.signer.link(registration.id, registration.holder)
        return buyer_link(self.signer, data.previous_holder)

    def _registration_url(self, registration: Registration) -> str:
        return f"{self.sender.base_url}/r/{self.signer.link(registration.id, registration.holder)}"

    def _invoice_url(self, data: NoticeData, file: Attachment) -> str:
        return (
            f"{self.sender.base_url}/v1/registrations/{self._recipient_link(data)}/invoices/{file.number}/pdf"
        )

    def unsubscribe_url(self, notice: Notice, email: str) -> str:
        """Return the recipient's unsubscribe URL, or an empty string if this mail has none."""
        # The category of mail that the link unsubscribes from.
        category = self.messages.category(notice) or subscription_category(notice.kind)
        canonical = canonical_email(email) if category else None
        if canonical is None:
            return ""
        organizer = notice.organizer
        token = self.signer.unsubscribe_token(organizer, self._addresses.of(organizer, canonical), category)
        return f"{self.sender.base_url}/u/{quote(organizer, safe='')}/{category}/{token}"

    def envelope_sender(self, notice: str) -> str:
        """The envelope sender, which gets the report if this mail bounces."""
        if self.sender.bounces is None:
            return self.sender.address
        local, _, domain = self.sender.bounces.rpartition("@")
        return f"{local}+{self.signer.bounce_token(notice)}@{domain}"

    def _locale(self, event: Event, locale: str) -> str:
        locale = locale[:_LOCALE_MAX_CHARS]
        key = (event.id, event.version, locale)
        resolved = self._locales.get(key)
        if resolved is None:
            resolved = self._locales[key] = locale_of(event, locale)
        return resolved

    def _template(
        self, event: Event, variant: Variant, custom: CustomText | None, branding: Branding
    ) -> PreparedTemplate:
        key = (event.id, event.version, variant, custom, branding)
        template = self._templates.get(key)
        if template is None:
            try:
                template = PreparedTemplate(self.texts, event, variant, self.sender, custom, branding)
            except TemplateFault as fault:  # it was checked when it was saved, but not with this event
                _log.warning("template_failed", event=event.id, kind=variant.kind, error=str(fault))
                if variant.kind is NoticeKind.MESSAGE:
                    raise UnrenderableMail(f"the message's {fault}") from None
                template = PreparedTemplate(self.texts, event, variant, self.sender, branding=branding)
            self._templates[key] = template
        return template

    def _ticket_lines(
        self, tickets: Sequence[tuple[int, Ticket]], data: NoticeData, kind: NoticeKind
    ) -> list[TicketLine]:
        lines = [
            self._ticket_line(index, ticket, data, kind, is_attendee=data.is_for_attendee)
            for index, ticket in tickets
        ]
        if pass_terms_of(data.event.spec, data.registration):  # the code of a pass is not valid for check-in
            lines = [line._replace(code="") for line in lines]
        if data.registration.addons(with_ended=True):
            lines = [line._replace(addons=_addons(line.number, data, kind)) for line in lines]
        return lines

    def _ticket_line(
        self, index: int, ticket: Ticket, data: NoticeData, kind: NoticeKind, *, is_attendee: bool
    ) -> TicketLine:
        """Return a ticket's line as the recipient may see it, without another holder's code and name."""
        registration = data.registration
        # The contact sees a ticket if it is their own, or if they registered its current holder.
        is_visible = is_attendee or ticket.payload is None or is_named_by_contact(ticket)
        status_label = ""
        if not ticket.active:
            status_label = "cancelled" if ticket.passed_on is UNSET else "given_away"
        elif not is_visible:
            status_label = "given_away"
        elif kind in (NoticeKind.MOVED, NoticeKind.TICKET_ENDED) and _is_changed_by(ticket, data.fact):
            status_label = "changed"
        elif registration.is_test_mode:
            status_label = "practice"
        elif ticket.wished_seat and kind in (NoticeKind.HELD, NoticeKind.CONFIRMED):
            status_label = "other_spot"
        code = ""
        if is_visible and ticket.active and ticket.admits and _are_tickets_valid(data, kind):
            code = self.signer.ticket_code(registration.event, ticket.number, ticket.holder)
        return TicketLine(
            ticket.number,
            position=registration.place_of(ticket.number),
            ticket_kind=ticket.kind,
            price_minor=ticket.price_minor,
            currency=ticket.currency,
            status_label=status_label,
            attendee="" if is_attendee or not is_visible else _attendee_name(data, index, ticket),
            code=code,
            # `ticket.code` is a discount code, unlike the QR code above.
            undiscounted_minor=0
            if ticket.code is UNSET
            else _undiscounted_price_minor(ticket, data.event.spec),
            seats=(seat,) if is_visible and (seat := registration.seat_of(ticket)) else (),
            part_of=ticket.part_of or 0,
            party=ticket.number if is_attendee else ticket.party,
            rates=charged_rates(registration, ticket),
        )

    def _calendar_entry(self, data: NoticeData, ticket: Ticket | None, recipient: str) -> Entry:
        # Calendars need a rising sequence. A restore from backup reuses fact numbers (`seq`), but skips
        # ticket numbers, so the sum keeps rising.
        uid = data.registration.id
        sequence = data.seq + data.skipped_ticket_numbers
        if ticket is not None:
            uid = f"{uid}-{ticket.number}"  # not the contact's entry: both may be in one calendar
        else:
            uid, sequence = data.person.calendar_uid_and_sequence(uid, sequence)
        return Entry(uid, sequence, data.notice.created_ms, data.person.name, recipient)


def _deadline_ms(data: NoticeData, kind: NoticeKind, template: PreparedTemplate) -> int | None:
    if kind is NoticeKind.WITHDRAWN:  # the mail states when the withdrawal was received
        return data.notice.created_ms
    return data.registration.pay_by_ms if template.layout.deadline else None


def _missing_files(
    data: NoticeData, tickets: Sequence[tuple[int, Ticket]], template: PreparedTemplate
) -> str:
    """Return the request to upload missing files, for mails that deliver or reserve tickets; otherwise
    empty.
    """
    registration = data.registration
    layout = template.layout
    if not (template.has_link and (layout.codes or layout.deadline) and registration.status in SEATED):
        return ""
    personal_data = PersonalData(data.person, data.payload.form_version)
    if data.is_for_attendee:
        personal_data.person = None
        personal_data.tickets = {
            ticket.number: data.person for _, ticket in tickets if ticket.payload is data.payload
        }
    return missing_files_text(data.event.spec.form, registration, personal_data, template.language)


def _asks_to_confirm_order(data: NoticeData) -> bool:
    """Return whether the mail asks the contact to confirm the order with a code, instead of its usual
    text.
    """
    is_for_contact = data.payload is data.registration.payload
    return needs_mail_code(data.registration) and spec_of(data.notice.kind).asks_for_code and is_for_contact


def _variant(
    data: NoticeData, kind: NoticeKind, locale: str, files: Sequence[Attachment], *, is_attendee: bool
) -> Variant:
    """Return the template variant for a notice."""
    registration, person = data.registration, data.person
    today_ms = data.notice.created_ms // limits.DAY_MS * limits.DAY_MS  # the same at every attempt
    variant = Variant(
        kind, registration.status, is_attendee, locale, today_ms, is_donation=registration.is_donation
    )
    variant = with_transfers(_with_changed_items(variant, data.fact, registration), data)
    if kind is NoticeKind.INVOICE:
        variant = _with_documents(variant, data, files)
    if data.previous_holder is not None:  # the recipient has transferred the tickets to somebody else
        status = registration.status if kind is NoticeKind.HANDED_OVER else RegistrationStatus.CANCELLED
        return variant._replace(status=status, transferred=True, details=_payment_details(kind, data))
    holder = data.holder_details()
    if any(holder):  # at least one of its fields is set
        variant = variant._replace(holder=holder, has_new_join_url=changes_only_join_url(data.fact))
    if any(ticket.is_paid_elsewhere for ticket in registration.priced_units(with_ended=True)):
        variant = variant._replace(paid_elsewhere=True)
    if data.fact.reason in APPROVALS or person.decline_note:
        variant = variant._replace(
            approved=data.fact.reason in APPROVALS, has_decline_note=bool(person.decline_note)
        )
    # The registration takes part in a draw.
    if registration.entry:
        draw = data.event.draw
        variant = variant._replace(
            is_late_entry=registration.status in ACTIVE and not registration.entry.listed,
            entries=draw.entries if draw else 0,
            drawn_without_beacon=draw is not None and draw.given_up_ms is not None,
        )
    if kind is NoticeKind.EXPIRED and registration.approved:
        variant = variant._replace(was_application=True)
    if data.fact.reason == INVITATION_DECLINED:
        variant = variant._replace(has_declined=True)
    if kind in (NoticeKind.HELD, NoticeKind.EXPIRED) and not is_attendee and asks_for_mail_code(registration):
        variant = variant._replace(provisional=True, suspicious=was_asked_to_confirm(registration))
    if data.fact.reason == SUSPICIOUS and kind is NoticeKind.CANCELLED:
        variant = variant._replace(suspicious=True)
    # The registration was booked with a pass for several visits.
    if registration.visit:
        variant = variant._replace(
            paid_by_pass=True, is_visit_returned=not is_attendee and _is_pass_visit_returned(data, kind)
        )
    if person.instead_of is not None and kind in (NoticeKind.CONFIRMED, NoticeKind.HELD):
        variant = variant._replace(rebooked_from=person.instead_of.starts)
    if registration.booking and kind in (NoticeKind.EXPIRED, NoticeKind.CANCELLED):
        variant = variant._replace(is_part_of_booking=True)
    if is_attendee or _has_details(kind, data):
        variant = variant._replace(details=_details(kind, data))
    if kind is NoticeKind.EVENT_CHANGED:
        variant = _with_change(variant, data)
    return with_day(variant, data) if data.event.spec.days else variant


def _has_details(kind: NoticeKind, data: NoticeData) -> bool:
    return bool(
        data.registration.addons(with_ended=True)
        or kind is NoticeKind.TICKET_CANCELLED
        or data.giver_key_id
        or data.earlier_registration
        or data.registration.payment is not UNSET
    )


def _with_changed_items(variant: Variant, fact: Fact, order: Registration) -> Variant:
    if variant.kind is NoticeKind.MONEY_KEPT:
        # A kept fee moves to the pot `FEE`, whereas a kept donation moves to `PRICE`.
        return variant._replace(keeps_donation={entry.to_pot for entry in fact.entries} == {Pot.PRICE})
    if variant.kind in (NoticeKind.TICKET_CANCELLED, NoticeKind.TICKET_HANDED_OVER) and variant.is_donation:
        has_lost_ticket = any(map(fact.is_about, order.tickets(with_ended=True)))
        variant = variant._replace(has_lost_last_ticket=has_lost_ticket)
    return variant._replace(changes_several=True) if fact.together else variant


def _with_change(variant: Variant, data: NoticeData) -> Variant:
    version = (data.fact.event_after or data.event).version
    return variant._replace(
        moved_from=_moved_from(data.fact), changed_version=version, used_tickets=_used_tickets_news(data)
    )


def _used_tickets_news(data: NoticeData) -> str:
    """Return the value of `Variant.used_tickets`.

    Every confirmed registration is told of a revalidation, because that may have cleared its check-ins.
    """
    event = data.event
    if data.registration.status is not RegistrationStatus.CONFIRMED or event.spec.postponed_ms:
        return ""
    # A revalidation makes used tickets valid again: check-ins before `revalidated_ms` no longer count.
    if event.moves.revalidated_ms > (data.fact.event_after or event).changed_ms:
        return "valid_again"
    has_new_start = "starts_local" in (data.fact.reason or "").split(",")
    if not (has_new_start and used_items(data.registration)):
        return ""
    has_unused_day = any(
        entry.period in event.spec.scheduled_days() and not ticket.is_checked_in(entry.period)
        for ticket in data.registration.tickets()
        for entry in party_schedule(event.spec, data.registration, [ticket.number])
    )
    return "days_stay_used" if has_unused_day else "stay_used"


def _with_documents(variant: Variant, data: NoticeData, files: Sequence[Attachment]) -> Variant:
    return variant._replace(
        is_multi_date_invoice=_covers_other_occurrences(data.registration, files),
        is_credit_note={invoice.cancels for invoice in mailed_invoices(data)} == {True},
    )


def _changed_slot(data: NoticeData, kind: NoticeKind) -> list[ScheduleEntry]:
    """The slot that a confirmed ticket has gained or lost, for a mail that has no other calendar files."""
    if not kind.spec.about_addon or data.registration.status is not RegistrationStatus.CONFIRMED:
        return []
    tickets = (ticket for ticket in data.registration.addons(with_ended=True) if data.fact.is_about(ticket))
    return [
        entry
        for ticket in tickets
        if _has_addon_status(ticket, AddOnStatus.GIVEN) and (entry := slot_entry(data.event.spec, ticket))
    ]


def _pays_later_online(data: NoticeData, balance: Balance) -> bool:
    """Return whether the organizer added the registration, and the amount due can be paid online."""
    payment_terms = data.event.spec.payment
    tickets = data.registration.priced_units(with_ended=True)
    # `arranged` is the payment arrangement of a ticket that the organizer added.
    is_due = balance.statement.due_minor > 0 and tickets[0].arranged is not UNSET
    return is_due and payment_terms is not None and payment_terms.online is not None


def _covers_other_occurrences(registration: Registration, files: Sequence[Attachment]) -> bool:
    """Return whether the order or an attached invoice also covers other occurrences of the series."""
    # A rebooked order continues in a registration for another occurrence.
    if registration.account and registration.account.rebooked:
        return True
    attached = {file.number for file in files}
    return any(
        invoice.number in attached and other_lines(invoice, registration)
        for invoice in registration.invoices or ()
    )


def _is_pass_visit_returned(data: NoticeData, kind: NoticeKind) -> bool:
    """Return whether the visit is credited back to the recipient's pass, or can be after an event change."""
    if data.pass_is_gone or data.registration.is_passed_on:
        return False
    return kind in (NoticeKind.EVENT_CANCELLED, NoticeKind.EVENT_CHANGED) or not consumes_visit(
        data.registration
    )


def _is_changed_by(ticket: Ticket, fact: Fact) -> bool:
    """Return whether the fact changed the ticket's reserved seat, the ticket, or its group ticket."""
    if fact.reason == SEATS_CHANGED and fact.previous is not None:
        return fact.previous.reserved_seats().get(ticket.number, UNSET) != ticket.seat
    return fact.is_about(ticket)


def _moved_from(fact: Fact) -> str:
    """Return an occurrence's previous start time if this fact moved it, otherwise an empty string."""
    series = None if fact.event_after is None else fact.event_after.spec.series
    # The reason of an event change lists the names of the changed fields.
    if series is None or "starts_local" not in (fact.reason or "").split(","):
        return ""
    return series.moved_from or ""


def _details(kind: NoticeKind, data: NoticeData) -> Details:
    """Return the template inputs about add-ons, payment and other people."""
    registration = data.registration
    if kind.spec.about_addon:
        addons = [
            ticket for ticket in registration.priced_units(with_ended=True) if data.fact.is_about(ticket)
        ]
    elif kind is NoticeKind.ADDON_EXPIRED:
        addons = [
            ticket
            for ticket in registration.addons(with_ended=True)
            if _has_addon_status(ticket, AddOnStatus.EXPIRED)
        ]
    elif registration.status in SEATED:
        addons = [
            ticket for ticket in registration.addons() if _has_addon_status(ticket, AddOnStatus.WAITING)
        ]
    else:
        addons = []
    addons = [ticket for ticket in addons if not ticket.admits]  # a donation is named like an add-on
    if kind is NoticeKind.TICKET_CANCELLED and not data.fact.together:  # and so is a group ticket
        members = (ticket for ticket in registration.tickets(with_ended=True) if ticket.part_of)
        addons += filter(data.fact.is_about, members)
    return _payment_details(kind, data)._replace(
        has_ticket_link=any(
            ticket.person is not UNSET and ticket.payload is data.payload
            for ticket in registration.guests(with_ended=True)
        ),
        addon=addons[0].kind if len({item.kind for item in addons}) == 1 else "",
        addon_status=addons[0].addon.status.value if addons and addons[0].addon else "",
        has_giver=data.giver_key_id in data.names,
        has_earlier=data.earlier_registration is not None,
        has_new_code=any(ticket.payload is data.payload for ticket in reissued_attendee_tickets(data.fact)),
    )


def _payment_details(kind: NoticeKind, data: NoticeData) -> Details:
    """Return the order's payment method or, for a mail about a refund, the refund's method."""
    payment = data.registration.payment
    if payment is UNSET:
        return Details()
    by_online = payment.method is PaymentMethod.ONLINE
    by_transfer = payment.method is PaymentMethod.TRANSFER
    if kind in (NoticeKind.REFUNDED, NoticeKind.REFUND_FAILED):
        status = RefundStatus.SENT if kind is NoticeKind.REFUNDED else RefundStatus.FAILED
        refunds = statement_of(data.event, data.registration).refunds
        if sources := [refund.source for refund in refunds if refund.status is status]:
            by_online = sources[-1] is MoneySource.PROVIDER
            by_transfer = sources[-1] is MoneySource.TRANSFER
    elif kind in (NoticeKind.DAY_CANCELLED, NoticeKind.TICKET_ENDED):
        # `automatic_minor` is the amount that the payment provider will refund by itself.
        by_online = any(line.automatic_minor for line in statement_of(data.event, data.registration).payments)
    return Details(by_transfer=by_transfer, by_online=by_online, is_test_mode=data.registration.is_test_mode)


def _addons(ticket_number: int, data: NoticeData, kind: NoticeKind) -> tuple[AddOnLine, ...]:
    """Return lines for a ticket's active add-ons, and for add-ons just cancelled, expired or sold out."""
    registration = data.registration
    spec = data.event.spec
    lines: list[AddOnLine] = []
    reminder_day = day_of(data.fact, spec) if kind is NoticeKind.REMINDER else None
    for item in sorted_by_slot(spec, registration.addons(with_ended=True)):
        addon = item.addon
        slot = find_slot(spec, item.slot)
        if reminder_day and slot and slot.row.day != reminder_day.key:
            continue
        if addon is UNSET or addon.ticket != ticket_number or item.is_of_former_holder:
            continue
        status_label = ""
        is_subject_of_fact = data.fact.is_about(item)
        if item.active:
            if registration.status in SEATED and addon.status is not AddOnStatus.GIVEN:
                status_label = addon.status.value
            elif is_subject_of_fact and kind is NoticeKind.MOVED:
                status_label = "changed"
        elif is_subject_of_fact and kind is NoticeKind.TICKET_CANCELLED:
            status_label = "cancelled"
        elif addon.status is AddOnStatus.EXPIRED and (
            kind is NoticeKind.ADDON_EXPIRED or data.fact.reason == LATE_PAYMENT
        ):
            status_label = "unpaid"
        # A sold-out add-on is mentioned only when the registration is new, approved or drawn.
        elif addon.status is AddOnStatus.FULL and (
            registration.version == 1 or data.fact.reason in (*APPROVALS, DRAWN)
        ):
            status_label = "full"
        else:
            continue
        lines.append(
            AddOnLine(
                item.kind,
                item.price_minor,
                item.currency,
                status_label,
                _undiscounted_price_minor(item, spec),
                charged_rates(registration, item),
            )
        )
    return tuple(lines)


def _undiscounted_price_minor(ticket: Ticket, spec: EventSpec) -> int:
    """Return a ticket's price before its discount code, or 0 if there was no discount."""
    if ticket.code is UNSET:
        return 0
    discount_code = find_code(spec, ticket.code)
    ticket_type = spec.ticket_type(ticket.ticket_type)
    if discount_code is None or discount_code.discount is None or ticket_type is None:
        return 0
    full_minor = ticket_type.price_minor
    # The organizer may have changed code or price since.
    discount_explains_price = discount_code.discount.applied(full_minor) == ticket.price_minor
    return full_minor if discount_explains_price and ticket.price_minor < full_minor else 0


def _has_addon_status(ticket: Ticket, status: AddOnStatus) -> bool:
    return ticket.addon is not UNSET and ticket.addon.status is status


def _shown_tickets(data: NoticeData) -> list[tuple[int, Ticket]]:
    """Return the tickets that the mail lists, without add-ons, each with its index in the registration."""
    return [
        (index, ticket)
        for index, ticket in data.registration.indexed(
            data.registration.tickets_and_donations(with_ended=True)
        )
        if _is_shown(ticket, data, is_attendee=data.is_for_attendee)
    ]


def _is_shown(ticket: Ticket, data: NoticeData, *, is_attendee: bool) -> bool:
    """Attendees see their own tickets. The contact sees active ones, and those that the fact has ended."""
    if is_attendee:
        if ticket.payload is None:
            return False
        is_own = data.notice.recipient == ticket.person and ticket.active  # they may have several tickets
        return is_own or ticket.payload.key_id == data.payload.key_id
    return ticket.active or (
        data.fact.is_about(ticket)
        and data.fact.kind in (FactKind.REGISTRATION_TICKET_CANCELLED, FactKind.REGISTRATION_TRANSFERRED)
    )


def _are_tickets_valid(data: NoticeData, kind: NoticeKind) -> bool:
    """Whether the tickets are still valid after this notice."""
    ended = kind in (NoticeKind.EVENT_CANCELLED, NoticeKind.TICKET_WITHDRAWN)
    ended = ended or data.event.status is EventStatus.CANCELLED
    return data.registration.status is RegistrationStatus.CONFIRMED and not ended


def _balance(data: NoticeData, kind: NoticeKind) -> Balance | None:
    """Return the recipient's balance, including the amount that this kind of mail highlights."""
    previous_holder = data.previous_holder
    balance = balance_of(data.registration, data.event, data.notice.created_ms, previous_holder)
    if balance is None:
        return None
    refunds = balance.statement.sent_refunds
    balance = balance._replace(
        this_refund_minor=refunds[-1].amount_minor if kind is NoticeKind.REFUNDED and refunds else 0,
        is_part_of_booking=previous_holder is None and data.person.booked_with_others(data.registration),
        hides_refunds=data.fact.kind in (FactKind.EVENT_DAY_CANCELLED, FactKind.EVENT_DAY_MOVED),
    )
    label, amount_minor = balance.main_amount(kind)
    return balance._replace(main_label=label, main_minor=amount_minor)


def _attendee_name(data: NoticeData, index: int, ticket: Ticket) -> str:
    """Return the name of a ticket's holder, or an empty string if that is the contact."""
    if ticket.payload is not None:
        return data.names.get(ticket.payload.key_id, "")
    attendees = data.person.attendees
    attendee = attendees[index] if index < len(attendees) else None
    return attendee.name if attendee is not None and attendee.name != data.person.name else ""
