"""Renders one kind of mail about one event once, and then fills it in for each recipient.

In a busy sale, thousands of confirmations differ only in `PersonalValues` such as name, link and tickets. A
`PreparedTemplate` renders their common text with blanks (placeholders) and builds the calendar file, in a few
milliseconds. Filling in the blanks takes about 50 microseconds. Whatever changes the wording belongs to the
`Variant`, and each variant has its own template.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import quote

from veltrix.domain import limits
from veltrix.domain.draws.protocol import short_entry
from veltrix.domain.events.event import Change, Day, Event, EventStatus
from veltrix.domain.languages import best_tag
from veltrix.domain.mail.announcements import ScheduleMove, changes_since
from veltrix.domain.mail.kinds import NoticeKind, subscription_category
from veltrix.domain.mail.spec import CANCEL, REQUEST, Layout
from veltrix.domain.money.returns import full_refund_for
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.rescheduling import rescheduled_order
from veltrix.domain.slots.schedule import ScheduleEntry
from veltrix.domain.values import replace
from veltrix.formats.formatting.event_changes import change_text, slot_move_lines
from veltrix.formats.formatting.formats import (
    NO_BREAK,
    format_event_span,
    format_instant,
    format_iso_local,
    format_local_datetime,
    language_of,
    written_language,
    zone_label,
)
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.ical import calendar_slots
from veltrix.formats.formatting.locales import regional
from veltrix.formats.formatting.mail_cards import days_card, event_card, event_deadline, event_moment
from veltrix.formats.formatting.mail_environment import mail_wording
from veltrix.formats.formatting.refund_terms import offer_deadline, refund_terms_for
from veltrix.formats.formatting.slot_labels import numbered_tickets_label, slots_label, ticket_kind_label
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.attachments import Attachment
from veltrix.ports.notification.mail_branding import branding_values
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.ports.presentation import NO_HOLDER, HolderDetails, Instruction
from veltrix.services.notification.mail import mime
from veltrix.services.notification.mail.built_in_texts import BuiltInTexts
from veltrix.services.notification.mail.calendar import (
    CalendarFile,
    DayInvites,
    Entry,
    Invite,
    calendar_files,
)
from veltrix.services.notification.mail.composition import (
    SenderIdentity,
    calendar_part,
    common_headers,
    compose,
    pdf_part,
    personal_headers,
)
from veltrix.services.notification.mail.custom_texts import CustomText
from veltrix.services.notification.mail.mime import clean, plain_and_html
from veltrix.services.notification.mail.ticket_lines import (
    Balance,
    Lines,
    TicketLine,
    TicketLines,
    with_one_code_per_group,
)

_CONFIRMED: Final = RegistrationStatus.CONFIRMED

# With these statuses, the event may be in the recipient's calendar, so a mail can cancel that entry.
_IN_CALENDAR: Final = frozenset({_CONFIRMED, RegistrationStatus.CANCELLED})


class Details(NamedTuple):
    """Optional template inputs about add-ons, payment and other people."""

    has_ticket_link: bool = False
    """Whether the recipient is an attendee with a link to their own ticket."""
    addon: str = ""
    """The ticket type of the add-on that the mail is about."""
    addon_status: str = ""
    has_giver: bool = False
    """Whether it is known who registered the recipient, or transferred the ticket to them."""
    by_transfer: bool = False
    """Whether the payment method is bank transfer."""
    by_online: bool = False
    """Whether the payment method is online payment."""
    has_earlier: bool = False
    """Whether the recipient had registered for the event before."""
    is_test_mode: bool = False
    has_new_code: bool = False
    """Whether the recipient's ticket got a new QR code."""


_NO_DETAILS: Final = Details()
_NO_DRAW_ENTRY: Final = dict.fromkeys(("entry_id", "entry_code", "place"), "")
"""Empty values for the blanks about a draw."""


