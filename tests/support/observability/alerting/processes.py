"""Prometheus alert test cases for process health: availability, restarts, clocks, versions and settings.

A `Case` lists the situation, the alert, the input series, the evaluation time and the expected alerts, if
any. Series use promtool's notation with 15 s steps, and `step_change` switches after an hour (240 steps).
For example, "1x239 0x2" is 240 samples of 1 and then three of 0. Expected texts quote the alert rules.
"""

from __future__ import annotations

from tests.support.observability.alerting.cases import (
    CRITICAL,
    PROCESSES,
    WARNING,
    Case,
    ExpectedAlert,
    flat,
    process_labels,
    rising,
    step_change,
)

FIRST = {"service": "processing", "instance": "processing-1"}
FIRST_WITH_JOB = {"job": "veltrix"} | FIRST
CLOCK_WRONG = "The clock of {} was set or differs from the others, or log time had to be corrected."
BOTH_DOWN = {f"up{{{process_labels('processing', number)}}}": step_change(1, 0) for number in (1, 2)}
ASK_DOCTOR = "Its kind is {}. veltrix doctor names the cause and what to do."


def problem(kind: str, values: str = step_change(0, 1)) -> dict[str, str]:
    return {f'veltrix_problems{{{process_labels("registration")}, kind="{kind}"}}': values}


