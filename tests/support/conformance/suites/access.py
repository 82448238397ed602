"""Conformance tests for `Access`, the store of hashed API keys.

The `access` fixture runs a test against every implementation.
"""

from __future__ import annotations

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from veltrix.ports.access import Access, ApiKey, Scope
from veltrix.ports.errors import Rejected, Unavailable


def api_key(name: str, organizer: str = "org_1", created_ms: int = 1) -> ApiKey:
    return ApiKey(name, organizer, frozenset({Scope.WRITE, Scope.CHECK_IN}), "hash", created_ms, "label")


async def test_added_api_key_is_found_with_all_fields(access: AdapterUnderTest[Access]):
    keys = [
        api_key("a"),
        ApiKey("b", "org_1", frozenset(), "hash-b", created_ms=2),
        ApiKey("c", "org_1", frozenset(Scope), "hash-c", created_ms=3, label="büro"),
    ]
    for key in keys:
        await access.adapter.add(key)
    assert [await access.adapter.find(key.id) for key in keys] == keys
    assert await access.adapter.find("none") is None


async def test_duplicate_api_key_id_is_rejected(access: AdapterUnderTest[Access]):
    await access.adapter.add(api_key("a"))
    with pytest.raises(Rejected):
        await access.adapter.add(api_key("a", "org_2"))
    stored = await access.adapter.find("a")
    assert stored is not None and stored.organizer == "org_1"


async def test_api_keys_are_listed_by_organizer_and_creation_time(access: AdapterUnderTest[Access]):
    for key in (
        api_key("d", "org_2", created_ms=1),
        api_key("c", "org_1", created_ms=5),
        api_key("b", "org_1", created_ms=2),
    ):
        await access.adapter.add(key)
    assert [key.id for key in await access.adapter.keys()] == ["b", "c", "d"]


async def test_revoked_api_key_is_not_found(access: AdapterUnderTest[Access]):
    await access.adapter.add(api_key("a"))
    await access.adapter.add(api_key("b"))
    assert await access.adapter.revoke("a")
    assert not await access.adapter.revoke("a")
    assert await access.adapter.find("a") is None
    assert [key.id for key in await access.adapter.keys()] == ["b"]


async def test_closed_api_key_store_raises_unavailable(access: AdapterUnderTest[Access]):
    await access.adapter.close()
    await access.adapter.close()
    for call in (
        access.adapter.add(api_key("a")),
        access.adapter.find("a"),
        access.adapter.keys(),
        access.adapter.revoke("a"),
    ):
        with pytest.raises(Unavailable):
            await call


async def test_api_keys_and_revocations_survive_reopening(persistent_access: AdapterUnderTest[Access]):
    await persistent_access.adapter.add(api_key("a"))
    await persistent_access.adapter.add(api_key("b"))
    await persistent_access.adapter.revoke("a")
    access = await persistent_access.reopen()
    assert await access.keys() == [api_key("b")]


async def test_api_key_changes_by_another_process_are_visible_immediately(
    persistent_access: AdapterUnderTest[Access],
):
    """The command line adds and revokes keys while the platform runs."""
    other_instance = await persistent_access.open_second_instance()
    await other_instance.add(api_key("a"))
    assert await persistent_access.adapter.find("a") == api_key("a")
    await other_instance.revoke("a")
    assert await persistent_access.adapter.find("a") is None
