"""Adds missing settings to a server's configuration file, without changing existing ones."""

from __future__ import annotations

import json
import os
import re
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from veltrix.config import Config, load
from veltrix.config.loading import read_sections
from veltrix.config.model import SETTINGS
from veltrix.ports.errors import Mismatch

_HEADING: Final = (
    "# `veltrix config reference` lists all settings. After a change: systemctl restart veltrix\n"
)
_SECTIONS_WITH_LOGIN: Final = ("smtp", "replica", "vault_replica")


@dataclass(frozen=True, slots=True)
class SettingsChange:
    """A planned change to the configuration file."""

    added: dict[str, str]
    ignored_keys: list[str]
    """The requested settings that are ignored because the file has a different value."""
    passwords: dict[str, Path]
    """The password files to create, by section."""
    text: str
    """The file's new content."""
    config: Config
    """The resulting configuration, with placeholders for the missing passwords."""


def plan_settings(file: Path, domain: str, email: str, options: Mapping[str, str]) -> SettingsChange:
    """Compute the change without writing it. Raises `ConfigError` if the result would be invalid."""
    sections = read_sections(file) if file.exists() else {}
    existing = {
        f"{section}.{name}": value for section in sections for name, value in sections[section].items()
    }
    requested = {"http.public_url": f"https://{domain}", **options}
    defaults = {"data.directory": "/var/lib/veltrix", "http.trusted_proxies": "127.0.0.1/32,::1/128"}
    values = requested | existing
    if "smtp.host" in values and values.get("notification.channel") != "spool":
        user = values.get("smtp.username", "")
        sender = user if "@" in user else email
        defaults |= {"notification.channel": "smtp", "notification.sender": sender, "alerts.mail_to": email}
    added = {key: value for key, value in (defaults | requested).items() if key not in existing}
    passwords = {
        name: file.with_name(f"{name}-password")
        for name in _SECTIONS_WITH_LOGIN
        if _lacks_password(name, values)
    }
    placeholders = {f"{section}.password": "placeholder" for section in passwords}
    overrides = {key: ("veltrix setup", value) for key, value in (added | placeholders).items()}
    config = load(file if sections else Path(os.devnull), overrides, environ={}).config
    added |= {f"{section}.password_file": str(path) for section, path in passwords.items()}
    ignored_keys = [key for key, value in requested.items() if str(values[key]).lower() != value.lower()]
    text = file.read_text("utf-8") if file.exists() else _HEADING
    for key, value in added.items():
        text = _with_setting(text, key, value)
    try:
        tomllib.loads(text)
    except tomllib.TOMLDecodeError:  # the operator has written a section as dotted keys or an inline table
        raise Mismatch(f"{file} cannot be extended; add {', '.join(added)} yourself") from None
    return SettingsChange(added, ignored_keys, passwords, text, config)


def _lacks_password(section: str, values: Mapping[str, Any]) -> bool:
    needs_login = f"{section}.username" in values or values.get(f"{section}.url", "").startswith(
        ("s3:", "sftp:")
    )
    return needs_login and not any(
        f"{section}.{name}" in values for name in ("password", "password_file", "ssh_key_file")
    )


def _with_setting(text: str, key: str, value: str) -> str:
    section, _, name = key.partition(".")
    line = f"\n{name} = {json.dumps(SETTINGS[key].kind.from_text(value), ensure_ascii=False)}"
    if header := re.search(rf"^[ \t]*\[\s*{section}\s*\].*", text, re.MULTILINE):
        return text[: header.end()] + line + text[header.end() :]
    return f"{text}\n[{section}]{line}\n"
