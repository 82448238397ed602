"""What `veltrix setup` does before the installed version converts the data of an earlier version."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path
from typing import Final

from veltrix import __version__
from veltrix.app.data_directory import DataDirectory
from veltrix.app.problems.storage import LATEST_BACKUP
from veltrix.ports.errors import Mismatch, Unavailable

BACKUPS: Final = Path("/var/backups/veltrix")
_BEFORE: Final = BACKUPS / "before"
"""The file that names the backup from before the latest update."""
_SETUID_CALLS: Final = frozenset({"setgid", "setuid", "setresgid", "setresuid"})
"""The system calls of systemd's group `@setuid` with which uvloop starts a child process."""


def needs_update(data: DataDirectory) -> bool:
    """Return whether an earlier version used the data last. Raises `Mismatch` if a later release did."""
    if _release(data.version) > _release(__version__):
        raise Mismatch(
            f"{data.path} was converted by version {data.version}; install that version again, or restore "
            "the backup from before the update"
        )
    return data.log.exists() and data.version != __version__


def require_startable_units() -> None:
    """Raise `Mismatch` if a unit that the operator has kept or extended forbids starting child processes."""
    for unit in ("veltrix.service", "veltrix-backup.service"):
        line = ["systemctl", "show", "--value", "--property=SystemCallFilter", unit]
        shown = subprocess.run(line, capture_output=True, text=True, check=False).stdout.strip()  # noqa: S603 - our own arguments
        # systemd lists the allowed calls, or after a "~" the forbidden ones.
        calls = set(shown.removeprefix("~").split())
        if calls and (_SETUID_CALLS & calls if shown.startswith("~") else _SETUID_CALLS - calls):
            raise Mismatch(
                f"{unit} forbids system calls that Veltrix needs, so the data is unchanged; add the line "
                f"SystemCallFilter=@setuid after the other filters that `systemctl cat {unit}` shows, and "
                "run veltrix setup again"
            )


def back_up_before_update(data: DataDirectory) -> None:
    """Run the nightly backup, which only reads the data. Raises `Unavailable` without a new, good backup."""
    earlier = _latest_backup(data)
    # `systemctl start` would only wait for a running backup, which lacks the latest orders.
    subprocess.call(["systemctl", "restart", "veltrix-backup"])  # noqa: S607 - its directory varies
    if (backup := _latest_backup(data)) == earlier:
        raise Unavailable(
            "the backup failed, so Veltrix stays stopped and its data is unchanged; remove the cause that "
            "`journalctl -u veltrix-backup` names and run veltrix setup again, or install the previous "
            "package and run `systemctl start veltrix`"
        )
    _BEFORE.write_text(backup, "utf-8")


def rollback_instructions(data: DataDirectory) -> str:
    directory = shlex.quote(str(data.path))
    return f"""\
Going back to the previous version loses every order and change since this update.
If you must, set OLD to the file of the previous package, and run:

  systemctl stop veltrix &&
    /opt/veltrix/bin/pip install "$OLD" &&
    mv -T --backup=numbered {directory} {directory}.new &&
    install -d -o veltrix -g veltrix -m 700 {directory} &&
    veltrix restore --from "$(cat {_BEFORE})" &&
    systemctl start veltrix
"""


def _latest_backup(data: DataDirectory) -> str:
    file = data.path / LATEST_BACKUP
    return file.read_text("utf-8") if file.exists() else ""


def _release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:3]]
