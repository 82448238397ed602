"""Reads settings from the file (with line numbers), the environment and the command line."""

from __future__ import annotations

import difflib
import re
import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final, NamedTuple

from veltrix.config.model import (
    ENVIRONMENT_PREFIX,
    FILE_VARIABLE,
    NON_SETTING_VARIABLES,
    SECTIONS,
    SETTINGS,
    SYSTEM_FILE,
    Setting,
)

FILE_MAX_BYTES: Final = 1024 * 1024
SHOWN_MAX_CHARS: Final = 60


class Source(StrEnum):
    """The sources of values; later ones override earlier ones."""

    DEFAULT = "default"
    FILE = "file"
    ENVIRONMENT = "environment"
    COMMAND_LINE = "command line"


class Origin(NamedTuple):
    """The source of a value. `where` is path:line, a variable or an option; empty for a default."""

    source: Source
    where: str = ""

    def __str__(self) -> str:
        return self.where or self.source.value


@dataclass(frozen=True, slots=True)
class Problem:
    """An error in the configuration, with its place and remedy. Secret values are stars."""

    key: str
    value: str
    where: str
    message: str
    remedy: str

    def __str__(self) -> str:
        value = f" = {self.value}" if self.value else ""
        place = f"{self.where}: " if self.where else ""
        return f"{place}{self.key}{value} {self.message}; {self.remedy}"


class ConfigError(Exception):
    """The configuration is invalid; `problems` has all errors."""

    def __init__(self, problems: Iterable[Problem]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(map(str, self.problems)))


class RawValue(NamedTuple):
    """An unchecked value of a TOML type. Relative paths start at `base`."""

    value: Any
    origin: Origin
    base: Path


def format_value(value: Any, setting: Setting | None = None) -> str:
    """A value for error messages: short, on one line, secrets as stars."""
    from veltrix.config.kinds import Secret, SecretText

    if isinstance(value, Secret) or (setting is not None and isinstance(setting.kind, SecretText)):
        return "********"
    text = str(value).lower() if isinstance(value, bool) else _one_line(value)
    return text if len(text) <= SHOWN_MAX_CHARS else f"{text[: SHOWN_MAX_CHARS - 1]}…"


def _one_line(value: Any) -> str:
    if isinstance(value, str):
        return '"' + value[: SHOWN_MAX_CHARS * 2].encode("unicode_escape").decode().replace('"', '\\"') + '"'
    if isinstance(value, int) and abs(value) >= 10**50:
        return "a huge number"
    if isinstance(value, list | tuple | dict):
        return f"[{', '.join(_one_line(item) for item in list(value)[:20])}]"
    return str(value)


def looks_secret(name: str) -> bool:
    """Whether an unknown key probably has a secret value."""
    return any(word in name.lower() for word in ("pass", "secret", "token", "key", "credential"))


def closest_name(name: str, names: Iterable[str]) -> str | None:
    """The most similar name, if any."""
    matches = difflib.get_close_matches(name.lower(), list(names), n=1, cutoff=0.6)
    return matches[0] if matches else None


# -- the file ------------------------------------------------------------------------------------
_HEADER = re.compile(r"\s*\[\[?\s*([^\]]+?)\s*\]")
_ASSIGNMENT = re.compile(r"\s*([A-Za-z0-9_.\-\"' ]+?)\s*=")


def key_line_numbers(text: str) -> dict[str, int]:
    """The line number of each `section` and `section.key` in a TOML text, where simple parsing finds it."""
    line_numbers: dict[str, int] = {}
    section = ""
    for number, line in enumerate(text.splitlines(), start=1):
        if header := _HEADER.match(line):
            section = _unquote_key(header[1])
            line_numbers.setdefault(section, number)
        elif assignment := _ASSIGNMENT.match(line):
            key = _unquote_key(assignment[1])
            line_numbers.setdefault(f"{section}.{key}" if section else key, number)
    return line_numbers


def _unquote_key(name: str) -> str:
    """A dotted name without quotes and spaces."""
    return re.sub(r"[\s\"']", "", name)


def read_file(path: Path) -> tuple[dict[str, RawValue], list[Problem]]:
    """The values of a file, and its errors."""
    try:
        if path.is_file() and path.stat().st_size > FILE_MAX_BYTES:
            return {}, [_file_problem(path, "is larger than 1 MiB", "a configuration is much smaller")]
        text = path.read_text(encoding="utf-8-sig")
    except FileNotFoundError:
        return {}, [_file_problem(path, "does not exist", "create it, or set another with --config")]
    except IsADirectoryError:
        return {}, [_file_problem(path, "is a directory", "set a file")]
    except OSError as error:
        remedy = "run this command as root, or as the user of the service" if path == SYSTEM_FILE else ""
        message = f"cannot be read ({error.strerror})"
        return {}, [_file_problem(path, message, remedy or "make it readable")]
    except UnicodeDecodeError:
        return {}, [_file_problem(path, "is not UTF-8 text", "save it as UTF-8")]
    try:
        document = tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        return {}, [_syntax_problem(path, text, error)]
    return _values_of(path, document, key_line_numbers(text))


def _file_problem(path: Path, message: str, remedy: str) -> Problem:
    return Problem(str(path), "", "", message, remedy)