class Variant(NamedTuple):
    """The circumstances that decide a mail's wording.

    Mails about an event share a template if all are equal.
    """

    kind: NoticeKind
    status: RegistrationStatus
    is_attendee: bool
    """Whether the recipient only holds a ticket in an order that somebody else (the contact) placed."""
    locale: str
    today_ms: int
    """Dates far from this time are shown with their year."""
    details: Details | None = None
    moved_from: str = ""
    """The local start time before the organizer rescheduled."""
    paid_by_pass: bool = False
    """Whether the ticket was booked with a pass for several visits."""
    is_multi_date_invoice: bool = False
    """Whether the mail only carries an invoice for several dates of a series, and shows none of them."""
    is_credit_note: bool = False
    """Whether the mail only carries the cancellation of an invoice."""
    is_part_of_booking: bool = False
    """Whether other dates were booked too. They get no separate mail if their reservation also ends."""
    is_visit_returned: bool = False
    """Whether the visit is credited back to the pass."""
    rebooked_from: str = ""
    """The local start time of the date that the recipient gave up for this one."""
    transferred: bool = False
    """Whether the recipient has transferred the tickets to somebody else, and sees only the order."""
    has_own_money: bool = False
    """Whether the recipient who transferred the tickets has paid or was charged anything."""
    ticket_count: int = 1
    amount_label: str = ""
    """The label of the mail's main amount, if there is one."""
    paid_elsewhere: bool = False
    """Whether a ticket was paid outside Veltrix."""
    day: str = ""
    """The key of the day that the mail is about, in an event with several days."""
    days: tuple[str, ...] = ()
    """The keys of the days that the recipient's tickets are still good for."""
    ticket_days: tuple[Day, ...] = ()
    """All days of the recipient's tickets, if the event has other days too."""
    span: Day | None = None
    """The time of the recipient's tickets, if they are valid only for slots or for cancelled days."""
    slot_cancelled: bool = False
    """Whether the mail is caused by the cancellation of a time slot."""
    slot_note: str = ""
    """The organizer's note on that cancellation."""
    books_again: bool = False
    """Whether the mail links to the page on which the recipient can book another time."""
    changes_several: bool = False
    """Whether several tickets were cancelled or moved."""
    paid_tickets: tuple[tuple[int, str], ...] = ()
    """After a transfer, the position and the kind of each ticket that a mail about money concerns."""
    is_cancelled_since: bool = False
    """Whether those tickets were cancelled after the recipient had transferred them."""
    has_split: bool = False
    """Whether the cancelled order had tickets that were transferred to orders of their own, which stay."""
    renews_group_code: bool = False
    """Whether the transferred ticket may have had the only code that was mailed for its group."""
    needs_slot: bool = False
    """Whether a slot's cancellation has left the ticket without a required slot."""
    days_cancelled: bool = False
    """Whether the mail is caused by the cancellation of days."""
    lapsed: bool = False
    """Whether a waitlisted ticket was cancelled because it can no longer be used."""
    moved_slots: tuple[str, ...] = ()
    """The keys of the recipient's rescheduled slots that now clash with their other slots."""
    overlapped_slots: tuple[str, ...] = ()
    """The keys of the slots with which `moved_slots` clash."""
    is_price_reduced: bool = False
    """Whether the cancellation of `day`, or a ticket's early end, lowered the price."""
    last_day: Day | None = None
    """The last day of a ticket that was ended early."""
    lost_days: tuple[Day, ...] = ()
    """The days that this early end removes from the recipient's calendar."""
    holder: HolderDetails = NO_HOLDER
    """The link to join online and the instructions, if the recipient's tickets are valid."""
    has_new_join_url: bool = False
    """Whether the link to join online is the only change that the mail announces."""
    pays_later_online: bool = False
    """Whether the organizer added the registration, and the amount due can be paid online."""
    approved: bool = False
    """Whether the mail announces the approval of an application."""
    has_decline_note: bool = False
    has_declined: bool = False
    """Whether the recipient has declined an invitation."""
    provisional: bool = False
    """Whether the order needs confirmation through this mail, or has expired unconfirmed."""
    was_application: bool = False
    """Whether the expired order was an approved application."""
    is_donation: bool = False
    has_lost_last_ticket: bool = False
    """Whether the cancellation that causes the mail has left only donations in the order."""
    keeps_donation: bool = False
    """Whether the organizer has decided to keep a donation, and no fee."""
    suspicious: bool = False
    """Whether the order was flagged as suspicious, and needs confirmation or has ended for that reason."""
    is_late_entry: bool = False
    """Whether the recipient's entry is missing from the draw's list."""
    entries: int = 0
    """The number of entries on the draw's list."""
    drawn_without_beacon: bool = False
    """Whether the draw was made without the public randomness beacon."""
    sender: str = ""
    """The address of the organizer's mail account, if the mail goes through it."""
    schedule_moves: tuple[ScheduleMove, ...] = ()
    """The changes to the times of the recipient's own days or slots."""
    changed_version: int = 0
    """The version of the event whose change the mail announces, or 0 if it announces none."""
    used_tickets: str = ""
    """What a new time means for checked-in tickets: "valid_again", "stay_used", "days_stay_used", or ""."""

    def changes(self, event: Event) -> list[Change]:
        return changes_since(event, self.changed_version) if self.changed_version else []


