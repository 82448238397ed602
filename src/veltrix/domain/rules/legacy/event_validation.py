"""Validates an event's specification and its changes, under the frozen rules versions 1 to 10.

The steps in `steps/events.py` call this when they decide a command, and record the first fault. Each fault
names the field and the problem.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple
from zoneinfo import ZoneInfo

from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    Discount,
    DiscountKind,
    EventSpec,
    Form,
    OnlinePayment,
    QuestionKind,
    QuestionScope,
    Text,
    TicketType,
    Window,
)
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.refunds import check_steps


class Fault(NamedTuple):
    """What is wrong with a field. `code` is the key of the message in `faults.toml`."""

    field: str
    code: str
    params: Mapping[str, object] = {}


_KEY = re.compile(r"[a-z0-9](?:[a-z0-9_-]{0,62}[a-z0-9])?")
_LANGUAGE_TAG = re.compile(r"[a-zA-Z]{2,8}(?:-[a-zA-Z0-9]{1,8})*")
_LOCAL_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d(?::\d\d)?")
_CLOCK = re.compile(r"(?:[01]\d|2[0-3]):[0-5]\d", re.ASCII)
_CURRENCY = re.compile(r"[A-Z]{3}")
# Names in the zone database that are not places: the machine's own zone, and clocks that count leap seconds.
_PSEUDO_ZONE = re.compile(r"localtime$|posixrules$|Factory$|posix/|right/")
_RESOURCE_ERRNOS = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EIO)
_INSTANT_MAX_MS = 253_402_300_799_999
"""The end of the year 9999: what ISO 8601 and RFC 3339 can write."""


def check_spec(spec: EventSpec) -> list[Fault]:
    """Everything that is wrong with a specification by itself; empty when it is sound."""
    return [
        *_check_identity(spec),
        *_check_times(spec),
        *_check_capacity(spec),
        *_check_form(spec.form),
        *_check_rules(spec),
        *_check_addons(spec),
        *_check_codes(spec),
        *_check_payment(spec),
        *_check_check_in_lists(spec),
        *_check_programme(spec),
    ]


def check_change(old: EventSpec, new: EventSpec, *, published: bool) -> list[Fault]:
    """Return the faults of changing `old` into `new`. A published event must keep its pools and types."""
    faults = check_spec(new)
    if new.form.version < old.form.version:
        faults.append(Fault("form.version", "form_version_low", {"least": old.form.version}))
    if new.form.questions != old.form.questions and new.form.version == old.form.version:
        faults.append(Fault("form.version", "form_version_same", {"least": old.form.version + 1}))
    if new.slug != old.slug:
        faults.append(Fault("slug", "slug_fixed", {"given": old.slug}))
    if not published:
        return faults
    pools = {pool.key for pool in new.pools}
    faults.extend(
        Fault("pools", "pool_missing", {"given": pool.key}) for pool in old.pools if pool.key not in pools
    )
    for before in old.ticket_types:
        after = new.ticket_type(before.key)
        if after is None:
            faults.append(Fault("categories", "category_missing", {"given": before.key}))
            continue
        if after.pools != before.pools:
            faults.append(Fault(f"categories.{before.key}.pools", "pools_fixed"))
        if (after.addon_to is None) != (before.addon_to is None):
            faults.append(Fault(f"categories.{before.key}.addon_to", "published_fixed"))
        if after.currency != before.currency:
            faults.append(Fault(f"categories.{before.key}.currency", "published_fixed"))
        if after.pass_terms != before.pass_terms:
            faults.append(Fault(f"categories.{before.key}.card", "published_fixed"))
    return faults


def _check_text(name: str, text: Text, most: int) -> Iterator[Fault]:
    if not text.values:
        yield Fault(name, "no_text")
        return
    if len(text.values) > limits.LANGUAGES_MAX:
        yield Fault(name, "many_languages", {"count": len(text.values), "most": limits.LANGUAGES_MAX})
    if text.default not in text.values:
        yield Fault(f"{name}.default", "default_no_text", {"given": text.default})
    for tag, value in text.values.items():
        if not _LANGUAGE_TAG.fullmatch(tag):
            yield Fault(f"{name}.values", "language_tag", {"given": tag})
        if not value.strip():
            yield Fault(f"{name}.values.{tag}", "blank_text")
        if len(value) > most:
            yield Fault(f"{name}.values.{tag}", "many_characters", {"count": len(value), "most": most})


def _check_identity(spec: EventSpec) -> Iterator[Fault]:
    if not _KEY.fullmatch(spec.slug) or len(spec.slug) > limits.SLUG_MAX_CHARS:
        yield Fault("slug", "no_slug", {"given": spec.slug})
    yield from _check_text("title", spec.title, limits.TEXT_MAX_CHARS)
    if spec.description is not None:
        yield from _check_text("description", spec.description, limits.DESCRIPTION_MAX_CHARS)
    if spec.venue is not None:
        yield from _check_text("venue", spec.venue, limits.TEXT_MAX_CHARS)
    for tag in spec.languages:
        if not _LANGUAGE_TAG.fullmatch(tag):
            yield Fault("languages", "language_tag", {"given": tag})


def _check_times(spec: EventSpec) -> Iterator[Fault]:
    try:
        if _PSEUDO_ZONE.match(spec.time_zone):
            raise ValueError(spec.time_zone)
        ZoneInfo(spec.time_zone)
    except (ValueError, OSError, KeyError) as error:
        if isinstance(error, OSError) and error.errno in _RESOURCE_ERRNOS:
            raise  # the zone may exist
        yield Fault("time_zone", "no_time_zone", {"given": spec.time_zone})
        return
    instants: dict[str, int] = {}
    for name, local in (("starts_local", spec.starts_local), ("ends_local", spec.ends_local)):
        try:
            if not _LOCAL_TIME.fullmatch(local):
                raise ValueError(local)
            instants[name] = instant_ms(local, spec.time_zone)
        except (ValueError, OverflowError):
            yield Fault(name, "no_local_time", {"given": local})
        else:
            if not 0 <= instants[name] <= _INSTANT_MAX_MS:
                yield Fault(name, "time_out_of_range", {"given": local})
    if len(instants) == 2 and spec.planned_end_ms() <= spec.planned_start_ms():
        yield Fault("ends_local", "ends_before_start")
    if len(spec.windows) > limits.WINDOWS_MAX:
        yield Fault("windows", "many_entries", {"count": len(spec.windows), "most": limits.WINDOWS_MAX})
    for index, window in enumerate(spec.windows):
        yield from _check_window(f"windows.{index}", window)


def _check_window(name: str, window: Window) -> Iterator[Fault]:
    if not all(0 <= instant <= _INSTANT_MAX_MS for instant in (window.opens_ms or 0, window.closes_ms or 0)):
        yield Fault(name, "window_out_of_range")
    if window.opens_ms is not None and window.closes_ms is not None and window.closes_ms <= window.opens_ms:
        yield Fault(name, "window_reversed")


def _check_capacity(spec: EventSpec) -> Iterator[Fault]:
    if not 1 <= len(spec.pools) <= limits.POOLS_MAX:
        yield Fault("pools", "entries_out_of_range", {"count": len(spec.pools), "most": limits.POOLS_MAX})
    keys = {pool.key for pool in spec.pools}
    if len(keys) != len(spec.pools):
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
        yield from _check_ticket_type(ticket_type, keys)


def _check_ticket_type(ticket_type: TicketType, pools: set[str]) -> Iterator[Fault]:
    name = f"categories.{ticket_type.key}"
    if not _KEY.fullmatch(ticket_type.key):
        yield Fault("categories", "invalid_key", {"given": ticket_type.key})
    yield from _check_text(f"{name}.title", ticket_type.title, limits.TEXT_MAX_CHARS)
    if not 1 <= len(ticket_type.pools) <= limits.POOLS_PER_TICKET_TYPE_MAX:
        yield Fault(
            f"{name}.pools",
            "pools_of_category",
            {"count": len(ticket_type.pools), "most": limits.POOLS_PER_TICKET_TYPE_MAX},
        )
    if len(set(ticket_type.pools)) != len(ticket_type.pools):
        yield Fault(f"{name}.pools", "pool_named_twice")
    for pool in ticket_type.pools:
        if pool not in pools:
            yield Fault(f"{name}.pools", "no_pool", {"given": pool})
    if not 0 <= ticket_type.price_minor <= limits.PRICE_MAX_MINOR:
        yield Fault(f"{name}.price_minor", "price_out_of_range", {"given": ticket_type.price_minor})
    if not _CURRENCY.fullmatch(ticket_type.currency):
        yield Fault(f"{name}.currency", "currency_code", {"given": ticket_type.currency})
    if ticket_type.window is not None:
        yield from _check_window(f"{name}.window", ticket_type.window)
    if ticket_type.pass_terms is not None:
        yield from _check_pass(f"{name}.card", ticket_type)


def _check_pass(name: str, ticket_type: TicketType) -> Iterator[Fault]:
    pass_terms = ticket_type.pass_terms
    assert pass_terms is not None, "only cards are checked"
    if ticket_type.addon_to is not None:
        yield Fault(name, "no_card_addon")
    if not 1 <= pass_terms.visits <= limits.PASS_VISITS_MAX:
        yield Fault(
            f"{name}.visits",
            "outside_one_to",
            {"given": pass_terms.visits, "most": limits.PASS_VISITS_MAX},
        )
    if not 1 <= pass_terms.months <= limits.PASS_MONTHS_MAX:
        yield Fault(
            f"{name}.months",
            "outside_one_to",
            {"given": pass_terms.months, "most": limits.PASS_MONTHS_MAX},
        )
    if not _KEY.fullmatch(pass_terms.visit_ticket_type):
        yield Fault(f"{name}.ticket", "invalid_key", {"given": pass_terms.visit_ticket_type})


def _check_form(form: Form) -> Iterator[Fault]:
    if not 1 <= form.min_version <= form.version:
        yield Fault("form.min_version", "form_min_version", {"given": form.min_version, "most": form.version})
    if len(form.questions) > limits.QUESTIONS_MAX:
        yield Fault(
            "form.questions", "many_counted", {"count": len(form.questions), "most": limits.QUESTIONS_MAX}
        )
    if len({question.key for question in form.questions}) != len(form.questions):
        yield Fault("form.questions", "question_twice")
    for question in form.questions:
        name = f"form.questions.{question.key}"
        if not _KEY.fullmatch(question.key):
            yield Fault("form.questions", "question_key", {"given": question.key})
        yield from _check_text(f"{name}.label", question.label, limits.TEXT_MAX_CHARS)
        if question.kind is QuestionKind.PERMISSION and question.required:
            yield Fault(f"{name}.required", "required_permission")
        if (question.kind in (QuestionKind.CHOICE, QuestionKind.MULTIPLE)) != bool(question.choices):
            yield Fault(f"{name}.choices", "choices_and_kind")
        if len(question.choices) > limits.CHOICES_MAX:
            yield Fault(
                f"{name}.choices",
                "many_counted",
                {"count": len(question.choices), "most": limits.CHOICES_MAX},
            )
        for key, label in question.choices.items():
            if not 1 <= len(key) <= limits.SLUG_MAX_CHARS:
                yield Fault(f"{name}.choices", "choice_key", {"given": key})
            yield from _check_text(f"{name}.choices.{key}", label, limits.TEXT_MAX_CHARS)


def _check_reminders(hours: tuple[int, ...]) -> Iterator[Fault]:
    if len(hours) > limits.REMINDERS_MAX:
        yield Fault("reminders", "many_entries", {"count": len(hours), "most": limits.REMINDERS_MAX})
    if len(set(hours)) != len(hours):
        yield Fault("reminders", "hours_twice")
    for each in hours:
        if not 1 <= each <= limits.REMINDER_MAX_H:
            yield Fault("reminders", "reminder_hours", {"given": each, "most": limits.REMINDER_MAX_H})


def _check_rules(spec: EventSpec) -> Iterator[Fault]:
    if not 1 <= spec.tickets_per_registration <= limits.TICKETS_PER_REGISTRATION_MAX:
        yield Fault(
            "seats_per_registration",
            "outside_one_to",
            {"given": spec.tickets_per_registration, "most": limits.TICKETS_PER_REGISTRATION_MAX},
        )
    if spec.tickets_per_person is not None and spec.tickets_per_person < 1:
        yield Fault("seats_per_person", "below_one", {"given": spec.tickets_per_person})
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
    keys = {ticket_type.key for ticket_type in spec.ticket_types}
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
            if key not in keys:
                yield Fault(f"access_codes.{index}.categories", "code_category", {"given": key})


def _check_addons(spec: EventSpec) -> Iterator[Fault]:
    admission_type_keys = {
        ticket_type.key for ticket_type in spec.ticket_types if ticket_type.addon_to is None
    }
    if spec.ticket_types and not admission_type_keys:
        yield Fault("categories", "only_addons")
    for ticket_type in spec.ticket_types:
        name = f"categories.{ticket_type.key}"
        for key in ticket_type.addon_to or ():
            if key not in admission_type_keys:
                yield Fault(f"{name}.addon_to", "addon_without_ticket", {"given": key})
        if ticket_type.group is not None:
            if ticket_type.addon_to is None:
                yield Fault(f"{name}.group", "group_without_addon")
            if not _KEY.fullmatch(ticket_type.group):
                yield Fault(f"{name}.group", "key_characters", {"given": ticket_type.group})
        if ticket_type.after is not None and (
            ticket_type.after == ticket_type.key or ticket_type.after not in admission_type_keys
        ):
            yield Fault(f"{name}.after", "no_ticket_before", {"given": ticket_type.after})
        if not 0 <= ticket_type.tax_bp <= 10_000:
            yield Fault(f"{name}.tax_bp", "tax_rate", {"given": ticket_type.tax_bp})
        yield from _check_minimum(name, ticket_type)
        yield from _check_parts(name, ticket_type)
        if ticket_type.summary is not None:
            yield from _check_text(f"{name}.summary", ticket_type.summary, limits.DESCRIPTION_MAX_CHARS)
    keys = {ticket_type.key for ticket_type in spec.ticket_types}
    for question in spec.form.questions:
        name = f"form.questions.{question.key}.asked_with"
        if question.asked_with and question.scope is not QuestionScope.TICKET:
            yield Fault(name, "asked_with_scope")
        for key in question.asked_with:
            if key not in keys:
                yield Fault(name, "not_a_category", {"given": key})


def _check_minimum(name: str, ticket_type: TicketType) -> Iterator[Fault]:
    if ticket_type.minimum_minor is None:
        return
    if ticket_type.addon_to is not None:
        yield Fault(f"{name}.minimum_minor", "minimum_of_addon")
    if not 0 <= ticket_type.minimum_minor <= ticket_type.price_minor:
        yield Fault(f"{name}.minimum_minor", "minimum_above_price", {"given": ticket_type.minimum_minor})


def _check_parts(name: str, ticket_type: TicketType) -> Iterator[Fault]:
    """Parts with a tax rate of their own cost no more than the ticket."""
    parts, left_minor = ticket_type.tax_parts, ticket_type.price_minor
    if len(parts) > limits.TAX_PARTS_MAX:
        yield Fault(f"{name}.tax_parts", "many_entries", {"count": len(parts), "most": limits.TAX_PARTS_MAX})
    for index, part in enumerate(parts):
        part_field = f"{name}.tax_parts.{index}"
        yield from _check_text(f"{part_field}.title", part.title, limits.TEXT_MAX_CHARS)
        if not 0 <= part.price_minor <= left_minor:
            yield Fault(
                f"{part_field}.amount_minor",
                "outside_zero_to",
                {"given": part.price_minor, "most": left_minor},
            )
        left_minor -= max(0, part.price_minor)
        if not 0 <= part.rate_bp <= 10_000:
            yield Fault(f"{part_field}.rate_bp", "tax_rate", {"given": part.rate_bp})
    worth_minor, max_worth_minor = ticket_type.worth_minor, limits.PRICE_MAX_MINOR
    if worth_minor is not None and not 0 <= worth_minor <= max_worth_minor:
        yield Fault(f"{name}.worth_minor", "outside_zero_to", {"given": worth_minor, "most": max_worth_minor})


def _check_codes(spec: EventSpec) -> Iterator[Fault]:
    batches = spec.code_batches
    if len(batches) > limits.CODE_BATCHES_MAX:
        yield Fault("code_batches", "many_entries", {"count": len(batches), "most": limits.CODE_BATCHES_MAX})
    if len({batch.batch for batch in batches}) != len(batches):
        yield Fault("code_batches", "batch_twice")
    keys = {ticket_type.key for ticket_type in spec.ticket_types}
    for batch in batches:
        name = f"code_batches.{batch.batch}"
        if not _KEY.fullmatch(batch.batch):
            yield Fault("code_batches", "key_characters", {"given": batch.batch})
        if not 1 <= batch.count <= limits.CODES_PER_BATCH_MAX:
            yield Fault(
                f"{name}.count", "outside_one_to", {"given": batch.count, "most": limits.CODES_PER_BATCH_MAX}
            )
        if len(batch.effect.label) > limits.TEXT_MAX_CHARS:
            yield Fault(f"{name}.label", "too_long", {"most": limits.TEXT_MAX_CHARS})
        for key in batch.effect.ticket_types:
            if key not in keys:
                yield Fault(f"{name}.categories", "not_a_category", {"given": key})
        yield from _check_effect(name, batch.effect)
    for index, code in enumerate(spec.access_codes):
        yield from _check_effect(f"access_codes.{index}", code)


def _check_effect(name: str, code: AccessCode) -> Iterator[Fault]:
    if code.valid is not None:
        yield from _check_window(f"{name}.valid", code.valid)
    if code.discount is not None:
        yield from _check_discount(f"{name}.discount", code.discount)


def _check_discount(name: str, discount: Discount) -> Iterator[Fault]:
    most = 10_000 if discount.kind is DiscountKind.PERCENT else limits.PRICE_MAX_MINOR
    if not 0 <= discount.value <= most:
        yield Fault(f"{name}.value", "outside_zero_to", {"given": discount.value, "most": most})


def _check_check_in_lists(spec: EventSpec) -> Iterator[Fault]:
    lists = spec.check_in_lists
    if len(lists) > limits.CHECK_IN_LISTS_MAX:
        yield Fault(
            "check_in_lists", "many_entries", {"count": len(lists), "most": limits.CHECK_IN_LISTS_MAX}
        )
    if len({each.key for each in lists}) != len(lists):
        yield Fault("check_in_lists", "list_twice")
    for each in lists:
        name = f"check_in_lists.{each.key}"
        if not _KEY.fullmatch(each.key):
            yield Fault("check_in_lists", "key_characters", {"given": each.key})
        yield from _check_text(f"{name}.title", each.title, limits.TEXT_MAX_CHARS)
        for key in each.ticket_types:
            if spec.ticket_type(key) is None:
                yield Fault(f"{name}.categories", "not_a_category", {"given": key})
        if not 0 <= each.times <= limits.CHECK_INS_PER_TICKET_MAX:
            yield Fault(
                f"{name}.times", "list_times", {"given": each.times, "most": limits.CHECK_INS_PER_TICKET_MAX}
            )
        if each.window is not None:
            yield from _check_window(f"{name}.window", each.window)


def _check_programme(spec: EventSpec) -> Iterator[Fault]:
    programme = spec.programme
    if len(programme) > limits.PROGRAMME_MAX:
        yield Fault("programme", "many_entries", {"count": len(programme), "most": limits.PROGRAMME_MAX})
    for index, each in enumerate(programme):
        name = f"programme.{index}"
        if not _CLOCK.fullmatch(each.time):
            yield Fault(f"{name}.time", "no_clock", {"given": each.time})
        most = limits.PROGRAMME_DAYS_MAX
        if not 1 <= each.day <= most:
            yield Fault(f"{name}.day", "outside_one_to", {"given": each.day, "most": most})
        yield from _check_text(f"{name}.title", each.title, limits.TEXT_MAX_CHARS)
        if each.details is not None:
            yield from _check_text(f"{name}.details", each.details, limits.TEXT_MAX_CHARS)


def _check_payment(spec: EventSpec) -> Iterator[Fault]:
    fault_code = check_steps(spec)
    if fault_code is not None:
        yield Fault("refund_steps", fault_code, {"most": limits.REFUND_STEPS_MAX})
    if spec.payment is None:
        return
    if spec.holds is not None:
        yield Fault("holds", "holds_and_payment")
    currencies = {ticket_type.currency for ticket_type in spec.ticket_types if methods.may_cost(ticket_type)}
    if len(currencies) > 1:
        yield Fault("payment", "one_currency", {"count": len(currencies)})
    if currencies and not any((spec.payment.at_door, spec.payment.transfer, spec.payment.online)):
        yield Fault("payment", "no_way_to_pay")
    if spec.payment.online is not None:
        yield from _check_online(spec.payment.online)
    if spec.payment.transfer is not None:
        yield from _check_transfer(spec.payment.transfer)


def _check_online(online: OnlinePayment) -> Iterator[Fault]:
    least, most = limits.ONLINE_HOLD_MINUTES_MIN, limits.ONLINE_HOLD_MINUTES_MAX
    for name, minutes in (("minutes", online.minutes), ("waitlist_minutes", online.waitlist_minutes)):
        if not least <= minutes <= most:
            params = {"given": minutes, "least": least, "most": most}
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
        yield from _check_text(
            "payment.transfer.instructions", transfer.instructions, limits.DESCRIPTION_MAX_CHARS
        )
