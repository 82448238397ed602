"""Updates the previous release to this version and rolls it back, with the manual's commands.

The same requests are sent before the update, after it and after the rollback. The responses must be equal,
except for the differences that an `ExpectedChange` entry allows and explains.
"""

import io
import re
import subprocess
import textwrap
import zipfile

import pytest

from tests.support.cluster.releases import RELEASES
from tests.support.docs.server.commands import commands
from tests.support.docs.server.server import LOCAL_MAIL, running_server, server_image
from tests.support.docs.server.snapshot import stable_snapshot
from tests.support.docs.server.wheel import build_wheel
from tests.support.engines import unavailable
from tests.support.paths import ROOT
from tests.support.released.stored import (
    PREVIOUS_RELEASE,
    ExpectedChange,
    differences,
    unexplained_differences,
)
from veltrix import __version__
from veltrix.cli.common.exit_codes import ExitCode

PREVIOUS = PREVIOUS_RELEASE.folder.name
SETTINGS = f"""
[draws]
test_beacon_key = "{PREVIOUS_RELEASE.beacon_key("embedded")}"
[payments]
stripe_url = "http://127.0.0.1:1"  # the release's data has an account; no provider answers
"""
FIRST_SETUP = f"""
useradd --system --home-dir /var/lib/veltrix veltrix
chown -R veltrix: /var/lib/veltrix && chmod -R go= /var/lib/veltrix
echo s3cret | /opt/veltrix/bin/veltrix setup tickets.example.org you@example.org {LOCAL_MAIL} \\
  --replica /mnt/backup/tickets --yes
"""
SALES_PAUSED = "a restore pauses online sales if the payment provider does not respond"
EVENTS = r"/v1/events(/\w+(/(reschedule|postpone)-impact)?|\?.*)"
EXPECTED_RESTORE_CHANGES = [
    ExpectedChange(SALES_PAUSED, EVENTS, r"(items\[\]\.|event\.)?status", before="open", today="closed"),
    ExpectedChange(SALES_PAUSED, EVENTS, r"(items\[\]\.|event\.)?(version|changed_at)"),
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


def update_with_a_unit_that_prevents_the_start(server, update):
    folder = "/etc/systemd/system/veltrix.service.d"
    server.run(
        f"mkdir -p {folder}; printf '[Service]\\nSystemCallFilter=~@privileged\\n' > {folder}/own.conf"
    )
    output = server.run(update, exit_code=ExitCode.UNAVAILABLE)
    assert "add the line SystemCallFilter=@setuid" in output and "Going back" not in output
    server.run(f"echo SystemCallFilter=@setuid >> {folder}/own.conf; ! systemctl is-active veltrix")


def update_with_a_failing_backup(server):
    server.run("chmod 500 /var/backups/veltrix")
    output = server.run("echo y | veltrix setup", exit_code=ExitCode.UNAVAILABLE)
    assert "its data is unchanged" in output and "Going back" not in output
    server.run("chmod 700 /var/backups/veltrix; ! systemctl is-active veltrix")


@pytest.mark.slow
@pytest.mark.timeout(5400)
async def test_data_is_unchanged_after_an_update_and_after_a_rollback(tmp_path):
    extract_previous_release(tmp_path / "old")
    old_wheel, new_wheel = build_wheel(tmp_path / "old", tmp_path), build_wheel(ROOT, tmp_path)
    update, rollback = commands("operators/updating.md", "Update one machine")
    with server_image(tmp_path / "debian", old_wheel, new_wheel) as image:
        for directory in ("etc/veltrix", "var/lib/veltrix"):
            (image / directory).mkdir()
        (image / "etc/veltrix/veltrix.toml").write_text(SETTINGS)
        PREVIOUS_RELEASE.unpack_embedded(image / "var/lib/veltrix")
        async with running_server(tmp_path / "machine", image) as server:
            # Each setup fails its check of the payment provider, and must leave the server running.
            server.run(FIRST_SETUP, exit_code=1)
            server.run("curl --silent --retry 8 --retry-all-errors https://tickets.example.org/livez")
            before = await stable_snapshot(server.client)

            update_with_a_unit_that_prevents_the_start(server, f"NEW={new_wheel.name}; echo y | ({update})")
            update_with_a_failing_backup(server)
            output = server.run("echo y | veltrix setup", exit_code=1)
            assert "VERDICT PASS" in output and "✓ public_address" in output and "✓ replica" in output
            assert "Keep your" not in output and "Set in" not in output
            assert textwrap.indent(rollback.strip(), "  ") in output
            assert __version__ in server.run("veltrix --version")
            assert "Back up" not in server.run("echo n | veltrix setup || true")
            after = await stable_snapshot(server.client)

            assert "VERDICT OPEN" in server.run(f"OLD={old_wheel.name}; {rollback}")
            assert f"veltrix {PREVIOUS}" in server.run("veltrix --version")
            rolled_back = await stable_snapshot(server.client)
    assert (
        sum(response.get("pages", []) != [] for response in before.values() if isinstance(response, dict)) > 0
    )
    assert unexplained_differences(before, after) == ""
    assert [
        str(change)
        for change in differences(before, rolled_back)
        if not any(entry.explains(change) for entry in EXPECTED_RESTORE_CHANGES)
    ] == []
    changed_events = {
        re.search(r"evt_\w+", f"{change.path} {change.about}")[0]
        for change in differences(before, rolled_back)
        if re.fullmatch(EVENTS, change.path)
    }
    assert changed_events
    assert changed_events <= {
        event["id"]
        for request, event in before.items()
        if re.fullmatch(r"/v1/events/\w+", request.path) and (event.get("payment") or {}).get("online")
    }
