#!/usr/bin/python3
"""Starts and stops what the units in /etc/systemd/system say, as their user and with their variables."""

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
    """Run its command: to its end, or until it is stopped."""
    lines = (UNITS / f"{name}.service").read_text().splitlines()
    unit = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
    user = unit["User"]
    state = Path("/var/lib") / unit.get("StateDirectory", "veltrix")
    state.mkdir(mode=0o700, exist_ok=True)
    if state.owner() != user:  # then systemd changes the owner of everything in it
        for each in (state, *state.rglob("*")):
            shutil.chown(each, user, user)
    own = dict(each.split("=", 1) for each in shlex.split(unit.get("Environment", "")))
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(state), "PYTHONPATH": os.environ["PYTHONPATH"]} | own
    command = ["/usr/sbin/runuser", "-u", user, "--", *shlex.split(unit["ExecStart"])]
    with (LOG / name).open("ab") as log:
        process = subprocess.Popen(command, env=environment, cwd="/", stdout=log, stderr=log)
    if unit["Type"] == "oneshot":
        return process.wait()
    (LOG / f"{name}.pid").write_text(str(process.pid))
    return wait_for(LOG / name, b'"serving"', process)


def wait_for(log, text, process):
    """Until the log has it."""
    while text not in log.read_bytes():
        if process.poll() is not None:
            sys.exit(f"{log.name} ended:\n{log.read_text()}")
        time.sleep(0.1)


def stop(name):
    """End it, and wait until it has ended."""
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
