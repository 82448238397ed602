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
        "nothing 2 0 0 0 40.0 10.00 20.0 7.5 PASS",
        "postgres-node-kill 1 7 0 0 20.0 10.00 20.0 - FAIL",
        "Beside one machine: 2.00 times the time until the last ticket.",
        "Beside one machine: 2.50 times the CPU.",
        "postgres-node-kill: 7 unanswered",
    } <= set(lines)
