"""Applies a change of one event's JSON to another event, which may have edits of its own."""

from __future__ import annotations

from collections import Counter
from typing import Any


def merged(before: Any, after: Any, own: Any, *, keeps_own: bool) -> Any:
    """Return `own` with the change from `before` to `after`. None stands for an absent value.

    `keeps_own` decides where both have changed the same value. A text is one value with its translations.
    """
    versions = before, after, own
    if after in (before, own):
        return own
    if own == before:
        return after
    if all(
        isinstance(version, dict) and "default" not in version for version in versions
    ) and not _have_conflicting_starts(versions):
        return {
            name: merged(before.get(name), after.get(name), own.get(name), keeps_own=keeps_own)
            for name in after | own
            if name not in before or (name in after and name in own)
        }
    if all(isinstance(version, list) for version in versions) and not any(map(_is_sequence, versions)):
        return list(merged(*map(_by_identity, versions), keeps_own=keeps_own).values())
    return own if keeps_own else after


def _have_conflicting_starts(items: tuple[Any, ...]) -> bool:
    """Whether both sides changed a programme item's list of start times, of which a mix makes no sense."""
    rows = [item.get("slots") or {} for item in items]
    starts = {(row.get("count"), *row.get("offsets", ())) for row in rows if isinstance(row, dict)}
    return len(starts) == len(items) and any(row.get("offsets") for row in rows)


def _is_sequence(entries: list[Any]) -> bool:
    """Whether the entries make sense only together, like the steps of refund terms."""
    return any(_identity(entry) is None for entry in entries)


def _identity(entry: Any) -> Any:
    if not isinstance(entry, dict):
        return entry
    title = entry.get("title")
    key = entry.get("key") or entry.get("code") or entry.get("slots", {}).get("key")
    return key or (title and title["values"][title["default"]])


def _by_identity(entries: list[Any]) -> dict[tuple[str, int], Any]:
    repetitions = Counter[str]()
    identified = {}
    for entry in entries:
        repetitions[identity := str(_identity(entry))] += 1
        identified[identity, repetitions[identity]] = entry
    return identified
