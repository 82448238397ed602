"""Gathers the inputs of `veltrix plan`, and predicts how the deployment copes with the start of a sale.

A `Situation` describes the sale and its visitors, and a `Setup` the hardware and settings (`deciders` counts
the processes that execute commands). A `Calibration` is a stored measurement of what requests cost on this
machine. Recovery times come from the fault tests of `veltrix cluster rehearse`.
"""

from __future__ import annotations

import os
import re
import signal
import time
from collections.abc import Iterator, Mapping
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from veltrix import __version__
from veltrix.adapters.sqlite.lock import owner_pid
from veltrix.app.process import run_on_fast_loop
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.failures import Failure, no_data
from veltrix.cli.common.output import console, warn
from veltrix.cli.common.stores import store_exists
from veltrix.config import Config
from veltrix.domain.mail.budget import UNLIMITED
from veltrix.domain.values import replace
from veltrix.features.planning.events import load_arrival_pattern, situation_of
from veltrix.features.planning.inputs import (
    CLUSTER_PARTITIONS,
    Arrival,
    Calibration,
    Costs,
    Setup,
    Situation,
)
from veltrix.features.planning.prediction import predict, with_cores
from veltrix.features.planning.results import Prediction
from veltrix.features.planning.store import load_calibration, save_calibration
from veltrix.lab.calibration.machine import machine_name, measure_fsync_s, read_recovery_times, setup_of
from veltrix.ops.stores import documents, opened_trace_stores
from veltrix.ports.queries import EventView, Queries

_EVENT_PATTERN: Final = re.compile(r"(?:(?:.*/)?(?:e|events)/(?=evt_|[^/]+/))?([^/]+)(?:/([^/]+))?/?")
"""Matches an event id or ORGANIZER/SLUG, either alone or at the end of a URL's path.

Examples are `evt_123`, `acme/gala`, `/e/acme/gala` and `/v1/events/evt_123`. The first group is the id or the
organizer, and the second is the slug.
"""
_SAVED_FIELDS: Final = ("tls", "has_cache", "bandwidth_mbit", "payments_per_s")
"""The fields of `Setup` that `--keep` saves for later runs."""
_SAVED_CLUSTER_FIELDS: Final = (
    "cores",
    "memory_bytes",
    "http_processes",
    "deciders",
    "connections",
    "database_cores",
)


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """The options of `veltrix plan`."""

    people: int
    events: int
    """The number of events that go on sale together."""
    event: str | None
    """The id, ORGANIZER/SLUG or URL of the event on sale."""
    reference_event: str | None
    """An earlier event whose pattern of arrivals is assumed."""
    arrival_period_s: float | None
    """The period within which people arrive."""
    situation_overrides: Mapping[str, Any]
    """Overrides for fields of `Situation`."""
    setup_overrides: Mapping[str, Any]
    """Overrides for fields of `Setup`."""


@dataclass(frozen=True, slots=True)
class PlanResult:
    """A prediction with the inputs that it is based on."""

    situation: Situation
    setup: Setup
    calibration: Calibration
    prediction: Prediction


def forecast(
    config: Config, options: PlanOptions, rehearsal_dir: Path, *, calibrate: bool, keep: bool
) -> PlanResult:
    """Validate the options, calibrate if necessary, and predict. Raises `Failure`.

    `rehearsal_dir` holds the results of fault tests. `calibrate` forces a new measurement, and `keep` saves
    the setup options for later runs.
    """
    if options.event is None and "seats" not in options.situation_overrides:
        raise Failure("what is on sale?", "name an event, or give --seats", ExitCode.USAGE)
    if options.reference_event is not None and options.arrival_period_s is not None:
        raise Failure("--over and --like both say how people arrive", "give one of them", ExitCode.USAGE)
    if keep and not config.clustered and not options.setup_overrides.keys() & set(_SAVED_FIELDS):
        raise Failure(
            "there is nothing to keep", "give --tls, --cache, --bandwidth or --payments-per-s", ExitCode.USAGE
        )
    # Treat SIGTERM like Ctrl-C, so that the temporary platform used for measuring is stopped too.
    previous_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return run_on_fast_loop(
            _run_prediction(config, options, rehearsal_dir, calibrate=calibrate, keep=keep)
        )
    finally:
        signal.signal(signal.SIGTERM, previous_handler)


async def _run_prediction(
    config: Config, options: PlanOptions, rehearsal_dir: Path, *, calibrate: bool, keep: bool
) -> PlanResult:
    """Predict for the hardware that the options describe, and update the stored calibration.

    `actual_setup` is the real deployment, with the values that an earlier `--keep` saved. `setup` adds this
    run's options, and is used for the prediction. Only `actual_setup` is stored.
    """
    situation = await _build_situation(config, options)
    with _as_usage_error(f"the rehearsals in {rehearsal_dir} cannot be read: "):
        recovery = read_recovery_times(rehearsal_dir)
    async with documents(config) as store:
        saved = await load_calibration(store)
        saved_fields = (*_SAVED_FIELDS, *(_SAVED_CLUSTER_FIELDS if config.clustered else ()))
        actual_setup = setup_of(config)
        if saved is not None:
            saved_setup = saved.setup.with_provider(actual_setup.configured_payments_per_s)
            actual_setup = replace(
                actual_setup, **{name: getattr(saved_setup, name) for name in saved_fields}
            )
            if not (recovery.is_process_rehearsed or recovery.is_node_rehearsed):
                recovery = saved.recovery  # saved by a run in another working directory
        with _as_usage_error():
            setup = _hypothetical_setup(actual_setup, options.setup_overrides)
        if keep:
            actual_setup = replace(actual_setup, **{name: getattr(setup, name) for name in saved_fields})
        calibration = replace(
            await _current_calibration(config, saved, actual_setup, force=calibrate),
            setup=actual_setup,
            recovery=recovery,
        )
        if calibration != saved:
            await save_calibration(store, calibration)
    return PlanResult(situation, setup, calibration, predict(situation, calibration, setup))


