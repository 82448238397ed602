"""Tests of the algorithm that chooses seats for a party.

`Occupancy.choose` takes one capacity pool per ticket ("seats" is the default pool) and any requested seats,
and returns keys such as "/F/3" (row F, seat 3). In plans, `_` is an aisle, `x` a blocked seat, `w` a
wheelchair space and `c` its companion's seat.
"""

from random import Random

import pytest

from veltrix.domain.seats.hall import parse_hall
from veltrix.domain.seats.occupancy import Occupancy


def exhaustive_search(hall, taken, size, best_row, middle):
    """Return the lowest-cost run of adjacent free seats by brute force, or None.

    A run costs 4 per row from `best_row`, 1 per half seat from the target position, and 12 per single seat
    that it isolates. `middle` is the target's offset from the row's centre, in half seats.
    """
    groups = []
    for index, row in enumerate(hall.rows):
        free = {
            position
            for position, seat in enumerate(row.cells)
            if seat and seat.is_for_sale and seat.key not in taken
        }
        for start in free:
            end = start + size
            if free.issuperset(range(start, end)):
                isolated_seats = (start - 1 in free and start - 2 not in free) + (
                    end in free and end + 1 not in free
                )
                cost = (
                    4 * abs(index - best_row)
                    + abs(start + end - len(row.cells) - middle)
                    + 12 * isolated_seats
                )
                groups.append((cost, index, start, [seat.key for seat in row.cells[start:end]]))
    return min(groups)[-1] if groups else None


@pytest.mark.parametrize("seed", range(40))
def test_the_choice_equals_an_exhaustive_search(seed):
    random = Random(seed)
    # Each row is a plan line such as "3: 0 1 2x _ 4". It starts with seat 0, so that it is never empty.
    rows = [
        f"{row}: 0 "
        + " ".join(
            random.choices([f"{n}", f"{n}x", "_"], [12, 1, 1])[0] for n in range(1, random.randint(2, 30))
        )
        for row in range(random.randint(1, 9))
    ]
    best_row = random.randrange(len(rows))
    hall = parse_hall("\n".join([f"best {best_row}", *rows]))
    occupancy = Occupancy(hall)
    while free := occupancy.free_in("seats"):
        size = random.randint(1, min(6, free))
        requested_seats = []
        target = (best_row, 0)
        if occupancy.taken and random.random() < 0.5:
            # Requesting a taken seat makes it the target. A seat is two half seats wide, so its centre is at
            # `2 * position + 1`, and the row's centre at the number of cells.
            requested_seats = [random.choice(sorted(occupancy.taken))]
            row, position = hall.positions[requested_seats[0]]
            target = row, 2 * position + 1 - len(hall.rows[row].cells)
        chosen = occupancy.choose(["seats"] * size, requested_seats)
        assert occupancy.free_in("seats") == free, "choosing takes nothing"
        assert len(set(filter(occupancy.is_free, chosen))) == size
        assert exhaustive_search(hall, occupancy.taken, size, *target) in (chosen, None)
        occupancy.take(chosen)
        if random.random() < 0.4:
            occupancy.release([random.choice(sorted(occupancy.taken))])
    with pytest.raises(ValueError, match="too few"):
        occupancy.choose(["seats"])


@pytest.mark.parametrize(("plan", "parts"), [("A-B: 1-4", [3, 2]), ("A: 1-4\nB: 1 _ 2", [4, 1])])
def test_split_party_leaves_nobody_alone_if_avoidable(plan, parts):
    """Five become three and two, if a pair is free."""
    hall = parse_hall(plan)
    assert list(map(len, hall.groups(Occupancy(hall).choose(["seats"] * 5)))) == parts


def test_a_party_sits_beside_its_wheelchair_space():
    """The space is chosen first, whatever the order of the tickets."""
    occupancy = Occupancy(parse_hall("A-E: 1-12\nF: 1w 2c 3-12"))
    assert occupancy.choose(["seats", "seats", "wheelchair"]) == ["/F/3", "/F/4", "/F/1"]


def test_ticket_without_a_requested_seat_is_placed_beside_the_others():
    occupancy = Occupancy(parse_hall("A-E: 1-12"))
    assert occupancy.choose(["seats"] * 4, ["/E/1", "/E/2", "/E/3"])[-1] == "/E/4"


def test_requesting_one_seat_twice_yields_the_nearest_pair():
    assert Occupancy(parse_hall("A-E: 1-12")).choose(["seats"] * 2, ["/E/1"] * 2) == ["/E/1", "/E/2"]
