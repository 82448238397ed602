"""Builds the senders of organizers' messages and news, and the worker that withdraws consents to news."""

from __future__ import annotations

from veltrix.features.invitations.quota import InvitationQuota
from veltrix.features.memberships.days import ListDays
from veltrix.features.messaging.message_editor import MessageEditor
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.features.messaging.past_attendees import PastAttendees
from veltrix.features.messaging.series_recipients import SeriesRecipients
from veltrix.features.news.audiences import Audiences
from veltrix.features.news.operations import NewsOperations
from veltrix.features.news.presentation import EventPresenter
from veltrix.features.news.sending import NewsSender
from veltrix.features.privacy.news_consents import NewsConsents
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.services.registration.wiring.foundation import Foundation


def message_sender(base: Foundation, runner: JobRunner) -> MessageSender:
    notification = base.notification
    past_attendees = PastAttendees(
        base.ports.queries,
        base.ports.vault,
        base.ports.clock,
        base.signer,
        base.event_cache,
        notification,
        base.people,
    )
    return MessageSender(
        base.ports,
        base.links,
        base.event_cache,
        base.submitter.random_bytes,
        notification,
        base.people,
        runner,
        past_attendees,
        SeriesRecipients(base.ports, base.signer, base.stores.series),
    )


def news_sender(base: Foundation, runner: JobRunner, messages: MessageSender) -> NewsSender:
    ports, stores = base.ports, base.stores
    return NewsSender(
        ports.clock,
        runner,
        messages,
        Audiences(ports, base.signer, base.notification, stores.followers, stores.memberships),
        EventPresenter(ports.queries, ports.clock, base.links),
        InvitationQuota(ports, base.signer, base.settings),
    )


def news_operations(base: Foundation, sender: NewsSender) -> NewsOperations:
    clock = base.ports.clock
    return NewsOperations(
        clock,
        base.settings,
        base.links,
        base.submitter,
        base.stores.brandings,
        base.notification,
        base.stores.memberships,
        ListDays(base.ports.queries, clock),
        MessageEditor(clock, base.submitter, base.notification, sender.messages),
        sender,
    )


def news_consents(base: Foundation) -> NewsConsents:
    return NewsConsents(
        base.ports,
        base.notification,
        base.signer,
        base.event_cache,
        base.submitter,
        base.system_commands,
        base.stores.retries,
    )
