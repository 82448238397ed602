"""Builds the dependencies ("ports") for managing and sending notices, which are mails and webhooks.

The API and the CLI use `NotificationPorts` to manage webhook endpoints, mail templates and suppressed
addresses, and to read deliveries. The notification service uses `NotificationStores` to send.

"outreach" is the stored name of the notification settings.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING, Protocol

from veltrix.adapters.master_key import derive
from veltrix.adapters.outbound.guard import GuardedSockets
from veltrix.adapters.smtp import AccountServers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices
from veltrix.adapters.webhook import WebhookDestinations, WebhookPoster
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import DataDirectory, master_key_of, signer_of
from veltrix.app.service_settings import microsoft_login, notification_config, route_of
from veltrix.config import Config
from veltrix.foundation.records.restores import RestoreStore
from veltrix.ports.documents import Documents
from veltrix.ports.notification.accounts import MailAccounts
from veltrix.ports.notification.admin_actions import ActionProgress
from veltrix.ports.notification.news import NewsReaders
from veltrix.ports.notification.notices import Deliveries
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.registration import NotificationPorts
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.stores import NotificationStores

if TYPE_CHECKING:
    from veltrix.adapters.postgres import PostgresNotices  # the base install has no asyncpg


def secret_key(config: Config) -> bytes:
    """Derive the key that encrypts organizers' secrets, such as webhook signing secrets."""
    return derive(master_key_of(config), "outreach")


def destinations_of(config: Config) -> WebhookDestinations:
    """Return a validator of webhook URLs for the configured networks."""
    return WebhookDestinations(config.webhooks.allow_networks)


@asynccontextmanager
async def open_notification_ports(config: Config) -> AsyncIterator[NotificationPorts]:
    """Open the ports for a CLI command. A running server may use the same stores."""
    async with AsyncExitStack() as stack:
        notices: NoticeReads
        if config.clustered:
            require_cluster_libraries()
            from veltrix.adapters.postgres import PostgresNotices, PostgresTables
            from veltrix.app.engines import REGISTRATION_ROLE, open_postgres, shared_signer

            # "veltrix-telling" is the name under which these connections appear in PostgreSQL.
            postgres = await open_postgres(config, "veltrix-telling", REGISTRATION_ROLE, stack)
            signer = shared_signer(config)
            store = SqlNotificationSettings(PostgresTables(postgres))
            notices = PostgresNotices(postgres)
        else:
            DataDirectory.of(config).refuse_unusable()
            signer = signer_of(config)  # check the master key before creating any store
            store = SqlNotificationSettings(await OutreachFile.open(config.data.directory / "outreach.db"))
            stack.push_async_callback(store.close)
            notices = await SqliteNotices.open(config.data.directory / "notices.db")
            stack.push_async_callback(notices.close)
        yield notification_ports_of(
            config, notification_config(config, port=None, signer=signer), store, notices, stack
        )


def poster_of(config: Config) -> WebhookPoster:
    """Return a webhook sender that is restricted to the allowed destinations."""
    return WebhookPoster(config.webhooks.allow_networks, route_of(config))


def mail_servers_of(config: Config, stack: AsyncExitStack) -> AccountServers:
    """Return a client for organizers' mail servers, with the same network restrictions as webhooks."""
    sockets = GuardedSockets(config.webhooks.allow_networks)
    servers = AccountServers(sockets.connect, microsoft_login(config))
    stack.push_async_callback(sockets.close)
    stack.push_async_callback(servers.close)
    return servers


class NoticeReads(Deliveries, ActionProgress, Protocol):
    """The parts of the notice store that the registration service reads."""


def notification_ports_of(
    config: Config,
    settings: NotificationConfig,
    notification_settings: NotificationSettingsStore,
    notices: NoticeReads,
    stack: AsyncExitStack,
) -> NotificationPorts:
    """Build the notification ports of the registration service. Template previews use `settings`."""
    from veltrix.services.notification.mail.built_in_texts import built_in_texts
    from veltrix.services.notification.mail.previews import TemplatePreviews

    destinations = destinations_of(config)
    stack.push_async_callback(destinations.close)
    previews = TemplatePreviews(settings.mail_sender(), built_in_texts())
    servers = mail_servers_of(config, stack)
    return NotificationPorts(
        notification_settings,
        deliveries=notices,
        destinations=destinations,
        secret_key=secret_key(config),
        previews=previews,
        action_progress=notices,
        mail_servers=servers,
        mail_budget=settings.mail_budget,
    )


def notification_stores_of(
    config: Config,
    notification_settings: NotificationSettingsStore,
    notices: SqliteNotices | PostgresNotices,
    accounts: MailAccounts,
    documents: Documents,
    news_readers: NewsReaders,
    stack: AsyncExitStack,
) -> NotificationStores:
    """The stores that the notification service uses for webhooks, mail accounts and admin actions."""
    poster = poster_of(config)
    stack.push_async_callback(poster.close)
    router = MailRouter(accounts, mail_servers_of(config, stack), notices)
    return NotificationStores(
        notification_settings,
        deliveries=notices,
        action_executor=notices,
        webhook_transport=poster,
        secret_key=secret_key(config),
        router=router,
        id_ranges=RestoreStore(documents).id_ranges,
        news_readers=news_readers,
    )
