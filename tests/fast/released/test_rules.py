"""Checks that the released rules which this version supports still behave exactly as in their release.

State is rebuilt by replaying a log of commands, so released rules must never change. A recording holds sample
logs and, for each command, the decision (accepted or refused) and the facts that the release produced.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from tests.support.paths import ROOT
from tests.support.released import rules_sources, write_rules
from tests.support.released.rules_replay import (
    RecordedLog,
    Recording,
    first_difference,
    path_of,
    read_recording,
    recorded_versions,
)
from veltrix.domain.commands import KIND_OF
from veltrix.domain.decider import RULES
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.rules_versions import NEW_FIELDS, required_rules
from veltrix.domain.values import fields_of
from veltrix.formats.encoding.wire import decode_command

NEWEST_RELEASED_RULES = 16
RELEASED_RULES = range(1, NEWEST_RELEASED_RULES + 1)


@pytest.fixture(scope="module", params=range(BASE_RULES, NEWEST_RELEASED_RULES + 1))
def recording(request: pytest.FixtureRequest) -> Recording:
    """Return the recording of each released rules version that is not sealed."""
    return read_recording(path_of(request.param))


@pytest.fixture
def short_log() -> RecordedLog:
    """Return a recorded log whose fourth record is an accepted registration."""
    return next(log for log in read_recording(path_of(BASE_RULES)).logs if log.source == "unusual records")


def test_every_released_rules_version_is_recorded():
    """Each released version has a recording, and only a development version has unreleased rules."""
    assert recorded_versions() == list(RELEASED_RULES)
    version = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    assert ".dev" in version or NEWEST_RULES == NEWEST_RELEASED_RULES, (
        f"Run `make released-rules NAME={version}`, and raise NEWEST_RELEASED_RULES."
    )


@pytest.mark.extended
def test_released_rules_decide_as_recorded(recording: Recording):
    """Every record of every log gets the recorded decision, and the recorded facts byte for byte."""
    reports = [report for report in map(first_difference, recording.logs) if report is not None]
    if reports:
        pytest.fail(
            f"Released rules never change, but {len(reports)} of {len(recording.logs)} logs are not decided "
            f"as release {recording.release} decided them. The first difference:\n{reports[0]}",
            pytrace=False,
        )


def test_every_command_of_a_version_is_accepted_in_its_recording(recording: Recording):
    """Each recording must exercise every kind of command that its rules version supports."""
    decisions = [step.result.decision for log in recording.logs for step in log.steps]
    accepted_kinds = {
        decision["kind"]
        for decision in decisions
        if decision["outcome"] == "accepted" and decision["rules_version"] == recording.rules_version
    }
    assert accepted_kinds == {KIND_OF[command] for command in RULES[recording.rules_version]}


def fields_set_in(value: object) -> Iterator[tuple[type, str]]:
    """Yield the type and name of each field, at any depth, whose value is not its default."""
    if isinstance(value, tuple):
        for item in value:
            yield from fields_set_in(item)
    for field in fields_of(type(value)):
        if (part := getattr(value, field.name)) != field.default:
            yield type(value), field.name
            yield from fields_set_in(part)


def test_every_new_field_of_the_newest_released_version_is_accepted_in_its_recording():
    """If this fails, add a test that sends the field to `TESTS` in write_rules.py, and record again."""
    version = NEWEST_RELEASED_RULES
    sent = {
        field
        for log in read_recording(path_of(version)).logs
        for step in log.steps
        if (step.result.decision["outcome"], step.result.decision["rules_version"]) == ("accepted", version)
        for field in fields_set_in(decode_command(step.record.encode("latin-1")).body)
    }
    new = {(kind, name) for kind, names in NEW_FIELDS.items() for name in names if names[name] == version}
    assert new <= sent


def test_minimum_rules_version_of_a_command_is_at_most_the_version_that_accepted_it(recording: Recording):
    """Only simulator logs are checked: the others deliberately give old rules fields that they ignore."""
    accepted = [
        (decode_command(step.record.encode("latin-1")), step.result.decision["rules_version"])
        for log in recording.logs
        if log.source.startswith("simulator")
        for step in log.steps
        if step.result.decision["outcome"] == "accepted"
    ]
    assert accepted
    assert {
        envelope.kind for envelope, version in accepted if required_rules(envelope.body) > version
    } == set()


def test_a_different_decision_is_reported(short_log: RecordedLog):
    """The report names the log, the offset, the record, and the field with both values."""
    short_log.steps[3].result.decision["refusal"] = "full"
    heading, record, difference = first_difference(short_log).splitlines()
    assert heading.startswith(f"Log 'unusual records', offset 3, rules version {BASE_RULES}")
    assert '"kind":"register"' in record
    assert difference == "  decision.refusal: recorded 'full', now None"


@pytest.mark.parametrize(
    ("current", "recorded", "report"),
    [
        (b'"price_minor":0', b'"price_minor":5', "registration.seats[0].price_minor: recorded 5, now 0"),
        (b'"specversion":', b'"specversion": ', "the recorded values, but other bytes"),
    ],
)
def test_fact_with_a_different_value_or_encoding_is_reported(
    short_log: RecordedLog, current: bytes, recorded: bytes, report: str
):
    facts = short_log.steps[3].result.facts
    facts[0] = msgspec.Raw(bytes(facts[0]).replace(current, recorded))
    assert report in first_difference(short_log)


@pytest.mark.extended
def test_the_rare_scenarios_run_under_the_newest_rules():
    """Otherwise only the recording of a release would run them."""
    logs = list(rules_sources.rare_logs(NEWEST_RULES))
    assert len(logs) >= len(rules_sources.RARE_SCENARIOS)
    assert all(len(write_rules.recorded_log(log).steps) == len(log.records) for log in logs)


@pytest.mark.extended
def test_the_next_recording_continues_sealed_history():
    logs = list(write_rules.after_sealed_history(NEWEST_RULES))
    assert {"accounts of rules 10", "repairs of rules 14"} <= {log.source for log in logs}
    assert not any(map(first_difference, logs))


def test_the_writer_never_overwrites_a_recording(tmp_path: Path):
    released = path_of(BASE_RULES, tmp_path)
    released.write_bytes(b"released")
    with pytest.raises(SystemExit, match=f"version {BASE_RULES} is released"):
        write_rules.main(["9.9.9", str(NEWEST_RULES), str(BASE_RULES)], tmp_path)
    assert list(tmp_path.iterdir()) == [released]
    assert released.read_bytes() == b"released"
