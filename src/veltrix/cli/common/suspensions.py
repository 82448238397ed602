"""Reads which access a restore has suspended, for the lists of keys, members and endpoints."""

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
            return {each for name in await suspensions.organizers() for each in await suspensions.ids(name)}

    has_store = config.clustered or (config.data.directory / "documents.db").exists()
    return asyncio.run(read()) if has_store else set()
