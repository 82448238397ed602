"""Converts the API body of an event to an `EventSpec`, and the domain's validation faults to JSON pointers
into that body. Parsers append validation errors to `faults`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import (
    SETTINGS,
    AccessCode,
    CheckInList,
    CodeBatch,
    Day,
    EventSpec,
    Form,
    Holds,
    MembershipTerms,
    PassTerms,
    PoolSpec,
    Question,
    RefundStep,
    TaxPart,
    Text,
    TicketType,
    UnpaidLimit,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.events.programme import EntryHours, ProgrammeItem, SlotRow
from veltrix.domain.events.questions import Condition
from veltrix.domain.languages import best_tag, tag_of
from veltrix.domain.seats.validation import with_hall_capacities
from veltrix.domain.validation.event import Fault
from veltrix.domain.values import attribute_of, replace
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.time_zones import resolve_time_zone
from veltrix.formats.formatting.venues import with_https
from veltrix.foundation.schemas.access_codes import (
    parse_access_codes,
    parse_code_batches,
    parse_window,
)
from veltrix.foundation.schemas.days import DayRuleIn, parse_days
from veltrix.foundation.schemas.draws import parse_draw
from veltrix.foundation.schemas.events import (
    DEFAULT_LANGUAGE,
    EventIn,
    FormIn,
    QuestionIn,
    SlotRowIn,
    TicketTypeIn,
)
from veltrix.foundation.schemas.payment_methods import (
    TextIn,
    TextOrString,
    parse_discounts,
    parse_full_refund,
    parse_payment_terms,
)
from veltrix.foundation.schemas.prices import PriceIn
from veltrix.foundation.schemas.registration_requests import check_texts, escape_pointer
from veltrix.foundation.web.problems import FieldFault, invalid_body

_BODY_FIELD_NAMES = {
    "starts_local": "starts_at",
    "ends_local": "ends_at",
    "price_minor": "price/amount_minor",
    "currency": "price/currency",
    "window": "closes_at",
    "closes_ms": "closes_at",
    "valid": "closes_at",
    "tax_bp": "tax_percent",
    "rate_bp": "tax_percent",
    "asked_with": "categories",
}
"""The API's field for each field of `EventSpec` that has another name there."""


def parse_event_spec(
    body: EventIn, hashes: KeyedHashes, current: EventSpec | None = None
) -> tuple[EventSpec, list[FieldFault]]:
    """Convert a request body to an `EventSpec`, and return it with the validation errors.

    `current` is the stored specification if the event exists.
    """
    faults: list[FieldFault] = []
    if not body.pools and not body.hall:
        raise invalid_body(FieldFault("/pools", "missing"))
    current_codes = current.access_codes if current else ()
    codes = tuple(parse_access_codes(body.access_codes, hashes, current_codes, faults))
    payment = body.payment or None
    batches = tuple(parse_code_batches(body.code_batches or [], faults))
    uses_current_code_rules = bool(codes or batches) and not _keeps_legacy_codes(current, codes, batches)
    has_locked_ticket_type = any(ticket_type.needs_code for ticket_type in body.ticket_types)
    spec = EventSpec(
        slug=body.slug,
        title=parse_text("/title", body.title, faults),
        time_zone=resolve_time_zone(body.time_zone),
        starts_local=body.starts_at or "",
        ends_local=body.ends_at or "",
        pools=tuple(PoolSpec(pool.key, pool.capacity) for pool in body.pools),
        ticket_types=tuple(
            _parse_ticket_type(f"/categories/{index}", ticket_type, body, faults)
            for index, ticket_type in enumerate(body.ticket_types)
        ),
        description=_parse_optional_text("/description", body.description, faults),
        venue=_parse_optional_text("/venue", body.venue, faults),
        join_url=with_https(body.join_url or "") or None,
        hall=body.hall or None,
        windows=_parse_windows(body, faults),
        waitlist=_parse_waitlist(body),
        draw=parse_draw(body.draw or None, hashes, faults),
        holds=None if body.holds is None else Holds(body.holds.ttl_s, body.holds.registrant_may_confirm),
        form=_parse_form(body.form, faults, current),
        access_codes=codes,
        reminders=None if body.reminders is None else tuple(body.reminders),
        codes_by_ticket_type=uses_current_code_rules or has_locked_ticket_type,
        code_batches=batches,
        payment=parse_payment_terms(payment, _parse_instructions(body, faults), faults),
        check_in_lists=_parse_check_in_lists(body, faults),
        unpaid_limit=_parse_unpaid_limit(body),
        quantity_discounts=parse_discounts(body.quantity_discounts or ()),
        languages=tuple(body.languages or ()),
        refund_steps=tuple(RefundStep(step.hours, step.percent) for step in body.refund_steps or ()),
        full_refund=parse_full_refund(body.full_refund_until or None, current, faults),
        programme=_parse_programme(body, faults),
        metadata=tuple((body.metadata or {}).items()),
        **_stated_settings(body),
    )
    faults += check_texts("/metadata", body.metadata or {})
    return _with_days(with_hall_capacities(spec, current), body, current, faults), faults


