"""Compares what the simulated visitors of a load test saw with the ledger (the server's stored orders).

Also converts their orders into `Attempt`s for the checks in `lab.invariants`. `rules.exclusive` means that
only this load test ordered tickets for the event.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from veltrix.lab.browsers.pages import RESULTS_WITH_ORDER, Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.invariants.history import (
    Answer,
    Attempt,
    ExportedRegistration,
    History,
    Kind,
    Outcome,
    read_answer,
)
from veltrix.lab.load.mailbox import canonical_address

_STATUS: Final = {Result.TICKET: "confirmed", Result.UNPAID: "held", Result.WAITLIST: "waitlisted"}
_SOLD_OUT: Final = frozenset({Result.SOLD_OUT, Result.TOO_LATE})


def attempts_of(
    visits: Sequence[Visit], ledger: Sequence[ExportedRegistration] | None
) -> tuple[Attempt, ...]:
    """Return an `Attempt` for each order that was sent, in sending order.

    HTML responses contain no log position, so it is taken from the ledger. An order that got an HTML result
    but cannot be matched to the ledger is skipped. An order without a result counts as a connection reset.
    """
    rows = _by_person(ledger)
    attempts: list[Attempt] = []
    for visit in sorted((visit for visit in visits if visit.ordered_ns), key=lambda visit: visit.ordered_ns):
        assert visit.person is not None
        row = rows.get(canonical_address(visit.person.email))
        person = visit.person
        outcome = Outcome.RESET
        answer = None
        detail = ""
        status = 0
        if visit.decision:
            # `decision` is the raw JSON reply to the order, which has a registration only if it was accepted.
            status = 201 if b'"registration"' in visit.decision else 409
            outcome, answer, detail = read_answer(status, visit.decision)
        elif visit.result in RESULTS_WITH_ORDER and row is not None:
            # An arrival is "<log generation>.<offset>". The generation stands in for the answer's partition.
            generation, _, offset = row.arrival.partition(".")
            answer = Answer(
                int(generation), int(offset), row.id, _STATUS[visit.result], row.arrival, row.items
            )
            outcome = Outcome.ACCEPTED
            status = 200
        elif visit.result in RESULTS_WITH_ORDER or visit.result in _SOLD_OUT:
            continue
        attempts.append(
            Attempt(
                len(attempts),
                visit.number,
                Kind.REGISTER,
                visit.key,
                person.email,
                person.name,
                visit.ordered_ticket_types,
                visit.ordered_ns,
                outcome,
                visit.decided_ns or visit.seen_ns or None,
                status_code=status,
                answer=answer,
                detail=detail,
                unpaid_ns=visit.seen_ns - visit.ordered_ns if visit.provider_ns and visit.seen_ns else 0,
            )
        )
    return tuple(attempts)


def failures(visits: Sequence[Visit], result: Result) -> Iterator[str]:
    """Return the failure detail of each visit with this result."""
    return (visit.detail for visit in visits if visit.result is result)


def contradicted_results(visits: Sequence[Visit], history: History) -> Iterator[str]:
    """Report visitors whose result (ticket, payment request, waitlist, sold out) contradicts the ledger."""
    if history.ledger is None:
        return
    rows = _by_person(history.ledger)
    for visit in visits:
        if visit.person is None or (visit.result not in RESULTS_WITH_ORDER and visit.result not in _SOLD_OUT):
            continue
        row = rows.get(canonical_address(visit.person.email))
        status = row.status if row is not None else None
        may_have_changed = (
            not history.rules.exclusive and row is not None and visit.result in RESULTS_WITH_ORDER
        )
        if status != _STATUS.get(visit.result) and not may_have_changed:
            yield f"{visit.person.email} saw “{visit.result}”, but the ledger has {status or 'no order'}"


def sold_out_too_early(visits: Sequence[Visit], history: History) -> Iterator[str]:
    """Report visitors who saw "sold out" while capacity was left.

    Nothing is cancelled during a run. So after a correct "sold out", no capacity is left at the end and no
    later order is accepted.
    """
    if history.ledger is None or history.pools is None or not history.rules.exclusive:
        return
    rules = history.rules
    free_seats = {pool.key: pool.free for pool in history.pools}
    waitlisted_count = sum(row.status == "waitlisted" for row in history.ledger)
    last_accepted_ns = max(
        (attempt.sent_ns for attempt in history.attempts if attempt.outcome is Outcome.ACCEPTED), default=0
    )

    def has_room(ticket_types: Sequence[str]) -> bool:
        needed_seats = Counter(
            pool for ticket_type in ticket_types for pool in rules.ticket_types[ticket_type]
        )
        if all(seats <= free_seats[pool] for pool, seats in needed_seats.items()) and not waitlisted_count:
            return True
        return waitlisted_count < (rules.waitlist or 0) and all(
            rules.capacities[pool] >= needed_seats[pool] for pool in needed_seats
        )

    has_any_room = any(has_room([ticket_type]) for ticket_type in rules.ticket_types)
    for visit in visits:
        if visit.result is Result.SOLD_OUT and (has_any_room or visit.seen_ns < last_accepted_ns):
            yield "the page said “sold out” while there was room"
        elif visit.result is Result.TOO_LATE and has_room(visit.ordered_ticket_types):
            yield "an order was answered with “sold out” while there was room"


def _by_person(ledger: Sequence[ExportedRegistration] | None) -> dict[str, ExportedRegistration]:
    return {canonical_address(row.email): row for row in ledger or () if row.status != "refused"}
