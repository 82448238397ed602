"""The checkout for several dates of a series, each of which is an event of its own.

The visitor fills in one order form, and a separate `Checkout` prices it for each date. For example, one
ticket for two dates may cost €15 on Monday, at the price step "early bird", and €20 on Friday, where that
step has sold out. Hidden fields record what was displayed for each date:

- `d.<event id>` selects the date, and holds its start, its prices and each ticket's price step.
- `total.<event id>` is the date's total.
- `without.<event id>` lists the fields that do not apply to the date, such as a used-up access code.

A donation is ordered once, with the earliest date. Without tickets, the other dates are not booked.

The API request is built from the form alone, so a resubmitted form produces the same request, even if the
first submission took the last seat.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, reduce
from operator import and_, or_
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, QuestionScope
from veltrix.domain.money.pricing import AppliedCode, Quote, QuoteLine, first_step, price_steps
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.features.series.bookings.operations import BookingBody, DateIn
from veltrix.features.series.occupancy import free_seats_for
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.texts import texts
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.pages.site.common.event_summary import RemoteTimes, remote_times
from veltrix.pages.site.common.event_view import EventPageView
from veltrix.pages.site.common.forms import (
    QUANTITY_PREFIX,
    addon_field,
    price_field,
    register_body_from_form,
)
from veltrix.pages.site.common.question_view import QuestionView, question_views
from veltrix.pages.site.common.ticket_types import ON_SALE, TicketTypeView, free_by_pool
from veltrix.pages.site.event.checkout_view import Checkout, SummaryLine, TicketRow
from veltrix.pages.site.event.series_page import common_value, course_price
from veltrix.pages.site.series.booking_section import format_start
from veltrix.pages.site.series.reworded_questions import (
    answers_without_variant,
    distinct_questions,
    errors_for_variants,
    fields_for_date,
    reworded_keys,
)
from veltrix.ports.queries import EventView

DATE_PREFIX: Final = "d."
_STEP_SEPARATOR: Final = "|"
_ADDON_FIELD: Final = re.compile(r"s[0-9]+\.[ag]\..+")
"""A form field that selects a ticket's add-on: `s0.a.KEY`, or `s0.g.GROUP` for one of several options."""


class DateOffer(NamedTuple):
    """One date's availability, prices and applied access code for this visitor."""

    view: EventView
    """The event with its free seats."""
    page: EventPageView
    """The event's texts and prices, formatted for display."""
    applied_code: AppliedCode | None
    is_chosen: bool


class DateRow(NamedTuple):
    """A date in a list. `notes` say what sets it apart from the other dates."""

    field: str
    """The name of the form field that selects the date."""
    when: str
    notes: str
    free: int
    """The number of free seats."""
    is_chosen: bool
    remote: RemoteTimes | None


def combined_view(offers: Sequence[DateOffer], now_ms: int) -> EventView:
    """Merge the dates into one event view for rendering the form.

    The view offers the tickets and add-ons available on any date, and the time slots available on all chosen
    dates. It has no waitlist, because a booking cannot join one.
    """
    chosen = [offer for offer in offers if offer.is_chosen]
    # Base the view on the first date, preferring one that is on sale and has not begun.
    base_view = min(
        chosen or offers,
        key=lambda offer: (bool(offer.page.closed), offer.view.event.spec.has_begun(now_ms)),
    ).view
    # For counters, `or_` takes the maximum per key and `and_` the minimum. A slot is as full as on the
    # fullest chosen date or, if none is chosen, as on the emptiest date.
    most_free = reduce(or_, (Counter(free_by_pool(offer.view)) for offer in offers))
    slots_taken_per_date = (Counter(offer.view.slots_taken) for offer in chosen or offers)
    return replace(
        base_view,
        event=replace(base_view.event, spec=replace(base_view.event.spec, waitlist=None)),
        pools=tuple(replace(pool, free=most_free[pool.key]) for pool in base_view.pools),
        slots_taken=reduce(or_ if chosen else and_, slots_taken_per_date),
    )


