"""The parts of a Prometheus rules file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

# URL of the runbooks in the shipped files; `make provisioning` writes files with another one.
RUNBOOKS: Final = "https://veltrix.example.org/docs/runbooks.md"
# The scrape job of all Veltrix processes; its targets have the labels `service` and `instance`.
JOB: Final = "veltrix"


class Severity(StrEnum):
    """How soon someone must act."""

    CRITICAL = "critical"  # now: users are affected, or will be within an hour
    WARNING = "warning"  # this working day


@dataclass(frozen=True, slots=True)
class Recording:
    """A series that Prometheus computes at each evaluation."""

    record: str
    expr: str
    labels: Mapping[str, str] = field(default_factory=dict)

    def document(self) -> dict[str, object]:
        """The rule in Prometheus' format."""
        rule: dict[str, object] = {"record": self.record, "expr": self.expr}
        if self.labels:
            rule["labels"] = dict(self.labels)
        return rule


@dataclass(frozen=True, slots=True)
class Alert:
    """A condition that needs action. Each alert has a section in docs/runbooks.md.

    `summary` is constant text; `description` includes labels and the value. `hold` is how long the condition
    must last (`for` in Prometheus).
    """

    name: str
    severity: Severity
    expr: str
    hold: str
    summary: str
    description: str
    labels: Mapping[str, str] = field(default_factory=dict)

    @property
    def anchor(self) -> str:
        """The anchor of its section in the runbooks."""
        return self.name.lower()

    def document(self, runbooks: str) -> dict[str, object]:
        """The rule in Prometheus' format."""
        return {
            "alert": self.name,
            "expr": self.expr,
            "for": self.hold,
            "labels": {"severity": self.severity.value} | dict(self.labels),
            "annotations": {
                "summary": self.summary,
                "description": self.description,
                "runbook_url": f"{runbooks}#{self.anchor}",
            },
        }


@dataclass(frozen=True, slots=True)
class Group:
    """Rules that are evaluated together, in order."""

    name: str
    interval: str
    rules: Sequence[Recording | Alert]

    def document(self, runbooks: str) -> dict[str, object]:
        """The group in Prometheus' format."""
        rules = [
            rule.document(runbooks) if isinstance(rule, Alert) else rule.document() for rule in self.rules
        ]
        return {"name": self.name, "interval": self.interval, "rules": rules}
