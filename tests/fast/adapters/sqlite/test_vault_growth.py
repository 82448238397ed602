"""Restarts do not fill the vault."""

from veltrix.adapters.sqlite import SqliteVault


async def test_unused_keys_free_their_space_without_copying_a_key(tmp_path):
    """Each start reserves a block and uses a few keys. No id is used twice."""
    path, used, ids, sizes = tmp_path / "vault.db", {}, set(), []
    for _ in range(4):
        vault = await SqliteVault.open(path)
        block = await vault.reserve(10_000)
        ids |= dict(block).keys()
        used |= block[:50]
        await vault.destroy([key_id for key_id, _ in block[50:]])
        assert await vault.keys(list(used)) == used
        await vault.close()
        sizes.append(path.stat().st_size)
    assert len(ids) == 40_000
    assert sizes[-1] < 1.3 * sizes[0]
    assert set(map(path.read_bytes().count, used.values())) == {1}
