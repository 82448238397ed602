"""Tests for the parts of `veltrix setup` that need no server: planning changes to the settings file, and
installing Litestream, which replicates SQLite.

`tests/system/docs/test_server.py` runs the whole command.
"""

import platform
import tarfile
from hashlib import sha256

import pytest

from tests.support.paths import ROOT
from veltrix.config import ConfigError, load
from veltrix.ops.server_setup import litestream
from veltrix.ops.server_setup.settings import plan_settings
from veltrix.ports.errors import Mismatch, Unavailable

DOMAIN_AND_EMAIL = "tickets.example.org", "you@example.org"
SMTP_SETTINGS = {"smtp.host": "mail.example.org", "smtp.username": "tickets@example.org", "smtp.port": "2525"}


def test_planning_settings_is_idempotent_and_keeps_existing_lines(tmp_path):
    file = tmp_path / "veltrix.toml"
    own_lines = ["[http] # ours", 'public_url = "https://example.org"', "port = 9000"]
    file.write_text("\n".join(own_lines))

    change = plan_settings(file, *DOMAIN_AND_EMAIL, SMTP_SETTINGS)
    file.write_text(change.text)
    change.passwords["smtp"].write_text("secret\n")

    config = load(file, environ={}).config
    assert set(own_lines) < set(change.text.splitlines())
    assert change.ignored_keys == ["http.public_url"]
    assert config.http.trusted_proxies == ("127.0.0.1/32", "::1/128")
    assert config.smtp.port == 2525
    assert config.smtp.password.reveal() == "secret"
    assert config.alerts.mail_to == DOMAIN_AND_EMAIL[1]
    assert plan_settings(file, *DOMAIN_AND_EMAIL, SMTP_SETTINGS).text == change.text


def test_settings_that_cannot_work_are_refused_before_anything_is_written(tmp_path):
    """An S3 replica needs credentials, and `public_url` cannot be added to a table written with dotted
    keys.
    """
    file = tmp_path / "veltrix.toml"
    with pytest.raises(ConfigError, match="access_key_id"):
        plan_settings(file, *DOMAIN_AND_EMAIL, {"replica.url": "s3://bucket/tickets"})
    file.write_text("http.port = 9000")
    with pytest.raises(Mismatch, match="public_url"):
        plan_settings(file, *DOMAIN_AND_EMAIL, {})


def test_litestream_is_installed_only_with_the_pinned_checksum(tmp_path, monkeypatch):
    archive = tmp_path / f"litestream-{litestream.RELEASE}-linux-x86_64.tar.gz"
    target = tmp_path / "installed"
    (tmp_path / "program").write_text("program")
    with tarfile.open(archive, "w:gz") as file:
        file.add(tmp_path / "program", "litestream")
    monkeypatch.setattr(litestream, "URL", tmp_path.as_uri())
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    with pytest.raises(Unavailable, match="checksum"):
        litestream.install_litestream(target)
    assert not target.exists()

    monkeypatch.setitem(litestream.ARCHIVES, "x86_64", ("x86_64", sha256(archive.read_bytes()).hexdigest()))
    litestream.install_litestream(target)
    assert (target.read_text(), target.stat().st_mode & 0o777) == ("program", 0o755)


@pytest.mark.parametrize(
    "file", ["scripts/engines/catalogue.py", "deploy/image/Dockerfile", "docs/operators/server.md"]
)
def test_litestream_version_matches_in_scripts_image_and_manual(file):
    assert litestream.RELEASE in (ROOT / file).read_text("utf-8")
