"""The stores and transports that notification uses beside mail."""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.notification.mail_routing import MailRouter
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.channel import WebhookTransport
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.notification.settings import NotificationSettingsStore


@dataclass(frozen=True, slots=True)
class NotificationStores:
    """The ports for webhooks, suppressions, custom texts and admin actions.

    `deliveries` and `action_executor` belong to the store that holds the notices. `secret_key` (32 bytes)
    decrypts the secrets that the registration service stores. Without `router`, organizers' mail accounts are
    not used.
    """

    notification_settings: NotificationSettingsStore
    deliveries: Deliveries
    action_executor: ActionExecutor
    poster: WebhookTransport
    secret_key: bytes
    router: MailRouter | None = None
