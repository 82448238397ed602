"""Runs deterministic simulations of a cluster, for one seed or for many.

The seed determines a `Plan` of client arrivals (visits) and faults (strikes), which the nemesis (the fault
injector) executes. The faults then end, the cluster finishes its work, and the invariants are checked.
"Rules" are the versioned business rules, which a simulated rolling upgrade advances by one version.
"""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import multiprocessing
import signal
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import asdict, dataclass, field
from typing import Any, Final

import msgspec

from veltrix.foundation.web.authentication import new_api_key
from veltrix.lab.simulator import checks
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import NEW_RELEASE, OLD_RELEASE, Cluster
from veltrix.lab.simulator.conference import CHECK_IN_LISTS, Attendees
from veltrix.lab.simulator.convergence import POLL_INTERVAL_S, advance_mail_retries, await_convergence
from veltrix.lab.simulator.courses import Courses
from veltrix.lab.simulator.disasters.run import DISASTER_MAX_S, DISASTERS, draw_disaster_plan, run_disaster
from veltrix.lab.simulator.draws import Draws
from veltrix.lab.simulator.environment import (
    LOWERED_DRAW_LIMITS,
    choose_lowered_limits,
    override_limits,
    without_gc,
)
from veltrix.lab.simulator.errands import Errands
from veltrix.lab.simulator.exchanges import Exchange, Recorder
from veltrix.lab.simulator.faults import FAULTS, UnreliableMailbox
from veltrix.lab.simulator.faults.processes import RollingUpgrade
from veltrix.lab.simulator.loop import SimulatedLoop, Stalled
from veltrix.lab.simulator.mail_provider import MailProvider
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.lab.simulator.office import Office
from veltrix.lab.simulator.passes import create_pass_holders
from veltrix.lab.simulator.plans import Plan, PlannedNemesis, PlannedWorkload, generate_visits, set_sites
from veltrix.lab.simulator.seats.theatre import Theatre
from veltrix.lab.simulator.series import rebookable_occurrences
from veltrix.lab.simulator.shop import PAYMENT_ACCOUNT, SELLER, Buyers, Shop
from veltrix.lab.simulator.slots.museum import Museum
from veltrix.lab.simulator.timeline import Timeline
from veltrix.lab.simulator.workload import ChangingRegistrants, TicketScanners, Visitors
from veltrix.ports.access import Scope
from veltrix.ports.registration import ConsolePorts
from veltrix.ports.simulated import MARKS, SITES

RUN_MAX_S: Final = 1_800.0
FEATURES: Final = {
    "holders": 0.5,
    "guests": 0.25,
    "conference": 0.35,
    "online": 0.5,
    "invoices": 0.5,
    "bookings": 0.5,
    "cards": 0.5,
    "rebookings": 0.5,
    "courses": 0.5,
    "draws": 0.2,
    "quotas": 0.2,
    "slots": 0.2,
    "spots": 0.2,
    "errands": 0.6,
    "office": 0.4,
}
"""The optional features of a run, and the share of seeds that have each.

- `holders`: people change their registrations. Runs without such changes allow stricter checks.
- `guests`: contacts name their guests, who have data of their own, and organizers often erase people.
- `conference`: events have workshops, codes and payments.
- `online`: everything in a conference is paid online.
- `invoices`: online buyers request invoices.
- `bookings`: online buyers book several events together.
- `cards`: online buyers have passes for several visits.
- `rebookings`: online buyers move tickets to another occurrence of a series.
- `courses`: two more events have days, approval, invitations, guests, a join link and a limit on unpaid
  tickets.
- `draws`: two more events have a draw. These runs have no courses.
- `slots`: one more event has time slots.
- `spots`: one more event has reserved seats.
- `errands`: clients run scripted API calls from `errands.toml`.
- `office`: an organizer gives seats ahead of the waitlist, and ends tickets of courses early.
- `quotas`: mail goes through the organizer's account, which has a quota, an outage and bounces.

Runs with a rolling upgrade start with `BASE_RULES`, the others with `NEWEST_RULES`."""
_REQUIRED_FEATURE: Final = {"online": "conference"} | dict.fromkeys(
    ("invoices", "bookings", "cards", "rebookings", "courses", "errands"), "online"
)
DISASTERS_SHARE: Final = 0.15
"""The share of seeds that simulate a disaster: an hours-long outage, or a restore from a backup."""
FIRST_DISASTER_SEED: Final = 10_000
"""The first seed that can have a disaster, courses or draws.

Each newer feature starts at a higher seed, so that the runs of lower seeds, on which tests and recordings
rely, stay the same.
"""
FIRST_QUOTA_SEED: Final = 20_000
FIRST_SLOTS_SEED: Final = 30_000
FIRST_RESERVED_SEATS_SEED: Final = 40_000
FIRST_ERRANDS_SEED: Final = 50_000
FIRST_OFFICE_SEED: Final = 60_000
_FIRST_SEEDS: Final = {
    "courses": FIRST_DISASTER_SEED,
    "draws": FIRST_DISASTER_SEED,
    "quotas": FIRST_QUOTA_SEED,
    "slots": FIRST_SLOTS_SEED,
    "spots": FIRST_RESERVED_SEATS_SEED,
    "errands": FIRST_ERRANDS_SEED,
    "office": FIRST_OFFICE_SEED,
}


