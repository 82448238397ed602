"""Applies the options of `veltrix setup` to the configuration file. Other values and comments stay."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import tomlkit

from veltrix.config import Config, load
from veltrix.config.loading import read_sections
from veltrix.config.model import SETTINGS
from veltrix.ports.errors import Mismatch

DATA_DIRECTORY: Final = Path("/var/lib/veltrix")
_HEADING: Final = (
    "# `veltrix config reference` lists all settings. After a change: systemctl restart veltrix\n"
)
_LOGINS: Final = {
    "smtp": {"smtp.host", "smtp.username"},
    "replica": {"replica.url", "replica.access_key_id"},
    "vault_replica": {"vault_replica.url", "vault_replica.access_key_id"},
}
"""The settings to which each section's password belongs."""


@dataclass(frozen=True, slots=True)
class SettingsChange:
    """A planned change to the configuration file."""

    changed: dict[str, Any]
    passwords: dict[str, Path]
    """The files of the passwords to ask for, by section."""
    text: str
    """The file's new content."""
    config: Config
    """The resulting configuration, with placeholders for the missing passwords."""


def plan_settings(
    file: Path, domain: str, email: str, options: Mapping[str, str], *, unattended: bool = False
) -> SettingsChange:
    """Compute the change without writing it. Raises `ConfigError` or `Mismatch` if it cannot work.

    A stored password is asked for again if `options` names its server or user. With `unattended`, this
    happens only if the server or user changes.
    """
    sections = read_sections(file) if file.exists() else {}
    existing = {
        f"{section}.{name}": value for section in sections for name, value in sections[section].items()
    }
    requested = _implied_settings(existing, domain, email, options) | dict(options)
    values = existing | requested
    password_files = {section: file.with_name(f"{section}-password") for section in _LOGINS}
    missing = [section for section in _LOGINS if _lacks_password(section, values)]
    placeholders = {f"{section}.password": "placeholder" for section in missing}
    overrides = {key: ("veltrix setup", value) for key, value in (requested | placeholders).items()}
    config = load(file if sections else Path(os.devnull), overrides, environ={}).config
    _refuse_to_leave_data(existing.get("data.directory"), config.data.directory)
    requested |= {f"{section}.password_file": str(password_files[section]) for section in missing}
    parsed = {key: SETTINGS[key].kind.from_text(text) for key, text in requested.items()}
    changed = {key: value for key, value in parsed.items() if value != existing.get(key)}
    touched_keys = changed if unattended else options
    passwords = {}
    for section, path in password_files.items():
        is_first_password = section in missing and not path.exists()
        is_stored = existing.get(f"{section}.password_file") == str(path)
        if is_first_password or (is_stored and _LOGINS[section].intersection(touched_keys)):
            passwords[section] = path
    document = tomlkit.parse(file.read_text("utf-8") if file.exists() else _HEADING)
    for key, value in changed.items():
        section, _, name = key.partition(".")
        document.setdefault(section, {})[name] = value
    return SettingsChange(changed, passwords, document.as_string(), config)


def _implied_settings(
    existing: Mapping[str, Any], domain: str, email: str, options: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings that follow from the arguments, and the defaults that the file lacks."""
    defaults = {"data.directory": str(DATA_DIRECTORY)}
    implied = {}
    if domain:
        defaults["http.trusted_proxies"] = "127.0.0.1/32,::1/128"
        url = urlsplit(existing.get("http.public_url", ""))
        if (url.scheme, url.hostname) != ("https", domain):
            implied["http.public_url"] = f"https://{domain}{url.path}"
    values = {**existing, **options}
    if (email or options) and "smtp.host" in values and values.get("notification.channel") != "spool":
        defaults["notification.channel"] = "smtp"
        if email:
            implied["alerts.mail_to"] = email
        # Keep a sender that the operator has chosen, but update one that was derived from other settings.
        is_derived = existing.get("notification.sender") in (None, _derived_sender(existing))
        if is_derived and (sender := _derived_sender(values | implied)):
            implied["notification.sender"] = sender
    return {key: value for key, value in defaults.items() if key not in existing} | implied


def _derived_sender(values: Mapping[str, str]) -> str:
    user = values.get("smtp.username", "")
    return user if "@" in user else values.get("alerts.mail_to", "")


def _lacks_password(section: str, values: Mapping[str, Any]) -> bool:
    url = values.get(f"{section}.url", "")
    needs_login = f"{section}.username" in values or url.startswith(("s3:", "sftp:"))
    has_secret = any(f"{section}.{name}" in values for name in ("password", "password_file", "ssh_key_file"))
    return needs_login and not has_secret


def _refuse_to_leave_data(old: str | None, new: Path) -> None:
    """Raise `Mismatch` if the new data directory is empty while the old one has data."""
    if old and Path(old, "log.db").exists() and not (new / "log.db").exists():
        raise Mismatch(f"data.directory {new} has no data; stop Veltrix, and copy {old} there with cp -a")
