"""Tests for the checks that the fault simulator runs on its recorded HTTP exchanges (request and response
pairs).

Each test builds a short history and looks at the reported violations. A write request appends a command to a
partitioned log, where it is decided later. A 503 promises that nothing was appended, and a 202 returns a
receipt, the URL of the future decision.
"""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.foundation.commands.event_cache import PUBLIC_CREDENTIAL, REGISTER_ROUTE
from veltrix.lab.invariants.ledger import PartitionRecords
from veltrix.lab.simulator.checks import lost_acknowledgements
from veltrix.lab.simulator.exchanges import Exchange, arrivals_by_partition
from veltrix.lab.simulator.read_checks import wrong_receipts, wrong_registration_reads, wrong_seat_counts

IDEMPOTENCY_KEY = "key-0000000000000000000001"


def registration_attempt(at_s: float, status: int | None = 503) -> Exchange:
    """Return a registration exchange with a fixed idempotency key, by default rejected as overloaded."""
    exchange = Exchange(
        number=0,
        client="ada",
        host="registration-0.1",
        method="POST",
        path="/v1/events/evt_1/registrations",
        key=IDEMPOTENCY_KEY,
        body={},
        sent_s=at_s,
    )
    if status is not None:
        exchange.received_s, exchange.status = at_s + 0.1, status
        exchange.answer = {"type": "urn:veltrix:problem:overloaded"} if status == 503 else {}
    return exchange


def violations(*exchanges: Exchange) -> list[str]:
    """Return the violations for a run in which the command was appended after two seconds."""
    command = command_id(("", REGISTER_ROUTE, "evt_1", PUBLIC_CREDENTIAL, IDEMPOTENCY_KEY))
    records = PartitionRecords(
        partition=0,
        decisions=[
            Decision(
                partition=0,
                offset=0,
                outcome=Outcome.REFUSED,
                log_time_ms=0,
                rules_version=NEWEST_RULES,
                command=command,
                kind="register",
                refusal=Refusal.FULL,
            )
        ],
        facts=[],
    )
    observer = SimpleNamespace(appended_s={(0, 0): 2.0})
    observations: Any = SimpleNamespace(
        partitions={0: records}, facts=[], exchanges=exchanges, observer=observer
    )
    return list(lost_acknowledgements(observations))


def test_command_appended_despite_a_503_is_reported():
    """The retry at 3 s cannot explain the append at 2 s."""
    assert (
        "was turned away"
        in violations(registration_attempt(at_s=1.0), registration_attempt(at_s=3.0, status=201))[0]
    )


def test_retry_before_the_append_explains_the_appended_command():
    assert violations(registration_attempt(at_s=1.0), registration_attempt(at_s=1.5, status=201)) == []
    assert violations(registration_attempt(at_s=1.0), registration_attempt(at_s=1.0, status=201)) == []


REGISTRATION_LINK = "r1link"


def make_exchange(
    at_s: float, path: str, status: int, response_body: Any, method: str = "GET", key: str = ""
) -> Exchange:
    """Return an exchange whose response arrives after half a second."""
    number = round(at_s * 10)
    return Exchange(
        number,
        "ada",
        "registration-0.1",
        method,
        path,
        key or f"no key, request {number}",
        body=None,
        sent_s=at_s,
        received_s=at_s + 0.5,
        status=status,
        answer=response_body,
    )


def successful_registration() -> Exchange:
    return make_exchange(0, "/v1/events/evt_1/registrations", 201, {"link": REGISTRATION_LINK}, "POST")


def registration_read(at_s: float, version: int, query: str = "") -> Exchange:
    response_body = {"registration": {"version": version}}
    return make_exchange(at_s, f"/v1/registrations/{REGISTRATION_LINK}{query}", 200, response_body)


def availability_read(at_s: float, offset: int, free: int = 1) -> Exchange:
    pools = [{"key": "main", "capacity": 1, "taken": 0, "free": free}]
    as_of = {"partition": 0, "offset": offset}
    body = {"event": "evt_1", "as_of": as_of, "pools": pools, "waiting": 0}
    return make_exchange(at_s, "/v1/events/evt_1/seats", 200, body)


