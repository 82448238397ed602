"""What happens when a person confirms that they follow an organizer. There is no other way to become one."""

from __future__ import annotations

from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.ports.system import Clock


class Confirmations:
    def __init__(self, clock: Clock, store: FollowerStore) -> None:
        self._clock = clock
        self._store = store

    async def confirm(self, organizer: str, email: str, language: str, wording: str) -> None:
        """Make a canonical address a follower. A repetition renews the consent."""
        await self._store.save(organizer, email, Consent(language, wording, self._clock.now_ms()))