def features_of(seed: int) -> frozenset[str]:
    """Return the features of a seed's run: some of `FEATURES`, or `disaster` and one of `DISASTERS`."""
    chance = RandomStreams(seed)
    # `chance.dice(name)` returns an independent random generator for each name.
    if seed >= FIRST_DISASTER_SEED and (random := chance.dice("which disaster")).random() < DISASTERS_SHARE:
        return frozenset({"disaster", random.choice(DISASTERS)})
    features = {name for name, share in FEATURES.items() if chance.dice(name).random() < share}
    features -= {name for name, first_seed in _FIRST_SEEDS.items() if seed < first_seed}
    for name, required in _REQUIRED_FEATURE.items():
        if required not in features:
            features.discard(name)
    if "courses" in features:
        features.discard("draws")  # both control when the faults start
    return frozenset(features)


def seeds_with(wanted: Collection[str], first: int = 0) -> Iterator[int]:
    """Yield the seeds from `first` on whose runs have all the wanted features."""
    return (seed for seed in itertools.count(first) if features_of(seed).issuperset(wanted))


@dataclass(slots=True)
class Run:
    """The result of one simulation run."""

    seed: int
    complaints: list[str] = field(default_factory=list)
    """The messages that describe violated invariants."""
    story: list[str] = field(default_factory=list)
    """The log of injected faults."""
    reached: Counter[str] = field(default_factory=Counter)
    """How often the run reached each fault, each injection site in the code, and each coverage mark."""
    requests: int = 0
    simulated_s: float = 0.0
    steps: int = 0
    digest: str = ""
    """A hash of the run's history. It is equal for the same plan, code and Python version."""
    twice: bool = False
    """Whether the run was repeated to compare digests."""
    plan: Plan | None = None
    timeline: list[str] = field(default_factory=list)
    """The merged faults, requests and log entries, if tracing was enabled."""

    @property
    def passed(self) -> bool:
        """Whether no violation was found."""
        return not self.complaints

    def to_json(self) -> dict[str, Any]:
        """Return the result for `--json`, without the plan: a scenario file has that."""
        values = asdict(self)
        del values["plan"]
        values["reached"] = dict(self.reached)  # `asdict` would garble a Counter
        return {"verdict": "PASS" if self.passed else "FAIL", **values}