def _syntax_problem(path: Path, text: str, error: Exception) -> Problem:
    """The error of the TOML parser, with its line number."""
    message = str(error) if isinstance(error, ValueError) else "Nested too deeply"
    place = re.search(r"\(at line (\d+), column (\d+)\)", message)
    if place:
        where = f"{path}:{place[1]}"
    else:
        where = f"{path}:{len(text.splitlines())}" if "end of document" in message else str(path)
    message = re.sub(r"\s*\(at [^)]*\)", "", message)
    return Problem("the file", "", where, f"is not valid TOML: {message}", "correct that line")


def _values_of(
    path: Path, document: Mapping[str, Any], lines: Mapping[str, int]
) -> tuple[dict[str, RawValue], list[Problem]]:
    raw_values: dict[str, RawValue] = {}
    problems: list[Problem] = []

    def where(key: str) -> str:
        line = lines.get(key) or lines.get(key.partition(".")[0])
        return f"{path}:{line}" if line else str(path)

    for section, table in document.items():
        if section not in SECTIONS:
            problems.append(_unknown_section(section, table, where(section)))
        elif not isinstance(table, dict):
            remedy = f"write a line [{section}], followed by its keys"
            problems.append(Problem(section, format_value(table), where(section), "is a section", remedy))
        else:
            for name, value in table.items():
                key = f"{section}.{name}"
                if key in SETTINGS:
                    raw_values[key] = RawValue(value, Origin(Source.FILE, where(key)), path.absolute().parent)
                else:
                    problems.append(_unknown_key(section, name, value, where(key)))
    return raw_values, problems


def _unknown_section(section: str, value: Any, where: str) -> Problem:
    matching_sections = [setting.section for setting in SETTINGS.values() if setting.name == section]
    suggestion = closest_name(section, SECTIONS)
    if matching_sections and not isinstance(value, dict):
        return Problem(section, "", where, "is outside a section", f"move it to [{matching_sections[0]}]")
    remedy = f"did you mean [{suggestion}]?" if suggestion else f"the sections are {', '.join(SECTIONS)}"
    return Problem(f"[{section}]", "", where, "is not a known section", remedy)


def _unknown_key(section: str, name: str, value: Any, where: str) -> Problem:
    names = [setting.name for setting in SETTINGS.values() if setting.section == section]
    matching_sections = [setting.section for setting in SETTINGS.values() if setting.name == name]
    if suggestion := closest_name(name, names):
        remedy = f"did you mean {suggestion}?"
    elif matching_sections:
        remedy = f"did you mean the one in [{matching_sections[0]}]?"
    else:
        remedy = f"the keys of [{section}] are {', '.join(names)}"
    text = "********" if looks_secret(name) else format_value(value)
    return Problem(f"{section}.{name}", text, where, "is not a known setting", remedy)


# -- the environment and the command line --------------------------------------------------------
def read_environment(environ: Mapping[str, str], base: Path) -> tuple[dict[str, RawValue], list[Problem]]:
    """The values of `VELTRIX_…` variables, and errors for unknown ones."""
    by_variable = {setting.variable: setting for setting in SETTINGS.values()}
    raw_values: dict[str, RawValue] = {}
    problems: list[Problem] = []
    for variable, text in sorted(environ.items()):
        if not variable.startswith(ENVIRONMENT_PREFIX) or variable in NON_SETTING_VARIABLES:
            continue
        setting = by_variable.get(variable)
        if setting is None:
            problems.append(_unknown_variable(variable, text, by_variable))
        else:
            _collect_value(setting, text, Origin(Source.ENVIRONMENT, variable), base, raw_values, problems)
    return raw_values, problems


def _unknown_variable(variable: str, text: str, known: Mapping[str, Setting]) -> Problem:
    # Compare without the common prefix, which makes all names similar.
    variables_by_suffix = {
        name.removeprefix(ENVIRONMENT_PREFIX).lower(): name for name in [*known, FILE_VARIABLE]
    }
    suffix = variable.removeprefix(ENVIRONMENT_PREFIX).lower()
    with_same_ending = [name for name in variables_by_suffix if name.endswith(f"_{suffix}")]
    suggestion = with_same_ending[0] if with_same_ending else closest_name(suffix, variables_by_suffix)
    if suggestion:
        remedy = f"did you mean {variables_by_suffix[suggestion]}?"
    else:
        remedy = "unset it (veltrix config reference lists all)"
    value = "********" if looks_secret(variable) else format_value(text)
    return Problem(variable, value, "environment", "is not a known variable", remedy)


def read_options(
    overrides: Mapping[str, tuple[str, str]], base: Path
) -> tuple[dict[str, RawValue], list[Problem]]:
    """The values of command-line options: {key: (option, text)}."""
    raw_values: dict[str, RawValue] = {}
    problems: list[Problem] = []
    for key, (option, text) in overrides.items():
        _collect_value(SETTINGS[key], text, Origin(Source.COMMAND_LINE, option), base, raw_values, problems)
    return raw_values, problems


def _collect_value(
    setting: Setting,
    text: str,
    origin: Origin,
    base: Path,
    raw_values: dict[str, RawValue],
    problems: list[Problem],
) -> None:
    from veltrix.config.kinds import InvalidSetting

    try:
        raw_values[setting.key] = RawValue(setting.kind.from_text(text), origin, base)
    except InvalidSetting as error:
        problems.append(
            Problem(setting.key, format_value(text, setting), str(origin), error.what, error.remedy)
        )
