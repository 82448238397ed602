"""Applies a change of one event's JSON to another event, which may have edits of its own.

`before` and `after` are the changed event's old and new values, and `own` is the other event's value. If the
change sets a new venue and the other event has a title of its own, the result has that venue and that title.

Objects are merged field by field, lists entry by entry, and seating plans seat by seat.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

from veltrix.domain.seats.hall import Hall, Row, Section, parse_hall
from veltrix.domain.seats.writing import write_hall

_Part = TypeVar("_Part", Section, Row)


def merged(before: Any, after: Any, own: Any, *, keeps_own: bool) -> Any:
    """Return `own` with the change from `before` to `after`. None stands for an absent value.

    If both sides changed the same value, `own` wins if `keeps_own` is set, and otherwise `after` wins. A text
    with its translations (an object with a "default" key) counts as a single value.
    """
    versions = before, after, own
    if after in (before, own):  # nothing changed, or `own` already has the new value
        return own
    if own == before:
        return after
    are_objects = all(isinstance(version, dict) and "default" not in version for version in versions)
    if are_objects and not _have_conflicting_starts(versions):
        return {
            name: merged(before.get(name), after.get(name), own.get(name), keeps_own=keeps_own)
            for name in after | own
            if _keeps_field(name, before, after, own, keeps_own=keeps_own)
        }
    if all(isinstance(version, list) for version in versions) and not any(map(_is_sequence, versions)):
        aligned = (_aligned(before, version) for version in versions)
        return list(merged(*aligned, keeps_own=keeps_own).values())
    return own if keeps_own else after


def _keeps_field(name: Any, before: Any, after: Any, own: Any, *, keeps_own: bool) -> bool:
    """Keep the fields that either side added. Drop those that either side removed, with one exception."""
    if name not in before:
        return True
    if name not in own:
        return False
    return name in after or (keeps_own and _outlasts_removal(before[name], own[name]))


def _outlasts_removal(before: Any, own: Any) -> bool:
    """Whether a value that the change removes is kept, because the other event has edited it.

    This applies to texts and programme items. An entry with a key is always removed, because other settings
    may refer to it.
    """
    return own != before and isinstance(own, dict) and not _key(own)


def _have_conflicting_starts(items: tuple[Any, ...]) -> bool:
    """Whether each side gave a programme item different slot start times, which must not be mixed."""
    rows = [item.get("slots") or {} for item in items]
    # A row's start times are defined by its number of slots and, if they are irregular, by their offsets.
    starts = {(row.get("count"), *row.get("offsets", ())) for row in rows if isinstance(row, dict)}
    all_versions_differ = len(starts) == len(items)
    return all_versions_differ and any(row.get("offsets") for row in rows)


def _is_sequence(entries: list[Any]) -> bool:
    """Whether the entries make sense only together, like the steps of refund terms."""
    return any(_identity(entry) is None for entry in entries)


def _key(entry: Any) -> Any:
    """Return an entry's key or code, or None if it has neither. A plain value is its own key."""
    if not isinstance(entry, dict):
        return entry
    return entry.get("key") or entry.get("code") or entry.get("slots", {}).get("key")


def _identity(entry: Any) -> Any:
    """Return an entry's key, or else its title. None if the entry has neither."""
    if (key := _key(entry)) is not None or entry is None:
        return key
    title = entry.get("title")
    return title and title["values"][title["default"]]


def _aligned(before: list[Any], entries: list[Any]) -> dict[object, Any]:
    """Turn a list into a dict in which the same entry has the same key in every version of the list.

    An entry that matches one in `before` is keyed by its position there. A new entry is keyed by its identity
    and a count that distinguishes duplicates.
    """
    positions: dict[int, int] = {}
    for criterion in _MATCH_CRITERIA:
        matched = set(positions.values())
        unmatched = defaultdict[str, deque[int]](deque)
        for position, entry in enumerate(before):
            if position not in matched and (value := criterion(entry, position)) is not None:
                unmatched[str(value)].append(position)
        for index, entry in enumerate(entries):
            if index not in positions and (candidates := unmatched.get(str(criterion(entry, index)))):
                positions[index] = candidates.popleft()
    repetitions = Counter[str]()
    aligned: dict[object, Any] = {}
    for index, entry in enumerate(entries):
        identity = str(_identity(entry))
        repetitions[identity] += 1
        aligned[positions.get(index, (identity, repetitions[identity]))] = entry
    return aligned


def _field_if_keyless(entry: Any, name: str) -> Any:
    return entry.get(name) if _key(entry) is None else None


_MATCH_CRITERIA: Final[Sequence[Callable[[Any, int], object]]] = (
    lambda entry, _: (_identity(entry), _field_if_keyless(entry, "time")),
    lambda entry, _: _identity(entry),
    lambda entry, _: _field_if_keyless(entry, "time"),
    lambda entry, _: _field_if_keyless(entry, "details"),
    lambda entry, position: position if _key(entry) is None else None,
)
"""The ways to recognize an entry in an edited list, the most reliable first.

An entry without a key may have been renamed, so its time, details and position are tried too.
"""


def merged_hall(before: Any, after: Any, own: Any, *, keeps_own: bool) -> Any:
    """Like `merged`, for the texts of seating plans: `own` keeps only the seats that it has edited."""
    if not (keeps_own and before and after and own) or own == before:
        return merged(before, after, own, keeps_own=keeps_own)
    old_hall, new_hall, own_hall = halls = [parse_hall(text) for text in (before, after, own)]
    if _renames_edited_seat(old_hall, new_hall, own_hall) or old_hall.seats.keys().isdisjoint(own_hall.seats):
        return own
    return write_hall(_merged_parts([hall.sections for hall in halls], _merged_section))


def _renames_edited_seat(before: Hall, after: Hall, own: Hall) -> bool:
    """Whether the change may have renamed a seat that `own` has edited, which would lose the edit."""
    removed, added = before.seats.keys() - after.seats.keys(), after.seats.keys() - before.seats.keys()
    return bool(added) and any(own.seats.get(key) != before.seats[key] for key in removed)


def _merged_parts(
    versions: Sequence[Sequence[_Part]], merge: Callable[[_Part, _Part, _Part], _Part]
) -> tuple[_Part, ...]:
    """Merge sections or rows by name. A part that only `own` has added keeps its position."""
    before, after, own = ({part.name: part for part in parts} for parts in versions)
    parts = []
    for name, part in after.items():
        if name not in before:  # the change has added it
            parts.append(own.get(name, part))
        elif name in own:
            parts.append(merge(before[name], part, own[name]))
    for position, part in enumerate(own.values()):
        if part.name not in before and part.name not in after:
            parts.insert(position, part)
    return tuple(parts)


def _merged_section(before: Section, after: Section, own: Section) -> Section:
    rows = _merged_parts([before.rows, after.rows, own.rows], _merged_row)
    best = after.best if own.best == before.best else own.best
    return Section(own.name, rows, best if any(row.name == best for row in rows) else None)


def _merged_row(before: Row, after: Row, own: Row) -> Row:
    """Lay the seats out as in `own` if that row has added seats, and otherwise as in `after`."""
    if after == before:
        return own
    old_seats, new_seats, own_seats = (
        {seat.number: seat for seat in row.cells if seat} for row in (before, after, own)
    )
    seats = merged(old_seats, new_seats, own_seats, keeps_own=True)
    layout = own if own_seats.keys() - old_seats.keys() else after
    return Row(own.name, tuple(seats.get(cell.number) if cell else None for cell in layout.cells))
