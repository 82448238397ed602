"""What the doctor makes of what it sees."""

from __future__ import annotations

from veltrix.ops.findings import State, advice, danger, of_findings, unknown


def test_what_only_matters_in_production_is_poor():
    """One broker works; brokers that do not answer, or keep no records, do not. Each is told once."""
    found = [
        danger("kafka_brokers", "brokers", 1, "why", "run three"),
        danger("kafka_unreachable", "Kafka", "silent", "why", "start it"),
        unknown("kafka_unreachable", "Kafka's topics", "silent", "why", "start it"),
        advice("clock_skew", "the clock", "1.2 s", "why", "NTP"),
        danger("clock_skew", "the other clock", "9 s", "why", "NTP"),
        danger("topic_missing", "the topic of facts", "missing", "why", "prepare"),
    ]
    looks = of_findings([*found, *found])
    expected = [State.WARNING, State.FAILED, State.FAILED, State.WARNING, State.FAILED, State.FAILED]
    assert [look.state for look in looks] == expected
