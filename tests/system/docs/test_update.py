"""Who has the last release updates as the manual says, finds everything again, and can go back."""

import io
import json
import re
import subprocess
import zipfile

import pytest

from tests.support.cluster.releases import RELEASES
from tests.support.docs import pages
from tests.support.docs.server.commands import commands
from tests.support.docs.server.machine import build_wheel, needs_root, run_as_root
from tests.support.engines import unavailable
from tests.support.paths import ROOT
from tests.support.released.stored import PREVIOUS_RELEASE, Asked, Corrected, differences, unexplained
from veltrix import __version__

PREVIOUS = PREVIOUS_RELEASE.folder.name
SETTINGS = f"""
[data]
directory = "/var/lib/veltrix"
[http]
public_url = "https://tickets.example.org"
trusted_proxies = ["127.0.0.1/32"]
[draws]
test_beacon_key = "{PREVIOUS_RELEASE.beacon_key("embedded")}"
[payments]
stripe_url = "http://127.0.0.1:1"  # the release's data has an account; no provider answers
"""
RESTORE = [
    Corrected("organizers check what a restore may have lost", r".*/restore-tasks"),
    Corrected("open refunds may have been sent", field=r"items\[\]\.unconfirmed", before=False, today=True),
]


def released(folder):
    """The files of the last release."""
    command = ["git", "archive", "--format=zip", RELEASES[PREVIOUS]]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if done.returncode:
        unavailable(f"the update from {PREVIOUS} needs a checkout with history: git fetch --unshallow")
    with zipfile.ZipFile(io.BytesIO(done.stdout)) as archive:
        archive.extractall(folder)


def install(manual):
    """The commands of its manual that install it, with data and with settings that need no mail server."""
    blocks = pages.blocks(manual.read_text(encoding="utf-8"))
    name, files, *_ = [each.text for each in blocks if "server" in each.info]
    settings = "install -g veltrix -m 640 veltrix.toml /etc/veltrix/veltrix.toml"
    data = "chown -R veltrix: /var/lib/veltrix"
    return "\n".join([name, files, settings, data, "systemctl enable --now veltrix.service"])


def answers(file):
    """What tests/support/docs/server/ask.py has written."""
    return {Asked(who, path): answer for who, path, answer in json.loads(file.read_text(encoding="utf-8"))}


@pytest.mark.slow
@pytest.mark.timeout(5400)
def test_the_last_release_is_updated_and_put_back(tmp_path):
    """Events, people, tickets and settings are the same with the new version, and again with the old one."""
    needs_root()
    released(tmp_path / "old")
    build_wheel(tmp_path / "old", tmp_path)
    new = build_wheel(ROOT, tmp_path / "old")
    (tmp_path / "veltrix.toml").write_text(SETTINGS)
    data = tmp_path / "machine" / "lib" / "veltrix"
    data.mkdir(parents=True)
    PREVIOUS_RELEASE.unpack_embedded(data)
    update, back = commands("operators/updating.md", new.name, "Update one machine")
    ask = "/opt/veltrix/bin/veltrix --version; $TOOLS/python-with-tests -m tests.support.docs.server.ask"
    steps = [
        install(tmp_path / "old" / "docs" / "operators" / "index.md"),
        f"{ask} before.json",
        f"cp old/{new.name} .",
        update,
        f"{ask} after.json",
        back,
        f"{ask} back.json",
    ]
    said = run_as_root(tmp_path, "\n".join(steps))
    before, after, back = [answers(tmp_path / f"{name}.json") for name in ("before", "after", "back")]
    assert re.findall(r"^veltrix (\d\S+)", said, re.MULTILINE) == [
        PREVIOUS,
        __version__,  # the last step of the update
        __version__,
        PREVIOUS,
    ]
    assert "PASS" in said and "VERDICT OPEN" in said
    assert sum(answer.get("pages", []) != [] for answer in before.values() if isinstance(answer, dict)) > 0
    assert unexplained(before, after) == ""
    assert [
        str(change)
        for change in differences(before, back)
        if not any(entry.explains(change) for entry in RESTORE)
    ] == []
