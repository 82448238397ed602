"""Builds the sender of organizers' messages, and the worker that withdraws consents to news."""

from __future__ import annotations

from veltrix.features.messaging.message_sending import MessageSender
from veltrix.features.messaging.past_attendees import PastAttendees
from veltrix.features.messaging.series_recipients import SeriesRecipients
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
