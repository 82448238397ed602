"""Runs the model several times: for the likely outcome, for its range, and for each possible change."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.planning.inputs import Calibration, Costs, Setup, Situation, Tls
from veltrix.planning.model import Outcome, simulate
from veltrix.planning.results import (
    Change,
    ChangeKind,
    Failure,
    Prediction,
    Range,
    Resource,
    Series,
    Trouble,
    TroubleKind,
)

_UNCERTAINTY: Final = 0.2
_UNCERTAINTY_EXTRAPOLATED: Final = 0.25
_RESOLUTION_S: Final = 0.5
_CHANGES_MAX: Final = 3
_WORTH_SHARE: Final = 0.1
_WORTH_S: Final = 2.0
_MAILS_WORTH_S: Final = 60.0
_GIB: Final = 2**30


def predict(situation: Situation, calibration: Calibration, setup: Setup | None = None) -> Prediction:
    """Predict an on-sale on the calibrated installation, or on another `setup` with the same kind of cores.

    It takes up to a few tenths of a second, however many people come.
    """
    measured, costs = calibration.setup, calibration.costs
    setup = setup or measured
    is_extrapolated = (
        setup.is_cluster or setup.cores != measured.cores or setup.http_processes != measured.http_processes
    )
    error = _UNCERTAINTY_EXTRAPOLATED if is_extrapolated else _UNCERTAINTY
    fast, likely, slow = (simulate(situation, setup, costs, factor) for factor in (1 - error, 1, 1 + error))
    memory = _memory_bytes(likely, setup, costs)
    trouble = _trouble(situation, setup, costs, likely, error)
    return Prediction(
        trouble=trouble,
        sold_out_s=_optional_range(fast.sold_out_s, likely.sold_out_s, slow.sold_out_s),
        half_answered_s=_range(fast.half_answered_s, likely.half_answered_s, slow.half_answered_s),
        all_answered_s=_range(fast.all_answered_s, likely.all_answered_s, slow.all_answered_s),
        longest_wait_s=_range(fast.longest_wait_s, likely.longest_wait_s, slow.longest_wait_s),
        bottleneck=busiest(likely.busy) if likely.has_queue else None,
        busy=likely.busy,
        memory_bytes=_around(memory, error),
        turned_away=max(0, round(likely.peak) - _connections(setup)),
        orders=round(likely.seated + likely.waitlisted),
        paid_s=_optional_range(fast.paid_s, likely.paid_s, slow.paid_s),
        mailed_s=_optional_range(fast.mailed_s, likely.mailed_s, slow.mailed_s),
        failure=Failure(
            round(likely.peak),
            calibration.recovery.process_s if setup.is_cluster else costs.restart_s,
            calibration.recovery.node_s if setup.is_cluster else None,
            calibration.recovery,
        ),
        changes=_changes(situation, setup, costs, likely, error),
        series=_series(likely),
        is_extrapolated=is_extrapolated,
    )


def busiest(busy: dict[Resource, float]) -> Resource:
    """Return the bottleneck, given each resource's busy share."""
    resource = max(busy, key=lambda resource: busy[resource])
    is_tls = resource is Resource.CORES and busy.get(Resource.TLS, 0.0) > busy[resource] / 2
    return Resource.TLS if is_tls else resource


