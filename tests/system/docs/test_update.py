"""Updates the previous release to this version and rolls it back, with the manual's commands.

The same requests are sent before the update, after it and after the rollback. The responses must be equal,
except for the differences that an `ExpectedChange` entry allows and explains.
"""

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
from tests.support.released.stored import (
    PREVIOUS_RELEASE,
    ExpectedChange,
    RequestKey,
    differences,
    unexplained_differences,
)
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
EXPECTED_UPDATE_CHANGES: list[ExpectedChange] = []
SALES_PAUSED = "a restore pauses online sales if the payment provider does not respond"
EVENTS = r"/v1/events(/\w+|\?.*)"
EXPECTED_RESTORE_CHANGES = [
    ExpectedChange(SALES_PAUSED, EVENTS, r"(items\[\]\.)?status", before="open", today="closed"),
    ExpectedChange(SALES_PAUSED, EVENTS, r"(items\[\]\.)?(version|changed_at)"),
    ExpectedChange(SALES_PAUSED, r".*/other-dates\?.*", r"items\[\]", today=None),
    ExpectedChange("organizers check what a restore may have lost", r".*/restore-tasks"),
    ExpectedChange(
        "open refunds may have been sent", field=r"items\[\]\.unconfirmed", before=False, today=True
    ),
]


def extract_previous_release(folder):
    command = ["git", "archive", "--format=zip", RELEASES[PREVIOUS]]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if result.returncode:
        unavailable("the Git history, which a shallow clone lacks")
    with zipfile.ZipFile(io.BytesIO(result.stdout)) as archive:
        archive.extractall(folder)


def install_script(manual):
    """Return the old manual's installation commands, adapted to existing data and no mail server."""
    blocks = pages.blocks(manual.read_text(encoding="utf-8"))
    name, files, *_ = [block.text for block in blocks if "server" in block.info]
    settings = "install -g veltrix -m 640 veltrix.toml /etc/veltrix/veltrix.toml"
    data = "chown -R veltrix: /var/lib/veltrix"
    return "\n".join([name, files, settings, data, "systemctl enable --now veltrix.service"])


def load_responses(file):
    """Load the responses that tests/support/docs/server/ask.py recorded."""
    return {
        RequestKey(user, path): response
        for user, path, response in json.loads(file.read_text(encoding="utf-8"))
    }


@pytest.mark.slow
@pytest.mark.timeout(5400)
def test_data_is_unchanged_after_an_update_and_after_a_rollback(tmp_path):
    needs_root()
    extract_previous_release(tmp_path / "old")
    build_wheel(tmp_path / "old", tmp_path)
    new_wheel = build_wheel(ROOT, tmp_path / "old")
    (tmp_path / "veltrix.toml").write_text(SETTINGS)
    data = tmp_path / "machine" / "lib" / "veltrix"
    data.mkdir(parents=True)
    PREVIOUS_RELEASE.unpack_embedded(data)
    update, rollback = commands("operators/updating.md", new_wheel.name, "Update one machine")
    record_responses = (
        "/opt/veltrix/bin/veltrix --version; $TOOLS/python-with-tests -m tests.support.docs.server.ask"
    )
    steps = [
        install_script(tmp_path / "old" / "docs" / "operators" / "index.md"),
        f"{record_responses} before.json",
        f"cp old/{new_wheel.name} .",
        update,
        f"{record_responses} after.json",
        rollback,
        f"{record_responses} back.json",
    ]
    output = run_as_root(tmp_path, "\n".join(steps))
    before, after, rolled_back = [
        load_responses(tmp_path / f"{name}.json") for name in ("before", "after", "back")
    ]
    assert re.findall(r"^veltrix (\d\S+)", output, re.MULTILINE) == [
        PREVIOUS,
        __version__,  # the last step of the update
        __version__,
        PREVIOUS,
    ]
    assert "PASS" in output and "VERDICT OPEN" in output
    assert (
        sum(response.get("pages", []) != [] for response in before.values() if isinstance(response, dict)) > 0
    )
    assert unexplained_differences(before, after, EXPECTED_UPDATE_CHANGES) == ""
    assert [
        str(change)
        for change in differences(before, rolled_back)
        if not any(entry.explains(change) for entry in EXPECTED_RESTORE_CHANGES)
    ] == []
    changed_events = {change.path for change in differences(before, rolled_back) if change.field == "version"}
    assert all(event["payment"]["online"] for key, event in before.items() if key.path in changed_events)
