"""Predicts whether an installation can handle an on-sale (the rush when ticket sales open).

The simulation in `model.py` runs at three speeds, which give a likely outcome and a range. It is then
repeated for each possible improvement, such as more cores, to choose the changes to suggest.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.mail.budget import UNLIMITED
from veltrix.domain.values import replace
from veltrix.features.planning.inputs import (
    Arrival,
    Calibration,
    Costs,
    DrawState,
    Payment,
    Setup,
    Situation,
    Tls,
)
from veltrix.features.planning.model import Outcome, simulate
from veltrix.features.planning.results import (
    Change,
    ChangeKind,
    Failure,
    Prediction,
    Range,
    Resource,
    Series,
    Trouble,
    TroubleKind,
    Verdict,
    WaitKind,
    WithDraw,
)
from veltrix.features.planning.sizing import default_http_processes

# How long measured sales took, as multiples of their prediction: `python -m benchmarks.plan` prints both.
MIN_SLOWDOWN: Final = 0.75
MAX_SLOWDOWN: Final = 1.4
_EXTRAPOLATION_MARGIN: Final = 0.05
"""The additional relative error for a setup that differs from the measured one."""
_MEMORY_ERROR: Final = 0.2
_PLAN_DRAW_DEMAND: Final = 3  # a draw is suggested only with at least this many people per seat
_PLAN_DRAW_SOLD_OUT_S: Final = 300  # a draw is suggested only if the event sells out this fast
_WIDE_RANGE_THRESHOLD: Final = MAX_SLOWDOWN - 1 + _EXTRAPOLATION_MARGIN
"""The relative deviation from the likely time beyond which a range is reported as wide."""
# The least distance from the likely time to the upper end of its range.
_RESOLUTION_S: Final = 0.5
# Shorter waits, and smaller differences between waits, are ignored.
_NOTICEABLE_S: Final = 1.0
_CHANGES_MAX: Final = 3
_MIN_GAIN_SHARE: Final = 0.1
"""The fraction of the wait that a change must save to count as helpful."""
_MIN_GAIN_S: Final = 2.0
_MIN_MAIL_GAIN_S: Final = 60.0
_GIB: Final = 2**30
_OVER_A_DAY: Final = Arrival(limits.DAY_MS / 1000)
# The change that directly addresses each kind of overload (`Trouble`).
_REMEDIES: Final = {
    TroubleKind.MEMORY: ChangeKind.MEMORY,
    TroubleKind.PAYMENTS: ChangeKind.PAY_LATER,
    TroubleKind.MAILS: ChangeKind.MAIL_LIMIT,
}


class _Runs(NamedTuple):
    """The fast, likely and slow simulations of one sale, with the resulting verdict."""

    fast: Outcome
    likely: Outcome
    slow: Outcome
    memory_bytes: Range
    verdict: Verdict
    trouble: Trouble | None


def predict(situation: Situation, calibration: Calibration, setup: Setup | None = None) -> Prediction:
    """Predict an on-sale on the calibrated installation, or on another `setup` with the same kind of cores.

    It takes up to about a second, however many people come.
    """
    setup = setup or calibration.setup
    costs = calibration.costs
    is_drawn = situation.draw is DrawState.PENDING
    situation = _as_draw_entries(situation) if is_drawn else situation
    runs = _run(situation, setup, calibration)
    fast, likely, slow = runs.fast, runs.likely, runs.slow
    sold_out_s = None if is_drawn else _optional_range(fast.sold_out_s, likely.sold_out_s, slow.sold_out_s)
    half_s = _range(fast.half_answered_s, likely.half_answered_s, slow.half_answered_s)
    all_s = _range(fast.all_answered_s, likely.all_answered_s, slow.all_answered_s)
    wait_s = _range(fast.longest_wait_s, likely.longest_wait_s, slow.longest_wait_s)
    paid_s = _optional_range(fast.paid_s, likely.paid_s, slow.paid_s)
    mailed_s = _optional_range(fast.mailed_s, likely.mailed_s, slow.mailed_s)
    return Prediction(
        verdict=runs.verdict,
        trouble=runs.trouble,
        sold_out_s=sold_out_s,
        half_answered_s=half_s,
        all_answered_s=all_s,
        longest_wait_s=wait_s,
        total_wait_s=_range(fast.total_wait_s, likely.total_wait_s, slow.total_wait_s),
        # The earliest stage (answer, payment, mail) that accounts for nearly the whole wait.
        waits_for=next(
            stage for stage in WaitKind if likely.waits_s[stage] + _NOTICEABLE_S > likely.total_wait_s
        ),
        bottleneck=busiest(likely.busy) if likely.has_queue and wait_s.likely >= _NOTICEABLE_S else None,
        busy=likely.busy,
        memory_bytes=runs.memory_bytes,
        turned_away=_turned_away(likely, setup) or _turned_away(slow, setup),
        orders=round(likely.seated + likely.waitlisted),
        paid_s=paid_s,
        mailed_s=mailed_s,
        # What a crash at the peak would mean: the people waiting, and the pause for a process and a node.
        failure=Failure(
            round(likely.peak),
            calibration.recovery.process_s if setup.is_cluster else costs.restart_s,
            calibration.recovery.node_s if setup.is_cluster else None,
            calibration.recovery,
        ),
        changes=_suggest_changes(situation, setup, calibration, runs),
        with_draw=_with_draw(situation, setup, calibration, runs),
        series=_series(likely),
        is_extrapolated=_is_extrapolated(setup, calibration.setup),
        has_wide_range=any(map(_is_wide, (sold_out_s, half_s, all_s, wait_s, paid_s, mailed_s))),
    )


def busiest(busy: dict[Resource, float]) -> Resource:
    """Return the bottleneck, given each resource's busy share."""
    resource = max(busy, key=lambda resource: busy[resource])
    # TLS runs on the same cores. It is named as the cause if it takes over half of their busy time.
    is_tls = resource is Resource.CORES and busy.get(Resource.TLS, 0.0) > busy[resource] / 2
    return Resource.TLS if is_tls else resource


