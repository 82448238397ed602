"""Writes a seating plan as short text, from which `parse_hall` reads the same plan.

An example, with explanations on the right:

    = Stalls          a section
    best B            the section's best row
    [premium]         the pool (capacity) from which the following seats are sold
    A-C: 1-4 _ 5-8    three equal rows, each with nine cells: eight seats and a gap
    D: 1w 2c 3-9/2    a wheelchair space, its companion seat, and the seats 3, 5, 7 and 9
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby

from veltrix.domain.seats.hall import DEFAULT_POOL, TABLE_MARK, WHEELCHAIR_KINDS, Row, Section


def write_hall(sections: Iterable[Section]) -> str:
    lines: list[str] = []
    current_pool = DEFAULT_POOL
    for section in sections:
        if section.name or lines:
            lines += ["", f"= {section.name}"]
        if section.best is not None:
            lines.append(f"best {section.best}")
        # Consecutive rows with the same pool and cells share one line.
        for (pool, cells_text, is_table), rows in groupby(
            section.rows, lambda row: (*_write_cells(row), row.is_table)
        ):
            if pool and pool != current_pool:
                lines.append(f"[{pool}]")
                current_pool = pool
            mark = TABLE_MARK if is_table else ""
            names = _ranges([row.name.removeprefix(mark) for row in rows], steps=(1, -1))
            lines.append(f"{', '.join(mark + name for name in names)}: {cells_text}")
    return "\n".join(lines).lstrip() + "\n"


def _write_cells(row: Row) -> tuple[str, str]:
    """Return the pool of the row's first ordinary seat ("" if it has none), and the text for its cells."""
    first_pool = next((seat.pool for seat in row.cells if seat and seat.kind not in WHEELCHAIR_KINDS), "")
    pool = first_pool
    words = []
    for pool_and_kind, cells in groupby(row.cells, lambda seat: (seat.pool, seat.kind) if seat else None):
        if pool_and_kind is None:
            words.append("_" * len(list(cells)))
            continue
        seat_pool, kind = pool_and_kind
        if seat_pool != pool and kind not in WHEELCHAIR_KINDS:
            words.append(f"[{seat_pool}]")
            pool = seat_pool
        # The value of a seat's kind is its suffix, such as "w".
        words += [
            text + kind for text in _ranges([seat.number for seat in cells if seat], steps=(1, -1, 2, -2))
        ]
    return first_pool, " ".join(words)


def _ranges(names: list[str], steps: tuple[int, ...]) -> Iterator[str]:
    """Compress consecutive names into ranges such as `1-10` or `1-9/2`, trying each of `steps`."""
    first = 0
    while first < len(names):
        last = first
        text = names[first]
        for step in steps:
            while last + 1 < len(names) and _distance(names[last], names[last + 1]) == step:
                last += 1
            if last > first:
                text += f"-{names[last]}" if abs(step) == 1 else f"-{names[last]}/2"
                break
        yield text
        first = last + 1


def _distance(first: str, second: str) -> int | None:
    """Return the distance between two names, or None if they cannot be in one range."""
    # A range consists of numbers with up to four digits and no leading zero, or of single letters.
    both = first + second
    if all(name.isdecimal() and len(name) <= 4 and str(int(name)) == name for name in (first, second)):
        return int(second) - int(first)
    return ord(second) - ord(first) if len(both) == 2 and both.isascii() and both.isalpha() else None
