"""The context for the steps of `veltrix restore`: the registration service's features on the restored
stores, without its HTTP server and background tasks.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from veltrix.domain.limits import NEWEST_RULES
from veltrix.foundation.commands.settings import Settings
from veltrix.ops.audit import Step
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Externals, Foundation


@dataclass(frozen=True, slots=True)
class RestoreSession:
    """The services and stores available to a restore step. No timers run, so no reservation expires."""

    foundation: Foundation
    """The stores and shared services on which the features are built."""
    features: Features
    progress: Step
    rules_version: int
    """The newest allowed version of the business rules.

    Partitions keep the backup's version until the first step upgrades them.
    """
    counts: Counter[str] = field(default_factory=Counter, kw_only=True)
    """Counters that the steps add to the restore's report."""


@asynccontextmanager
async def start_restore_session(
    externals: Externals, settings: Settings, progress: Step, rules_version: int = NEWEST_RULES
) -> AsyncIterator[RestoreSession]:
    foundation = Foundation(externals, settings)
    await foundation.submitter.gateway.start()
    # The sweep wakes callers that wait for a command whose reply was lost.
    sweep = asyncio.create_task(foundation.submitter.gateway.sweep(), name="restore/sweep")
    try:
        yield RestoreSession(foundation, Features(foundation), progress, rules_version)
    finally:
        sweep.cancel()
        await asyncio.gather(sweep, return_exceptions=True)
