"""Loads the TOML profiles of the availability model: a deployment's failure rates and its behaviour."""

from __future__ import annotations

import tomllib
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Final

import msgspec

from veltrix.formats.manual import MANUAL

_PROFILES_DIRECTORY: Final = Path(__file__).parent
FAILURES_MAX: Final = 100
REPAIR_MAX_H: Final = 24 * 365.0

Positive = Annotated[float, msgspec.Meta(gt=0)]
NotNegative = Annotated[float, msgspec.Meta(ge=0)]
Share = Annotated[float, msgspec.Meta(ge=0, le=1)]
MinMedianMax = tuple[NotNegative, NotNegative, NotNegative]
"""Minimum, median and maximum."""


class ProfileError(Exception):
    """A profile cannot be used; the message names the field, the fault and the remedy."""


class Stops(StrEnum):
    """The function that a failure stops: accepting commands, deciding them, or sending notifications."""

    NOTHING = "nothing"
    INTAKE = "intake"
    DECIDING = "deciding"
    NOTIFYING = "telling"


class Failure(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """A kind of recurring failure, which affects each of `units` identical components independently."""

    cause: str
    every_days: Positive
    """The mean time between failures of one unit."""
    source: str
    """Where the figures for this failure come from."""
    stops: Stops
    recovery_s: MinMedianMax
    """How long users are affected."""
    units: Annotated[int, msgspec.Meta(ge=1, le=1000)] = 1
    repair_h: MinMedianMax = (0.0, 0.0, 0.0)
    """How long the unit is down."""
    group: str = ""
    needs: Annotated[int, msgspec.Meta(ge=0, le=1000)] = 0
    """How many units of `group` must be up for commands to be accepted."""
    loses_s: NotNegative = 0.0
    """The period before the failure whose acknowledged commands are lost."""
    repeats_s: NotNegative = 0.0
    """The period before the failure whose commands are processed again."""


class Behaviour(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """The behaviour of the platform and its clients during an outage."""

    held_s: NotNegative
    """How long a request is held before it is refused. With 0, it hangs until `patience_s`."""
    patience_s: Positive
    """The client's timeout."""
    dedupe: bool
    """Whether a repeated request takes effect only once."""
    decided_late: Share
    """The share of commands that take over a second without any failure."""
    decided_per_s: Positive
    """The rate at which a backlog of commands drains."""
    executed_late: Share = 0.0
    """The share of abandoned requests that still take effect."""
    attempts_max: Annotated[int, msgspec.Meta(ge=1, le=20)] = 3
    pages_wait: bool = True
    """Whether pages wait and reload instead of showing an error."""


class WhatIf(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """A variant of a profile, with additional failures or with recovery times multiplied by `slower`."""

    title: str
    slower: Positive = 1.0
    failure: list[Failure] = []


class Profile(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """The contents of a profile file."""

    title: str
    commands_per_s: Annotated[float, msgspec.Meta(gt=0, le=1000)]
    behaviour: Behaviour
    failure: Annotated[list[Failure], msgspec.Meta(max_length=FAILURES_MAX)]
    what_if: list[WhatIf] = []


def built_in_profiles() -> list[str]:
    """The names of the profiles that come with Veltrix."""
    return sorted(path.stem for path in _PROFILES_DIRECTORY.glob("*.toml"))


def load(name: str) -> Profile:
    """Load a built-in profile by name, or a profile file by path. Raises `ProfileError`."""
    path = _PROFILES_DIRECTORY / f"{name}.toml" if name in built_in_profiles() else Path(name)
    try:
        text = path.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8 text"
        raise ProfileError(
            f"the profile {name} cannot be read: {reason}; name a file, or one of "
            f"{', '.join(built_in_profiles())}"
        ) from None
    try:
        profile = msgspec.convert(tomllib.loads(text), Profile)
    except (tomllib.TOMLDecodeError, msgspec.ValidationError) as error:
        raise ProfileError(
            f"{name}: {error}; correct it there (see {MANUAL}/contributors/simulation.md)"
        ) from None
    for failure in [*profile.failure, *(extra for variant in profile.what_if for extra in variant.failure)]:
        _check(name, failure)
    return profile


def _check(name: str, failure: Failure) -> None:
    for field, spread in (("recovery_s", failure.recovery_s), ("repair_h", failure.repair_h)):
        minimum, median, maximum = spread
        if not minimum <= median <= maximum:
            raise ProfileError(
                f"{name}: {field} of “{failure.cause}” is {list(spread)}; write minimum, median, maximum"
            )
    if failure.repair_h[2] > REPAIR_MAX_H:
        raise ProfileError(f"{name}: repair_h of “{failure.cause}” is above a year; give hours")
    if failure.needs and not failure.group:
        raise ProfileError(
            f"{name}: “{failure.cause}” has needs but no group; name the group that is counted"
        )
    if failure.needs > failure.units:
        raise ProfileError(f"{name}: “{failure.cause}” needs {failure.needs} of {failure.units}; lower needs")
