"""Builds the view model of an event's public page: texts in the visitor's language, and what is on sale now.

`event_view` combines the event's settings (`spec`) with the free seats of its capacities (`pools`). A ticket
whose price rises is stored as several ticket types, its price steps: "regular" follows "early bird". If one
early-bird ticket is left, an order for two needs both steps.

The event may change while a visitor fills in the form. The form therefore has a hidden field with hashes of
the displayed terms (`terms_fingerprint`), from which `describe_changes` produces warnings such as a changed
price. The field is not signed, because tampering with it only affects the visitor's own warning.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from hashlib import blake2b
from types import MappingProxyType
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.codes import locked_ticket_types
from veltrix.domain.events.event import (
    Event,
    EventSpec,
    EventStatus,
    QuestionScope,
    Text,
    Window,
)
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.entry_delays import longest_delay_ms
from veltrix.domain.money.pricing import AppliedCode
from veltrix.domain.money.refunds import Course, cap_refund_deadlines, current_refund_terms
from veltrix.domain.money.transfer_calendar import offers_transfer, transfer_due_ms
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.formats.formatting.formats import format_percent
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.markdown import markdown_to_html
from veltrix.formats.formatting.refund_terms import deadline_before_entry
from veltrix.formats.texts import texts
from veltrix.pages.site.common.announcements import Announcement, public_announcements
from veltrix.pages.site.common.draw_view import DrawView, awaits_draw, draw_view
from veltrix.pages.site.common.question_view import QuestionView, question_views
from veltrix.pages.site.common.ticket_types import (
    ON_SALE,
    TicketTypeAvailability,
    TicketTypeView,
    TicketTypeViewBuilder,
    has_strict_waitlist,
    moment_text,
    seats_in_scarcest_pool,
)
from veltrix.ports.queries import PoolView

_FULL_PERCENT: Final = 100


class PaymentOption(NamedTuple):
    """A payment method in the form."""

    value: str
    title: str
    hint: str
    only: str
    """The text to show instead of a choice if this is the only method."""


class EventPageView(NamedTuple):
    """The view model of an event's page, in one language."""

    id: str
    organizer: str
    title: str
    description: Markup
    venue: str
    tickets: list[TicketTypeView]
    """The displayed ticket types without add-ons, whether or not they are on sale."""
    on_sale: list[TicketTypeView]
    addons: list[TicketTypeView]
    timed_addons: list[TicketTypeView]
    """The add-ons that are booked for a time slot."""
    waitlist: int
    """The maximum length of the waitlist; 0 if there is no waitlist."""
    closed: str
    """The reason why registration is not possible; empty if it is possible."""
    full: bool
    waits: bool
    """Whether submitting the form joins the waitlist."""
    opens: str
    """A text that says when registration opens; empty unless that is in the future."""
    opens_in_ms: int
    takes_code: bool
    """Whether the event accepts access codes."""
    needs_code: bool
    ways_to_pay: list[PaymentOption]
    form_version: int
    questions: list[QuestionView]
    ticket_questions: list[QuestionView]
    """The questions that are asked for each ticket."""
    tickets_max: int
    """The maximum number of tickets per order."""
    strict: bool
    """Whether new orders join the waitlist as soon as anybody is waiting."""
    version: int
    returning: str
    """The text of the cancellation policy."""
    names: bool
    """Whether the form asks for the name of each ticket's attendee."""
    draw: DrawView | None
    """The draw that allocates the tickets, if any."""
    announcements: list[Announcement]
    member_allowances: Mapping[str, int] = MappingProxyType({})
    """How many tickets the visitor may order of each members' type that they have unlocked."""

    def for_visitor(self, member_allowances: Mapping[str, int]) -> EventPageView:
        """Return the view in which only the unlocked ones of the members' ticket types are on sale."""
        page = self._replace(member_allowances=member_allowances)
        return page._replace(on_sale=[ticket for ticket in self.on_sale if not page.is_locked(ticket)])

    def is_locked(self, ticket: TicketTypeView) -> bool:
        return ticket.is_for_members and ticket.key not in self.member_allowances

    @property
    def enters(self) -> bool:
        """Whether submitting the form enters an unfinished draw, even if the entry deadline has passed."""
        return self.draw is not None and not self.draw.is_done

    @property
    def is_single_choice(self) -> bool:
        """Whether an order is limited to one ticket, and no donation is on sale."""
        return self.tickets_max == 1 and all(ticket.admits for ticket in self.on_sale)

    @property
    def orderable(self) -> list[TicketTypeView]:
        """The tickets on sale, and their later price steps."""
        return _with_later_steps(self.on_sale, self.tickets)

    def ticket_of(self, type_key: str) -> str:
        """Return the key of the ticket type on sale that has this price step, or ""."""
        # Prefer the step itself if it is on sale.
        tickets = sorted(self.on_sale, key=lambda ticket: ticket.key != type_key)
        return next((ticket.key for ticket in tickets if type_key in ticket.steps), "")

    @property
    def applies(self) -> bool:
        """Whether every ticket type on sale requires the organizer's approval."""
        return bool(self.on_sale) and all(ticket.needs_approval for ticket in self.on_sale)

    @property
    def enctype(self) -> str | None:
        """The form's `enctype` attribute: multipart if a question asks for a file."""
        has_files = any(question.kind == "file" for question in (*self.questions, *self.ticket_questions))
        return "multipart/form-data" if has_files else None

    def is_for_children(self, ticket_type: str) -> bool:
        """Whether this ticket type has an age limit for children, for whom the buyer answers."""
        return any(
            question.is_for_children and question.is_asked((ticket_type,))
            for question in self.ticket_questions
        )

    @property
    def asks_friends(self) -> bool:
        """Whether the form needs a name or a required answer from every attendee, not only from the
        contact."""
        return self.names or any(
            question.required and not question.allow_later for question in self.ticket_questions
        )

    @property
    def groups(self) -> list[tuple[str, list[TicketTypeView]]]:
        """The add-ons by exclusive group (one add-on per group can be chosen); ungrouped add-ons come
        last."""
        groups: dict[str, list[TicketTypeView]] = {}
        for addon in self.addons:
            groups.setdefault(addon.group or "", []).append(addon)
        return sorted(groups.items(), key=lambda group: not group[0])


