"""Tests of the simulator's checks on notices (outgoing mails and webhooks).

A fact must cause one notice per recipient, which the receiving server accepts or refuses. To send a notice, a
worker claims it with a lease and an increasing fencing token (`fence`). Each check yields a message per
violation.
"""

from __future__ import annotations

from dataclasses import replace

from tests.support.domain.partition import dummy_payload
from tests.support.invariants.books import FactRecorder
from veltrix.domain import commands
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import EncryptedPayload, Registration, RegistrationStatus, Ticket
from veltrix.lab.invariants.notices import (
    NoticeState,
    early_claims,
    lost_mails,
    stale_results,
    unfinished_notices,
    wrong_deliveries,
    wrong_notice_counts,
)
from veltrix.ports.notification.notices import ClaimedNotice, Notice, NoticeStatus, Result

REGISTRATION = Registration(
    "reg_1",
    "evt_1",
    arrival=1,
    status=RegistrationStatus.CONFIRMED,
    person="hash",
    payload=EncryptedPayload("key_1", "cmd_1", form_version=1, sealed=b""),
    items=(Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),),
    decided_ms=0,
    changed_ms=0,
)
FACT = NumberedFact(
    partition=0,
    seq=1,
    offset=0,
    command="cmd_1",
    log_time_ms=0,
    trace="",
    fact=Fact(FactKind.REGISTRATION_CONFIRMED, "evt_1", "acme", registration=REGISTRATION),
)


def notice_state(
    name: str = "ntc_1",
    status: NoticeStatus = NoticeStatus.ACCEPTED,
    attempts: int = 1,
    seq: int = 1,
    recipient: str = "hash",
) -> NoticeState:
    """Return the delivery state of a notice, by default one about `FACT`."""
    notice = Notice(
        name,
        "acme",
        "evt_1",
        partition=0,
        seq=seq,
        kind="confirmed",
        registration="reg_1",
        recipient=recipient,
        channel="email",
        key_id="key_1",
        created_ms=0,
    )
    return NoticeState(notice, status, attempts, detail="because")


def test_missing_duplicate_and_unexpected_notices_are_reported():
    assert list(wrong_notice_counts([FACT], [notice_state()])) == []
    assert "0 notices for 1 recipients" in "\n".join(wrong_notice_counts([FACT], []))
    twice = [notice_state(), notice_state("ntc_2")]
    assert "2 notices to one recipient" in "\n".join(wrong_notice_counts([FACT], twice))
    other = [notice_state(), notice_state("ntc_2", recipient="other")]
    assert "2 notices for 1 recipients" in "\n".join(wrong_notice_counts([FACT], other))
    assert "fact 0-9, which does not exist" in "\n".join(
        wrong_notice_counts([FACT], [notice_state(), notice_state(seq=9)])
    )


def test_missing_notice_to_the_previous_holder_is_reported():
    """The new holder cancels a ticket that the previous one has an invoice for."""
    recorder = FactRecorder()
    ada = recorder.register("std")
    recorder.decide(
        commands.IssueInvoice(ada.id, prefix="A", language="en", payload=dummy_payload("cmd_" + "7" * 32))
    )
    recorder.decide(commands.Transfer(ada.id, "bob", dummy_payload("cmd_1")))
    recorder.decide(commands.Cancel(ada.id))
    *_, last = wrong_notice_counts(
        recorder.facts, [notice_state(seq=recorder.facts[-1].seq, recipient="bob")]
    )
    assert "(registration.cancelled): 1 notices for 2 recipients" in last


def test_unfinished_and_dead_notices_are_reported():
    assert list(unfinished_notices([notice_state(), notice_state(status=NoticeStatus.REFUSED)])) == []
    assert "is still unknown after 1 attempts: because" in "\n".join(
        unfinished_notices([notice_state(status=NoticeStatus.UNKNOWN)])
    )
    assert "was given up: because" in "\n".join(unfinished_notices([notice_state(status=NoticeStatus.DEAD)]))


def test_deliveries_that_contradict_the_notice_state_are_reported():
    """The dictionaries count how often each notice arrived."""
    assert list(wrong_deliveries([notice_state()], {"ntc_1": 1})) == []
    assert list(wrong_deliveries([notice_state(attempts=3)], {"ntc_1": 2})) == []
    assert "accepted and never arrived" in "\n".join(wrong_deliveries([notice_state()], {}))
    assert "arrived 2 times in 1 attempts" in "\n".join(wrong_deliveries([notice_state()], {"ntc_1": 2}))
    with_unknown_outcome = replace(notice_state(attempts=3), unknown_outcomes=1)
    assert list(wrong_deliveries([with_unknown_outcome], {"ntc_1": 2})) == []
    assert "arrived 3 times, and 1 outcomes are unknown" in "\n".join(
        wrong_deliveries([with_unknown_outcome], {"ntc_1": 3})
    )
    assert "ntc_9 arrived, which does not exist" in "\n".join(
        wrong_deliveries([notice_state()], {"ntc_1": 1, "ntc_9": 1})
    )


def test_recorded_result_of_a_stale_claim_is_reported():
    """`before` and `after` hold the notice's fencing token, which rises if the result is recorded."""
    late = Result("ntc_1", fence=1, status=NoticeStatus.ACCEPTED, detail="", at_ms=0)
    assert list(stale_results([late], before={"ntc_1": 1}, after={"ntc_1": 2})) == []
    assert list(stale_results([late], before={"ntc_1": 2}, after={"ntc_1": 2})) == []
    violations = "\n".join(stale_results([late], before={"ntc_1": 2}, after={"ntc_1": 3}))
    assert "a result of claim 1 was recorded, and 2 is in force" in violations


def test_claim_before_the_previous_lease_expires_is_reported():
    """`leases` holds the previous claim's (fencing token, end in seconds)."""
    reclaimed = ClaimedNotice(notice_state().notice, attempt=2, fence=4)
    assert list(early_claims([reclaimed], leases={}, now_s=10.0)) == []
    assert list(early_claims([reclaimed], leases={"ntc_1": (3, 70.0)}, now_s=70.0)) == []
    # The token rose by two, so the previous worker recorded a result, which ended its lease.
    assert list(early_claims([reclaimed], leases={"ntc_1": (2, 70.0)}, now_s=10.0)) == []
    violations = "\n".join(early_claims([reclaimed], leases={"ntc_1": (3, 70.0)}, now_s=10.0))
    assert "notice ntc_1 was taken as lost 60.0 s before its lease was over" in violations


def test_mail_must_be_marked_undelivered_exactly_when_rejected_or_bounced():
    undelivered = [notice_state(status=NoticeStatus.REFUSED)]
    assert not [
        *lost_mails(undelivered, refused={"ntc_1"}, bounced=()),
        *lost_mails(undelivered, refused=(), bounced={"ntc_1"}),
    ]
    assert "fault of the account" in next(lost_mails(undelivered, refused=(), bounced=()))
    assert "shown as accepted" in next(lost_mails([notice_state()], refused=(), bounced={"ntc_1"}))
