"""docs/operators/index.md leads from an empty machine to a platform that sells tickets."""

import json
import re
import shutil

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.docs.server.commands import commands
from tests.support.docs.server.debian import HERE, debian, install, start
from tests.support.docs.server.machine import build_wheel
from tests.support.engines import unavailable
from tests.support.paths import ROOT

BEFORE = """
PEBBLE_VA_NOSLEEP=1 authority/pebble -config authority/pebble.json &
python3 mailbox.py &
"""
AFTERWARDS = """
link=$(veltrix member invite --organizer acme --json | grep -o 'https://[^"]*')
curl --fail --silent --insecure "$link" | grep -q '<form'
curl --silent --insecure --output /dev/null --write-out 'metrics %{http_code}\\n' https://tickets.example.org/metrics
openssl s_client -connect tickets.example.org:443 < /dev/null 2> /dev/null | grep issuer
find /var/lib/veltrix ! -user veltrix | sed 's/^/not of the service: /'
"""


def authority(system, engine_tools):
    """Pebble, which issues certificates as Let's Encrypt does, to who answers at ports 80 and 443."""
    program = engine_tools.own / "bin" / "pebble"
    if not program.exists():
        unavailable("certificates: Pebble is missing (make engines builds it)")
    folder = system / "root" / "authority"
    folder.mkdir()
    shutil.copy(program, folder)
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
    shutil.copyfile(folder / "authority.pem", system / "etc" / "caddy" / "authority.pem")
    site = system / "etc" / "caddy" / "Caddyfile"
    here = "acme_ca https://127.0.0.1:14000/dir\nacme_ca_root /etc/caddy/authority.pem"
    site.write_text(site.read_text().replace("\n{\n", f"\n{{\n{here}\n", 1))


@pytest.mark.slow
@pytest.mark.timeout(5400)
def test_the_page_works_as_it_is_printed(tmp_path, engine_tools):
    """Every command, on a new Debian: install, certificate, mail, backup, update and the way back."""
    with debian(tmp_path / "debian") as system:
        home = system / "root"
        wheel = build_wheel(ROOT, home)
        name, setup, *others = commands("operators/index.md", wheel.name)
        update, go_back = commands("operators/updating.md", wheel.name)
        install(system, name + setup)
        authority(system, engine_tools)
        shutil.copy(HERE / "mailbox.py", home)
        shutil.copy(HERE / "nano.py", system / "usr" / "local" / "bin" / "nano")  # what a reader types
        (system / "usr" / "local" / "bin" / "nano").chmod(0o755)
        (system / "etc" / "hosts").write_text("127.0.0.1 localhost tickets.example.org mail.example.org\n")
        said = start(system, "\n".join([BEFORE, *others, update, go_back, AFTERWARDS]))
    assert "is fit for production" in said
    assert said.count("The deployment works") == 1
    assert re.search(r"https://tickets\.example\.org/console/sign-in/\w+", said)
    assert "metrics 404" in said
    assert "Pebble Intermediate" in said
    assert re.search("^not of the service", said, flags=re.MULTILINE) is None