class Basket(Checkout):
    """The checkout of one ticket selection on several dates.

    `dates` holds a `Checkout` for each chosen date, and `view` is their `combined_view`. `steps` has each
    ticket's price step key. A course is a series that is sold only as a whole.
    """

    has_several_dates = True

    def __init__(
        self, view: EventView, page_view: EventPageView, values: Mapping[str, str],
        applied: AppliedCode | None, fmt: Formatter, offers: Sequence[DateOffer], *,
        is_new_code: bool, is_course: bool,
    ) -> None:  # fmt: skip
        chosen = [offer for offer in offers if offer.is_chosen]
        # All dates count, so that an answer stays with its wording when other dates are selected.
        self._reworded = reworded_keys(offer.page.questions + offer.page.ticket_questions for offer in offers)
        page_view = _with_terms_of(page_view, [offer.page for offer in chosen])
        page_view = _with_questions_of(page_view, chosen, self._reworded, fmt)
        super().__init__(view, page_view, values, applied, fmt, is_new_code=is_new_code)
        self._offers, self.is_course = offers, is_course
        self.dates = [self._checkout_of(offer) for offer in chosen]
        # A donation is ordered only with the earliest date.
        later_dates = sorted(self.dates, key=lambda date: _date_order(date.view.event))[1:]
        for date in later_dates:
            date.quote = Quote([line for line in date.quote.lines if not line.ticket_type.is_donation])
        steps_by_date = [date.steps for date in self.dates if self._sells_chosen_tickets(date)]
        # For each ticket, the form uses the latest price step (the one with the fewest successors) that
        # applies on any date.
        self.steps = [
            min(steps, key=lambda key: len(price_steps(self._spec, key)))
            for steps in zip(self.steps, *steps_by_date, strict=True)
        ]
        # Report time slot errors of single dates only if the selection as a whole has none.
        if not self.slots.faults:
            for date in self.dates:
                self.slots.faults += [self._prefix_with_date(date, fault) for fault in date.slots.faults]

    def _checkout_of(self, offer: DateOffer) -> Checkout:
        """Price the selection for one date, without the add-ons that this date does not sell."""
        addons = {addon.key for addon in offer.page.addons if addon.offer in ON_SALE}
        values = {
            name: value
            for name, value in self.values.items()
            if not name.startswith(QUANTITY_PREFIX) and (value in addons or not _ADDON_FIELD.fullmatch(name))
        }
        values = _with_tickets(values, self.steps, offer.view.event.spec)
        return Checkout(offer.view, offer.page, values, offer.applied_code, self._fmt)

    def _sells_chosen_tickets(self, date: Checkout) -> bool:
        """Whether the date sells the chosen tickets, at whichever price step."""
        wanted, offered = (
            [first_step(self._spec, key, self._code) for key in steps] for steps in (self.steps, date.steps)
        )
        return wanted == offered

    @property
    def obstacle(self) -> str:
        """The message that explains why the selection cannot be booked; empty if it can."""
        if not self.dates:
            return str(self._text["several_none"])
        return super().obstacle or " ".join(filter(None, map(self._unbookable_reason, self.dates)))

    def _unbookable_reason(self, date: Checkout) -> str:
        """Return the message that explains why this date cannot be booked, or "" if it can."""
        tickets = self._spec.without_donations(self.steps)
        # Count the tickets by their type's last price step, so that all steps of a type count together.
        counts = Counter(price_steps(self._spec, step, self._code)[-1].key for step in tickets)
        for key, count in counts.items():
            total_free = date.view.places.left
            free = min(free_seats_for(date.view, key), total_free)
            if free < count or total_free < len(tickets):
                return str(
                    self._text["several_room"].format(
                        date=format_start(date.view.event, self._fmt), free=free
                    )
                )
        refusals = {
            Refusal.ACCESS_CODE_REQUIRED: date.needs_code,
            Refusal.TICKET_TYPE_NOT_ON_SALE: not self._sells_chosen_tickets(date),
            Refusal.FULL: date.waits,
        }
        titles = (
            f"{problem_text(code, self._fmt.language).title}."
            for code, applies in refusals.items()
            if applies
        )
        # `closed` and `opens` are sentences that say why the date is not on sale; otherwise they are empty.
        reason = date.page.closed or date.page.opens or next(titles, date.slots.entry_fault)
        return reason and self._prefix_with_date(date, reason)

    def _prefix_with_date(self, date: Checkout, text: str) -> str:
        colon = texts(self._fmt.language, "formats")["colon"]
        return f"{format_start(date.view.event, self._fmt)}{colon} {text}"

    @property
    def is_as_shown(self) -> bool:
        """Whether the displayed questions, times and price steps still apply, at no higher total."""
        for date in self.dates:
            shown_terms, *shown_steps = self.values.get(DATE_PREFIX + date.page.id, "").split(_STEP_SEPARATOR)
            # "1" only selects the date, and records no terms to compare.
            if shown_terms not in ("1", _encode_start_and_prices(date.view.event.spec)):
                return False
            if shown_steps and shown_steps != date.steps:
                return False
        # A date was added to the course or removed from it.
        if self.is_course and len(chosen_events(self.values)) != len(self.dates):
            return False
        # An answered question has since been reworded for some of the dates.
        if answers_without_variant(self.values, self._reworded):
            return False
        shown_minor = whole_number(self.values.get("total", ""))
        has_same_form = self.values.get("form_version") in (None, str(self.page.form_version))
        return has_same_form and (shown_minor is None or self.total_minor <= shown_minor)

    def all_errors(self, errors: dict[str, str]) -> dict[str, str]:
        questions = self.page.questions + self.page.ticket_questions
        return errors_for_variants(super().all_errors(errors), questions, self.values)

    @property
    def drawn(self) -> dict[str, str]:
        """The hidden form fields that record what was displayed."""
        fields = super().drawn
        for date in self.dates:
            fields[DATE_PREFIX + date.page.id] = _STEP_SEPARATOR.join(
                (_encode_start_and_prices(date.view.event.spec), *date.steps)
            )
            fields[f"total.{date.page.id}"] = str(date.total_minor)
            if missing := self._unavailable_choices(date):
                fields[f"without.{date.page.id}"] = " ".join(missing)
        if len(self.page.ways_to_pay) == 1:  # a date alone may default to another method
            fields["payment"] = self.page.ways_to_pay[0].value
        # With a seating plan, ask for the same reserved seats on every date.
        return fields | {"same_spots": "1"} if self._spec.hall else fields

    def _unavailable_choices(self, date: Checkout) -> dict[str, str]:
        """Return the names of the chosen add-ons and access code that this date lacks, by form field."""
        priced_items = {(line.ticket, line.ticket_type.key) for line in date.quote.lines}
        missing = {
            addon_field(index, addon.key, addon.group): addon.title
            for index, ticket_form in enumerate(self.tickets)
            for addon in ticket_form.addons
            if (index, addon.key) not in priced_items
        }
        return missing | {"code": self.values["code"]} if self.applied and not date.applied else missing

    @property
    def total_minor(self) -> int:
        return sum(date.total_minor for date in self.dates)

    @cached_property
    def currency(self) -> str:
        return next((date.currency for date in self.dates if date.currency), "")

    @cached_property
    def lines(self) -> list[SummaryLine]:
        """The order summary, in which each ticket and add-on counts once, with its total for all dates."""
        # The key is (add-on key, ticket index, is waitlisted). A ticket has "" instead of its type's key,
        # because its price step may differ between dates.
        groups = defaultdict[tuple[str, int, bool], list[tuple[str, QuoteLine]]](list)
        for date in self.dates:
            for label, line in date.named_lines():
                addon_key = "" if line.ticket_type.addon_to is None else line.ticket_type.key
                groups[addon_key, line.ticket, line.waits].append((label, line))
        summary = []
        for _, named_lines in sorted(groups.items()):
            labels, lines = zip(*named_lines, strict=True)
            title = " / ".join(dict.fromkeys(labels))
            if not lines[0].ticket_type.is_donation:
                title = self._text["several_line"].format(title=title, count=len(lines))
            summary.append(SummaryLine.of(title, lines))
        return SummaryLine.counted(summary)

    def _row(self, ticket_type: TicketTypeView, chosen: int) -> TicketRow:
        """Build a ticket row without availability, which is shown per date. A course gets its total price."""
        row = super()._row(ticket_type, chosen)
        if self.is_course and ticket_type.admits:
            price = course_price(ticket_type, [(date.view, date.applied) for date in self.dates], self._fmt)
            price += " " + self._text["several_price"].format(count=len(self.dates))
            row = row._replace(ticket_type=ticket_type._replace(price=price, before=""), later_price="")
        return row._replace(note="") if row.most else row  # `most` is the maximum quantity

    @property
    def offered_rows(self) -> list[DateRow]:
        """All dates, each with the ticket prices that differ from those in the form."""
        form_prices = {ticket.key: ticket.price for ticket in self.page.on_sale}
        rows = []
        for view, page, _, is_chosen in self._offers:
            prices = [
                f"{ticket.title} {ticket.price}" if len(form_prices) > 1 else ticket.price
                for ticket in page.on_sale
                if ticket.price != form_prices.get(ticket.key)
            ]
            closed = "" if self.page.closed else page.closed or page.opens
            rows.append(self._date_row(view, page, [closed] if closed else prices, is_chosen))
        return rows

    @property
    def chosen_rows(self) -> list[DateRow]:
        """The rows of the chosen dates, with notes on unusual totals and unavailable add-ons."""
        dates = [date for date in self.dates if date.quote.lines] or self.dates
        common_total_minor, _ = Counter(date.total_minor for date in dates).most_common()[0]
        rows = []
        for date in dates:
            waiting = (line.title for line in date.lines if line.waits)
            missing = self._fmt.comma.join(
                dict.fromkeys((*waiting, *self._unavailable_choices(date).values()))
            )
            notes = (
                ""
                if date.total_minor == common_total_minor
                else self._fmt.price(date.total_minor, self.currency),
                missing and self._text["several_without"].format(names=missing),
                "" if self.page.returning else date.page.returning,  # its own cancellation terms
            )
            row = self._date_row(date.view, date.page, notes, is_chosen=True)
            spec = date.view.event.spec
            if entry_slot := find_slot(spec, next(iter(date.slots.fields.values()), None)):
                row = row._replace(when=self._fmt.when(entry_slot.starts_ms, spec.time_zone))
            rows.append(row)
        return rows

    def _date_row(
        self, view: EventView, page: EventPageView, notes: Iterable[str], is_chosen: bool
    ) -> DateRow:
        text = " · ".join(filter(None, ("" if page.title == self.page.title else page.title, *notes)))
        return DateRow(
            DATE_PREFIX + page.id,
            format_start(view.event, self._fmt),
            text,
            view.places.bookable,
            is_chosen,
            remote_times(view.event.spec, self._fmt),
        )


