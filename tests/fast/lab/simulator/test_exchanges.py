"""Requests and answers as histories have them."""

from __future__ import annotations

from typing import Any

from veltrix.lab.invariants.history import Attempt, Outcome
from veltrix.lab.simulator.exchanges import Exchange, arrivals_of, attempts_of, row_by_row


def asked_for(*names: str) -> list[dict[str, Any]]:
    """Their rows on an organizer's list."""
    return [
        {"contact": {"name": name, "email": f"{name}@example.org"}, "seats": [{"category": "std"}]}
        for name in names
    ]


def imported(status: int | None, *rows: dict[str, Any]) -> Exchange:
    """A list of three, and what was reported of it."""
    body, path = asked_for("ada", "grace", "joan"), "/v1/events/evt_1/imports"
    exchange = Exchange(7, "client 1", "registration-0.1", "POST", path, "key", body, 1.0, public=False)
    if status is not None:
        exchange.heard_s, exchange.status, exchange.answer = 2.0, status, [*rows, {"summary": {}}]
    return exchange


def attempts(exchange: Exchange) -> list[Attempt]:
    """The history of its rows."""
    return list(attempts_of(list(row_by_row([exchange])), []))


def test_an_import_is_a_request_for_each_row():
    """Each with the decision that the report names, and with none where it names none."""
    places = [{"partition": 0, "offset": offset} for offset in (4, 5)]
    seated = {"registration": "reg_1", "status": "confirmed", "arrival": "0.4", "decision": places[0]}
    exchange = imported(
        200,
        {"row": 1, "result": "accepted", **seated},
        {"row": 2, "result": "refused", "refusal": "full", "decision": places[1]},
        {"row": 3, "result": "undecided", "location": "/v1/decisions/d1"},
    )
    ada, grace, joan = attempts(exchange)
    assert ada.answer is not None
    assert (ada.email, ada.answer.registration) == ("ada@example.org", "reg_1")
    assert grace.answer is not None
    assert (grace.email, grace.answer.refusal) == ("grace@example.org", "full")
    assert (joan.email, joan.outcome) == ("joan@example.org", Outcome.UNDECIDED)
    assert [each.offset for each in arrivals_of(row_by_row([exchange]))[0]] == [4, 5]


def test_an_import_without_an_answer_leaves_every_row_open():
    """Nobody knows what became of them."""
    assert [each.outcome for each in attempts(imported(None))] == [Outcome.TIMED_OUT] * 3
