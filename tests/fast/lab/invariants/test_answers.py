"""Tests of the checks that a load test runs on its history of requests and responses ("answers").

The checks compare the responses with the final registrations (the ledger), and with a first-come,
first-served model in which a request's log offset is its place in line. Each check yields a message per
violation. The histories are built in code, because a real server cannot easily be made to produce them.

The sample event has only one student seat. Once anybody waits, all later requests must wait too, unless
the event's rules limit that to the people who need the full pool.
"""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.lab.invariants.answers import (
    Arrival,
    check,
    duplicate_registrations,
    lost_registrations,
    out_of_order,
    oversold_in_answers,
    real_time_order_violations,
    unfair_results,
)
from veltrix.lab.invariants.history import (
    Answer,
    Attempt,
    EventRules,
    ExportedRegistration,
    History,
    Kind,
    ObservedTicket,
    Outcome,
)
from veltrix.lab.invariants.model import differences_from_model

EVENT_RULES = EventRules(
    "evt_1",
    capacities={"house": 1_000, "students": 1},
    ticket_types={"standard": ("house",), "student": ("house", "students")},
    waitlist=500,
    exclusive=True,
)


class HistoryBuilder:
    """A builder for a history in which each request is answered before the next is sent."""

    def __init__(self) -> None:
        self.attempts: list[Attempt] = []
        self.rules = EVENT_RULES

    def add_request(
        self,
        person: str,
        ticket_type: str,
        status: str,
        kind: Kind = Kind.REGISTER,
        ticket_count: int = 1,
        **changes,
    ) -> Attempt:
        """Add a request that is answered immediately, at the next log offset."""
        offset = len(self.attempts) + 1
        last_number = sum(len(attempt.ticket_types) for attempt in self.attempts)
        numbers = range(last_number + 1, last_number + 1 + ticket_count) if kind is Kind.REGISTER else ()
        tickets = tuple(ObservedTicket(number, ticket_type) for number in numbers)
        attempt = Attempt(
            number=offset,
            person=offset,
            kind=kind,
            key=f"key {offset}",
            email=f"{person}@example.org",
            name=person,
            ticket_types=(ticket_type,) * ticket_count,
            sent_ns=offset * 10,
            received_ns=offset * 10 + 5,
            outcome=Outcome.ACCEPTED,
            answer=Answer(
                partition=0,
                offset=offset,
                registration=f"reg_{person}",
                status=status,
                arrival=f"0.{offset}",
                items=tickets,
            ),
            target=f"reg_{person}" if kind is Kind.CANCEL else "",
        )
        for name, value in changes.items():
            setattr(attempt, name, value)
        self.attempts.append(attempt)
        return attempt

    def history(self, statuses: dict[str, str]) -> History:
        """Return the history. `statuses` overrides the final ledger status of the named people."""
        rows = [
            ExportedRegistration(
                attempt.answer.registration,
                attempt.answer.arrival,
                statuses.get(attempt.name, attempt.answer.status),
                attempt.answer.items,
                attempt.email,
                attempt.name,
            )
            for attempt in self.attempts
            if attempt.kind is Kind.REGISTER and attempt.answer is not None
        ]
        return History(self.rules, tuple(self.attempts), tuple(rows))


def promotion_scenario(waiting: int) -> tuple[HistoryBuilder, dict[str, str]]:
    """Return a builder in which one cancellation promotes `waiting` people, and their final statuses."""
    builder = HistoryBuilder()
    builder.rules = replace(EVENT_RULES, capacities={"house": waiting, "students": 1})
    builder.add_request("first", "standard", "confirmed", ticket_count=waiting)
    names = [f"p{number}" for number in range(waiting)]
    for name in names:
        builder.add_request(name, "standard", "waitlisted")
    builder.add_request("first", "standard", "cancelled", Kind.CANCEL)
    return builder, {"first": "cancelled", **dict.fromkeys(names, "confirmed")}


