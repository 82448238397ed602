"""Follows ticket transfers. A transferred ticket becomes a registration of its own, whose id is derived from
the original registration's id and the ticket number."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.money.orders import transferred_registration_ids
from veltrix.domain.orders.registration import Registration
from veltrix.ports.queries import Queries


async def follow_transfers(queries: Queries, registration: Registration) -> list[Registration]:
    """Return the registrations that were created by transferring tickets of this one, and by further
    transfers of those, up to a limited depth."""
    descendants: list[Registration] = []
    sources = [registration]
    for _ in range(limits.PASSED_ON_FOLLOWED):
        ids = [
            registration_id for source in sources for registration_id in transferred_registration_ids(source)
        ]
        loaded = [await queries.registration(registration_id) for registration_id in ids]
        sources = [target for target in loaded if target is not None]
        if not sources:
            break
        descendants += sources
    return descendants