@dataclass(slots=True)
class PersonalValues:
    """The values that are filled into a prepared template for one recipient."""

    notice: str
    """The id of the queued mail, which is used in the Message-ID."""
    created_ms: int
    name: str
    email: str
    registration: str
    link: str
    """The URL of the recipient's registration or ticket, or empty."""
    deadline_ms: int
    """The deadline to show, or 0 for none."""
    tickets: Sequence[TicketLine]
    calendar_entry: Entry | None
    """The recipient's part of the calendar entry."""
    unsubscribe: str = ""
    """The URL for opting out of optional mails, or empty."""
    giver_name: str = ""
    """The name of the person who registered the recipient or transferred the ticket."""
    earlier_registration_url: str = ""
    """The URL of the recipient's earlier registration for the event."""
    balance: Balance | None = None
    """What the recipient has paid, owes or is owed; None if the mail shows no balance."""
    files: Sequence[Attachment] = ()
    file_urls: Sequence[str] = ()
    """The download URL of each attachment in `files`."""
    missing_files: str = ""
    """The text that asks the recipient to upload missing files, or empty."""
    decline_note: str = ""
    entry_id: str = ""
    """The id of the recipient's entry in a draw."""
    draw_rank: int = 0
    """The recipient's rank in the draw, or 0."""
    schedule: Sequence[ScheduleEntry] = ()
    """The recipient's schedule. A calendar file is attached for its slots."""