def collect(breaches: Iterator[str]) -> list[str]:
    return list(breaches)


def test_missing_waitlist_promotion_is_reported():
    builder, statuses = promotion_scenario(limits.PROMOTIONS_PER_DECISION)
    assert collect(differences_from_model(builder.history(statuses))) == []
    (violation,) = differences_from_model(builder.history({**statuses, "p3": "waitlisted"}))
    assert "reg_p3" in violation


def test_promotions_spanning_several_decisions_are_not_checked():
    """Promotion then continues with an internal command that no client can observe."""
    builder, statuses = promotion_scenario(limits.PROMOTIONS_PER_DECISION + 1)
    assert collect(differences_from_model(builder.history({**statuses, "p3": "waitlisted"}))) == []


def test_strict_waitlist_blocks_only_people_who_need_a_full_pool():
    builder = HistoryBuilder()
    builder.add_request("first", "student", "confirmed")
    builder.add_request("second", "student", "waitlisted")
    builder.add_request("third", "standard", "confirmed")
    assert list(differences_from_model(builder.history({}))) == []
    builder.add_request("fourth", "standard", "waitlisted")
    [violation] = differences_from_model(builder.history({}))
    assert "fourth@example.org: told waitlisted; in order of arrival it is seated" in violation


def test_refused_cancellation_promotes_nobody():
    builder = HistoryBuilder()
    builder.add_request("first", "student", "confirmed")
    builder.add_request("second", "student", "waitlisted")
    builder.add_request("third", "student", "waitlisted")
    refused = Answer(partition=0, offset=4, refusal="seat_checked_in")
    builder.add_request("first", "student", "", Kind.CANCEL, answer=refused, outcome=Outcome.REFUSED)
    assert collect(differences_from_model(builder.history({}))) == []


def test_arrival_order_is_checked_only_for_requests_that_do_not_overlap():
    builder = HistoryBuilder()
    builder.add_request("anna", "standard", "confirmed", sent_ns=10, received_ns=50)
    builder.add_request("bert", "standard", "confirmed", sent_ns=5, received_ns=40)
    assert collect(real_time_order_violations(builder.history({}))) == []
    builder.add_request("cleo", "standard", "confirmed", sent_ns=1, received_ns=4)
    (violation, *_) = real_time_order_violations(builder.history({}))
    assert "cleo" in violation


def test_a_repeated_request_counts_from_its_first_sending():
    """A retry long after the answer proves nothing about when its command arrived."""
    builder = HistoryBuilder()
    first = builder.add_request("anna", "standard", "confirmed")
    builder.add_request("bert", "standard", "confirmed")
    builder.add_request("anna", "standard", "", Kind.RETRY, key=first.key, answer=first.answer)
    assert collect(real_time_order_violations(builder.history({}))) == []


def test_overtaking_is_not_reported_after_an_intervening_cancellation():
    builder = HistoryBuilder()
    builder.add_request("anna", "standard", "waitlisted")
    builder.add_request("bert", "standard", "confirmed")
    statuses = {"anna": "confirmed"}
    assert len(collect(unfair_results(builder.history(statuses)))) == 1
    # Move a cancellation between the two registrations.
    builder.attempts.insert(1, builder.add_request("dora", "student", "cancelled", Kind.CANCEL))
    builder.attempts.pop()
    builder.attempts[1].answer = Answer(partition=0, offset=1, registration="reg_dora", status="cancelled")
    assert collect(unfair_results(builder.history(statuses))) == []


def test_promotion_past_an_earlier_waitlisted_person_is_reported():
    builder = HistoryBuilder()
    builder.add_request("anna", "standard", "waitlisted")
    builder.add_request("bert", "standard", "waitlisted")
    (violation,) = unfair_results(builder.history({"bert": "confirmed"}))
    assert violation == "offset 2 has a seat, while offset 1 with the same need waits"


