"""Tests that restarts do not grow the vault, the SQLite file with the encryption keys for personal data."""

from veltrix.adapters.sqlite import SqliteVault


async def test_unused_keys_free_their_space_without_copying_a_key(tmp_path):
    """Each of four starts reserves 10,000 keys, uses 50 and destroys the rest. No key id is reused.

    Each used key must occur exactly once in the file, because a stray copy would survive an erasure.
    """
    path = tmp_path / "vault.db"
    used_keys = {}
    ids = set()
    sizes = []
    for _ in range(4):
        vault = await SqliteVault.open(path)
        block = await vault.reserve(10_000)
        ids |= dict(block).keys()
        used_keys |= block[:50]
        await vault.destroy([key_id for key_id, _ in block[50:]])
        assert await vault.keys(list(used_keys)) == used_keys
        await vault.close()
        sizes.append(path.stat().st_size)
    assert len(ids) == 40_000
    assert sizes[-1] < 1.3 * sizes[0]
    assert set(map(path.read_bytes().count, used_keys.values())) == {1}
