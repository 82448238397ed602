"""Tells the CLI's lists of API keys, members and webhook endpoints which of them are suspended.

Restoring a backup can bring back access that was revoked later, so the restore may suspend such access.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from veltrix.config import Config


def suspended_ids(config: Config) -> set[str]:
    """Return the ids of everything that is suspended, for all organizers."""
    import asyncio

    from veltrix.foundation.records.suspensions import Suspensions
    from veltrix.ops.stores import documents

    async def read() -> set[str]:
        async with documents(config) as store:
            suspensions = Suspensions(store)
            ids: set[str] = set()
            for organizer in await suspensions.organizers():
                ids.update(await suspensions.ids(organizer))
            return ids

    has_store = config.clustered or (config.data.directory / "documents.db").exists()
    return asyncio.run(read()) if has_store else set()
