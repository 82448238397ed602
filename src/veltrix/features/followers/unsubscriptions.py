"""Carries out a person's choice to stop a category of mail, or to get it again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from veltrix.domain.mail.spec import NEWS
from veltrix.features.followers.store import FollowerStore
from veltrix.features.messaging.lifted_suppressions import LiftedSuppressions
from veltrix.features.messaging.suppressions import suppressions_of
from veltrix.features.privacy.news_consents import NewsConsents, withdraws_consent
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock


@dataclass(frozen=True)
class Unsubscriptions:
    clock: Clock
    notification: NotificationPorts
    lifted: LiftedSuppressions
    consents: NewsConsents
    followers: FollowerStore

    async def add(self, suppression: Suppression) -> None:
        """Store a suppression, and end the consents that it withdraws. A restore repeats this."""
        if (suppression.category, suppression.reason) == (NEWS, Reason.UNSUBSCRIBE):
            await self.followers.remove_by_hash(suppression.organizer, suppression.address)
        await self.notification.notification_settings.suppress([suppression])
        if withdraws_consent(suppression):
            await self.consents.request_review(suppression.organizer)

    async def lift(self, organizer: str, address_hashes: Sequence[str], category: str) -> None:
        """Undo the person's own choice, but not a suppression by the organizer or after a bounce."""
        for suppression in await suppressions_of(self.notification, organizer, address_hashes):
            if (suppression.category, suppression.reason) == (category, Reason.UNSUBSCRIBE):
                await self.lifted.add(suppression, self.clock.now_ms())
                await self.notification.notification_settings.unsuppress(
                    organizer, suppression.address, category
                )
