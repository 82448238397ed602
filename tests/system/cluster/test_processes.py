"""The local cluster's registry of background processes, which outlive the command that started them."""

import json
import os
import signal
import sys
from pathlib import Path

from veltrix.lab.cluster.processes import Process, Registry, find, process_tree, stop_all

SLEEP = [sys.executable, "-c", "import time; print('up', flush=True); time.sleep(600)"]


def test_started_process_can_be_found_paused_and_stopped(tmp_path: Path):
    started = Registry(tmp_path).start("sleeper", SLEEP, tmp_path)
    registry = Registry(tmp_path)
    assert registry.find("sleeper") == started
    assert started.state == "running"
    assert started.send(signal.SIGSTOP)
    while started.state == "running":
        pass  # the signal is on its way
    assert started.state == "paused"
    stop_all([started], signal.SIGTERM, timeout_s=5.0)  # must also stop a paused process
    assert started.state == ""
    assert registry.find("sleeper") is None
    assert registry.should_be_running("sleeper")  # still expected to run until it is forgotten
    registry.forget("sleeper")
    assert not registry.should_be_running("sleeper")


def test_niceness_applies_to_the_process_and_its_autogroup(tmp_path: Path):
    started = Registry(tmp_path).start("modest", SLEEP, tmp_path, niceness=10)
    try:
        assert os.getpriority(os.PRIO_PROCESS, started.pid) > os.getpriority(os.PRIO_PROCESS, 0)
        autogroup = Path(f"/proc/{started.pid}/autogroup")
        assert not autogroup.exists() or autogroup.read_text().split()[-1] == "10"
    finally:
        stop_all([started], signal.SIGKILL, timeout_s=5.0)


def test_stale_pid_file_does_not_signal_a_process_that_reused_the_pid(tmp_path: Path):
    registry = Registry(tmp_path)
    unrelated = registry.start("stranger", SLEEP, tmp_path)
    try:
        stale = Process(unrelated.pid, "1")
        (tmp_path / "run" / "gone.json").write_text(json.dumps(stale._asdict()))
        assert registry.find("gone") is None
        assert not stale.send(signal.SIGKILL)
        assert unrelated.state == "running"
    finally:
        stop_all([unrelated], signal.SIGKILL, timeout_s=5.0)


def test_process_tree_includes_the_root_and_its_child(tmp_path: Path):
    child = f"import subprocess, sys, time; subprocess.Popen({SLEEP!r}); time.sleep(600)"
    registry = Registry(tmp_path)
    root = registry.start("root", [sys.executable, "-c", child], tmp_path)
    while b"up" not in registry.log("root").read_bytes():
        assert root.state == "running"
    members = process_tree(root)
    stop_all(members, signal.SIGKILL, timeout_s=5.0)
    assert len(members) == 2
    assert members[0] == root
    assert not any(find(member.pid) for member in members)


def test_log_tail_shows_only_output_since_the_last_start(tmp_path: Path):
    registry = Registry(tmp_path)
    for word in ("first", "second"):
        process = registry.start("brief", [sys.executable, "-c", f"print({word!r})"], tmp_path)
        assert process.wait_for_exit(30)
    assert registry.log_tail("brief") == "second"
    assert registry.log_tail("brief", since=0) == "first\nsecond"
