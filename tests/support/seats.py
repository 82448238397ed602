"""A sample theatre with three rows of eight reserved seats, and request bodies for it."""

from typing import Any

from tests.support.platform import order_body

HALL = "= Stalls\n[main]\nA-C: 1-8"
"""The seating plan: the section "Stalls" has rows A to C with seats 1 to 8, in the capacity pool `main`."""
THEATRE: dict[str, Any] = {"hall": HALL, "choose_spots": True}


def party(name: str, *requested_seats: str | None) -> dict[str, Any]:
    """Build an order with one ticket for each requested seat, such as `A/1`. None requests no seat."""
    tickets = [{"category": "std"} | ({"spot": f"Stalls/{seat}"} if seat else {}) for seat in requested_seats]
    return order_body(name) | {"seats": tickets}


def seat_change_body(*seats: str, first: int = 1) -> dict[str, Any]:
    """Build a request that assigns these seats to consecutive tickets, starting at number `first`."""
    return {
        "seats": [
            {"seat": ticket_number, "spot": f"Stalls/{seat}"}
            for ticket_number, seat in enumerate(seats, first)
        ]
    }
