"""Withdraws the consent to news in the orders of people who have unsubscribed from news or messages.

An unsubscription stores only an organizer-wide hash of the address, by which no registration can be found. A
background "review" therefore reads all registrations of the events that ask for this consent, and compares
them with all of the organizer's unsubscriptions at once.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import RemoveAttendee
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.spec import MESSAGES, NEWS
from veltrix.domain.orders.payloads import payload_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.messaging.past_attendees import NEWS_QUESTION, asks_for_news
from veltrix.features.messaging.suppressions import email_hashes, suppressions_of
from veltrix.features.privacy.replacement_payloads import encrypt_replacement
from veltrix.features.registrations.consents import withdraw_consent
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import Problem
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import EventOrder, EventQuery, EventTrait
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports

CONSENT_REVIEW_PAUSE_MS: Final = 120_000
"""The pause between two reviews, so that one review covers the many unsubscriptions after a mailing."""


class ConsentReview(msgspec.Struct):
    """The progress of an organizer's review."""

    last_event: str = ""
    """The id of the last event that was reviewed completely."""
    last_arrival: int = -1
    """The arrival number of the last reviewed registration in the event after `last_event`."""
    is_requested: bool = True
    """Whether somebody has unsubscribed since the review began."""
    pause_until_ms: int = 0
    """The earliest time at which the next review may begin."""


class NewsConsents:
    def __init__(
        self,
        ports: Ports,
        notification: NotificationPorts,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        retries: Retries,
    ) -> None:
        self._ports = ports
        self._notification = notification
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._commands = system_commands
        self._reviews = RecordStore(ports.documents, signer, ports.entropy, "consent_review", ConsentReview)
        """One record per organizer, with the organizer's name as its id."""
        self._work = DueWork(WorkKind.CONSENT, self._reviews, self._step, retries, concurrency=1)

    async def run(self) -> None:
        """Run reviews until cancelled.

        Organizers who never had a review get one now, to cover the unsubscriptions that are already stored.
        """
        with suppress(PortError):  # the next restart or unsubscription requests the review again
            for organizer in await self._ports.queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
                if await self._reviews.get(organizer, organizer) is None:
                    await self.request_review(organizer)
        await self._work.run()

    async def request_review(self, organizer: str) -> None:
        def requested(review: ConsentReview | None) -> ConsentReview:
            return msgspec.structs.replace(review or ConsentReview(), is_requested=True)

        now_ms = self._ports.clock.now_ms()
        await self._reviews.update(organizer, organizer, requested, now_ms, due_ms=now_ms)
        self._work.wake()

    async def _step(self, record: Record[ConsentReview]) -> None:
        """Review one page of registrations. If a review is requested meanwhile, the step is repeated."""
        review, queries, now_ms = record.value, self._ports.queries, self._ports.clock.now_ms()
        if now_ms < review.pause_until_ms:
            await self._reviews.change(record, review, due_ms=review.pause_until_ms)
            return
        if not review.last_event and review.last_arrival < 0:
            # A new review begins, which covers all requests so far.
            review = ConsentReview(is_requested=False)
        query = EventQuery(record.id, order=EventOrder.LATEST_START, having=EventTrait.PERMISSION_QUESTION)
        views = await queries.events(query, review.last_event, limit=1)
        if not views:
            next_review = ConsentReview(pause_until_ms=now_ms + CONSENT_REVIEW_PAUSE_MS)
            await self._reviews.change(record, next_review, due_ms=now_ms if review.is_requested else 0)
            return
        event = views[0].event
        page = []
        if asks_for_news(event):
            page = await queries.registrations(Filter(event.id), review.last_arrival, limits.JOB_CHUNK)
        if page:
            await self._review_page(event.organizer, page)
            review.last_arrival = page[-1].arrival
        else:
            review.last_event, review.last_arrival = event.id, -1
        await self._reviews.change(record, review, due_ms=now_ms)

    async def _review_page(self, organizer: str, page: list[Registration]) -> None:
        contacts = await decrypt_payloads(self._ports.vault, page[0].event, [order.payload for order in page])
        consenting = [
            (order, contact, email_hashes(self._signer, organizer, contact.email))
            for order, contact in zip(page, contacts, strict=True)
            if contact and contact.answers.get(NEWS_QUESTION) is True
        ]
        suppressed = await self._notification.notification_settings.suppressed(
            [(organizer, address) for _, _, addresses in consenting for address in addresses]
        )
        for order, contact, addresses in consenting:
            suppressed_addresses = [address for address in addresses if (organizer, address) in suppressed]
            for suppression in await suppressions_of(self._notification, organizer, suppressed_addresses):
                if withdraws_consent(suppression) and suppression.created_ms >= _consented_ms(order, contact):
                    withdraw_consent(contact, NEWS_QUESTION, format_timestamp(suppression.created_ms))
                    await self.save_withdrawal(order, contact)

    async def save_withdrawal(self, order: Registration, person: Person, ticket: int | None = None) -> None:
        """Store `person` after a consent was withdrawn: as the contact, or as the holder of `ticket`."""
        cached_event = await self._event_cache.latest(order.event)
        replaced, owner = payload_of(order, ticket)
        payload = await encrypt_replacement(self._submitter, cached_event, order.id, person, replaced)
        command = RemoveAttendee(
            order.id, owner or "", payload, ticket or msgspec.UNSET, withdraws_consent=True
        )
        if not await self._commands.submit_one(cached_event, command, order.version):
            raise Problem("overloaded")  # changed concurrently; the step is retried


def withdraws_consent(suppression: Suppression) -> bool:
    return suppression.reason is Reason.UNSUBSCRIBE and suppression.category in (MESSAGES, NEWS)


def _consented_ms(order: Registration, contact: Person) -> int:
    """Return when the contact consented to news; the order's time if the consent has no time of its own."""
    time = next((consent.time for consent in contact.consents if consent.key == NEWS_QUESTION), None)
    return parse_instant(time or "") or order.decided_ms
