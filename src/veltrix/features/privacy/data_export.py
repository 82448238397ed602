"""Exports all stored data about a person, for data access requests.

If Ada asks the organizer, `by_email` searches all their events for her address. If she uses the secret link
from her ticket mail, `by_link` exports only what that link gives access to, because a link does not prove
that she owns the address.

For each event, `find_event_data` looks up her data (`SubjectEventData`) by a keyed hash of her address: her
registrations, and her requests with their outcomes (decisions). This module decrypts their personal data,
adds her mails (notices), and fills the `Kept*` response schemas. Each store in `stores.py` then adds its own
data, such as invoices.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.domain.facts import NumberedFact
from veltrix.domain.money.orders import buyer_in, order_of, order_of_holder, orders_of_person
from veltrix.domain.orders.registration import EncryptedPayload, Registration, RegistrationStatus
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.values import replace
from veltrix.features.messaging.message_schemas import MessageWords
from veltrix.features.messaging.message_sending import read_message
from veltrix.features.messaging.suppressions import address_hashes, suppressions_of
from veltrix.features.privacy.address_search import AddressSearch
from veltrix.features.privacy.data_subject import (
    DataSubject,
    SubjectEventData,
    find_event_data,
    registration_of,
)
from veltrix.features.privacy.export_schemas import (
    KeptAttempt,
    KeptChoice,
    KeptDecision,
    KeptEvent,
    KeptNotice,
    KeptTicket,
    PersonExport,
    PersonRecord,
    start_of,
)
from veltrix.features.privacy.person_records import PersonRecords
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.attendee_lookup import Match, email_matcher
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.formats.encoding.encryption import AddressHashes, Person, PersonalData
from veltrix.formats.encoding.file_answers import shown_answers
from veltrix.formats.formatting.email_addresses import canonical_email, same_email, stored_email_forms
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.schemas.registration_responses import (
    add_attendees,
    add_details,
    add_holder_balance,
    format_timestamp,
    hide_former_tickets,
    hide_other_attendees,
    registration_out,
    row_out,
)
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    ORGANIZER,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    Operation,
    QueryParam,
)
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import JsonResponse, attachment, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import Notice, NoticeFilter
from veltrix.ports.paging import all_deliveries, hash_key_pages
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault


class PersonalDataExportOperations:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        signer: Signer,
        event_cache: EventCache,
        notification_ports: NotificationPorts,
        hashes: AddressHashes,
        bookings: BookingLookup,
        stores: Sequence[PersonalDataStore],
        records: PersonRecords,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._signer = signer
        self._event_cache = event_cache
        self._notification_ports = notification_ports
        self._hashes = hashes
        self._bookings = bookings
        self._stores = stores
        self._records = records

    @Operation(
        "GET",
        "/v1/people/export",
        "exportPerson",
        "Export a person's data",
        ORGANIZER,
        "Everything that your events store about an e-mail address: registrations, the data of each "
        "request, notices with their attempts, mail preferences, invoices, payments, bank accounts, wallet "
        "devices, and seats that others registered for them.",
        scope=Scope.READ,
        masks_ibans=True,
        returns="The data",
        problems=("unknown_event",),
        query=(
            QueryParam(
                "email", "The person's address.", {"type": "string", "format": "email"}, required=True
            ),
            QueryParam("event", "Only this event.", {"type": "string", "pattern": "^evt_[0-9a-f]{32}$"}),
        ),
    )
    async def by_email(self, organizer: str, query: Query) -> JsonResponse[PersonExport]:
        if "email" not in query:
            raise invalid_query("email", "missing")
        email = email_spellings("query:email", query["email"])[0]
        exports, subject_events = list[KeptEvent](), list[SubjectEventData]()
        search = AddressSearch(self._queries, self._vault, email)
        async for hash_keys in self._hash_keys(organizer, query.get("event")):
            await search.search(hash_keys)
        for event, event_matches in sorted(search.matches.items()):
            export, subject_data = await self._export_address(
                await self._event_cache.find(event), email, event_matches
            )
            if export.registrations or export.decisions or export.tickets:
                exports.append(export)
                subject_events += subject_data
        subject = DataSubject(organizer, email, subject_events, hashes=search.hashes)
        records = [] if "event" in query else await self._records.of_person(organizer, email)
        return await self._response(subject, exports, records)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/export",
        "exportRegistration",
        "Export a registration holder's data",
        PUBLIC,
        "By its link, or by its id with an organizer's key. A link only shows the dates of this order, and"
        " that of a single ticket only this ticket, because it does not prove who owns the e-mail address.",
        scope=Scope.READ,
        open_to=Audience.HOLDER | Audience.FORMER_HOLDER,
        masks_ibans=True,
        returns="The data",
        problems=REGISTRATION_READ_ERRORS,
    )
    async def by_link(self, access: RegistrationAccess) -> JsonResponse[PersonExport]:
        registration, cached_event = access.registration, access.cached_event
        if access.ticket_number is not None:
            (decrypted,) = await decrypt_registrations(self._vault, [registration])
            person = decrypted.tickets.get(access.ticket_number)
            parts = [await self._export_ticket(access, decrypted)]
        else:
            contact = access.former_holder or registration
            (person,) = await decrypt_payloads(self._vault, cached_event.event.id, [contact.payload])
            parts = [await self._export_order(registration, access.order, contact.person)]
            if person is not None and access.link is not None:
                parts += [
                    await self._export_order(other, order, buyer)
                    async for other, order, buyer in self._other_occurrences(access, person.email)
                ]
        subject = DataSubject(
            cached_event.event.organizer,
            None if person is None else canonical_email(person.email),
            [event_data for _, event_data in parts],
            by_link=access.link is not None,
        )
        return await self._response(subject, [export for export, _ in parts], records=[])

    async def _other_occurrences(
        self, access: RegistrationAccess, email: str
    ) -> AsyncIterator[tuple[Registration, str, str]]:
        """Yield (registration, order id, person hash) for the order's other dates in an event series.

        An order has one registration for each date, and keeps those that were rebooked or given away. The
        buyer's address must match `email`, because an address correction updates them one at a time.
        """
        linked_registration = access.registration
        organizer = access.cached_event.event.organizer
        held_occurrences = (
            [] if access.former_holder else await self._bookings.occurrences_of(linked_registration)
        )
        order_by_registration = {
            occurrence.registration.id: order_of(occurrence.registration) for occurrence in held_occurrences
        }
        related_ids = await self._bookings.related_registration_ids(organizer, linked_registration)
        for registration_id in dict.fromkeys([*order_by_registration, *related_ids]):
            if registration_id == linked_registration.id:
                continue
            other = await self._queries.registration(registration_id)
            if other is None:
                continue
            if buyer := buyer_in(other, order_by_registration.get(other.id, access.order)):
                (person,) = await decrypt_payloads(self._vault, other.event, [buyer.payload])
                if person is not None and same_email(person.email, email):
                    yield other, buyer.order, buyer.person
            # A transfer may have recorded no former holder. Holder version 1 is the original buyer.
            elif access.order == order_of_holder(other, 1):
                hashes = (await self._event_cache.find(other.event)).hashes
                yield other, access.order, hashes.person(canonical_email(email) or "")

    async def _export_order(
        self, registration: Registration, order: str, person_hash: str
    ) -> tuple[KeptEvent, SubjectEventData]:
        """Export what one registration stores about an order's buyer, who may have transferred it."""
        cached_event = await self._event_cache.find(registration.event)
        event_data = await find_event_data(self._queries, cached_event, person_hash, registration.id)
        event_data.orders = {order}
        held_registrations = [registration] if order == order_of(registration) else []
        return await self._export_person(event_data, held_registrations, by_link=True), event_data

    async def _response(
        self, subject: DataSubject, exports: list[KeptEvent], records: list[PersonRecord]
    ) -> JsonResponse[PersonExport]:
        organizer, email = subject.organizer, subject.email
        mail_preferences: list[KeptChoice] = []
        bounced = False
        if email is not None:
            addresses = address_hashes(self._hashes, organizer, stored_email_forms(email))
            mail_preferences = [
                KeptChoice.of(suppression)
                for suppression in await suppressions_of(self._notification_ports, organizer, addresses)
            ]
            bounced = bool(await self._notification_ports.deliveries.bounced([(organizer, addresses[0])]))
        now = format_timestamp(self._clock.now_ms())
        export = PersonExport(organizer, email, now, exports, mail_preferences, bounced, records=records)
        for store in self._stores:
            await store.export(subject, export)
        for event_export in export.events:
            event_export.starts_at = start_of((await self._event_cache.find(event_export.event)).event.spec)
        return json_response(
            export,
            headers=[attachment("person.json")],
        )

    async def _hash_keys(self, organizer: str, event: str | None) -> AsyncIterator[list[tuple[str, str]]]:
        """Yield pages of (event id, id of its hash key) for the organizer's events, or only the given one."""
        if event is None:
            async for page in hash_key_pages(self._queries, organizer):
                yield page
            return
        cached_event = await self._event_cache.find(event)
        if cached_event.event.organizer != organizer:
            raise Problem("unknown_event")
        yield [(event, cached_event.event.hash_key)]

    async def _export_address(
        self, cached_event: CachedEvent, email: str, found: Iterable[Match]
    ) -> tuple[KeptEvent, list[SubjectEventData]]:
        """Export what an event stores about an address, whether it is a contact's or an attendee's."""
        is_persons_email = email_matcher(email)
        event_data = await find_event_data(self._queries, cached_event, cached_event.hashes.person(email))
        export = await self._export_person(event_data, event_data.own_registrations, by_link=False)
        subject_events = [event_data]
        _remove_hash_collisions(export, event_data, email)
        known_ids = {registration.id for registration in export.registrations}
        for registration, decrypted, ticket_numbers in sorted(
            found, key=lambda match: match.registration.arrival
        ):
            if registration.id in known_ids:
                continue
            if decrypted.person is not None and is_persons_email(decrypted.person.email):
                # The person is the contact, but the stored hash is of another form of their address.
                subject_events.append(
                    await find_event_data(self._queries, cached_event, registration.person, registration.id)
                )
                legacy_export = await self._export_person(subject_events[-1], [registration], by_link=True)
                export.registrations += legacy_export.registrations
                export.decisions += legacy_export.decisions
                export.notices += legacy_export.notices
            else:
                event_data.guest_registrations.append(registration)
                export.tickets += self._export_tickets(registration, decrypted, ticket_numbers)
                export.notices += await self._export_notices(registration.id, event_data.person, decisions=())
        return export, subject_events

    async def _export_ticket(
        self, access: RegistrationAccess, decrypted: PersonalData
    ) -> tuple[KeptEvent, SubjectEventData]:
        """Export what is stored about the attendee of a single ticket."""
        cached_event, registration = access.cached_event, access.registration
        attendee = decrypted.tickets.get(access.ticket_number or 0)
        person_hash = access.person
        if attendee is not None:
            # Hash the decrypted address: a guest in the contact's data has no stored hash.
            person_hash = cached_event.hashes.person(canonical_email(attendee.email) or "")
        event_data = await find_event_data(self._queries, cached_event, person_hash, registration.id)
        decisions = [
            (decision, fact)
            for decision, fact in event_data.decisions
            if fact is not None and fact.fact.ticket_number == access.ticket_number
        ]
        own_tickets = tuple(registration.with_addons(access.ticket_number))
        ticket_numbers = [ticket.number for ticket in own_tickets]
        export = KeptEvent(
            event=cached_event.event.id,
            title=cached_event.event.spec.title.best(""),
            person=person_hash,
            registrations=[],
            decisions=await self._export_decisions(cached_event.event.id, decisions),
            notices=await self._export_notices(registration.id, person_hash, decisions),
            tickets=list(self._export_tickets(registration, decrypted, ticket_numbers)),
        )
        return export, SubjectEventData(
            cached_event,
            person_hash,
            decisions=[],
            guest_registrations=[replace(registration, items=own_tickets)],
        )

    def _export_tickets(
        self, registration: Registration, decrypted: PersonalData, numbers: list[int]
    ) -> Iterator[KeptTicket]:
        """Yield the tickets with these numbers, without data of the contact or of other attendees."""
        confirmed = registration.status is RegistrationStatus.CONFIRMED
        signer = self._signer
        body = add_details(registration_out(registration, None), registration)
        add_attendees(body, decrypted)
        for ticket_out in body.items:
            ticket = registration.item(ticket_out.number)
            if ticket.number in numbers and ticket_out.attendee:
                code = signer.ticket_code(registration.event, ticket.number, ticket.holder)
                yield KeptTicket(
                    registration=registration.id,
                    registration_status=registration.status.value,
                    number=ticket.number,
                    ticket_type=ticket.ticket_type,
                    price=ticket_out.price,
                    status=ticket_out.status,
                    ticket_code=code if confirmed and ticket.active and ticket.admits else None,
                    checked_in_at=ticket_out.checked_in_at or None,
                    name=ticket_out.attendee.name,
                    email=ticket_out.attendee.email,
                    answers=ticket_out.answers or {},
                    seat=ticket_out.seat,
                    check_ins=ticket_out.check_ins,
                )

    async def _export_person(
        self, event_data: SubjectEventData, registrations: Sequence[Registration], *, by_link: bool
    ) -> KeptEvent:
        """Export the registrations that the person holds, with the person's requests and notices."""
        cached_event = event_data.cached_event
        person_hash = event_data.person
        decisions = event_data.decisions
        decrypted = await decrypt_registrations(self._vault, registrations)
        rows = [
            row_out(
                add_details(registration_out(registration, None), registration, cached_event.event.spec), data
            )
            for registration, data in zip(registrations, decrypted, strict=True)
        ]
        for row, registration in zip(rows, registrations, strict=True):
            add_holder_balance(row, cached_event.event, registration)
        for row, data, registration in zip(rows, decrypted, registrations, strict=True):
            if by_link:
                hide_other_attendees(row, data, registration)
            hide_former_tickets(row, registration)
        registration_ids = {registration.id for registration in registrations}
        for decision, fact in decisions:
            if (changed_id := registration_of(decision, fact)) is not None:
                registration_ids.add(changed_id)
        return KeptEvent(
            event=cached_event.event.id,
            title=cached_event.event.spec.title.best(""),
            person=person_hash,
            registrations=rows,
            decisions=await self._export_decisions(cached_event.event.id, decisions),
            notices=[
                notice
                for registration_id in sorted(registration_ids)
                for notice in await self._export_notices(registration_id, person_hash, decisions)
            ],
        )

    async def _export_decisions(
        self, event: str, decisions: Iterable[tuple[Decision, NumberedFact | None]]
    ) -> list[KeptDecision]:
        decisions = list(decisions)
        payloads = [await self._payload_of(decision, fact) for decision, fact in decisions]
        data = await decrypt_payloads(self._vault, event, payloads)
        return [
            KeptDecision(
                request=decision.kind,
                outcome=decision.outcome.value,
                refusal=None if decision.refusal is None else decision.refusal.value,
                registration=registration_of(decision, fact),
                decided_at=format_timestamp(decision.log_time_ms),
                partition=decision.partition,
                offset=decision.offset,
                data=None if person is None else _with_displayed_answers(person),
                erased=payload is not None and person is None,
            )
            for (decision, fact), payload, person in zip(decisions, payloads, data, strict=True)
        ]

    async def _payload_of(self, decision: Decision, fact: NumberedFact | None) -> EncryptedPayload | None:
        """Return a request's encrypted personal data, from the fact that it caused."""
        registration = None if fact is None else fact.fact.registration
        if fact is None or registration is None or not decision.key_id:
            return None
        if registration.id != decision.subject:  # a transferred ticket's new registration is in the next fact
            (fact,) = await self._queries.facts(decision.partition, after_seq=fact.seq, limit=1)
            registration = fact.fact.registration
            assert registration is not None, "the fact after a transfer has the new registration"
        key_id = split_keys(decision.key_id)[0]
        return next((payload for payload in registration.payloads() if payload.key_id == key_id), None)

    async def _export_notices(
        self,
        registration_id: str,
        person_hash: str,
        decisions: Iterable[tuple[Decision, NumberedFact | None]],
    ) -> list[KeptNotice]:
        """Notices to this person about a registration, found by their hash or by their keys."""
        keys = {key for decision, _ in decisions for key in split_keys(decision.key_id)}
        notices: list[KeptNotice] = []
        async for delivery in all_deliveries(
            self._notification_ports.deliveries, NoticeFilter(registration=registration_id)
        ):
            notice = delivery.notice
            is_recipient = notice.recipient == person_hash or notice.key_id in keys
            if notice.to_endpoint or not is_recipient:
                continue
            attempts = await self._notification_ports.deliveries.attempts(notice.id)
            # `delivery.told` is the delivery status as the API shows it.
            notices.append(
                KeptNotice(
                    id=notice.id,
                    kind=notice.kind,
                    channel=notice.channel,
                    registration=registration_id,
                    status=delivery.told,
                    created_at=format_timestamp(notice.created_ms),
                    attempts=[
                        KeptAttempt(
                            attempt.number,
                            format_timestamp(attempt.started_ms),
                            attempt.outcome,
                            attempt.code,
                        )
                        for attempt in attempts
                    ],
                    message=await self._message_texts(notice),
                )
            )
        return notices

    async def _message_texts(self, notice: Notice) -> dict[str, MessageWords] | UnsetType:
        if notice.partition != MESSAGE_PARTITION:
            return UNSET
        content = await read_message(self._notification_ports, notice.organizer, notice.seq)
        if content is None:
            return {}
        return {text.locale: MessageWords(text.subject, text.text) for text in content.texts}


