"""Builds the notification service of a single machine, in the main process or in a child process."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass

from veltrix.adapters.isolation import Processes
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.app.notification_ports import notification_stores_of
from veltrix.app.service_settings import notification_config
from veltrix.app.telemetry import watch_bounds
from veltrix.app.throttle import MailThrottle
from veltrix.config import Config
from veltrix.domain.credentials import Signer
from veltrix.features.invoices.attachments import InvoiceAttachments
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.features.messaging.message_barriers import MessageBarrierStore
from veltrix.features.news.readers import StoredReaders
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.observability.metrics import Metrics
from veltrix.observability.tracing import Tracer
from veltrix.ports.documents import Documents
from veltrix.ports.feed import Feed
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock, Entropy
from veltrix.ports.vault import Vault
from veltrix.services.notification.service import NotificationService


@dataclass(frozen=True, slots=True)
class NoticePorts:
    """The dependencies of the notification service."""

    notices: SqliteNotices
    """The delivery queue of mails and webhooks."""
    queries: Queries
    feed: Feed
    """The stream of changes to notify about."""
    vault: Vault
    """The keys that decrypt personal data."""
    documents: Documents
    notification_settings: NotificationSettingsStore
    channel: MailTransport
    clock: Clock
    entropy: Entropy
    signer: Signer


def build_notification_service(
    config: Config,
    port: int,
    ports: NoticePorts,
    held: Callable[[], int],
    metrics: Metrics,
    tracer: Tracer,
    stack: AsyncExitStack,
) -> NotificationService:
    """Build the service. `held` counts the requests awaiting a decision, which have priority over mail."""
    throttle = MailThrottle(ports.clock, held, config.notification.rush_delay_s)
    brandings = BrandingStore(ports.documents, ports.signer, ports.entropy, ports.clock)
    attachments = InvoiceAttachments(
        ports.vault, ports.documents, brandings, ports.signer, ports.entropy, Processes(1)
    )
    stack.push_async_callback(attachments.close)
    accounts = MailAccountStore(ports.documents, ports.signer, ports.entropy, ports.clock)
    readers = StoredReaders(
        ports.documents, ports.queries, ports.vault, ports.signer, ports.entropy, ports.clock
    )
    service = NotificationService(
        notices=ports.notices,
        queries=ports.queries,
        feed=ports.feed,
        vault=ports.vault,
        mail=[ports.channel],
        clock=ports.clock,
        entropy=ports.entropy,
        settings=notification_config(config, port, ports.signer),
        stores=notification_stores_of(
            config, ports.notification_settings, ports.notices, accounts, ports.documents, readers, stack
        ),
        brandings=brandings,
        presentations=PresentationStore(ports.documents, ports.signer, ports.entropy, ports.clock),
        attachments=attachments,
        withheld=WithheldMailStore(ports.documents, ports.signer, ports.entropy),
        barriers=MessageBarrierStore(ports.documents, ports.signer, ports.entropy, ports.clock),
        throttle=throttle.wait_while_busy,
        before_sending=throttle.before_sending,
        requests_first=throttle.requests_first,
        metrics=metrics,
        tracer=tracer,
    )
    watch_bounds(metrics, service.bounded())
    return service
