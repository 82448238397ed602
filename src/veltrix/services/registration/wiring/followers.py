"""Constructs the operations, pages and background work for followers and sale alerts."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from veltrix.features.followers.operations import FollowerOperations
from veltrix.features.followers.sign_up_mails import SignUpMails
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.followers.sale_alerts import SaleAlertSender
from veltrix.pages.site.followers.sign_ups import SignUpPages
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def follower_handlers(base: Foundation, features: Features, pages: Pages) -> list[object]:
    ports, stores, mails = base.ports, base.stores, features.mails
    sign_up_mails = SignUpMails(
        ports, base.signer, base.settings, mails.requested, _backlog(base), mails.deletion
    )
    return [
        FollowerOperations(base.signer, stores.follow_settings, stores.followers, stores.sale_alerts),
        SignUpPages(
            ports.queries,
            ports.clock,
            pages,
            sign_up_mails,
            mails.follower_confirmations,
            stores.followers,
            stores.sale_alerts,
            stores.follow_settings,
        ),
    ]


def follower_tasks(base: Foundation, features: Features) -> dict[str, Coroutine[Any, Any, None]]:
    """Return the background tasks by name."""
    sender = SaleAlertSender(
        base.ports,
        base.notification,
        base.links,
        base.stores.sale_alerts,
        base.mailer,
        _backlog(base),
        features.mails.deletion,
        base.stores.retries,
    )
    return {"sale-alerts": sender.work.run(), "mail-deletion": features.mails.deletion.work.run()}


def _backlog(base: Foundation) -> MailBacklog:
    return MailBacklog(base.ports.clock, base.notification, base.stores.mail_accounts)
