"""`veltrix simulate availability`: simulates months of failures and their effect on users.

A profile describes a deployment and how often its parts fail. The tables show the share of commands (write
requests) that are accepted and decided (processed) in time, and the share of journeys (a buyer's whole visit)
without an error. What-if variants add failures or a slowdown factor to the first profile.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from rich.table import Table

    from veltrix.lab.simulator.availability.model import Outcome
    from veltrix.lab.simulator.availability.profile import Profile

AVAILABILITY_TARGET: Final = 0.9999
ProfileOutcomes = list[tuple["Profile", "Outcome"]]


def availability(
    months: Annotated[float, typer.Option(min=0.1, max=120.0, metavar="N", help="Months per run.")] = 6.0,
    faults: Annotated[
        list[str] | None,
        typer.Option(
            "--faults",
            metavar="PROFILE",
            help="A profile's name or file; may be repeated.  [default: ha and as-found]",
        ),
    ] = None,
    runs: Annotated[int, typer.Option(min=1, max=10_000, help="Number of runs.")] = 200,
    seed: Annotated[int, typer.Option(min=0, help="Seed of the first run.")] = 0,
    as_json: Json = False,
) -> None:
    """Simulate months of failures. Says which share of commands and of buyers' journeys succeeds.

    Exit code 1 if one of the two is below 99.99 % in the first profile.
    """
    from veltrix.cli.common.output import console, print_json, print_table
    from veltrix.lab.simulator.availability.profile import ProfileError, load

    try:
        profiles = [load(name) for name in faults or ("ha", "as-found")]
    except ProfileError as error:
        raise typer.BadParameter(str(error), param_hint="--faults") from None
    outcomes = [(profile, _simulate_runs(profile, seed, months, runs)) for profile in profiles]
    variants = [
        (title, _simulate_runs(variant, seed, months, runs, slowdown))
        for title, variant, slowdown in _what_if_variants(profiles[0])
    ]
    _, baseline = outcomes[0]
    passed = _meets_target(baseline)
    if as_json:
        print_json(
            {
                "verdict": "PASS" if passed else "FAIL",
                "months": months,
                "runs": runs,
                "seed": seed,
                "profiles": [_outcome_json(profile.title, outcome) for profile, outcome in outcomes],
                "what_if": [_outcome_json(title, outcome) for title, outcome in variants],
            }
        )
    else:
        print_table(_summary_table(outcomes, months, runs))
        for profile, outcome in outcomes:
            print_table(_error_budget_table(profile, outcome))
        if variants:
            print_table(_what_if_table(profiles[0], baseline, variants))
        verdict = "PASS" if passed else "FAIL"
        console().print(
            f"VERDICT {verdict}: {_percent(baseline.accepted)} accepted, "
            f"{_percent(baseline.completed)} of journeys, target 99.99 %"
        )
    raise typer.Exit(ExitCode.OK if passed else ExitCode.NEGATIVE)


def _meets_target(outcome: Outcome) -> bool:
    return min(outcome.accepted, outcome.completed) >= AVAILABILITY_TARGET


def _simulate_runs(profile: Profile, seed: int, months: float, runs: int, slowdown: float = 1.0) -> Outcome:
    from veltrix.lab.simulator.availability.model import Outcome, simulate

    total = Outcome(months=0.0)
    for number in range(runs):
        total.add(simulate(profile, seed + number, months, slower=slowdown))
    return total


def _what_if_variants(profile: Profile) -> list[tuple[str, Profile, float]]:
    from msgspec.structs import replace

    return [
        (
            variant.title,
            replace(profile, failure=[*profile.failure, *variant.failure], what_if=[]),
            variant.slower,
        )
        for variant in profile.what_if
    ]


def _percent(share: float) -> str:
    return f"{math.floor(share * 1e6) / 1e4:.4f} %"  # round down, to never overstate availability


def _format_per_month(outcome: Outcome, count: float) -> str:
    return f"{count / outcome.months:,.1f}"


def _table(title: str, label_column: str, *value_columns: str) -> Table:
    from rich.box import SIMPLE_HEAD
    from rich.table import Table

    table = Table(title=title, title_justify="left", box=SIMPLE_HEAD, pad_edge=False)
    table.add_column(label_column)
    for name in value_columns:
        table.add_column(name, justify="right")
    return table


def _summary_table(outcomes: ProfileOutcomes, months: float, runs: int) -> Table:
    years = months * runs / 12
    table = _table(
        f"{runs:,} × {months:g} months ({years:,.0f} years), a light load",
        "",
        *(profile.title for profile, _ in outcomes),
    )
    lines = {
        "commands": [_format_per_month(outcome, outcome.commands) for _, outcome in outcomes],
        "accepted (objective 99.99 %)": [_percent(outcome.accepted) for _, outcome in outcomes],
        "accepted, and decided within 1 s (99.9 %)": [_percent(outcome.in_time) for _, outcome in outcomes],
        "journeys without an error page (99.99 %)": [_percent(outcome.completed) for _, outcome in outcomes],
        "journeys that waited": [
            _format_per_month(outcome, outcome.journeys_delayed) for _, outcome in outcomes
        ],
        "told later than 60 s after": [
            _format_per_month(outcome, outcome.told_late) for _, outcome in outcomes
        ],
        "failures": [_format_per_month(outcome, outcome.failures) for _, outcome in outcomes],
        "longest stop (min)": [f"{outcome.longest_s / 60:.1f}" for _, outcome in outcomes],
        "acknowledged, then lost": [_format_per_month(outcome, outcome.lost) for _, outcome in outcomes],
        "carried out twice": [_format_per_month(outcome, outcome.doubled) for _, outcome in outcomes],
        "wrong notices": [_format_per_month(outcome, outcome.wrong_notices) for _, outcome in outcomes],
        "requests that timed out": [_format_per_month(outcome, outcome.timed_out) for _, outcome in outcomes],
    }
    for name, values in lines.items():
        table.add_row(name, *values)
    return table


def _error_budget_table(profile: Profile, outcome: Outcome) -> Table:
    budget = max(1.0, outcome.commands * (1 - AVAILABILITY_TARGET))
    table = _table(
        f"Where it goes: {profile.title}", "cause", "a month", "refused", "of the 0.01 %", "decided late"
    )
    causes = {*outcome.failures_by, *outcome.refused_by, *outcome.late_by}
    for cause in sorted(
        causes, key=lambda cause: (-outcome.refused_by[cause], -outcome.late_by[cause], cause)
    ):
        table.add_row(
            cause,
            f"{outcome.failures_by[cause] / outcome.months:.2f}" if outcome.failures_by[cause] else "-",
            f"{outcome.refused_by[cause]:,}",
            f"{outcome.refused_by[cause] / budget:.1%}",
            f"{outcome.late_by[cause]:,}",
        )
    for failure in profile.failure:
        table.caption = (f"{table.caption}\n" if table.caption else "") + f"{failure.cause}: {failure.source}"
    table.caption_justify = "left"
    return table


def _what_if_table(profile: Profile, baseline: Outcome, variants: list[tuple[str, Outcome]]) -> Table:
    table = _table(
        f"What would break it: {profile.title}", "", "accepted", "and decided within 1 s", "journeys", ""
    )
    for title, outcome in [("as it is", baseline), *variants]:
        verdict = "holds" if _meets_target(outcome) else "broken"
        table.add_row(
            title, _percent(outcome.accepted), _percent(outcome.in_time), _percent(outcome.completed), verdict
        )
    return table


def _outcome_json(title: str, outcome: Outcome) -> dict[str, Any]:
    from dataclasses import fields

    counts = {field.name: getattr(outcome, field.name) for field in fields(outcome)}
    return {
        "title": title,
        "accepted": outcome.accepted,
        "in_time": outcome.in_time,
        "completed": outcome.completed,
        **counts,
    }