def _stated_settings(body: EventIn) -> dict[str, Any]:
    """Return the simple settings that the body states, by their attribute in `EventSpec`."""
    values = {setting.attribute: getattr(body, setting.attribute) for setting in SETTINGS.values()}
    return {attribute: value for attribute, value in values.items() if value is not UNSET}


def _parse_unpaid_limit(body: EventIn) -> UnpaidLimit | None:
    limit = body.unpaid_limit
    return UnpaidLimit(limit.network_percent, limit.mailbox_tickets) if limit else None


def _with_days(
    spec: EventSpec, body: EventIn, current: EventSpec | None, faults: list[FieldFault]
) -> EventSpec:
    """Add the body's days to the specification.

    With days, `starts_at` and `ends_at` must be omitted, unchanged or consistent with them.
    """
    times = {"/starts_at": body.starts_at, "/ends_at": body.ends_at}
    if not body.days:
        if missing := [pointer for pointer, value in times.items() if value is UNSET]:
            raise invalid_body(*(FieldFault(pointer, "missing") for pointer in missing))
        return spec
    spec = spec.with_days(parse_days(body.days, spec.time_zone, current.days if current else (), faults))
    spec = replace(spec, programme=tuple(_with_slot_day(item, spec.days) for item in spec.programme))
    before = current or spec
    allowed = {
        "/starts_at": (spec.starts_local, before.starts_local),
        "/ends_at": (spec.ends_local, before.ends_local),
    }
    for pointer, value in times.items():
        if value is not UNSET and value not in allowed[pointer]:
            faults.append(FieldFault(pointer, "follows_days"))
    return spec


def _keeps_legacy_codes(
    current: EventSpec | None, codes: tuple[AccessCode, ...], batches: tuple[CodeBatch, ...]
) -> bool:
    """Return whether the event keeps codes that lock the whole event, with which batches do nothing.

    Editing another setting must not change how old codes work, or let an inactive batch lock the sale.
    """
    if current is None or current.codes_by_ticket_type:
        return False
    # An event that has only batches adopts the current rules when the organizer edits those batches.
    if not codes and batches != current.code_batches:
        return False
    return replace(current, access_codes=codes).without_code_texts() == current.without_code_texts()


def _parse_windows(body: EventIn, faults: list[FieldFault]) -> tuple[Window, ...]:
    return tuple(
        parse_window(f"/windows/{index}", window.opens_at, window.closes_at, faults) or Window()
        for index, window in enumerate(body.windows)
    )


def _parse_instructions(body: EventIn, faults: list[FieldFault]) -> Text | None:
    """Return the organizer's additional instructions for bank transfers."""
    transfer = body.payment.transfer if body.payment else None
    if transfer is None or transfer.instructions is None:
        return None
    return parse_text("/payment/transfer/instructions", transfer.instructions, faults)


def _parse_form(body: FormIn, faults: list[FieldFault], current: EventSpec | None) -> Form:
    """Return the form. Each question keeps its removed choices, because stored answers may refer to them."""
    current_questions = (
        {} if current is None else {question.key: question for question in current.form.questions}
    )
    questions = [
        _parse_question(f"/form/questions/{index}", question, faults, current_questions.get(question.key))
        for index, question in enumerate(body.questions)
    ]
    return Form(body.version, body.min_version, tuple(questions))


