"""Tests how the fault simulator splits a recorded bulk import into one registration attempt per row, so that
its invariant checks treat the rows like single registrations.

An `Exchange` is a recorded HTTP request with its response (`answer`). A row's `decision` is the position of
its command in the log.
"""

from __future__ import annotations

from typing import Any

import pytest

from veltrix.lab.invariants.history import Attempt, Outcome
from veltrix.lab.simulator.exchanges import Exchange, arrivals_by_partition, attempts_of, expand_imports

pytestmark = pytest.mark.extended


def import_rows(*names: str) -> list[dict[str, Any]]:
    return [
        {"contact": {"name": name, "email": f"{name}@example.org"}, "seats": [{"category": "std"}]}
        for name in names
    ]


def import_exchange(status: int | None, *rows: dict[str, Any]) -> Exchange:
    """Return an import of three people with these result rows. A status of None means no response."""
    body = import_rows("ada", "grace", "joan")
    path = "/v1/events/evt_1/imports"
    exchange = Exchange(
        number=7,
        client="client 1",
        host="registration-0.1",
        method="POST",
        path=path,
        key="key",
        body=body,
        sent_s=1.0,
        public=False,
    )
    if status is not None:
        exchange.received_s, exchange.status, exchange.answer = 2.0, status, [*rows, {"summary": {}}]
    return exchange


def row_attempts(exchange: Exchange) -> list[Attempt]:
    return list(attempts_of(list(expand_imports([exchange])), []))


def test_import_yields_one_attempt_per_row_with_its_decision():
    positions = [{"partition": 0, "offset": offset} for offset in (4, 5)]
    confirmed = {"registration": "reg_1", "status": "confirmed", "arrival": "0.4", "decision": positions[0]}
    exchange = import_exchange(
        200,
        {"row": 1, "result": "accepted", **confirmed},
        {"row": 2, "result": "refused", "refusal": "full", "decision": positions[1]},
        {"row": 3, "result": "undecided", "location": "/v1/decisions/d1"},
    )
    ada, grace, joan = row_attempts(exchange)
    assert ada.answer is not None
    assert (ada.email, ada.answer.registration) == ("ada@example.org", "reg_1")
    assert grace.answer is not None
    assert (grace.email, grace.answer.refusal) == ("grace@example.org", "full")
    assert (joan.email, joan.outcome) == ("joan@example.org", Outcome.UNDECIDED)
    assert [arrival.offset for arrival in arrivals_by_partition(expand_imports([exchange]))[0]] == [4, 5]


def test_unanswered_import_marks_every_row_as_timed_out():
    assert [attempt.outcome for attempt in row_attempts(import_exchange(None))] == [Outcome.TIMED_OUT] * 3
