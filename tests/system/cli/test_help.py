"""Tests the top-level help page and `veltrix event list`."""

import json
import subprocess
import sys
from datetime import datetime

from typer.main import get_command

from veltrix.cli.app import app, with_commands


def test_help_lists_every_command_without_importing_it(run_in_process):
    commands = get_command(app).commands
    lazy_app = get_command(with_commands(()))
    assert sorted(lazy_app.commands) == sorted(commands)
    for name, command in lazy_app.commands.items():
        assert command.get_short_help_str(200) == commands[name].get_short_help_str(200)
    script = (
        "import sys; from veltrix.cli.app import with_commands; with_commands({'key'}); print(*sys.modules)"
    )
    loaded = subprocess.run(
        [sys.executable, "-c", script], check=True, capture_output=True, text=True
    ).stdout.split()
    assert "veltrix.cli.keys" in loaded
    assert not {
        "veltrix.cli.lab.simulate",
        "veltrix.domain.decider",
        "veltrix.formats.encoding.wire",
        "rich",
    } & set(loaded)


async def test_event_list_shows_tickets_taken_and_local_start_time(shared_platform):
    event = await shared_platform.open_event(await shared_platform.key())
    code, listed = await shared_platform.run("event", "list", "--json")
    assert code == 0, listed
    (row,) = [item for item in json.loads(listed) if item["id"] == event]
    assert row["taken"] == 0
    code, table = await shared_platform.run("event", "list")
    starts_at = row["starts_at"]
    assert datetime.fromisoformat(starts_at).utcoffset(), "the time must be in the event's time zone"
    assert f"{starts_at[:10]} {starts_at[11:16]}" in table
