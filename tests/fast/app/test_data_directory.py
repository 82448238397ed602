"""Tests of the startup checks that refuse an inconsistent data directory before anything is written.

The `refuse_*` methods raise `Mismatch` if they find a problem, and otherwise do nothing. `RELEASES` holds
data directories that earlier releases wrote.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.released.stored import RELEASES, Release
from veltrix.app.data_directory import DataDirectory, Moved, Restoring
from veltrix.cli.common.failures import no_data
from veltrix.cli.common.stores import store_exists
from veltrix.config import load
from veltrix.ports.errors import Mismatch

for_each_release = pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.folder.name)


@pytest.fixture
def data(tmp_path: Path) -> DataDirectory:
    """An empty data directory."""
    return DataDirectory(tmp_path, tmp_path / "master.key")


@for_each_release
def test_wrong_master_key_is_refused_for_data_of_earlier_release(release: Release, data: DataDirectory):
    """The check must precede this version's first start, which would adopt the wrong key."""
    release.unpack_embedded(data.path)
    data.refuse_incomplete()
    data.key_file.write_bytes(bytes(32))
    with pytest.raises(Mismatch, match=r"is not the master key of this data.* veltrix restore --new-keys"):
        data.refuse_incomplete()
    with pytest.raises(
        Mismatch, match="is not the master key"
    ):  # data written with the wrong key would make it look valid
        data.master_key()


def test_interrupted_restore_is_not_mistaken_for_empty_directory(data: DataDirectory):
    data.mark_restoring(Restoring("/backups/one"))
    restore_command = f"veltrix restore --from /backups/one --data {data.path}"
    assert restore_command in no_data(data.path, "log.db").message
    with pytest.raises(Mismatch, match=restore_command):
        store_exists(load(overrides={"data.directory": ("--data", str(data.path))}).config)


def test_directory_moved_to_cluster_is_refused_with_instructions(data: DataDirectory):
    moved = Moved("log", "veltrix move --data here --config cluster.toml")
    data.mark_moved(moved)
    for refuse in (data.refuse_incomplete, data.refuse_unusable, data.master_key):
        with pytest.raises(Mismatch, match=f"complete it: {moved.command}"):
            refuse()
    data.mark_moved(Moved("log", moved.command, complete=True))
    with pytest.raises(Mismatch, match=f"use that.* delete {data.path}/moved"):
        data.refuse_incomplete()


@for_each_release
def test_only_lost_databases_are_reported_as_missing(release: Release, data: DataDirectory):
    """Databases that an earlier release did not have are simply created at startup."""
    release.unpack_embedded(data.path)
    data.refuse_outdated()
    (data.path / "journal.db").touch()
    (data.path / "documents.db").unlink(missing_ok=True)
    with pytest.raises(Mismatch, match=r"documents\.db .* run: veltrix restore"):
        data.refuse_outdated()
