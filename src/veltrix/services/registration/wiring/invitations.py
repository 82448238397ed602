"""Constructs the services and handlers for event invitations."""

from __future__ import annotations

from typing import Any

from veltrix.features.invitations.answers import InvitationAnswers
from veltrix.features.invitations.invitee_operations import InviteeOperations
from veltrix.features.invitations.lists import InvitationListOperations
from veltrix.features.invitations.operations import InvitationOperations
from veltrix.features.invitations.quota import InvitationQuota
from veltrix.features.invitations.recipients import RecipientSelector
from veltrix.features.invitations.removal import InvitationRemoval
from veltrix.features.invitations.reviews import InvitationReviews
from veltrix.features.invitations.sending import InvitationSender
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.foundation.jobs.runner import JobKind, JobRunner
from veltrix.services.registration.wiring.foundation import Foundation


class InvitationParts:
    def __init__(
        self, base: Foundation, jobs: JobRunner, mailer: DirectMailer, messages: MessageSender
    ) -> None:
        ports = base.ports
        stores = base.stores
        store = stores.invitations
        cache = base.event_cache
        webhooks = base.record_webhooks
        self.removal = InvitationRemoval(ports.queries, ports.clock, store, base.notification, jobs)
        self.answers = answers = InvitationAnswers(
            ports.queries, ports.clock, base.signer, cache, base.submitter, base.people, store
        )
        notification = base.notification
        quota = InvitationQuota(ports, base.signer, base.settings)
        sender = InvitationSender(
            ports.clock,
            base.links,
            cache,
            store,
            answers,
            quota,
            notification,
            mailer,
            messages.backlog,
            webhooks,
        )
        selector = RecipientSelector(
            base.settings, base.signer, store, answers, notification, messages.past_attendees
        )
        sending = sender.job_kind
        self.reviews = InvitationReviews(
            ports, base.links, stores.retries, stores.reactions, jobs, store, answers, webhooks, sending
        )
        self.job_kinds: list[JobKind[Any, Any]] = [self.removal.job_kind, sending]
        self.handlers: list[object] = [
            InvitationListOperations(
                ports.clock, base.links, store, answers, self.removal, notification.deliveries
            ),
            InviteeOperations(answers, base.links),
            InvitationOperations(
                ports.clock,
                cache,
                stores.series,
                stores.locks,
                jobs,
                store,
                answers,
                selector,
                quota,
                notification.deliveries,
                sender,
                self.reviews,
            ),
        ]