def _remove_hash_collisions(export: KeptEvent, event_data: SubjectEventData, email: str) -> None:
    """Remove data of another person whose address is stored under the same hash."""

    def collides(other_email: str) -> bool:
        # The forms after the first are those that two addresses can share.
        return email in stored_email_forms(other_email)[1:]

    foreign_ids = {
        registration.id
        for registration in export.registrations
        if registration.contact and collides(registration.contact.email)
    }
    export.registrations = [
        registration for registration in export.registrations if registration.id not in foreign_ids
    ]
    event_data.registrations = [
        registration for registration in event_data.registrations if registration.id not in foreign_ids
    ]
    event_data.decisions = [
        (decision, fact) for decision, fact in event_data.decisions if decision.subject not in foreign_ids
    ]
    event_data.orders &= {
        order
        for registration in event_data.registrations
        for order in orders_of_person(registration, event_data.person)
    }
    export.notices = [notice for notice in export.notices if notice.registration not in foreign_ids]
    export.decisions = [
        decision
        for decision in export.decisions
        if decision.data is None or not collides(decision.data.email)
    ]


def _with_displayed_answers(person: Person) -> Person:
    ticket_answers = [answers and shown_answers(answers) for answers in person.ticket_answers]
    return msgspec.structs.replace(
        person, answers=shown_answers(person.answers), ticket_answers=ticket_answers
    )
