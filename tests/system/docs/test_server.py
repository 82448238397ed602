"""Runs the commands of the single-server guide, docs/operators/index.md, on a fresh Debian system.

The system has no network, so local fakes provide certificates and mail.
"""

import json
import re
import shutil

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.docs import pages
from tests.support.docs.server.commands import commands
from tests.support.docs.server.debian import HERE, debian, install, start
from tests.support.docs.server.machine import build_wheel
from tests.support.paths import ROOT
from tests.support.programs import installed, program
from veltrix.ops.server_setup.plan import PACKAGES

START_FAKE_SERVERS = """
PEBBLE_VA_NOSLEEP=1 authority/pebble -config authority/pebble.json &
python3 mailbox.py &
"""
LOCAL_MAIL = " --smtp-host 127.0.0.1 --smtp-user me --set smtp.port=2525 --set smtp.security=none"
SECOND_RUN = """
echo '# ours' | tee -a /etc/veltrix/veltrix.toml /etc/caddy/Caddyfile /etc/systemd/system/veltrix.service
setup='veltrix setup tickets.example.org you@example.org --replica /mnt/backup/tickets --yes'
echo n | ${setup% --yes} && exit 1
test ! -e /mnt/backup
$setup
grep -c '# ours' /etc/veltrix/veltrix.toml /etc/caddy/Caddyfile /etc/systemd/system/veltrix.service
"""
"""Shell script that edits three configuration files and repeats the setup, which must keep the edits.

A first attempt, without `--yes` and answered with "n", must fail and create nothing.
"""
LOST_DISK = """
veltrix vault save-key --no-verify > saved-key
systemctl stop veltrix && rm -r /var/lib/veltrix
$setup && exit 1
veltrix restore --replica --master-key saved-key
veltrix restore --held-notices drop
$setup
"""
"""Shell script that deletes the data. The setup must then fail until the replica is restored."""
# A systemd drop-in that runs Caddy on a copy of its configuration, with the test certificate authority added.
CADDY_WITH_PEBBLE = r"""
[Service]
ExecStartPre=sh -c "sed '/^{/r /etc/caddy/pebble' /etc/caddy/Caddyfile > /tmp/Caddyfile"
ExecStart=
ExecStart=caddy run --config /tmp/Caddyfile --adapter caddyfile
ExecReload=
"""
FINAL_CHECKS = """
link=$(veltrix member invite --organizer acme --json | grep -o 'https://[^"]*')
curl --fail --silent --insecure "$link" | grep -q '<form'
curl --silent --insecure --output /dev/null --write-out 'metrics %{http_code}\\n' https://tickets.example.org/metrics
openssl s_client -connect tickets.example.org:443 < /dev/null 2> /dev/null | grep issuer
find /var/lib/veltrix ! -user veltrix | sed 's/^/not of the service: /'
"""


def install_pebble(system):
    """Install Pebble, a test ACME server like Let's Encrypt, and configure Caddy to use it."""
    folder = system / "root" / "authority"
    folder.mkdir()
    shutil.copy(installed("pebble") / "usr/bin/pebble", folder)
    Authority(folder).issue("pebble")
    settings = {
        "listenAddress": "127.0.0.1:14000",
        "managementListenAddress": "127.0.0.1:15000",
        "certificate": "/root/authority/pebble.pem",
        "privateKey": "/root/authority/pebble.key",
        "httpPort": 80,
        "tlsPort": 443,
    }
    (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
    caddy, drop_ins = system / "etc/caddy", system / "etc/systemd/system/caddy.service.d"
    caddy.mkdir()
    drop_ins.mkdir()
    shutil.copyfile(folder / "authority.pem", caddy / "authority.pem")
    (caddy / "pebble").write_text(
        "acme_ca https://127.0.0.1:14000/dir\nacme_ca_root /etc/caddy/authority.pem\n"
    )
    (drop_ins / "pebble.conf").write_text(CADDY_WITH_PEBBLE)


@pytest.mark.slow
@pytest.mark.timeout(5400)
def test_guide_installs_updates_and_restores_a_server(tmp_path):
    with debian(tmp_path / "debian") as system:
        home = system / "root"
        wheel = build_wheel(ROOT, home)
        installation, setup = commands("operators/index.md", wheel.name)
        update, rollback = commands("operators/updating.md", wheel.name)
        # The running machine has no network, so the downloads of `veltrix setup` are made beforehand.
        install(system, f"{installation}\napt-get install --yes --download-only {' '.join(PACKAGES)}")
        shutil.copy(program("litestream"), system / "usr/local/bin")
        install_pebble(system)
        shutil.copy(HERE / "mailbox.py", home)
        (system / "etc" / "hosts").write_text("127.0.0.1 localhost tickets.example.org mail.example.org\n")
        setup = setup.strip() + LOCAL_MAIL  # the later options win
        steps = (
            START_FAKE_SERVERS,
            f"printf 'y\\ns3cret\\n' | {setup}",
            update,
            rollback,
            SECOND_RUN,
            LOST_DISK,
            FINAL_CHECKS,
        )
        output = start(system, "\n".join(steps))
    assert "is fit for production" in output
    # The setup succeeds three times. The last two runs, in `SECOND_RUN` and `LOST_DISK`, have a replica.
    assert output.count("The deployment works") == 3
    assert output.count("✓ replica: complete until") == 2
    # `grep -c` prints "<file>:1" for each file that still has its edit.
    assert len(re.findall("^/etc/.*:1$", output, flags=re.MULTILINE)) == 3, "the operator's changes stay"
    assert "is empty, but replica.url has a replica" in output
    assert re.search(r"https://tickets\.example\.org/console/sign-in/\w+", output)
    assert "metrics 404" in output
    assert "Pebble Intermediate" in output
    assert re.search("^not of the service", output, flags=re.MULTILINE) is None


def test_the_guide_has_at_most_eight_commands():
    """The count includes building and copying the package."""
    blocks = pages.blocks(pages.read(pages.DOCS / "operators/index.md"))
    assert 0 < sum(len(block.text.replace("\\\n", "").strip().splitlines()) for block in blocks) <= 8
