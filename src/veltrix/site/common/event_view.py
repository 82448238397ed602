"""The content of an event's public page: texts in the visitor's language, and what is available now.

`terms_of` and `changes` detect that the event changed while somebody filled in the form: it has a hidden
field with hashes of what it showed. That is not signed: changing it only affects the visitor's own warning.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from hashlib import blake2b
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.codes import locked_categories
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import (
    Event,
    EventSpec,
    EventStatus,
    Question,
    QuestionScope,
    Text,
    Window,
)
from veltrix.domain.money.refunds import Course, promised_now, promised_until
from veltrix.domain.registration import PaymentMethod
from veltrix.formatting.formats import day_and_time, minute, money, when
from veltrix.formatting.markdown import as_html
from veltrix.formatting.refund_terms import refund_terms
from veltrix.ports.queries import PoolView
from veltrix.site.common.ticket_types import (
    ON_SALE,
    AppliedCode,
    CategoryView,
    Offer,
    TicketTypes,
    is_strict,
    least,
)
from veltrix.texts import texts


class QuestionView(NamedTuple):
    """A question in one language."""

    key: str
    label: str
    kind: str
    required: bool
    choices: list[tuple[str, str]]
    asked_with: tuple[str, ...] = ()

    def is_asked(self, chosen: Collection[str]) -> bool:
        """Whether somebody with a ticket and add-ons of these categories is asked."""
        return not self.asked_with or any(key in chosen for key in self.asked_with)


class WayToPay(NamedTuple):
    """A way to pay: its name in the form, in words, and what follows from it. `only` is for events without
    another way."""

    value: str
    title: str
    hint: str
    only: str


class EventPageView(NamedTuple):
    """An event in one language.

    `closed` says why registration is not possible, if so. `opens` says when registration opens, if the form
    can already be filled in. `full`: no seat is left. `waits`: the form joins the waitlist. `takes_code`: the
    event has codes; `needs_code`: nobody registers without one. `returning` says until when tickets can be
    given back, and what then comes back, as far as that is set. `names`: the form asks who comes
    with each ticket.
    """

    id: str
    organizer: str
    title: str
    description: Markup
    venue: str
    when: str
    tickets: list[CategoryView]
    on_sale: list[CategoryView]
    addons: list[CategoryView]
    waitlist: int
    closed: str
    full: bool
    waits: bool
    opens: str
    opens_in_ms: int
    takes_code: bool
    needs_code: bool
    ways_to_pay: list[WayToPay]
    form_version: int
    questions: list[QuestionView]
    seat_questions: list[QuestionView]
    seats_most: int
    strict: bool
    version: int
    returning: str
    names: bool

    @property
    def asks_friends(self) -> bool:
        """Whether something must be known about everybody who comes, also if somebody else registers them."""
        return self.names or any(each.required for each in self.seat_questions)

    @property
    def groups(self) -> list[tuple[str, list[CategoryView]]]:
        """The add-ons by the group of which one can be chosen; those without a group are last."""
        groups: dict[str, list[CategoryView]] = {}
        for each in self.addons:
            groups.setdefault(each.group or "", []).append(each)
        return sorted(groups.items(), key=lambda group: not group[0])


def event_view(
    event: Event,
    language: str,
    now_ms: int,
    pools: Sequence[PoolView] = (),
    waiting: int = 0,
    applied: AppliedCode | None = None,
) -> EventPageView:
    """An event, for its public page and for the pages of its registrations."""
    spec, text = event.spec, texts(language, "pages")
    views = TicketTypes(spec, language, now_ms, pools, waiting, applied).views()
    tickets = [each for each in views if each.addon_to is None]
    on_sale = [each for each in tickets if each.offer in ON_SALE]
    closed, opens, opens_ms = "", "", _opens_ms(spec, now_ms, tickets)
    full = False
    if event.status is not EventStatus.OPEN or opens_ms is None:
        closed = date_cancelled(event, language)
        closed = closed or text["not_open_closed" if opens_ms is None else f"not_open_{event.status.value}"]
        tickets = [each._replace(note="", live=False) for each in tickets]
    elif opens_ms > now_ms:
        opens = text["opens"].format(time=minute(opens_ms, spec.time_zone, language))
        closed = "" if on_sale else opens
    elif not on_sale and any(each.offer is Offer.LOCKED for each in tickets):
        closed = text["closed_without_code"]
    elif not on_sale:
        full = True
        closed = text["full" if spec.waitlist is None else "full_waitlist"]
    waits = bool(on_sale) and all(each.offer is Offer.WAITLIST for each in on_sale)
    return EventPageView(
        id=event.id,
        organizer=event.organizer,
        title=spec.title.best(language),
        description=as_html(spec.description.best(language)) if spec.description else Markup(""),
        venue=spec.venue.best(language) if spec.venue else "",
        when=when(spec, language),
        tickets=tickets,
        on_sale=on_sale,
        addons=[
            each._replace(note="", live=False) if closed else each
            for each in views
            if each.addon_to is not None
        ],
        waitlist=0 if spec.waitlist is None else spec.waitlist.size,
        closed=closed,
        full=full,
        waits=waits,
        opens=opens,
        opens_in_ms=max(0, (opens_ms or 0) - now_ms),
        takes_code=bool(spec.access_codes or spec.code_batches),
        needs_code="" in locked_categories(spec),
        ways_to_pay=_ways_to_pay(spec, language, now_ms, waits=waits),
        form_version=spec.form.version,
        questions=_questions(spec, QuestionScope.REGISTRATION, language),
        seat_questions=_questions(spec, QuestionScope.SEAT, language),
        seats_most=_seats_most(spec, on_sale, pools),
        strict=is_strict(spec),
        version=event.version,
        returning=returning_terms(spec, language, now_ms),
        names=spec.attendee_names,
    )


def date_cancelled(event: Event, language: str) -> str:
    """That one date of a series was cancelled, and which; empty for other events."""
    if event.status is not EventStatus.CANCELLED or not event.spec.is_date:
        return ""
    words: str = texts(language, "pages")["date_cancelled"]
    return words.format(date=day_and_time(event.spec.starts_local, language))


def returning_terms(spec: EventSpec, language: str, now_ms: int, course: Course | None = None) -> str:
    """Until when tickets can be given back, and what people get for them. Empty if they cannot be.
    Of a `course`, the first date decides that."""
    ends_ms, promised = spec.returning_ends_ms(), promised_now(spec)
    if not spec.returning or (course is not None and not course.returns_ms):
        return ""
    if course is not None:
        ends_ms = course.returns_ms
        promised = promised_until(promised_now(spec, spec.starts_ms() - course.starts_ms), ends_ms)
    back = refund_terms(promised, now_ms, spec.time_zone, language)
    if ends_ms is None or (back and now_ms < ends_ms):
        return back
    words: str = texts(language, "pages")["returning_until" if now_ms < ends_ms else "returning_over"]
    return words.format(time=minute(ends_ms, spec.time_zone, language))


def transfer_is_late(spec: EventSpec, now_ms: int) -> bool:
    """Whether a bank transfer that is made now may arrive only after the event has begun. For a card,
    none is late."""
    return not spec.sells_cards and now_ms > spec.starts_ms() - limits.TRANSFER_TAKES_MS


def _ways_to_pay(spec: EventSpec, language: str, now_ms: int, *, waits: bool) -> list[WayToPay]:
    """The ways to pay now. The first one is chosen for whoever does not choose. Who joins the waitlist pays
    nothing yet."""
    text, terms, ways = texts(language, "pages"), spec.payment, []
    if terms is None:
        return []
    if terms.online is not None:
        held = text["pay_online_hint"].format(minutes=terms.online.minutes)
        ways.append(WayToPay(PaymentMethod.ONLINE.value, text["pay_online"], held, text["pay_online_only"]))
    if terms.transfer is not None and terms.transfer.offered(now_ms, spec.starts_ms()):
        days, until, late = terms.transfer.days, "", ""
        if now_ms + days * limits.DAY_MS > spec.ends_ms():  # no place is held longer
            until = minute(spec.ends_ms(), spec.time_zone, language)
        if transfer_is_late(spec, now_ms):
            late = " " + text["pay_transfer_late"]
        hint, only = (
            text[f"pay_transfer_{kind}{'_until' if until else ''}"].format(days=days, time=until) + late
            for kind in ("hint", "only")
        )
        ways.append(WayToPay(PaymentMethod.TRANSFER.value, text["pay_transfer"], hint, only))
    if terms.at_door:
        at_door = WayToPay(PaymentMethod.AT_DOOR.value, text["pay_at_door"], "", text["pay_at_door_only"])
        ways.insert(0 if transfer_is_late(spec, now_ms) and terms.online is None else len(ways), at_door)
    return [way._replace(hint="", only=text["pay_waits"]) for way in ways] if waits else ways


def paragraphs(text: str) -> list[str]:
    """A text as its paragraphs."""
    return [part.strip() for part in text.split("\n") if part.strip()]


def _opens_ms(spec: EventSpec, now_ms: int, tickets: Sequence[CategoryView]) -> int | None:
    """When public registration opens: now or later; None if it has ended."""
    event = _next_ms(spec.windows or (Window(),), now_ms)
    shown = {each.key for each in tickets if each.offer is not Offer.NEXT}
    windows = [each.window or Window() for each in spec.categories if each.key in shown]
    categories = _next_ms(windows or (Window(),), now_ms)
    return None if event is None or categories is None else max(event, categories)


def _next_ms(windows: Sequence[Window], now_ms: int) -> int | None:
    """When one of the windows is open next; None if all are over."""
    left = [each for each in windows if each.closes_ms is None or each.closes_ms > now_ms]
    return min((max(now_ms, each.opens_ms or 0) for each in left), default=None)


def _seats_most(spec: EventSpec, on_sale: Sequence[CategoryView], pools: Sequence[PoolView]) -> int:
    """The most seats that one registration can have, by the event's rules and by what is available."""
    most = [spec.seats_per_registration, limits.SEATS_PER_REGISTRATION_MAX]
    if spec.seats_per_person is not None:
        most.append(spec.seats_per_person)
    if pools and on_sale:
        waits = any(each.offer is Offer.WAITLIST for each in on_sale)
        room = {pool.key: pool.capacity if waits else pool.free for pool in pools}
        used = {pool for each in on_sale for pool in each.pools}
        most.append(sum(least(room, each.pools) for each in on_sale))
        most.append(sum(room.get(pool, 0) for pool in used))
    return max(1, min(most))


