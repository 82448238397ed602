"""Lays out the page on which a buyer sees their order: tickets, payment request, menu and cancellation
options.

The input is a `RegistrationPageView`, whose texts and amounts are already formatted. The builder decides what
goes where. For example, an order that awaits a bank transfer begins with the request to pay; once paid, it
shows a card with a QR code for each ticket.

If the buyer bought several dates of a series together (a booking), each date has its own order and page, but
payment and cancellation may cover all dates.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from veltrix.domain.events.event import Event
from veltrix.domain.money.unpaid import needs_mail_code, was_asked_to_confirm
from veltrix.domain.orders.registration import Ticket
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.formatting.bank_transfers import BankTransferView
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.formats.texts import texts
from veltrix.pages.site.common.cover_images import event_cover
from veltrix.pages.site.common.draw_view import EntryView
from veltrix.pages.site.common.payment_view import PaymentView, RefundPreview
from veltrix.pages.site.common.registration_view import PermissionView, RegistrationPageView
from veltrix.pages.site.common.shared_renderings import field_indexes
from veltrix.pages.site.common.ticket_view import AddOnView, TicketView
from veltrix.pages.site.registration.seat_warnings import seat_warnings
from veltrix.pages.site.tickets.ticket_validity import TicketValidity, scheduled_validity

_GRADIENT: Final = re.compile("<linearGradient.*</linearGradient>")
_WITHDRAW_TEXTS: Final = {
    "waitlisted": "leave_waitlist",
    "applied": "withdraw_application",
    "entered": "withdraw_entry",
}
"""The text key of the withdrawal action, for each status in which an order waits for tickets."""

ValidityLookup = Callable[[frozenset[str]], TicketValidity]
"""A function that returns the validity of a ticket, given its type and add-on keys."""


class TicketCard(NamedTuple):
    """A ticket, or a group without named members, with a QR code.

    `cover` is the SVG behind its header, for events without a picture.
    """

    ticket: TicketView
    name: str
    caption: str
    cover: str
    position: int
    """The code's position on the page of all codes."""
    people: int
    contents: str
    seats: str


class TicketLine(NamedTuple):
    """A ticket without a QR code, or an add-on that is not valid."""

    title: str
    detail: str
    state: str


class PaymentRequest(NamedTuple):
    """The request to pay that the order page shows."""

    amount: str
    sentence: str
    transfer: BankTransferView | None
    online: str
    """The label of the online payment button; empty if there is no button."""
    pays_by: str
    """The secret link of the registration to which the button posts."""


class CancellationOption(NamedTuple):
    """A choice in the cancellation dialog: a ticket, an add-on, the order or the whole booking."""

    label: str
    detail: str
    refund: RefundPreview | None
    consequence: str
    button: str
    ticket_number: int | None = None
    """The number of the ticket or add-on to cancel; None to cancel everything."""
    path: str = "cancel"
    """The form's target, relative to the order's link."""


class MenuItem(NamedTuple):
    """An item of the order's menu. `path` is relative to the order's link."""

    label: str
    path: str
    icon: str
    hint: str = ""
    dialog: bool = True
    post: Mapping[str, int] | None = None
    """The form fields to submit, if the item is a button."""
    danger: bool = False


class OrderPage(NamedTuple):
    """The layout of the order page."""

    heading: str
    ticket_count: int
    """The number of tickets, on all dates of a booking."""
    cards: list[TicketCard]
    lines: list[TicketLine]
    request: PaymentRequest | None
    asks_first: bool
    """Whether the tickets depend on payment, so that `request` is the heading."""
    money: list[str]
    """The phrases of the payment summary."""
    money_dates: int
    """The number of dates that the summary covers; 0 if that is not worth stating."""
    give_back: list[CancellationOption]
    give_back_title: str
    menu: list[MenuItem]
    dialogs: frozenset[str]
    """The paths of the dialogs that may be opened."""
    ends_ms: int
    """The end of the event."""
    seats: str
    """The label of the order's reserved seats."""
    seat_warnings: list[str]
    may_choose_seats: bool


PERSONAL_FIELDS: Final = field_indexes(
    {
        RegistrationPageView: "lead name email tickets payment permissions invitation entry",
        EntryView: "code place",
        TicketView: "number attendee email ticket_code qr addons claim seat",
        AddOnView: "number",
        PermissionView: "ticket_number",
        PaymentView: "transfer",
        BankTransferView: "reference qr",
        OrderPage: "cards lines request give_back menu seats",
        TicketCard: "ticket name seats",
        TicketLine: "title detail",
        PaymentRequest: "transfer pays_by",
        CancellationOption: "label detail ticket_number",
        MenuItem: "hint post",
    }
)
"""The view model fields that hold personal values.

They are replaced with placeholders, so that similar orders share one rendering (see `shared_renderings`).
"""