def run(seed: int, seconds: float = 20.0, *, tracing: bool = False, faults: Collection[str] = ()) -> Run:
    """Simulate one seed, with `seconds` of virtual time for clients and faults.

    `faults` restricts the kinds of faults. By default, the seed chooses them.
    """

    def draw_plan(cluster: Cluster, nemesis: PlannedNemesis) -> Plan:
        if faults:
            nemesis.weights = dict.fromkeys(faults, 1.0)
        sites = tuple(cluster.buggify.probabilities.items())
        if disasters := features_of(seed).intersection(DISASTERS):
            (disaster,) = disasters
            return draw_disaster_plan(seed, seconds, disaster, nemesis.generate_strikes(seconds), sites)
        lowered_limits = choose_lowered_limits(cluster.chance.stream("bounds"))
        conference = "conference" in features_of(seed)
        if conference:
            lowered_limits.setdefault("PAYMENT_DAY_S", 5)  # otherwise no hold would expire during the run
        strikes = nemesis.generate_strikes(seconds)
        visits = generate_visits(seed, seconds)
        if "draws" in features_of(seed):
            random = cluster.chance.stream("bounds for draws")
            lowered_limits |= {name: random.choice(values) for name, values in LOWERED_DRAW_LIMITS.items()}
        return Plan(seed, seconds, strikes, visits, sites, tuple(lowered_limits.items()), conference)

    return _run(seed, tracing, draw_plan)


def run_plan(plan: Plan, *, tracing: bool = False) -> Run:
    """Run a plan. The plan that a seed produces gives the same run as that seed."""
    return _run(plan.seed, tracing, lambda cluster, nemesis: plan)


@without_gc()
def _run(seed: int, tracing: bool, planned: Callable[[Cluster, PlannedNemesis], Plan]) -> Run:
    result = Run(seed)
    chance = RandomStreams(seed)
    loop = SimulatedLoop(chance.stream("order"))
    cluster = Cluster(loop, chance, partitions=chance.stream("shape").randint(1, 3))
    mailbox = cluster.channel = UnreliableMailbox(cluster, chance.stream("mailbox"))
    nemesis = PlannedNemesis(cluster, chance.stream("nemesis"), mailbox)
    plan = result.plan = planned(cluster, nemesis)
    nemesis.planned = plan.strikes
    set_sites(cluster.buggify, plan)
    recorder = Recorder(cluster)
    observer = EngineObserver(cluster)
    timeline = Timeline(loop, nemesis.fault_log, recorder.exchanges)
    loop.environment.append(lambda: override_limits(dict(plan.bounds)))
    with timeline.listening(cluster.defects, tracing=tracing):
        try:
            simulate = run_disaster if plan.disaster else _run_and_check
            limit_s = DISASTER_MAX_S if plan.disaster else RUN_MAX_S
            simulation = simulate(cluster, nemesis, plan, recorder, observer, mailbox)
            result.complaints += loop.run(simulation, plan.seconds + limit_s)
        except Stalled as stalled:
            result.complaints += [f"stalled: {stalled}", *observer.violations, *cluster.defects]
        finally:
            loop.dispose()
    result.story, result.reached = nemesis.fault_log, nemesis.reached
    result.requests = len(recorder.exchanges)
    result.simulated_s = round(loop.time(), 3)
    result.steps = loop.steps
    result.digest = _digest(result, recorder.exchanges)
    result.timeline = timeline.lines() if tracing else []
    engines = cluster.engines
    state = engines.log, engines.ledger, engines.notices
    for component in (loop, cluster, cluster.network, *state, observer, recorder, nemesis):
        vars(component).clear()  # break reference cycles, to save the garbage collector work
    return result


async def _run_and_check(
    cluster: Cluster,
    nemesis: PlannedNemesis,
    plan: Plan,
    recorder: Recorder,
    observer: EngineObserver,
    mailbox: UnreliableMailbox,
) -> list[str]:
    await _run_workload(cluster, nemesis, plan, recorder, observer)
    return await _collect_violations(cluster, recorder, mailbox, observer)


