"""Commands find the platform of a machine, and leave it usable."""

import pytest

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
    monkeypatch.setattr("veltrix.cli.common.options.SERVED_FROM", (tmp_path,))
    done = here(*command.split(), "--organizer", "acme")
    assert done.returncode == 2
    assert "there is no data" in done.stderr
    assert not (tmp_path / ".local").exists()
