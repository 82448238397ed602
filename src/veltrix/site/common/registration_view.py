"""The content of a registration's page, and of the page to try the API."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import DateTogether, keepable_together
from veltrix.domain import limits
from veltrix.domain.codes import find_code
from veltrix.domain.credentials import Signer
from veltrix.domain.event import BankTransfer, Event, EventStatus, QuestionKind, QuestionScope, Window
from veltrix.domain.money.payers import to_giver_minor
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.money.refunds import (
    back_minor,
    if_given_back,
    if_returned,
    may_return,
    returnable_minor,
    sure_minor,
    undecided_minor,
)
from veltrix.domain.passes import is_late, visit_returns_until_ms
from veltrix.domain.registration import (
    ACTIVE,
    SEATED,
    AddOnStatus,
    Money,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Seat,
)
from veltrix.formatting.formats import amount, day_and_time, grouped, minute, money
from veltrix.formatting.refund_terms import terms_for, to_giver
from veltrix.ports.queries import PoolView
from veltrix.schemas.personal_data import RegistrationData
from veltrix.schemas.registration_responses import arrival_text, is_unknown
from veltrix.series.bookings.refund_methods import by_day, coming_back, owed_by_way, way_back
from veltrix.site.common.event_view import date_cancelled, paragraphs, transfer_is_late
from veltrix.site.common.ticket_types import ON_SALE, AppliedCode, CategoryView, TicketTypes
from veltrix.texts import texts
from veltrix.web.links import Links


class AddOnView(NamedTuple):
    """An add-on of a ticket. `state` says in words if it has no place yet, or none any more. `back` says what
    comes back if it is given back."""

    number: int
    title: str
    price: str
    active: bool
    state: str
    waits: bool
    may_cancel: bool
    back: str


class SeatView(NamedTuple):
    """A ticket as its holder sees it. `state` says what became of it if it is not active. `more`: the add-ons
    that can still be added. `back` says what comes back for the whole ticket, and `place` which ticket of the
    registration it is. With the link `claim`, its attendee enters what is still missing."""

    number: int
    place: int
    title: str
    price: str
    active: bool
    state: str
    attendee: str
    email: str
    checked_in: bool
    ticket: str
    qr: str
    may_cancel: bool
    back: str
    may_pass_on: bool
    addons: list[AddOnView]
    more: list[CategoryView]
    claim: str


class PaymentView(NamedTuple):
    """What the registration costs and how it is paid; amounts are empty if they are zero. `kept`: the total
    is what the organizer keeps; `kept_part` is how much of it that is while some tickets are left.
    `undecided`: the organizer may still keep the `refund`. `way_back` says how it arrives, and `sent` what
    was sent back, when and to where. `account` is set while something has to be transferred. `to_giver`: what
    goes to whoever passed the ticket on. `door_instead`: a transfer may not arrive in time. If all
    this is about several `dates` that were given back, these say when they are. `several_ways`: their
    money does not all go back in the same way."""

    total: str
    kept: bool
    kept_part: str
    paid: str
    returned: str
    due: str
    refund: str
    undecided: bool
    way_back: str
    sent: list[str]
    at_door: bool
    online: bool
    account: BankTransfer | None
    iban: str
    reference: str
    deadline: str
    instructions: str
    to_giver: str
    door_instead: bool
    dates: list[str]
    several_ways: bool


class PermissionView(NamedTuple):
    """Something that people may allow. `seat` is the number of the ticket that it is about, if any;
    `place` says which ticket of the registration that is."""

    question: str
    label: str
    allowed: bool
    seat: int | None = None
    place: int = 0


class RegistrationPageView(NamedTuple):
    """A registration as its holder sees it. `terms` say what comes back for tickets that are given back, and
    `back` what that is now for all of them. `waiting` says what people on the waitlist should know, and
    `visit` until when the visit of a card comes back."""

    status: str
    status_text: str
    lead: str
    name: str
    email: str
    seats: list[SeatView]
    payment: PaymentView | None
    arrival: str
    decided_at: str
    zone: str
    may_confirm: bool
    may_change: bool
    may_cancel: bool
    permissions: list[PermissionView]
    terms: str
    back: str
    practice: bool
    waiting: list[str]
    visit: str


def can_change(registration: Registration, event: Event) -> bool:
    """Whether the registration can still be changed by its link."""
    over = event.status in (EventStatus.CANCELLED, EventStatus.ENDED)
    return registration.status in ACTIVE and not over


def offers_addons(event: Event, registration: Registration) -> bool:
    """Whether add-ons can still be added to its tickets."""
    return (
        event.status is EventStatus.OPEN
        and registration.status in ACTIVE
        and any(each.addon_to is not None for each in event.spec.categories)
    )


class RegistrationViewer:
    """Makes the content of the page behind a link. `single` is the only ticket that the link gives access to;
    `ahead`: how many are before it on the waitlist."""

    def __init__(
        self,
        registration: Registration,
        event: Event,
        opened: RegistrationData,
        signer: Signer,
        links: Links,
        language: str,
        now_ms: int,
        single: int | None = None,
        ahead: int | None = None,
    ) -> None:
        self._registration = registration
        self._event = event
        self._opened = opened
        self._signer = signer
        self._links = links
        self._language = language
        self._text: Mapping[str, str] = texts(language, "pages")
        self._now_ms = now_ms
        self._single = single
        self._ahead = ahead
        self._can_change = can_change(registration, event)
        self.pools: Sequence[PoolView] = ()
        """The event's free seats, if add-ons can still be added."""
        self.asks_account, self.refund_iban = False, ""
        """Whether money goes back to an account that this page's reader enters, and that account if it is
        known."""
        self.takes_money = True
        """Whether real tickets can be paid online."""
        self.left_by_bank_minor: int | None = None
        """How much can still go back online after a bank has taken money back; None if none has."""
        self.places: Mapping[int, int] = {}
        """How many wait before each waiting add-on, by seat number."""
        self.paid_dates: Sequence[DateTogether] = (DateTogether(registration, event),)
        """The dates whose money is shown as one sum."""

    def view(self) -> RegistrationPageView:
        """The content of the page."""
        registration, event, single = self._registration, self._event, self._single
        shown, lead = self._status()
        seats = [
            self._seat(index, seat)
            for index, seat in enumerate(registration.seats)
            if seat.addon is UNSET and single in (None, seat.number)
        ]
        if single is not None and shown in ACTIVE and not seats[0].active:
            shown, lead = RegistrationStatus.CANCELLED, self._text["lead_returned"]
        person = self._opened.person if single is None else self._opened.seats.get(single)
        active = self._can_change and shown in ACTIVE
        return RegistrationPageView(
            status=shown.value,
            status_text=self._status_text(shown),
            lead=lead,
            name=person.name if person else "",
            email=person.email if person else "",
            seats=seats,
            payment=None if single is not None else self._payment(),
            arrival=arrival_text(registration.arrival),
            decided_at=minute(registration.decided_ms, event.spec.time_zone, self._language),
            zone=event.spec.time_zone,
            may_confirm=active and single is None and self._may_confirm(),
            may_change=active and person is not None,
            may_cancel=active and single is None and self._may_return(registration.active_seats()),
            permissions=list(self._permissions()),
            terms=self._terms() if active else "",
            back=self._back(registration.active_seats()),
            practice=registration.is_practice,
            waiting=list(self._waiting()) if shown is RegistrationStatus.WAITLISTED else [],
            visit=self._visit() if active and single is None else "",
        )

    def _waiting(self) -> Iterator[str]:
        """What people on the waitlist should know: what they may wait for, and when they pay."""
        spec = self._event.spec
        tickets = self._registration.tickets()
        kinds = [spec.category(each.category) for each in tickets]
        if len({pool for each in kinds if each is not None for pool in each.pools}) > 1:
            yield self._text["waits_rule"]
        if any(each.price_minor for each in tickets):
            yield self._text["pay_waits"]

    def _terms(self) -> str:
        """What was promised to whoever gives tickets back."""
        return terms_for(self._event.spec, self._registration, self._now_ms, self._language)

    def _visit(self) -> str:
        """Until when the visit of a card that paid for this date comes back."""
        spec = self._event.spec
        if self._registration.visit is UNSET:
            return ""
        until_ms = visit_returns_until_ms(spec, self._registration)
        if until_ms <= self._now_ms:
            return self._text["card_visit_lost"]
        time = minute(until_ms, spec.time_zone, self._language)
        return self._text["card_visit_until"].format(time=time)

    def _back(self, seats: Sequence[Seat]) -> str:
        """What comes back if these seats are given back now, to where and by when."""
        registration, text = self._registration, self._text
        if registration.visit is not UNSET:
            late = is_late(self._event.spec, registration, self._now_ms)
            return text["card_visit_lost" if late else "card_visit_back"]
        payment = registration.payment
        if payment is UNSET or not payment.paid_minor:
            return ""
        numbers = {seat.number for seat in seats}
        found = back_minor(self._event.spec, registration, numbers, self._now_ms)
        after = if_given_back(self._event.spec, registration, numbers, self._now_ms)
        currency = registration.seats[0].currency
        if found is None:
            said = text["cancel_refund"]
        elif not found[0]:
            return text["back_nothing"]
        elif self.left_by_bank_minor is not None and found[0] > self.left_by_bank_minor:
            return text["owed_disputed" if self._single is None else "cancel_refund"]
        else:
            shown, kept = (amount(minor, currency, self._language) for minor in found)
            way = way_back(after)
            said = text[f"back_{way}"].format(amount=shown)
            if way == "transfer" and self.asks_account:
                known = text["refund_goes"].format(iban=masked(self.refund_iban))
                said += " " + (known if self.refund_iban else text["refund_asks"])
            if found[1]:
                said += " " + text["back_kept"].format(amount=kept)
        if self._single is not None:
            return f"{said} {text['back_to_giver']}"
        giver_minor = to_giver_minor(after) - to_giver_minor(registration)
        all_minor = min(payment.paid_minor, registration.total_minor()) - after.total_minor()
        return f"{said} {to_giver(giver_minor, all_minor, currency, self._language)}".rstrip()

    def _to_giver(self) -> str:
        """What of the refund that is owed goes to whoever paid and passed the ticket on. Of a cancelled
        event, everything can go back."""
        found = self._registration
        if self._event.status is EventStatus.CANCELLED:
            found = if_returned(found, cancelled=True)
        all_minor = 0 if found.payment is UNSET else found.payment.paid_minor - found.total_minor()
        return to_giver(to_giver_minor(found), all_minor, found.seats[0].currency, self._language)

    def _way_back(self, due_minor: int) -> str:
        """How a refund that is owed arrives, and to whom. The organizer may still have to decide it, for
        tickets that were given back and for a cancelled event."""
        text, registration = self._text, self._registration
        if due_minor < 0:
            owed = owed_by_way(each.registration for each in self.paid_dates)
            way = next(iter(owed), way_back(registration))
            undecided = self._is_undecided()
            said: str = text["owed_undecided" if undecided else f"owed_{way}"]
            if len(owed) > 1 and not undecided:
                said = coming_back(owed, registration.seats[0].currency, self._language)
            minor = sure_minor(self._event.spec, registration)
            if undecided and len(self.paid_dates) > 1:
                minor = -due_minor - keepable_together(self.paid_dates)
            if minor:
                shown = amount(minor, registration.seats[0].currency, self._language)
                said += " " + text["at_least"].format(amount=shown)
            return f"{said} {self._to_giver()}".rstrip()
        cancelled = self._event.status is EventStatus.CANCELLED
        return text["owed_undecided"] if cancelled and returnable_minor(registration, cancelled=True) else ""

    def _is_undecided(self) -> bool:
        """Whether the organizer still decides about some of the money that the page shows."""
        return any(undecided_minor(each.registration) for each in self.paid_dates)

    def _sent(self, returned: Sequence[Money]) -> Iterator[str]:
        """What was sent back. It is not known when from before rules version 7."""
        text, zone, currency = self._text, self._event.spec.time_zone, self._registration.seats[0].currency
        ways = {MoneySource.PROVIDER: "sent_online", MoneySource.TRANSFER: "sent_transfer"}
        for each in by_day(returned, zone) if len(self.paid_dates) > 1 else returned:
            if each.at_ms is not UNSET:
                yield text[ways.get(each.source, "sent_by_hand")].format(
                    amount=amount(each.amount_minor, currency, self._language),
                    time=minute(each.at_ms, zone, self._language),
                )

    def _permissions(self) -> Iterator[PermissionView]:
        """What this page's reader can allow."""
        registration, single = self._registration, self._single
        person = self._opened.person if single is None else self._opened.seats.get(single)
        if person is None or registration.status not in ACTIVE:
            return
        for question in self._event.spec.form.questions:
            if question.kind is not QuestionKind.PERMISSION:
                continue
            label, key = question.label.best(self._language), question.key
            of_seat = question.scope is QuestionScope.SEAT
            if single is not None or not of_seat:
                if of_seat or single is None or key in person.answers:
                    yield PermissionView(key, label, person.answers.get(key) is True)
                continue
            given = dict(enumerate(person.seat_answers))
            for index, seat in enumerate(registration.seats):
                if seat.active and seat.addon is UNSET and seat.box is None:
                    allowed = (given.get(index) or {}).get(key) is True
                    place = registration.place_of(seat.number)
                    yield PermissionView(key, label, allowed, seat.number, place)

    def _status_text(self, shown: RegistrationStatus) -> str:
        seats = self._registration.seats
        if shown is RegistrationStatus.CANCELLED and all(seat.passed_on is not UNSET for seat in seats):
            return self._text["status_passed_on"]
        return self._text[f"status_{shown.value}"]

    def _status(self) -> tuple[RegistrationStatus, str]:
        """The status as it is shown, and what it means."""
        registration, event, text = self._registration, self._event, self._text
        status, zone = registration.status, event.spec.time_zone
        if event.status is EventStatus.CANCELLED:
            lead = date_cancelled(event, self._language) or text["lead_event_cancelled"]
            return RegistrationStatus.CANCELLED, lead
        is_past = status is RegistrationStatus.CONFIRMED and event.spec.ends_ms() <= self._now_ms
        if is_past or (event.status is EventStatus.ENDED and status in ACTIVE):
            return status, text["not_open_ended"]
        if status is RegistrationStatus.HELD:
            deadline_ms = min(registration.hold_deadline_ms or 0, event.spec.ends_ms())
            lead = "lead_held" if self._may_confirm() else "lead_held_organizer"
            if registration.payment and registration.payment.method is not PaymentMethod.AT_DOOR:
                by_others = self._single is not None  # the contact pays
                lead = f"lead_held_{'friend' if by_others else registration.payment.method.value}"
            return status, text[lead].format(deadline=minute(deadline_ms, zone, self._language))
        if status is RegistrationStatus.CANCELLED and all(
            seat.passed_on is not UNSET for seat in registration.seats
        ):
            return status, text["lead_passed_on"]
        if status is RegistrationStatus.WAITLISTED and not self._ahead:
            return status, text["lead_next"]
        return status, text[f"lead_{status.value}"].format(ahead=self._ahead)

    def _may_confirm(self) -> bool:
        """Whether people confirm this hold themselves. What is paid is confirmed by the organizer."""
        spec, registration = self._event.spec, self._registration
        if registration.status is not RegistrationStatus.HELD:
            return False
        if spec.payment is not None or registration.payment is not UNSET:
            return False
        return spec.holds is None or spec.holds.registrant_may_confirm

    def _may_return(self, seats: Sequence[Seat]) -> bool:
        """Whether people may give these places back. They may always leave a waitlist, and give up a hold."""
        if any(seat.checked_in_ms is not None for seat in seats):
            return False
        confirmed = self._registration.status is RegistrationStatus.CONFIRMED
        theirs = any(seat.has_place and seat.held_until_ms is None for seat in seats)
        return may_return(self._event.spec, self._registration, self._now_ms) or not (confirmed and theirs)

    def _seat(self, index: int, seat: Seat) -> SeatView:
        registration, event = self._registration, self._event
        addons = [
            each
            for each in registration.seats
            if each.addon is not UNSET and each.addon.ticket == seat.number
        ]
        order = [each.key for each in event.spec.categories]
        addons.sort(key=lambda each: order.index(each.category) if each.category in order else len(order))
        name, email = self._attendee(index, seat)
        active = self._can_change and seat.active
        ticket = ""
        hidden = self._single is None and seat.is_transferred
        if active and registration.status is RegistrationStatus.CONFIRMED and not hidden:
            ticket = self._signer.ticket(registration.event, seat.number, seat.holder)
        several = len(registration.tickets()) > 1 or self._single is not None
        passed_on = seat.passed_on is not UNSET
        going = [seat, *(each for each in addons if each.active)]
        return SeatView(
            seat.number,
            registration.place_of(seat.number),
            self._title(seat),
            self._text["card_pays"]
            if registration.visit
            else money(seat.price_minor, seat.currency, self._language),
            seat.active,
            "" if seat.active else self._text["seat_passed_on" if passed_on else "seat_cancelled"],
            name,
            email,
            seat.checked_in_ms is not None,
            ticket,
            self._links.ticket_qr_code(event.id, ticket).svg() if ticket else "",
            active and several and self._may_return(going),
            self._back(going),
            active and event.spec.passing_on and seat.checked_in_ms is None,
            [self._addon(each, seat) for each in addons] if seat.active else [],
            self._more(seat, addons) if active and self._single is None else [],
            self._claim(index, seat) if active and self._single is None else "",
        )

    def _claim(self, index: int, seat: Seat) -> str:
        """The link for the attendee of a ticket about which something must still be known; empty if nothing
        is missing. The first ticket is the contact's."""
        person, spec = self._opened.person, self._event.spec
        if person is None or not is_unknown(self._registration, index, person, spec):
            return ""
        return self._links.page(self._signer.seat_link(self._registration.id, seat.number, seat.holder))

    def _title(self, seat: Seat) -> str:
        category = self._event.spec.category(seat.category)
        title = category.title.best(self._language) if category else seat.category
        if self._registration.is_practice and seat.addon is UNSET:
            colon = texts(self._language, "formats")["colon"]
            return f"{self._text['practice_ticket']}{colon} {title}"
        return title

    def _attendee(self, index: int, seat: Seat) -> tuple[str, str]:
        """Who has the ticket, if it is not the contact. The address only if the contact entered it."""
        if self._single is not None:
            return "", ""
        opened = self._opened
        if seat.number in opened.seats:
            holder = opened.seats[seat.number]
            if holder is None:
                return "", ""
            return holder.name, "" if seat.is_transferred else holder.email
        attendees = [] if opened.person is None else opened.person.attendees
        named = attendees[index] if index < len(attendees) else None
        return (named.name, named.email or "") if named else ("", "")

    def _addon(self, seat: Seat, ticket: Seat) -> AddOnView:
        assert seat.addon is not UNSET
        text, status, state = self._text, seat.addon.status, ""
        price = money(seat.price_minor, seat.currency, self._language)
        waits = seat.active and status is AddOnStatus.WAITING
        if waits:
            state = text["addon_waiting"]
            if seat.number in self.places:
                state = text["addon_in_line"].format(place=self.places[seat.number] + 1)
            price = text["addon_price_later"].format(price=price) if seat.price_minor else ""
        elif seat.active and status is AddOnStatus.HELD:
            deadline = minute(seat.held_until_ms or 0, self._event.spec.time_zone, self._language)
            state = text["addon_held"].format(deadline=deadline)
        elif not seat.active:
            reasons = {AddOnStatus.FULL: "addon_full", AddOnStatus.EXPIRED: "addon_unpaid"}
            state = text[reasons.get(status, "seat_cancelled")]
        may_cancel = self._can_change and seat.active and ticket.checked_in_ms is None
        return AddOnView(
            seat.number,
            self._title(seat),
            price if seat.active else "",
            seat.active,
            state,
            waits,
            may_cancel and self._may_return([seat]),
            "" if waits else self._back([seat]),
        )

    def _more(self, ticket: Seat, addons: Sequence[Seat]) -> list[CategoryView]:
        """The add-ons that this ticket can still have."""
        spec = self._event.spec
        windows = spec.windows or (Window(),)
        if not self.pools or not any(each.contains(self._now_ms) for each in windows):
            return []
        code = None if ticket.code is UNSET else find_code(spec, ticket.code)
        applied = None if code is None else AppliedCode(code, None)
        views = TicketTypes(spec, self._language, self._now_ms, self.pools, 0, applied).views()
        has = {seat.category for seat in addons if seat.active}
        groups = {each.group for each in views if each.key in has and each.group}
        return [
            each
            for each in views
            if each.fits(ticket.category)
            and each.offer in ON_SALE
            and each.key not in has
            and each.group not in groups
            and len(has) < limits.ADDONS_PER_TICKET_MAX
        ]

    def _payment(self) -> PaymentView | None:
        """What it costs and how it is paid; None if it is free."""
        registration, language, spec = self._registration, self._language, self._event.spec
        payment = registration.payment
        dates = [each.registration for each in self.paid_dates]
        payments = [each.payment for each in dates if each.payment is not UNSET]
        total_minor = sum(each.total_minor() for each in dates)
        paid_minor = sum(each.paid_minor for each in payments)
        if self._event.status is EventStatus.CANCELLED:  # nobody owes anything for it
            total_minor = min(total_minor, paid_minor)
        returned = [back for each in payments for back in each.returned or ()]
        returned_minor = sum(each.amount_minor for each in returned)
        if not total_minor and not paid_minor and not returned_minor:
            return None
        currency = registration.seats[0].currency

        def shown(minor: int) -> str:
            return amount(minor, currency, language) if minor > 0 else ""

        due_minor = 0 if payment is UNSET else total_minor - paid_minor
        terms = spec.payment.transfer if spec.payment else None
        at_door = payment is not UNSET and payment.method is PaymentMethod.AT_DOOR
        owes = due_minor > 0 and registration.status in SEATED
        online = owes and spec.payment is not None and spec.payment.online is not None
        is_real = registration.status is RegistrationStatus.CONFIRMED or bool(registration.invoices)
        if is_real and not registration.is_practice:
            online = online and self.takes_money
        by_transfer = payment is not UNSET and payment.method is PaymentMethod.TRANSFER
        account = terms if owes and by_transfer else None
        deadline_ms, note = registration.hold_deadline_ms, terms.instructions if terms else None
        return PaymentView(
            shown(total_minor),
            registration.status not in SEATED,
            shown(registration.kept_minor()) if registration.status in SEATED else "",
            shown(paid_minor + returned_minor),
            shown(returned_minor),
            shown(due_minor),
            shown(-due_minor),
            self._is_undecided(),
            "" if payment is UNSET else self._way_back(due_minor),
            list(self._sent(returned)),
            at_door and self._now_ms < spec.ends_ms() and self._event.status is not EventStatus.ENDED,
            online,
            account,
            "" if account is None else grouped(account.iban),
            "" if account is None else payment_reference(registration),
            "" if deadline_ms is None else minute(deadline_ms, spec.time_zone, language),
            "" if note is None else note.best(language),
            self._to_giver(),
            account is not None
            and bool(spec.payment and spec.payment.at_door)
            and transfer_is_late(spec, self._now_ms),
            [day_and_time(each.event.spec.starts_local, language) for each in self.paid_dates]
            if len(dates) > 1
            else [],
            len(owed_by_way(dates)) > 1,
        )


