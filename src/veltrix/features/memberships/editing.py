"""What the operations on membership lists share: finding a list, locking it, and its limits."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Final

from veltrix.domain import limits
from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.store import Household, MembershipList, MembershipStore
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body

LISTS_PATH: Final = "/v1/membership-lists"
LIST_PATH: Final = LISTS_PATH + "/{membership_list}"


class ListEditor:
    def __init__(self, store: MembershipStore, locks: Locks, days: ListDays) -> None:
        self.store = store
        self.days = days
        self._locks = locks

    async def load(self, organizer: str, list_id: str) -> MembershipList:
        """Raises `Problem` not_found."""
        membership_list = await self.store.get(organizer, list_id)
        if membership_list is None:
            raise Problem("not_found")
        return membership_list

    @asynccontextmanager
    async def locked(self, organizer: str, list_id: str) -> AsyncIterator[None]:
        """Keep other editors out, so that limits hold and nothing is added to a deleted list."""
        await self.load(organizer, list_id)
        async with self._locks.hold(organizer, list_id) as lock:
            if lock.lost:
                raise Problem("unavailable").retry_after(1)
            await self.load(organizer, list_id)
            yield

    async def write(
        self, organizer: str, list_id: str, stored: Mapping[str, Household], changed: Mapping[str, Household]
    ) -> None:
        """Replace households of the list that was read as `stored`. An empty one removes its address."""
        check_limits({**stored, **changed})

        def replaced(address: str, current: Household | None) -> Household | None:
            was_erased = current is None and address in stored  # an erasure takes no lock
            return None if was_erased else changed[address] or None

        await self.store.households.update(organizer, list_id, changed, replaced)


def check_limits(households: Mapping[str, Household]) -> None:
    """Raise `Problem` if a list with these households would be too large."""
    if sum(map(len, households.values())) > limits.MEMBERSHIPS_PER_LIST_MAX:
        raise invalid_body(FieldFault("", "many_memberships", {"most": limits.MEMBERSHIPS_PER_LIST_MAX}))
    for address, household in households.items():
        check_household(address, len(household))


def check_household(address: str, size: int) -> None:
    if size > limits.MEMBERSHIPS_PER_ADDRESS_MAX:
        params = {"given": address, "most": limits.MEMBERSHIPS_PER_ADDRESS_MAX}
        raise invalid_body(FieldFault("/email", "many_at_address", params))
