"""Tests of the load test's mail check: expected counts, reading the spool directory, and waiting for
delivery.

The expected counts follow from the history: the requests sent, and each registration's final status in the
ledger (the database). A notice is a queued mail, which is "accepted" once it is delivered.
"""

from collections import Counter
from types import SimpleNamespace

import pytest

from veltrix.lab.browsers.checks import attempts_of
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.invariants.history import (
    Answer,
    Attempt,
    EventRules,
    ExportedRegistration,
    History,
    Kind,
    Outcome,
)
from veltrix.lab.load.client import Response
from veltrix.lab.load.mailbox import (
    ExpectedMails,
    SpooledMail,
    address_of,
    expected_mails,
    mails_of,
    wait_for_notices,
    wrong_mail_counts,
)
from veltrix.lab.load.progress import NoProgress

EVENT_RULES = EventRules(
    "evt_1", capacities={"house": 2}, ticket_types={"standard": ("house",)}, exclusive=True
)


def attempt(email: str, offset: int, status: str, kind: Kind = Kind.REGISTER, refusal: str = "") -> Attempt:
    """Return a decided request whose registration id is derived from the address."""
    name = email.partition("@")[0]
    registration = "" if refusal else f"reg_{name}"
    answer = Answer(
        partition=0,
        offset=offset,
        registration=registration,
        status=status,
        arrival=f"0.{offset}",
        items=(),
        refusal=refusal,
    )
    outcome = Outcome.REFUSED if refusal else Outcome.ACCEPTED
    return Attempt(
        number=offset,
        person=offset,
        kind=kind,
        key=f"{email}/{offset}",
        email=email,
        name=name,
        ticket_types=("standard",),
        sent_ns=offset,
        outcome=outcome,
        answer=answer,
        target=registration if kind is Kind.CANCEL else "",
    )


def make_history(*attempts: Attempt, **statuses: str) -> History:
    """Return a history that ends with these statuses in the ledger."""
    rows = tuple(ExportedRegistration(f"reg_{name}", "", status, ()) for name, status in statuses.items())
    return History(EVENT_RULES, attempts, rows)


def test_one_mail_is_expected_per_status_change_and_none_per_refusal():
    history = make_history(
        attempt("anna@example.org", 1, "confirmed"),
        attempt("Bert@example.org", 2, "waitlisted"),
        attempt("cleo@example.org", 3, "waitlisted"),
        attempt("dora@example.org", 4, "", refusal="full"),
        attempt("anna@example.org", 5, "cancelled", Kind.CANCEL),
        attempt("emil@example.org", 6, "waitlisted"),
        attempt("emil@example.org", 7, "cancelled", Kind.CANCEL),
        anna="cancelled",
        Bert="confirmed",
        cleo="waitlisted",
        emil="cancelled",
    )
    assert expected_mails(history) == {
        "anna@example.org": ExpectedMails(minimum=2, maximum=2),
        "bert@example.org": ExpectedMails(minimum=2, maximum=2),
        "cleo@example.org": ExpectedMails(minimum=1, maximum=1),
        "emil@example.org": ExpectedMails(
            minimum=2, maximum=3
        ),  # he may have been promoted before he cancelled
    }


@pytest.mark.parametrize(
    ("provider_ns", "took_s", "maximum"), [((2, 3), 290, 1), ((2, 3), 310, 2), ((), 310, 1)]
)
def test_only_a_buyer_who_pays_after_five_minutes_may_also_get_a_payment_request(
    provider_ns, took_s, maximum
):
    email = "anna@example.org"
    visit = Visit(
        1,
        event=None,
        languages="en",
        ticket_count=1,
        preferred_ticket_type="standard",
        is_impatient=False,
        ordered_ns=1,
        provider_ns=provider_ns,
    )
    visit.person = SimpleNamespace(name="Anna", email=email)
    visit.result, visit.seen_ns = Result.TICKET, took_s * 10**9
    ledger = (ExportedRegistration("reg_anna", "0.1", "confirmed", (), email=email),)
    history = History(EVENT_RULES, attempts_of([visit], ledger), ledger)
    assert expected_mails(history) == {email: ExpectedMails(1, maximum)}


