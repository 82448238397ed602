"""Destroying an encryption key in the vault while a long read, such as a backup, is running."""

import sqlite3
from contextlib import closing

from tests.support.e2e.running import until
from veltrix.adapters.sqlite import SqliteVault


async def test_a_long_reader_does_not_fail_an_erasure(tmp_path, monkeypatch):
    """The key is unusable immediately, and its bytes are removed from disk once the reader finishes."""
    monkeypatch.setattr("veltrix.adapters.sqlite.store.WAL_TRUNCATE_RETRY_S", 0.01)
    vault = await SqliteVault.open(tmp_path / "vault.db")
    ((key_id, key),) = await vault.reserve(1)
    with closing(sqlite3.connect(tmp_path / "vault.db", isolation_level=None)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT count(*) FROM keys").fetchall()
        await vault.destroy([key_id])
        assert await vault.keys([key_id]) == {}
    await until(lambda: not any(key in file.read_bytes() for file in tmp_path.iterdir()), "the key's removal")
    await vault.close()
