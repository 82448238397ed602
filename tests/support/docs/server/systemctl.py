#!/usr/bin/python3
"""A minimal systemctl replacement that runs the units in /etc/systemd/system with their user and
variables.
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

UNITS = Path("/etc/systemd/system")
LOG = Path(__file__).parents[1] / "log"


def start(name):
    """Start a unit. Wait for a oneshot unit to exit, and for any other to log that it is serving."""
    lines = (UNITS / f"{name}.service").read_text().splitlines()
    unit = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
    user = unit["User"]
    state = Path("/var/lib") / unit.get("StateDirectory", "veltrix")
    state.mkdir(mode=0o700, exist_ok=True)
    if state.owner() != user:  # then systemd changes the owner of everything in it
        for path in (state, *state.rglob("*")):
            shutil.chown(path, user, user)
    extra = dict(assignment.split("=", 1) for assignment in shlex.split(unit.get("Environment", "")))
    environment = {
        "PATH": "/usr/bin:/bin",
        "HOME": str(state),
        "PYTHONPATH": os.environ["PYTHONPATH"],
    } | extra
    command = ["/usr/sbin/runuser", "-u", user, "--", *shlex.split(unit["ExecStart"])]
    with (LOG / name).open("ab") as log:
        process = subprocess.Popen(command, env=environment, cwd="/", stdout=log, stderr=log)
    if unit["Type"] == "oneshot":
        return process.wait()
    (LOG / f"{name}.pid").write_text(str(process.pid))
    return wait_for(LOG / name, b'"serving"', process)


def wait_for(log, text, process):
    """Wait until the log contains `text`, or exit if the process dies first."""
    while text not in log.read_bytes():
        if process.poll() is not None:
            sys.exit(f"{log.name} ended:\n{log.read_text()}")
        time.sleep(0.1)


def stop(name):
    """Terminate a unit's process and wait for it to exit."""
    process = int((LOG / f"{name}.pid").read_text())
    os.kill(process, signal.SIGTERM)
    while Path(f"/proc/{process}/cmdline").exists() and Path(f"/proc/{process}/cmdline").read_bytes():
        time.sleep(0.1)
    (LOG / name).unlink()


verb, *names = [word for word in sys.argv[1:] if not word.startswith("--")]
for name in names:
    if name.endswith(".timer"):
        assert (UNITS / name).is_file()
    elif verb in ("start", "enable", "restart"):
        if code := start(name.removesuffix(".service")):
            sys.exit(code)
    elif verb == "stop":
        stop(name)
    else:
        sys.exit(f"systemctl {verb} is not known here")
