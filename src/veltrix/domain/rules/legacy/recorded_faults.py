"""The English text that a refusal records for an invalid event, under the frozen rules versions 1 to 10.

A replay must record the same text, so these texts never change. Users see a translated message instead. A
code without an entry is recorded as it is.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain.rules.legacy.event_validation import Fault

_RECORDED: Final[Mapping[str, str]] = {
    "form_version_low": "must not fall",
    "form_version_same": "must rise when questions change",
    "slug_fixed": "is fixed when the event is created",
    "pool_missing": "{given!r} is missing",
    "no_text": "is empty",
    "many_languages": "has {count} languages",
    "default_no_text": "{given!r} has no text",
    "no_slug": "{given!r} is no slug",
    "ends_before_start": "is not after the start",
    "many_entries": "has {count} entries",
    "window_out_of_range": "is out of range",
    "window_reversed": "closes before it opens",
    "entries_out_of_range": "has {count} entries",
    "pool_twice": "has a key twice",
    "category_twice": "has a key twice",
    "question_twice": "has a key twice",
    "batch_twice": "has a key twice",
    "list_twice": "has a key twice",
    "invalid_key": "{given!r} is no key",
    "pools_of_category": "names {count}",
    "pool_named_twice": "names a pool twice",
    "price_out_of_range": "is {given}",
    "currency_code": "{given!r} is no code",
    "form_min_version": "is {given}",
    "many_counted": "has {count}",
    "question_key": "{given!r} is no key",
    "key_characters": "{given!r} is not a key",
    "hours_twice": "has a number twice",
    "reminder_hours": "has {given}",
    "outside_one_to": "is {given}",
    "below_one": "is {given}",
    "hold_seconds": "is {given}",
    "code_twice": "has a code twice",
    "many_characters": "has {count} characters",
    "only_addons": "are all add-ons",
    "outside_zero_to": "is {given}",
    "list_times": "is {given}",
    "holds_and_payment": "do not go with 'payment', which has its own deadline",
    "one_currency": "needs one currency, not {count}",
    "no_way_to_pay": "offers no way to pay",
    "payment_days": "is {given}",
    "remind_days": "is {given}",
    "category_missing": "{given!r} is missing",
    "pools_fixed": "are fixed once published",
    "published_fixed": "is fixed once published",
    "language_tag": "{given!r} is no language tag",
    "blank_text": "is blank",
    "no_time_zone": "{given!r} is unknown",
    "no_pool": "{given!r} is no pool of this event",
    "required_permission": "is true",
    "choices_and_kind": "do not fit the kind",
    "no_ticket_before": "{given!r} is not another ticket",
    "tax_rate": "is {given}",
    "asked_with_scope": "is for questions about a seat",
    "no_account": "is empty",
    "no_local_time": "{given!r} is no local time",
    "time_out_of_range": "{given!r} is out of range",
    "choice_key": "{given!r} is no key",
    "code_category": "{given!r} is no category",
    "not_a_category": "{given!r} is not a category",
    "addon_without_ticket": "{given!r} is not a ticket",
    "group_without_addon": "is for add-ons only",
    "too_long": "is too long",
}


def recorded(fault: Fault) -> str:
    """The detail of a refusal because of this fault."""
    return f"{fault.field} {_RECORDED.get(fault.code, fault.code).format_map(fault.params)}"
