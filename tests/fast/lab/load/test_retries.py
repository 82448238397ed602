"""Tests of the load generator's retries, failover between URLs, polling after a 202, and mail counting.

`serving` starts a fake server, on which `Faults(reset=5)` resets every fifth request. `patience_s` is how
long a client keeps retrying, and `Mix` gives the shares of people who repeat, alter or cancel their request.
"""

import asyncio
import socket
from contextlib import asynccontextmanager

import pytest

from tests.support.load.fake_server import KEY, Faults, HttpConnection, serving
from veltrix.lab.invariants import answers
from veltrix.lab.invariants.history import ANSWERED, Outcome
from veltrix.lab.load import command
from veltrix.lab.load.client import ClientError, HttpClient, Target
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions, Mix
from veltrix.lab.load.report import as_json

pytestmark = pytest.mark.extended

MIX = Mix(duplicates=0.2, retries=0.2, other_bodies=0.1, again=0.2, cancels=0.2)


@asynccontextmanager
async def second_listener(server):
    """Serve the same fake server on a second port, and yield the listener and its URL."""
    loop = asyncio.get_running_loop()
    listener = await loop.create_server(lambda: HttpConnection(server), "127.0.0.1", 0, backlog=1024)
    try:
        yield listener, f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    finally:
        listener.close()


async def run_load_test(server, url, extra_urls, **options):
    """Run 120 retrying registrants against 60 seats and a waitlist of 40."""
    defaults = {"registrants": 120, "capacity": 60, "waitlist": 40, "mix": MIX, "patience_s": 20.0}
    return await execute(
        LoadOptions(
            url=url,
            other_urls=extra_urls,
            api_key=KEY,
            **{"timeout_s": 5.0, "concurrency": 20, **defaults, **options},
        )
    )


def failed_checks(report) -> dict[str, int]:
    """Return the number of violations for each failed check."""
    return {finding.check: finding.breaches for finding in report.findings if finding.breaches}


@pytest.mark.parametrize(
    ("faults", "outcome"),
    [
        (Faults(reset=5), Outcome.RESET),
        (Faults(unavailable=5), Outcome.UNAVAILABLE),
        (Faults(throttle=5), Outcome.THROTTLED),
        (Faults(hang=40), Outcome.TIMED_OUT),
    ],
)
@pytest.mark.usefixtures("idle_time")
async def test_unanswered_request_is_retried_with_the_same_key(faults, outcome):
    async with serving(faults) as (server, url), second_listener(server) as (_, second):
        report = await run_load_test(server, url, (second,), timeout_s=0.5)
    failed = [attempt for attempt in report.history.attempts if attempt.outcome is outcome]
    assert failed
    assert failed_checks(report) == {}
    assert report.retries == len(failed)
    assert all(attempt.retried for attempt in failed)
    for sent_command in report.history.commands.values():
        assert sent_command.attempts[-1].outcome in ANSWERED
    assert as_json(report)["requests_repeated"] == report.retries


async def test_request_counts_as_unanswered_once_when_retries_run_out():
    async with serving(Faults(unavailable=1)) as (server, url):
        report = await run_load_test(server, url, (), patience_s=0.4, registrants=5, mix=SINGLES_ONLY)
    assert failed_checks(report) == {"unanswered": 5}
    assert report.retries > 5


async def test_202_response_is_polled_until_the_decision_arrives():
    async with serving(Faults(undecided=3)) as (server, url), second_listener(server) as (_, second):
        report = await run_load_test(server, url, (second,))
    polled = [attempt for attempt in report.history.attempts if attempt.settled_ns is not None]
    assert polled
    assert failed_checks(report) == {}
    assert report.polls >= len(polled)
    assert all(attempt.settled_ns > attempt.received_ns and attempt.status_code == 202 for attempt in polled)
    assert any(line.outcome.endswith("after 202") for line in report.figures.lines)