async def _run_workload(
    cluster: Cluster, nemesis: PlannedNemesis, plan: Plan, recorder: Recorder, observer: EngineObserver
) -> None:
    random = cluster.chance.stream("hosts")
    features = features_of(plan.seed)
    has_upgrade = any(strike.fault == RollingUpgrade.name for strike in plan.strikes)
    if plan.conference and "online" in features:
        cluster.shop = Shop(cluster)
        cluster.console = ConsolePorts(cluster.shop.members) if "errands" in features else None
    if "quotas" in features:
        cluster.mail_provider = MailProvider(cluster)
    for kind, min_hosts, max_hosts in (("registration", 1, 2), ("processing", 2, 3), ("notification", 1, 2)):
        for number in range(random.randint(min_hosts, max_hosts)):
            host = cluster.add(f"{kind}-{number}", kind)
            host.release = OLD_RELEASE if has_upgrade else NEW_RELEASE
            cluster.ensure_running(host)
    entropy = cluster.chance.of("api key")
    stored_key, key = new_api_key("acme", [Scope.WRITE], entropy, cluster.clock)
    await cluster.access.add(stored_key)
    stored_door_key, door_key = new_api_key("acme", [Scope.CHECK_IN], entropy, cluster.clock)
    await cluster.access.add(stored_door_key)
    while any(host.service is None for host in cluster.hosts.values()):  # noqa: ASYNC110 - time is virtual
        await asyncio.sleep(POLL_INTERVAL_S)
    workload = PlannedWorkload(cluster, cluster.chance.dice("workload"), {"authorization": f"Bearer {key}"})
    workload.planned, workload.with_guests = plan.visits, "guests" in features
    if cluster.shop is not None:
        workload.buyers = await _create_buyers(cluster, entropy, workload, recorder, features)
    if plan.conference:
        workload.attendees = Attendees(cluster, workload.headers, recorder.recent_registrations)
    workload.visitors = Visitors(cluster, workload.events, recorder.recent_registrations)
    check_in_lists = CHECK_IN_LISTS if plan.conference else ()
    workload.scanners = TicketScanners(
        cluster, {"authorization": f"Bearer {door_key}"}, recorder.recent_registrations, check_in_lists
    )
    await _add_optional_actors(cluster, workload, recorder, features)
    await workload.publish(random.randint(1, 3))
    fault_task = asyncio.create_task(nemesis.inject_faults())
    await workload.run(plan.seconds)
    await nemesis.end_faults()
    advance_mail_retries(cluster)
    fault_task.cancel()
    await asyncio.gather(fault_task, return_exceptions=True)
    if not _has_violations(cluster, observer):
        await workload.retry_undecided()


async def _add_optional_actors(
    cluster: Cluster, workload: PlannedWorkload, recorder: Recorder, features: Collection[str]
) -> None:
    if "holders" in features:
        workload.registrants = ChangingRegistrants(cluster, recorder.recent_registrations)
    if "office" in features:
        workload.office = Office(cluster, workload.headers, recorder.recent_registrations)
    if "spots" in features:
        workload.theatre = Theatre(cluster, workload.headers)
        await workload.theatre.publish(cluster.chance.dice("spots to publish"), workload.ask)
    if "slots" in features:
        workload.museum = Museum(cluster, workload.headers)
        await workload.museum.publish(cluster.chance.dice("slots to publish"), workload.ask)
    if cluster.shop is not None and "courses" in features:
        workload.courses = Courses(
            cluster, workload.headers, recorder.recent_registrations, has_office="office" in features
        )
        await workload.courses.publish(cluster.chance.dice("courses to publish"), workload.ask)
    if "draws" in features:
        workload.draws = Draws(cluster, workload.headers)
        await workload.draws.publish(cluster.chance.dice("draws to publish"), workload.ask)


async def _create_buyers(
    cluster: Cluster,
    entropy: RandomStreams,
    workload: PlannedWorkload,
    recorder: Recorder,
    features: Collection[str],
) -> Buyers:
    """Configure the organizer's payment account, and return the clients who pay online."""
    stored_admin_key, key = new_api_key("acme", [Scope.ADMIN], entropy, cluster.clock)
    await cluster.access.add(stored_admin_key)
    headers = {"authorization": f"Bearer {key}"}
    await workload.ask("PUT", "/v1/payment-account", PAYMENT_ACCOUNT, headers)
    buyers = Buyers(cluster, cluster.shop, workload.headers, recorder.recent_registrations)
    if "errands" in features:
        stored_key, key = new_api_key("acme", [Scope.WRITE, Scope.DOOR, Scope.ADMIN], entropy, cluster.clock)
        await cluster.access.add(stored_key)
        workload.errands = Errands(cluster, {"authorization": f"Bearer {key}"})
    if "invoices" in features:
        await workload.ask("PUT", "/v1/invoice-details", SELLER, headers)
        buyers.invoice_dice = cluster.chance.dice("wishes for invoices")
    if "bookings" in features:
        buyers.booking_dice, buyers.ticket_types = cluster.chance.dice("dates"), workload.ticket_types
    if "cards" in features:
        random = cluster.chance.dice("people with cards")
        buyers.pass_holders = await create_pass_holders(random, workload.ask, workload.headers)
    if "rebookings" in features:
        random = cluster.chance.dice("series")
        buyers.occurrences = await rebookable_occurrences(random, workload.ask, workload.headers)
    return buyers


