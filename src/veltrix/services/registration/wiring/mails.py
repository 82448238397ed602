"""Constructs the services that send mails directly, and those that handle bounces."""

from __future__ import annotations

from veltrix.features.followers.confirmations import Confirmations
from veltrix.features.followers.unsubscriptions import Unsubscriptions
from veltrix.features.memberships.proofs import MembershipProofs
from veltrix.features.messaging.bounce_inboxes import BounceInboxes
from veltrix.features.messaging.bounces import BounceHandler
from veltrix.features.messaging.mail_deletion import MailDeletion
from veltrix.features.messaging.requested_mails import RequestedMails
from veltrix.features.payments.online.payer_mails import PayerRefundMails
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.features.series.update_mails import SeriesUpdateMails
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.services.registration.wiring.foundation import Foundation
from veltrix.services.registration.wiring.messages import news_consents


class MailParts:
    """The services that send mails directly, and those that handle bounces and unsubscriptions."""

    def __init__(self, base: Foundation) -> None:
        self.mailer = mailer = base.mailer
        self.news_consents = news_consents(base)
        self.unsubscriptions = Unsubscriptions(
            base.ports.clock,
            base.notification,
            base.stores.lifted_suppressions,
            self.news_consents,
            base.stores.followers,
        )
        self.requested = RequestedMails(base.ports.clock, base.settings, mailer, base.submitter.mail_limit)
        self.follower_confirmations = Confirmations(
            base.ports.clock, base.stores.followers, base.signer, self.unsubscriptions
        )
        self.deletion = MailDeletion(base.ports, base.signer, base.notification, base.stores.retries)
        self.membership_proofs = MembershipProofs(
            base.ports.clock,
            base.settings,
            base.event_cache,
            base.memberships,
            base.proof_tokens,
            mailer,
            self.requested,
            base.code_guess_limiter,
        )
        self.bookings = BookingMails(
            base.ports.queries,
            base.ports.vault,
            base.ports.clock,
            base.links,
            base.event_cache,
            base.deliverability,
            mailer,
            base.stores.withheld_mails,
            base.stores.presentations,
        )
        self.bounces = BounceHandler(
            base.notification.notification_settings,
            base.notification.deliveries,
            base.ports.queries,
            base.ports.vault,
            base.signer,
            AddressHashes.from_secret(base.signer.secret),
            base.ports.clock,
        )
        self.inboxes = BounceInboxes(
            base.ports,
            base.signer,
            base.stores.retries,
            base.stores.mail_accounts,
            base.notification.mail_servers,
            self.bounces,
        )
        self.series = SeriesUpdateMails(base.ports.clock, base.deliverability, mailer)
        self.payers = PayerRefundMails(base.ports.queries, base.ports.vault, base.deliverability, mailer)