def test_unanswered_registration_may_be_in_the_ledger_once_but_not_twice():
    builder = HistoryBuilder()
    lost = builder.add_request("anna", "standard", "confirmed", outcome=Outcome.TIMED_OUT)
    answered_history = builder.history({})
    lost.answer = None
    unanswered_history = History(EVENT_RULES, tuple(builder.attempts), answered_history.ledger)
    assert {finding.check for finding in check(unanswered_history) if finding.breaches} == {"unanswered"}
    duplicated_history = History(
        EVENT_RULES,
        tuple(builder.attempts),
        (
            *(answered_history.ledger or ()),
            ExportedRegistration("reg_other", "", "confirmed", (), "anna@example.org"),
        ),
    )
    (violation,) = duplicate_registrations(duplicated_history)
    assert "2 registrations in the export, 1 asked for" in violation


def test_seat_confirmed_twice_is_oversold_unless_the_first_registration_changed():
    builder = HistoryBuilder()
    builder.add_request("anna", "student", "confirmed")
    builder.add_request("bert", "student", "confirmed")
    history = builder.history({})
    (violation,) = oversold_in_answers(history)
    assert violation == "pool students: 2 seats were confirmed in answers, 1 exist"
    assert collect(oversold_in_answers(replace(history, changed=frozenset({"reg_anna"})))) == []


def test_cancellation_decision_counts_even_if_fetched_after_the_run():
    builder = HistoryBuilder()
    builder.add_request("ada", "standard", "confirmed")
    cancel = builder.add_request("ada", "standard", "cancelled", Kind.CANCEL, outcome=Outcome.UNDECIDED)
    assert not list(lost_registrations(builder.history({"ada": "cancelled"})))
    assert list(lost_registrations(builder.history({"ada": "confirmed"})))
    cancel.answer = Answer(partition=0, offset=2, refusal="not_active")
    assert list(lost_registrations(builder.history({"ada": "cancelled"})))


def test_timed_out_cancellation_may_have_succeeded_despite_a_later_refusal():
    builder = HistoryBuilder()
    builder.add_request("ada", "standard", "confirmed")
    builder.add_request("ada", "standard", "", Kind.CANCEL, outcome=Outcome.TIMED_OUT, answer=None)
    builder.add_request(
        "ada", "standard", "", Kind.CANCEL, answer=Answer(partition=0, offset=3, refusal="not_active")
    )
    assert not list(lost_registrations(builder.history({"ada": "cancelled"})))


def test_request_sent_after_a_response_must_have_a_later_offset():
    early = Arrival(offset=4, client="ada", sent_ns=0, answered_ns=10)
    overlapping = Arrival(offset=3, client="bob", sent_ns=9, answered_ns=30)
    assert list(out_of_order([early, overlapping])) == []
    late = Arrival(offset=2, client="cyd", sent_ns=11, answered_ns=20)
    [violation] = out_of_order([early, overlapping, late])
    assert violation.startswith("ada had the answer")
    assert violation.endswith("before cyd asked, but arrival 4 is behind 2")


def test_a_rebooking_explains_only_its_own_cancellation():
    builder = HistoryBuilder()
    builder.add_request("rita", "standard", "held")
    builder.add_request("bob", "standard", "held")
    history = builder.history({"rita": "cancelled", "bob": "cancelled"})
    (violation,) = lost_registrations(replace(history, rebooked=frozenset({"reg_rita"})))
    assert violation == "reg_bob: answered held; exported as cancelled"


def test_registration_created_by_rebooking_is_not_a_duplicate():
    builder = HistoryBuilder()
    builder.add_request("rita", "standard", "held")
    history = builder.history({"rita": "cancelled"})
    (first,) = history.ledger
    history = replace(history, ledger=(first, replace(first, id="reg_back", status="held")))
    assert len(collect(duplicate_registrations(history))) == 1
    assert collect(duplicate_registrations(replace(history, replacements=frozenset({"reg_back"})))) == []
