"""Rules version 9: an invoice says “kept” only of what somebody decided to keep (`domain/invoicing.py`). It
has a ticket once, also from an event's thousandth on. One for several dates is corrected only on request, and
a correction stays with the buyer (`invoices.py`)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import Command
from veltrix.domain.outcomes import Decided
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.version_8 import STEPS_8

VERSION_9: Final = 9

STEPS_9: dict[type[Command], Callable[[Context, Command], Decided]] = {**STEPS_8}
