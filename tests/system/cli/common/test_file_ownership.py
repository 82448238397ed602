"""Tests that commands run as root leave the data directory usable by its owner."""

import os

import pytest

from tests.support.cli.console import veltrix
from veltrix.cli.common.file_ownership import transfer_ownership


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_files_created_by_root_get_the_data_directory_owner(tmp_path):
    outside = tmp_path / "outside"
    outside.touch()
    data = tmp_path / "data"
    (data / "spool").mkdir(parents=True)
    (data / "spool" / "mail").touch()
    (data / "link").symlink_to(outside)
    os.chown(data, 12_345, 12_345)
    result = veltrix(tmp_path, "key", "create", "--organizer", "acme", "--data", str(data))
    assert result.returncode == 0, result.stderr
    created = [data / "access.db", data / "spool", data / "spool" / "mail"]
    assert {(path.stat().st_uid, path.stat().st_gid) for path in created} == {(12_345, 12_345)}
    assert outside.stat().st_uid == 0
    transfer_ownership(tmp_path / "missing")  # the ownership fix must tolerate a missing directory
