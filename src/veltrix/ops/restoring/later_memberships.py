"""Finds the memberships that were ended, shortened or deleted after a backup, so that a restore repeats that.

Memberships that were added or renewed after the backup are not copied, like all other access.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Mapping
from datetime import date
from functools import partial
from typing import Final

from msgspec.structs import replace

from veltrix.features.memberships.store import Household, Membership, MembershipList, MembershipStore
from veltrix.ops.restoring.comparison import Comparison, LaterChange, Origin
from veltrix.ops.restoring.later_state import surviving

_EDITING_OPERATIONS: Final = ("addMembership", "changeMembership", "removeMembership", "importMemberships")

_Reductions = dict[str, dict[str, Membership | None]]
"""What remains of memberships, by address and id. None means that the membership was deleted."""


async def ended_memberships(comparison: Comparison) -> AsyncIterator[LaterChange]:
    foundation = comparison.session.foundation
    restored, ports = foundation.stores.memberships, foundation.ports
    later = MembershipStore(
        surviving(comparison.later.documents), foundation.signer, ports.entropy, ports.clock
    )
    for organizer in comparison.organizers:
        for membership_list in await restored.lists(organizer):
            async for change in _list_changes(comparison, later, organizer, membership_list):
                yield change


async def _list_changes(
    comparison: Comparison, later: MembershipStore, organizer: str, membership_list: MembershipList
) -> AsyncIterator[LaterChange]:
    restored, list_id = comparison.session.foundation.stores.memberships, membership_list.id
    name = f"the membership list {membership_list.name}"
    later_list = await later.get(organizer, list_id)
    if later_list is None:
        origin = comparison.origin(organizer, "removeMembershipList", target=list_id)
        yield comparison.removal(
            organizer, f"delete {name}", partial(restored.delete, organizer, list_id), origin
        )
        return
    domains = tuple(domain for domain in membership_list.domains if domain in later_list.domains)
    if domains != membership_list.domains:
        origin = comparison.origin(organizer, "saveMembershipList", target=list_id)
        save = partial(restored.save, organizer, replace(membership_list, domains=domains))
        yield comparison.removal(organizer, f"remove domains from {name}", save, origin)

    # An ending has its own time. For other changes, only the list's last edit or the last erasure is known.
    last_edit = max(
        comparison.origin(organizer, *_EDITING_OPERATIONS, target=list_id),
        comparison.origin(organizer, "erasePersonEverywhere"),
    )
    households = await restored.households.read(organizer, list_id)
    later_households = await later.households.read(organizer, list_id)
    for ended_ms, reductions in _reductions_by_time(households, later_households).items():
        text = f"end, shorten or delete {sum(map(len, reductions.values()))} membership(s) in {name}"
        repeat = partial(
            restored.households.update, organizer, list_id, reductions, partial(_apply, reductions)
        )
        yield comparison.removal(organizer, text, repeat, Origin(ended_ms) if ended_ms else last_edit)


def _reductions_by_time(
    households: Mapping[str, Household], later_households: Mapping[str, Household]
) -> dict[int, _Reductions]:
    """Group the reduced memberships by the time of their later ending, which is 0 for other changes."""
    by_time: defaultdict[int, _Reductions] = defaultdict(dict)
    for address, household in households.items():
        successors = {membership.id: membership for membership in later_households.get(address, ())}
        for membership in household:
            remaining = _remaining(membership, successors.get(membership.id))
            if remaining != membership:
                ended_ms = remaining.ended_ms if remaining and not membership.ended_ms else 0
                by_time[ended_ms].setdefault(address, {})[membership.id] = remaining
    return by_time


def _remaining(membership: Membership, successor: Membership | None) -> Membership | None:
    if successor is None:
        return None
    last_day = min(membership.last_day, successor.last_day, key=lambda day: day or date.max)
    return replace(membership, last_day=last_day, ended_ms=membership.ended_ms or successor.ended_ms)


def _apply(reductions: _Reductions, address: str, household: Household | None) -> Household | None:
    remaining = [reductions[address].get(membership.id, membership) for membership in household or ()]
    return tuple(filter(None, remaining)) or None
