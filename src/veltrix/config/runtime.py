"""Validates and applies cluster settings, which override the configuration while processes run.

`apply_assignments` validates an operator's change before it is stored. Each process then applies the stored
values with `apply_valid`, which skips invalid values, because an older or newer release may not know every
key.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from veltrix.config.checks import contradictions
from veltrix.config.kinds import InvalidSetting
from veltrix.config.model import SETTINGS, Config
from veltrix.config.sources import ConfigError, Origin, Problem, Source, closest_name, format_value
from veltrix.domain.values import replace

CLUSTER_SETTING_KEYS: Final = (
    "http.wait_default",
    "http.held_requests_max",
    "http.rate_per_address",
    "http.rate_burst",
    "log.undecided_max",
    "processing.batch_max",
    "processing.tick_interval",
    "processing.rules_version",
    "imports.in_flight",
    "logging.level",
)
"""Settings that need no restart."""

_ORIGIN_LABEL: Final = "cluster settings"


def apply_assignments(
    config: Config, current: Mapping[str, Any], assignments: Sequence[str]
) -> dict[str, Any]:
    """Apply KEY=VALUE assignments to the values; KEY= removes a value. Raises `ConfigError`.

    `config` is the configuration without cluster settings; the result must not contradict it.
    """
    values = dict(current)
    problems = list[Problem]()
    for assignment in assignments:
        key, equals, text = (part.strip() for part in assignment.partition("="))
        if assignment and not equals:
            problems.append(Problem(assignment, "", "", "is not an assignment", "write it as KEY=VALUE"))
        elif (problem := _key_problem(key)) is not None:
            problems.append(problem)
        elif not text:
            values.pop(key, None)
        else:
            try:
                value = SETTINGS[key].kind.from_text(text)
                values[key] = SETTINGS[key].kind.show(SETTINGS[key].kind.parse(value, Path()))
            except InvalidSetting as error:
                problems.append(Problem(key, format_value(text), "", error.what, error.remedy))
    if problems:
        raise ConfigError(problems)
    apply_all(config, values)
    return values


def apply_all(config: Config, values: Mapping[str, Any]) -> Config:
    """The configuration with these values applied. Raises `ConfigError` if one is invalid."""
    effective_config, problems = apply_valid(config, values)
    if problems:
        raise ConfigError(problems)
    return effective_config


def apply_valid(config: Config, values: Mapping[str, Any]) -> tuple[Config, list[Problem]]:
    """The configuration with all valid values applied, and the problems of the others.

    Contradictions are reported, but their values are applied: they were checked when they were set.
    """
    sections: dict[str, dict[str, Any]] = {}
    problems: list[Problem] = []
    for key, value in values.items():
        problem = _key_problem(key)
        if problem is None:
            setting = SETTINGS[key]
            try:
                parsed = setting.kind.parse(value, Path())
            except InvalidSetting as error:
                problem = Problem(key, format_value(value), _ORIGIN_LABEL, error.what, error.remedy)
            else:
                sections.setdefault(setting.section, {})[setting.attribute] = parsed
        if problem is not None:
            problems.append(problem)
    updated_sections = {
        name: replace(getattr(config, name), **overrides) for name, overrides in sections.items()
    }
    effective_config = replace(config, **updated_sections)
    effective_values = {
        key: getattr(getattr(effective_config, setting.section), setting.attribute)
        for key, setting in SETTINGS.items()
    }
    origins = {
        key: Origin(Source.FILE, _ORIGIN_LABEL) if key in values else Origin(Source.DEFAULT)
        for key in SETTINGS
    }
    problems += contradictions(effective_values, origins)
    return effective_config, problems


def _key_problem(key: str) -> Problem | None:
    """Return the error for a key that cannot be changed, or None."""
    if key in CLUSTER_SETTING_KEYS:
        return None
    if key in SETTINGS:
        return Problem(
            key,
            "",
            "",
            "cannot change while processes run",
            "change the configuration and restart; the settings that can are "
            f"{', '.join(CLUSTER_SETTING_KEYS)}",
        )
    suggestion = closest_name(key, CLUSTER_SETTING_KEYS)
    remedy = (
        f"did you mean {suggestion}?" if suggestion else f"the keys are {', '.join(CLUSTER_SETTING_KEYS)}"
    )
    return Problem(key, "", "", "is not a cluster setting", remedy)