def masked(iban: str) -> str:
    """The beginning and the end of an IBAN: enough for its owner."""
    return f"{iban[:4]} … {iban[-4:]}"


def group_operations(description: dict[str, Any]) -> list[tuple[str, list[dict[str, Any]]]]:
    """The operations of the API by tag, from its OpenAPI description."""
    groups: dict[str, list[dict[str, Any]]] = {tag["name"]: [] for tag in description["tags"]}
    for path, methods in description["paths"].items():
        for method, each in methods.items():
            bodies = [
                {
                    "media_type": media_type,
                    "example": content["example"]
                    if isinstance(content["example"], str)
                    else msgspec.json.format(msgspec.json.encode(content["example"]), indent=2).decode(),
                }
                for media_type, content in each.get("requestBody", {}).get("content", {}).items()
                if "example" in content  # not for files
            ]
            groups[each["tags"][0]].append(
                {
                    "id": each["operationId"],
                    "method": method.upper(),
                    "path": path,
                    "summary": each["summary"],
                    "description": paragraphs(each.get("description", "")),
                    "parameters": [
                        {
                            "name": parameter["name"],
                            "where": parameter["in"],
                            "required": parameter.get("required", False),
                            "meaning": parameter.get("description", ""),
                            "value": "",
                        }
                        for parameter in each["parameters"]
                    ],
                    "bodies": bodies,
                    "rows": min(24, max((body["example"].count("\n") + 2 for body in bodies), default=3)),
                    "answers": [
                        {"status": status, "lines": answer["description"].replace("- `", "`").split("\n")}
                        for status, answer in each["responses"].items()
                    ],
                    "streams": any(parameter["name"] == "Last-Event-ID" for parameter in each["parameters"]),
                }
            )
    return list(groups.items())
