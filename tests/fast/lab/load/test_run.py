"""Tests of the load generator: request plans, schedules, connections, file limits and command output.

A script is the sequence of requests of one simulated person. `serving` starts a fake server, on which
`Faults(lose=5)` loses every fifth registration. With `rate_per_s`, requests follow a fixed schedule (an open
loop), and the run is invalid if the generator falls behind.
"""

import asyncio
import io
import json
import resource
import socket
import time
from dataclasses import replace

import pytest
from rich.console import Console

from tests.support.load.fake_server import KEY, Faults, serving
from veltrix.app.process import raise_file_limit
from veltrix.lab.invariants.history import EventRules, Kind
from veltrix.lab.load import client, command
from veltrix.lab.load.client import ClientError, Target, connections_allowed
from veltrix.lab.load.event import LoadEvent, event_id_in_path
from veltrix.lab.load.options import SINGLES_ONLY, Gaps, LoadOptions, Mix
from veltrix.lab.load.plan import DOMAINS, Planner, draw_schedule
from veltrix.lab.load.report import EXIT_UNUSABLE

LOAD_EVENT = LoadEvent(
    EventRules("evt_1", capacities={"house": 10}, ticket_types={"standard": ("house",)}, one_per_email=True),
    "Party",
    tickets_per_registration=3,
)


def plan_scripts(**options):
    """Return the request scripts for 300 registrants."""
    load_options = LoadOptions(url="http://h:1", **options)
    return Planner(load_options, LOAD_EVENT, Target.of("http://h:1"), "t").scripts(300)


def test_same_seed_gives_the_same_requests():
    assert plan_scripts(seed=3) == plan_scripts(seed=3)
    assert plan_scripts(seed=3) != plan_scripts(seed=4)


def test_default_mix_has_every_request_kind_and_only_example_addresses():
    scripts = plan_scripts()
    requests = [request for script in scripts for request in script.requests()]
    assert {request.kind for request in requests} == set(Kind)
    assert {len(request.ticket_types) for request in requests} == {1, 2, 3}
    assert {request.email.partition("@")[2] for request in requests} == set(DOMAINS)
    assert len({script.steps[0].email for script in scripts}) == len(scripts)
    assert all(request.email.isascii() for request in requests)


def test_singles_mix_sends_one_single_ticket_request_per_person():
    scripts = plan_scripts(mix=SINGLES_ONLY)
    assert all(list(script.requests()) == script.steps[:1] for script in scripts)
    assert {len(script.steps[0].ticket_types) for script in scripts} == {1}


@pytest.mark.parametrize("gaps", list(Gaps))
def test_schedule_is_reproducible_sorted_and_close_to_the_requested_rate(gaps):
    schedule = draw_schedule(rate_per_s=500.0, duration_s=4.0, gaps=gaps, seed=7)
    assert schedule == draw_schedule(rate_per_s=500.0, duration_s=4.0, gaps=gaps, seed=7)
    assert schedule == sorted(schedule)
    assert schedule[-1] < 4e9
    assert 1_800 < len(schedule) < 2_200


@pytest.mark.parametrize(
    "invalid_option",
    [{"registrants": 0}, {"rate_per_s": -1.0}, {"capacity": -1}, {"pools": 3}, {"timeout_s": 0.0}],
)
def test_invalid_load_option_raises_an_error_that_names_it(invalid_option):
    with pytest.raises(ValueError, match=next(iter(invalid_option))):
        LoadOptions(url="http://h", **invalid_option)


@pytest.mark.parametrize(
    "invalid_option", [{"cancels": 1.5}, {"party_weights": ()}, {"party_weights": (0.0,)}]
)
def test_invalid_mix_option_raises_an_error_that_names_it(invalid_option):
    with pytest.raises(ValueError, match=next(iter(invalid_option))):
        Mix(**invalid_option)


