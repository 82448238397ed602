"""Before it converts data, `veltrix setup` makes sure that the new version can start.

Shell scripts stand in for `litestream` and `systemctl`. `tests/system/docs/test_update.py` has real systemd.
"""

import os
from contextlib import nullcontext

import pytest

from tests.support.paths import ROOT
from veltrix.adapters.sqlite.litestream.program import RELEASE
from veltrix.ops.setup.server import plan
from veltrix.ops.setup.server.settings import plan_settings
from veltrix.ops.setup.server.update import require_startable_units
from veltrix.ports.errors import Mismatch


@pytest.fixture
def install(tmp_path, monkeypatch):
    """A function that puts a program which prints `output` first on the PATH."""
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")

    def install(name, output):
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{output}'")
        (tmp_path / name).chmod(0o755)

    return install


@pytest.mark.parametrize(("version", "first_steps"), [("0.5.10", ["Download"]), (RELEASE, [])])
def test_litestream_and_the_units_come_before_the_backup(
    tmp_path, monkeypatch, install, version, first_steps
):
    install("litestream", version)
    monkeypatch.setattr(plan, "_SHARED", ROOT / "deploy")
    monkeypatch.setattr(plan, "_UNITS", tmp_path / "units")
    (tmp_path / "log.db").touch()
    options = {"data.directory": str(tmp_path), "replica.url": "/mnt/replica"}
    settings = plan_settings(tmp_path / "veltrix.toml", "", "", options)

    steps = [step.description for step in plan.plan(settings, lambda *_: "", lambda: None, has_domain=False)]

    before_stop = steps[
        steps.index("Run systemctl daemon-reload") + 1 : steps.index("Run systemctl stop veltrix")
    ]
    assert [step.split()[0] for step in before_stop] == [*first_steps, "Check"]


@pytest.mark.parametrize(
    ("system_calls", "can_start"),
    [
        ("~", True),
        ("~mount reboot", True),
        ("~mount setresuid", False),
        ("read setgid setresgid setresuid setuid write", True),
        ("read write", False),
    ],
)
def test_a_unit_must_allow_the_calls_that_start_a_child_process(install, system_calls, can_start):
    install("systemctl", system_calls)
    with nullcontext() if can_start else pytest.raises(Mismatch, match="SystemCallFilter=@setuid"):
        require_startable_units()