def event_view(
    event: Event,
    language: str,
    now_ms: int,
    pools: Sequence[PoolView] = (),
    waiting: int = 0,
    applied_code: AppliedCode | None = None,
    *,
    may_wait: bool = False,
) -> EventPageView:
    """Build the view of an event. `may_wait`: a party larger than the free seats may join the waitlist."""
    spec, text = event.spec, texts(language, "pages")
    views = _ticket_type_views(event, language, now_ms, pools, waiting, applied_code)
    tickets = [ticket_type for ticket_type in views if ticket_type.addon_to is None]
    on_sale = [ticket_type for ticket_type in tickets if ticket_type.offer in ON_SALE]
    closed, opens, full, opens_ms = "", "", False, _opens_ms(spec, now_ms, tickets)
    if event.status is not EventStatus.OPEN or opens_ms is None:
        closed = occurrence_cancelled_text(event, spec, Formatter(language, now_ms))
        closed = closed or text["not_open_closed" if opens_ms is None else f"not_open_{event.status.value}"]
        tickets = [ticket_type._replace(note="") for ticket_type in tickets]
    elif opens_ms > now_ms:
        opens = text["opens"].format(time=moment_text(spec, opens_ms, Formatter(language, now_ms)))
        closed = "" if on_sale else opens
    elif not on_sale and any(ticket_type.offer is TicketTypeAvailability.LOCKED for ticket_type in tickets):
        closed = text["closed_without_code"]
    elif not on_sale:
        closed, full = text["full" if spec.waitlist is None else "full_waitlist"], True
    may_wait = may_wait or awaits_draw(event)
    waits = bool(on_sale) and all(ticket_type.joins_waitlist for ticket_type in on_sale)
    addons, timed = [view for view in views if view.addon_to is not None], spec.timed_ticket_types
    return EventPageView(
        id=event.id,
        organizer=event.organizer,
        title=spec.title.best(language),
        description=markdown_to_html(spec.description.best(language)) if spec.description else Markup(""),
        venue=spec.venue.best(language) if spec.venue else "",
        tickets=tickets,
        on_sale=on_sale,
        addons=[view._replace(note="") if closed else view for view in addons if view.key not in timed],
        timed_addons=[view for view in addons if view.key in timed and view.offer in ON_SALE],
        waitlist=0 if spec.waitlist is None else spec.waitlist.size,
        closed=closed,
        full=full,
        waits=waits,
        opens=opens,
        opens_in_ms=max(0, (opens_ms or 0) - now_ms),
        takes_code=bool(spec.access_codes or spec.code_batches),
        needs_code="" in locked_ticket_types(spec),  # "" stands for the whole event
        ways_to_pay=_payment_options(spec, language, now_ms, waits=waits),
        form_version=spec.form.version,
        questions=question_views(spec.form, QuestionScope.REGISTRATION, language),
        ticket_questions=question_views(spec.form, QuestionScope.TICKET, language),
        tickets_max=_max_tickets(spec, _with_later_steps(on_sale, tickets), pools, may_wait=may_wait),
        strict=has_strict_waitlist(spec),
        version=event.version,
        returning=cancellation_policy_text(spec, language, now_ms),
        names=spec.attendee_names,
        draw=draw_view(event, Formatter(language, now_ms)),
        announcements=public_announcements(event, Formatter(language, now_ms)),
    )