async def _collect_violations(
    cluster: Cluster, recorder: Recorder, mailbox: UnreliableMailbox, observer: EngineObserver
) -> list[str]:
    """Return every violation. After a violation during the run, do not wait for the rest to complete."""
    if not _has_violations(cluster, observer):
        if cluster.mail_provider is not None:
            await cluster.mail_provider.lift_quota()
            advance_mail_retries(cluster)
        convergence_violations = await await_convergence(cluster)
        return [
            *convergence_violations,
            *await checks.check_run(cluster, recorder.exchanges, mailbox, observer),
        ]
    return [*observer.violations, *cluster.loop.defects, *cluster.defects]


def _has_violations(cluster: Cluster, observer: EngineObserver) -> bool:
    """Whether a violation was seen during the run."""
    return bool(observer.violations or cluster.defects or cluster.loop.defects)


def _digest(result: Run, exchanges: list[Exchange]) -> str:
    history = [
        (
            exchange.method,
            exchange.path,
            exchange.key,
            exchange.sent_s,
            exchange.received_s,
            exchange.status,
            exchange.answer,
        )
        for exchange in exchanges
    ]
    encoded = msgspec.json.encode(
        (result.steps, result.simulated_s, result.story, result.complaints, history)
    )
    return hashlib.blake2b(encoded, digest_size=16).hexdigest()


RERUN_EVERY: Final = 20
"""One in this many seeds runs twice."""


@dataclass(slots=True)
class Sweep:
    """The results of many runs."""

    runs: int = 0
    requests: int = 0
    simulated_s: float = 0.0
    twice: int = 0
    """The number of runs that were repeated to check determinism."""
    reached: Counter[str] = field(default_factory=Counter)
    failed: list[Run] = field(default_factory=list)

    def add(self, result: Run) -> None:
        self.runs += 1
        self.requests += result.requests
        self.simulated_s += result.simulated_s
        self.twice += result.twice
        self.reached.update(result.reached)
        if not result.passed:
            self.failed.append(result)

    def missed(self) -> list[str]:
        """Return the faults, sites and marks that no run reached."""
        targets = [*FAULTS, *(f"site {site}" for site in SITES), *(f"mark {mark}" for mark in MARKS)]
        return [name for name in targets if not self.reached[name]]


def explore(seeds: Iterable[int], seconds: float, jobs: int = 1) -> Iterator[Run]:
    """Run the seeds, `jobs` at a time, and yield the results in their order."""
    run_seed = _SeedRunner(seconds)
    if jobs == 1:
        yield from map(run_seed, seeds)
        return
    # Workers ignore Ctrl-C; the parent process handles it.
    with multiprocessing.get_context("spawn").Pool(
        jobs, signal.signal, (signal.SIGINT, signal.SIG_IGN)
    ) as pool:
        yield from pool.imap(run_seed, seeds)


class _SeedRunner:
    """A picklable callable that runs one seed, and repeats some seeds to check determinism."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds

    def __call__(self, seed: int) -> Run:
        result = run(seed, self._seconds)
        if seed % RERUN_EVERY == 0:
            result.twice = True
            rerun = run(seed, self._seconds)
            if rerun.digest != result.digest:
                result.complaints.append(f"not repeatable: digests {result.digest} and {rerun.digest}")
        if result.passed:
            result.plan = None
        return result