def faults_in_body(faults: Iterable[Fault], body: EventIn) -> list[FieldFault]:
    """Convert the domain's validation faults to faults with JSON pointers into the body."""
    body_faults: list[FieldFault] = []
    batch_keys = [batch.key for batch in body.code_batches or []]
    for fault in faults:
        parts = fault.field.split(".")
        # If a rule generated the days, the body has only the first day's times. Other days point to the rule.
        if parts[0] == "days" and isinstance(body.days, DayRuleIn) and len(parts) > 1:
            parts = ["days", *parts[2:]] if parts[1] == "0" else ["days", "rule"]
        # The domain names list items by key, and a JSON pointer by index. `parts[depth]` is the key.
        depth = 1
        keys = [pool.key for pool in body.pools] if parts[0] == "pools" else []
        if parts[0] == "categories":
            keys = [ticket_type.key for ticket_type in body.ticket_types]
        elif parts[0] == "code_batches":
            keys = batch_keys
        elif parts[0] == "check_in_lists":
            keys = [check_in_list.key for check_in_list in body.check_in_lists or []]
        elif parts[:2] == ["form", "questions"]:
            depth = 2
            keys = [question.key for question in body.form.questions]
        if len(parts) > depth and parts[depth] in keys:
            parts[depth] = str(keys.index(parts[depth]))
        pointer = "/" + "/".join(
            _BODY_FIELD_NAMES.get(part) or escape_pointer(part) for part in _existing_parts(parts, body)
        )
        repeats_rule_fault = pointer == "/days/rule" and any(
            earlier.field == pointer for earlier in body_faults
        )
        if not repeats_rule_fault:
            body_faults.append(FieldFault(pointer, fault.code, fault.params))
    return body_faults


def _existing_parts(parts: list[str], body: EventIn) -> list[str]:
    """Shorten an error's path to the part that exists in the request body.

    For example, `title.values.en` becomes `title` if the title was sent as a plain string. An index can be
    out of range if a duplicate key has selected the wrong list item.
    """
    value: object = body
    for depth, part in enumerate(parts):
        if isinstance(value, str) or (isinstance(value, list) and part.isdigit() and int(part) >= len(value)):
            return parts[:depth]
        if isinstance(value, list) and part.isdigit():
            value = value[int(part)]
        else:
            value = getattr(value, attribute_of(type(value), part), None)
    return parts


def parse_text(pointer: str, text: TextOrString, faults: list[FieldFault]) -> Text:
    if isinstance(text, TextIn):
        faults.extend(check_texts(f"{pointer}/values", text.values))
        values = {tag_of(tag) or tag: value for tag, value in text.values.items()}
        default = text.default
        return Text(default if default in values else best_tag((default,), values) or default, values)
    faults.extend(FieldFault(pointer, fault.code) for fault in check_texts(pointer, {DEFAULT_LANGUAGE: text}))
    return Text(DEFAULT_LANGUAGE, {DEFAULT_LANGUAGE: text})


def _parse_optional_text(pointer: str, text: TextOrString | None, faults: list[FieldFault]) -> Text | None:
    return None if text is None else parse_text(pointer, text, faults)


def _parse_ticket_type(
    pointer: str, body: TicketTypeIn, event: EventIn, faults: list[FieldFault]
) -> TicketType:
    pools = tuple(body.pools)
    if not pools and body.admits and len(event.pools) == 1:
        pools = (event.pools[0].key,)
    price = body.price or PriceIn()
    title = body.title if body.title is not None else body.key
    required, hours = body.membership, body.entry_hours
    return TicketType(
        body.key,
        parse_text(f"{pointer}/title", title, faults),
        pools,
        price.amount_minor,
        price.currency,
        parse_window(pointer, body.opens_at, body.closes_at, faults),
        None if body.summary is None else parse_text(f"{pointer}/summary", body.summary, faults),
        None if body.addon_to is None else tuple(body.addon_to),
        body.group,
        body.hidden,
        body.after,
        round(body.tax_percent * 100),
        body.minimum_minor,
        body.needs_code,
        tuple(
            TaxPart(
                parse_text(f"{pointer}/tax_parts/{index}/title", part.title, faults),
                part.amount_minor,
                round(part.tax_percent * 100),
            )
            for index, part in enumerate(body.tax_parts)
        ),
        body.worth_minor,
        None
        if body.pass_terms is None
        else PassTerms(body.pass_terms.visits, body.pass_terms.months, body.pass_terms.visit_ticket_type),
        body.needs_approval,
        valid_days=None if body.days is None else tuple(body.days),
        admits=body.admits,
        membership=None if required is None else MembershipTerms(required.list_id, required.per_member),
        entry_hours=None if hours is None else EntryHours(hours.starts, hours.ends),
    )


