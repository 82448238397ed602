"""Validates an event's specification, and changes to it.

The HTTP API validates first, to report all faults at once. The business rules validate again when they apply
the change, because only then is the event's current state known.

A `Fault` has a field path, an error code and the parameters of its message: `given` is the invalid value, and
`least` and `most` are bounds. Ticket types take their seats from pools of capacity. Tax rates and the
percentages of access codes are in basis points, so 10,000 is 100%.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Iterator, Mapping
from itertools import pairwise
from zoneinfo import ZoneInfo

from veltrix.domain import limits
from veltrix.domain.events.event import (
    SETTINGS,
    AccessCode,
    BankTransfer,
    Day,
    Discount,
    DiscountKind,
    Draw,
    DrawPhase,
    Event,
    EventSpec,
    Form,
    OnlinePayment,
    Question,
    QuestionKind,
    QuestionScope,
    Text,
    TicketType,
    Window,
)
from veltrix.domain.events.faults import Fault as Fault
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.events.programme import SlotRow
from veltrix.domain.money.refunds import check_steps
from veltrix.domain.seats.validation import check_hall
from veltrix.domain.slots.timetable import event_slots
from veltrix.domain.validation.groups import check_admits
from veltrix.domain.values import replace

_KEY = re.compile(r"[a-z0-9](?:[a-z0-9_-]{0,62}[a-z0-9])?")
_LANGUAGE_TAG = re.compile(r"[a-zA-Z]{2,8}(?:-[a-zA-Z0-9]{1,8})*")
_LOCAL_DATETIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d)?")
_TIME_OF_DAY = re.compile(r"(?:[01]\d|2[0-3]):[0-5]\d", re.ASCII)
_HTTPS_URL = re.compile(r'https://[\w-]+(?:\.[\w-]+)*(?::\d{1,5})?(?:[/?#][^\s"<>\\]*)?')
_CURRENCY = re.compile(r"[A-Z]{3}")
# Zone database names that are not geographic, such as the machine's own zone and leap-second clocks.
_NON_GEOGRAPHIC_ZONE = re.compile(r"localtime$|posixrules$|Factory$|posix/|right/")
_SYSTEM_ERRORS = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EIO)
_INSTANT_MAX_MS = 253_402_300_799_999
"""The end of the year 9999: what ISO 8601 and RFC 3339 can write."""
_CHECKED_SEPARATELY = frozenset(
    {"seats_per_registration", "seats_per_person", "approval_days", "answers_kept_days", "returning_until"}
)
"""The settings whose range is checked with related fields, or only by the API."""


def check_spec(spec: EventSpec) -> list[Fault]:
    """Return all faults of a specification; empty if it is valid.

    A refusal stores the first fault, so a change of the order requires a new rules version.
    """
    return [
        *_check_identity(spec),
        *_check_times(spec),
        *check_hall(spec),
        *_check_capacity(spec),
        *_check_form(spec.form),
        *_check_sale_settings(spec),
        *_check_addons(spec),
        *_check_approval(spec),
        *_check_codes(spec),
        *_check_payment(spec),
        *_check_check_in_lists(spec),
        *_check_programme(spec),
        *_check_valid_days(spec),
        *_check_invitations(spec),
        *_check_draw(spec),
        *check_admits(spec),
        *_check_ranges(spec, *(name for name in SETTINGS if name not in _CHECKED_SEPARATELY)),
        *_check_memberships(spec),
        *_check_entry_hours(spec),
    ]


def check_text(path: str, text: Text, maximum: int) -> Iterator[Fault]:
    if not text.values:
        yield Fault(path, "no_text")
        return
    if len(text.values) > limits.LANGUAGES_MAX:
        yield Fault(path, "many_languages", {"count": len(text.values), "most": limits.LANGUAGES_MAX})
    if text.default not in text.values:
        yield Fault(f"{path}.default", "default_no_text", {"given": text.default})
    for tag, value in text.values.items():
        if not _LANGUAGE_TAG.fullmatch(tag):
            yield Fault(f"{path}.values", "language_tag", {"given": tag})
        if not value.strip():
            yield Fault(f"{path}.values.{tag}", "blank_text")
        if len(value) > maximum:
            yield Fault(f"{path}.values.{tag}", "many_characters", {"count": len(value), "most": maximum})


def _check_identity(spec: EventSpec) -> Iterator[Fault]:
    if not _KEY.fullmatch(spec.slug) or len(spec.slug) > limits.SLUG_MAX_CHARS:
        yield Fault("slug", "no_slug", {"given": spec.slug})
    yield from check_text("title", spec.title, limits.TEXT_MAX_CHARS)
    if spec.description is not None:
        yield from check_text("description", spec.description, limits.DESCRIPTION_MAX_CHARS)
    if spec.venue is not None:
        yield from check_text("venue", spec.venue, limits.TEXT_MAX_CHARS)
    if spec.join_url is not None and not _is_join_url(spec.join_url):
        yield Fault("join_url", "no_join_url")
    for tag in spec.languages:
        if not _LANGUAGE_TAG.fullmatch(tag):
            yield Fault("languages", "language_tag", {"given": tag})


def _is_join_url(text: str) -> bool:
    return len(text) <= limits.JOIN_URL_MAX_CHARS and text.isprintable() and bool(_HTTPS_URL.fullmatch(text))


def is_time_zone(name: str) -> bool:
    try:
        if _NON_GEOGRAPHIC_ZONE.match(name):
            return False
        ZoneInfo(name)
    except (ValueError, OSError, KeyError) as error:
        if isinstance(error, OSError) and error.errno in _SYSTEM_ERRORS:
            raise  # the zone may exist
        return False
    return True


def check_period(prefix: str, period: Day, zone: str) -> Iterator[Fault]:
    parsed_count = 0
    for name, local in (("starts_local", period.starts_local), ("ends_local", period.ends_local)):
        try:
            if not _LOCAL_DATETIME.fullmatch(local):
                raise ValueError(local)
            at_ms = instant_ms(local, zone)
        except (ValueError, OverflowError):
            yield Fault(prefix + name, "no_local_time", {"given": local})
        else:
            parsed_count += 1
            if not 0 <= at_ms <= _INSTANT_MAX_MS:
                yield Fault(prefix + name, "time_out_of_range", {"given": local})
    if parsed_count == 2 and period.planned_end_ms(zone) <= period.planned_start_ms(zone):
        yield Fault(f"{prefix}ends_local", "ends_before_start")


def _check_days(spec: EventSpec) -> Iterator[Fault]:
    days, zone = spec.days, spec.time_zone
    if len(days) > limits.EVENT_DAYS_MAX:
        yield Fault("days", "many_entries", {"count": len(days), "most": limits.EVENT_DAYS_MAX})
    if len({day.key for day in days}) != len(days):
        yield Fault("days", "day_twice")
    if spec.series is not None or spec.sells_passes:
        yield Fault("days", "days_in_series")
    faults = []
    for index, day in enumerate(days):
        if not _KEY.fullmatch(day.key):
            yield Fault(f"days.{index}.key", "key_characters", {"given": day.key})
        faults += list(check_period(f"days.{index}.", day, zone))
    yield from faults
    if faults:
        return
    scheduled = [(index, day) for index, day in enumerate(days) if not day.cancelled]
    for (_, previous), (index, day) in pairwise(scheduled):
        if day.planned_start_ms(zone) < previous.planned_end_ms(zone):
            code = (
                "day_order" if day.planned_end_ms(zone) <= previous.planned_start_ms(zone) else "day_overlap"
            )
            yield Fault(f"days.{index}.starts_local", code, {"local_time": previous.starts_local})
    if not scheduled:
        yield Fault("days", "no_day_left")
    elif spec.with_days(days) != spec:  # the event's start and end must be those of its days
        yield Fault("starts_local", "follows_days")


def check_sold_days(old: EventSpec, new: EventSpec) -> list[Fault]:
    """Reject removing days once people have registered, since check-ins and calendars refer to them."""
    return [Fault("days", "day_missing", {"given": day.key}) for day in old.days if new.day(day.key) is None]


def _check_times(spec: EventSpec) -> Iterator[Fault]:
    if not is_time_zone(spec.time_zone):
        yield Fault("time_zone", "no_time_zone", {"given": spec.time_zone})
        return
    if spec.days:
        yield from _check_days(spec)
    else:
        yield from check_period("", Day("", spec.starts_local, spec.ends_local), spec.time_zone)
    if len(spec.windows) > limits.WINDOWS_MAX:
        yield Fault("windows", "many_entries", {"count": len(spec.windows), "most": limits.WINDOWS_MAX})
    for index, window in enumerate(spec.windows):
        yield from _check_window(f"windows.{index}", window)


def _check_window(path: str, window: Window) -> Iterator[Fault]:
    if not all(0 <= instant <= _INSTANT_MAX_MS for instant in (window.opens_ms or 0, window.closes_ms or 0)):
        yield Fault(path, "window_out_of_range")
    if window.opens_ms is not None and window.closes_ms is not None and window.closes_ms <= window.opens_ms:
        yield Fault(path, "window_reversed")


def _check_capacity(spec: EventSpec) -> Iterator[Fault]:
    if not 1 <= len(spec.pools) <= limits.POOLS_MAX:
        yield Fault("pools", "entries_out_of_range", {"count": len(spec.pools), "most": limits.POOLS_MAX})
    pool_keys = {pool.key for pool in spec.pools}
    if len(pool_keys) != len(spec.pools):
        yield Fault("pools", "pool_twice")
    for pool in spec.pools:
        if not _KEY.fullmatch(pool.key):
            yield Fault("pools", "invalid_key", {"given": pool.key})
        if not 0 <= pool.capacity <= limits.CAPACITY_MAX:
            yield Fault(
                f"pools.{pool.key}.capacity",
                "outside_zero_to",
                {"given": pool.capacity, "most": limits.CAPACITY_MAX},
            )
    if not 1 <= len(spec.ticket_types) <= limits.TICKET_TYPES_MAX:
        yield Fault(
            "categories",
            "entries_out_of_range",
            {"count": len(spec.ticket_types), "most": limits.TICKET_TYPES_MAX},
        )
    if len({ticket_type.key for ticket_type in spec.ticket_types}) != len(spec.ticket_types):
        yield Fault("categories", "category_twice")
    for ticket_type in spec.ticket_types:
        yield from _check_ticket_type(ticket_type, pool_keys)


def _check_ticket_type(ticket_type: TicketType, pool_keys: set[str]) -> Iterator[Fault]:
    path = f"categories.{ticket_type.key}"
    if not _KEY.fullmatch(ticket_type.key):
        yield Fault("categories", "invalid_key", {"given": ticket_type.key})
    yield from check_text(f"{path}.title", ticket_type.title, limits.TEXT_MAX_CHARS)
    # A donation admits nobody, and so needs no pool.
    if ticket_type.admits and not 1 <= len(ticket_type.pools) <= limits.POOLS_PER_TICKET_TYPE_MAX:
        yield Fault(
            f"{path}.pools",
            "pools_of_category",
            {"count": len(ticket_type.pools), "most": limits.POOLS_PER_TICKET_TYPE_MAX},
        )
    if len(set(ticket_type.pools)) != len(ticket_type.pools):
        yield Fault(f"{path}.pools", "pool_named_twice")
    for pool in ticket_type.pools:
        if pool not in pool_keys:
            yield Fault(f"{path}.pools", "no_pool", {"given": pool})
    if not 0 <= ticket_type.price_minor <= limits.PRICE_MAX_MINOR:
        yield Fault(f"{path}.price_minor", "price_out_of_range", {"given": ticket_type.price_minor})
    if not _CURRENCY.fullmatch(ticket_type.currency):
        yield Fault(f"{path}.currency", "currency_code", {"given": ticket_type.currency})
    if ticket_type.window is not None:
        yield from _check_window(f"{path}.window", ticket_type.window)
    if ticket_type.pass_terms is not None:
        yield from _check_pass(f"{path}.card", ticket_type)


def _check_pass(path: str, ticket_type: TicketType) -> Iterator[Fault]:
    """Validate the terms of a multi-visit pass."""
    terms = ticket_type.pass_terms
    assert terms is not None, "only passes are checked"
    if ticket_type.addon_to is not None:
        yield Fault(path, "no_card_addon")
    if not 1 <= terms.visits <= limits.PASS_VISITS_MAX:
        yield Fault(
            f"{path}.visits",
            "outside_one_to",
            {"given": terms.visits, "most": limits.PASS_VISITS_MAX},
        )
    if not 1 <= terms.months <= limits.PASS_MONTHS_MAX:
        yield Fault(
            f"{path}.months",
            "outside_one_to",
            {"given": terms.months, "most": limits.PASS_MONTHS_MAX},
        )
    if not _KEY.fullmatch(terms.visit_ticket_type):
        yield Fault(f"{path}.ticket", "invalid_key", {"given": terms.visit_ticket_type})


def _check_condition(path: str, question: Question, earlier: tuple[Question, ...]) -> Iterator[Fault]:
    if (condition := question.only_if) is None:
        return
    parent = next((other for other in earlier if other.key == condition.question), None)
    params = {"given": question.label.values.get(question.label.default, "")}
    if parent is None or not condition.answers or not set(condition.answers) <= set(parent.fixed_answers):
        yield Fault(path, "condition_answer", params)
    elif parent.scope is not question.scope:
        yield Fault(path, "condition_scope", params)


def _check_question_options(path: str, question: Question) -> Iterator[Fault]:
    if question.help is not None:
        yield from check_text(f"{path}.help", question.help, limits.QUESTION_HELP_MAX_CHARS)
    for option in ("allow_later", "blank_form"):
        if getattr(question, option) and question.kind is not QuestionKind.FILE:
            yield Fault(f"{path}.{option}", "option_of_kind", {"expected": QuestionKind.FILE.value})
    for kind, lower_option, upper_option in (
        (QuestionKind.NUMBER, "minimum", "maximum"),
        (QuestionKind.DATE, "min_age", "max_age"),
    ):
        options = (lower_option, upper_option)
        bounds = {option: bound for option in options if (bound := getattr(question, option)) is not None}
        if question.kind is not kind:
            yield from (
                Fault(f"{path}.{option}", "option_of_kind", {"expected": kind.value}) for option in bounds
            )
        elif list(bounds.values()) != sorted(bounds.values()):
            yield Fault(f"{path}.{upper_option}", "limits_reversed")


def _check_form(form: Form) -> Iterator[Fault]:
    if not 1 <= form.min_version <= form.version:
        yield Fault("form.min_version", "form_min_version", {"given": form.min_version, "most": form.version})
    if len(form.questions) > limits.QUESTIONS_MAX:
        yield Fault(
            "form.questions", "many_counted", {"count": len(form.questions), "most": limits.QUESTIONS_MAX}
        )
    if len({question.key for question in form.questions}) != len(form.questions):
        yield Fault("form.questions", "question_twice")
    for index, question in enumerate(form.questions):
        path = f"form.questions.{question.key}"
        yield from _check_condition(f"{path}.only_if", question, form.questions[:index])
        yield from _check_question_options(path, question)
        if not _KEY.fullmatch(question.key):
            yield Fault("form.questions", "question_key", {"given": question.key})
        yield from check_text(f"{path}.label", question.label, limits.TEXT_MAX_CHARS)
        if question.kind is QuestionKind.PERMISSION and question.required:
            yield Fault(f"{path}.required", "required_permission")
        if (question.kind in (QuestionKind.CHOICE, QuestionKind.MULTIPLE)) != bool(question.choices):
            yield Fault(f"{path}.choices", "choices_and_kind")
        if len(question.choices) > limits.CHOICES_MAX:
            yield Fault(
                f"{path}.choices",
                "many_counted",
                {"count": len(question.choices), "most": limits.CHOICES_MAX},
            )
        for key, label in question.choices.items():
            if not 1 <= len(key) <= limits.SLUG_MAX_CHARS:
                yield Fault(f"{path}.choices", "choice_key", {"given": key})
            yield from check_text(f"{path}.choices.{key}", label, limits.TEXT_MAX_CHARS)


def _check_reminders(hours: tuple[int, ...]) -> Iterator[Fault]:
    if len(hours) > limits.REMINDERS_MAX:
        yield Fault("reminders", "many_entries", {"count": len(hours), "most": limits.REMINDERS_MAX})
    if len(set(hours)) != len(hours):
        yield Fault("reminders", "hours_twice")
    for lead_h in hours:
        if not 1 <= lead_h <= limits.REMINDER_MAX_H:
            yield Fault("reminders", "reminder_hours", {"given": lead_h, "most": limits.REMINDER_MAX_H})


def _check_ranges(spec: EventSpec, *names: str) -> Iterator[Fault]:
    for name in names:
        setting = SETTINGS[name]
        value = getattr(spec, setting.attribute)
        if value is not None and not setting.least <= value <= setting.most:
            code = "outside_one_to" if setting.least else "outside_zero_to"
            yield Fault(name, code, {"given": value, "most": setting.most})


def _check_quantity_discounts(spec: EventSpec) -> Iterator[Fault]:
    main_type_keys = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.addon_to is None}
    if len(spec.quantity_discounts) > limits.QUANTITY_DISCOUNTS_MAX:
        yield Fault("quantity_discounts", "too_many", {"most": limits.QUANTITY_DISCOUNTS_MAX})
    for index, discount in enumerate(spec.quantity_discounts):
        path = f"quantity_discounts.{index}"
        maximum = spec.tickets_per_registration
        if not 1 < discount.min_tickets <= maximum:
            yield Fault(
                f"{path}.min_tickets", "discount_tickets", {"given": discount.min_tickets, "most": maximum}
            )
        if not 1 <= discount.percent <= 100:
            yield Fault(f"{path}.percent", "outside_one_to", {"given": discount.percent, "most": 100})
        for key in discount.ticket_types:
            if key not in main_type_keys:
                yield Fault(f"{path}.categories", "discount_category", {"given": key})


def _check_sale_settings(spec: EventSpec) -> Iterator[Fault]:
    yield from _check_quantity_discounts(spec)
    yield from _check_ranges(spec, "seats_per_registration")
    if spec.tickets_per_person is not None and spec.tickets_per_person < 1:
        yield Fault("seats_per_person", "below_one", {"given": spec.tickets_per_person})
    if (limit := spec.unpaid_limit) is not None:
        if not 1 <= (percent := limit.network_percent) <= 100:
            yield Fault("unpaid_limit.network_percent", "outside_one_to", {"given": percent, "most": 100})
        if limit.mailbox_tickets < 1:
            yield Fault("unpaid_limit.mailbox_seats", "below_one", {"given": limit.mailbox_tickets})
    if spec.waitlist is not None and not 1 <= spec.waitlist.size <= limits.WAITLIST_MAX:
        yield Fault(
            "waitlist.size", "outside_one_to", {"given": spec.waitlist.size, "most": limits.WAITLIST_MAX}
        )
    if spec.holds is not None and not limits.HOLD_TTL_MIN_S <= spec.holds.ttl_s <= limits.HOLD_TTL_MAX_S:
        yield Fault(
            "holds.ttl_s",
            "hold_seconds",
            {"given": spec.holds.ttl_s, "least": limits.HOLD_TTL_MIN_S, "most": limits.HOLD_TTL_MAX_S},
        )
    if len(spec.access_codes) > limits.ACCESS_CODES_MAX:
        yield Fault(
            "access_codes", "many_counted", {"count": len(spec.access_codes), "most": limits.ACCESS_CODES_MAX}
        )
    if len({code.hash for code in spec.access_codes}) != len(spec.access_codes):
        yield Fault("access_codes", "code_twice")
    yield from _check_reminders(spec.reminders or ())
    type_keys = {ticket_type.key for ticket_type in spec.ticket_types}
    for index, code in enumerate(spec.access_codes):
        if len(code.label) > limits.TEXT_MAX_CHARS:
            yield Fault(
                f"access_codes.{index}.label",
                "many_characters",
                {"count": len(code.label), "most": limits.TEXT_MAX_CHARS},
            )
        if code.uses is not None and code.uses < 1:
            yield Fault(f"access_codes.{index}.uses", "below_one", {"given": code.uses})
        for key in code.ticket_types:
            if key not in type_keys:
                yield Fault(f"access_codes.{index}.categories", "code_category", {"given": key})


def _check_approval(spec: EventSpec) -> Iterator[Fault]:
    """Validate approval settings. A series allows none, as its bookings must be seated immediately."""
    yield from _check_ranges(spec, "approval_days")
    in_series = spec.series is not None
    if in_series and spec.needs_approval:
        yield Fault("needs_approval", "approval_in_series")
    for ticket_type in spec.ticket_types:
        path = f"categories.{ticket_type.key}.needs_approval"
        if ticket_type.needs_approval and ticket_type.addon_to is not None:
            yield Fault(path, "approval_of_addon")
        elif ticket_type.needs_approval and in_series:
            yield Fault(path, "approval_in_series")


def _check_memberships(spec: EventSpec) -> Iterator[Fault]:
    """Validate the ticket types that require a list. Add-ons can be chosen later, without any proof."""
    for ticket_type in spec.ticket_types:
        terms = ticket_type.membership
        if terms is None:
            continue
        path = f"categories.{ticket_type.key}.membership"
        if not ticket_type.is_for_people:
            yield Fault(path, "membership_of_addon")
        if not 1 <= terms.per_member <= limits.TICKETS_PER_REGISTRATION_MAX:
            params = {"given": terms.per_member, "most": limits.TICKETS_PER_REGISTRATION_MAX}
            yield Fault(f"{path}.per_member", "outside_one_to", params)


def _check_entry_hours(spec: EventSpec) -> Iterator[Fault]:
    for ticket_type in spec.ticket_types:
        hours = ticket_type.entry_hours
        for name, clock in (("from", hours.starts), ("until", hours.ends)) if hours else ():
            if not _TIME_OF_DAY.fullmatch(clock):
                yield Fault(f"categories.{ticket_type.key}.entry_hours.{name}", "no_clock", {"given": clock})


def _check_draw(spec: EventSpec) -> Iterator[Fault]:
    """Validate the settings of the draw."""
    draw = spec.draw
    if draw is None:
        return
    if not 1 <= draw.payment_days <= limits.PAYMENT_DAYS_MAX:
        params = {"given": draw.payment_days, "most": limits.PAYMENT_DAYS_MAX}
        yield Fault("draw.payment_days", "outside_one_to", params)
    if not any(_check_times(spec)) and not 0 <= draw.closes_ms < spec.planned_start_ms():
        yield Fault("draw.closes_ms", "draw_after_start")
    if spec.takes_applications:
        yield Fault("draw", "draw_with_approval")
    if spec.slot_rows:
        yield Fault("draw", "draw_with_slots")
    if spec.invited_only:
        yield Fault("draw", "draw_invited_only")
    if spec.series is not None or spec.sells_passes:
        yield Fault("draw", "draw_in_series")
    # A price step, such as regular, goes on sale `after` another, such as early bird. If the earlier step has
    # a pool of its own, it can sell out during the draw, and luck would decide the price.
    steps = ((spec.ticket_type(later.after), later) for later in spec.ticket_types if later.after is not None)
    if any(earlier and not set(earlier.pools) <= set(later.pools) for earlier, later in steps):
        yield Fault("draw", "draw_price_steps")


def allows_draw(spec: EventSpec) -> bool:
    """Whether nothing in the event rules out a draw."""
    return not any(_check_draw(replace(spec, draw=Draw(closes_ms=0))))


def check_entered_draw(event: Event, new: EventSpec, now_ms: int) -> list[Fault]:
    """Return the faults of changing a draw that has entries, or whose list of entries is final."""
    old_draw = event.spec.draw
    new_draw = new.draw
    if old_draw is None:
        return []
    if new_draw is None:
        return [Fault("draw", "draw_fixed")]
    # These two fix the source of the draw's randomness, so a change could steer the result.
    if (new_draw.beacon, new_draw.commitment) != (old_draw.beacon, old_draw.commitment):
        return [Fault("draw.beacon", "draw_fixed")]
    if new_draw.closes_ms != old_draw.closes_ms and event.draw_phase(now_ms) is not DrawPhase.OPEN:
        return [Fault("draw.closes_ms", "draw_closed")]
    if new_draw.closes_ms < old_draw.closes_ms:  # unverified entrants would not be notified
        return [Fault("draw.closes_ms", "draw_earlier")]
    is_running = event.draw_phase(now_ms) in (DrawPhase.CLOSED, DrawPhase.DRAWING)
    if old_draw.proves_winners and is_running and new.pools != event.spec.pools:
        return [Fault("pools", "draw_seats_fixed")]
    return []


def _check_addons(spec: EventSpec) -> Iterator[Fault]:
    main_type_keys = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.addon_to is None}
    if spec.ticket_types and not main_type_keys:
        yield Fault("categories", "only_addons")
    for ticket_type in spec.ticket_types:
        path = f"categories.{ticket_type.key}"
        for key in ticket_type.addon_to or ():
            if key not in main_type_keys:
                yield Fault(f"{path}.addon_to", "addon_without_ticket", {"given": key})
        if ticket_type.group is not None:
            if ticket_type.addon_to is None:
                yield Fault(f"{path}.group", "group_without_addon")
            if not _KEY.fullmatch(ticket_type.group):
                yield Fault(f"{path}.group", "key_characters", {"given": ticket_type.group})
        if ticket_type.after is not None and (
            ticket_type.after == ticket_type.key or ticket_type.after not in main_type_keys
        ):
            yield Fault(f"{path}.after", "no_ticket_before", {"given": ticket_type.after})
        if not 0 <= ticket_type.tax_bp <= 10_000:
            yield Fault(f"{path}.tax_bp", "tax_rate", {"given": ticket_type.tax_bp})
        yield from _check_minimum_price(path, ticket_type)
        yield from _check_tax_parts(path, ticket_type)
        if ticket_type.summary is not None:
            yield from check_text(f"{path}.summary", ticket_type.summary, limits.DESCRIPTION_MAX_CHARS)
    type_keys = {ticket_type.key for ticket_type in spec.ticket_types}
    for question in spec.form.questions:
        path = f"form.questions.{question.key}.asked_with"
        if question.asked_with and question.scope is not QuestionScope.TICKET:
            yield Fault(path, "asked_with_scope")
        for key in question.asked_with:
            if key not in type_keys:
                yield Fault(path, "not_a_category", {"given": key})


def _check_minimum_price(path: str, ticket_type: TicketType) -> Iterator[Fault]:
    if ticket_type.minimum_minor is None:
        return
    if ticket_type.addon_to is not None:
        yield Fault(f"{path}.minimum_minor", "minimum_of_addon")
    if not 0 <= ticket_type.minimum_minor <= ticket_type.price_minor:
        yield Fault(f"{path}.minimum_minor", "minimum_above_price", {"given": ticket_type.minimum_minor})


def _check_tax_parts(type_path: str, ticket_type: TicketType) -> Iterator[Fault]:
    """Validate the parts of a price that have their own tax rates, such as a meal included in a ticket."""
    parts = ticket_type.tax_parts
    maximum = limits.TAX_PARTS_MAX
    remaining_minor = ticket_type.price_minor
    if len(parts) > maximum:
        yield Fault(f"{type_path}.tax_parts", "many_entries", {"count": len(parts), "most": maximum})
    for index, part in enumerate(parts):
        part_path = f"{type_path}.tax_parts.{index}"
        yield from check_text(f"{part_path}.title", part.title, limits.TEXT_MAX_CHARS)
        if not 0 <= part.price_minor <= remaining_minor:
            yield Fault(
                f"{part_path}.amount_minor",
                "outside_zero_to",
                {"given": part.price_minor, "most": remaining_minor},
            )
        remaining_minor -= max(0, part.price_minor)
        if not 0 <= part.rate_bp <= 10_000:
            yield Fault(f"{part_path}.rate_bp", "tax_rate", {"given": part.rate_bp})
    # Whatever a buyer pays above the ticket's worth is a donation.
    worth_minor = ticket_type.worth_minor
    maximum = limits.PRICE_MAX_MINOR
    if worth_minor is not None and not 0 <= worth_minor <= maximum:
        yield Fault(f"{type_path}.worth_minor", "outside_zero_to", {"given": worth_minor, "most": maximum})


def _check_codes(spec: EventSpec) -> Iterator[Fault]:
    batches = spec.code_batches
    if len(batches) > limits.CODE_BATCHES_MAX:
        yield Fault("code_batches", "many_entries", {"count": len(batches), "most": limits.CODE_BATCHES_MAX})
    if len({batch.batch for batch in batches}) != len(batches):
        yield Fault("code_batches", "batch_twice")
    type_keys = {ticket_type.key for ticket_type in spec.ticket_types}
    for batch in batches:
        path = f"code_batches.{batch.batch}"
        if not _KEY.fullmatch(batch.batch):
            yield Fault("code_batches", "key_characters", {"given": batch.batch})
        if not 1 <= batch.count <= limits.CODES_PER_BATCH_MAX:
            yield Fault(
                f"{path}.count", "outside_one_to", {"given": batch.count, "most": limits.CODES_PER_BATCH_MAX}
            )
        if len(batch.effect.label) > limits.TEXT_MAX_CHARS:
            yield Fault(f"{path}.label", "too_long", {"most": limits.TEXT_MAX_CHARS})
        for key in batch.effect.ticket_types:
            if key not in type_keys:
                yield Fault(f"{path}.categories", "not_a_category", {"given": key})
        yield from _check_code_terms(path, batch.effect)
    for index, code in enumerate(spec.access_codes):
        yield from _check_code_terms(f"access_codes.{index}", code)


def _check_code_terms(path: str, code: AccessCode) -> Iterator[Fault]:
    if code.valid is not None:
        yield from _check_window(f"{path}.valid", code.valid)
    if code.discount is not None:
        yield from _check_discount(f"{path}.discount", code.discount)


def _check_discount(path: str, discount: Discount) -> Iterator[Fault]:
    maximum = 10_000 if discount.kind is DiscountKind.PERCENT else limits.PRICE_MAX_MINOR
    if not 0 <= discount.value <= maximum:
        yield Fault(f"{path}.value", "outside_zero_to", {"given": discount.value, "most": maximum})


def _check_check_in_lists(spec: EventSpec) -> Iterator[Fault]:
    lists = spec.check_in_lists
    if len(lists) > limits.CHECK_IN_LISTS_MAX:
        yield Fault(
            "check_in_lists", "many_entries", {"count": len(lists), "most": limits.CHECK_IN_LISTS_MAX}
        )
    if len({check_in_list.key for check_in_list in lists}) != len(lists):
        yield Fault("check_in_lists", "list_twice")
    for check_in_list in lists:
        path = f"check_in_lists.{check_in_list.key}"
        if not _KEY.fullmatch(check_in_list.key):
            yield Fault("check_in_lists", "key_characters", {"given": check_in_list.key})
        yield from check_text(f"{path}.title", check_in_list.title, limits.TEXT_MAX_CHARS)
        for key in check_in_list.ticket_types:
            if spec.ticket_type(key) is None:
                yield Fault(f"{path}.categories", "not_a_category", {"given": key})
        if not 0 <= check_in_list.times <= limits.CHECK_INS_PER_TICKET_MAX:
            yield Fault(
                f"{path}.times",
                "list_times",
                {"given": check_in_list.times, "most": limits.CHECK_INS_PER_TICKET_MAX},
            )
        if check_in_list.window is not None:
            yield from _check_window(f"{path}.window", check_in_list.window)


def _check_programme(spec: EventSpec) -> Iterator[Fault]:
    programme = spec.programme
    if len(programme) > limits.PROGRAMME_MAX:
        yield Fault("programme", "many_entries", {"count": len(programme), "most": limits.PROGRAMME_MAX})
    for index, item in enumerate(programme):
        path = f"programme.{index}"
        if not _TIME_OF_DAY.fullmatch(item.time):
            yield Fault(f"{path}.time", "no_clock", {"given": item.time})
        maximum = limits.PROGRAMME_DAYS_MAX
        if not 1 <= item.day <= maximum:
            yield Fault(f"{path}.day", "outside_one_to", {"given": item.day, "most": maximum})
        yield from check_text(f"{path}.title", item.title, limits.TEXT_MAX_CHARS)
        if item.details is not None:
            yield from check_text(f"{path}.details", item.details, limits.TEXT_MAX_CHARS)
        if item.slots is not None:
            yield from _check_slot_row(f"{path}.slots", item.slots, spec)
    if (count := sum(row.count for row in spec.slot_rows)) > limits.SLOTS_MAX:
        yield Fault("programme", "many_slots", {"given": count, "most": limits.SLOTS_MAX})


def _check_slot_row(path: str, row: SlotRow, spec: EventSpec) -> Iterator[Fault]:
    """Validate a row of bookable time slots, such as six tours of 30 minutes."""
    if not _KEY.fullmatch(row.key):
        yield Fault(f"{path}.key", "key_characters", {"given": row.key})
    # Each row and each day has a check-in list with its own key, so all these keys must differ.
    list_keys = [other.key for other in spec.slot_rows] + [
        check_in_list.key for check_in_list in spec.check_in_lists
    ]
    if list_keys.count(row.key) > 1 or spec.day(row.key):
        yield Fault(f"{path}.key", "slot_key_taken", {"given": row.key})
    for field, value, maximum in (
        ("minutes", row.minutes, limits.SLOT_ROW_MINUTES_MAX),
        ("count", row.count, len(row.offsets) or limits.SLOT_ROW_MINUTES_MAX // max(1, row.minutes)),
        ("capacity", row.capacity, limits.CAPACITY_MAX),
        ("min_people", row.min_people, max(1, row.capacity) if row.exclusive else 1),
        *(("closed", number, row.count) for number in row.closed),
        *(("weekdays", number, 7) for number in row.weekdays),
    ):
        if not 1 <= value <= maximum:
            yield Fault(f"{path}.{field}", "outside_one_to", {"given": value, "most": maximum})
    # `numbering` orders the first slots by time: (3, 1, 2) if a third slot was inserted at the start.
    if sorted(row.numbering) != list(range(1, min(len(row.numbering), row.count) + 1)):
        yield Fault(f"{path}.numbering", "slot_numbering")
    # Each slot needs an offset. The offsets must begin at 0, rise strictly and stay below the limit.
    later_offsets = sorted({offset for offset in row.offsets if 0 < offset < limits.SLOT_ROW_MINUTES_MAX})
    if row.offsets and (row.offsets != (0, *later_offsets) or len(row.offsets) != row.count):
        yield Fault(f"{path}.offsets", "slot_offsets")
    if row.exclusive and spec.is_addon_row(row):
        yield Fault(f"{path}.exclusive", "slot_exclusive")
    for key in row.ticket_types:
        if spec.ticket_type(key) is None:
            yield Fault(f"{path}.categories", "not_a_category", {"given": key})
    # A row is booked with a single add-on, or with ticket types and all their later price steps.
    next_price_steps = {
        ticket_type.key for ticket_type in spec.ticket_types if ticket_type.after in row.ticket_types
    }
    shares_addon_row = len(row.ticket_types) > 1 and spec.is_addon_row(row)
    if not row.ticket_types or shares_addon_row or not next_price_steps <= set(row.ticket_types):
        yield Fault(f"{path}.categories", "slot_categories")
    if (spec.days or row.day) and spec.day(row.day) is None:
        yield Fault(f"{path}.day", "not_a_day", {"given": row.day or ""})
    if row.place is not None:
        yield from check_text(f"{path}.place", row.place, limits.TEXT_MAX_CHARS)


def check_booked_slots(old: EventSpec, new: EventSpec, taken: Mapping[str, int]) -> list[Fault]:
    """Reject closing slots with bookings, which only the job that refunds them may do."""
    booked = {slot.key for slot in event_slots(old) if taken.get(slot.key) and not slot.is_closed}
    closed = (slot.key for slot in event_slots(new) if slot.is_closed and slot.key in booked)
    return [Fault("programme", "slot_booked", {"given": key}) for key in closed]


def _check_valid_days(spec: EventSpec) -> Iterator[Fault]:
    for ticket_type in spec.ticket_types:
        path = f"categories.{ticket_type.key}.days"
        if ticket_type.valid_days is not None and ticket_type.addon_to is not None:
            yield Fault(path, "days_of_addon")
        for key in ticket_type.valid_days or ():
            if spec.day(key) is None:
                yield Fault(path, "not_a_day", {"given": key})


def _check_payment(spec: EventSpec) -> Iterator[Fault]:
    fault_code = check_steps(spec)
    if fault_code is not None:
        yield Fault("refund_steps", fault_code, {"most": limits.REFUND_STEPS_MAX})
    if spec.payment is None:
        return
    if spec.holds is not None:
        yield Fault("holds", "holds_and_payment")
    currencies = {ticket_type.currency for ticket_type in spec.ticket_types if ticket_type.may_cost}
    if len(currencies) > 1:
        yield Fault("payment", "one_currency", {"count": len(currencies)})
    if currencies and not any((spec.payment.at_door, spec.payment.transfer, spec.payment.online)):
        yield Fault("payment", "no_way_to_pay")
    if spec.payment.online is not None:
        yield from _check_online(spec.payment.online)
    if spec.payment.transfer is not None:
        yield from _check_transfer(spec.payment.transfer)


def _check_online(online: OnlinePayment) -> Iterator[Fault]:
    minimum, maximum = limits.ONLINE_HOLD_MINUTES_MIN, limits.ONLINE_HOLD_MINUTES_MAX
    for name, minutes in (("minutes", online.minutes), ("waitlist_minutes", online.waitlist_minutes)):
        if not minimum <= minutes <= maximum:
            params = {"given": minutes, "least": minimum, "most": maximum}
            yield Fault(f"payment.online.{name}", "payment_minutes", params)


def _check_transfer(transfer: BankTransfer) -> Iterator[Fault]:
    for field, text in (("account_holder", transfer.account_holder), ("iban", transfer.iban)):
        if not text.strip():
            yield Fault(f"payment.transfer.{field}", "no_account")
        if len(text) > limits.TEXT_MAX_CHARS:
            yield Fault(f"payment.transfer.{field}", "too_long", {"most": limits.TEXT_MAX_CHARS})
    if not 1 <= transfer.days <= limits.PAYMENT_DAYS_MAX:
        yield Fault(
            "payment.transfer.days", "payment_days", {"given": transfer.days, "most": limits.PAYMENT_DAYS_MAX}
        )
    if not 0 <= transfer.remind_days < max(1, transfer.days):
        yield Fault("payment.transfer.remind_days", "remind_days", {"given": transfer.remind_days})
    if not 0 <= transfer.ends_days <= limits.PAYMENT_DAYS_MAX:
        params = {"given": transfer.ends_days, "most": limits.PAYMENT_DAYS_MAX}
        yield Fault("payment.transfer.ends_days", "transfer_ends_days", params)
    if transfer.instructions is not None:
        yield from check_text(
            "payment.transfer.instructions", transfer.instructions, limits.DESCRIPTION_MAX_CHARS
        )


def _check_invitations(spec: EventSpec) -> Iterator[Fault]:
    if spec.invited_only and spec.series is not None:
        yield Fault("invited_only", "invited_series")
