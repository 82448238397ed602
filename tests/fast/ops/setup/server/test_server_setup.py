"""Tests for the parts of `veltrix setup` that need no server: planning changes to the settings file, and
installing Litestream, which replicates SQLite.

`tests/system/docs/test_server.py` runs the whole command.
"""

import platform
import tarfile
from hashlib import sha256

import pytest

from tests.support.paths import ROOT
from tests.support.static_pages import serve_pages
from veltrix.config import ConfigError, load
from veltrix.ops.setup.server import litestream
from veltrix.ops.setup.server.settings import plan_settings
from veltrix.ports.errors import Mismatch, Unavailable

DOMAIN_AND_EMAIL = "tickets.example.org", "you@example.org"
SMTP_SETTINGS = {"smtp.host": "mail.example.org", "smtp.username": "tickets@example.org", "smtp.port": "2525"}


def set_up(file, *arguments):
    """Apply the planned settings, and return the resulting configuration."""
    change = plan_settings(file, *arguments)
    file.write_text(change.text)
    for path in change.passwords.values():
        path.write_text("secret\n")
    return load(file, environ={}).config


@pytest.mark.parametrize(
    "own_text", ["[http] # ours\nport = 9000", "# ours\nhttp.port = 9000", "http = {port = 9000} # ours"]
)
def test_planning_settings_is_idempotent_and_keeps_other_values_and_comments(tmp_path, own_text):
    file = tmp_path / "veltrix.toml"
    file.write_text(own_text)

    config = set_up(file, *DOMAIN_AND_EMAIL, SMTP_SETTINGS)

    assert "# ours" in file.read_text()
    assert (config.http.port, config.smtp.port) == (9000, 2525)
    assert config.http.trusted_proxies == ("127.0.0.1/32", "::1/128")
    assert config.smtp.password.reveal() == "secret"
    assert config.alerts.mail_to == DOMAIN_AND_EMAIL[1]
    for arguments in ((*DOMAIN_AND_EMAIL, SMTP_SETTINGS), ("", "", {})):
        assert plan_settings(file, *arguments).changed == {}


@pytest.mark.parametrize("user", ["tikets", "tikets@example.org"])
def test_corrected_setup_equals_one_without_mistakes(tmp_path, user):
    mistakes = {"smtp.host": "mial.example.org", "smtp.username": user, "smtp.port": "25"}
    set_up(tmp_path / "corrected.toml", "tikets.example.org", "yuo@example.org", mistakes)
    for name in ("corrected.toml", "right.toml"):
        set_up(tmp_path / name, *DOMAIN_AND_EMAIL, SMTP_SETTINGS)
    assert (tmp_path / "corrected.toml").read_text() == (tmp_path / "right.toml").read_text()


def test_chosen_sender_and_path_of_the_public_address_stay(tmp_path):
    file = tmp_path / "veltrix.toml"
    chosen = {"notification.sender": "Club <club@example.org>", "http.public_url": "https://example.org/shop"}
    set_up(file, *DOMAIN_AND_EMAIL, SMTP_SETTINGS | chosen)
    change = plan_settings(file, "example.org", "new@example.org", SMTP_SETTINGS)
    assert change.changed == {"alerts.mail_to": "new@example.org"}


@pytest.mark.parametrize(
    ("options", "unattended", "sections"),
    [
        ({}, False, []),
        (SMTP_SETTINGS, False, ["smtp"]),
        (SMTP_SETTINGS, True, []),
        ({"smtp.username": "other"}, True, ["smtp"]),
    ],
)
def test_password_is_asked_for_again_with_its_login(tmp_path, options, unattended, sections):
    file = tmp_path / "veltrix.toml"
    set_up(file, *DOMAIN_AND_EMAIL, SMTP_SETTINGS)
    assert list(plan_settings(file, "", "", options, unattended=unattended).passwords) == sections


def test_settings_that_cannot_work_are_refused_before_anything_is_written(tmp_path):
    file = tmp_path / "veltrix.toml"
    with pytest.raises(ConfigError, match="access_key_id"):
        plan_settings(file, *DOMAIN_AND_EMAIL, {"replica.url": "s3://bucket/tickets"})
    set_up(file, *DOMAIN_AND_EMAIL, {"data.directory": str(tmp_path)})
    (tmp_path / "log.db").touch()
    with pytest.raises(Mismatch, match="has no data"):
        plan_settings(file, "", "", {"data.directory": str(tmp_path / "empty")})


def test_litestream_is_installed_only_with_the_pinned_checksum(tmp_path, monkeypatch):
    archive = tmp_path / f"litestream-{litestream.RELEASE}-linux-x86_64.tar.gz"
    target = tmp_path / "installed"
    (tmp_path / "program").write_text("program")
    with tarfile.open(archive, "w:gz") as file:
        file.add(tmp_path / "program", "litestream")
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    pages = {}
    with serve_pages(pages) as url:
        monkeypatch.setattr(litestream, "URL", url)
        with pytest.raises(Unavailable, match=r"cannot be downloaded .HTTP Error 404"):
            litestream.install_litestream(target)
        pages[f"/{archive.name}"] = (302, b"", {"location": "/asset"})
        pages["/asset"] = (200, archive.read_bytes())
        with pytest.raises(Unavailable, match="checksum"):
            litestream.install_litestream(target)
        assert not target.exists()

        checksum = sha256(archive.read_bytes()).hexdigest()
        monkeypatch.setitem(litestream.ARCHIVES, "x86_64", ("x86_64", checksum))
        litestream.install_litestream(target)
    assert (target.read_text(), target.stat().st_mode & 0o777) == ("program", 0o755)


@pytest.mark.parametrize(
    "file", ["scripts/engines/catalogue.py", "deploy/image/Dockerfile", "docs/operators/server.md"]
)
def test_litestream_version_matches_in_scripts_image_and_manual(file):
    assert litestream.RELEASE in (ROOT / file).read_text("utf-8")
