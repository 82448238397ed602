"""Tests of the capacity planner `veltrix plan`, which predicts waiting times for a ticket sale.

The planner measures the machine once and saves the result (the calibration). Here the measurement is replaced
by the fixed `COSTS` of the two-core machine `SETUP`, from which the expected figures follow. The verdict "It
holds" means that the machine can handle the sale.
"""

import json
import re
from dataclasses import asdict

import pytest

from tests.support.planning import COSTS, SETUP
from veltrix.cli.plan import answer
from veltrix.lab.rehearsal.report import RESULTS_FILE, Result

pytestmark = pytest.mark.extended

PLAN_COMMAND = ("plan", "--people", "100000", "--seats", "2000")


@pytest.fixture
def measurements(monkeypatch):
    """The queue of fake measurement results. None means that the platform is too busy to measure."""
    results = [COSTS]

    async def measure(config):
        return results.pop(0)

    monkeypatch.setattr(answer, "_measure", measure)
    monkeypatch.setattr(answer, "setup_of", lambda config: SETUP)
    return results


def test_output_has_verdict_timings_failure_impact_and_suggestions(run_in_process, measurements):
    result = run_in_process(*PLAN_COMMAND, "--tls", "rsa", "--payment", "online")
    assert result.returncode == 0
    assert re.match(
        r"It holds: the longest wait, for an answer, is about 127 s \(\d+ to \d+ s\)", result.stdout
    )
    for words in (
        "seats gone",
        "with TLS handshakes",
        "last payment",
        "people wait about 3.0 s longer",
        "Use an ECDSA certificate",
    ):
        assert words in result.stdout
    assert "extrapolated" not in result.stdout.lower(), "the plan is for the measured machine"


@pytest.mark.parametrize(
    ("options", "worst"),
    [
        ("--open-files 20000", "82,200 people get a page that retries"),
        ("--people 10000 --seats 20000 --payment online --payments-per-s 10", "the payment, is about 17 min"),
        ("--mails-per-s 1", "the mail, is about 17 min"),
        ("--bandwidth 50", "for an answer, is about 6"),  # only the first digit of the wait is checked
    ],
)
def test_slow_verdict_names_the_worst_delay(run_in_process, measurements, options, worst):
    result = run_in_process(*PLAN_COMMAND, *options.split())
    sentence = " ".join(result.stdout.partition("\n\n")[0].split())
    assert sentence.startswith("It is slow") and worst in sentence
    assert result.returncode == 1 and "It holds" not in result.stdout


def test_spread_out_arrivals_report_longest_wait_instead_of_total_time(run_in_process, measurements):
    assert run_in_process(*PLAN_COMMAND, "--over", "600").stdout.startswith(
        "It holds: nobody waits as long as a second."
    )


def test_draw_is_suggested_only_when_seats_are_scarce(run_in_process, measurements):
    assert re.search(
        r"Suggest a draw.*the longest wait is .* instead of",
        " ".join(run_in_process(*PLAN_COMMAND).stdout.split()),
    )
    assert "draw" not in run_in_process(*PLAN_COMMAND, "--seats", "90000").stdout


@pytest.mark.parametrize("option", ["--over", "--typing", "--bandwidth"])
def test_nan_is_refused_with_option_name(run_in_process, measurements, option):
    result = run_in_process(*PLAN_COMMAND, option, "nan")
    assert result.returncode == 2
    assert option in result.stderr
    assert "not a number" in result.stderr


def test_overloaded_setup_exits_with_1_and_suggests_more_memory(run_in_process, measurements):
    result = run_in_process("plan", "--people", "400000", "--seats", "2000")
    assert result.returncode == 1
    assert result.stdout.startswith("It does not hold for about 49 % of the people: memory")
    assert "1. Use 10 GiB of memory" in result.stdout


@pytest.mark.parametrize("base_options", [("--processes", "0"), ("--tls", "rsa", "--memory", "1")])
def test_suggested_options_give_the_promised_wait_and_verdict(run_in_process, measurements, base_options):
    suggestions = re.findall(
        r"^\d\. .*\((--.*)\)", run_in_process(*PLAN_COMMAND, *base_options).stdout, re.MULTILINE
    )
    changes = json.loads(run_in_process(*PLAN_COMMAND, *base_options, "--json").stdout)["changes"]
    assert changes
    for options, change in zip(suggestions, changes, strict=True):
        changed_plan = json.loads(
            run_in_process(*PLAN_COMMAND, *base_options, *options.split(), "--json").stdout
        )
        assert changed_plan["longest_wait_s"]["likely"] == change["after_s"]
        assert changed_plan["verdict"] == change["verdict"]


def test_too_many_processes_for_memory_suggests_fewer_processes_not_more_cores(run_in_process, measurements):
    options = ("--memory", "1", "--cores", "1", "--processes", "48")
    printed = run_in_process("plan", "--people", "3000", "--seats", "2000", *options).stdout
    assert "the processes alone need more memory" in printed
    assert "(--processes 1)" in printed and "more cores" not in printed


def test_durations_are_formatted_consistently(run_in_process, measurements):
    """A range with equal ends is shown as one value, and suggestions quote the same wait as the verdict."""
    slow = run_in_process(
        "plan", "--people", "5000", "--seats", "9000", "--typing", "1200", "--tls", "none"
    ).stdout
    assert re.search(r"all have an answer +20 min +20 min", slow)
    printed = run_in_process(*PLAN_COMMAND, "--bandwidth", "50", "--memory", "16").stdout
    (wait,) = re.findall(r"is about ([\d.]+ min)", printed)
    assert set(re.findall(r"instead of ([\d.]+ \w+)", printed)) == {wait}


