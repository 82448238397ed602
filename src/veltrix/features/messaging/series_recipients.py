"""Finds the recipients of a message to several dates of a series. A date is one event of the series.

A person who is registered for several dates must get only one mail. So the first date that reaches an address
stores a claim for it, and later dates skip the address.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.notices import Addressee
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.events import has_passed
from veltrix.features.messaging.message_schemas import MessageDates
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.registrations.selections import people_query
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey
from veltrix.ports.registration import Ports


class SeriesRecipients:
    def __init__(self, ports: Ports, signer: Signer, series: SeriesReader) -> None:
        self._ports = ports
        self._signer = signer
        self._series = series
        self._claims = RecordStore(ports.documents, signer, ports.entropy, "message-recipient", str)

    async def other_dates(
        self, key: ApiKey, event: Event, dates: MessageDates, to: Mapping[str, str]
    ) -> list[Event]:
        """Return the series' other dates that the API key may see, the earliest first.

        `to` is the message's recipient filter. Dates for which the filter is invalid are skipped.
        """
        series = event.spec.series
        event_ids = await self._series.events_of(event.organizer, series.id) if series else []
        if event.id not in event_ids:
            return []
        events = []
        for other_event_id in event_ids:
            if other_event_id == event.id or not key.can_access_event(other_event_id):
                continue
            view = await self._ports.queries.event(other_event_id)
            if view is None or not view.event.spec.is_date or view.event.status is EventStatus.DRAFT:
                continue
            if dates is MessageDates.ALL or not has_passed(view.event, self._ports.clock.now_ms()):
                with suppress(Problem):  # the date lacks the filter's ticket or question, so nobody matches
                    people_query(self._signer, view.event, to)
                    events.append(view.event)
        return sorted(events, key=lambda date: date.spec.planned_start_ms())

    async def claim_recipients(
        self, organizer: str, message: str, registration: Registration, addressees: Sequence[Addressee]
    ) -> list[Addressee]:
        """Claim the addressees for the registration's date, and return all that no other date has claimed.

        A retry returns the same addressees. Each event hashes addresses with its own key, so the personal
        data of the contact and of the tickets is decrypted to compare addresses.
        """
        guest_payloads = [ticket.payload for ticket in registration.guests(with_ended=True)]
        payloads = {payload.key_id: payload for payload in (registration.payload, *guest_payloads) if payload}
        people = await decrypt_payloads(
            self._ports.vault, registration.event, [payloads[addressee.key_id] for addressee in addressees]
        )
        now_ms = self._ports.clock.now_ms()
        claimed = []
        expires_ms = now_ms + limits.MESSAGE_RECIPIENTS_KEPT_DAYS * limits.DAY_MS
        for addressee, person in zip(addressees, people, strict=True):
            if person is None or not person.email:
                continue
            claim_id = email_hashes(self._signer, message, person.email)[0]  # specific to this message
            await self._claims.add(
                self._claims.new(organizer, claim_id, registration.event, now_ms, expires_ms=expires_ms)
            )
            claim = await self._claims.get(organizer, claim_id)
            if claim is not None and claim.value == registration.event:
                claimed.append(addressee)
        return claimed
