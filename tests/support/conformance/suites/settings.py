"""Conformance tests for `ClusterSettings`, a versioned settings document that all processes share."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.clock import within
from tests.support.conformance.adapters import AdapterUnderTest
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.ports.errors import Rejected
from veltrix.ports.settings import ClusterSettings, SettingsDocument

FIRST = SettingsDocument(
    version=1,
    values={"http.rate_burst": 70_000, "http.wait_default": "5 s"},
    changed_ms=1_800_000_000_000,
    changed_by="ops",
    note="a",
)


async def test_cluster_settings_are_initially_empty(cluster_settings: AdapterUnderTest[ClusterSettings]):
    assert await cluster_settings.adapter.get() == SettingsDocument()
    assert await cluster_settings.adapter.history() == []
    assert await cluster_settings.adapter.version(number=1) is None


async def test_saved_settings_are_visible_to_other_processes_and_in_history(
    cluster_settings: AdapterUnderTest[ClusterSettings],
):
    other = await cluster_settings.open_second_instance()
    await cluster_settings.adapter.set(FIRST)
    assert await other.get() == FIRST
    second = SettingsDocument(version=2, values={"logging.level": "debug"}, changed_by="ops")
    await other.set(second)
    assert await cluster_settings.adapter.get() == second
    assert await cluster_settings.adapter.history() == [second, FIRST]
    assert await other.version(number=1) == FIRST


async def test_only_one_update_to_the_next_settings_version_succeeds(
    cluster_settings: AdapterUnderTest[ClusterSettings],
):
    await cluster_settings.adapter.set(FIRST)
    for version in (0, 1, 3):
        with pytest.raises(Rejected, match="current version is 1"):
            await cluster_settings.adapter.set(replace(FIRST, version=version))
    assert await cluster_settings.adapter.get() == FIRST
    candidates = [
        SettingsDocument(version=2, values={"log.undecided_max": 1_000 + number}) for number in range(8)
    ]
    results = await asyncio.gather(
        *(cluster_settings.adapter.set(document) for document in candidates), return_exceptions=True
    )
    assert sum(result is None for result in results) == 1
    assert all(result is None or isinstance(result, Rejected) for result in results)
    assert await cluster_settings.adapter.get() == candidates[results.index(None)]


async def test_watch_yields_each_settings_version_until_closed(
    cluster_settings: AdapterUnderTest[ClusterSettings],
):
    other = await cluster_settings.open_second_instance()
    watch = other.watch()
    assert await anext(watch) == SettingsDocument()
    for version in range(1, 4):
        document = replace(FIRST, version=version)
        await cluster_settings.adapter.set(document)
        async with within(2.0):
            assert await anext(watch) == document
    ending = asyncio.ensure_future(anext(watch))
    await asyncio.sleep(0)
    await other.close()
    with pytest.raises(StopAsyncIteration):
        await ending


async def test_settings_history_keeps_only_the_newest_versions(
    cluster_settings: AdapterUnderTest[ClusterSettings], monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(limits, "SETTINGS_HISTORY_MAX", 3)
    for version in range(1, 6):
        await cluster_settings.adapter.set(replace(FIRST, version=version))
    assert [document.version for document in await cluster_settings.adapter.history()] == [5, 4, 3]
    assert await cluster_settings.adapter.version(number=2) is None