def with_cores(setup: Setup, cores: int) -> Setup:
    """Return the setup with this number of cores, and as many HTTP processes as `veltrix serve` would start.

    A cluster uses half of its cores for HTTP.
    """
    processes = max(1, cores // 2) if setup.is_cluster else default_http_processes(cores, setup.memory_bytes)
    return replace(setup, cores=cores, http_processes=processes)


def _is_extrapolated(setup: Setup, measured: Setup) -> bool:
    """Whether the setup differs from the measured one. Clusters always do: they are never calibrated."""
    return (
        setup.is_cluster or setup.cores != measured.cores or setup.http_processes != measured.http_processes
    )


def _run(situation: Situation, setup: Setup, calibration: Calibration) -> _Runs:
    """Simulate the sale at three speeds. It fails if all are overloaded, and is close if only some are."""
    costs = calibration.costs
    margin = _EXTRAPOLATION_MARGIN if _is_extrapolated(setup, calibration.setup) else 0.0
    slowdowns = (MIN_SLOWDOWN - margin, 1, MAX_SLOWDOWN + margin)
    memory_error = _MEMORY_ERROR + margin
    fast, likely, slow = outcomes = [simulate(situation, setup, costs, factor) for factor in slowdowns]
    # The best case is fast and needs little memory, and the worst case is slow and needs much.
    outcomes_with_factors = list(zip(outcomes, (1 - memory_error, 1, 1 + memory_error), strict=True))
    memory = [_memory_bytes(run, setup, costs) * factor for run, factor in outcomes_with_factors]
    troubles = [
        _find_overload(situation, setup, costs, run, factor, memory_error)
        for run, factor in outcomes_with_factors
    ]
    verdict = Verdict.HOLDS
    if any(troubles):
        verdict = Verdict.FAILS if all(troubles) else Verdict.CLOSE
    elif any(_turned_away(run, setup) or run.total_wait_s > limits.PLAN_SLOW_S for run in outcomes):
        verdict = Verdict.SLOW
    # Report the overload of the likely run, else of the slow run, else of the fast run.
    fast_trouble, likely_trouble, slow_trouble = troubles
    trouble = likely_trouble or slow_trouble or fast_trouble
    _, likely_memory, _ = memory
    return _Runs(fast, likely, slow, Range(min(memory), likely_memory, max(memory)), verdict, trouble)


def _range(fast_s: float, likely_s: float, slow_s: float) -> Range:
    return Range(min(fast_s, likely_s, slow_s), likely_s, max(fast_s, slow_s, likely_s + _RESOLUTION_S))


def _is_wide(time_s: Range | None) -> bool:
    if time_s is None:
        return False
    deviation_s = max(time_s.high - time_s.likely, time_s.likely - time_s.low)
    return deviation_s > _WIDE_RANGE_THRESHOLD * time_s.likely + _NOTICEABLE_S


def _optional_range(fast_s: float | None, likely_s: float | None, slow_s: float | None) -> Range | None:
    return None if likely_s is None else _range(fast_s or likely_s, likely_s, slow_s or likely_s)


def _around(value: float, error: float) -> Range:
    return Range(value * (1 - error), value, value * (1 + error))


def _series(outcome: Outcome) -> Series:
    return Series(outcome.step_s, tuple(map(round, outcome.waiting)))


def _connections(setup: Setup) -> int:
    return setup.connections * max(1, setup.http_processes)


def _turned_away(outcome: Outcome, setup: Setup) -> int:
    """Return how many people exceed the connection limit at the peak."""
    return max(0, round(outcome.peak) - _connections(setup))


def _idle_bytes(setup: Setup, costs: Costs) -> int:
    notice_processes = 1 if setup.has_notice_process else 0
    return (setup.http_processes + setup.deciders + notice_processes) * costs.process_bytes


def _memory_bytes(outcome: Outcome, setup: Setup, costs: Costs) -> float:
    return _idle_bytes(setup, costs) + min(outcome.peak, _connections(setup)) * costs.connection_bytes


def _find_overload(
    situation: Situation,
    setup: Setup,
    costs: Costs,
    outcome: Outcome,
    memory_factor: float,
    relative_error: float,
) -> Trouble | None:
    """Return the first overload of a run that needs `memory_factor` times the measured memory, if any.

    The result has the share of people affected, and how many the installation could serve. Multiplying that
    capacity by `memory_factor` moves a best or worst case back towards the likely one.
    """
    if _memory_bytes(outcome, setup, costs) * memory_factor > setup.memory_bytes:
        capacity = (
            max(0, setup.memory_bytes / memory_factor - _idle_bytes(setup, costs)) / costs.connection_bytes
        )
        return Trouble(
            TroubleKind.MEMORY,
            1 - capacity / max(1.0, outcome.peak),
            _around(capacity * memory_factor, relative_error),
        )
    for kind, late, people in (
        (TroubleKind.PATIENCE, outcome.late, situation.people),
        (TroubleKind.PAYMENTS, outcome.late_payments, outcome.seated),
        (TroubleKind.MAILS, outcome.late_mails, outcome.seated + outcome.waitlisted),
    ):
        if late >= 1:
            capacity = max(0.0, people - late) * memory_factor
            return Trouble(kind, min(1.0, late / situation.people), _around(capacity, relative_error))
    return None


def _suggest_changes(
    situation: Situation, setup: Setup, calibration: Calibration, baseline: _Runs
) -> tuple[Change, ...]:
    """Return the most useful changes: the remedy for the predicted overload, then by verdict and time saved.

    No change has a worse verdict than `baseline`. A higher mail limit comes last unless it is the remedy.
    """
    remedy = _REMEDIES.get(baseline.trouble.kind) if baseline.trouble else None
    changes = []
    for kind, value, changed_setup in _alternatives(situation, setup, baseline):
        sale = replace(situation, payment=Payment.LATER) if kind is ChangeKind.PAY_LATER else situation
        alternative = _run(sale, changed_setup, calibration)
        before_s = baseline.likely.longest_wait_s
        after_s = alternative.likely.longest_wait_s
        min_gain_s = _MIN_GAIN_S
        if kind is ChangeKind.MAIL_LIMIT:
            before_s = baseline.likely.mailed_s or 0.0
            after_s = alternative.likely.mailed_s or 0.0
            min_gain_s = _MIN_MAIL_GAIN_S
        # The remedy and paying later need not shorten the wait for an answer, so they need no minimum gain.
        saves_time = before_s - after_s >= max(min_gain_s, _MIN_GAIN_SHARE * before_s)
        helps = saves_time or kind in (remedy, ChangeKind.PAY_LATER)
        improves_verdict = alternative.verdict.rank < baseline.verdict.rank
        if improves_verdict or (helps and alternative.verdict is baseline.verdict):
            processes = changed_setup.http_processes if kind is ChangeKind.CORES else None
            changes.append(
                Change(
                    kind,
                    value,
                    processes,
                    alternative.verdict,
                    before_s,
                    after_s,
                    _series(alternative.likely),
                )
            )
    changes.sort(
        key=lambda change: (change.kind is not remedy, change.verdict.rank, change.after_s - change.before_s)
    )
    kind_listed_last = None if remedy is ChangeKind.MAIL_LIMIT else ChangeKind.MAIL_LIMIT
    return tuple(sorted(changes[:_CHANGES_MAX], key=lambda change: change.kind is kind_listed_last))


def _as_draw_entries(situation: Situation) -> Situation:
    """Model a draw as a sale with only a waitlist.

    An entry costs about as much as a waitlisted order: two commands, a mail, and no payment.
    """
    payment = Payment.LATER if situation.payment is Payment.ONLINE else situation.payment
    entries = min(situation.people, limits.DRAW_ENTRIES_MAX * situation.events)
    return replace(situation, seats=0, waitlist=entries, payment=payment)


def _with_draw(
    situation: Situation, setup: Setup, calibration: Calibration, baseline: _Runs
) -> WithDraw | None:
    """Return a draw's effect if the sale is a race that most people lose, and a draw has room for all."""
    sold_out_s = baseline.likely.sold_out_s
    max_entries = limits.DRAW_ENTRIES_MAX * situation.events
    is_race = sold_out_s is not None and sold_out_s <= _PLAN_DRAW_SOLD_OUT_S
    is_oversubscribed = situation.seats > 0 and situation.people >= _PLAN_DRAW_DEMAND * situation.seats
    has_room_for_all = situation.people <= max_entries
    if situation.draw is not DrawState.POSSIBLE or not (is_race and is_oversubscribed and has_room_for_all):
        return None
    alternative = _run(replace(_as_draw_entries(situation), arrival=_OVER_A_DAY), setup, calibration)
    if alternative.verdict.rank > baseline.verdict.rank:
        return None
    return WithDraw(alternative.verdict, alternative.likely.longest_wait_s)


def _alternatives(
    situation: Situation, setup: Setup, baseline: _Runs
) -> Iterator[tuple[ChangeKind, int | None, Setup]]:
    """Yield the kind, new value and resulting setup of each change that is worth simulating."""
    if baseline.memory_bytes.high > setup.memory_bytes:
        enough = math.ceil(baseline.memory_bytes.high / _GIB) * _GIB
        yield ChangeKind.MEMORY, enough, replace(setup, memory_bytes=enough)
    payment_wait_s = baseline.slow.waits_s[WaitKind.PAYMENT]
    if baseline.slow.late_payments or payment_wait_s > max(limits.PLAN_SLOW_S, baseline.slow.longest_wait_s):
        yield ChangeKind.PAY_LATER, None, setup
    if setup.mails_per_s or setup.mail_budget:
        mails = baseline.slow.seated + baseline.slow.waitlisted
        # Try ten times the limit, or enough to send all mails in half the time that counts as slow.
        per_s = math.ceil(max(10 * setup.mails_per_s, 2 * mails / limits.PLAN_SLOW_S))
        yield ChangeKind.MAIL_LIMIT, per_s, replace(setup, mails_per_s=per_s, mail_budget=UNLIMITED)
    processes = min(max(1, 2 * setup.http_processes), setup.cores)
    if processes != setup.http_processes:
        yield ChangeKind.PROCESSES, processes, replace(setup, http_processes=processes)
    if not baseline.slow.has_queue:
        return  # the remaining changes only shorten a queue of requests
    if setup.tls is Tls.RSA:
        yield ChangeKind.ECDSA, None, replace(setup, tls=Tls.ECDSA)
    if setup.tls is not Tls.NONE:
        yield ChangeKind.TLS_ELSEWHERE, None, replace(setup, tls=Tls.NONE)
    if not setup.has_cache:
        yield ChangeKind.CACHE, None, replace(setup, has_cache=True)
    cores = 2 * setup.cores
    if setup.http_processes <= cores <= limits.PLAN_CORES_MAX:
        processes = max(with_cores(setup, cores).http_processes, setup.http_processes)
        yield ChangeKind.CORES, cores, replace(setup, cores=cores, http_processes=processes)
    deciders = min(2 * setup.deciders, situation.events)
    if setup.is_cluster and deciders > setup.deciders:
        yield ChangeKind.DECIDERS, deciders, replace(setup, deciders=deciders)
    bandwidth_mbit = round(10 * setup.bandwidth_mbit)
    yield ChangeKind.BANDWIDTH, bandwidth_mbit, replace(setup, bandwidth_mbit=bandwidth_mbit)