def _ticket_type_views(
    event: Event,
    language: str,
    now_ms: int,
    pools: Sequence[PoolView],
    waiting: int,
    code: AppliedCode | None,
) -> list[TicketTypeView]:
    if not awaits_draw(event):
        return TicketTypeViewBuilder(event.spec, language, now_ms, pools, waiting, code).views()
    # Everybody may enter a draw, so treat all seats as free and show no notes on availability.
    empty_pools = [replace(pool, free=pool.capacity) for pool in pools]
    views = TicketTypeViewBuilder(event.spec, language, now_ms, empty_pools, 0, code).views()
    return [view._replace(note="") if view.offer in ON_SALE else view for view in views]


def occurrence_cancelled_text(event: Event, scheduled: EventSpec, fmt: Formatter) -> str:
    """The sentence that this occurrence of a series was cancelled; empty for other events.

    `scheduled` has the times that concern the reader, such as those of a booked slot.
    """
    if event.status is not EventStatus.CANCELLED or not event.spec.is_date:
        return ""
    template: str = texts(fmt.language, "pages")["date_cancelled"]
    return template.format(date=fmt.when(scheduled.starts_ms(), scheduled.time_zone))


def cancellation_policy_text(
    spec: EventSpec, language: str, now_ms: int, course: Course | None = None
) -> str:
    """The cancellation policy as text: deadline and refund. A free event states only a deadline. For a
    `course`, the first occurrence determines the policy."""
    if not spec.has_date():
        return ""
    deadline_ms = spec.cancellation_deadline_ms()
    refund_steps = current_refund_terms(spec)
    text = texts(language, "pages")
    fmt = Formatter(language, now_ms, read_later=True)
    has_prices = any(ticket_type.may_cost for ticket_type in spec.ticket_types) and not spec.sells_passes
    # Buyers cannot cancel at all. `returns_ms` is a course's cancellation deadline, or 0 if it cannot be
    # cancelled.
    if not spec.returning or (course is not None and not course.returns_ms):
        return str(text["returning_never"]) if has_prices else ""
    if course is not None:
        deadline_ms = course.returns_ms
        refund_steps = cap_refund_deadlines(
            current_refund_terms(spec, spec.planned_start_ms() - course.starts_ms), deadline_ms
        )
    delay_ms = longest_delay_ms(spec) if course is None and (deadline_ms or refund_steps) else 0

    def describe(until_ms: int) -> str:
        if delay_ms:  # each entry time has its own deadline
            return deadline_before_entry(spec.planned_start_ms() - until_ms, language)
        return fmt.deadline(until_ms, spec.time_zone)

    if deadline_ms is not None and now_ms >= deadline_ms + delay_ms:
        return str(text["returning_over"])
    sentences = [
        text["policy_full" if step.percent == _FULL_PERCENT else "policy_part"].format(
            percent=format_percent(100 * step.percent, language),
            deadline=describe(step.until_ms),
        )
        for step in refund_steps
        if now_ms < step.until_ms + delay_ms
    ]
    if refund_steps:
        return " ".join(sentences or [text["policy_none"]])
    if deadline_ms is None:
        return ""
    return str(text["returning_until"].format(deadline=describe(deadline_ms)))


def bank_transfer_is_late(spec: EventSpec, now_ms: int) -> bool:
    """Whether a bank transfer made now may arrive only after the event has begun.

    The start is irrelevant when buying a multi-visit pass, or joining a multi-day event that has begun.
    """
    if spec.days and spec.has_begun(now_ms):
        return False
    return not spec.sells_passes and spec.has_begun(now_ms + limits.TRANSFER_TAKES_MS - 1)


