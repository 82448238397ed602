"""Formats labels for reserved seats, rows and price areas."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from itertools import groupby

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.seats.hall import TABLE_MARK, WHEELCHAIR_POOL, Hall, hall_of, split_seat_key
from veltrix.formats.formatting.formats import list_separator
from veltrix.formats.texts import texts


def reserved_seats_label(keys: Iterable[str], language: str) -> str:
    """Label seats as `Stalls · Row E, seats 9, 10`. Three or more consecutive numbers become a range."""
    rows: dict[tuple[str, str], list[str]] = {}
    for section, row, number in map(split_seat_key, keys):
        rows.setdefault((section, row), []).append(number)
    return "; ".join(
        row_label(section, row, len(numbers), _format_seat_numbers(numbers, language), language)
        for (section, row), numbers in rows.items()
    )


def row_label(section: str, row: str, count: int, seats: str, language: str) -> str:
    """Label `count` seats of a row or a table. `seats` lists their numbers."""
    text = texts(language, "formats")["table_seats" if row.startswith(TABLE_MARK) else "row_seats"]
    label: str = text.format(row=row.removeprefix(TABLE_MARK), count=count, seats=seats)
    return f"{section} · {label}" if section else label


def ticket_seats_label(spec: EventSpec, keys: Iterable[str], language: str) -> str:
    """Label the seats of tickets, including the companion seats that come with wheelchair spaces."""
    hall = hall_of(spec)
    seat_keys = list(keys)
    companions = [hall.companion_of(hall.seats[key]) for key in seat_keys if hall and key in hall.seats]
    return reserved_seats_label(seat_keys + [seat.key for seat in companions if seat], language)


@lru_cache(maxsize=limits.SEAT_LISTS_CACHED)
def area_label(hall: Hall, pool: str, language: str) -> str:
    """The sections and rows of a price area. Empty if the hall has no other area."""
    if hall.capacities.keys() <= {pool, WHEELCHAIR_POOL}:
        return ""
    labels = []
    for section in hall.sections:
        by_area = groupby(section.rows, lambda row: any(seat and seat.pool == pool for seat in row.cells))
        runs = [[row.name for row in rows] for is_in_area, rows in by_area if is_in_area]
        if count := sum(map(len, runs)):
            ranges = list_separator(language).join(
                "\N{EN DASH}".join(dict.fromkeys((run[0], run[-1]))) for run in runs
            )
            text = texts(language, "formats")["tables" if ranges.startswith(TABLE_MARK) else "rows"]
            label = text.format(count=count, rows=ranges.replace(TABLE_MARK, ""))
            labels.append(f"{section.name} · {label}" if section.name else label)
    return "; ".join(labels)


def _format_seat_numbers(numbers: list[str], language: str) -> str:
    runs: list[list[str]] = []
    # Sort numerically by comparing lengths first. A number may end in a letter, as in "12a".
    for number in sorted(numbers, key=lambda number: (len(number.rstrip("abAB")), number)):
        if not (runs and number.isdecimal() and runs[-1][-1] == str(int(number) - 1)):
            runs.append([])
        runs[-1].append(number)
    comma = list_separator(language)
    return comma.join(f"{run[0]}\N{EN DASH}{run[-1]}" if len(run) > 2 else comma.join(run) for run in runs)
