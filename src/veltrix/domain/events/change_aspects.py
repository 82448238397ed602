"""The aspects of an event whose changes are announced."""

from __future__ import annotations

from enum import StrEnum


class ChangeAspect(StrEnum):
    """The subject of an announced change."""

    TIME = "time"
    PLACE = "place"
