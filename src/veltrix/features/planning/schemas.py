"""The API responses of the capacity planner, which predicts whether the servers can handle a sale's opening.

A prediction is based on a measurement, which is a benchmark of this installation. Fields that end in `_s` are
seconds; points in time count from the start of the sale.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from veltrix.features.planning.inputs import DrawState, Setup, Tls
from veltrix.features.planning.results import (
    ChangeKind,
    Prediction,
    Range,
    Resource,
    TroubleKind,
    Verdict,
    WaitKind,
)


class MeasurementStatus(StrEnum):
    DONE = "done"
    POSSIBLE = "possible"  # the benchmark can be started now
    RUNNING = "running"
    BUSY = "busy"  # the server is under too much load for a benchmark
    MANUAL = "manual"  # an operator must run the benchmark: the server cannot, or has tried recently


class MeasurementOut(msgspec.Struct):
    status: MeasurementStatus


class Estimate(msgspec.Struct):
    low: float
    likely: float
    high: float


class PlanTrouble(msgspec.Struct):
    kind: TroubleKind
    share: float  # the fraction of buyers whom the overload affects
    people: Estimate  # how many buyers the installation could handle


# The effect of a crash at peak load.
class PlanFailure(msgspec.Struct):
    waiting: int  # how many people are waiting for a response at that moment
    process_s: float  # their extra wait if a process crashes
    node_s: float | None  # their extra wait if a cluster node fails; None on a single machine


class PlanCurve(msgspec.Struct):
    step_s: int
    waiting: list[int]  # how many people are waiting for a response, sampled every `step_s`


# A suggested improvement, and its predicted effect.
class PlanChange(msgspec.Struct):
    kind: ChangeKind
    value: int | None  # the new amount of the resource that `kind` names, such as 8 for cores
    processes: int | None  # the matching number of HTTP processes, if more cores are suggested
    verdict: Verdict
    before_s: float  # the longest wait without the change; for a mail limit, when the last mail is sent
    after_s: float  # the same figure with the change
    curve: PlanCurve


# The outcome if the tickets were allocated by a draw instead.
class PlanWithDraw(msgspec.Struct):
    verdict: Verdict
    longest_wait_s: float


class PredictionOut(msgspec.Struct):
    measured_at: str
    extrapolated: bool  # whether the setup differs from the measured one
    cache: bool  # whether the prediction assumes a cache in front of the servers
    tls: Tls
    wide_range: bool  # whether the estimates are unusually uncertain, as happens near saturation
    verdict: Verdict
    trouble: PlanTrouble | None  # the predicted overload, if any
    sold_out_s: Estimate | None  # None if seats remain or are allocated by a draw
    half_answered_s: Estimate  # when half of the buyers have their response
    all_answered_s: Estimate
    longest_wait_s: Estimate  # the longest wait for a response
    total_wait_s: Estimate  # the longest wait including payment and mail
    waits_for: WaitKind  # the stage that ends `total_wait_s`
    turned_away: int  # how many people find no free connection and get a retry page
    bottleneck: Resource | None
    memory_bytes: Estimate
    paid_s: Estimate | None  # when the last online payment completes
    mailed_s: Estimate | None  # when the last mail is sent
    failure: PlanFailure
    changes: list[PlanChange]
    with_draw: PlanWithDraw | None
    curve: PlanCurve


class PlanOut(msgspec.Struct):
    people: int  # the expected number of buyers
    seats: int
    draw: DrawState
    measurement: MeasurementStatus
    prediction: PredictionOut | None


def prediction_out(prediction: Prediction, measured_at: str, setup: Setup) -> PredictionOut:
    trouble, failure, draw = prediction.trouble, prediction.failure, prediction.with_draw
    return PredictionOut(
        measured_at=measured_at,
        extrapolated=prediction.is_extrapolated,
        cache=setup.has_cache,
        tls=setup.tls,
        wide_range=prediction.has_wide_range,
        verdict=prediction.verdict,
        trouble=PlanTrouble(trouble.kind, trouble.share, _estimate(trouble.people)) if trouble else None,
        sold_out_s=_estimate(prediction.sold_out_s) if prediction.sold_out_s else None,
        half_answered_s=_estimate(prediction.half_answered_s),
        all_answered_s=_estimate(prediction.all_answered_s),
        longest_wait_s=_estimate(prediction.longest_wait_s),
        total_wait_s=_estimate(prediction.total_wait_s),
        waits_for=prediction.waits_for,
        turned_away=prediction.turned_away,
        bottleneck=prediction.bottleneck,
        memory_bytes=_estimate(prediction.memory_bytes),
        paid_s=_estimate(prediction.paid_s) if prediction.paid_s else None,
        mailed_s=_estimate(prediction.mailed_s) if prediction.mailed_s else None,
        failure=PlanFailure(failure.waiting, round(failure.process_s, 1), failure.node_s),
        changes=[
            PlanChange(
                change.kind,
                change.value,
                change.processes,
                change.verdict,
                round(change.before_s, 1),
                round(change.after_s, 1),
                PlanCurve(change.series.step_s, list(change.series.waiting)),
            )
            for change in prediction.changes
        ],
        with_draw=PlanWithDraw(draw.verdict, round(draw.longest_wait_s, 1)) if draw else None,
        curve=PlanCurve(prediction.series.step_s, list(prediction.series.waiting)),
    )


def _estimate(value: Range) -> Estimate:
    return Estimate(round(value.low, 1), round(value.likely, 1), round(value.high, 1))
