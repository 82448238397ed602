"""CLI commands use the configuration and data directory of the system-wide service."""

import pytest

from veltrix.config import load


def test_system_config_is_used_unless_user_has_one(tmp_path):
    system = tmp_path / "system.toml"
    home = tmp_path / "home"
    system.write_text('[data]\ndirectory = "/var/lib/veltrix"\n')
    loaded = load(environ={"HOME": str(home)}, system=system)
    assert (loaded.file, str(loaded.config.data.directory)) == (system, "/var/lib/veltrix")
    user_config = home / ".config" / "veltrix" / "veltrix.toml"
    user_config.parent.mkdir(parents=True)
    user_config.touch()
    assert load(environ={"HOME": str(home)}, system=system).file == user_config


@pytest.mark.parametrize("command", ["key create", "member invite"])
def test_no_second_data_directory_is_made_by_accident(tmp_path, command, run_in_process, monkeypatch):
    """Keys and links from a new data directory would not work with the system-wide service."""
    monkeypatch.setattr("veltrix.cli.common.options.SERVED_FROM", (tmp_path,))
    result = run_in_process(*command.split(), "--organizer", "acme")
    assert result.returncode == 2
    assert "there is no data" in result.stderr
    assert not (tmp_path / ".local").exists()
