"""Names reserved seats."""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain.event import EventSpec
from veltrix.domain.spots.hall import TABLE_MARK, hall_of, split_spot
from veltrix.texts import texts


def spots_label(keys: Iterable[str], language: str) -> str:
    """`Stalls · Row E, seats 9, 10`. Three or more numbers in sequence become a range."""
    rows: dict[tuple[str, str], list[str]] = {}
    for section, row, number in map(split_spot, keys):
        rows.setdefault((section, row), []).append(number)
    formats = texts(language, "formats")
    return "; ".join(
        (f"{section} · " if section else "")
        + formats["table_seats" if row.startswith(TABLE_MARK) else "row_seats"].format(
            row=row.removeprefix(TABLE_MARK), count=len(numbers), seats=_listed(numbers)
        )
        for (section, row), numbers in rows.items()
    )


def ticket_spots_label(spec: EventSpec, keys: Iterable[str], language: str) -> str:
    """Also names the companion seats that come with wheelchair spaces."""
    hall, named = hall_of(spec), list(keys)
    companions = [hall.companion_of(hall.spots[key]) for key in named if hall and key in hall.spots]
    return spots_label(named + [spot.key for spot in companions if spot], language)


def _listed(numbers: list[str]) -> str:
    runs: list[list[str]] = []
    for number in sorted(numbers, key=lambda number: (len(number.rstrip("abAB")), number)):
        if not (runs and number.isdecimal() and runs[-1][-1] == str(int(number) - 1)):
            runs.append([])
        runs[-1].append(number)
    return ", ".join(f"{run[0]}\N{EN DASH}{run[-1]}" if len(run) > 2 else ", ".join(run) for run in runs)