def _parse_waitlist(body: EventIn) -> Waitlist | None:
    """Return the waitlist.

    A draw needs one, and defaults to skipping parties that do not fit, so that the last seats are drawn too.
    """
    if body.waitlist is not None:
        return Waitlist(body.waitlist.size, body.waitlist.mode, body.waitlist.promote_after_close)
    return Waitlist(limits.WAITLIST_MAX, WaitlistMode.SKIP) if body.draw else None


def _parse_check_in_lists(body: EventIn, faults: list[FieldFault]) -> tuple[CheckInList, ...]:
    check_in_lists = []
    for index, check_in_list in enumerate(body.check_in_lists or []):
        pointer = f"/check_in_lists/{index}"
        title = parse_text(
            f"{pointer}/title",
            check_in_list.key if check_in_list.title is None else check_in_list.title,
            faults,
        )
        window = parse_window(pointer, check_in_list.opens_at, check_in_list.closes_at, faults)
        check_in_lists.append(
            CheckInList(
                check_in_list.key, title, tuple(check_in_list.ticket_types), check_in_list.times, window
            )
        )
    return tuple(check_in_lists)


def _parse_programme(body: EventIn, faults: list[FieldFault]) -> tuple[ProgrammeItem, ...]:
    items = []
    for index, item in enumerate(body.programme or []):
        pointer = f"/programme/{index}"
        title = parse_text(f"{pointer}/title", item.title, faults)
        details = None if item.details is None else parse_text(f"{pointer}/details", item.details, faults)
        slots = None if item.slots is None else _parse_slot_row(f"{pointer}/slots", item.slots, faults)
        items.append(ProgrammeItem(item.time, title, details, item.day, slots, item.next_date))
    return tuple(items)


def _parse_slot_row(pointer: str, row: SlotRowIn, faults: list[FieldFault]) -> SlotRow:
    place = _parse_optional_text(f"{pointer}/place", row.place, faults)
    weekdays, closed = tuple(sorted(set(row.weekdays))), tuple(sorted(set(row.closed)))
    return SlotRow(
        row.key,
        row.minutes,
        row.count,
        row.capacity,
        tuple(row.ticket_types),
        place,
        row.once,
        weekdays,
        closed,
        row.day,
        tuple(number for number in row.numbering if number <= row.count),
        tuple(row.offsets),
        row.exclusive,
        row.min_people,
        tuple(sorted(set(row.surplus).intersection(closed))),
    )


def _with_slot_day(item: ProgrammeItem, days: Sequence[Day]) -> ProgrammeItem:
    """Assign slots without a day key to the day with the programme item's day number."""
    if item.slots is None or item.slots.day is not None or item.day > len(days):
        return item
    return replace(item, slots=replace(item.slots, day=days[item.day - 1].key))


def _parse_question(
    pointer: str, body: QuestionIn, faults: list[FieldFault], current: Question | None
) -> Question:
    choices = {}
    for key, label in body.choices.items():
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]*", key):
            faults.append(FieldFault(f"{pointer}/choices/{escape_pointer(key)}", "no_key"))
        choices[key] = parse_text(f"{pointer}/choices/{escape_pointer(key)}", label, faults)
    former = {} if current is None else dict(current.known_choices)
    for key, label in body.former_choices.items():
        former[key] = parse_text(f"{pointer}/former_choices/{escape_pointer(key)}", label, faults)
    removed = [(key, text) for key, text in former.items() if key not in choices]
    return Question(
        body.key,
        parse_text(f"{pointer}/label", body.label, faults),
        body.kind,
        body.scope,
        body.required,
        choices,
        tuple(body.ticket_types),
        dict(removed[-limits.FORMER_CHOICES_MAX :]) or None,
        None if body.help is None else parse_text(f"{pointer}/help", body.help, faults),
        None if body.only_if is None else Condition(body.only_if.question, tuple(body.only_if.answers)),
        body.minimum,
        body.maximum,
        body.min_age,
        body.max_age,
        body.allow_later,
        body.blank_form,
    )