def _questions(spec: EventSpec, scope: QuestionScope, language: str) -> list[QuestionView]:
    return [_question(each, language) for each in spec.form.questions if each.scope is scope]


def _question(question: Question, language: str) -> QuestionView:
    choices = [(key, label.best(language)) for key, label in question.choices.items()]
    return QuestionView(
        question.key,
        question.label.best(language),
        question.kind.value,
        question.required,
        choices,
        question.asked_with,
    )


_FIELD: Final = re.compile(r"([a-z]+|\.[a-z0-9_-]{1,64})=([0-9a-f]{12})(?:-([0-9]{1,15})([A-Z]{3}))?")
_MAX_CHARS: Final = 16_384


def terms_of(spec: EventSpec) -> str:
    """The terms as text for the hidden field: `name=hash` for each, with the price for tickets (`.key`)."""
    shown = {
        "title": _printed(spec.title),
        "when": _hash(spec.starts_local, spec.ends_local, spec.time_zone),
        "where": _printed(spec.venue),
        "description": _printed(spec.description),
    }
    for each in spec.categories:
        if each.hidden:
            continue  # whoever looks into the page must not find it either
        shown[f".{each.key}"] = f"{_printed(each.title)}-{each.price_minor}{each.currency}"
    return " ".join(f"{name}={value}" for name, value in shown.items())


