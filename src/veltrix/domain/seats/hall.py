"""The model of a seating plan (`Hall`), and the parser for its text format (see `docs/api/seating.md`).

For example, with explanations on the right:

    = Stalls          begins a section
    [premium]         sets the pool of the following seats
    A-C: 1-4 _ 5-8    three rows of eight seats, with an aisle in the middle
    D: 1w 2c 3-8      a wheelchair space, its companion seat, and six ordinary seats
    best B            the row that is preferred when seats are assigned

Every seat belongs to a pool, the capacity from which ticket types are sold. Events store the plan as text, so
parsing it differently would change replayed decisions and requires a new rules version.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property, lru_cache
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.events.faults import Fault

DEFAULT_POOL: Final = "seats"
WHEELCHAIR_POOL: Final = "wheelchair"
TABLE_MARK: Final = "#"
"""Begins the name of a row that is a table."""

_POOL: Final = re.compile(r"\[([a-z0-9](?:[a-z0-9_-]{0,62}[a-z0-9])?)\]")
_ROW_NAME: Final = re.compile(r"#?\w[\w .]{0,15}")
_NUMBERS: Final = re.compile(r"([0-9]{1,4})-([0-9]{1,4})(/2)?")  # "1-7/2" means 1, 3, 5, 7
_LETTERS: Final = re.compile(r"[A-Z]-[A-Z]|[a-z]-[a-z]")
_SEATS: Final = re.compile(rf"(?P<numbers>{_NUMBERS.pattern}|[0-9]{{1,4}}[abAB]?)(?P<kind>[wcxWCX]?)")
_DASH: Final = re.compile(" ?[-\N{EN DASH}] ?")


class SeatKind(StrEnum):
    """The kind of a seat. The value is the suffix of the seat's number in the plan's text."""

    SEAT = ""
    WHEELCHAIR = "w"
    COMPANION = "c"
    """Comes with the ticket for the wheelchair space beside it."""
    BLOCKED = "x"


WHEELCHAIR_KINDS: Final = (SeatKind.WHEELCHAIR, SeatKind.COMPANION)
_FOR_SALE: Final = (SeatKind.SEAT, SeatKind.WHEELCHAIR)


@dataclass(frozen=True, slots=True)
class Seat:
    section: str
    row: str
    number: str
    pool: str = DEFAULT_POOL
    kind: SeatKind = SeatKind.SEAT

    @property
    def key(self) -> str:
        return f"{self.section}/{self.row}/{self.number}"

    @property
    def is_for_sale(self) -> bool:
        return self.kind in _FOR_SALE


@dataclass(frozen=True, slots=True)
class Row:
    """A centred row of seats. `cells` run from left to right, and None is an aisle."""

    name: str
    cells: tuple[Seat | None, ...]

    @property
    def is_table(self) -> bool:
        return self.name.startswith(TABLE_MARK)

    def companions(self) -> dict[Seat, Seat]:
        """Map each wheelchair space to its companion seat.

        A seat between two spaces prefers the left space.
        """
        companions: dict[Seat, Seat] = {}
        for position, cell in enumerate(self.cells):
            if cell is None or cell.kind is not SeatKind.COMPANION:
                continue
            for space in self.cells[max(0, position - 1) : position + 2]:
                if space and space.kind is SeatKind.WHEELCHAIR and space not in companions:
                    companions[space] = cell
                    break
        return companions


@dataclass(frozen=True, slots=True)
class Section:
    """A section of a hall. `rows` begin at the stage, and the `best` row defaults to the first."""

    name: str
    rows: tuple[Row, ...]
    best: str | None = None


class Hall:
    """A seating plan with lookup tables. Instances are cached and shared, so they must not be modified."""

    def __init__(self, sections: Iterable[Section]) -> None:
        self.sections = tuple(sections)
        self.rows = [row for section in self.sections for row in section.rows]
        self.tables = [row_index for row_index, row in enumerate(self.rows) if row.is_table]
        self.seats: dict[str, Seat] = {}
        """All seats by their key."""
        self.positions: dict[str, tuple[int, int]] = {}
        """Maps a seat's key to its row index and its position in that row."""
        self.capacities: dict[str, int] = {}
        self.for_sale: dict[str, dict[int, int]] = {}
        """Maps a pool and a row index to a bit mask of the positions for sale; bit 0 is the leftmost."""
        for row_index, row in enumerate(self.rows):
            for position, seat in enumerate(row.cells):
                if seat is not None:
                    key = seat.key
                    masks = self.for_sale.setdefault(seat.pool, {})
                    self.seats[key] = seat
                    self.positions[key] = row_index, position
                    sale_bit = 1 << position if seat.is_for_sale else 0
                    masks[row_index] = masks.get(row_index, 0) | sale_bit
        for pool, masks in self.for_sale.items():
            self.capacities[pool] = sum(mask.bit_count() for mask in masks.values())

    def pool_of(self, ticket_type: TicketType | None) -> str | None:
        """Return the ticket type's pool of reserved seats, if it has one."""
        if ticket_type is None:
            return None
        return next((pool for pool in ticket_type.pools if pool in self.capacities), None)

    def offers(self, key: str, pool: str | None) -> bool:
        seat = self.seats.get(key)
        return seat is not None and seat.pool == pool and seat.is_for_sale

    def companion_of(self, seat: Seat) -> Seat | None:
        if seat.kind is not SeatKind.WHEELCHAIR:
            return None
        return self.rows[self.positions[seat.key][0]].companions().get(seat)

    @cached_property
    def includes_companions(self) -> bool:
        """Whether there are wheelchair spaces, and each has a companion seat."""
        companion_count = sum(seat.kind is SeatKind.COMPANION for seat in self.seats.values())
        # Only the spaces count as capacity, and the parser gives each companion seat a space of its own.
        return companion_count > 0 and companion_count == self.capacities.get(WHEELCHAIR_POOL)

    def groups(self, keys: Iterable[str]) -> list[list[Seat]]:
        """Group the given seats into runs that are adjacent or at one table.

        Unknown keys are ignored, and a companion seat between two seats does not break a run.
        """
        groups: list[list[Seat]] = []
        last_row_index = last_position = -1
        located_keys = sorted((self.positions[key], key) for key in keys if key in self.positions)
        for (row_index, position), key in located_keys:
            row = self.rows[row_index]
            between = () if row.is_table else row.cells[last_position + 1 : position]
            has_gap = not all(cell and cell.kind is SeatKind.COMPANION for cell in between)
            if row_index != last_row_index or has_gap:
                groups.append([])
            groups[-1].append(self.seats[key])
            last_row_index, last_position = row_index, position
        return groups


