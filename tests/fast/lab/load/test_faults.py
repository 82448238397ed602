"""Tests that the load test passes against a correct fake server and detects each fault injected into it.

A number in `Faults` is a period: `lose=10` loses every tenth registration. `Mix` gives the shares of people
who send a request twice at once, retry it, reuse its idempotency key with another body, register again, or
cancel. The checks compare the responses with the server's final export (the ledger).
"""

import pytest

from tests.support.load.fake_server import KEY, Faults, serving
from veltrix.lab.invariants.history import Kind, Outcome
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import LoadOptions, Mix

pytestmark = pytest.mark.extended

MIX = Mix(duplicates=0.2, retries=0.2, other_bodies=0.1, again=0.2, cancels=0.2)


async def run_load_test(faults: Faults | None = None, **options):
    """Run 120 registrants against 60 seats and a waitlist of 40, on a server with these faults."""
    strict = options.pop("strict", True)
    async with serving(faults, strict=strict) as (_, url):
        options = {"registrants": 120, "capacity": 60, "waitlist": 40, "mix": MIX, **options}
        return await execute(LoadOptions(url=url, api_key=KEY, timeout_s=5.0, **options))


def failed_checks(report) -> dict[str, int]:
    """Return the number of violations for each failed check."""
    return {finding.check: finding.breaches for finding in report.findings if finding.breaches}


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"seed": 2, "concurrency": 7},
        {"concurrency": 10, "connections": 10},
        {"waitlist": None},
        {"waitlist": 0, "capacity": 0},
        {"one_per_email": False},
        {"pools": 1},
        {"rate_per_s": 400.0, "duration_s": 0.3, "late_share_max": 1.0},
    ],
)
async def test_correct_server_passes_under_every_load_shape(options):
    report = await run_load_test(**options)
    assert failed_checks(report) == {}
    assert str(report.verdict) == "VERDICT PASS"
    assert report.verdict.exit_code == 0


async def test_responses_split_into_small_chunks_are_parsed():
    report = await run_load_test(Faults(in_small_pieces=True))
    assert failed_checks(report) == {}


async def test_connections_that_the_server_closes_are_opened_again():
    report = await run_load_test(Faults(close_after=3), concurrency=20, connections=20)
    assert failed_checks(report) == {}
    assert report.reopened > 0


@pytest.mark.parametrize(
    ("faults", "check", "message"),
    [
        (Faults(oversell=True), "oversold", "seats are taken in the export"),
        (Faults(oversell=True), "oversold", "seats were confirmed in answers"),
        (Faults(oversell_quietly=True), "oversold", "the export says"),
        (Faults(pools_lie=True), "oversold", "the export says"),
        (Faults(double_duplicate=1), "doubled", "the same request twice was answered"),
        (Faults(double_duplicate=1, double_person=True), "doubled", "registrations in the export"),
        (Faults(double_person=True), "doubled", "active registrations where one is allowed"),
        (Faults(same_seat=10), "doubled", "belongs to"),
        (Faults(accept_other_body=True), "doubled", "a used key with another body"),
        (Faults(other_answer_on_retry=True), "doubled", "the same request twice was answered"),
        (Faults(lose=10), "lost", "but the export has no"),
        (Faults(swap_name=10), "lost", "exported as Somebody Else"),
        (Faults(forget_cancel=True), "lost", "then asked to cancel"),
        (Faults(offsets_fall=True), "out of order", "had the answer"),
        (Faults(swap_offsets=10), "out of order", "in order of arrival it is"),
        (Faults(overtake=4), "out of order", "in order of arrival it is"),
        (Faults(wrong_promotion=True), "out of order", "in order of arrival it is"),
        (Faults(refuse_with_room=5), "out of order", "told full"),
        (Faults(undecided=5), "unanswered", "202 undecided"),
        (Faults(throttle=5), "unanswered", "429"),
        (Faults(unavailable=5), "unanswered", "503"),
        (Faults(reset=5), "unanswered", "connection reset"),
        (Faults(error=5), "unanswered", "wrong answer: 500"),
        (Faults(garbage=5), "unanswered", "wrong answer: 201, and no valid JSON"),
    ],
)
async def test_each_server_fault_is_reported_by_its_check(faults, check, message):
    report = await run_load_test(faults, concurrency=20)
    assert check in failed_checks(report)
    assert report.verdict.word == "FAIL"
    assert check in report.verdict.reason
    assert report.verdict.exit_code == 1
    examples = [
        example for finding in report.findings for example in finding.examples if finding.check == check
    ]
    assert any(message in example for example in examples), examples


@pytest.mark.parametrize("pools", [1, 2])
async def test_overtaking_is_detected_without_the_reference_model(pools):
    mix = Mix(cancels=0.0, duplicates=0.0, retries=0.0, other_bodies=0.0, again=0.0)
    report = await run_load_test(
        Faults(overtake=4, undecided=1, undecided_forever=False), mix=mix, pools=pools
    )
    examples = next(finding.examples for finding in report.findings if finding.check == "out of order")
    assert any("although" in example or "while offset" in example for example in examples), examples


@pytest.mark.usefixtures("idle_time")
async def test_hanging_requests_time_out_and_count_as_unanswered():
    async with serving(Faults(hang=10)) as (_, url):
        options = LoadOptions(url=url, api_key=KEY, registrants=40, capacity=60, mix=MIX, timeout_s=0.3)
        report = await execute(options)
    hung = [attempt for attempt in report.history.attempts if attempt.outcome is Outcome.TIMED_OUT]
    assert len(hung) >= 4
    assert failed_checks(report) == {"unanswered": len(hung)}


async def test_decision_after_202_is_fetched_and_checked_but_counts_as_unanswered():
    report = await run_load_test(Faults(undecided=4, lose=10))
    assert {"unanswered", "lost"} <= failed_checks(report).keys()
    undecided = [attempt for attempt in report.history.attempts if attempt.outcome is Outcome.UNDECIDED]
    assert undecided
    assert all(attempt.answer is not None for attempt in undecided if attempt.kind is not Kind.OTHER_BODY)
    assert all(attempt.latency_ns is None for attempt in undecided)


@pytest.mark.usefixtures("idle_time")
async def test_request_that_is_never_decided_only_counts_as_unanswered():
    async with serving(Faults(undecided=10, undecided_forever=True)) as (_, url):
        options = LoadOptions(url=url, api_key=KEY, registrants=40, capacity=60, mix=MIX, timeout_s=0.3)
        report = await execute(options)
    assert failed_checks(report).keys() == {"unanswered"}


async def test_tolerate_unanswered_ignores_only_unanswered_requests():
    report = await run_load_test(Faults(unavailable=5), tolerate_unanswered=True)
    assert "unanswered" in failed_checks(report)
    assert report.verdict.word == "PASS"
    report = await run_load_test(Faults(unavailable=5, lose=3), tolerate_unanswered=True)
    assert report.verdict.word == "FAIL"
    assert "unanswered" not in report.verdict.reason


async def test_run_without_api_key_checks_responses_but_not_the_ledger():
    async with serving() as (server, url):
        await execute(LoadOptions(url=url, api_key=KEY, registrants=1, capacity=60, waitlist=40))
        server.faults = Faults(oversell_quietly=True, lose=7, other_answer_on_retry=True)
        event = f"{url}/v1/events/{server.spec['id']}"
        report = await execute(LoadOptions(url=event, registrants=120, mix=MIX))
    assert report.history.ledger is None
    assert failed_checks(report).keys() == {"oversold", "doubled"}
