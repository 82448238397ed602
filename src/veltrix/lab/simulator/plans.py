"""Defines the plan of a simulation run: when faults (strikes) are injected and clients (visits) arrive.

Every fault and client draws its details from its own random stream, so removing one does not change the
others. This allows shrinking a failing plan to a minimal example. A plan refers to faults by name, so it
stays valid when new kinds are added.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, replace
from random import Random
from typing import Any, Final

from veltrix.lab.simulator.chance import LightRandom, RandomStreams
from veltrix.lab.simulator.conference import Attendees, choose_addons, conference_spec
from veltrix.lab.simulator.courses import Courses
from veltrix.lab.simulator.draws import Draws
from veltrix.lab.simulator.environment import Buggify
from veltrix.lab.simulator.errands import Errands
from veltrix.lab.simulator.faults import Nemesis, Strike
from veltrix.lab.simulator.faults.nemesis import MEAN_PAUSE_S
from veltrix.lab.simulator.office import Office
from veltrix.lab.simulator.seats.theatre import Theatre
from veltrix.lab.simulator.shop import Buyers
from veltrix.lab.simulator.slots.museum import Museum
from veltrix.lab.simulator.workload import RATE_PER_S, ChangingRegistrants, TicketScanners, Visitors, Workload

FAULT_OVERRUN_S: Final = 10.0
"""Faults continue for this long after the last client came."""

PAUSE_FACTORS: Final = (0.4, 1.0, 1.0, 2.0)
"""Factors for the mean pause between faults. Some defects need many faults at once, others few."""

GROUP_SIZES: Final = (1, 1, 1, 2, 5, 40)
GROUP_ARRIVAL_S: Final = 0.05
"""The time within which a group of clients arrives."""

VISITORS_SHARE: Final = 0.15
"""The share of clients that read, confirm a hold late, or register without an idempotency key."""

CHECK_IN_SHARE: Final = 0.15
"""The share of clients that show their tickets at a door."""

CHANGING_REGISTRANTS_SHARE: Final = 0.1
"""The share of clients that change their registration, in runs with such clients."""

ATTENDEES_SHARE: Final = 0.25
"""The share of clients that do something with their tickets, in runs with conferences."""

BUYERS_SHARE: Final = 0.4
"""The share of clients that pay online, in runs with such payments."""

COURSES_SHARE: Final = 0.5
"""The share of clients that come for a course, in runs with courses."""
THEATRE_SHARE: Final = 0.6
"""The share of clients that come for reserved seats, in runs with a seating plan."""
MUSEUM_SHARE: Final = 0.6
"""The share of clients that come for time slots, in runs with slots."""
ERRANDS_SHARE: Final = 0.2
"""The share of clients that play a scripted sequence of API calls from `errands.toml`, if enabled."""
OFFICE_SHARE: Final = 0.08
"""The share of clients that are an organizer who overtakes the waitlist, if enabled."""
DRAWS_SHARE: Final = 0.6
"""The share of clients that come for a draw, in runs with draws."""

_CLIENT_RANDOM: ContextVar[LightRandom] = ContextVar("_DRAWN")
"""The random number generator of the client that the current task simulates."""


@dataclass(frozen=True, slots=True)
class Visit:
    """A client that comes this many seconds after the start. Its number decides what it does."""

    number: int
    at_s: float


@dataclass(frozen=True, slots=True)
class Plan:
    """The scheduled faults and clients of one run.

    The seed also determines cluster size and message timing.
    """

    seed: int
    seconds: float
    strikes: tuple[Strike, ...]
    visits: tuple[Visit, ...]
    sites: tuple[tuple[str, float], ...] = ()
    """The active `buggify` sites (hooks that force rare code paths), with their probabilities."""
    bounds: tuple[tuple[str, float], ...] = ()
    """The names and values of the limits that are lowered for this run."""
    conference: bool = False
    """Whether events have workshops, access codes and payments."""
    disaster: str = ""
    """The name of the outage or restore that begins after `seconds`, or empty."""

    def size(self) -> tuple[int, int]:
        """Return the number of faults and of clients."""
        return len(self.strikes) + len(self.sites), len(self.visits)

    def truncated(self, seconds: float) -> Plan:
        """Return the same plan, ending earlier."""
        return replace(
            self,
            seconds=seconds,
            strikes=tuple(strike for strike in self.strikes if strike.at_s <= seconds + FAULT_OVERRUN_S),
            visits=tuple(visit for visit in self.visits if visit.at_s <= seconds),
        )


class PlannedNemesis(Nemesis):
    """A fault injector ("nemesis") that follows a plan."""

    planned: Sequence[Strike] = ()

    def generate_strikes(self, seconds: float) -> tuple[Strike, ...]:
        """Generate the random schedule of faults for a run of this length."""
        random = self._random
        names = list(self.weights)
        weights = list(self.weights.values())
        strikes: list[Strike] = []
        pause_s = MEAN_PAUSE_S * random.choice(PAUSE_FACTORS)
        at_s = random.expovariate(1 / pause_s)
        while at_s < seconds + FAULT_OVERRUN_S:
            strikes.append(Strike(len(strikes), round(at_s, 6), *random.choices(names, weights)))
            at_s += random.expovariate(1 / pause_s)
        return tuple(strikes)

    async def inject_faults(self) -> None:
        """Inject the planned faults in order, until `heal` is called."""
        loop = self._cluster.loop
        began_s = loop.time()
        for strike in self.planned:
            await asyncio.sleep(max(0.0, began_s + strike.at_s - loop.time()))
            if self._has_ended:
                return
            self.strikes.append(strike)
            self._begin(strike)

    async def end_faults(self) -> None:
        """End all faults.

        A separate random stream chooses the hosts that stay broken, so earlier faults do not affect them.
        """
        self._random = self._cluster.chance.stream("calm")
        await super().end_faults()


class PlannedWorkload(Workload):
    """Starts clients when the plan says."""

    planned: Sequence[Visit] = ()
    visitors: Visitors | None = None
    scanners: TicketScanners | None = None
    registrants: ChangingRegistrants | None = None
    attendees: Attendees | None = None
    buyers: Buyers | None = None
    courses: Courses | None = None
    draws: Draws | None = None
    errands: Errands | None = None
    museum: Museum | None = None
    office: Office | None = None
    theatre: Theatre | None = None

    @property
    def random(self) -> LightRandom:
        """The random stream of the current client."""
        return _CLIENT_RANDOM.get(self._default_random)

    @random.setter
    def random(self, random: LightRandom) -> None:
        self._default_random = random

    async def run(self, seconds: float) -> None:
        """Start the clients; return when each has its answer or gave up."""
        loop = self.cluster.loop
        began_s = loop.time()
        self.retry_until_s = began_s + seconds
        clients: list[asyncio.Task[None]] = []
        visits = iter(self.planned)

        def schedule_next(arrived: Visit | None = None) -> None:
            if arrived is not None:
                name = f"{self.cluster.chance.seed}/visit/{arrived.number}"
                clients.append(_start_with_random(LightRandom(name), self._run_random_client()))
            visit = next(visits, None)
            if visit is not None:
                loop.schedule_at(loop.outside, began_s + visit.at_s, schedule_next, visit)

        schedule_next()
        await asyncio.sleep(seconds)
        for client in clients:
            await client

    async def retry_undecided(self) -> None:
        await super().retry_undecided()
        if self.office is not None:
            await self.office.retry_failed_orders(self.random)

    def _spec(self, number: int) -> dict[str, Any]:
        spec = super()._spec(number)
        if self.attendees is None:
            return spec
        return conference_spec(self.random, spec, online=self.buyers is not None)

    def _person(self, event: str) -> dict[str, Any]:
        body = super()._person(event)
        if self.attendees is not None:
            choose_addons(self.random, body)
        return body

    async def _run_random_client(self) -> None:
        """Run one client of a random kind; most clients register."""
        # The optional features each draw their own number. Visitors and changing registrants share the
        # low end of `roll`, and scanners have its high end.
        roll = self.random.random()
        if self.office is not None and self.random.random() < OFFICE_SHARE:
            await self.office.visit(self.random)
        elif self.errands is not None and self.random.random() < ERRANDS_SHARE:
            await self.errands.visit(self.random)
        elif self.courses is not None and self.random.random() < COURSES_SHARE:
            await self.courses.visit(self.random)
        elif self.museum is not None and self.random.random() < MUSEUM_SHARE:
            await self.museum.visit(self.random)
        elif self.theatre is not None and self.random.random() < THEATRE_SHARE:
            await self.theatre.visit(self.random)
        elif self.draws is not None and self.random.random() < DRAWS_SHARE:
            await self.draws.visit(self.random)
        elif self.buyers is not None and self.random.random() < BUYERS_SHARE:
            await self.buyers.visit(self.random)
        elif self.attendees is not None and self.random.random() < ATTENDEES_SHARE:
            await self.attendees.visit(self.random)
        elif self.visitors is not None and roll < VISITORS_SHARE:
            await self.visitors.visit(self.random)
        elif self.scanners is not None and roll >= 1 - CHECK_IN_SHARE:
            await self.scanners.scan_order(self.random)
        elif self.registrants is not None and roll < VISITORS_SHARE + CHANGING_REGISTRANTS_SHARE:
            await self.registrants.change(self.random)
        else:
            await self._run_client()


def generate_visits(seed: int, seconds: float) -> tuple[Visit, ...]:
    """Generate the clients' arrival times from the seed."""
    random = RandomStreams(seed, "plan").stream("visits")
    mean_s = sum(GROUP_SIZES) / len(GROUP_SIZES) / RATE_PER_S
    times_s: list[float] = []
    at_s = random.expovariate(1 / mean_s)
    while at_s < seconds:
        times_s += [at_s + GROUP_ARRIVAL_S * random.random() for _ in range(random.choice(GROUP_SIZES))]
        at_s += random.expovariate(1 / mean_s)
    times_s = [at_s for at_s in times_s if at_s < seconds]  # drop arrivals after the end
    return tuple(Visit(number, round(at_s, 6)) for number, at_s in enumerate(sorted(times_s)))


def set_sites(buggify: Buggify, plan: Plan) -> None:
    """Activate the plan's `buggify` sites, and no others."""
    buggify.probabilities = dict(plan.sites)
    for site in buggify.probabilities:
        chance = Random(f"{plan.seed}/site/{site}")  # noqa: S311 - must be reproducible
        buggify._streams[site] = chance


def _start_with_random(dice: LightRandom, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Start a task with its own random stream."""
    context = copy_context()
    context.run(_CLIENT_RANDOM.set, dice)
    return asyncio.create_task(coroutine, context=context)
