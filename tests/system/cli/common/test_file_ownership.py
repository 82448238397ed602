"""Commands find the platform of a machine, and leave it usable."""

import os

import pytest

from tests.support.cli.console import veltrix
from veltrix.cli.common.file_ownership import hand_over


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_files_of_root_go_to_the_owner_of_the_directory(tmp_path):
    """The service can open what an administrator's command made, and nothing outside is touched."""
    outside = tmp_path / "outside"
    outside.touch()
    data = tmp_path / "data"
    (data / "spool").mkdir(parents=True)
    (data / "spool" / "mail").touch()
    (data / "link").symlink_to(outside)
    os.chown(data, 12_345, 12_345)
    done = veltrix(tmp_path, "key", "create", "--organizer", "acme", "--data", str(data))
    assert done.returncode == 0, done.stderr
    made = [data / "access.db", data / "spool", data / "spool" / "mail"]
    assert {(each.stat().st_uid, each.stat().st_gid) for each in made} == {(12_345, 12_345)}
    assert outside.stat().st_uid == 0
    hand_over(tmp_path / "missing")
