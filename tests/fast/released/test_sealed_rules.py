"""Continues what sealed rules versions have decided under the newest rules.

Each recorded log is sealed halfway. Its first facts are folded, and its remaining commands are decided.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.domain.account_laws import JournalSums
from tests.support.released.rules_replay import RecordedLog, continued, path_of, read_recording
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.formats.encoding.wire import decode_fact

pytestmark = pytest.mark.extended

RULES_WITH_PAYMENTS_BUT_NO_ACCOUNTS = range(4, 11)


def sealed_halfway(version: int) -> Iterator[RecordedLog]:
    for log in read_recording(path_of(version)).logs:
        if sealed_records := len(log.steps) // 2:
            yield continued(log, sealed_records, NEWEST_RULES)


def journal_of(log: RecordedLog) -> JournalSums:
    """Check after each fact that the journal's rows add up to the account."""
    events, journal = {}, JournalSums()
    for step in log.steps:
        for fact in (decode_fact(bytes(encoded)).fact for encoded in step.result.facts):
            if fact.event_after is not None:
                events[fact.event] = fact.event_after
            if fact.registration is not None:
                journal.add(events[fact.event], fact)
    return journal


@pytest.mark.alike(every=4)
@pytest.mark.parametrize("version", range(1, BASE_RULES))
def test_commands_after_the_seal_are_decided_without_an_error(version: int):
    decisions = [step.result.decision for log in sealed_halfway(version) for step in log.steps]
    outcomes = [decision["outcome"] for decision in decisions if decision["rules_version"] == NEWEST_RULES]
    assert outcomes.count("accepted") > 200


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("version", RULES_WITH_PAYMENTS_BUT_NO_ACCOUNTS)
def test_money_without_an_account_keeps_its_balance_across_the_seal(version: int):
    """The sealed facts have no journal rows, so `JournalSums` derives their rows.

    At the end, no money may remain in transit between registrations.
    """
    accounts = 0
    for log in sealed_halfway(version):
        journal = journal_of(log)
        assert not any(journal.transit.values()), log.source
        accounts += sum(bool(account.payments) for account in journal.accounts.values())
    assert accounts > 10