async def test_each_registrant_has_a_connection_and_all_are_open_before_the_first_request():
    connection_counts = []
    async with serving() as (server, url):
        post = server.post

        def recording_post(path, headers, body):
            connection_counts.append(server.connections)
            return post(path, headers, body)

        server.post = recording_post
        mix = Mix(duplicates=0.5)
        report = await command.execute(LoadOptions(url=url, api_key=KEY, registrants=50, mix=mix))
    duplicates = sum(1 for attempt in report.history.attempts if attempt.kind is Kind.DUPLICATE)
    assert report.connections == 50 + duplicates > 60
    assert connection_counts[0] == server.connections >= report.connections
    assert report.reopened == 0


async def test_open_loop_latency_counts_from_the_scheduled_send_time():
    async with serving() as (server, url):
        post = server.post

        def slow_once(path, headers, body):
            if len(server.registrations) == 1:
                time.sleep(0.2)  # stalls generator and server alike: they share this loop
            return post(path, headers, body)

        server.post = slow_once
        options = LoadOptions(
            url=url, api_key=KEY, registrants=20, rate_per_s=200.0, duration_s=0.2, mix=SINGLES_ONLY
        )
        report = await command.execute(options)
    figures = report.figures
    assert figures.lateness is not None
    assert figures.lateness.by.max_ms > 100
    assert figures.total.latency is not None
    assert figures.total.latency.max_ms >= figures.lateness.by.max_ms
    assert report.verdict.word == "INVALID"
    assert report.verdict.exit_code == 1
    assert "late" in report.verdict.reason


async def test_violation_fails_the_run_even_if_the_generator_was_late():
    async with serving(Faults(lose=2)) as (_, url):
        options = LoadOptions(
            url=url, api_key=KEY, registrants=20, rate_per_s=200.0, duration_s=0.1, late_ms=1e-6
        )
        report = await command.execute(options)
    assert report.verdict.word == "FAIL"


async def test_low_open_file_limit_reduces_the_run(monkeypatch):
    monkeypatch.setattr(command, "raise_file_limit", lambda: client.RESERVED_FILE_DESCRIPTORS + 40)
    async with serving() as (_, url):
        report = await command.execute(
            LoadOptions(url=url, api_key=KEY, registrants=100, mix=SINGLES_ONLY, capacity=5)
        )
    assert report.people == 40
    assert str(report.verdict) == "VERDICT PASS (reduced: 40, open-file limit)"


async def test_running_out_of_files_while_connecting_reduces_the_run(monkeypatch):
    opened = 0
    original_open = client.open_connection

    async def open_up_to_30(target, connection):
        nonlocal opened
        opened += 1
        if opened > 30:
            raise OSError(24, "Too many open files")
        return await original_open(target, connection)

    monkeypatch.setattr(client, "open_connection", open_up_to_30)
    async with serving() as (_, url):
        report = await command.execute(
            LoadOptions(url=url, api_key=KEY, registrants=100, mix=SINGLES_ONLY, capacity=5)
        )
    assert 20 < report.people < 30
    assert report.verdict.note.endswith("open-file limit")


def test_the_file_limit_is_raised_to_the_hard_one():
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(256, hard_limit), hard_limit))
        assert raise_file_limit() == hard_limit
        assert connections_allowed(50, hard_limit) == 50
        assert connections_allowed(hard_limit, hard_limit) == hard_limit - client.RESERVED_FILE_DESCRIPTORS
        assert connections_allowed(10**6, None) == 10**6
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft_limit, hard_limit))