CASES = [
    *(
        Case(
            kind,
            "VeltrixProblem",
            problem(kind),
            "61m15s",
            [ExpectedAlert(severity | {"kind": kind}, ASK_DOCTOR.format(kind))],
        )
        for severity, kinds in (
            (CRITICAL, ("database", "payments", "public_address")),
            (
                WARNING,
                (
                    "backup_failed",
                    "backup_old",
                    "backup_gap",
                    "replica",
                    "mail",
                    "redundancy",
                    "failover",
                    "certificate",
                ),
            ),
        )
        for kind in kinds
    ),
    Case("the problem lasted for one check", "VeltrixProblem", problem("mail", "0x239 1x1 0x100"), "61m15s"),
    Case("stalled work has its own alert", "VeltrixProblem", problem("stalled"), "65m"),
    Case(
        "both processes of a service are down",
        "VeltrixServiceGone",
        BOTH_DOWN,
        "61m",
        [
            ExpectedAlert(
                CRITICAL | {"service": "processing"},
                "Every process of processing is gone, or Prometheus cannot reach it.",
            )
        ],
    ),
    Case(
        "one of two processes is up",
        "VeltrixServiceGone",
        {f"up{{{process_labels('processing')}}}": step_change(1, 0)},
        "70m",
    ),
    Case(
        "a process has been gone for a minute",
        "VeltrixProcessDown",
        {f"up{{{process_labels('processing')}}}": step_change(1, 0)},
        "61m",
        [ExpectedAlert(WARNING | FIRST_WITH_JOB, "processing-1 (processing) has not answered for a minute.")],
    ),
    Case(
        "a process is restarted within a minute",
        "VeltrixProcessDown",
        {f"up{{{process_labels('processing')}}}": "1x239 0x2 1x200"},
        "60m30s",
    ),
    Case(
        # The check `ledger_answers` tests that the main database responds.
        "a readiness check fails",
        "VeltrixNotReady",
        {f'veltrix_ready{{{process_labels("processing")}, check="ledger_answers"}}': step_change(1, 0)},
        "61m15s",
        [
            ExpectedAlert(
                WARNING | FIRST_WITH_JOB | {"check": "ledger_answers"},
                "processing-1 (processing) is not ready: ledger_answers is not so.",
            )
        ],
    ),
    Case(
        "three starts within a quarter of an hour",
        "VeltrixRestarts",
        {
            f"process_start_time_seconds{{{process_labels('processing')}}}": (
                "1000000x239 1003600x8 1003720x8 1003840x200"
            )
        },
        "65m",
        [
            ExpectedAlert(
                WARNING | FIRST_WITH_JOB, "processing-1 (processing) started 3 times within 15 minutes."
            )
        ],
    ),
    Case(
        "two starts within a quarter of an hour: an upgrade that was repeated",
        "VeltrixRestarts",
        {
            f"process_start_time_seconds{{{process_labels('processing')}}}": (
                "1000000x239 1003600x8 1003720x200"
            )
        },
        "65m",
    ),
    Case(
        # Of 10 samples per second, 9.8 are within 250 ms and all within 1 s. The alert reports the 99th
        # percentile, which Prometheus interpolates halfway between these bounds: 625 ms.
        "2 % of the lag samples exceed 250 ms",
        "VeltrixEventLoopLag",
        {
            f'veltrix_event_loop_lag_seconds_bucket{{{process_labels("processing")}, le="0.25"}}': rising(
                9.8
            ),
            f'veltrix_event_loop_lag_seconds_bucket{{{process_labels("processing")}, le="1.0"}}': rising(10),
            f'veltrix_event_loop_lag_seconds_bucket{{{process_labels("processing")}, le="+Inf"}}': rising(10),
        },
        "20m",
        [
            ExpectedAlert(
                WARNING | FIRST,
                "One moment in a hundred, processing-1 (processing) is held up for 625ms; whoever asks it "
                "waits as long.",
            )
        ],
    ),
    Case(
        "nine of ten files are open",
        "VeltrixOpenFiles",
        {f"process_open_fds{{{process_labels('processing')}}}": flat(900)},
        "5m",
        [
            ExpectedAlert(
                WARNING | FIRST_WITH_JOB, "processing-1 (processing) has 90% of what it may have open."
            )
        ],
    ),
    Case(
        "twenty errors in ten minutes",
        "VeltrixErrorsLogged",
        {f'veltrix_log_lines_total{{{process_labels("processing")}, level="error"}}': "0x200 0+1x20 20x200"},
        "60m",
        [ExpectedAlert(WARNING | FIRST, "processing-1 (processing) logged 20 errors within 15 minutes.")],
    ),
    Case(
        "a single error",
        "VeltrixErrorsLogged",
        {f'veltrix_log_lines_total{{{process_labels("processing")}, level="error"}}': "0x200 1x200"},
        "55m",
    ),
    Case(
        "a clock is six seconds behind the others",
        "VeltrixClockWrong",
        {f"veltrix_clock_ahead_seconds{{{process_labels('processing')}}}": step_change(0, -6)},
        "60m",
        [ExpectedAlert(WARNING | FIRST_WITH_JOB, CLOCK_WRONG.format("processing-1 (processing)"))],
    ),
    Case(
        "a clock is five seconds ahead, which is allowed",
        "VeltrixClockWrong",
        {f"veltrix_clock_ahead_seconds{{{process_labels('processing')}}}": step_change(0, 5)},
        "61m",
    ),
    Case(
        "a clock was set a minute ago",
        "VeltrixClockWrong",
        {f"veltrix_clock_jumps_total{{{process_labels('processing')}}}": step_change(0, 1)},
        "61m",
        [ExpectedAlert(WARNING | FIRST_WITH_JOB, CLOCK_WRONG.format("processing-1 (processing)"))],
    ),
    Case(
        "a clock was set eleven minutes ago",
        "VeltrixClockWrong",
        {f"veltrix_clock_jumps_total{{{process_labels('processing')}}}": step_change(0, 1)},
        "71m",
    ),
    Case(
        "log time was corrected a minute ago",
        "VeltrixClockWrong",
        {f"veltrix_log_time_corrections_total{{{process_labels('ticker')}}}": step_change(0, 1)},
        "61m",
        [
            ExpectedAlert(
                WARNING | {"job": "veltrix", "service": "ticker", "instance": "ticker-1"},
                CLOCK_WRONG.format("ticker-1 (ticker)"),
            )
        ],
    ),
    Case(
        "one process was left behind by an upgrade",
        "VeltrixVersionsDiffer",
        {f'veltrix_build_info{{{process_labels("processing", 3)}, version="0.9.0", python="3.13"}}': flat(1)},
        "65m",
        [ExpectedAlert(WARNING, "2 versions have been running for an hour.")],
    ),
    Case(
        "an upgrade takes half an hour",
        "VeltrixVersionsDiffer",
        {
            f'veltrix_build_info{{{process_labels("processing", 3)}, version="0.9.0", python="3.13"}}': (
                "1x120 _x300"
            )
        },
        "65m",
    ),
    Case(
        "one process misses a settings update",
        "VeltrixSettingsDiffer",
        {
            f'veltrix_settings_version{{job="veltrix", service="{service}", instance="{instance}"}}': flat(3)
            if instance == "ticker-2"
            else step_change(3, 5)
            for service, instance in PROCESSES
        },
        "62m",
        [ExpectedAlert(WARNING, "Processes are up to 2 versions of the settings apart.")],
    ),
]