def for_donors(page: EventPageView, spec: EventSpec) -> EventPageView:
    """Return the view for an order of only donations, whose buyer does not come to the door."""
    questions = [question for question in page.questions if question.key in spec.form.donor_keys]
    return without_door(page)._replace(questions=questions)


def without_door(page: EventPageView) -> EventPageView:
    """Return the view without payment at the door, unless there is no other way to pay."""
    ways = [way for way in page.ways_to_pay if way.value != PaymentMethod.AT_DOOR]
    return page._replace(ways_to_pay=ways or page.ways_to_pay)


def _payment_options(spec: EventSpec, language: str, now_ms: int, *, waits: bool) -> list[PaymentOption]:
    """The payment methods available now, the default first. With `waits`, their texts say that nothing is due
    while on the waitlist."""
    text = texts(language, "pages")
    terms = spec.payment
    options = []
    if terms is None:
        return []
    if terms.online is not None:
        options.append(
            PaymentOption(
                value=PaymentMethod.ONLINE.value,
                title=text["pay_by_card"],
                hint=text["pay_by_card_hint"],
                only=text["pay_online_only"],
            )
        )
    if terms.transfer is not None and offers_transfer(spec, now_ms):
        deadline = text["pay_within_days"].format(count=terms.transfer.days)
        default_due_ms = now_ms + terms.transfer.days * limits.DAY_MS
        due_ms = min(transfer_due_ms(spec, now_ms, default_due_ms), spec.effective_end_ms())
        if due_ms < default_due_ms:
            deadline = Formatter(language, now_ms, read_later=True).deadline(due_ms, spec.time_zone, "by")
        late_warning = " " + text["pay_transfer_late"] if bank_transfer_is_late(spec, now_ms) else ""
        hint, sole_method_text = (
            text[f"pay_transfer_{kind}"].format(deadline=deadline) + late_warning for kind in ("hint", "only")
        )
        options.append(
            PaymentOption(
                value=PaymentMethod.TRANSFER.value,
                title=text["pay_transfer"],
                hint=hint,
                only=sole_method_text,
            )
        )
    if terms.at_door:
        at_door = PaymentOption(
            value=PaymentMethod.AT_DOOR.value,
            title=text["pay_at_door"],
            hint="",
            only=text["pay_at_door_only"],
        )
        # Paying at the door becomes the default if the only alternative is a transfer that may be late.
        options.insert(
            0 if bank_transfer_is_late(spec, now_ms) and terms.online is None else len(options), at_door
        )
    return [option._replace(hint="", only=text["pay_waits"]) for option in options] if waits else options


def paragraphs(text: str) -> list[str]:
    """The non-empty lines of a text."""
    return [part.strip() for part in text.split("\n") if part.strip()]


def _opens_ms(spec: EventSpec, now_ms: int, tickets: Sequence[TicketTypeView]) -> int | None:
    """When public registration opens: now or later; None if it has ended."""
    event_opens_ms = _next_open_ms(spec.windows or (Window(),), now_ms)
    shown_keys = {ticket.key for ticket in tickets if ticket.offer is not TicketTypeAvailability.NEXT}
    windows = [
        ticket_type.window or Window() for ticket_type in spec.ticket_types if ticket_type.key in shown_keys
    ]
    types_open_ms = _next_open_ms(windows or (Window(),), now_ms)
    return None if event_opens_ms is None or types_open_ms is None else max(event_opens_ms, types_open_ms)


def _next_open_ms(windows: Sequence[Window], now_ms: int) -> int | None:
    """When one of the windows is open next; None if all are over."""
    remaining = [window for window in windows if window.closes_ms is None or window.closes_ms > now_ms]
    return min((max(now_ms, window.opens_ms or 0) for window in remaining), default=None)


def _with_later_steps(
    on_sale: Sequence[TicketTypeView], tickets: Sequence[TicketTypeView]
) -> list[TicketTypeView]:
    keys = {key for ticket in on_sale for key in ticket.steps}
    return [ticket for ticket in tickets if ticket.key in keys]


