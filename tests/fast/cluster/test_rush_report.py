"""The table of a rehearsed rush."""

import io
from dataclasses import replace

from rich.console import Console

from veltrix.lab.rehearsal.rush_report import ONE_MACHINE, RushResult, print_table

SINGLE = RushResult(
    fault=ONE_MACHINE,
    browsers=10_000,
    unanswered=0,
    error_pages=0,
    last_ticket_s=20.0,
    median_wait_s=10.0,
    longest_wait_s=20.0,
    cpu_ms=3.0,
    failures=(),
)


def test_table_shows_the_worst_figures_and_compares_the_control_with_one_machine():
    control = replace(SINGLE, fault="nothing", last_ticket_s=30.0, cpu_ms=7.5)
    killed = replace(
        SINGLE, fault="postgres-node-kill", cpu_ms=None, unanswered=7, failures=("7 unanswered",)
    )
    console = Console(file=io.StringIO(), width=80)
    print_table([SINGLE, control, replace(control, last_ticket_s=40.0, cpu_ms=6.0), killed], console)
    lines = [" ".join(line.split()) for line in console.file.getvalue().splitlines()]
    assert {
        "runs 1 2 1",
        "unanswered 0 0 7",
        "last ticket, s 20.00 40.00 20.00",
        "CPU for a person, ms 3.00 7.50 -",
        "verdict PASS PASS FAIL",
        "The cluster needs 2.00 times the time of veltrix serve.",
        "The cluster needs 2.50 times the CPU of veltrix serve.",
        "postgres-node-kill: 7 unanswered",
    } <= set(lines)