def chosen_events(values: Mapping[str, str]) -> list[str]:
    events = [name.removeprefix(DATE_PREFIX) for name in values if name.startswith(DATE_PREFIX)]
    return events[: limits.BOOKED_DATES_MAX]


def booking_body(
    values: Mapping[str, str], events: Sequence[Event], language: str, locale: str
) -> BookingBody:
    """The API request for a form, and for the translated events that it has chosen. Raises `Problem`."""
    dates, bodies = [], []
    forms = [_questions_of(event.spec, language) for event in events]
    outdated_answers = answers_without_variant(values, reworded_keys(forms))
    for event, questions in zip(events, forms, strict=True):
        omitted = outdated_answers.union(values.get(f"without.{event.id}", "").split())
        steps = values[DATE_PREFIX + event.id].split(_STEP_SEPARATOR, limits.TICKETS_PER_REGISTRATION_MAX)[1:]
        fields = _with_tickets({name: values[name] for name in values.keys() - omitted}, steps, event.spec)
        body = register_body_from_form(fields_for_date(fields, questions), event.spec, language, locale)
        if event is not min(events, key=_date_order):
            body.tickets = [
                ticket for ticket in body.tickets if not event.spec.is_donation(ticket.ticket_type)
            ]
            if not body.tickets:
                continue
        bodies.append(body)
        shown_minor = whole_number(values.get(f"total.{event.id}", ""))
        dates.append(
            DateIn(
                event.id,
                body.tickets,
                body.answers,
                form_version=None,
                access_code=body.access_code,
                max_total_minor=UNSET if shown_minor is None else shown_minor,
            )
        )
    first = bodies[0]
    same_seats = "same_spots" in values or UNSET
    proof = next((body.membership_proof for body in bodies if body.membership_proof), UNSET)
    return BookingBody(
        first.contact,
        dates,
        first.payment or UNSET,
        first.invoice or UNSET,
        same_seats,
        first.referral,
        proof,
    )