class HallError(ValueError):
    """A mistake in a plan's text. Lines count from 1, and `row` is empty outside of a row."""

    def __init__(self, code: str, line: int = 0, row: str = "", value: object = "") -> None:
        super().__init__(code, line, row, value)
        self.code, self.line, self.row = code, line, row
        self.value = str(value)[: limits.SECTION_NAME_MAX_CHARS]

    @property
    def fault(self) -> Fault:
        return Fault("hall", self.code, {"line": self.line, "row": self.row, "given": self.value})


def split_seat_key(key: str) -> tuple[str, str, str]:
    """Split a seat's key into section, row and number."""
    section, row, number = key.rsplit("/", 2)
    return section, row, number


def hall_of(spec: EventSpec) -> Hall | None:
    return None if spec.hall is None else parse_hall(spec.hall)


@lru_cache(maxsize=limits.HALLS_CACHED)
def parse_hall(text: str) -> Hall:
    """Parse a seating plan. Raises `HallError` at the first mistake."""
    if len(text.encode(errors="replace")) > limits.HALL_MAX_BYTES:
        raise HallError("hall_long", value=limits.HALL_MAX_BYTES // 1024)
    hall = Hall(parse_sections(text.removeprefix("\N{BYTE ORDER MARK}").splitlines()))
    if not hall.seats:
        raise HallError("hall_empty")
    return hall


def parse_sections(lines: Iterable[str]) -> list[Section]:
    """Parse a plan's lines without the size limit for stored text. Raises `HallError`."""
    parser = _Parser()
    for line in lines:
        parser.read(" ".join(line.split()))
    return list(parser.sections())


class _Parser:
    def __init__(self) -> None:
        self._rows: dict[str, dict[str, Row]] = {}  # by section name and row name
        self._best_rows: dict[str, tuple[str, int]] = {}  # row name and line number, by section
        self._section = ""
        self._pool = DEFAULT_POOL
        self._line_number = self._row_count = self._cell_count = 0

    def read(self, line: str) -> None:
        self._line_number += 1
        if not line.isprintable():
            raise HallError("hall_line", self._line_number, value=ascii(line)[1:-1])
        if line.startswith("=") and len(name := line[1:].strip()) <= limits.SECTION_NAME_MAX_CHARS:
            self._section = name
            self._rows.setdefault(name, {})
        elif pool_match := _POOL.fullmatch(line.lower()):
            self._pool = pool_match[1]
        elif ":" in line:
            row_names, _, seats_text = _DASH.sub("-", line).partition(":")
            for names_range in row_names.split(","):
                mark = TABLE_MARK if names_range.lstrip().startswith(TABLE_MARK) else ""
                for name in _expand_range(names_range.strip().removeprefix(mark)):
                    self._add_row(mark + name, seats_text)
        elif line.lower().startswith("best "):
            self._best_rows[self._section] = line.partition(" ")[2], self._line_number
            self._rows.setdefault(self._section, {})
        elif line:
            raise HallError("hall_line", self._line_number, value=line)

    def sections(self) -> Iterator[Section]:
        for name, rows in self._rows.items():
            best_row, line_number = self._best_rows.get(name, (None, 0))
            if best_row is not None and best_row not in rows:
                raise HallError("hall_best", line_number, value=best_row)
            if rows:
                yield Section(name, tuple(rows.values()), best_row)

    def _add_row(self, name: str, seats: str) -> None:
        if not _ROW_NAME.fullmatch(name):
            raise HallError("hall_line", self._line_number, value=f"{name}:")
        if name in self._rows.setdefault(self._section, {}):
            raise HallError("hall_row_twice", self._line_number, name)
        row = self._rows[self._section][name] = Row(name, self._parse_cells(name, seats))
        self._row_count += 1
        self._cell_count += len(row.cells)
        if self._row_count > limits.HALL_ROWS_MAX:
            raise HallError("hall_many_rows", self._line_number, name, limits.HALL_ROWS_MAX)
        if self._cell_count > limits.HALL_CELLS_MAX:
            raise HallError("hall_many_seats", self._line_number, name, limits.HALL_CELLS_MAX)
        numbers, companions = set(), set(row.companions().values())
        for seat in filter(None, row.cells):
            if seat.number in numbers:
                raise HallError("hall_seat_twice", self._line_number, name, seat.number)
            if seat.kind is SeatKind.COMPANION and seat not in companions:
                raise HallError("hall_companion", self._line_number, name, seat.number)
            numbers.add(seat.number)

    def _parse_cells(self, row_name: str, text: str) -> tuple[Seat | None, ...]:
        cells: list[Seat | None] = []
        current_pool = self._pool
        for word in text.replace(",", " ").split() or [""]:  # the empty word makes an empty row an error
            if set(word) == {"_"}:
                cells += [None] * len(word)
            elif pool_match := _POOL.fullmatch(word.lower()):
                current_pool = pool_match[1]
            elif seats_match := _SEATS.fullmatch(word):
                kind = SeatKind(seats_match["kind"].lower())
                pool = WHEELCHAIR_POOL if kind in WHEELCHAIR_KINDS else current_pool
                cells += [
                    Seat(self._section, row_name, number, pool, kind)
                    for number in _expand_range(seats_match["numbers"])
                ]
            else:
                raise HallError("hall_seats", self._line_number, row_name, word)
            if len(cells) > limits.ROW_CELLS_MAX:
                raise HallError("hall_long_row", self._line_number, row_name, limits.ROW_CELLS_MAX)
        return tuple(cells)


def _expand_range(text: str) -> list[str]:
    """The names in a range of numbers or letters, which may run backwards. Other text is a single name."""
    if numbers := _NUMBERS.fullmatch(text):
        first, last, every_second = numbers.groups()
        step = 2 if every_second else 1
        return [str(number) for number in _inclusive_range(int(first), int(last), step)]
    if _LETTERS.fullmatch(text):
        return list(map(chr, _inclusive_range(ord(text[0]), ord(text[2]), 1)))
    return [text]


def _inclusive_range(first: int, last: int, step: int) -> range:
    return range(first, last + 1, step) if first <= last else range(first, last - 1, -step)
