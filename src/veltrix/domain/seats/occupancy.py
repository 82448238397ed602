"""Tracks the taken seats of a hall and chooses seats for a party.

Each run of adjacent free seats has a cost: its distance, in half seat widths, from the middle of the best row
or from an anchor (the seats that the party requested or already has). The cheapest run wins, and ties go to
the earlier row, then to the left. The free seats of a row are stored as a bit mask, so searching a row takes
only a few operations.

Replaying the log must assign the same seats, so any change to the algorithm requires a new rules version.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import zip_longest
from typing import Final, NamedTuple

from veltrix.domain.seats.hall import WHEELCHAIR_POOL, Hall

_ROW_COST: Final = 4  # one row further away is as bad as two seats further to the side
_SECTION_COST: Final = 200  # high, so that a party stays in the section of its anchor
_LONE_SEAT_COST: Final = 12
"""The cost of each free seat that a run leaves without a free neighbour."""
_ROW_SEARCHES_CACHED: Final = 16_384


class _Run(NamedTuple):
    """A run of `size` adjacent seats that begins at position `start` of the row with index `row`."""

    row: int
    start: int
    size: int

    @property
    def mask(self) -> int:
        return ((1 << self.size) - 1) << self.start


class Occupancy:
    def __init__(self, hall: Hall, taken: Iterable[str] = ()) -> None:
        """Start with the `taken` seats. Unknown keys are ignored, because the plan may be outdated."""
        self.hall = hall
        self.taken: set[str] = set()
        self._free_masks = {pool: dict(masks) for pool, masks in hall.for_sale.items()}
        """A mask for each pool (price area) and row. Bit n is set if the seat at position n is free."""
        self._row_widths = [len(row.cells) for row in hall.rows]
        self._row_distances: list[int] = []  # each row's distance from the first row, as a cost
        row_costs: list[int] = []  # each row's distance from the best row of its section
        for section_index, section in enumerate(hall.sections):
            best_row = next((index for index, row in enumerate(section.rows) if row.name == section.best), 0)
            for index in range(len(section.rows)):
                self._row_distances.append(_ROW_COST * len(row_costs) + _SECTION_COST * section_index)
                row_costs.append(_ROW_COST * abs(index - best_row))
        self._rows_by_cost = {
            pool: sorted((row_costs[row], row) for row in rows) for pool, rows in self._free_masks.items()
        }
        self.take(key for key in taken if key in hall.seats)

    def take(self, keys: Iterable[str]) -> None:
        for key in keys:
            row, position = self.hall.positions[key]
            self._free_masks[self.hall.seats[key].pool][row] &= ~(1 << position)
            self.taken.add(key)

    def release(self, keys: Iterable[str]) -> None:
        for key in keys:
            row, position = self.hall.positions[key]
            self._free_masks[self.hall.seats[key].pool][row] |= 1 << position
            self.taken.discard(key)

    def is_free(self, key: str) -> bool:
        return key in self.hall.seats and self.hall.seats[key].is_for_sale and key not in self.taken

    def free_in(self, pool: str) -> int:
        return sum(mask.bit_count() for mask in self._free_masks.get(pool, {}).values())

    def has_room_for(self, pools: Sequence[str]) -> bool:
        return all(self.free_in(pool) >= pools.count(pool) for pool in pools)

    def choose(
        self,
        pools: Sequence[str],
        wishes: Sequence[str | None] = (),
        near: Sequence[str] = (),
        group_ids: Sequence[int] = (),
    ) -> list[str]:
        """Return a seat key for each ticket, without marking the seats as taken.

        `pools` and `wishes` give each ticket's pool and requested seat. `near` lists the seats that the party
        already has. Tickets with the same value in `group_ids` form a group ticket, and sit together
        before single tickets. Wheelchair spaces are chosen first, and other seats close to them. Raises
        `ValueError` if a pool has too few free seats.
        """
        positions = self.hall.positions
        chosen = dict[int, str]()  # seat keys by ticket index
        valid_requests = {index: wish for index, wish in enumerate(wishes) if wish and wish in positions}
        existing_seats = [key for key in near if key in positions]
        groups = [group_id if group_ids.count(group_id) > 1 else None for group_id in group_ids]
        batch_per_ticket = list(zip_longest(pools, groups))  # each ticket's (pool, group or None)
        # Tickets with the same (pool, group) are seated together: wheelchair spaces first, then groups.
        for pool, group in sorted(
            dict.fromkeys(batch_per_ticket), key=lambda batch: (batch[0] != WHEELCHAIR_POOL, batch[1] is None)
        ):
            # The indexes of this batch's tickets that still need a seat.
            unseated = [index for index, batch in enumerate(batch_per_ticket) if batch == (pool, group)]
            neighbours = [*existing_seats, *chosen.values()]  # the seats that this batch should adjoin
            anchor = self._span(neighbours) if neighbours else None
            if requested := {index: valid_requests[index] for index in unseated if index in valid_requests}:
                # Grant all of the batch's requests or none. Either way, search near the requested seats.
                anchor = self._span(list(requested.values()))
                neighbours = []
                available = {key for key in requested.values() if self.hall.offers(key, pool)} - self.taken
                if len(available.difference(chosen.values())) == len(requested):
                    chosen.update(requested)
                    neighbours = list(requested.values())
                    unseated = [index for index in unseated if index not in requested]
            free_by_row = self._free_masks[pool].copy()
            max_size = len(unseated)  # the longest run that may still be free
            for row, position in (positions[key] for key in chosen.values() if self.hall.offers(key, pool)):
                free_by_row[row] &= ~(1 << position)
            # Prefer one table, then seats beside the party, then the cheapest runs, splitting if necessary.
            while unseated:
                if at_table := self._at_one_table(free_by_row, len(unseated), anchor):
                    chosen.update(zip(unseated, at_table, strict=False))
                    break
                if neighbours and (beside := self._adjacent_run(free_by_row, neighbours, len(unseated))):
                    run = beside
                else:
                    run, max_size = self._next_part(pool, free_by_row, len(unseated), max_size, anchor)
                free_by_row[run.row] &= ~run.mask
                cells = self.hall.rows[run.row].cells[run.start : run.start + run.size]
                chosen.update({unseated.pop(0): seat.key for seat in cells if seat})
                anchor = run  # the rest of the batch is seated near these seats
        return [chosen[index] for index in range(len(pools))]

    def _at_one_table(self, free: dict[int, int], size: int, anchor: _Run | None) -> list[str]:
        """Return the free seats of a table with room for `size` people, or an empty list.

        The party's own table is preferred, and then the fullest table, so that empty tables remain for
        groups.
        """
        tables = [row for row in self.hall.tables if free.get(row, 0).bit_count() >= size]
        if not tables:
            return []
        if anchor and anchor.row in tables:
            table = anchor.row
        else:
            table = min(tables, key=lambda row: free[row].bit_count())
        cells = enumerate(self.hall.rows[table].cells)
        return [seat.key for position, seat in cells if seat and free[table] >> position & 1]

    def _adjacent_run(self, free: dict[int, int], party: list[str], size: int) -> _Run | None:
        """Return free seats that adjoin the party or its companion seats.

        These are preferred regardless of cost.
        """
        companions = (self.hall.companion_of(self.hall.seats[key]) for key in party)
        for key in (*party, *(seat.key for seat in companions if seat)):
            row, position = self.hall.positions[key]
            for run in _Run(row, position + 1, size), _Run(row, position - size, size):
                if run.start >= 0 and free.get(row, 0) & run.mask == run.mask:
                    return run
        return None

    def _span(self, keys: list[str]) -> _Run:
        """Return the span from the leftmost to the rightmost of these seats, in the row of the first one."""
        coordinates = [self.hall.positions[key] for key in keys]
        first_row, _ = coordinates[0]
        positions = [position for row, position in coordinates if row == first_row]
        return _Run(first_row, min(positions), max(positions) - min(positions) + 1)

    def _next_part(
        self, pool: str, free: dict[int, int], party_size: int, max_size: int, anchor: _Run | None
    ) -> tuple[_Run, int]:
        """Return the seats for the next part of a party, and the largest size that fits.

        The part is as large as possible, except that 3 + 2 is preferred to 4 + 1, so that nobody sits alone.
        """
        rows = self._rows_by_cost[pool]
        middle = 0
        if anchor is not None:
            distances = self._row_distances
            anchor_distance = self._row_distances[anchor.row]
            rows = sorted(
                [(abs(distances[row] - anchor_distance), row) for row, mask in free.items() if mask]
            )
            # Rows are centred, so an offset from the middle means the same in rows of any width.
            middle = 2 * anchor.start + anchor.size - self._row_widths[anchor.row]
        for size in range(min(party_size, max_size), 0, -1):
            run = self._cheapest_run(free, rows, middle, size)
            if run is None:
                continue
            if (
                size == party_size - 1
                and size > 2
                and (smaller := self._cheapest_run(free, rows, middle, size - 1))
            ):
                remaining_free = free | {smaller.row: free[smaller.row] & ~smaller.mask}
                run = smaller if self._cheapest_run(remaining_free, rows, middle, 2) else run
            return run, size
        raise ValueError(f"pool {pool!r} has too few free spots")

    def _cheapest_run(
        self, free: dict[int, int], rows: list[tuple[int, int]], middle: int, size: int
    ) -> _Run | None:
        """Return the cheapest run of `size` adjacent free seats, if any.

        `rows` holds sorted (cost, index) pairs, and `middle` is the target position in half seats from a
        row's middle.
        """
        best = None  # (total cost, row, start)
        for row_cost, row in rows:
            if best is not None and row_cost > best[0]:
                break
            if free[row] and (
                row_best := _cheapest_in_row(free[row], size, middle + self._row_widths[row] - size)
            ):
                cost_in_row, start = row_best
                candidate = row_cost + cost_in_row, row, start
                if best is None or candidate < best:
                    best = candidate
        return None if best is None else _Run(best[1], best[2], size)


@lru_cache(maxsize=_ROW_SEARCHES_CACHED)
def _cheapest_in_row(free: int, size: int, target: int) -> tuple[int, int] | None:
    """Return the cost and the first position of a row's cheapest run, or None if no run fits.

    `target` is twice the ideal first position, which may lie between two seats. For example, a pair in an
    empty row of four would ideally start at 1, but would leave two single seats (cost 24). Starting at 0 is
    one seat off (cost 2), and wins.
    """
    starts = free  # after the loop, bit n is set if `size` seats are free from position n
    for shift in range(1, size):
        starts &= free >> shift
        if not starts:
            return None
    # Bit n is set if a run from position n would leave a single free seat on that side.
    lone_left = free << 1 & ~(free << 2)
    lone_right = free >> size & ~(free >> size + 1)
    up_to_target = (1 << max(0, target // 2 + 1)) - 1
    candidates = []
    # The three masks select the starts that leave zero, one and two single seats.
    for lone_seats, mask in enumerate(
        (~(lone_left | lone_right), lone_left ^ lone_right, lone_left & lone_right)
    ):
        left = starts & mask & up_to_target
        right = starts & mask & ~up_to_target
        # The nearest starts are the highest bit of `left` and the lowest of `right`, which `x & -x` isolates.
        for bits in (left, right & -right):
            if bits:
                start = bits.bit_length() - 1
                candidates.append((abs(2 * start - target) + _LONE_SEAT_COST * lone_seats, start))
    return min(candidates)
