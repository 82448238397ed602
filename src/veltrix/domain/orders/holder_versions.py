"""Counts the holder versions that links and ticket codes are signed with.

They begin at 1 and are consecutive, except after a restore: versions that were given after the backup are
lost, but people still have their links. So the next version is at least the event's floor.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import UNSET, UnsetType

from veltrix.domain import limits


@dataclass(frozen=True, slots=True)
class HolderSkip:
    """A gap in holder versions: `after` directly followed `before`, or is the first if `before` is 0."""

    before: int
    after: int


HolderSkips = tuple[HolderSkip, ...] | UnsetType


def floor_after_restore(created_ms: int, restored_ms: int) -> int:
    """Return the lowest holder version to issue after a restore.

    It grows with time, so that a second restore of the same backup also skips the versions issued after the
    first.
    """
    age_s = max(0, restored_ms - created_ms) // 1000
    return min(limits.RESTORE_HOLDER_FLOOR_MIN + age_s, limits.RESTORE_HOLDER_FLOOR_MAX)


def next_holder(holder: int, skips: HolderSkips, floor: int) -> tuple[int, HolderSkips]:
    if floor <= holder + 1:
        return holder + 1, skips
    return floor, (*(skips or ()), HolderSkip(holder, floor))


def version_before(holder: int, skips: HolderSkips) -> int:
    """Return the previous holder version, or 0 for the first."""
    if skips is UNSET:
        return holder - 1
    return next((skip.before for skip in skips if skip.after == holder), holder - 1)


def version_after(holder: int, skips: HolderSkips) -> int:
    """Return the version that replaced `holder`, which must not be the current one."""
    return next((skip.after for skip in skips or () if skip.before == holder), holder + 1)


def earlier_versions(holder: int, skips: HolderSkips) -> list[int]:
    """Return all versions before `holder`, newest first."""
    versions = []
    while (holder := version_before(holder, skips)) > 0:
        versions.append(holder)
    return versions