async def test_violations_are_detected_despite_retries_and_202_responses():
    async with serving(Faults(undecided=3, reset=7, lose=9)) as (server, url):
        report = await run_load_test(server, url, ())
    assert failed_checks(report).keys() >= {"lost"}
    async with serving(Faults(unavailable=6, other_answer_on_retry=True)) as (server, url):
        report = await run_load_test(server, url, ())
    assert "doubled" in failed_checks(report)


async def test_clients_fail_over_when_one_url_stops_listening(monkeypatch):
    async with serving() as (server, url), second_listener(server) as (listener, second):
        transports: list[asyncio.Transport] = []
        original_connection_made = HttpConnection.connection_made

        def record_connection(self, transport):
            original_connection_made(self, transport)
            if transport.get_extra_info("sockname")[1] == listener_port:
                transports.append(transport)

        listener_port = listener.sockets[0].getsockname()[1]
        monkeypatch.setattr(HttpConnection, "connection_made", record_connection)
        post = server.post

        def post_and_close_listener(path, headers, body):
            if len(server.registrations) == 30 and listener.is_serving():
                listener.close()
                for transport in transports:
                    transport.abort()
            return post(path, headers, body)

        server.post = post_and_close_listener
        report = await run_load_test(
            server, url, (second,), registrants=2_000
        )  # enough to outlast the reconnection
    assert not listener.is_serving()
    assert failed_checks(report) == {}
    assert report.reopened > 0


async def test_setup_client_tries_the_next_url_and_raises_if_none_responds():
    with socket.socket() as unused_socket:
        unused_socket.bind(("127.0.0.1", 0))
        closed = f"http://127.0.0.1:{unused_socket.getsockname()[1]}"
        async with serving() as (server, url):
            server.spec = {"id": "evt_1"}
            http = HttpClient(Target.of(closed), KEY, 1.0, (Target.of(url),), patience_s=5.0)
            assert (await http.request("GET", "/v1/events/evt_1")).status == 200
            await http.close()
        without_fallback = HttpClient(Target.of(closed), KEY, 1.0, patience_s=0.5)
        with pytest.raises(ClientError, match="no server"):
            await without_fallback.request("GET", "/v1/events/evt_1")


async def test_impatient_share_of_clients_sends_prefer_wait_0():
    async with serving() as (server, url):
        waits = []
        post = server.post

        def recording_post(path, headers, body):
            waits.append(headers["prefer"])
            return post(path, headers, body)

        server.post = recording_post
        await run_load_test(server, url, (), mix=Mix(impatient=0.5), registrants=60)
    assert {"wait=0", "wait=20"} == set(waits)


async def test_mails_of_all_spools_are_counted_once(tmp_path, monkeypatch):
    """The "untold" check counts people with the wrong number of mails: here one with none and one with two.

    A spool is a directory of sent mails.
    """
    first = tmp_path / "one"
    second = tmp_path / "two"
    first.mkdir()
    second.mkdir()
    original_check = answers.check

    def deliver(history):
        for number, attempt in enumerate(history.attempts):
            mail = f"To: {attempt.email}\r\n\r\nhello".encode()
            for spool in (first, second) if number % 2 else (first,):
                spool.joinpath(f"ntc_{number}.eml").write_bytes(mail)
        if corrupt_spool:
            first.joinpath("ntc_0.eml").unlink()
            first.joinpath("ntc_again.eml").write_bytes(f"To: {history.attempts[3].email}\r\n\r\nx".encode())
        return original_check(history)

    monkeypatch.setattr(command, "check", deliver)
    mix = Mix(duplicates=0, retries=0, other_bodies=0, again=0, cancels=0)
    options = {"mix": mix, "registrants": 20, "spools": (first, second), "mail_timeout_s": 0.3}
    corrupt_spool = False
    async with serving() as (server, url):
        assert failed_checks(await run_load_test(server, url, (), **options)) == {}
    corrupt_spool = True
    async with serving() as (server, url):
        report = await run_load_test(server, url, (), **options)
    assert failed_checks(report) == {"untold": 2}
    assert "untold (2)" in report.verdict.reason
