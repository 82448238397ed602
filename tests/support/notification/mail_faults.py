"""Connects the notification service to an SMTP server that injects faults."""

from __future__ import annotations

from contextlib import asynccontextmanager
from typing import Any

from tests.support.notification.harness import NoPoster, NotificationComponents, NotificationHarness
from tests.support.notification.mail_server import MailServer, serving
from veltrix.adapters.memory import MemoryNotices, MemoryNotificationSettings
from veltrix.adapters.smtp import Security, SmtpChannel
from veltrix.services.notification.stores import NotificationStores

DAY_MS = 86_400_000


@asynccontextmanager
async def mailing(server: MailServer, stores: tuple[Any, Any] | None = None, **options):
    """Start the server, and yield the harness, its components and the notification settings."""
    async with serving(server):
        channel = SmtpChannel("127.0.0.1", server.port, Security.NONE, **options)
        notices, notification_settings = stores or (MemoryNotices(), MemoryNotificationSettings())
        harness = await NotificationHarness(notices=notices, mailbox=channel).begin()
        notification_stores = NotificationStores(
            notification_settings, notices, notices, NoPoster(), b"k" * 32
        )
        try:
            yield harness, harness.new_process(stores=notification_stores), notification_settings
        finally:
            await channel.close()


async def run_retries(harness: NotificationHarness, parts: NotificationComponents, days: int = 4) -> None:
    """Advance the clock by `days`, dispatching due notices every six hours."""
    for _ in range(days * 4):
        await parts.dispatch()
        harness.clock.ms += DAY_MS // 4