def changes(seen: str, terms: str, spec: EventSpec, chosen: Collection[str], language: str) -> list[str]:
    """One sentence for each change since `seen`; of tickets, only for the `chosen` ones.

    `terms` are the present terms; `spec` has its texts in the reader's language.
    """
    words = texts(language, "pages")
    venue = spec.venue.best(language) if spec.venue else words["no_place"]
    shown = {"title": spec.title.best(language), "when": when(spec, language), "where": venue}
    before = {found[1]: found for found in _FIELD.finditer(seen[:_MAX_CHARS])}
    now = {found[1]: found for found in _FIELD.finditer(terms)}
    told = [
        words[f"changed_{name}"].format_map(shown)
        for name in ("title", "when", "where", "description")
        if name in before and before[name][2] != now[name][2]
    ]
    for category in spec.categories:
        old, new = before.get(f".{category.key}"), now.get(f".{category.key}")
        if old is None or new is None or category.key not in chosen:
            continue
        title, price = category.title.best(language), money(category.price_minor, category.currency, language)
        if old[2] != new[2]:
            told.append(words["changed_ticket"].format(ticket=title))
        if old[4] in MINOR_DIGITS and old.groups()[2:] != new.groups()[2:]:
            was = money(int(old[3]), old[4], language)
            told.append(words["changed_price"].format(ticket=title, price=price, before=was))
    return told


def _printed(text: Text | None) -> str:
    """A hash of a text in all languages, because the visitor may change the language meanwhile."""
    return _hash(*(() if text is None else [part for each in sorted(text.values.items()) for part in each]))


def _hash(*parts: str) -> str:
    return blake2b("\0".join(parts).encode("utf-8", "surrogatepass"), digest_size=6).hexdigest()
