"""Builds the `Config` from all sources, and reports all errors at once."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from veltrix.config.checks import contradictions, remarks
from veltrix.config.kinds import InvalidSetting, Secret
from veltrix.config.model import FILE_VARIABLE, SECTIONS, SETTINGS, SMTP_PORTS, SYSTEM_FILE, Config
from veltrix.config.sources import (
    ConfigError,
    Origin,
    Problem,
    RawValue,
    Source,
    format_value,
    read_environment,
    read_file,
    read_options,
)

PASSWORD_FILE_MAX_BYTES: Final = 4_096
SECTIONS_WITH_PASSWORD: Final = ("smtp", "kafka", "postgres", "etcd", "openid", "replica", "vault_replica")
"""The sections that have the settings `password` and `password_file`."""


@dataclass(frozen=True, slots=True)
class LoadedConfig:
    """A configuration, the source of each value by key, and warnings (`remarks`)."""

    config: Config
    origins: dict[str, Origin]
    file: Path | None
    remarks: tuple[str, ...]


def load(
    file: Path | None = None,
    overrides: Mapping[str, tuple[str, str]] | None = None,
    environ: Mapping[str, str] | None = None,
    system: Path = SYSTEM_FILE,
) -> LoadedConfig:
    """Load the configuration from defaults, file, variables and options; raises `ConfigError`.

    `overrides` is {key: (option, text)}. No other code reads the environment.
    """
    environ = os.environ if environ is None else environ
    cwd = Path.cwd()
    path = _find_config_file(file, environ, system)
    layers = [
        read_file(path) if path else ({}, []),
        read_environment(environ, cwd),
        read_options(overrides or {}, cwd),
    ]
    problems = [problem for _, layer_problems in layers for problem in layer_problems]
    raw_values: dict[str, RawValue] = {}
    for values, _ in layers:
        raw_values |= values
    values, invalid = _parse_values(raw_values)
    problems += invalid
    origins = {
        key: raw_values[key].origin if key in raw_values else Origin(Source.DEFAULT) for key in SETTINGS
    }
    problems += _fill_derived_values(values, origins, environ)
    problems += contradictions(values, origins)
    if problems:
        raise ConfigError(problems)
    return LoadedConfig(_build_config(values), origins, path, tuple(remarks(values)))


def read_sections(file: Path) -> dict[str, dict[str, Any]]:
    """Return the raw values of a configuration file meant for another machine.

    Each value is validated on its own, and no other file is opened. Raises `ConfigError`.
    """
    raw_values, problems = read_file(file)
    _, invalid = _parse_values(raw_values)
    problems = problems + invalid
    if problems:
        raise ConfigError(problems)
    sections: dict[str, dict[str, Any]] = {}
    for key, entry in raw_values.items():
        section, _, name = key.partition(".")
        sections.setdefault(section, {})[name] = entry.value
    return sections


def _find_config_file(file: Path | None, environ: Mapping[str, str], system_file: Path) -> Path | None:
    """Return the explicitly named configuration file, else the user's file, else the system-wide file."""
    if file is not None:
        return file
    if env_path := environ.get(FILE_VARIABLE):
        return Path(env_path)
    config_home = _xdg_directory(environ, "XDG_CONFIG_HOME", ".config")
    user_file = config_home / "veltrix" / "veltrix.toml" if config_home else None
    return next((path for path in (user_file, system_file) if path and _file_exists(path)), None)


def _file_exists(file: Path) -> bool:
    try:
        return file.is_file()
    except OSError:  # this user has no permission for the directory
        return False


def _xdg_directory(environ: Mapping[str, str], variable: str, default: str) -> Path | None:
    """Return an XDG base directory, or None without a home. Relative paths are ignored, as XDG requires."""
    env_path = Path(environ.get(variable, ""))
    if env_path.is_absolute():
        return env_path
    home = Path(environ.get("HOME", ""))
    return home / default if home.is_absolute() else None


