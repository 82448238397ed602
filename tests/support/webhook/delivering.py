"""An end-to-end webhook harness: the real notification service on real stores, posting over HTTP on a manual
clock.

The service stores a notice (a queued message) for each fact and endpoint, and then delivers it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from tests.support.clock import within
from tests.support.notification.harness import ORGANIZER, NotificationHarness, SeededRandomBytes, settings
from tests.support.webhook.receiver import SECRET
from veltrix.adapters.webhook import WebhookPoster
from veltrix.formats.encoding.encryption import NONCE_BYTES, encrypt_secret
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import OPEN, WEBHOOK, AttemptRow, Delivery, NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import Endpoint, Scheme, SigningSecret
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores

KEY = b"k" * 32
LOOPBACK = ("127.0.0.0/8",)
TIMEOUT_S = 60.0
PAUSE_S = 0.01
HOUR_MS = 3_600_000


@dataclass
class DeliveryHarness:
    """Runs a notification service that sends webhooks for the facts that a `NotificationHarness` produces."""

    notices: Any
    notification_settings: Any
    timeout_s: float = 15.0
    fact_source: NotificationHarness = field(default_factory=NotificationHarness)
    service: Any = None

    async def start(self) -> None:
        """Start a new service instance on the same stores."""
        self.fact_source.notices = self.notices
        self.notices.now_ms = self.fact_source.now_ms
        poster = WebhookPoster(LOOPBACK, timeout_s=self.timeout_s)
        self.service = NotificationService(
            notices=self.notices,
            queries=self.fact_source.ledger,
            feed=self.fact_source.feed,
            vault=self.fact_source.vault,
            mail=[self.fact_source.mailbox],
            clock=self.fact_source.clock,
            entropy=SeededRandomBytes(),
            settings=settings(),
            stores=NotificationStores(self.notification_settings, self.notices, self.notices, poster, KEY),
        )
        self.poster = poster
        await self.service.start()

    async def stop(self) -> None:
        await self.service.stop()
        await self.poster.close()

    async def endpoint(self, url: str, name: str = "ep_" + "1" * 32, **fields: Any) -> Endpoint:
        """Create an endpoint with the test receiver's signing secret."""
        now_ms = self.fact_source.clock.now_ms()
        endpoint = Endpoint(name, ORGANIZER, url, created_ms=now_ms, changed_ms=now_ms, **fields)
        await self.notification_settings.put_endpoint(endpoint)
        encrypted_secret = encrypt_secret(SECRET.encode(), KEY, b"n" * NONCE_BYTES, name, f"sgn_{name[3:]}")
        await self.notification_settings.add_secret(
            SigningSecret(f"sgn_{name[3:]}", name, Scheme.V1, encrypted_secret, now_ms)
        )
        return endpoint

    async def action(self, kind: AdminActionKind, **fields: Any) -> int:
        """Queue an admin action, timestamped after all existing facts."""
        number: int = await self.notification_settings.add_action(
            AdminAction(kind, ORGANIZER, self.fact_source.clock.now_ms() + 1, **fields)
        )
        return number

    async def webhooks(self, **wanted: Any) -> list[Delivery]:
        """Return the webhook deliveries, oldest first."""
        deliveries = await self.notices.search(
            NoticeFilter(ORGANIZER, channel=WEBHOOK, **wanted), None, 1_000
        )
        return list(reversed(deliveries))

    async def attempts(self, delivery: Delivery) -> list[AttemptRow]:
        rows: list[AttemptRow] = await self.notices.attempts(delivery.notice.id)
        return rows

    async def count_unknown(self) -> int:
        """Count the attempts whose outcome is unknown."""
        rows = [row for delivery in await self.webhooks() for row in await self.attempts(delivery)]
        return sum(row.outcome == SendOutcome.UNKNOWN for row in rows)

    async def until_finished(self, count: int, *, also_final: Sequence[NoticeStatus] = ()) -> list[Delivery]:
        """Advance time until at least `count` webhooks exist and all are finished."""
        final_statuses = set(NoticeStatus) - OPEN | set(also_final)

        async def done() -> bool:
            deliveries = await self.webhooks()
            return len(deliveries) >= count and all(
                delivery.status in final_statuses for delivery in deliveries
            )

        await self.until(done)
        return await self.webhooks()

    @property
    def idle(self) -> bool:
        """Whether no notice is in flight. Advancing the clock at any other time would expire a lease."""
        dispatcher = self.service._dispatcher
        return not dispatcher.busy and bool(dispatcher._wake._waiters)

    async def until(self, condition: Any) -> None:
        """Let time pass, an hour at a step, until the condition holds."""
        async with within(TIMEOUT_S):
            while not await condition():
                if not self.idle:
                    await asyncio.sleep(PAUSE_S)  # attempts end without a signal, and some take seconds
                    continue
                self.fact_source.clock.ms += HOUR_MS
                # Wake the planner, which creates notices, and the dispatcher, which sends them.
                self.service._planner._wake.set()
                self.service._dispatcher.wake()
                await asyncio.sleep(0)


@asynccontextmanager
async def delivering(
    notices: Any, notification_settings: Any, timeout_s: float = 15.0
) -> AsyncIterator[DeliveryHarness]:
    """Yield a running harness. The caller must close the stores."""
    harness = DeliveryHarness(notices, notification_settings, timeout_s)
    await harness.fact_source.begin()
    await harness.start()
    try:
        yield harness
    finally:
        await harness.stop()
