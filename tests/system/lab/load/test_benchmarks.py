"""Smoke tests that run the benchmarks at a small size. Performance is not asserted."""

import os
import subprocess
import sys

import pytest

from benchmarks.compare.results import Results, Scenario
from benchmarks.compare.shop import PRODUCTS
from tests.support.paths import ROOT
from tests.support.programs import installed, program


@pytest.mark.slow
def test_quick_run_reports_every_benchmark_without_failures():
    program("nginx")
    result = subprocess.run(
        [sys.executable, "-m", "benchmarks", "--quick"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in (
        "cores, memory",
        "somebody gets a ticket and its mail",
        "list of 5 events",
        "60 browsers at once for 12 tickets",
        "requests that reached Veltrix",
        "meanwhile, a scan at the door",
        "from payment to ticket mail",
        "of parties apart",
        "a draw of 300 entries",
        "the mails to 6 winners",
        "ceiling at 10 connections",
        "registrations at 10 connections",
        "each registration: CPU",
        "deciding process, event loop",
        "60 at once, all answered after",
        "processing at 100/s over 50 open connections",
        "20 clients of a seats stream",
        "a change has reached all after",
        "20 requests that wait for a decision",
        "2 phones, 20 scans a second",
        "registrations beside console work",
        "10 invoices are written after",
        "registrations, everything observed",
        "ratio of throughput",
        "registrations, 1 HTTP processes",
        "full server, 260 registrations",
        "ratio of CPU",
    ):
        assert expected in result.stdout
    assert "failed" not in result.stdout


@pytest.mark.slow
def test_quick_planner_benchmark_compares_predictions_with_measurements(tmp_path):
    command = [sys.executable, "-m", "benchmarks.plan", "--quick", tmp_path / "plan.json"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "| bottleneck predicted | observed |" in result.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("postgres_server")
def test_a_small_run_measures_the_mail_queue():
    result = subprocess.run(
        [sys.executable, "-m", "benchmarks.mail_queue", "--people=200", "--waiting=3000", "--rounds=1"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "COLUMNS": "160"},
    )
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in ("SQLite, during an audit", "PostgreSQL, during an audit", "mails before a new ticket"):
        assert expected in result.stdout


@pytest.mark.slow
def test_a_quick_run_measures_notices():
    result = subprocess.run(
        [sys.executable, "-m", "benchmarks.notify", "--quick"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "COLUMNS": "160"},
    )
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in (
        "cores, memory",
        "mails: assembling and sending",
        "the mail sink itself",
        "webhooks: signing and posting",
        "the webhook sink itself",
        "notices by mail, facts to accepted",
        "3 fast endpoints, no slow one beside them",
        "3 fast endpoints, one of 1 s each beside them",
    ):
        assert expected in result.stdout


@pytest.mark.slow
def test_a_quick_run_measures_the_simulator():
    result = subprocess.run(
        [sys.executable, "-m", "benchmarks.simulate", "--quick"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "COLUMNS": "160"},
    )
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in ("a core's pace", "under load", "POSTs/s", "goal: 100 : 1", "the event loop"):
        assert expected in result.stdout
    assert "FAILED" not in result.stdout


@pytest.mark.slow
def test_a_quick_run_compares_veltrix_with_pretix(tmp_path):
    installed("pretix")
    installed("kafka")
    for name in ("etcd", "nginx", "redis-server"):
        program(name)
    file = tmp_path / "results.json"
    command = [sys.executable, "-m", "benchmarks.compare", "--quick", "--results", file]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in ("cores, memory", "PostgreSQL", "Times as many as pretix", "Oversold tickets"):
        assert expected in result.stdout
    results = Results.read(file)
    for product in PRODUCTS:
        (competition,) = results.sales_of(product, Scenario.COMPETITION)
        assert competition.stored_tickets == len(competition.ticket_waits_s) == competition.capacity
        assert (competition.without_result, competition.discrepancies) == (0, [])
        assert f">{product}</text>" in file.with_suffix(".svg").read_text()


@pytest.mark.slow
def test_a_slow_disk_delays_the_ticket_mail():
    """At least four consecutive commits of 200 ms lie between a payment and its mail, on any machine."""
    command = [sys.executable, "-m", "benchmarks", "paid", "--quick", "--latency=0", "--fsync-ms=200"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert float(result.stdout.partition("ticket mail, median, s")[2].split()[0]) >= 0.8


def test_unknown_benchmark_is_refused_with_the_valid_names():
    result = subprocess.run(
        [sys.executable, "-m", "benchmarks", "speed"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 2
    assert "throughput" in result.stderr


@pytest.mark.slow
def test_small_age_benchmark_reports_pages_searches_and_the_audit():
    command = [sys.executable, "-m", "benchmarks.age", "sqlite", "--events=2", "--people=50"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    for expected in ("first page with 20 events", "search among 50 orders", "during an audit"):
        assert expected in result.stderr
