"""Tests which repairs start when a partition adopts a version of the rules."""

import asyncio
from dataclasses import replace

import pytest

from tests.support.outages import in_simulated_time
from tests.support.platform import running_platform
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.features.upgrades.postponement_repair import PostponementRepair
from veltrix.features.upgrades.series_repair import SeriesRepair
from veltrix.features.upgrades.unseen_consents import UnseenConsents
from veltrix.features.upgrades.vat_repair import VatRepair

RULES_14, RULES_15 = "vat/intact-14", "vat/empty-15"
"""Each snapshot has one event."""
ALL_REPAIRS = ["consents", "postponements", "series", "vat"]
SETTLED_S = 5


@pytest.fixture
def runs(monkeypatch):
    """Replace the repairs, and return the list that gets a name for each run."""
    names = []
    for name, repair, method in (
        ("vat", VatRepair, "_repair"),
        ("postponements", PostponementRepair, "_repair"),
        ("series", SeriesRepair, "_repair"),
        ("consents", UnseenConsents, "_check"),
    ):

        async def run(_repair, _pause, name=name):
            names.append(name)

        monkeypatch.setattr(repair, method, run)
    return names


@pytest.mark.parametrize("rules_version", [BASE_RULES, NEWEST_RULES])
@pytest.mark.parametrize(("snapshot", "expected"), [(RULES_14, ALL_REPAIRS), (RULES_15, ["consents"])])
@in_simulated_time
async def test_an_update_runs_the_repairs_for_the_former_rules_once(runs, snapshot, expected, rules_version):
    async with running_platform(snapshot=snapshot, rules_version=rules_version) as platform:
        await platform.wait_for_rules_adoption()
        await asyncio.sleep(SETTLED_S)
        assert sorted(runs) == expected
        await platform.adopt_newest_rules()
        await asyncio.sleep(SETTLED_S)
        assert sorted(runs) == expected


@in_simulated_time
async def test_data_of_the_base_rules_needs_no_repair(runs):
    async with running_platform(rules_version=BASE_RULES) as platform:
        await platform.open_event()
        await platform.adopt_newest_rules()
        await asyncio.sleep(SETTLED_S)
        assert runs == []


@pytest.mark.parametrize(
    ("rules_version", "next_seq", "expected"),
    [(12, 2, []), (15, 2, ["postponements", "series", "vat"]), (12, 1, ALL_REPAIRS)],
)
@in_simulated_time
async def test_a_repair_waits_for_a_partition_with_facts_and_faulty_rules(
    monkeypatch, runs, rules_version, next_seq, expected
):
    async with running_platform(snapshot=RULES_14, deciding=False) as platform:
        for repair in platform.service.features.repairs.runners:
            monkeypatch.setattr(repair, "_queries", WithAnotherPartition(platform, rules_version, next_seq))
        await platform.start_processing()
        await platform.wait_for_rules_adoption()
        await asyncio.sleep(SETTLED_S)
        assert sorted(runs) == expected


class WithAnotherPartition:
    """The queries of a repair, which also report a partition that has not updated."""

    def __init__(self, platform, rules_version, next_seq):
        self.sync_reads = platform.ledger.sync_reads
        self._ledger = platform.ledger
        self._differences = {"partition": 1, "rules_version": rules_version, "next_seq": next_seq}

    async def heads(self):
        (head,) = await self._ledger.heads()
        return [head, replace(head, **self._differences)]
