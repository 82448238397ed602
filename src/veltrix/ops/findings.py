"""Results of preflight checks (`Finding`) and of `veltrix doctor` (`CheckResult`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from veltrix.domain import limits


class Level(StrEnum):
    """The severity of a finding. A deployment with only advice is fit for production."""

    DANGER = "danger"  # a guarantee is broken now, or will be after a failure
    UNKNOWN = "unknown"  # could not be checked
    ADVICE = "advice"  # guarantees hold, but failures have a larger effect than necessary


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem found by a preflight check."""

    level: Level
    code: str
    """A stable, machine-readable identifier."""
    what: str
    """The setting or component concerned, whose current value is `value`."""
    value: str
    why: str
    """The consequence of leaving the problem unfixed."""
    remedy: str


def danger(code: str, what: str, value: object, why: str, remedy: str) -> Finding:
    """A finding that breaks a guarantee."""
    return Finding(Level.DANGER, code, what, str(value), why, remedy)


def unknown(code: str, what: str, value: object, why: str, remedy: str) -> Finding:
    """A finding for something that could not be checked."""
    return Finding(Level.UNKNOWN, code, what, str(value), why, remedy)


def advice(code: str, what: str, value: object, why: str, remedy: str) -> Finding:
    """A recommendation."""
    return Finding(Level.ADVICE, code, what, str(value), why, remedy)


@dataclass(frozen=True, slots=True)
class Verdict:
    """All findings, the most severe first."""

    findings: tuple[Finding, ...]

    @property
    def is_production_ready(self) -> bool:
        """Whether there is only advice."""
        return all(finding.level is Level.ADVICE for finding in self.findings)


class State(StrEnum):
    """The outcome of a check, with the values that `--json` prints. Only `FAILED` fails the command."""

    OK = "well"
    WARNING = "poor"  # works, with a risk
    FAILED = "ill"  # does not work
    SKIPPED = "unseen"  # could not be checked


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of one check. `said` is the message, and `remedy` tells the operator what to do."""

    name: str
    state: State
    said: str
    remedy: str = ""


def ok(name: str, message: str) -> CheckResult:
    """A passed check."""
    return CheckResult(name, State.OK, message)


def failed(name: str, message: str, remedy: str) -> CheckResult:
    """A failed check."""
    return CheckResult(name, State.FAILED, message, remedy)


def warning(name: str, message: str, remedy: str) -> CheckResult:
    """A passed check with a risk."""
    return CheckResult(name, State.WARNING, message, remedy)


def skipped(name: str, message: str, remedy: str) -> CheckResult:
    """A check that could not run."""
    return CheckResult(name, State.SKIPPED, message, remedy)


# Preflight findings that mean that the deployment does not work, in production or not.
FATAL_CODES: Final = frozenset(
    {
        "clients_missing",
        "clock_skew",
        "database_missing",
        "etcd_complains",
        "etcd_unreachable",
        "kafka_unreachable",
        "kafka_version",
        "patroni_version",
        "postgres_primary",
        "postgres_unreachable",
        "postgres_version",
        "readable_secret",
        "sync_standbys",
        "topic_compacted",
        "topic_missing",
        "topic_retention",
        "topic_shape",
        "topic_sizes",
        "topic_timestamps",
    }
)


def results_from_findings(findings: Iterable[Finding]) -> list[CheckResult]:
    """Convert preflight findings. Those that only matter in production become warnings."""
    results = []
    for finding in dict.fromkeys(findings):
        broken = finding.level is not Level.ADVICE and finding.code in FATAL_CODES
        state = State.FAILED if broken else State.WARNING
        results.append(CheckResult(finding.what, state, f"{finding.value}: {finding.why}", finding.remedy))
    return results


SKEW_ADVICE_S: Final = 1.0
SKEW_DANGER_S: Final = limits.STAMP_AHEAD_MS / 1000


def judge_clock(name: str, ahead_s: float, uncertainty_s: float) -> Iterator[Finding]:
    """Yield a finding if a clock, which is `ahead_s` ahead of this machine's, is too far off."""
    skew_s = max(0.0, abs(ahead_s) - uncertainty_s)
    if skew_s < SKEW_ADVICE_S:
        return
    make_finding = danger if skew_s >= SKEW_DANGER_S else advice
    yield make_finding(
        "clock_skew",
        f"the clock of {name}",
        f"{skew_s:.1f} s {'ahead of' if ahead_s > 0 else 'behind'} this machine's",
        "registrations open and holds expire at the wrong time",
        "synchronize all machines with NTP (chrony)",
    )
