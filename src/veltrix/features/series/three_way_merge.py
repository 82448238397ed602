"""Applies a change of one event's JSON to another event, which may have edits of its own."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

from veltrix.domain.seats.hall import Hall, Row, Section, parse_hall
from veltrix.domain.seats.writing import write_hall

_Part = TypeVar("_Part", Section, Row)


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
            if name not in before
            or (name in own and (name in after or (keeps_own and _outlasts_removal(before[name], own[name]))))
        }
    if all(isinstance(version, list) for version in versions) and not any(map(_is_sequence, versions)):
        aligned = (_aligned(before, version) for version in versions)
        return list(merged(*aligned, keeps_own=keeps_own).values())
    return own if keeps_own else after


def _outlasts_removal(before: Any, own: Any) -> bool:
    """Whether an edit keeps a removed text or programme item. Other settings may refer to keyed entries."""
    return own != before and isinstance(own, dict) and not _key(own)


def _have_conflicting_starts(items: tuple[Any, ...]) -> bool:
    """Whether both sides changed a programme item's list of start times, of which a mix makes no sense."""
    rows = [item.get("slots") or {} for item in items]
    starts = {(row.get("count"), *row.get("offsets", ())) for row in rows if isinstance(row, dict)}
    return len(starts) == len(items) and any(row.get("offsets") for row in rows)


def _is_sequence(entries: list[Any]) -> bool:
    """Whether the entries make sense only together, like the steps of refund terms."""
    return any(_identity(entry) is None for entry in entries)


def _key(entry: Any) -> Any:
    if not isinstance(entry, dict):
        return entry
    return entry.get("key") or entry.get("code") or entry.get("slots", {}).get("key")


def _identity(entry: Any) -> Any:
    if (key := _key(entry)) is not None or entry is None:
        return key
    title = entry.get("title")
    return title and title["values"][title["default"]]


def _aligned(before: list[Any], entries: list[Any]) -> dict[object, Any]:
    """Return the entries by their positions in `before`, and new entries by their identities."""
    positions: dict[int, int] = {}
    for clue in _CLUES:
        matched = set(positions.values())
        unmatched = defaultdict[str, deque[int]](deque)
        for position, entry in enumerate(before):
            if position not in matched and (value := clue(entry, position)) is not None:
                unmatched[str(value)].append(position)
        for index, entry in enumerate(entries):
            if index not in positions and (candidates := unmatched.get(str(clue(entry, index)))):
                positions[index] = candidates.popleft()
    repetitions = Counter[str]()
    aligned: dict[object, Any] = {}
    for index, entry in enumerate(entries):
        repetitions[identity := str(_identity(entry))] += 1
        aligned[positions.get(index, (identity, repetitions[identity]))] = entry
    return aligned


def _keyless(entry: Any, name: str) -> Any:
    return entry.get(name) if _key(entry) is None else None


_CLUES: Final[Sequence[Callable[[Any, int], object]]] = (
    lambda entry, _: (_identity(entry), _keyless(entry, "time")),
    lambda entry, _: _identity(entry),
    lambda entry, _: _keyless(entry, "time"),
    lambda entry, _: _keyless(entry, "details"),
    lambda entry, position: position if _key(entry) is None else None,
)
"""What identifies an entry in an edited list, the best first. An entry without a key may be renamed."""


def merged_hall(before: Any, after: Any, own: Any, *, keeps_own: bool) -> Any:
    """Like `merged`, for the texts of seating plans: `own` keeps only the seats that it has edited."""
    if not (keeps_own and before and after and own) or own == before:
        return merged(before, after, own, keeps_own=keeps_own)
    old_hall, new_hall, own_hall = halls = [parse_hall(text) for text in (before, after, own)]
    if _renames_edited_seat(old_hall, new_hall, own_hall) or old_hall.seats.keys().isdisjoint(own_hall.seats):
        return own
    return write_hall(_merged_parts([hall.sections for hall in halls], _merged_section))


def _renames_edited_seat(before: Hall, after: Hall, own: Hall) -> bool:
    """Whether a seat may have a new name, under which its edit would be lost."""
    removed, added = before.seats.keys() - after.seats.keys(), after.seats.keys() - before.seats.keys()
    return bool(added) and any(own.seats.get(key) != before.seats[key] for key in removed)


def _merged_parts(
    versions: Sequence[Sequence[_Part]], merge: Callable[[_Part, _Part, _Part], _Part]
) -> tuple[_Part, ...]:
    """Merge sections or rows by name. A part that only `own` has added keeps its position."""
    before, after, own = ({part.name: part for part in parts} for parts in versions)
    parts = [
        merge(before[name], part, own[name]) if name in before else own.get(name, part)
        for name, part in after.items()
        if name in own or name not in before
    ]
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
