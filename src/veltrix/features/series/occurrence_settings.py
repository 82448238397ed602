"""Derives an occurrence's settings from the template of its series, and from another occurrence's change."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from typing import Any, Final

from veltrix.domain.events.event import EventSpec
from veltrix.domain.rescheduling import rescheduled, shifted_times, time_between
from veltrix.domain.slots.spanning import extended_to_first_slot, extended_to_last_slot
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import fields_of, replace
from veltrix.features.events.copies import TRANSIENT_HASHES, body_of_spec, moved_copy, spec_of_body
from veltrix.features.series.records import Occurrence, Series
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.event_parsing import faults_in_body, parse_event_spec
from veltrix.foundation.schemas.events import EventIn, editable_fields
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.form_merging import merge_patch, replacing_patch
from veltrix.foundation.web.problems import invalid_body
from veltrix.foundation.web.requests import convert_body

TIME_FIELDS: Final = frozenset({"starts_at", "ends_at"})
SERIES_TEXTS: Final = ("title", "description")
"""The fields that the page of a series shows as its own."""
_API_NAMES: Final = {"starts_local": "starts_at", "ends_local": "ends_at"}
_PER_OCCURRENCE_FIELDS: Final = (
    "slug",
    "series",
    "full_refund",
    "archived",
    "codes_by_ticket_type",
    "metadata",
    "postponed_ms",
    "abandoned",
    "refund_cutoffs",
)
"""The fields that are neither compared with the template nor copied to other occurrences."""


def shifted_body(body: Mapping[str, Any], offset: timedelta) -> dict[str, Any]:
    """Return an occurrence's request body, moved by `offset`.

    The weekdays of slots are not moved, because they apply to the whole series.
    """
    spec = spec_of_body(body)
    starts, ends = shifted_times(spec, offset, spec.time_zone)
    moved = moved_copy(spec, starts, ends)
    programme = (
        old if new.time == old.time else replace(new, slots=old.slots)
        for old, new in zip(spec.programme, moved.programme, strict=True)
    )
    return body_of_spec(replace(moved, ends_local=ends, programme=tuple(programme)))


def with_open_slots(spec: EventSpec) -> EventSpec:
    """Return the settings with all cancelled slots restored.

    Only the `surplus` slots stay closed. Those were not cancelled, but left over from a correction of times.
    """
    items = (
        replace(item, slots=replace(item.slots, closed=item.slots.surplus)) if item.slots else item
        for item in spec.programme
    )
    return replace(spec, programme=tuple(items))


def _shifted_template(series: Series, planned_start: str) -> dict[str, Any]:
    template_start = series.model
    return shifted_body(series.template, time_between(template_start, planned_start))


def planned_body(series: Series, planned_start: str) -> dict[str, Any]:
    """Return the template for an occurrence, with times that cover the occurrence's slots."""
    body = _shifted_template(series, planned_start)
    spec = extended_to_last_slot(extended_to_first_slot(spec_of_body(body)))
    return body | {"starts_at": spec.starts_local, "ends_at": spec.ends_local}


def with_code_texts(spec: EventSpec, series: Series, hashes: KeyedHashes) -> EventSpec:
    """Fill in the texts of access codes that have only their hashes, from the template."""
    texts = [code["code"] for code in series.template.get("access_codes", ())]
    encrypted = {hashes.access_code(text): hashes.encrypt_code(sanitize_line(text)) for text in texts}
    codes = (
        replace(code, encrypted=code.encrypted or encrypted.get(code.hash)) for code in spec.access_codes
    )
    return replace(spec, access_codes=tuple(codes))


def unchanged_refund_offer(spec: EventSpec) -> dict[str, Any]:
    """Return the part of a patch that keeps the API from offering a new full refund."""
    return {"full_refund_until": spec.full_refund and format_timestamp(spec.full_refund.until_ms)}


def zone_patch(series: Series, cached_event: CachedEvent, zone: str, now_ms: int) -> dict[str, Any]:
    """Return the silent patch that moves a postponed occurrence's local times and deadlines to `zone`.

    Rescheduling would do the same, but would also end the postponement.
    """
    hashes = cached_event.hashes
    spec = with_code_texts(cached_event.event.spec, series, hashes)
    if spec.time_zone == zone:
        return {}
    remainder = spec.remainder()
    moved = rescheduled(spec, remainder.starts_local, remainder.ends_local, now_ms, zone=zone)
    patch: dict[str, Any] = replacing_patch(body_of_spec(spec, hashes), body_of_spec(moved, hashes))
    return patch | unchanged_refund_offer(spec) | {"notify": False}