@pytest.mark.parametrize(
    ("mails", "message"),
    [
        ({"anna@example.org": 1}, None),
        ({}, "anna@example.org was sent 0 mails instead of 1"),
        ({"anna@example.org": 2}, "anna@example.org was sent 2 mails instead of 1"),
        ({"anna@example.org": 1, "zoe@example.org": 1}, "zoe@example.org was sent mail without a reason"),
    ],
)
def test_missing_extra_and_unexpected_mails_are_reported(mails, message):
    history = make_history(attempt("anna@example.org", 1, "confirmed"), anna="confirmed")
    assert list(wrong_mail_counts(history, SpooledMail(Counter(mails), last_unix_s=0.0))) == (
        [message] if message else []
    )


@pytest.mark.parametrize(
    "to",
    [
        "anna@example.org",
        "Anna Ruiz <anna@example.org>",
        '"Ruiz, Anna" <Anna@Example.org>',
        "=?utf-8?b?U2FiaW5lIEtyw7xnZXI=?=\r\n <anna@example.org>",
        "A name that is so long that it has to be broken somewhere in\r\n the middle\r\n <anna@example.org>",
    ],
)
def test_recipient_is_parsed_despite_display_names_and_header_folding(tmp_path, to):
    (tmp_path / "ntc_1.eml").write_bytes(f"From: x@y.invalid\r\nTo: {to}\r\nDate: now\r\n\r\nTo: no".encode())
    assert address_of(tmp_path / "ntc_1.eml") == "anna@example.org"
    assert SpooledMail.read(tmp_path).by_address == {"anna@example.org": 1}
    assert mails_of(tmp_path, "Anna@example.org") == [tmp_path / "ntc_1.eml"]


class FakeMetricsClient:
    """A client that returns one metrics page per (accepted, pending) pair and then repeats the last."""

    def __init__(self, *pages: tuple[int, int]) -> None:
        self.pages = list(pages)
        self.request_count = 0

    async def request(self, method: str, path: str) -> Response:
        self.request_count += 1
        accepted, pending = self.pages.pop(0) if len(self.pages) > 1 else self.pages[0]
        lines = [
            "# TYPE veltrix_notices gauge",
            f'veltrix_notices{{status="accepted"}} {accepted:.1f}',
            f'veltrix_notices{{status="pending"}} {pending:.1f}',
            'veltrix_notices_planned_total{kind="confirmed"} 99.0',
        ]
        return Response(status=200, headers={}, body="\n".join([*lines, ""]).encode())


def test_unanswered_request_allows_zero_to_two_mails():
    """The person may not have been registered at all, or may have been waitlisted and then promoted."""
    lost = attempt("anna@example.org", 1, "confirmed")
    lost.answer, lost.outcome = None, Outcome.TIMED_OUT
    history = make_history(lost)
    assert expected_mails(history) == {"anna@example.org": ExpectedMails(minimum=0, maximum=2)}
    for mails in ({}, {"anna@example.org": 1}, {"anna@example.org": 2}):
        assert list(wrong_mail_counts(history, SpooledMail(Counter(mails), last_unix_s=0.0))) == []
    assert list(wrong_mail_counts(history, SpooledMail(Counter({"anna@example.org": 3}), last_unix_s=0.0)))


async def test_wait_ends_when_enough_notices_are_sent_and_none_is_pending(monkeypatch):
    monkeypatch.setattr("veltrix.lab.load.mailbox._POLL_S", 0.0)
    pages = FakeMetricsClient((0, 0), (5, 0), (8, 3), (10, 1), (10, 0))
    counts = await wait_for_notices(pages, 10, NoProgress(), 60.0)  # type: ignore[arg-type] # a stand-in
    assert counts == {"accepted": 10, "pending": 0}
    assert pages.request_count > 5


async def test_wait_times_out_and_returns_the_pending_count(monkeypatch):
    monkeypatch.setattr("veltrix.lab.load.mailbox._POLL_S", 0.0)
    counts = await wait_for_notices(FakeMetricsClient((9, 1)), 10, NoProgress(), 0.01)  # type: ignore[arg-type] # a stand-in
    assert counts["pending"] == 1
