"""Tests how `veltrix doctor` turns production readiness findings into warnings and failures.

`danger`, `unknown` and `advice` create a finding of that severity from a code, a subject, the observed value,
a reason and a remedy.
"""

from __future__ import annotations

from veltrix.ops.findings import State, advice, danger, results_from_findings, unknown


def test_production_only_findings_are_warnings_and_duplicates_are_dropped():
    """A single broker works, so it is only a warning.

    An unreachable broker or a missing topic is a failure.
    """
    findings = [
        danger("kafka_brokers", "brokers", 1, "why", "run three"),
        danger("kafka_unreachable", "Kafka", "silent", "why", "start it"),
        unknown("kafka_unreachable", "Kafka's topics", "silent", "why", "start it"),
        advice("clock_skew", "the clock", "1.2 s", "why", "NTP"),
        danger("clock_skew", "the other clock", "9 s", "why", "NTP"),
        danger("topic_missing", "the topic of facts", "missing", "why", "prepare"),
    ]
    checks = results_from_findings([*findings, *findings])
    expected = [State.WARNING, State.FAILED, State.FAILED, State.WARNING, State.FAILED, State.FAILED]
    assert [check.state for check in checks] == expected