class PreparedTemplate:
    """Writes the mails of one variant about one event, with the organizer's `custom` text or the built-in
    one.
    """

    def __init__(
        self,
        texts: BuiltInTexts,
        event: Event,
        variant: Variant,
        sender: SenderIdentity,
        custom: CustomText | None = None,
        branding: Branding = NO_BRANDING,
    ) -> None:
        spec = event.spec
        self._sender = sender = sender.with_branding(branding, variant.sender)
        self._locale = locale = variant.locale
        # The layout says which parts the mail has. For example, `codes` are the QR codes, `method` is that of
        # the calendar file, and `passes_tickets` means that the template is given the ticket lines.
        self.layout = layout = _layout(variant, custom)
        language = written_language(custom.draft.locale if custom else locale, spec, branding.languages)
        # Regional date and number formats apply only to built-in texts, so custom texts do not change.
        self.language = language if custom else regional(language, branding.region)
        self._text_language = custom.draft.locale if custom else language
        self._event = event
        self._kind = variant.kind
        self._is_custom = custom is not None
        self._fmt = Formatter(self.language, variant.today_ms, read_later=True)
        # Only mails with a category can be unsubscribed from.
        self._can_unsubscribe = bool(variant.kind.spec.category)
        self._lines = TicketLines(  # only the contact sees prices
            texts,
            _attended_event(event, variant),
            locale,
            self._fmt,
            sender.domain,
            sender.base_url,
            shows_prices=not variant.is_attendee,
            paid_by_pass=variant.paid_by_pass,
            paid_elsewhere=variant.paid_elsewhere,
            itemized=self._is_custom,
        )
        # The mail shows the most specific time: that of the slots, of one day, or of all ticket days.
        self._day = spec.day(variant.day)
        ticket_spec = spec.with_days(variant.ticket_days) if variant.ticket_days else spec
        self._shown_spec = spec.on_day(period) if (period := variant.span or self._day) else ticket_spec
        self._recipient_days = [
            day for day in ticket_spec.days if day.key in variant.days
        ] or ticket_spec.scheduled_days()
        holds_ticket = layout.link and not (variant.transferred or self._are_tickets_void(variant))
        holder = variant.holder if holds_ticket and layout.method != CANCEL else NO_HOLDER
        self._join_url = holder.join_url
        self._instructions = _instructions(holder, variant.kind)
        self.calendar_method = _calendar_method(layout, variant.status, event)
        self.invite = self._invite(variant, sender)
        details = variant.details or _NO_DETAILS
        self.has_link = variant.transferred or (
            layout.link and (details.has_ticket_link or not variant.is_attendee)
        )
        self.values = values = self._all_values(variant, details, branding)
        if custom is None:
            self._text = texts.mail(variant.kind, self.language, values | self._event_box_values(variant))
        else:
            self._text = custom.render(values)
        self._headers = common_headers(self._text.subject, self._text_language)

    def _invite(self, variant: Variant, sender: SenderIdentity) -> Invite | DayInvites | None:
        """Prepare the calendar file for the event or its days. Time slots get theirs from `_slot_files`."""
        event = _attended_event(self._event, variant)
        organizer = (sender.name, sender.address)
        base_url = sender.base_url
        method = self.calendar_method
        if variant.lost_days:
            return DayInvites(event, variant.lost_days, self._locale, CANCEL, organizer, base_url, "")
        if method is None or variant.span:
            return None
        if event.spec.days:
            days = self._recipient_days if self._day is None else (self._day,)
            return DayInvites(event, days, self._locale, method, organizer, base_url, self._join_url)
        return Invite(event, self._locale, method, organizer, f"{base_url}/e/{event.id}", self._join_url)

    def _all_values(self, variant: Variant, details: Details, branding: Branding) -> dict[str, object]:
        """Return the values that both built-in and custom texts can use."""
        values = self._values(variant, details) | self._draw_values(variant) | self._change_values(variant)
        # The sample event of a preview has no organizer, and no page.
        has_page = self._event.organizer and self._event.status is not EventStatus.DRAFT
        event_id = self._event.id if has_page else ""
        values |= branding_values(branding, self._sender.base_url, event_id, with_cover=self.layout.cover)
        values |= {"is_donation": variant.is_donation, "keeps_donation": variant.keeps_donation}
        paid_tickets = numbered_tickets_label(self._event.spec, variant.paid_tickets, self._fmt, self._locale)
        values |= {"paid_tickets": clean(paid_tickets), "is_cancelled_since": variant.is_cancelled_since}
        values["is_voucher"] = self._event.spec.sells_only_vouchers
        values["brand"] = clean(branding.name)
        links_to_tickets = self.has_link and not variant.is_donation
        values["all_tickets"] = f"{self._sender.base_url}/tickets" if links_to_tickets else ""
        has_valid_ticket = variant.status is _CONFIRMED and not values["gone"] and not variant.transferred
        values["has_wallet"] = self._sender.wallet and links_to_tickets and has_valid_ticket
        return values

    def _values(self, variant: Variant, details: Details) -> dict[str, object]:
        """Return the main template variables."""
        spec = self._shown_spec
        hold_settings = spec.holds
        is_held = variant.status is RegistrationStatus.HELD
        return self._day_values(variant) | {
            "title": clean(spec.title.best(self._locale)),
            "venue": clean(spec.venue.best(self._locale)) if spec.venue is not None else "",
            "join_url": self._join_url,
            "pays_later_online": variant.pays_later_online,
            "has_new_join_url": variant.has_new_join_url and bool(variant.holder.join_url),
            **self._time_values(),
            "single": variant.is_attendee,
            "amount_label": variant.amount_label,
            "has_codes": self.layout.codes,
            "gone": self._are_tickets_void(variant),
            "status": str(variant.status),
            "ticketed": variant.status is _CONFIRMED and not variant.is_donation,
            "may_confirm": is_held
            and spec.payment is None
            and (hold_settings is None or hold_settings.registrant_may_confirm),
            "priced": any(ticket_type.may_cost for ticket_type in spec.ticket_types),
            "has_link": self.has_link,
            "has_seats": self.layout.passes_tickets,
            "has_deadline": self.layout.deadline and is_held,
            "has_card": spec.sells_passes,
            "has_invite": self.calendar_method is not None,
            "has_unsubscribe": bool(subscription_category(variant.kind)),
            "optional": self._can_unsubscribe,
            "addon": clean(ticket_kind_label(self._event.spec, details.addon, self._fmt, self._locale)),
            **self._slot_values(variant),
            "addon_status": details.addon_status,
            "has_giver": details.has_giver,
            "by_transfer": details.by_transfer,
            "by_online": details.by_online,
            "has_earlier": details.has_earlier,
            "ticket_count": variant.ticket_count,
            "practises": details.is_test_mode,
            "renewed": details.has_new_code,
            "series_date": self._series_date(variant),
            "instead_of": self._format_local_time(variant.rebooked_from) if variant.rebooked_from else "",
            "by_pass": variant.paid_by_pass,
            "paid_elsewhere": variant.paid_elsewhere,
            "approved": variant.approved,
            "provisional": variant.provisional,
            "was_application": variant.was_application,
            "suspicious": variant.suspicious,
            "has_decline_note": variant.has_decline_note,
            "has_declined": variant.has_declined,
            "may_pay_online": spec.payment is not None and spec.payment.online is not None,
            "is_credit_note": variant.is_credit_note,
            "visit_back": variant.is_visit_returned,
            "with_others": variant.is_part_of_booking,
            "transferred": variant.transferred,
            "has_split": variant.has_split,
            "has_own_money": variant.has_own_money,
            "may_take_other": spec.series is not None
            and not variant.is_attendee
            and variant.status in ACTIVE,
        }

    def _time_values(self) -> dict[str, object]:
        spec = self._shown_spec
        starts_ms, ends_ms, zone = spec.planned_start_ms(), spec.planned_end_ms(), spec.time_zone
        starts, ends = format_iso_local(starts_ms, zone), format_iso_local(ends_ms, zone)
        return {
            "when": format_event_span(spec, self.language),
            "zone": zone_label(starts_ms, ends_ms, zone),
            "date": starts[:10],
            "time": starts[11:16],
            "end_date": ends[:10],
            "end_time": ends[11:16],
        }

    def _day_values(self, variant: Variant) -> dict[str, object]:
        spec = self._event.spec
        day = self._day or variant.last_day
        is_moved = variant.kind is NoticeKind.DAY_MOVED and variant.moved_from
        return {
            "day_date": "" if day is None else self._fmt.day(spec.starts_ms(day), spec.time_zone),
            "moved_from": self._format_local_time(variant.moved_from) if is_moved else "",
            "is_later_day": day is not None and day.planned_start != spec.planned_start,
            "day_is_refunded": day is not None and day.refund is not None,
            "reduced": variant.is_price_reduced,
            "days_cancelled": variant.days_cancelled,
            "lapsed": variant.lapsed,
        }

    def _change_values(self, variant: Variant) -> dict[str, object]:
        changes = variant.changes(self._event)
        text = change_text(changes, self._event.spec, self._locale, self._fmt, variant.schedule_moves)
        return {
            "slot_moves": tuple(
                map(clean, slot_move_lines(variant.schedule_moves, self._event.spec, self._fmt))
            ),
            "change": clean(text.headline),
            "change_instead": clean(text.instead),
            "change_note": clean(variant.slot_note or text.note),
            "changes_several": variant.changes_several,
            "has_only_new_place": text.has_new_place and len(changes) == 1,
            "used_tickets": variant.used_tickets,
            "is_postponed": bool(self._event.spec.postponed_ms),
        }

    def _draw_values(self, variant: Variant) -> dict[str, object]:
        spec = self._event.spec
        return {
            "draw_time": event_moment(spec.draw.closes_ms, spec, self._fmt) if spec.draw else "",
            "commitment": spec.draw.commitment if spec.draw else "",
            "entries": self._fmt.count(variant.entries) if variant.entries else "",
            "is_late": variant.is_late_entry,
            "beacon_given_up": variant.drawn_without_beacon,
        }

    def _event_box_values(self, variant: Variant) -> dict[str, object]:
        """Return the values for the box with time and venue in the built-in text.

        They are empty for an invoice for several dates.
        """
        spec = variant.holder.as_attended(self._shown_spec)
        lists_days = spec.days and (self.layout.tickets or self.layout.method == REQUEST)
        if lists_days:
            event_box = days_card(spec.with_days(self._recipient_days), self._locale, self._fmt)
        else:
            is_cancelled = self._event.status is EventStatus.CANCELLED
            event_box = event_card(spec, self._locale, self._fmt, is_cancelled=is_cancelled)
        fields = (*event_box._fields[1:], "venue_name", "venue_address")  # all but the title
        values = {name: "" if variant.is_multi_date_invoice else getattr(event_box, name) for name in fields}
        values["calendar"] = self._calendar_note()
        offers_link = self.calendar_method is not None or variant.kind is NoticeKind.PAYMENT_RECORDED
        values["join_url"] = self._join_url if offers_link else ""
        places = {name: clean(values[name]) for name in ("venue", "venue_url", "venue_name", "venue_address")}
        return {**values, **places, "instructions": self._instructions}

    def _calendar_note(self) -> str:
        """Return the key of the note on a multi-day event's calendar files, or "" if no note is needed.

        The note exists because mail programs handle only one day by themselves.
        """
        if self.invite is None or self._day is not None or len(self._recipient_days) <= 1:
            return ""
        if self.layout.method == CANCEL:
            action = "remove"
        elif self.layout.codes:
            action = "add"
        else:
            action = "update"
        has_file_per_day = len(self._recipient_days) <= limits.MAIL_INVITATIONS_MAX
        return f"{action}_files" if has_file_per_day else f"{action}_list"

    def refund_terms(self, registration: Registration, balance: Balance, now_ms: int) -> str:
        """Return the refund terms to show.

        Custom templates get the full terms; the built-in text gets only the full refund offer after an event
        has moved.
        """
        spec = self._event.spec
        if not self._is_custom and not self._kind.spec.offers_refund:
            return ""
        registration = rescheduled_order(self._event, registration)
        offer = full_refund_for(spec, registration, now_ms)
        if self._event.status is EventStatus.CANCELLED or (offer is None and spec.has_ended(now_ms)):
            return ""
        if self._is_custom:
            return refund_terms_for(spec, registration, now_ms, self.language)
        if offer is None:
            return ""
        deadline = offer_deadline(offer, event_deadline(offer.until_ms, spec, self._fmt), self.language)
        key = "shared/full_refund_unused" if registration.checked_in() else "shared/full_refund"
        terms = mail_wording(self.language, key, {"deadline": deadline})
        # Refunds go to whoever paid. `others_minor` is the amount that other people paid for the order.
        mentions_other_payer = balance.statement.others_minor and not balance.refunds_previous_holder
        return (
            f"{terms} {mail_wording(self.language, 'shared/refund_to_payer')}"
            if mentions_other_payer
            else terms
        )

    def _are_tickets_void(self, variant: Variant) -> bool:
        """Return whether the mail's tickets are no longer valid.

        Tickets of a cancelled event keep their status, so the event is checked too.
        """
        if self.layout.ended is not None:
            return self.layout.ended
        return variant.status not in ACTIVE or self._event.status is EventStatus.CANCELLED

    def _slot_values(self, variant: Variant) -> dict[str, str | bool]:
        event = self._event
        page = f"{quote(event.organizer, safe='')}/{event.spec.series.id}" if event.spec.series else event.id
        return {
            "other_times": f"{self._sender.base_url}/e/{page}" if variant.books_again else "",
            "slot_cancelled": variant.slot_cancelled,
            "needs_slot": variant.needs_slot,
            "moved_slots": clean(slots_label(self._event.spec, variant.moved_slots, self._fmt)),
            "overlapped_slots": clean(slots_label(self._event.spec, variant.overlapped_slots, self._fmt)),
        }

    def _series_date(self, variant: Variant) -> str:
        """Return the formatted date of an occurrence of a series, as it was before a move; empty for other
        events.
        """
        spec = self._event.spec
        if not spec.is_date:
            return ""
        return self._format_local_time(variant.moved_from or spec.planned_start)

    def _format_local_time(self, local: str) -> str:
        return self._fmt.when(local, self._event.spec.time_zone)

    def write(self, personal: PersonalValues) -> bytes:
        """The mail of one recipient, as RFC 5322 bytes with CRLF."""
        name = clean(personal.name) or personal.email
        pictures: list[str] = []
        amount = self._main_amount(personal.balance)
        # Each blank gets two values: one for the plain text part, and one for the HTML part.
        plain = {"registration": personal.registration}
        html = dict(plain)
        payment_lines, ticket_lines = Lines(), Lines()
        if personal.missing_files:
            self._lines.add_upload_link(
                ticket_lines if self._is_custom else payment_lines, personal.missing_files, personal.link
            )
        if self.layout.passes_tickets and self._is_custom:
            self._add_custom_text_lines(ticket_lines, personal, pictures)
        elif self.layout.passes_tickets:
            self._add_built_in_text_lines(payment_lines, ticket_lines, personal, pictures)
        plain["payment"], html["payment"] = payment_lines.joined()
        plain["seats"], html["seats"] = ticket_lines.joined()
        plain["amount"], html["amount"] = plain_and_html(amount, amount.replace(NO_BREAK, " "))
        plain["name"], html["name"] = plain_and_html(name, mime.isolate_right_to_left(name))
        plain["link"], html["link"] = plain_and_html(personal.link)
        plain["unsubscribe"], html["unsubscribe"] = plain_and_html(personal.unsubscribe)
        plain["giver"] = html["giver"] = plain["earlier"] = html["earlier"] = ""
        plain["decline_note"] = html["decline_note"] = ""
        if personal.decline_note:
            plain["decline_note"], html["decline_note"] = plain_and_html(clean(personal.decline_note))
        self._fill_in_draw_entry(personal, plain, html)
        if personal.earlier_registration_url:
            plain["earlier"], html["earlier"] = plain_and_html(personal.earlier_registration_url)
        if personal.giver_name:
            giver = clean(personal.giver_name)
            plain["giver"], html["giver"] = plain_and_html(giver, mime.isolate_right_to_left(giver))
        deadline = self._deadline(personal.deadline_ms) if personal.deadline_ms else ""
        plain["deadline"], html["deadline"] = plain_and_html(deadline, deadline.replace(NO_BREAK, " "))
        headers = self._headers
        subject = self._text.subject
        # The subject still contains a blank, for the recipient's amount.
        if mime.BLANK_START in subject:
            headers = common_headers(mime.fill_blanks(subject, {"amount": amount}), self._text_language)
        to = mime.mailbox(name, personal.email)
        unsubscribe = personal.unsubscribe if self._can_unsubscribe else ""
        return compose(
            personal_headers(self._sender, to, personal.notice, personal.created_ms, unsubscribe) + headers,
            self._text.text.fill(plain),
            self._text.html.fill(html),
            pictures,
            self._attachments(personal),
        )

    def _attachments(self, personal: PersonalValues) -> list[str]:
        calendars = (
            self.invite.files(personal.calendar_entry) if self.invite and personal.calendar_entry else []
        )
        if personal.schedule and personal.calendar_entry:
            calendars += self._slot_files(personal.schedule, personal.calendar_entry)
        return [*map(calendar_part, calendars), *(pdf_part(file) for file in personal.files if file.content)]

    def _slot_files(self, schedule: Sequence[ScheduleEntry], entry: Entry) -> list[CalendarFile]:
        event = self._event
        sender = self._sender
        cancels_all = self.calendar_method == CANCEL
        entries = [
            CalendarEntry(
                replace(event, spec=spec), uid, entry.sequence, cancelled or cancels_all, self._join_url
            )
            for uid, spec, cancelled in calendar_slots(event.spec, entry.uid, schedule)
        ]
        people = (sender.name, sender.address), (entry.name, entry.email)
        files = calendar_files(entries, self._locale, *people, sender.base_url, entry.stamp_ms)
        return [file._replace(name=f"slot-{file.name}") for file in files]

    def _fill_in_draw_entry(
        self, personal: PersonalValues, plain: dict[str, str], html: dict[str, str]
    ) -> None:
        if not personal.entry_id:
            plain.update(_NO_DRAW_ENTRY)
            html.update(_NO_DRAW_ENTRY)
            return
        plain["entry_id"], html["entry_id"] = plain_and_html(personal.entry_id)
        plain["entry_code"], html["entry_code"] = plain_and_html(short_entry(personal.entry_id))
        plain["place"], html["place"] = plain_and_html(
            self._fmt.count(personal.draw_rank) if personal.draw_rank else ""
        )

    def _main_amount(self, balance: Balance | None) -> str:
        return "" if balance is None else self._fmt.money(balance.main_minor, balance.statement.currency)

    def _deadline(self, at_ms: int) -> str:
        """Format the `deadline` value.

        For a withdrawal it is the time of receipt, written in full because the mail is a legal record.
        """
        spec = self._event.spec
        if self._is_custom:
            return format_instant(at_ms, spec.time_zone, self.language)
        if self._kind is NoticeKind.WITHDRAWN:
            return format_local_datetime(format_iso_local(at_ms, spec.time_zone)[:16], self.language)
        return event_deadline(at_ms, spec, self._fmt)

    def _add_custom_text_lines(self, lines: Lines, personal: PersonalValues, pictures: list[str]) -> None:
        """Add the lines of the `seats` variable of custom templates: tickets, sums, payment and invoices."""
        balance = personal.balance
        if self._join_url:
            self._lines.add_join_link(lines, self._join_url)
        self._lines.add_instructions(lines, self._instructions)
        self._lines.add_tickets(lines, personal.tickets, personal.notice, pictures)
        if balance is not None:
            self._lines.add_sums(lines, balance.sums(), balance.statement.currency)
            self._lines.add_payment(lines, balance, personal.notice, pictures)
        if not self.layout.ended and not (balance and balance.has_money):
            self._lines.add_totals(lines, personal.tickets)
        self._lines.add_invoice_links(lines, personal.files, personal.file_urls)

    def _add_built_in_text_lines(
        self, above: Lines, below: Lines, personal: PersonalValues, pictures: list[str]
    ) -> None:
        """Add the lines that the built-in text shows above and below its button."""
        layout = self.layout
        balance = personal.balance
        tickets = personal.tickets
        if balance is not None and balance.hides_prices:
            tickets = [ticket.without_prices() for ticket in tickets]
        if balance is not None:
            self._lines.add_payment(above, balance, personal.notice, pictures)
        if layout.tickets and not layout.codes:
            tickets = [ticket._replace(code="") for ticket in tickets]
            self._lines.add_tickets(below, tickets, personal.notice, pictures)
        if balance is not None and balance.has_money:
            sums = balance.other_sums() if layout.sums else {}
            self._lines.add_sums(below, sums, balance.statement.currency)
        elif layout.tickets and layout.sums and not layout.ended:
            self._lines.add_totals(below, personal.tickets)
        if layout.codes:  # QR codes are large, so they come last
            self._lines.add_tickets(below, with_one_code_per_group(tickets), personal.notice, pictures)
        self._lines.add_invoice_links(below, personal.files, personal.file_urls)


