"""The kinds of problems that reach an operator through `doctor`, `top`, the metrics and alerts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import StrEnum

from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis


class ProblemKind(StrEnum):
    """The kind of a problem, used as a metric label and as the `check` of a diagnosis."""

    BACKUP_FAILED = "backup_failed"
    BACKUP_OLD = "backup_old"
    BACKUP_GAP = "backup_gap"
    REDUNDANCY = "redundancy"
    """Engines that are configured with fewer than three copies or addresses are not checked."""
    FAILOVER = "failover"
    CERTIFICATE = "certificate"
    """A certificate that a server presents counts only in the last quarter of its lifetime."""
    PUBLIC_ADDRESS = "public_address"
    REPLICA = "replica"
    DATABASE = "database"
    DISK = "disk"
    MAIL = "mail"
    PAYMENTS = "payments"
    STALLED = "stalled"
    OTHER = "other"
    """Any other diagnosis of the process, such as a stopped partition or a wrong clock."""

    @classmethod
    def _missing_(cls, value: object) -> ProblemKind:
        return cls.OTHER


def provider_down(provider: str) -> Diagnosis:
    return Diagnosis(
        ProblemKind.PAYMENTS,
        f"{provider.capitalize()} does not answer: buyers cannot pay, and paid tickets are not confirmed",
        "check the provider's status page, and the network to it",
    )


def stalled_work(oldest_due_s: Mapping[str, float]) -> Iterator[Diagnosis]:
    """Yield a diagnosis if any work is stalled, given the age of the oldest due item of each kind."""
    stalled = [
        f"{kind} for {age_s:,.0f} s" for kind, age_s in oldest_due_s.items() if age_s > limits.STALLED_AFTER_S
    ]
    if stalled:
        yield Diagnosis(
            ProblemKind.STALLED,
            f"work is stalled: {', '.join(stalled)}",
            "veltrix doctor names the organizers, items and causes",
        )
