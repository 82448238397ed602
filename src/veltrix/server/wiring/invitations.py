"""Constructs the services and handlers for event invitations."""

from __future__ import annotations

from typing import Any

from veltrix.invitations.answers import InvitationAnswers
from veltrix.invitations.invitee_operations import InviteeOperations
from veltrix.invitations.lists import InvitationListOperations
from veltrix.invitations.operations import InvitationOperations
from veltrix.invitations.quota import InvitationQuota
from veltrix.invitations.recipients import RecipientSelector
from veltrix.invitations.removal import InvitationRemoval
from veltrix.invitations.reviews import InvitationReviews
from veltrix.invitations.sending import InvitationSender
from veltrix.jobs.runner import JobKind, JobRunner
from veltrix.messaging.direct_mails import DirectMailer
from veltrix.messaging.message_sending import MessageSender
from veltrix.server.wiring.foundation import Foundation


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
                base.submitter.gateway,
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