def patched_texts(series: Series, patch: Mapping[str, Any]) -> dict[str, Any]:
    """Return the template's values of the patch's fields after the patch. Raises `Problem`."""
    body = convert_body(merge_patch(series.template, patch), EventIn)
    spec, faults = parse_event_spec(body, TRANSIENT_HASHES)
    if faults := faults or faults_in_body(check_spec(spec), body):
        raise invalid_body(*faults)
    patched = body_of_spec(spec)
    return {name: patched.get(name) for name in patch}


def changed_fields(series: Series, occurrence: Occurrence, cached_event: CachedEvent) -> dict[str, Any]:
    """The API fields in which an occurrence differs from the template, with the template's values."""
    planned, current = _planned_and_current(series, occurrence, cached_event)
    planned_fields = editable_fields(replace(cached_event.event, spec=planned))
    return {name: planned_fields.get(name) for name in _differences(planned, current)}


def is_only_rescheduled(series: Series, occurrence: Occurrence, cached_event: CachedEvent) -> bool:
    """Whether a rescheduling explains all differences between an occurrence and the template."""
    planned, current = _planned_and_current(series, occurrence, cached_event)
    at_ms = cached_event.event.moves.rescheduled_ms
    with suppress(ValueError):
        return at_ms > 0 and not _differences(
            rescheduled(planned, current.starts_local, current.ends_local, at_ms), current
        )
    return False


def _planned_and_current(
    series: Series, occurrence: Occurrence, cached_event: CachedEvent
) -> tuple[EventSpec, EventSpec]:
    hashes = cached_event.hashes
    planned = spec_of_body(_shifted_template(series, occurrence.at), hashes)
    current = with_code_texts(cached_event.event.spec, series, hashes)
    if current.programme == spec_of_body(series.template).programme:
        planned = replace(planned, programme=current.programme)  # a stored programme may be unshifted
    # A start or end that was merely extended to cover the slots does not count as an edit.
    spanned = extended_to_last_slot(extended_to_first_slot(replace(planned, programme=current.programme)))
    unedited_times = {
        name: getattr(current, name)
        for name in _API_NAMES
        if getattr(spanned, name) == getattr(current, name)
    }
    return replace(planned, **unedited_times), current


def _differences(first: EventSpec, second: EventSpec) -> list[str]:
    return [
        _API_NAMES.get(field.name, field.stored_name)
        for field in fields_of(EventSpec)
        if field.name not in _PER_OCCURRENCE_FIELDS
        and getattr(first, field.name) != getattr(second, field.name)
    ]


class SeriesMove:
    """Computes the new times of occurrences when the move of one occurrence is applied to the series.

    `source` is that occurrence, and `times` are its new start and end. The others move by the distance
    between `times` and the regular times of `source`, which are those that the template gives it.
    """

    def __init__(self, series: Series, source: Occurrence, old_start: str, times: tuple[str, str]) -> None:
        self._series = series
        regular = self._regular(source, old_start)
        self._start_shift = time_between(regular.starts_local, times[0])
        self._end_shift = time_between(regular.ends_local, times[1])

    def template_times(self) -> tuple[str, str]:
        return self._times(spec_of_body(self._series.template), self._end_shift)

    def times_of(self, occurrence: Occurrence, spec: EventSpec, *, keeps_own: bool) -> tuple[str, str] | None:
        """Return an occurrence's new start and end, or None if it does not move.

        A postponed occurrence never moves. With `keeps_own`, neither does one whose start was edited, and one
        whose end was edited keeps its length.
        """
        regular = self._regular(occurrence, spec.starts_local)
        if spec.postponed_ms or (keeps_own and spec.starts_local != regular.starts_local):
            return None
        if keeps_own and spec.ends_local != regular.ends_local:
            return self._times(spec, self._start_shift)
        return self._times(regular, self._end_shift)

    def _regular(self, occurrence: Occurrence, actual_start: str) -> EventSpec:
        """Return the spec that the template gives an occurrence, extended to cover its slots.

        The start is not extended if the occurrence actually starts at the template's time.
        """
        spec = extended_to_last_slot(spec_of_body(_shifted_template(self._series, occurrence.at)))
        return spec if spec.starts_local == actual_start else extended_to_first_slot(spec)

    def _times(self, spec: EventSpec, end_shift: timedelta) -> tuple[str, str]:
        starts, _ = shifted_times(spec, self._start_shift, spec.time_zone)
        _, ends = shifted_times(spec, end_shift, spec.time_zone)
        return starts, ends
