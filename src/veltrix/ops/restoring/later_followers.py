"""Finds the followers who were removed after a backup, so that a restore repeats that."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from functools import partial

from veltrix.features.followers.store import FollowerStore
from veltrix.ops.restoring.comparison import Comparison, LaterChange
from veltrix.ops.restoring.later_state import surviving


async def removed_followers(comparison: Comparison) -> AsyncIterator[LaterChange]:
    foundation = comparison.session.foundation
    restored, ports = foundation.stores.followers, foundation.ports
    later = FollowerStore(
        surviving(comparison.later.documents), foundation.signer, ports.entropy, ports.clock
    )
    for organizer in comparison.organizers:
        if emails := (await restored.read(organizer)).keys() - (await later.read(organizer)).keys():
            origin = comparison.origin(organizer, "removeFollower", "erasePersonEverywhere")
            repeat = partial(_remove, restored, organizer, emails)
            yield comparison.removal(organizer, f"remove {len(emails)} follower(s)", repeat, origin)


async def _remove(store: FollowerStore, organizer: str, emails: Iterable[str]) -> None:
    for email in emails:
        await store.remove(organizer, email)
