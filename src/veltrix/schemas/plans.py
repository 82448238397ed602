"""The API bodies of a capacity prediction for an on-sale (the rush when ticket sales open).

They mirror the types in `planning/results.py`, which documents the fields. A measurement is the calibration
run on which predictions are based.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from veltrix.planning.inputs import DrawState, Setup, Tls
from veltrix.planning.results import ChangeKind, Prediction, Range, Resource, TroubleKind, Verdict, WaitKind


class MeasurementStatus(StrEnum):
    DONE = "done"
    POSSIBLE = "possible"
    RUNNING = "running"
    BUSY = "busy"
    MANUAL = "manual"


class MeasurementOut(msgspec.Struct):
    status: MeasurementStatus


class Estimate(msgspec.Struct):
    low: float
    likely: float
    high: float


class PlanTrouble(msgspec.Struct):
    kind: TroubleKind
    share: float
    people: Estimate


class PlanFailure(msgspec.Struct):
    waiting: int
    process_s: float
    node_s: float | None


class PlanCurve(msgspec.Struct):
    step_s: int
    waiting: list[int]


class PlanChange(msgspec.Struct):
    kind: ChangeKind
    value: int | None
    processes: int | None
    verdict: Verdict
    before_s: float
    after_s: float
    curve: PlanCurve


class PlanWithDraw(msgspec.Struct):
    verdict: Verdict
    longest_wait_s: float


class PredictionOut(msgspec.Struct):
    measured_at: str
    extrapolated: bool
    cache: bool
    tls: Tls
    wide_range: bool
    verdict: Verdict
    trouble: PlanTrouble | None
    sold_out_s: Estimate | None
    half_answered_s: Estimate
    all_answered_s: Estimate
    longest_wait_s: Estimate
    total_wait_s: Estimate
    waits_for: WaitKind
    turned_away: int
    bottleneck: Resource | None
    memory_bytes: Estimate
    paid_s: Estimate | None
    mailed_s: Estimate | None
    failure: PlanFailure
    changes: list[PlanChange]
    with_draw: PlanWithDraw | None
    curve: PlanCurve


class PlanOut(msgspec.Struct):
    people: int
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