def state_directory(environ: Mapping[str, str] | None = None) -> Path | None:
    """The directory for crash reports (XDG state home); None without a home directory."""
    state = _xdg_directory(os.environ if environ is None else environ, "XDG_STATE_HOME", ".local/state")
    return state / "veltrix" if state else None


def _parse_values(raw_values: Mapping[str, RawValue]) -> tuple[dict[str, Any], list[Problem]]:
    """All values, with defaults. Invalid values are reported and replaced by the default."""
    values = {key: setting.default for key, setting in SETTINGS.items()}
    problems: list[Problem] = []
    for key, (value, origin, base) in raw_values.items():
        setting = SETTINGS[key]
        try:
            values[key] = setting.kind.parse(value, base)
        except InvalidSetting as error:
            problems.append(Problem(key, format_value(value, setting), str(origin), error.what, error.remedy))
    return values, problems


def _fill_derived_values(
    values: dict[str, Any], origins: dict[str, Origin], environ: Mapping[str, str]
) -> list[Problem]:
    """Fill in the values that depend on other settings or on the machine, and return any errors."""
    problems: list[Problem] = []
    if values["data.directory"] is None:
        data_home = _xdg_directory(environ, "XDG_DATA_HOME", ".local/share")
        if data_home is None:
            remedy = "set a directory with --data or VELTRIX_DATA_DIRECTORY"
            problems.append(
                Problem("data.directory", "", "", "has no default without a home directory", remedy)
            )
            data_home = Path("/")
        user_home = Path(environ.get("HOME", "/"))
        # The system service keeps its data in its user's home directory. An installation may
        # set this only in the systemd unit, so detect it by the log file.
        values["data.directory"] = user_home if (user_home / "log.db").is_file() else data_home / "veltrix"
    if values["notification.spool_directory"] is None:
        values["notification.spool_directory"] = values["data.directory"] / "spool"
    if values["smtp.port"] is None:
        values["smtp.port"] = SMTP_PORTS[values["smtp.security"]]
    if values["postgres.vault_hosts"] is None:
        values["postgres.vault_hosts"] = values["postgres.hosts"]
    if values["secrets.master_key_file"] is None:
        values["secrets.master_key_file"] = values["data.directory"] / "master.key"
    for section in SECTIONS_WITH_PASSWORD:
        if values[f"{section}.password_file"] is not None:
            problems += _read_password(section, values, origins)
    return problems


def _read_password(section: str, values: dict[str, Any], origins: dict[str, Origin]) -> list[Problem]:
    """Read a section's `password_file` into `values`, and return any errors.

    Setting both the password and the file is an error.
    """
    key = f"{section}.password"
    file_key = f"{section}.password_file"
    path: Path = values[file_key]
    origin = origins[file_key]

    def problem(message: str, remedy: str) -> list[Problem]:
        return [Problem(file_key, format_value(str(path)), str(origin), message, remedy)]

    if values[key] is not None:
        return problem(f"and {key} ({origins[key]}) are both given", "keep one of them")
    try:
        with path.open(encoding="utf-8") as opened:
            text = opened.read(PASSWORD_FILE_MAX_BYTES + 1)
    except OSError as error:
        return problem(f"cannot be read ({error.strerror})", "make it readable, or use another file")
    except UnicodeDecodeError:
        return problem("is not UTF-8 text", "save it as UTF-8")
    password = text.rstrip("\r\n")
    if not password or "\n" in password or len(password) > PASSWORD_FILE_MAX_BYTES:
        return problem("does not contain exactly one line", "write only the password into it")
    values[key] = Secret(password)
    origins[key] = Origin(origin.source, str(path))
    return []


def _build_config(values: Mapping[str, Any]) -> Config:
    sections = {}
    for name, section_class in SECTIONS.items():
        settings = [setting for setting in SETTINGS.values() if setting.section == name]
        sections[name] = section_class(**{setting.attribute: values[setting.key] for setting in settings})
    return Config(**sections)
