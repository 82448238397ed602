"""The groups of ports (interfaces to external systems) that the registration service depends on."""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.ports.access import Access
from veltrix.ports.documents import Documents
from veltrix.ports.feed import Feed, Replies
from veltrix.ports.identity import IdentityProvider
from veltrix.ports.journal import JournalStore
from veltrix.ports.log import Log
from veltrix.ports.members import Members
from veltrix.ports.notification.accounts import MailServers
from veltrix.ports.notification.admin_actions import ActionProgress
from veltrix.ports.notification.channel import Destinations
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.notification.previews import Previews
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.order_rows import OrderRowStore
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock, Entropy
from veltrix.ports.vault import Vault


@dataclass(frozen=True, slots=True)
class Ports:
    """The ports that registration needs."""

    log: Log
    """The durable log to which commands are appended."""
    queries: Queries
    """Read access to the ledger, the main database."""
    vault: Vault
    """The store of the keys that encrypt personal data."""
    feed: Feed
    """The stream of committed state changes."""
    replies: Replies
    """The channel on which the outcomes of commands reach the waiting requests."""
    access: Access
    """The store of API keys."""
    clock: Clock
    entropy: Entropy
    documents: Documents
    journal: JournalStore
    """The accounting journal."""
    order_rows: OrderRowStore


@dataclass(frozen=True, slots=True)
class NotificationPorts:
    """The ports through which the registration service manages mails and webhooks."""

    notification_settings: NotificationSettingsStore
    deliveries: Deliveries
    destinations: Destinations
    """The validator of webhook URLs."""
    secret_key: bytes
    """The 32-byte key that encrypts secrets and mails for the notification service."""
    previews: Previews
    action_progress: ActionProgress
    """The progress of queued admin actions, read from the same store as `deliveries`."""
    mail_servers: MailServers
    mail_budget: MailBudget = UNLIMITED
    """The sending limit of the deployment's own mail server."""


@dataclass(frozen=True, slots=True)
class ConsolePorts:
    """What the console needs. With an `identity_provider`, members can sign in with their account there."""

    members: Members
    identity_provider: IdentityProvider | None = None
