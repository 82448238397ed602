"""The help pages group the commands, and their examples can be typed."""

import json
import subprocess
import sys
from datetime import datetime

from typer.main import get_command

from veltrix.cli.app import app, with_commands


def test_the_first_page_knows_every_command(here):
    """Without importing any of them, which takes longer than all else. It says what they themselves say."""
    known = get_command(app).commands
    quick = get_command(with_commands(()))
    assert sorted(quick.commands) == sorted(known)
    for name, command in quick.commands.items():
        assert command.get_short_help_str(200) == known[name].get_short_help_str(200)
    script = (
        "import sys; from veltrix.cli.app import with_commands; with_commands({'key'}); print(*sys.modules)"
    )
    loaded = subprocess.run(
        [sys.executable, "-c", script], check=True, capture_output=True, text=True
    ).stdout.split()
    assert "veltrix.cli.keys" in loaded
    assert not {"veltrix.cli.lab.simulate", "veltrix.domain.decider", "veltrix.encoding.wire", "rich"} & set(
        loaded
    )


async def test_events_are_listed(shared_platform):
    """With how many tickets are taken."""
    event = await shared_platform.open_event(await shared_platform.key())
    code, listed = await shared_platform.run("event", "list", "--json")
    assert code == 0, listed
    (found,) = [each for each in json.loads(listed) if each["id"] == event]
    assert found["taken"] == 0
    code, table = await shared_platform.run("event", "list")
    begins = found["starts_at"]
    assert datetime.fromisoformat(begins).utcoffset(), "as it is announced: in the event's time zone"
    assert f"{begins[:10]} {begins[11:16]}" in table
