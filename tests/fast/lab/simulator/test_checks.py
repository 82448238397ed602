"""What the checks of a run complain about, and what they do not."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from veltrix.commands.event_cache import PUBLIC, REGISTER
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.lab.invariants.ledger import PartitionRecords
from veltrix.lab.simulator.checks import (
    lost_acknowledgements,
    wrong_receipts,
    wrong_registration_reads,
    wrong_seat_counts,
)
from veltrix.lab.simulator.exchanges import Exchange, arrivals_of

KEY = "key-0000000000000000000001"


def asked(at_s: float, status: int | None = 503) -> Exchange:
    """A registration under the same key each time; as a rule there was no room for it."""
    exchange = Exchange(0, "ada", "registration-0.1", "POST", "/v1/events/evt_1/registrations", KEY, {}, at_s)
    if status is not None:
        exchange.heard_s, exchange.status = at_s + 0.1, status
        exchange.answer = {"type": "urn:veltrix:problem:overloaded"} if status == 503 else {}
    return exchange


def complaints(*exchanges: Exchange) -> list[str]:
    """About a run in which the command was appended after two seconds."""
    command = command_id(("", REGISTER, "evt_1", PUBLIC, KEY))
    book = PartitionRecords(0, [Decision(0, 0, Outcome.REFUSED, 0, 1, command, "register", Refusal.FULL)], [])
    observer = SimpleNamespace(appended_s={(0, 0): 2.0})
    seen: Any = SimpleNamespace(partitions={0: book}, facts=[], exchanges=exchanges, observer=observer)
    return list(lost_acknowledgements(seen))


def test_who_was_turned_away_is_not_in_the_log():
    """Whoever asks again later has not appended what was appended before."""
    assert "was turned away" in complaints(asked(1.0), asked(3.0, 201))[0]


def test_who_asked_again_may_be_in_the_log():
    """Also when both requests were sent in the same moment."""
    assert complaints(asked(1.0), asked(1.5, 201)) == []
    assert complaints(asked(1.0), asked(1.0, 201)) == []


LINK = "r1link"


def heard(at_s: float, path: str, status: int, answer: Any, method: str = "GET", key: str = "") -> Exchange:
    """A request of one client to one process, answered within half a second."""
    number = round(at_s * 10)
    return Exchange(
        number,
        "ada",
        "registration-0.1",
        method,
        path,
        key or f"no key, request {number}",
        None,
        at_s,
        heard_s=at_s + 0.5,
        status=status,
        answer=answer,
    )


def made() -> Exchange:
    """A registration that its holder was told of."""
    return heard(0, "/v1/events/evt_1/registrations", 201, {"link": LINK}, "POST")


def read(at_s: float, version: int, strong: str = "") -> Exchange:
    """A look at it."""
    answer = {"registration": {"version": version}}
    return heard(at_s, f"/v1/registrations/{LINK}{strong}", 200, answer)


def seats(at_s: float, offset: int, free: int = 1) -> Exchange:
    """A look at what is left."""
    pools = [{"key": "main", "capacity": 1, "taken": 0, "free": free}]
    as_of = {"partition": 0, "offset": offset}
    said = {"event": "evt_1", "as_of": as_of, "pools": pools, "waiting": 0}
    return heard(at_s, "/v1/events/evt_1/seats", 200, said)


def test_a_registration_that_was_told_of_is_found():
    """Once its link is out, nobody who follows it is told that there is nothing."""
    gone = heard(1, f"/v1/registrations/{LINK}", 404, {})
    assert "not found at 1.000 s" in "\n".join(wrong_registration_reads([made(), gone]))


def test_reads_never_go_back():
    """An older version after a newer one is told, but for what a failover took back."""
    strong = "?consistency=strong"
    assert list(wrong_registration_reads([made(), read(1, 2), read(2, 2), read(3, 3)])) == []
    assert "gave version 1" in "\n".join(wrong_registration_reads([made(), read(1, 2), read(2, 1)]))
    assert list(wrong_registration_reads([made(), read(1, 2), read(3, 1)], [2.0])) == []
    assert "a strong read gave version 1" in "\n".join(
        wrong_registration_reads([made(), read(1, 2, strong), read(3, 1, strong)], [2.0])
    )


def test_seats_left_never_go_back_and_add_up():
    """Numbers as of an earlier command than before, or that do not add up, are told."""

    def said(*looks: Exchange, lost_s: tuple[float, ...] = ()) -> str:
        return "\n".join(wrong_seat_counts(looks, lost_s))

    assert "told seats as of 6 at 2.000 s, after 7" in said(seats(1, 7), seats(2, 6))
    assert "told seats as of" not in said(seats(1, 7), seats(3, 6), lost_s=(2.0,))
    assert "'free': 2} of evt_1 at 1.000 s" in said(seats(1, 7, free=2))


def test_a_receipt_leads_to_its_decision():
    """A receipt that is unknown, or that leads to another decision than the log's, is told."""
    answer = {"location": "/v1/decisions/d1x", "decision": {"partition": 0, "offset": 0}}
    asked = heard(0, "/v1/events/evt_1/registrations", 202, answer, "POST", "key-1")
    refused = Decision(0, 0, Outcome.REFUSED, 0, 1, "cmd_1", "register", Refusal.FULL)
    partitions = {0: PartitionRecords(0, [refused], [])}

    def said(status: int) -> str:
        return "\n".join(wrong_receipts([asked, heard(1, "/v1/decisions/d1x", status, answer)], partitions))

    assert said(202) == said(409) == ""
    assert "its receipt unknown" in said(404)
    assert "was told 200 at (0, 0), where refused stands" in said(200)


def test_places_are_known_by_any_answer():
    """Undecided commands have their place in the order too; what was only read has none."""
    answer = {"decision": {"partition": 1, "offset": 7}}
    asked = [heard(at_s, "/v1/events/evt_1/registrations", 202, answer, "POST", "key-1") for at_s in (1, 2)]
    places = arrivals_of([*asked, heard(3, "/v1/decisions/d1x", 200, answer)])
    assert [(each.offset, each.sent_ns, each.known_ns) for each in places[1]] == [
        (7, 1_000_000_000, 1_500_000_000),
        (7, 1_000_000_000, 2_500_000_000),
    ]
