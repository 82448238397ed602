"""Plays a season, and checks its laws."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from tests.support.season.client import Client
from tests.support.season.faults import FAULTS, Fault, Moment
from tests.support.season.figures import check_figures
from tests.support.season.law import BrokenLaw, Figures, Work
from tests.support.season.programme import SEASON, Entry, step_time
from tests.support.season.timekeeper import DAY_S, HOUR_S
from tests.support.season.world import Sale, Season
from veltrix.lab.simulator.checks import check_run
from veltrix.lab.simulator.convergence import await_convergence
from veltrix.lab.simulator.exchanges import Recorder
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.lab.simulator.shop import PAYMENT_ACCOUNT, SELLER
from veltrix.lab.simulator.timeline import Timeline

SEASON_MAX_S = 365 * DAY_S


@dataclass
class Report:
    seed: int
    violations: list[str]
    lines: list[str]
    """The steps and faults, or with tracing also the requests and the services' logs."""
    history: str
    """A hash of all requests, their times and their responses."""
    days: int
    played_hours: float
    steps: Counter[str]
    faults: Counter[str]
    journeys: int
    journeys_with_error: int
    figures: dict[Work, Figures]

    def __str__(self) -> str:
        return "\n".join(self._summary())

    def _summary(self) -> Iterator[str]:
        yield (
            f"Seed {self.seed}, history {self.history}: {self.steps.total()} steps in {self.days} days, "
            f"of which {self.played_hours:.1f} hours were not skipped"
        )
        kinds = ", ".join(f"{self.faults[kind]} {kind}s" for kind in ("stop", "kill", "outage"))
        yield f"Faults: {kinds}; " + ", ".join(f"{self.faults[moment]} {moment}" for moment in Moment)
        share = 1 - self.journeys_with_error / max(1, self.journeys)
        yield f"Simulated journeys without an error, under these faults: {share:.1%} of {self.journeys}"
        yield "Simulated work   done  waits visibly  overdue  longest delay  since all was available"
        for work, each in self.figures.items():
            yield (
                f"{work:<15}{each.done:>6}{each.explained:>15}{each.overdue:>9}"
                f"{each.longest_s:>13.0f} s{each.longest_available_s:>23.0f} s"
            )
        yield from (f"✗ {violation}" for violation in self.violations)


def play(
    seed: int,
    programme: Sequence[Entry] = SEASON,
    faults: Mapping[Fault | None, float] = FAULTS,
    *,
    tracing: bool = False,
) -> Report:
    season = Season(seed, faults)
    installation, loop = season.installation, season.installation.loop
    exchanges, observer = Recorder(installation).exchanges, EngineObserver(installation)
    timeline = Timeline(loop, season.lines, exchanges)

    async def play_and_check() -> list[str]:
        if violations := await _play_programme(season, programme) or await await_convergence(installation):
            return [*violations, *observer.violations, *loop.defects, *installation.defects]
        return await check_run(installation, exchanges, installation.channel, observer)

    with timeline.listening(installation.defects, tracing=tracing):
        try:
            violations = loop.run(play_and_check(), SEASON_MAX_S)
        finally:
            loop.dispose()
    return Report(
        seed,
        violations,
        timeline.lines() if tracing else season.lines,
        hashlib.sha256(repr(exchanges).encode()).hexdigest()[:12],
        int(loop.time() // DAY_S),
        (loop.time() - season.timekeeper.skipped_s) / HOUR_S,
        season.steps,
        season.faults.counts,
        len(season.journeys),
        sum(journey.saw_error for journey in season.journeys),
        season.debts.figures,
    )


async def _play_programme(season: Season, programme: Sequence[Entry]) -> list[str]:
    """Return the violations. A violation ends its sale, and the other sales go on."""
    violations: list[str] = []
    await season.installation.start()
    names = dict.fromkeys(entry.organizer for entry in programme)
    organizers = {name: await _set_up_organizer(season, name) for name in names}

    async def play_sale(entry: Entry, slug: str) -> None:
        sale = Sale(season, organizers[entry.organizer], slug, season.installation.chance.stream(slug))
        await season.timekeeper.sleep_until(step_time(entry.opening_day))
        try:
            await entry.script(sale, entry.event_day)
            await check_figures(sale)
        except BrokenLaw as broken:
            violations.extend(f"{season.now_s():.0f} s, {slug}: {line}" for line in str(broken).splitlines())

    for number, entry in enumerate(programme, 1):
        season.timekeeper.start(play_sale(entry, f"{entry.organizer}-{number}"))
    try:
        await season.timekeeper.run()
    except BrokenLaw as broken:
        violations.append(str(broken))
    return violations


async def _set_up_organizer(season: Season, name: str) -> Client:
    organizer = season.client(name, await season.installation.create_api_key(name))
    await organizer.request("PUT", "/v1/payment-account", PAYMENT_ACCOUNT | {"secret": f"rk_live_{name}"})
    await organizer.request("PUT", "/v1/invoice-details", SELLER)
    return organizer