def with_cores(setup: Setup, cores: int) -> Setup:
    """Return the setup with other cores, half of them for HTTP processes as `veltrix serve` has it."""
    processes = max(1, cores // 2) if setup.is_cluster else min(limits.HTTP_PROCESSES_USEFUL, cores // 2)
    return replace(setup, cores=cores, http_processes=processes)


def _range(fast_s: float, likely_s: float, slow_s: float) -> Range:
    low_s = max(0.0, min(fast_s, slow_s, likely_s - _RESOLUTION_S))
    return Range(low_s, likely_s, max(fast_s, slow_s, likely_s + _RESOLUTION_S))


def _optional_range(fast_s: float | None, likely_s: float | None, slow_s: float | None) -> Range | None:
    return None if likely_s is None else _range(fast_s or likely_s, likely_s, slow_s or likely_s)


def _around(value: float, error: float) -> Range:
    return Range(value * (1 - error), value, value * (1 + error))


def _series(outcome: Outcome) -> Series:
    return Series(outcome.step_s, tuple(map(round, outcome.waiting)))


def _connections(setup: Setup) -> int:
    return setup.connections * max(1, setup.http_processes)


def _idle_bytes(setup: Setup, costs: Costs) -> int:
    has_notice_process = setup.is_cluster or setup.http_processes > 1
    return (setup.http_processes + setup.deciders + has_notice_process) * costs.process_bytes


def _memory_bytes(outcome: Outcome, setup: Setup, costs: Costs) -> float:
    return _idle_bytes(setup, costs) + min(outcome.peak, _connections(setup)) * costs.connection_bytes


def _trouble(
    situation: Situation, setup: Setup, costs: Costs, outcome: Outcome, error: float
) -> Trouble | None:
    if _memory_bytes(outcome, setup, costs) > setup.memory_bytes:
        room = max(0, setup.memory_bytes - _idle_bytes(setup, costs)) / costs.connection_bytes
        return Trouble(TroubleKind.MEMORY, 1 - room / max(1.0, outcome.peak), _around(room, error))
    if outcome.late >= 1:
        room = situation.people * limits.PLAN_PATIENCE_S / outcome.longest_wait_s
        return Trouble(TroubleKind.PATIENCE, min(1.0, outcome.late / situation.people), _around(room, error))
    return None


def _changes(
    situation: Situation, setup: Setup, costs: Costs, now: Outcome, error: float
) -> tuple[Change, ...]:
    """Return what it takes to hold, then what shortens the wait most, and last what speeds up the mails."""
    needed, faster, mails = [], [], []
    if (memory := _memory_bytes(now, setup, costs)) > setup.memory_bytes:
        enough = math.ceil(memory * (1 + error) / _GIB) * _GIB
        needed.append(Change(ChangeKind.MEMORY, enough, now.all_answered_s, now.all_answered_s, _series(now)))
    for kind, value, changed in _alternatives(situation, setup) if now.has_queue else ():
        then = simulate(situation, changed, costs)
        if now.all_answered_s - then.all_answered_s >= max(_WORTH_S, _WORTH_SHARE * now.all_answered_s):
            faster.append(Change(kind, value, now.all_answered_s, then.all_answered_s, _series(then)))
    if setup.mails_per_s and now.mailed_s:
        per_s = math.ceil(setup.mails_per_s * 10)
        mailed_s = simulate(situation, replace(setup, mails_per_s=per_s), costs).mailed_s or 0.0
        if now.mailed_s - mailed_s >= _MAILS_WORTH_S:
            mails.append(Change(ChangeKind.MAIL_LIMIT, per_s, now.mailed_s, mailed_s, _series(now)))
    faster.sort(key=lambda change: change.after_s)
    return (*needed, *faster[: _CHANGES_MAX - len(needed) - len(mails)], *mails)


def _alternatives(situation: Situation, setup: Setup) -> Iterator[tuple[ChangeKind, int | None, Setup]]:
    if setup.tls is Tls.RSA:
        yield ChangeKind.ECDSA, None, replace(setup, tls=Tls.ECDSA)
    if not setup.has_cache:
        yield ChangeKind.CACHE, None, replace(setup, has_cache=True)
    if setup.http_processes < (processes := min(max(1, 2 * setup.http_processes), setup.cores)):
        yield ChangeKind.PROCESSES, processes, replace(setup, http_processes=processes)
    if (cores := 2 * setup.cores) <= limits.PLAN_CORES_MAX:
        larger = with_cores(setup, cores)
        processes = max(larger.http_processes, setup.http_processes)
        yield ChangeKind.CORES, cores, replace(larger, http_processes=processes)
    if setup.is_cluster and setup.deciders < (deciders := min(2 * setup.deciders, situation.events)):
        yield ChangeKind.DECIDERS, deciders, replace(setup, deciders=deciders)
    bandwidth_mbit = round(10 * setup.bandwidth_mbit)
    yield ChangeKind.BANDWIDTH, bandwidth_mbit, replace(setup, bandwidth_mbit=bandwidth_mbit)