@contextmanager
def _as_usage_error(context: str = "") -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise Failure(f"{context}{error}", "", ExitCode.USAGE) from None


def _hypothetical_setup(setup: Setup, overrides: Mapping[str, Any]) -> Setup:
    """Return the hypothetical setup that results from the options, with dependent fields adjusted."""
    if "mails_per_s" in overrides:
        setup = replace(setup, mail_budget=UNLIMITED)
    if "deciders" in overrides:
        setup = replace(setup, partitions=max(setup.partitions, CLUSTER_PARTITIONS, overrides["deciders"]))
        setup = replace(setup, is_cluster=True, http_processes=max(1, setup.http_processes))
    if overrides.get("cores", setup.cores) != setup.cores:
        setup = with_cores(setup, overrides["cores"])
    return replace(setup, **overrides)


async def _build_situation(config: Config, options: PlanOptions) -> Situation:
    situation = Situation(people=options.people, seats=0)
    arrival = None
    if options.event is not None or options.reference_event is not None:
        if not store_exists(config, "ledger.db"):
            raise no_data(config.data.directory, "ledger.db")
        async with opened_trace_stores(config) as (_, queries, _, _):
            if options.event is not None:
                situation = situation_of(await _find_event(queries, options.event), options.people)
            if options.reference_event is not None:
                arrival = await load_arrival_pattern(
                    queries, (await _find_event(queries, options.reference_event)).event.id
                )
                if arrival is None:
                    raise Failure(
                        f"nobody has registered for {options.reference_event}",
                        "give --over instead",
                        ExitCode.USAGE,
                    )
    totals = {
        "seats": situation.seats * options.events,
        "waitlist": situation.waitlist * options.events,
    }
    with _as_usage_error():
        arrival = arrival or Arrival(options.arrival_period_s or 0.0)
        return replace(
            situation, events=options.events, arrival=arrival, **{**totals, **options.situation_overrides}
        )


async def _find_event(queries: Queries, name: str) -> EventView:
    with _as_usage_error(f"{name} is no event: "):
        match = _EVENT_PATTERN.fullmatch(urlsplit(name).path)
    view = None
    if match:
        id_or_organizer, slug = match.groups()
        if slug:
            view = await queries.event_by_slug(id_or_organizer, slug)
        else:
            view = await queries.event(id_or_organizer)
    if view is None:
        raise Failure(f"there is no event {name}", "`veltrix event list` shows the ids", ExitCode.USAGE)
    return view


async def _current_calibration(
    config: Config, saved: Calibration | None, setup: Setup, *, force: bool
) -> Calibration:
    """Return the saved calibration if it is current, or else measure a new one.

    If the platform is too busy for measuring, fall back to an outdated calibration.
    """
    machine = machine_name()
    if saved is not None and not force and (saved.version, saved.machine) == (__version__, machine):
        return saved
    is_machine_busy = os.getloadavg()[0] > (os.cpu_count() or 1)
    costs = await _measure(config)
    if costs is not None:
        if is_machine_busy:
            warn(
                "the machine was busy, which can double the measured costs; pass --calibrate when it is idle"
            )
        return Calibration(
            version=__version__,
            machine=machine,
            measured_ms=time.time_ns() // 10**6,
            costs=replace(costs, fsync_s=measure_fsync_s(config.data.directory)),
            setup=setup,
        )
    if saved is None or force:
        raise Failure("the platform is busy, and measuring would slow it down", "try again when it is calm")
    warn(f"the platform is busy, so the measurements of version {saved.version} on {saved.machine} are used")
    return saved


async def _measure(config: Config) -> Costs | None:
    """Measure the cost of requests on this machine. Return None if the platform is in a sales rush."""
    from veltrix.lab.browsers.browser import ErrorPage
    from veltrix.lab.browsers.connection import ConnectionLost
    from veltrix.lab.browsers.costs import can_measure
    from veltrix.lab.calibration import guard
    from veltrix.lab.load.client import ClientError
    from veltrix.lab.load.platform import PlatformError

    if not can_measure():
        raise Failure("this system does not tell the CPU time of other processes", "run it on Linux")
    console(stderr=True).print(
        "Measuring this machine, for half a minute, or longer if it is busy …", style="dim"
    )
    async with AsyncExitStack() as stack:
        log = None
        if store_exists(config, "log.db"):
            log, _, _, _ = await stack.enter_async_context(opened_trace_stores(config))
        # Watch the live platform's activity, so that measuring does not compete with a sales rush.
        activity = guard.activity_of(log, None if config.clustered else owner_pid(config.data.directory))
        try:
            return await guard.unless_rush(activity, guard.measure_on_temporary_platform)
        except guard.RushError:
            return None
        except (ClientError, ConnectionLost, ErrorPage, PlatformError) as error:
            raise Failure(
                f"measuring failed: {error}", "try again; `veltrix load --browsers` shows more"
            ) from None