def test_the_open_file_limit_is_named_when_people_exceed_it(run_in_process, measurements):
    """The shell's limit is often lower than the service's."""
    printed = " ".join(run_in_process(*PLAN_COMMAND, "--open-files", "20000").stdout.split())
    assert "connections per process: 17,800" in printed and "--open-files" in printed
    assert "--open-files" not in run_in_process("plan", "--people", "9", "--seats", "9").stdout


def test_zero_seats_are_reported_as_already_gone(run_in_process, measurements):
    assert re.search(r"seats gone +already", run_in_process("plan", "--people", "1", "--seats", "0").stdout)


@pytest.mark.parametrize(("load", "warns"), [(0.5, False), (10_000.0, True)])
def test_measuring_a_loaded_machine_warns(run_in_process, measurements, monkeypatch, load, warns):
    """A measurement under load is saved, and would make all later predictions too pessimistic."""
    monkeypatch.setattr(answer.os, "getloadavg", lambda: (load, 0.0, 0.0))
    assert ("--calibrate" in run_in_process(*PLAN_COMMAND).stderr) is warns


def test_cluster_options_are_extrapolated_and_not_saved(run_in_process, measurements):
    """By default, half of the 32 cores serve HTTP. `node_s` is the extra wait when a machine fails."""
    cluster_options = ("--cores", "32", "--deciders", "4", "--events", "8")
    assert "Extrapolated" in run_in_process(*PLAN_COMMAND, *cluster_options).stdout
    larger, baseline = (
        json.loads(run_in_process(*PLAN_COMMAND, *options, "--json").stdout)
        for options in (cluster_options, ())
    )
    assert (larger["setup"]["http_processes"], larger["failure"]["node_s"]) == (16, 27.3)
    assert baseline["setup"]["cores"] == 2
    assert baseline["is_extrapolated"] is False
    assert baseline["holds"] is True
    assert larger["all_answered_s"]["high"] < baseline["all_answered_s"]["low"]


def test_keep_option_saves_proxy_settings_but_not_core_count(run_in_process, measurements):
    """The console reads the proxy settings (TLS and caching) from the saved calibration."""
    run_in_process(*PLAN_COMMAND, "--tls", "rsa", "--cores", "8", "--keep")
    run_in_process(*PLAN_COMMAND, "--cache")
    kept = json.loads(run_in_process(*PLAN_COMMAND, "--json").stdout)["calibration"]["setup"]
    assert (kept["tls"], kept["has_cache"], kept["cores"]) == ("rsa", False, 2)


@pytest.mark.parametrize("changed", ["__version__", "machine_name", "--calibrate"])
def test_measurement_is_reused_until_version_or_machine_changes_or_forced(
    run_in_process, measurements, monkeypatch, changed
):
    run_in_process(*PLAN_COMMAND)
    measurements.append(COSTS)
    run_in_process(*PLAN_COMMAND)
    assert measurements == [COSTS]
    if changed != "--calibrate":
        monkeypatch.setattr(answer, changed, "99" if changed == "__version__" else lambda: "another")
    run_in_process(*PLAN_COMMAND, *([changed] if changed == "--calibrate" else []))
    assert measurements == []


def test_busy_platform_falls_back_to_old_measurements_or_fails(run_in_process, measurements, monkeypatch):
    measurements[:] = [None, COSTS, None]
    refused = run_in_process(*PLAN_COMMAND)
    assert refused.returncode == 3
    assert "the platform is busy" in refused.stderr
    run_in_process(*PLAN_COMMAND)
    monkeypatch.setattr(answer, "__version__", "99")
    outdated = run_in_process(*PLAN_COMMAND)
    assert outdated.returncode == 0
    assert "measurements of version" in outdated.stderr


def test_locally_measured_failover_time_replaces_documented_one(run_in_process, measurements, tmp_path):
    """A rehearsal (fault injection test) measured a process failure, but no machine failure."""
    (tmp_path / "var/cluster").mkdir(parents=True)
    result = Result(fault="processing-kill", measure="deciding", goal_s=3, deciding_s=7.5)
    (tmp_path / "var/cluster" / RESULTS_FILE).write_text(json.dumps(asdict(result)) + "\n")
    printed = run_in_process(*PLAN_COMMAND, "--deciders", "1").stdout
    assert "7.5 s longer (rehearsed here), and 27 s if a machine fails (from the manual)" in printed


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--people", "5"), "name an event, or give --seats"),
        (("--people", "0", "--seats", "5"), "--people"),
        (("--people", "5", "evt_1"), "there is no data"),
        ((*PLAN_COMMAND[1:], "--over", "5", "--like", "evt_1"), "give one of them"),
        ((*PLAN_COMMAND[1:], "--reloads", "nan"), "--reloads"),
        ((*PLAN_COMMAND[1:], "--deciders", "2", "--processes", "0"), "http_processes is 0"),
        ((*PLAN_COMMAND[1:], "--over", "2m"), "seconds"),
        ((*PLAN_COMMAND[1:], "--keep"), "nothing to keep"),
    ],
)
def test_wrong_arguments_are_refused_before_measuring(run_in_process, measurements, arguments, message):
    result = run_in_process("plan", *arguments)
    assert result.returncode == 2
    assert message in result.stderr
    assert measurements == [COSTS]
