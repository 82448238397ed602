"""What happens when a person confirms that they follow an organizer. There is no other way to become one."""

from __future__ import annotations

from veltrix.domain.credentials import Signer
from veltrix.domain.mail.spec import NEWS
from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.features.followers.unsubscriptions import Unsubscriptions
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.ports.system import Clock


class Confirmations:
    def __init__(
        self, clock: Clock, store: FollowerStore, signer: Signer, unsubscriptions: Unsubscriptions
    ) -> None:
        self._clock = clock
        self._store = store
        self._signer = signer
        self._unsubscriptions = unsubscriptions

    async def confirm(self, organizer: str, email: str, language: str, wording: str) -> None:
        """Make a canonical address a follower. A repetition renews the consent."""
        await self._unsubscriptions.lift(organizer, email_hashes(self._signer, organizer, email), NEWS)
        await self._store.save(organizer, email, Consent(language, wording, self._clock.now_ms()))
