"""Presents the prediction of server load at the start of a ticket sale as sentences, a table and a chart.

The organizer enters a plan, such as 20,000 people competing for 5,000 seats. The API predicts waiting times
as ranges, and gives a verdict: the server copes (`HOLDS`), is `SLOW`, may fail (`CLOSE`) or `FAILS`. It also
suggests changes, such as more memory, or a draw that avoids the rush.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.features.planning.inputs import DrawState
from veltrix.features.planning.results import ChangeKind, TroubleKind, Verdict
from veltrix.features.planning.schemas import (
    Estimate,
    PlanChange,
    PlanCurve,
    PlanFailure,
    PlanOut,
    PlanTrouble,
    PredictionOut,
)
from veltrix.formats.formatting.formats import format_percent
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.pages.console.event.sales_chart import round_scale

_SECONDS_PER_UNIT: Final = {"seconds": 1, "minutes": 60, "hours": 3_600}
_MAX_SECONDS_BY_UNIT: Final = {"seconds": 300, "minutes": 5 * 3_600}
"""The longest duration that is shown in each unit. Longer durations are shown in hours."""
_MIB: Final = 2**20
_GIB: Final = 2**30
_QUEUE_NEUTRAL_CHANGES: Final = (ChangeKind.MEMORY, ChangeKind.MAIL_LIMIT, ChangeKind.PAY_LATER)
"""The suggested changes that do not shorten the queue."""


class QueueChart(NamedTuple):
    """A chart of the queue length over time, as SVG paths in a box of 100 by 100."""

    line: str
    """The path of the queue with the current setup."""
    faster: str
    """The path of the queue after the best suggested change, which `legend` names."""
    legend: str
    counts: list[int]
    """The numbers of waiting people on the vertical axis, largest first."""
    times: list[str]
    """The labels of the horizontal axis."""
    description: str


class PlanView(NamedTuple):
    answer: str
    """The headline, which says whether the server will cope."""
    detail: str
    rows: list[tuple[str, str]]
    """The label and the value of each row of the table."""
    failure: str
    """A sentence about the effect of a process or machine failure."""
    changes: list[tuple[str, str]]
    """The title and the effect of each suggested change."""
    chart: QueueChart | None
    draw: str
    """The effect of selling the tickets by a draw; empty unless that is suggested."""


class PredictionPresenter:
    """Formats a load prediction in the member's language."""

    def __init__(self, fmt: Formatter) -> None:
        self._fmt = fmt
        self._words = texts(fmt.language, "console")["plan"]

    def view(self, prediction: PredictionOut, plan: PlanOut) -> PlanView:
        overload = prediction.trouble
        headline, detail = (
            self._describe_trouble(overload, prediction.verdict)
            if overload
            else self._describe_success(prediction, plan.seats)
        )
        # A draw will allocate the seats, so the sentence about selling out is dropped.
        if plan.draw is DrawState.PENDING:
            exceeds_limit = plan.people > limits.DRAW_ENTRIES_MAX
            limit_warning = (
                self._words["draw"]["full"].format(count=limits.DRAW_ENTRIES_MAX) if exceeds_limit else ""
            )
            detail = f"{detail if overload else ''} {self._words['draw']['pending']} {limit_warning}".strip()
        return PlanView(
            answer=headline,
            detail=detail,
            rows=list(self._rows(prediction, plan.seats)),
            failure=self._failure(prediction.failure),
            changes=[
                (self._title(change), self._effect(change, prediction.verdict))
                for change in prediction.changes
            ],
            chart=self._chart(prediction),
            draw=self._draw_effect(prediction),
        )

    def duration(self, seconds: float, unit: str = "") -> str:
        """Format a duration rounded up, such as "45 seconds"."""
        unit = unit or _unit_of(seconds)
        return str(
            self._words["duration"][unit].format(count=max(1, math.ceil(seconds / _SECONDS_PER_UNIT[unit])))
        )

    def span(self, seconds: Estimate) -> str:
        """Format an estimate rounded outwards, such as "100 to 120 seconds"."""
        low = math.floor(seconds.low / _SECONDS_PER_UNIT[_unit_of(seconds.high)])
        return str(self._words["range" if low else "up_to"].format(low=low, high=self.duration(seconds.high)))

    def _describe_success(self, prediction: PredictionOut, seats: int) -> tuple[str, str]:
        """Return the headline and the detail for a sale without overload."""
        words = self._words
        sold_out = prediction.sold_out_s
        sentence = (
            words["yes"] if prediction.verdict is Verdict.HOLDS else words["slow"][prediction.waits_for]
        )
        headline = sentence.format(time=self.duration(prediction.total_wait_s.high))
        # These people find no free connection, and get a page that retries.
        if prediction.turned_away:
            headline += " " + words["turned_away"].format(count=prediction.turned_away)
        if not seats:
            return headline, words["no_seats"]
        detail = words["sold_out"].format(time=self.span(sold_out)) if sold_out else words["seats_left"]
        return headline, detail

    def _describe_trouble(self, trouble: PlanTrouble, verdict: Verdict) -> tuple[str, str]:
        """Describe an overload: the share of buyers affected, and how many the server could handle."""
        # Round to whole percent, at least 1. `format_percent` takes basis points.
        share = format_percent(max(1, round(trouble.share * 100)) * 100, self._fmt.language)
        low, high = (self._format_rounded(people) for people in (trouble.people.low, trouble.people.high))
        headline = self._words["close" if verdict is Verdict.CLOSE else "no"].format(share=share)
        # The memory is not enough for even one buyer.
        if trouble.kind is TroubleKind.MEMORY and trouble.people.high < 1:
            return headline, self._words["no_memory"]
        return headline, self._words["trouble"][trouble.kind].format(low=low, high=high)

    def _format_rounded(self, count: float) -> str:
        """Format a count with two significant digits: 12,345 becomes 12,000."""
        whole = round(count)
        return self._fmt.count(round(whole, ndigits=2 - len(str(whole))))

    def _rows(self, prediction: PredictionOut, seats: int) -> Iterator[tuple[str, str]]:
        labels = self._words["rows"]
        memory = prediction.memory_bytes
        yield labels["seats"], self._fmt.count(seats)
        # The times until half and all of the buyers have a response, until the last payment, and the last
        # mail.
        times = {
            "half": prediction.half_answered_s,
            "all": prediction.all_answered_s,
            "paid": prediction.paid_s,
            "mailed": prediction.mailed_s,
        }
        yield from ((labels[name], self.span(seconds)) for name, seconds in times.items() if seconds)
        if prediction.trouble and prediction.trouble.kind in self._words["limits"]:
            yield labels["bottleneck"], self._words["limits"][prediction.trouble.kind]
        elif prediction.bottleneck:
            yield labels["bottleneck"], self._words["resources"][prediction.bottleneck]
        low, high = self._format_rounded(memory.low / _MIB), self._format_rounded(memory.high / _MIB)
        yield labels["memory"], self._words["megabytes"].format(low=low, high=high)
        assumed = (
            self._words["cache"]["yes" if prediction.cache else "no"],
            self._words["tls"][prediction.tls],
        )
        yield labels["assumed"], ", ".join(assumed)

    def _failure(self, failure: PlanFailure) -> str:
        """Describe the extra wait if a process crashes and, in a cluster, if a whole machine (node) fails."""
        if failure.node_s is None:
            return str(self._words["failure"].format(process=self.duration(failure.process_s)))
        process, node = self._durations(failure.process_s, failure.node_s)
        return str(self._words["cluster_failure"].format(process=process, node=node))

    def _durations(self, *times_s: float) -> list[str]:
        """Format durations in the unit that suits the shortest."""
        return [self.duration(seconds, _unit_of(min(times_s))) for seconds in times_s]

    def _title(self, change: PlanChange) -> str:
        value = (change.value or 0) // (_GIB if change.kind is ChangeKind.MEMORY else 1)
        return str(self._words["changes"][change.kind].format(count=value, processes=change.processes))

    def _effect(self, change: PlanChange, verdict: Verdict) -> str:
        """Describe the wait before and after a change, and the new verdict unless the server already
        copes.
        """
        before, after = self._durations(change.before_s, change.after_s)
        effect = self._words["effects"][change.kind if change.kind in _QUEUE_NEUTRAL_CHANGES else "faster"]
        new_verdict_text = "" if verdict is Verdict.HOLDS else " " + self._words["then"][change.verdict]
        return f"{effect.format(before=before, after=after)}{new_verdict_text}"

    def _draw_effect(self, prediction: PredictionOut) -> str:
        """Describe the effect of a draw; empty unless one is suggested."""
        if (draw := prediction.with_draw) is None:
            return ""
        before, after = map(self.duration, (prediction.longest_wait_s.likely, draw.longest_wait_s))
        words = self._words["draw"]
        sentences = [words["fair"]]
        if draw.longest_wait_s < prediction.longest_wait_s.likely and before != after:
            sentences.append(words["faster"].format(before=before, after=after))
        if prediction.verdict is not Verdict.HOLDS:
            sentences.append(self._words["then"][draw.verdict])
        return " ".join(sentences)

    def _chart(self, prediction: PredictionOut) -> QueueChart | None:
        """Build the queue chart; None if nobody has to wait."""
        curve = prediction.curve
        words = self._words
        if not prediction.bottleneck or not (peak := max(curve.waiting)):
            return None
        best = next(
            (change for change in prediction.changes if change.kind not in _QUEUE_NEUTRAL_CHANGES), None
        )
        seconds = (len(curve.waiting) - 1) * curve.step_s
        unit = _unit_of(seconds)
        time_ticks = round_scale(max(1, math.ceil(seconds / _SECONDS_PER_UNIT[unit])))
        count_ticks = round_scale(peak)
        # Ticks are in descending order, so the first one is the end of its axis.
        end_s = time_ticks[0] * _SECONDS_PER_UNIT[unit]
        return QueueChart(
            line=_path(curve, end_s, count_ticks[0]),
            faster=_path(best.curve, end_s, count_ticks[0]) if best else "",
            legend=words["legend"].format(change=self._title(best)) if best else "",
            counts=count_ticks,
            times=[words["axis"][unit].format(time=time) for time in reversed(time_ticks)],
            description=words["chart"].format(
                people=self._format_rounded(peak), time=self.span(prediction.all_answered_s)
            ),
        )


def _unit_of(seconds: float) -> str:
    return next((unit for unit, max_s in _MAX_SECONDS_BY_UNIT.items() if seconds <= max_s), "hours")


def _path(curve: PlanCurve, end_s: int, top: int) -> str:
    """Return the SVG path of a queue curve, scaled so that `end_s` and `top` are the ends of the axes."""
    return "M" + "L".join(
        f"{min(100, step * curve.step_s / end_s * 100):.1f} {max(0, 100 - people / top * 100):.1f}"
        for step, people in enumerate(curve.waiting)
    )
