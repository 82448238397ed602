"""Compares the current decision rules with version 10, the last legacy version.

The rules decide each command in a log and emit facts. `compare` replays a log under both versions, asserts
equal results apart from money and three fields that ticket transfers set, and returns the number of commands
compared. The lower bounds on that number guard against empty comparisons. Money is checked separately: the
journal rows must add up to the account balances.
"""

from __future__ import annotations

from itertools import islice

import pytest

from tests.support.domain.account_laws import JournalSums
from tests.support.released import rules_sources as sources
from tests.support.released.rules_comparison import compare, recorded_logs
from tests.support.released.rules_replay import decide
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import decode_fact
from veltrix.lab.simulator.environment import override_limits
from veltrix.lab.simulator.explore import seeds_with
from veltrix.services.processing.batch import Poisoned

pytestmark = pytest.mark.extended

LAST_LEGACY_RULES = 10
# Simulator seeds whose runs use the named features, two for each set.
SEEDS = [
    *islice(seeds_with({"holders"}), 2),
    *islice(seeds_with({"online", "invoices", "bookings", "cards"}, first=100), 2),
]


@pytest.mark.alike(every=9)
@pytest.mark.parametrize("version", range(1, LAST_LEGACY_RULES + 1))
def test_recorded_commands_get_the_same_results_under_both_versions(version: int):
    assert sum(compare(log, LAST_LEGACY_RULES) for log in recorded_logs(version)) > 500


@pytest.mark.alike
@pytest.mark.parametrize("version", [3, 6, LAST_LEGACY_RULES])
def test_commands_after_an_upgrade_are_decided_alike(version: int):
    """The first half of each log is replayed under its original rules, and the second half is compared."""
    logs = recorded_logs(version)
    assert sum(compare(log, LAST_LEGACY_RULES, start=len(log.records) // 2) for log in logs) > 250


@pytest.mark.alike(every=2)
@pytest.mark.parametrize("seed", SEEDS)
def test_simulated_commands_are_decided_alike(seed: int):
    """The logs of a simulator run get the same results under both versions, with the run's lowered limits."""
    logs, bounds = sources.bounded_logs(seed)
    with override_limits(bounds):
        assert sum(compare(log, LAST_LEGACY_RULES) for log in logs) > 20


def test_comparison_fails_for_a_version_that_decides_differently():
    """Unlike the current rules, version 8 treats a corrected e-mail address as a change of holder."""
    with pytest.raises(AssertionError, match="corrected"):
        for log in recorded_logs(LAST_LEGACY_RULES):
            compare(log, earlier_version=8)


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("version", [4, 6, 7, LAST_LEGACY_RULES])
def test_recorded_money_keeps_its_balance_across_an_update(version: int):
    """Each log switches to the current rules halfway.

    Facts from before the switch have no journal rows, so `JournalSums` derives their rows.

    At the end, no money may remain in transit between registrations.
    """
    accounts = 0
    for log in recorded_logs(version):
        state = PartitionState(log.partition)
        journal = JournalSums()
        for offset, (append_ms, value) in enumerate(log.records):
            if offset == len(log.records) // 2:
                state.rules_version = NEWEST_RULES
            try:
                facts = [decode_fact(bytes(fact)).fact for fact in decide(state, append_ms, value).facts]
            except Poisoned:  # deciding the record raised an exception
                assert b'"kind":"adopt_rules"' in value, "only unknown rules are quarantined"
                break
            for fact in facts:
                if fact.registration is not None:
                    journal.add(state.events[fact.event].event, fact)
        assert not any(journal.transit.values())
        accounts += sum(bool(account.payments) for account in journal.accounts.values())
    assert accounts > 10
