"""What a step of a job returns, to say how the job goes on."""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple, TypeAlias


class Step(Enum):
    CONTINUE = auto()
    """Run the next step immediately."""
    PREVIEWED = auto()
    """The preview is ready. The job waits until the organizer confirms it."""
    DONE = auto()


class At(NamedTuple):
    """Run the next step at this time."""

    due_ms: int


NextStep: TypeAlias = Step | At
