"""Rules version 10."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import Command
from veltrix.domain.outcomes import Decided
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.version_9 import STEPS_9

VERSION_10: Final = 10

STEPS_10: dict[type[Command], Callable[[Context, Command], Decided]] = {
    **STEPS_9,
}