def _date_order(event: Event) -> tuple[int, str]:
    return event.spec.planned_start_ms(), event.id


def _with_tickets(values: Mapping[str, str], tickets: Sequence[str], spec: EventSpec) -> dict[str, str]:
    """Return a copy of the form values with the ticket type keys `tickets`.

    A price chosen by the buyer is copied to every price step that allows a chosen price.
    """
    fields = dict(values)
    for index, key in enumerate(tickets):
        steps = price_steps(spec, first_step(spec, key))
        prices = (fields.pop(price_field(index, step.key), "") for step in steps)
        price = next(filter(None, prices), "")
        fields |= {price_field(index, step.key): price for step in steps if step.minimum_minor is not None}
        fields[f"s{index}.category"] = key
    return fields


def _with_terms_of(page_view: EventPageView, dates: Sequence[EventPageView]) -> EventPageView:
    """Return the view with the payment methods and terms that all `dates` share."""
    methods_per_date = [{way.value for way in date.ways_to_pay} for date in dates if date.ways_to_pay]
    ways = next((date.ways_to_pay for date in dates if date.ways_to_pay), [])
    return page_view._replace(
        names=any(date.names for date in dates),
        ways_to_pay=[way for way in ways if all(way.value in offered for offered in methods_per_date)],
        returning=common_value([date.returning for date in dates]),
    )


def _with_questions_of(
    page_view: EventPageView, chosen: Sequence[DateOffer], reworded: set[str], fmt: Formatter
) -> EventPageView:
    dates = [(format_start(offer.view.event, fmt), offer.page) for offer in chosen]
    return page_view._replace(
        questions=distinct_questions([(start, page.questions) for start, page in dates], reworded),
        ticket_questions=distinct_questions(
            [(start, page.ticket_questions) for start, page in dates], reworded
        ),
    )


def _questions_of(spec: EventSpec, language: str) -> list[QuestionView]:
    return [question for scope in QuestionScope for question in question_views(spec.form, scope, language)]


def _encode_start_and_prices(spec: EventSpec) -> str:
    """The start and the prices of a date, which the form sends back to detect changes."""
    prices = [
        f"{ticket_type.key}={ticket_type.price_minor}"
        for ticket_type in spec.ticket_types
        if not ticket_type.hidden
    ]
    return " ".join((spec.planned_start, *prices))