def test_404_for_an_acknowledged_registration_is_reported():
    not_found = make_exchange(1, f"/v1/registrations/{REGISTRATION_LINK}", 404, {})
    assert "not found at 1.000 s" in "\n".join(
        wrong_registration_reads([successful_registration(), not_found])
    )


def test_version_regression_is_reported_except_for_weak_reads_after_failover():
    """`failovers_s` lists the times of database failovers in seconds."""
    strong = "?consistency=strong"
    failovers_s = [2.0]
    assert (
        list(
            wrong_registration_reads(
                [
                    successful_registration(),
                    registration_read(at_s=1, version=2),
                    registration_read(at_s=2, version=2),
                    registration_read(at_s=3, version=3),
                ]
            )
        )
        == []
    )
    assert "gave version 1" in "\n".join(
        wrong_registration_reads(
            [
                successful_registration(),
                registration_read(at_s=1, version=2),
                registration_read(at_s=2, version=1),
            ]
        )
    )
    assert (
        list(
            wrong_registration_reads(
                [
                    successful_registration(),
                    registration_read(at_s=1, version=2),
                    registration_read(at_s=3, version=1),
                ],
                failovers_s,
            )
        )
        == []
    )
    assert "a strong read gave version 1" in "\n".join(
        wrong_registration_reads(
            [
                successful_registration(),
                registration_read(at_s=1, version=2, query=strong),
                registration_read(at_s=3, version=1, query=strong),
            ],
            failovers_s,
        )
    )


def test_regressing_or_inconsistent_seat_counts_are_reported():
    """Offsets may go back only across a failover (`lost_s`), and two free seats exceed the capacity of
    one.
    """

    def report(*reads: Exchange, lost_s: tuple[float, ...] = ()) -> str:
        return "\n".join(wrong_seat_counts(reads, lost_s))

    assert "told seats as of 6 at 2.000 s, after 7" in report(
        availability_read(at_s=1, offset=7), availability_read(at_s=2, offset=6)
    )
    assert "told seats as of" not in report(
        availability_read(at_s=1, offset=7), availability_read(at_s=3, offset=6), lost_s=(2.0,)
    )
    assert "'free': 2} of evt_1 at 1.000 s" in report(availability_read(at_s=1, offset=7, free=2))


def test_unknown_receipt_or_receipt_with_the_wrong_decision_is_reported():
    response_body = {"location": "/v1/decisions/d1x", "decision": {"partition": 0, "offset": 0}}
    submission = make_exchange(0, "/v1/events/evt_1/registrations", 202, response_body, "POST", "key-1")
    refused = Decision(
        partition=0,
        offset=0,
        outcome=Outcome.REFUSED,
        log_time_ms=0,
        rules_version=NEWEST_RULES,
        command="cmd_1",
        kind="register",
        refusal=Refusal.FULL,
    )
    partitions = {0: PartitionRecords(partition=0, decisions=[refused], facts=[])}

    def report(status: int) -> str:
        return "\n".join(
            wrong_receipts(
                [submission, make_exchange(1, "/v1/decisions/d1x", status, response_body)], partitions
            )
        )

    assert report(202) == report(409) == ""
    assert "its receipt unknown" in report(404)
    assert "was told 200 at (0, 0), where refused stands" in report(200)


def test_arrivals_come_from_undecided_submissions_but_not_from_reads():
    """An arrival is a command's log offset, with the times when the command was first sent and the offset
    became known.
    """
    response_body = {"decision": {"partition": 1, "offset": 7}}
    submissions = [
        make_exchange(at_s, "/v1/events/evt_1/registrations", 202, response_body, "POST", "key-1")
        for at_s in (1, 2)
    ]
    arrivals = arrivals_by_partition(
        [*submissions, make_exchange(3, "/v1/decisions/d1x", 200, response_body)]
    )
    assert [(arrival.offset, arrival.sent_ns, arrival.answered_ns) for arrival in arrivals[1]] == [
        (7, 1_000_000_000, 1_500_000_000),
        (7, 1_000_000_000, 2_500_000_000),
    ]
