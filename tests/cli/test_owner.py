"""Commands find the platform of a machine, and leave it usable."""

import os

import pytest

from tests.support.cli.console import veltrix
from veltrix.cli.owner import hand_over
from veltrix.config import load


def test_commands_find_the_configuration_of_the_service(tmp_path):
    """Unless the user has one, that of the machine is used, and with it the data directory."""
    system, home = tmp_path / "system.toml", tmp_path / "home"
    system.write_text('[data]\ndirectory = "/var/lib/veltrix"\n')
    loaded = load(environ={"HOME": str(home)}, system=system)
    assert (loaded.file, str(loaded.config.data.directory)) == (system, "/var/lib/veltrix")
    own = home / ".config" / "veltrix" / "veltrix.toml"
    own.parent.mkdir(parents=True)
    own.touch()
    assert load(environ={"HOME": str(home)}, system=system).file == own


@pytest.mark.parametrize("command", ["key create", "member invite"])
def test_no_second_data_directory_is_made_by_accident(tmp_path, command, here, monkeypatch):
    """Beside a platform that the system starts, keys and links of a new one would not work."""
    monkeypatch.setattr("veltrix.cli.options.SERVED_FROM", (tmp_path,))
    done = here(*command.split(), "--organizer", "acme")
    assert done.returncode == 2
    assert "there is no data" in done.stderr
    assert not (tmp_path / ".local").exists()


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