@pytest.mark.usefixtures("idle_time")
async def test_run_ends_with_unanswered_requests_when_the_server_dies():
    async with serving() as (server, url):
        post = server.post

        def die(path, headers, body):
            if len(server.registrations) == 5:
                server.faults.reset = 1
                server.listener.close()
            return post(path, headers, body)

        server.post = die
        options = LoadOptions(
            url=url,
            registrants=60,
            concurrency=5,
            connections=5,
            mix=SINGLES_ONLY,
            timeout_s=0.5,
        )
        await command.execute(LoadOptions(url=url, api_key=KEY, registrants=1))
        event_url = f"{url}/v1/events/{server.spec['id']}"
        report = await command.execute(replace(options, url=event_url))
    assert len(report.history.attempts) == 60
    unanswered = next(finding for finding in report.findings if finding.check == "unanswered")
    assert 40 <= unanswered.breaches <= 60


async def run_command(options: LoadOptions) -> tuple[int, str]:
    """Return the exit code and output of `run_load`, which needs a thread because it starts its own loop."""
    console = Console(file=io.StringIO(), width=100)
    code = await asyncio.to_thread(command.run_load, options, console)
    return code, console.file.getvalue()  # type: ignore[attr-defined] # it is the StringIO from above


async def test_the_command_prints_a_table_and_the_verdict_last():
    async with serving() as (_, url):
        code, text = await run_command(LoadOptions(url=url, api_key=KEY, registrants=50))
    assert code == 0
    assert text.splitlines()[-1] == "VERDICT PASS"
    for expected in ("register: confirmed", "p99.9", "all registered after", "oversold", "out of order"):
        assert expected in text
    async with serving(Faults(lose=5)) as (_, url):
        code, text = await run_command(LoadOptions(url=url, api_key=KEY, registrants=50))
    assert code == 1
    assert text.splitlines()[-1].startswith("VERDICT FAIL: lost (")


async def test_json_output_has_verdict_figures_and_findings():
    async with serving(Faults(lose=5)) as (_, url):
        code, text = await run_command(LoadOptions(url=url, api_key=KEY, registrants=50, json=True))
    report = json.loads(text)
    assert report["exit_code"] == code == 1
    assert report["verdict"] == "FAIL"
    assert report["checks"]["lost"]["breaches"] > 0
    assert report["all"]["count"] == sum(line["count"] for line in report["requests"])


@pytest.mark.parametrize("as_json", [False, True])
async def test_unreachable_server_is_reported_with_the_unusable_exit_code(as_json):
    with socket.socket() as unused_socket:
        unused_socket.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{unused_socket.getsockname()[1]}"
        code, text = await run_command(LoadOptions(url=url, api_key=KEY, json=as_json))
    assert code == EXIT_UNUSABLE
    assert "no server at" in text


@pytest.mark.parametrize("url", ["ftp://h", "http://", "http://h:99999"])
def test_invalid_url_is_rejected(url):
    with pytest.raises(ClientError, match="is not a valid URL"):
        Target.of(url)


async def test_missing_or_wrong_api_key_is_reported():
    async with serving() as (_, url):
        code, text = await run_command(LoadOptions(url=url))
        assert code == EXIT_UNUSABLE
        assert "veltrix key create" in text
        code, text = await run_command(LoadOptions(url=url, api_key="vk_wrong"))
        assert code == EXIT_UNUSABLE
        assert "401" in text


@pytest.mark.parametrize(
    ("path", "event"),
    [
        ("", None),
        ("/v1", None),
        ("/v1/events/evt_1", "evt_1"),
        ("/v1/events/evt_1/registrations", "evt_1"),
        ("/e/evt_1", "evt_1"),
    ],
)
def test_event_id_is_extracted_from_api_and_page_urls(path, event):
    assert event_id_in_path(path) == event


async def test_unreadable_ledger_fails_the_run_but_keeps_the_measurements(monkeypatch):

    async def failing_read(*_):
        raise ClientError("no server at http://h:1")

    monkeypatch.setattr(command, "read_ledger", failing_read)
    async with serving() as (_, url):
        report = await command.execute(LoadOptions(url=url, api_key=KEY, registrants=20, mix=SINGLES_ONLY))
    assert report.figures.registered == 20
    assert report.verdict.word == "FAIL"
    assert "unread (1)" in report.verdict.reason