class OrderPageBuilder:
    """Builds an `OrderPage`. `parts` holds the page sections that other features have loaded:

    - `together`: the other dates of the order's booking, if it has any.
    - `other_dates`: the offer to rebook to another date.
    - `own_pass`: set if the order is a pass for several visits.
    """

    def __init__(
        self,
        access: RegistrationAccess,
        event: Event,
        view: RegistrationPageView,
        parts: Mapping[str, Any],
        fmt: Formatter,
    ) -> None:
        self._access = access
        self._event = event
        self._view = view
        self._sections = parts
        self._fmt = fmt
        self._text = texts(fmt.language, "pages")
        self._booking = parts["together"]
        self._active_dates = self._booking and self._booking.active
        rebooking = parts["other_dates"]
        # `instead` is the replacement of an order that was rebooked.
        self._is_rebooked = view.status == "cancelled" and bool(rebooking and rebooking["instead"])
        # A pass is not scanned at the door.
        self._tickets = [] if parts["own_pass"] else view.tickets
        self._active_tickets = [ticket for ticket in self._tickets if ticket.active]

    def build(self, colour: str, validity: ValidityLookup) -> OrderPage:
        request = self._payment_request()
        cancellations = list(self._cancellation_options())
        # `pay_by` is the payment deadline of tickets that are only reserved.
        must_pay_first = request is not None and bool(self._view.pay_by)
        menu = list(self._menu(cancellations))
        dialogs = {item.path for item in menu if item.dialog}
        order = self._access.registration
        # `access.ticket_number` is set if the link shows only one attendee's ticket.
        shows_seats = self._event.spec.hall is not None and self._access.ticket_number is None
        return OrderPage(
            heading=self._heading(),
            ticket_count=self._active_dates.ticket_count
            if self._active_dates
            else _ticket_count(self._view.tickets),
            cards=self._cards(colour, validity),
            lines=[] if self._is_rebooked else list(self._lines(with_active=not must_pay_first)),
            request=request,
            asks_first=must_pay_first,
            money=self._payment_summary(request),
            money_dates=self._summary_date_count(request),
            give_back=cancellations,
            give_back_title=self._cancellation_title(),
            menu=menu,
            # The "friend" dialog is for attendees whose mail has bounced ("unreached").
            dialogs=frozenset(dialogs | {"friend"} if self._sections["unreached"] else dialogs),
            ends_ms=self._event.spec.effective_end_ms(),
            seats=ticket_seats_label(self._event.spec, order.reserved_seats().values(), self._fmt.language)
            if shows_seats
            else "",
            seat_warnings=seat_warnings(order, self._event.spec) if shows_seats else [],
            may_choose_seats=self._event.spec.choose_seats and self._view.may_change,
        )

    def _heading(self) -> str:
        if self._is_rebooked:
            return str(self._text["status_moved"].format(count=_ticket_count(self._tickets) or 1))
        is_pass = self._sections["own_pass"] and self._view.status == "confirmed"
        pass_key = "status_voucher" if self._event.spec.sells_only_vouchers else "status_pass"
        return str(self._text[pass_key]) if is_pass else self._view.status_text

    def _display_name(self, ticket: TicketView) -> str:
        """Return the attendee's name, or else a label with the ticket's position (`place`) in the order.

        Unnamed donations and an unnamed first ticket get the buyer's name.
        """
        first = next((other for other in self._active_tickets if not other.is_donation), None)
        is_buyers_ticket = ticket.is_donation or ticket is first
        name = ticket.attendee or (self._view.name if is_buyers_ticket else "")
        return name or str(self._text["numbered_ticket"].format(number=ticket.place))

    def _cards(self, colour: str, validity: ValidityLookup) -> list[TicketCard]:
        """Return the cards for the tickets that have a code to scan."""
        tickets = [ticket for ticket in self._tickets if ticket.ticket_code]
        cards = []
        cover = event_cover(self._event, colour) if tickets else ""
        spec = self._event.spec
        registration = self._access.registration
        for card_number, members in enumerate(self._by_card(tickets), 1):
            ticket = next((member for member in members if not member.checked_in), members[0])
            if spec.has_own_schedules or registration.ends_early():
                caption = scheduled_validity(spec, registration, ticket.number, self._fmt).words
            else:
                caption = validity(frozenset(registration.ticket_types_of(ticket.number))).words
            if len(members) > 1:
                caption += " · " + self._text["admits_several"].format(count=len(members))
            elif len(tickets) > 1:
                has_gaps = tickets[-1].place > len(tickets)  # avoids "Ticket 3 of 2" after a cancellation
                label = self._text["numbered_ticket" if has_gaps else "ticket_of"]
                caption += " · " + label.format(number=ticket.place, count=len(tickets))
            if card_number == 2:
                cover = _GRADIENT.sub("", cover)  # the gradient's id may occur only once in a page
            name, position = members[0].attendee or self._view.name, tickets.index(ticket) + 1
            cards.append(
                TicketCard(ticket, name, caption, cover, position, len(members), *self._card_labels(members))
            )
        return cards

    def _by_card(self, tickets: list[TicketView]) -> Iterator[list[TicketView]]:
        """Yield the tickets of each card. A group shares a card unless a further member has a name."""
        # A party is the people on one group ticket, or in one private slot.
        parties: dict[int | str, list[TicketView]] = {}
        for ticket in tickets:
            parties.setdefault(self._access.registration.item(ticket.number).party, []).append(ticket)
        for members in parties.values():
            if any(member.attendee for member in members[1:]):
                yield from ([member] for member in members)
            else:
                yield members

    def _card_labels(self, members: list[TicketView]) -> tuple[str, str]:
        """Return what a card's people have bought, such as "Cabin · 4 x Towel", and their reserved seats."""
        order = self._access.registration
        first, *others = members
        # `part_of` marks a further member of a group ticket, which is counted only once.
        titles = Counter(
            [first.title, *(other.title for other in others if not order.item(other.number).part_of)]
        )
        titles.update(title for member in members for title in member.addon_titles)
        seats = filter(None, (order.seat_of(order.item(member.number)) for member in members))
        return (
            _joined(*(title if count == 1 else f"{count} × {title}" for title, count in titles.items())),
            ticket_seats_label(self._event.spec, seats, self._fmt.language)
            if others and first.seat
            else first.seat,
        )

    def _lines(self, *, with_active: bool) -> Iterator[TicketLine]:
        is_open = self._view.status not in ("cancelled", "expired", "declined")
        free_label = self._fmt.price(0, "")
        for ticket in self._tickets:
            if not ticket.ticket_code and (with_active or not ticket.active) and not self._is_implied(ticket):
                price = (
                    ticket.included_prices(free_label)
                    if self._view.status in _WITHDRAW_TEXTS and ticket.active
                    else ""
                )
                state = ticket.state if is_open or len(self._tickets) > 1 else ""
                yield TicketLine(self._display_name(ticket), _joined(self._label(ticket), price), state)
            attendee = self._display_name(ticket) if _ticket_count(self._tickets) > 1 else ""
            for addon in ticket.addons:
                if addon.state and is_open and not addon.is_timed:
                    yield TicketLine(addon.title, _joined(attendee, addon.price), addon.state)

    def _is_implied(self, ticket: TicketView) -> bool:
        """Whether a group member needs no line, because it would only repeat that of the group's ticket."""
        part_of = self._access.registration.item(ticket.number).part_of
        return not (ticket.attendee or ticket.addon_titles) and any(
            first.number == part_of and first.state == ticket.state and not first.ticket_code
            for first in self._tickets
        )

    def _payment_request(self) -> PaymentRequest | None:
        """Return the payment request, or None if nothing is due.

        For a booking, the request covers all dates, unless only this date can be paid online or by bank
        transfer.
        """
        payment = self._view.payment
        booking = self._booking
        text = self._text
        link = self._access.link or ""
        single_date_request = None
        at_door = payment is not None and payment.at_door
        if payment is not None and needs_mail_code(self._access.registration):
            # Until its address is confirmed, an order is held for minutes, too short for a bank transfer. The
            # hold is longer if the organizer asked for the confirmation later.
            transfer = payment.transfer if was_asked_to_confirm(self._access.registration) else None
            online = text["pay_online"] if payment.online else ""
            return PaymentRequest(payment.due, sentence="", transfer=transfer, online=online, pays_by=link)
        if payment is not None and payment.due:
            label = "pay_online" if payment.transfer or at_door else "pay_now"
            single_date_request = PaymentRequest(
                payment.due,
                text["money_due_at_door" if at_door else "money_due"].format(amount=payment.due),
                payment.transfer,
                text[label].format(amount=payment.due) if payment.online else "",
                link,
            )
        if not (booking and booking.due):
            return single_date_request
        is_date_payable = single_date_request and (single_date_request.transfer or single_date_request.online)
        is_booking_payable = booking.transfer or booking.pay_button_label
        if is_date_payable and not is_booking_payable:
            return single_date_request
        sentence = text["money_due_all_at_door" if at_door else "money_due_all"].format(amount=booking.due)
        if booking.pay_button_label or not (payment and payment.online):
            return PaymentRequest(
                booking.due, sentence, booking.transfer, booking.pay_button_label, booking.payer_link
            )
        # The booking cannot be paid online as a whole, so the button pays only this date.
        online = text["pay_now"].format(amount=payment.due)
        return PaymentRequest(booking.due, sentence, booking.transfer, online, link)

    def _payment_summary(self, request: PaymentRequest | None) -> list[str]:
        """Return the payment summary, without an amount due that the page already shows elsewhere."""
        view = self._view
        payment = self._view.payment
        phrases, total = ([], "") if payment is None else (payment.summary, payment.total)
        if self._active_dates:
            phrases = self._active_dates.payment_summary
            total = self._booking.total
        if request is not None:
            return phrases if request.transfer or view.pay_by else [*phrases, request.sentence]
        if view.paid_otherwise:
            return [view.paid_otherwise, *phrases]
        if not phrases and total and view.status != "cancelled":
            return [self._text["money_total"].format(amount=total)]
        return phrases

    def _summary_date_count(self, request: PaymentRequest | None) -> int:
        """Return how many dates the payment summary covers, or 0 if the page should not state it."""
        if self._active_dates:  # a payment request already says that it covers all dates
            return self._active_dates.date_count if self._booking.total and request is None else 0
        payment = self._view.payment
        if payment is None:
            return 0
        if payment.dates:
            return len(payment.dates)
        return 1 if self._booking and payment.summary else 0

    def _cancellation_title(self) -> str:
        if self._view.status in _WITHDRAW_TEXTS and self._access.ticket_number is None:
            return str(self._text[_WITHDRAW_TEXTS[self._view.status]])
        # `whole` means that the booking's dates can only be cancelled together.
        if (
            self._booking
            and self._booking.cancellable_dates
            and (self._booking.whole or not self._view.may_cancel)
        ):
            return str(self._text["give_back_all_dates"])
        has_no_tickets = self._sections["own_pass"] or self._access.registration.is_donation
        if has_no_tickets or (self._view.status == "held" and self._access.ticket_number is None):
            return str(self._text["cancel_order"])
        # Without active tickets, the count 2 selects the plural.
        return str(self._text["give_back_tickets"].format(count=_ticket_count(self._tickets) or 2))

    def _cancellation_options(self) -> Iterator[CancellationOption]:
        """Yield what can be cancelled. A view's `back` is the refund that its cancellation would bring."""
        text, booking = self._text, self._booking
        only_all_dates = booking is not None and booking.whole
        if self._view.may_cancel and not only_all_dates:
            yield self._cancel_order_option()
        if booking and booking.cancellable_dates:
            yield self._cancel_booking_option()
        for ticket in self._tickets:
            if ticket.may_cancel and not only_all_dates and ticket.is_donation:
                button = text["addon_cancel"].format(addon=ticket.title)
                yield CancellationOption(ticket.title, "", ticket.back, "", button, ticket.number)
            elif ticket.may_cancel and not only_all_dates:
                order = self._access.registration
                consequence = self._consequence(order.group_of(order.item(ticket.number)))
                button = text["give_back_count"].format(count=ticket.group_size)
                yield CancellationOption(
                    self._display_name(ticket),
                    self._label(ticket),
                    ticket.back,
                    consequence,
                    button,
                    ticket.number,
                )
            attendee = self._display_name(ticket) if _ticket_count(self._tickets) > 1 else ""
            for addon in ticket.addons:
                if addon.may_cancel:
                    button = text["addon_leave" if addon.waits else "addon_cancel"].format(addon=addon.title)
                    yield CancellationOption(
                        addon.title,
                        attendee,
                        refund=addon.back,
                        consequence="",
                        button=button,
                        ticket_number=addon.number,
                    )

    def _consequence(self, tickets: Sequence[Ticket]) -> str:
        """Say what returning these tickets does, also to those that were passed on."""
        is_confirmed = self._view.status == "confirmed"
        ends_others = self._access.ticket_number is None and any(ticket.is_transferred for ticket in tickets)
        sentences = [self._text["tickets_end"].format(count=len(tickets))] if is_confirmed else []
        return " ".join([*sentences, self._text["tickets_end_for_others"]] if ends_others else sentences)

    def _label(self, first: TicketView) -> str:
        """Label a ticket with its add-ons. A group's first ticket has the reserved seats of all members."""
        if first.group_size <= 1:
            return first.included
        order = self._access.registration
        seats = (order.seat_of(item) for item in order.group_of(order.item(first.number)))
        label = ticket_seats_label(self._event.spec, filter(None, seats), self._fmt.language)
        return _joined(first.title, label, *first.addon_titles)

    def _cancel_order_option(self) -> CancellationOption:
        view = self._view
        text = self._text
        count = _ticket_count(self._active_tickets)
        has_donation = count < len(self._active_tickets)
        label = text["your_order" if has_donation else "all_tickets"]
        detail = self._card_labels(self._active_tickets)[0] if has_donation else ""
        if len(self._active_tickets) == 1:
            label = self._display_name(self._active_tickets[0])
            detail = self._active_tickets[0].included
        has_tickets = view.status == "confirmed" and count > 0
        consequence = self._consequence(self._access.registration.tickets()) if count else ""
        if self._booking and self._booking.dates:
            when = self._fmt.when(self._event.spec.starts_ms(), self._event.spec.time_zone)
            consequence = f"{consequence} {text['several_stay']}"
            return CancellationOption(text["this_date"], when, view.back, consequence, text["cancel_date"])
        action = text["cancel_order"] if has_donation else text["give_back_count"].format(count=count)
        button = action if has_tickets else self._cancellation_title()
        return CancellationOption(label, detail, view.back, consequence, button)

    def _cancel_booking_option(self) -> CancellationOption:
        text = self._text
        booking = self._booking
        refund = None
        fee = text["refund_fee"].format(amount=booking.cancellation_fee) if booking.cancellation_fee else ""
        if booking.cancellation_refund:
            refund = RefundPreview(
                text["refund_amount"].format(amount=booking.cancellation_refund),
                booking.cancellation_refund,
                fee,
            )
        elif fee:
            refund = RefundPreview(text["no_refund"], notes=fee)
        count = len(booking.cancellable_dates)
        return CancellationOption(
            text["all_dates"],
            _joined(*booking.cancellable_dates),
            refund,
            text["tickets_end"].format(count=count),
            text["give_back_dates"].format(count=count),
            path="dates/cancel",
        )

    def _menu(self, cancellations: list[CancellationOption]) -> Iterator[MenuItem]:
        view = self._view
        text = self._text
        rebooking = self._sections["other_dates"]
        if view.may_change:
            yield MenuItem(text["change"], "change", "edit", dialog=False)
        if self._sections["companion_tickets"]:
            yield MenuItem(text["companion_add"], "companion", "plus")
        if any(ticket.more for ticket in self._tickets):  # `more` lists the add-ons on offer
            yield MenuItem(text["addon_add"], "addons", "plus")
        # Offer the dialog unless the order was rebooked, or the dialog would only say that it cannot be.
        if rebooking and not rebooking["instead"] and rebooking["why"] != text["date_not"]:
            yield MenuItem(text["change_date"], "date", "calendar")
        if numbers := [ticket.number for ticket in self._tickets if ticket.may_pass_on]:
            post = {"seat": numbers[0]} if len(numbers) == 1 else None
            yield MenuItem(text["pass_on"].format(count=len(numbers)), "offer", "arrow", post=post)
        if any(ticket.ticket_code for ticket in self._tickets):
            yield MenuItem(text["keep_pdf"], "tickets.pdf", "download", dialog=False)
        if view.permissions or (self._booking and self._booking.consents):
            yield MenuItem(text["permissions"], "permissions", "shield")
        yield MenuItem(text["details"], "details", "document", _joined(view.name, view.email))
        if cancellations:
            refund = cancellations[0].refund
            hint = text["refund_up_to"].format(amount=refund.amount) if refund and refund.amount else ""
            hint = "" if self._booking and not self._booking.whole else hint
            yield MenuItem(self._cancellation_title(), "cancel", "undo", hint, danger=True)


def _ticket_count(tickets: list[TicketView]) -> int:
    return sum(ticket.active and not ticket.is_donation for ticket in tickets)


def _joined(*parts: str) -> str:
    return " · ".join(filter(None, parts))
