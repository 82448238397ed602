"""Groups the notification service's dependencies for webhooks, settings and admin actions."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from veltrix.formats.encoding.id_ranges import IdRanges
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.channel import WebhookTransport
from veltrix.ports.notification.news import NewsReaders
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.services.notification.mail_routing import MailRouter


async def _never_restored() -> IdRanges:
    return ()


@dataclass(frozen=True, slots=True)
class NotificationStores:
    """The stores and transports for webhooks, suppressed addresses, custom texts and admin actions."""

    notification_settings: NotificationSettingsStore
    deliveries: Deliveries
    """Delivery state and backlog, from the store that holds the notices (queued messages)."""
    action_executor: ActionExecutor
    """Applies admin actions, such as resending, to the store that holds the notices."""
    webhook_transport: WebhookTransport
    secret_key: bytes
    """The 32-byte key that decrypts the secrets stored by the registration service."""
    router: MailRouter | None = None
    """Routes mails through organizers' own mail accounts; None disables such accounts."""
    id_ranges: Callable[[], Awaitable[IdRanges]] = _never_restored
    """Reads the id ranges. Each restore from a backup begins a new range, so that ids stay unique."""
    news_readers: NewsReaders | None = None
    """Finds the recipients of news; with None, nobody gets news."""
