"""Holder versions: counters that are signed into links and ticket codes, and rise with each transfer.

Raising the version invalidates older links. Versions begin at 1 and are consecutive, except after a restore
from backup: versions issued after the backup are lost, but people still have those links. To avoid reusing a
lost version, the next version jumps to a minimum (`floor`), and the gap is recorded.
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
    """Return the version after `holder`, at least `floor`, and `skips` with any new gap added."""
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
