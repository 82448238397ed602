"""Conformance tests for `Vault`, which stores the encryption keys of personal data.

`reserve(n)` generates `n` durable (id, key) pairs, and destroyed keys are unrecoverable. `KEY` is the prefix
of key ids.
"""

from __future__ import annotations

import asyncio
import random

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from veltrix.domain.identifiers import KEY, is_id
from veltrix.ports.errors import Unavailable
from veltrix.ports.vault import Vault


def keys_on_disk(subject: AdapterUnderTest[Vault], keys: list[bytes]) -> list[bytes]:
    """Return the keys whose bytes occur in any file in the vault's directory."""
    content = b"".join(path.read_bytes() for path in sorted(subject.directory.rglob("*")) if path.is_file())
    return [key for key in keys if key in content]


async def test_reserved_keys_are_random_and_distinct(vault: AdapterUnderTest[Vault]):
    reserved = [
        *await vault.adapter.reserve(count=100),
        *await vault.adapter.reserve(count=1),
        *await vault.adapter.reserve(count=50),
    ]
    assert len({key_id for key_id, _ in reserved}) == len({key for _, key in reserved}) == 151
    assert all(is_id(KEY, key_id) and len(key) == 32 for key_id, key in reserved)
    assert await vault.adapter.reserve(count=0) == []


async def test_vault_returns_existing_keys_and_ignores_unknown_ids(vault: AdapterUnderTest[Vault]):
    reserved = dict(await vault.adapter.reserve(count=10))
    wanted = list(reserved)[3:6]
    unknown_ids = [KEY + "f" * 32, KEY + "0" * 32, KEY, "", "reg_" + "0" * 32, KEY + "x" * 32, KEY + "1" * 31]
    assert await vault.adapter.keys([*wanted, *unknown_ids]) == {
        key_id: reserved[key_id] for key_id in wanted
    }
    assert await vault.adapter.existing([*wanted, *unknown_ids]) == set(wanted)
    assert await vault.adapter.keys([]) == {}
    assert await vault.adapter.existing([]) == set()
    await vault.adapter.destroy(unknown_ids)
    assert await vault.adapter.keys(list(reserved)) == reserved


async def test_destroyed_key_is_not_found_and_its_id_is_not_reused(vault: AdapterUnderTest[Vault]):
    reserved = dict(await vault.adapter.reserve(count=10))
    destroyed = list(reserved)[::2]
    await vault.adapter.destroy([*destroyed, KEY + "e" * 32])
    await vault.adapter.destroy(destroyed)
    remaining = {key_id: key for key_id, key in reserved.items() if key_id not in destroyed}
    assert await vault.adapter.keys(list(reserved)) == remaining
    assert await vault.adapter.existing(list(reserved)) == remaining.keys()
    assert not reserved.keys() & dict(await vault.adapter.reserve(count=20)).keys()


async def test_concurrent_reservations_get_distinct_keys(vault: AdapterUnderTest[Vault]):
    blocks = await asyncio.gather(*(vault.adapter.reserve(count=700) for _ in range(4)))
    ids = [key_id for block in blocks for key_id, _ in block]
    assert len(set(ids)) == 2_800
    await asyncio.gather(
        vault.adapter.destroy(ids[:10]), vault.adapter.destroy(ids[5:20]), vault.adapter.reserve(count=5)
    )
    assert set(await vault.adapter.keys(ids)) == set(ids[20:])


async def test_concurrent_readers_get_their_own_keys_and_never_a_destroyed_one(
    vault: AdapterUnderTest[Vault],
):
    reserved = dict(await vault.adapter.reserve(count=20))

    async def read_until_destroyed(key_id):
        while keys := await vault.adapter.keys([key_id]):
            assert keys == {key_id: reserved[key_id]}
            await asyncio.sleep(0)

    async with asyncio.TaskGroup() as readers:
        for key_id in reserved:
            readers.create_task(read_until_destroyed(key_id))
        for key_id in reserved:
            await vault.adapter.destroy([key_id])
            assert await vault.adapter.keys([key_id]) == {}


async def test_closed_vault_raises_unavailable(vault: AdapterUnderTest[Vault]):
    await vault.adapter.close()
    await vault.adapter.close()
    for call in (
        vault.adapter.reserve(count=1),
        vault.adapter.keys(["key_"]),
        vault.adapter.destroy(["key_"]),
    ):
        with pytest.raises(Unavailable):
            await call


async def test_vault_keys_and_destructions_survive_reopening(persistent_vault: AdapterUnderTest[Vault]):
    reserved = dict(await persistent_vault.adapter.reserve(count=5))
    await persistent_vault.adapter.destroy([next(iter(reserved))])
    vault = await persistent_vault.reopen()
    assert await vault.keys(list(reserved)) == dict(list(reserved.items())[1:])
    assert not reserved.keys() & dict(await vault.reserve(10)).keys()


async def test_nothing_of_a_destroyed_key_is_left_in_any_file(persistent_vault: AdapterUnderTest[Vault]):
    if persistent_vault.entry.engine:
        pytest.skip("the files belong to a server, and are covered by the adapter's own tests")
    reserved = dict(await persistent_vault.adapter.reserve(count=3_000))
    assert len(keys_on_disk(persistent_vault, list(reserved.values()))) == 3_000  # proves the search works
    key_ids = list(reserved)
    random.Random(7).shuffle(key_ids)
    for start, size in ((0, 1), (1, 500), (501, 1_999)):
        destroyed = key_ids[start : start + size]
        await persistent_vault.adapter.destroy(destroyed)
        assert keys_on_disk(persistent_vault, [reserved[key_id] for key_id in key_ids[: start + size]]) == []
        await persistent_vault.adapter.reserve(count=100)
        assert keys_on_disk(persistent_vault, [reserved[key_id] for key_id in key_ids[: start + size]]) == []
    remaining = key_ids[2_500:]
    assert len(keys_on_disk(persistent_vault, [reserved[key_id] for key_id in remaining])) == 500
    vault = await persistent_vault.reopen()
    assert await vault.keys(key_ids) == {key_id: reserved[key_id] for key_id in remaining}
