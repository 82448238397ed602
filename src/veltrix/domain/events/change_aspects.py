"""The aspects of an event whose changes are announced."""

from __future__ import annotations

from enum import StrEnum


class ChangeAspect(StrEnum):
    """What has changed about an event: its time or its venue."""

    TIME = "time"
    PLACE = "place"
