"""Tests that the commands suggested by `veltrix restore` are safe to copy and paste.

A restore puts notices (outgoing mails and webhooks) on hold, and prints commands to send or drop them. The
report differs if some notices have yet to be created (`unplanned`).
"""

import re

import pytest

from veltrix.cli.maintenance import _print_restore
from veltrix.config import load
from veltrix.ops.restoring.repair import RestoreReport


@pytest.mark.parametrize("unplanned", [0, 1])
def test_commands_for_held_notices_name_the_restored_directory(tmp_path, capsys, unplanned):
    """After a trial restore, a command without `--data` would send or drop the live server's mails."""
    config = load(environ={"HOME": str(tmp_path), "VELTRIX_DATA_DIRECTORY": str(tmp_path / "a copy")}).config
    _print_restore(RestoreReport(held=2, unplanned=unplanned, audit="PASS"), config, as_json=False)
    commands = re.findall(r"`(veltrix .*?)`", capsys.readouterr().out)
    assert commands
    assert all(command.endswith(f" --data '{tmp_path}/a copy'") for command in commands), commands