def _max_tickets(
    spec: EventSpec, on_sale: Sequence[TicketTypeView], pools: Sequence[PoolView], *, may_wait: bool
) -> int:
    """Return the maximum number of tickets per order, given the event's rules and availability."""
    upper_bounds = [spec.tickets_per_registration, limits.TICKETS_PER_REGISTRATION_MAX]
    if spec.tickets_per_person is not None:
        upper_bounds.append(spec.tickets_per_person)
    on_sale = [ticket_type for ticket_type in on_sale if ticket_type.admits]
    if pools and on_sale:
        waits = may_wait or any(
            ticket_type.offer is TicketTypeAvailability.WAITLIST for ticket_type in on_sale
        )
        seats_by_pool = {pool.key: pool.capacity if waits else pool.free for pool in pools}
        # Each type is limited by its scarcest pool. That sum counts a shared pool several times, so the total
        # of the distinct pools is a second bound.
        used_pools = {pool for ticket_type in on_sale for pool in ticket_type.pools}
        upper_bounds.append(
            sum(seats_in_scarcest_pool(seats_by_pool, ticket_type.pools) for ticket_type in on_sale)
        )
        upper_bounds.append(sum(seats_by_pool.get(pool, 0) for pool in used_pools))
    return max(1, min(upper_bounds))


_TERM_PATTERN: Final = re.compile(
    r"(?P<name>[a-z]+|\.[a-z0-9_-]{1,64})=(?P<hash>[0-9a-f]{12})"
    r"(?:-(?P<price>[0-9]{1,15})(?P<currency>[A-Z]{3}))?"
)
"""One term of a fingerprint. Only ticket types have a price, and their hash is that of their title."""
_FINGERPRINT_MAX_CHARS: Final = 16_384


def terms_fingerprint(spec: EventSpec) -> str:
    """Fingerprint what the page shows, for the hidden field: `name=hash` for each term, plus the price for
    ticket types (`.key`)."""
    hashes = {
        "title": _hash_text(spec.title),
        "when": _hash(spec.planned_start, spec.planned_end, spec.time_zone),
        "where": _hash_text(spec.venue),
        "description": _hash_text(spec.description),
    }
    for ticket_type in spec.ticket_types:
        if ticket_type.hidden:
            continue  # the page source must not reveal hidden ticket types
        hashes[f".{ticket_type.key}"] = (
            f"{_hash_text(ticket_type.title)}-{ticket_type.price_minor}{ticket_type.currency}"
        )
    return " ".join(f"{name}={value}" for name, value in hashes.items())


def describe_changes(
    seen: str, terms: str, spec: EventSpec, chosen: Collection[str], fmt: Formatter
) -> list[str]:
    """One sentence for each change between the fingerprints `seen` and `terms` (the current one). Only the
    `chosen` ticket types are compared. `spec` has its texts in the reader's language."""
    language = fmt.language
    page_texts = texts(language, "pages")
    venue = spec.venue.best(language) if spec.venue else page_texts["no_place"]
    current_texts = {
        "title": spec.title.best(language),
        "when": fmt.when(spec.starts_ms(), spec.time_zone, spec.ends_ms()),
        "where": venue,
    }
    seen_terms = {match["name"]: match for match in _TERM_PATTERN.finditer(seen[:_FINGERPRINT_MAX_CHARS])}
    current_terms = {match["name"]: match for match in _TERM_PATTERN.finditer(terms)}
    sentences = [
        page_texts[f"changed_{name}"].format_map(current_texts)
        for name in ("title", "when", "where", "description")
        if name in seen_terms and seen_terms[name]["hash"] != current_terms[name]["hash"]
    ]
    for ticket_type in spec.ticket_types:
        old, new = seen_terms.get(f".{ticket_type.key}"), current_terms.get(f".{ticket_type.key}")
        if old is None or new is None or ticket_type.key not in chosen:
            continue
        title = ticket_type.title.best(language)
        price = fmt.price(ticket_type.price_minor, ticket_type.currency)
        if old["hash"] != new["hash"]:
            sentences.append(page_texts["changed_ticket"].format(ticket=title))
        has_new_price = old.group("price", "currency") != new.group("price", "currency")
        if old["currency"] in MINOR_DIGITS and has_new_price:
            old_price = fmt.price(int(old["price"]), old["currency"])
            sentences.append(page_texts["changed_price"].format(ticket=title, price=price, before=old_price))
    return sentences


def _hash_text(text: Text | None) -> str:
    """A hash of a text in all languages, because the visitor may change the language meanwhile."""
    if text is None:
        return _hash()
    return _hash(*(part for translation in sorted(text.values.items()) for part in translation))


def _hash(*parts: str) -> str:
    return blake2b("\0".join(parts).encode("utf-8", "surrogatepass"), digest_size=6).hexdigest()