def _layout(variant: Variant, custom: CustomText | None) -> Layout:
    """Return which parts the mail shows: those of its kind, adjusted for messages and donations."""
    layout = variant.kind.spec.layout
    if (
        variant.kind is NoticeKind.MESSAGE
        and custom is not None
        and "seats" not in custom.used_personal_variables
    ):
        layout = replace(layout, passes_tickets=False)  # also omits the QR code images
    if variant.renews_group_code:
        layout = replace(layout, codes=True)
    if variant.is_donation:  # a donation admits nobody, so it has no calendar entry or QR code
        method = CANCEL if variant.has_lost_last_ticket else None
        layout = replace(layout, method=method, codes=False, tickets=layout.tickets or layout.codes)
    return layout


def _attended_event(event: Event, variant: Variant) -> Event:
    return replace(event, spec=variant.holder.as_attended(event.spec))


def _instructions(holder: HolderDetails, kind: NoticeKind) -> tuple[Instruction, ...]:
    """Return the instructions for a mail that delivers tickets, changes their type or makes them valid."""
    if not (kind.spec.layout.codes or kind in (NoticeKind.MOVED, NoticeKind.PAYMENT_RECORDED)):
        return ()
    return tuple(Instruction(clean(title), mime.without_blanks(text)) for title, text in holder.instructions)


def _calendar_method(layout: Layout, status: RegistrationStatus, event: Event) -> str | None:
    """Return whether the mail's calendar file adds (REQUEST) or removes (CANCEL) the event; None for no file.

    A pass gets no calendar entry, because only its visits have a time.
    """
    has_entry = status is _CONFIRMED if layout.method == REQUEST else status in _IN_CALENDAR
    return layout.method if has_entry and not event.spec.sells_passes else None


def locale_of(event: Event, locale: str) -> str:
    """The language tag of the event's texts that fits `locale` best, so that few templates serve all
    recipients."""
    spec = event.spec
    texts = [spec.title, spec.venue, *(ticket_type.title for ticket_type in spec.ticket_types)]
    known = dict.fromkeys(tag for text in texts if text is not None for tag in text.values)
    tag = best_tag((locale,), known) or ""
    language = language_of(locale, spec.title.default)
    # Keep the text's tag, such as "de-CH", only if it belongs to the language of the mail.
    return tag if language_of(tag, spec.title.default) == language else language
