"""Builds the sender of each notification channel, such as e-mail and webhooks.

To tell channels for people from channels for systems, use `Channels` or `Notice.to_endpoint` instead of
comparing channel names. tests/fast/services/notification/test_channels.py shows how to add a channel.

A new channel needs a transport (`ports/notification/channel.py`), which tries once and returns an `Attempt`.
Construct the transport in `app/notification_ports.py`, add it to `NotificationStores`, and list the channel's
`Sender` in `to_people`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from veltrix.ports.branding import Brandings
from veltrix.ports.notification.attachments import Attachments
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.notification.notices import WEBHOOK
from veltrix.ports.system import Clock
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.mail.branding import MailBrandings
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.mail.custom_texts import CustomTextCache
from veltrix.services.notification.mail.mail_sender import MailSender
from veltrix.services.notification.mail.messages import MessageTexts
from veltrix.services.notification.mail.renderer import Renderer
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.notice_data import NoticeDataLoader
from veltrix.services.notification.sender import Sender
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.notification.webhook_sender import WebhookEndpoints, WebhookSender


@dataclass(slots=True)
class Channels:
    """The senders of this process, by channel name."""

    to_people: Mapping[str, Sender]
    """The channels that reach people. A person is notified through every one of them."""
    to_endpoints: Mapping[str, Sender] = field(default_factory=dict)
    """The channels that reach organizers' systems."""
    router: MailRouter | None = None
    senders: Mapping[str, Sender] = field(init=False)
    """All channels of both groups."""

    def __post_init__(self) -> None:
        self.senders = {**self.to_people, **self.to_endpoints}


def all_channels(
    mail: Sequence[MailTransport],
    data_loader: NoticeDataLoader,
    clock: Clock,
    settings: NotificationConfig,
    stores: NotificationStores,
    endpoints: WebhookEndpoints,
    brandings: Brandings | None = None,
    attachments: Attachments | None = None,
) -> Channels:
    """Build the senders of all channels of this process."""
    texts = CustomTextCache(stores.notification_settings)
    messages = MessageTexts(stores.notification_settings, stores.secret_key)
    renderer = Renderer(
        settings.mail_sender(), settings.signer, built_in_texts(), texts, messages, MailBrandings(brandings)
    )
    to_people: dict[str, Sender] = {}
    for transport in mail:
        assert transport.name not in to_people, "channel names must be unique"
        to_people[transport.name] = MailSender(
            data_loader, renderer, transport, settings.hold_unknown, stores, attachments=attachments
        )
    base_url = settings.base_url.rstrip("/")
    webhooks = WebhookSender(
        endpoints, data_loader, stores.webhook_transport, clock, base_url, stores.id_ranges
    )
    return Channels(to_people, {WEBHOOK: webhooks}, stores.router)
