"""Cluster settings: what an operator changes for all running processes at once."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Protocol

SettingValue = str | int | float | bool | list[str]


@dataclass(frozen=True, slots=True)
class SettingsDocument:
    """All cluster settings of one version, by key, in the form of the configuration file.

    For a setting that is not in `values`, each process uses its own configuration. Version 0 has no settings,
    and each change creates the next version. `changed_ms` is the time of the change, by the writer's clock.
    """

    version: int = 0
    values: Mapping[str, SettingValue] = field(default_factory=dict)
    changed_ms: int = 0
    changed_by: str = ""
    note: str = ""


class ClusterSettings(Protocol):
    """One document for the whole cluster, with its history. The writer validates it; each reader checks again
    what it can apply."""

    async def get(self) -> SettingsDocument:
        """Return the current version, read linearizably."""
        ...

    async def set(self, document: SettingsDocument) -> None:
        """Store the document as the next version.

        Raises `Rejected` if it does not directly follow the current version (nothing changes), `Unavailable`,
        or `OutcomeUnknown`; after the latter, check with `get`.
        """
        ...

    async def version(self, number: int) -> SettingsDocument | None:
        """Return a version of the history; None if it does not exist or is not kept any more."""
        ...

    async def history(self) -> list[SettingsDocument]:
        """Return the newest versions, newest first; at most `limits.SETTINGS_HISTORY_MAX`."""
        ...

    def watch(self) -> AsyncIterator[SettingsDocument]:
        """Return the current version, then each later one; a version that is quickly replaced may be skipped.
        Continues after outages without an error, and ends when the settings are closed."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
