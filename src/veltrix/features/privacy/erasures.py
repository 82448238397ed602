"""Erases a person's data from an event, and from the related events that `erasure_scope.py` finds.

The command log is immutable, but each payload of personal data in it has its own encryption key.
`ErasePerson` destroys the keys recorded under the hash of the person's address (`person`). That misses data
under other hashes. If Bob registered Ada as an attendee, erasing Ada takes these steps:

1. Search the event's commands for payloads that mention Ada, which finds Bob's.
2. Store Bob's data again without Ada, under a new key (`RemoveAttendee`).
3. Assign ("attribute") Bob's old key to Ada's hash (`AttributeKey`).
4. Submit `ErasePerson`, which now destroys that key too.

Data outside the log is deleted by the stores in `stores.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import (
    AttributeKey,
    Command,
    Envelope,
    ErasePerson,
    RemoveAttendee,
)
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.orders.registration import EncryptedPayload, Registration, RegistrationStatus
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.features.privacy.data_subject import DataSubject, earlier_contacts, find_event_data
from veltrix.features.privacy.erasure_jobs import ErasureFallback
from veltrix.features.privacy.erasure_scope import ErasureScope, ErasureScopeFinder
from veltrix.features.privacy.key_rotation import KeyRotation
from veltrix.features.privacy.payload_index import PayloadIndex
from veltrix.features.privacy.replacement_payloads import encrypt_replacement
from veltrix.features.privacy.stored_payloads import StoredPayload, stored_payloads
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.features.registrations.attendee_lookup import EmailMatcher, Match, email_matcher
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import canonical_email, stored_email_forms
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.schemas.registration_responses import Erased, NotReturned
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_ERASE_ROUTE: Final = "POST /v1/events/{event}/erasures"
_ATTEMPTS: Final = 5
"""The most searches of the log per event. A search is repeated if the data has changed meanwhile."""


class EraseBody(msgspec.Struct, forbid_unknown_fields=True):
    """The person to erase: their `email`, or the `registration` of a buyer who gave no address."""

    email: Email | UnsetType = UNSET
    registration: str | UnsetType = UNSET


class RefundsDue(msgspec.Struct):
    """A person's refunds that have not been sent, in all events that their erasure would cover."""

    items: list[NotReturned]
    other_events: list[str] | UnsetType = UNSET
    inaccessible_events: int | UnsetType = UNSET
    next_cursor: str | None = None


@dataclass(slots=True)
class _KeyUsage:
    """An encryption key that protects data about the person."""

    key_id: str
    command: str
    """The id of the command that carried the data."""
    is_own_data: bool
    """True if the data is the person's own, False if it belongs to a contact who registered them."""
    registration: str = ""
    """The id of the registration that resulted from the command, if any."""


class _KeySearch:
    """Collects the keys of a person's data in an event, and chooses the hash under which they are erased.

    That is normally the hash of the address. But some pairs of addresses share a stored hash (see
    `stored_email_forms`). If the event has data of both, erasing that hash would erase both people. Then a
    separate hash is used, and all keys of the person are first attributed to it.
    """

    def __init__(self, cached_event: CachedEvent, email: str) -> None:
        self._email = email
        self._usual_hash = cached_event.hashes.person(email)
        self._separate_hash = cached_event.hashes.person(f"{email} alone")  # no e-mail address has a space
        self._matches = email_matcher(email)
        self._hash_is_shared = False
        self._under_other_hashes: dict[str, _KeyUsage] = {}
        self._under_usual_hash: dict[str, _KeyUsage] = {}

    @property
    def hashes(self) -> tuple[str, str]:
        return self._usual_hash, self._separate_hash

    @property
    def hash_to_erase(self) -> str:
        return self._separate_hash if self._hash_is_shared else self._usual_hash

    @property
    def keys_to_attribute(self) -> dict[str, _KeyUsage]:
        """The keys that must be attributed to the hash before it is erased, by key id."""
        if self._hash_is_shared:
            return self._under_other_hashes | self._under_usual_hash
        return self._under_other_hashes

    def matches(self, email: str | None) -> bool:
        """Whether an address is the person's."""
        return self._matches(email)

    def add_corrected(self, decision: Decision) -> None:
        """Add the keys of data that the person submitted under an address that was later corrected."""
        for key_id in split_keys(decision.key_id):
            usage = _KeyUsage(key_id, decision.command, is_own_data=True, registration=decision.subject)
            self._under_other_hashes.setdefault(key_id, usage)

    def add(self, payload: StoredPayload, data: Person | None) -> None:
        """Add a payload's key if its data mentions the person. `data` is None if the key is gone."""
        key_id, command = payload.encrypted.key_id, payload.encrypted.command
        has_usual_hash = payload.person == self._usual_hash
        # A guest is the attendee of one ticket, and their key always needs attributing. Their hash cannot be
        # shared, because it is always of the canonical form.
        if payload.is_guest:
            if has_usual_hash or (data is not None and self._matches(data.email)):
                self._under_other_hashes.setdefault(key_id, _KeyUsage(key_id, command, is_own_data=True))
            return
        if data is None or payload.person == self._separate_hash:
            return
        # The forms after the first can be shared: a@straße.de may be stored as a@strasse.de.
        is_other_person = has_usual_hash and self._email in stored_email_forms(data.email)[1:]
        self._hash_is_shared = self._hash_is_shared or is_other_person
        is_own_data = self._matches(data.email) or (has_usual_hash and not is_other_person)
        if is_own_data or any(
            attendee is not None and self._matches(attendee.email) for attendee in data.attendees
        ):
            usages = self._under_usual_hash if has_usual_hash else self._under_other_hashes
            usages.setdefault(key_id, _KeyUsage(key_id, command, is_own_data))


class ErasureOperations:
    def __init__(
        self,
        ports: Ports,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        scopes: ErasureScopeFinder,
        stores: Sequence[PersonalDataStore],
        rotation: KeyRotation,
        fallback: ErasureFallback,
    ) -> None:
        self._ports = ports
        self._submitter = submitter
        self._commands = system_commands
        self._scopes = scopes
        self._stores = stores
        self._rotation = rotation
        self._fallback = fallback

    @Operation(
        "POST",
        "/v1/events/{event}/erasures",
        "erasePerson",
        "Erase a person",
        ORGANIZER,
        "Destroys the keys of their personal data in this event, and in all other events of the same "
        "orders: other dates, passes and their visits. Seats and decisions stay. Erasing a contact keeps "
        "attendees whom they registered with an address of their own, and erases the others. Erasing an "
        "attendee erases only that person. Their applications and entries without seats are withdrawn.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        example={"email": "ada@example.org"},
        returns="The erasure was accepted",
        problems=("unknown_event", "unknown_registration", "person_erased"),
    )
    async def erase(
        self, request: HttpRequest, key: ApiKey, body: EraseBody, cached_event: CachedEvent
    ) -> JsonResponse[Erased]:
        if body.email is UNSET:
            return await self._erase_without_address(request, key, cached_event, body.registration or "")
        email = email_spellings("/email", body.email)[0]
        identity = self._submitter.request_identity(request, _ERASE_ROUTE)
        envelope = self._envelope(identity, cached_event, cached_event.hashes.person(email))
        # A retry of an idempotent request already has a decision, and skips the preparation.
        is_new = await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None
        scope = await self._scopes.find(key, cached_event, email)
        async with AsyncExitStack() as fallback, AsyncExitStack() as rotations:
            if is_new and scope.readable_events:
                events = [each.event.id for each in (cached_event, *scope.readable_events)]
                await fallback.enter_async_context(self._fallback.covering(key, email, events))
            if is_new:
                await self.erase_in_stores(scope.subject)
                trace = request.trace
                gateway = self._submitter.gateway
                hash_by_event = await self._attribute_keys(
                    [*scope.readable_events, cached_event], email, trace, rotations
                )
                envelope.body = await self._build_erasure_command(
                    cached_event, hash_by_event[cached_event.event.id]
                )
                # Erase the requested event last, so that a retry can still find the person there.
                for other_event in scope.readable_events:
                    other_envelope = self._envelope(identity, other_event, other_event.hashes.person(email))
                    other_envelope.body = await self._build_erasure_command(
                        other_event, hash_by_event[other_event.event.id]
                    )
                    await gateway.append_and_wait(
                        other_envelope, other_event.partition, gateway.wait_default_s, trace
                    )
            response = await self._submitter.submit(request, identity, envelope, cached_event.partition)
        return await self._finish(scope, response)

    async def _erase_without_address(
        self, request: HttpRequest, key: ApiKey, cached_event: CachedEvent, sale_id: str
    ) -> JsonResponse[Erased]:
        """Erase a buyer who gave no address. No other data can mention them, so the log is not searched."""
        if not sale_id:
            raise invalid_body(FieldFault("/email", "missing"))
        await self._ports.queries.sync_reads()  # a stale read could miss a recent sale
        sale = await self._ports.queries.registration(sale_id) if is_id(REGISTRATION, sale_id) else None
        if sale is None or sale.event != cached_event.event.id:
            raise Problem("unknown_registration")
        identity = self._submitter.request_identity(request, _ERASE_ROUTE)
        envelope = self._envelope(identity, cached_event, sale.person)
        scope = await self._scopes.find_without_address(key, cached_event, sale)
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            (contact,) = await decrypt_payloads(self._ports.vault, sale.event, [sale.payload])
            if contact is None:
                raise Problem("person_erased")
            if contact.email:
                raise invalid_body(FieldFault("/email", "missing"))
            await self.erase_in_stores(scope.subject)
            for other in scope.subject.events[1:]:
                command = ErasePerson(other.person)
                if not await self._commands.submit_named(
                    other.cached_event, command, envelope.id, other.person
                ):
                    raise Problem("unavailable").retry_after(1)
        response = await self._submitter.submit(request, identity, envelope, cached_event.partition)
        return await self._finish(scope, response)

    async def _finish(self, scope: ErasureScope, response: JsonResponse[Erased]) -> JsonResponse[Erased]:
        """Erase what was stored while the command was pending, and complete the response."""
        await self.erase_in_stores(scope.subject)
        if response.status != HTTPStatus.OK:
            return response
        erased = msgspec.json.decode(response.body, type=Erased)
        erased.other_events = scope.other_events or UNSET
        for store in self._stores:
            store.report_retained(scope.subject, erased)
        return json_response(erased, response.status, response.headers)

    @Operation(
        "GET",
        "/v1/events/{event}/refunds-due",
        "listRefundsDue",
        "List the refunds due to a person",
        ORGANIZER,
        "Includes transferred registrations and the other dates of the person's orders. Settle these "
        "refunds before erasing the person.",
        scope=Scope.READ,
        query=(
            QueryParam(
                "email", "The person's address.", {"type": "string", "format": "email"}, required=True
            ),
        ),
        returns="The refunds",
        problems=("unknown_event",),
    )
    async def list_refunds_due(self, key: ApiKey, query: Query, cached_event: CachedEvent) -> RefundsDue:
        if "email" not in query:
            raise invalid_query("email", "missing")
        email = email_spellings("query:email", query["email"])[0]
        scope = await self._scopes.find(key, cached_event, email)
        refunds = [refund for event_data in scope.subject.events for refund in event_data.refunds_due()]
        return RefundsDue(refunds, scope.other_events or UNSET)

    async def erase_in_events(
        self,
        matches: Mapping[str, Sequence[Match]],
        email: str,
        purpose: str,
        index: PayloadIndex | None = None,
    ) -> None:
        """Erase a person from exactly the events of `matches`, which has the results of an `AddressSearch`.

        The same `purpose` submits the same commands. A caller who erases many people passes one `index`.
        """
        subject = await self._scopes.find_in_events(matches, email)
        cached_events = [event_data.cached_event for event_data in subject.events]
        await self.erase_in_stores(subject)
        async with AsyncExitStack() as rotations:
            hash_by_event = await self._attribute_keys(
                cached_events, email, trace="", rotations=rotations, index=index
            )
            for cached_event in cached_events:
                person = hash_by_event[cached_event.event.id]
                command = await self._build_erasure_command(cached_event, person)
                decided = await self._commands.submit_named(cached_event, command, purpose, person)
                if decided is None or not decided.is_accepted:
                    raise Problem("unavailable").retry_after(1)
        await self.erase_in_stores(subject)

    async def erase_sale(self, cached_event: CachedEvent, sale: Registration, purpose: str) -> None:
        """Erase a buyer who gave no address from this one order. `purpose` is as for `erase_in_events`."""
        event_data = await find_event_data(self._ports.queries, cached_event, sale.person)
        subject = DataSubject(cached_event.event.organizer, None, [event_data])
        await self.erase_in_stores(subject)
        if not await self._commands.submit_named(
            cached_event, ErasePerson(sale.person), purpose, sale.person
        ):
            raise Problem("unavailable").retry_after(1)
        await self.erase_in_stores(subject)

    async def subjects_of(
        self, cached_event: CachedEvent, erasure: Envelope, addresses: Iterable[str]
    ) -> dict[str, DataSubject]:
        """Return the data subject for each of `addresses` whose hash the erasure names, after a restore."""
        unrestricted_key = ApiKey(
            id="", organizer=cached_event.event.organizer, scopes=frozenset(), secret_hash="", created_ms=0
        )
        return {
            email: (await self._scopes.find(unrestricted_key, cached_event, email)).subject
            for email in {canonical_email(address) or address for address in addresses}
            if erasure.person in _KeySearch(cached_event, email).hashes
        }

    async def repeat(self, cached_event: CachedEvent, erasure: Envelope, addresses: Iterable[str]) -> None:
        """Repeat an erasure that a restore has removed from the log."""
        for email, subject in (await self.subjects_of(cached_event, erasure, addresses)).items():
            await self.erase_in_stores(subject)
            async with AsyncExitStack() as rotations:
                hashes = await self._attribute_keys([cached_event], email, trace="", rotations=rotations)
                command = ErasePerson(hashes[cached_event.event.id])
                await self._commands.submit_named(cached_event, command, erasure.id, "repeat")

    def _envelope(self, identity: RequestIdentity, cached_event: CachedEvent, person: str) -> Envelope:
        content = fingerprint_content((_ERASE_ROUTE, person))
        return self._submitter.envelope(identity, cached_event, ErasePerson(person), content)

    async def _build_erasure_command(self, cached_event: CachedEvent, person: str) -> ErasePerson:
        """Build the command, which also withdraws the person's applications."""
        application_filter = Filter(
            cached_event.event.id, frozenset({RegistrationStatus.APPLIED}), person=person
        )
        applications = await self._ports.queries.registrations(
            application_filter, after=-1, limit=limits.ENTRIES_PER_ERASURE
        )
        return ErasePerson(person, tuple(application.id for application in applications) or UNSET)

    async def erase_in_stores(self, subject: DataSubject) -> None:
        for store in self._stores:
            await store.erase(subject)

    async def _attribute_keys(
        self,
        cached_events: Sequence[CachedEvent],
        email: str,
        trace: str,
        rotations: AsyncExitStack,
        index: PayloadIndex | None = None,
    ) -> dict[str, str]:
        """Record which keys protect data of this address, so that the erasure destroys exactly these keys.

        Returns the hash to erase, by event id. Raises `Problem` if the keys cannot be recorded now. Each log
        partition is read once, however many of the events it has.

        `rotations` collects the contexts that move other people's records, such as bank accounts, off these
        keys. It must stay open until the erasure is submitted.
        """
        hash_by_event = {}
        for partition in dict.fromkeys(cached_event.partition for cached_event in cached_events):
            in_partition = [
                cached_event for cached_event in cached_events if cached_event.partition == partition
            ]
            searches = {
                cached_event.event.id: _KeySearch(cached_event, email) for cached_event in in_partition
            }
            _, end_offset = await self._ports.log.bounds(partition)
            if index is None:
                await self._search(partition, 0, end_offset, searches)
            for cached_event in in_partition:
                search = searches[cached_event.event.id]
                if index is not None:
                    payloads = await index.mentioning(cached_event, search.hashes, end_offset)
                    await self._add_payloads(cached_event.event.id, payloads, search)
                hash_by_event[cached_event.event.id] = await self._attribute_in_event(
                    cached_event, search, end_offset, trace, rotations
                )
        return hash_by_event

    async def _attribute_in_event(
        self,
        cached_event: CachedEvent,
        search: _KeySearch,
        searched_until: int,
        trace: str,
        rotations: AsyncExitStack,
    ) -> str:
        """Attribute the keys in one event, and return the hash to erase.

        The search of the log continues at offset `searched_until`. If the person was registered by a contact,
        the contact's data is first re-encrypted without them.
        """
        for _ in range(_ATTEMPTS):
            _, end = await self._ports.log.bounds(cached_event.partition)
            await self._search(cached_event.partition, searched_until, end, {cached_event.event.id: search})
            await self._search_corrected(cached_event.event.id, search)
            searched_until = end
            if not search.keys_to_attribute:
                return search.hash_to_erase
            await self._commands.wait_until_decided(cached_event.partition, end)
            # A lagging replica would show no registration for a key, and the contact's data would be lost.
            await self._ports.queries.sync_reads()
            for usage in search.keys_to_attribute.values():
                usage.registration = usage.registration or await self._registration_of(usage.command)
            # After a re-encryption, search again: keys are attributed only once nothing is left to
            # re-encrypt.
            if not await self._reencrypt_registrations(cached_event, search, trace):
                usages = search.keys_to_attribute.values()
                shared_keys = {usage.key_id: usage.command for usage in usages if not usage.is_own_data}
                await rotations.enter_async_context(self._rotation.replacing(cached_event, shared_keys))
                commands = [
                    AttributeKey(search.hash_to_erase, usage.key_id, usage.registration, usage.is_own_data)
                    for usage in usages
                ]
                if await self._commands.submit_all(cached_event, commands, trace):
                    return search.hash_to_erase
        raise Problem("unavailable").retry_after(1)  # the data kept changing

    async def _search(self, partition: int, first: int, end: int, searches: Mapping[str, _KeySearch]) -> None:
        """Search what was stored between two offsets for the person's data. `searches` are by event."""
        async for batch in stored_payloads(self._ports, partition, searches, first, end):
            for event in dict.fromkeys(payload.event for payload in batch):
                payloads = [payload for payload in batch if payload.event == event]
                await self._add_payloads(event, payloads, searches[event])

    async def _add_payloads(self, event: str, payloads: Sequence[StoredPayload], search: _KeySearch) -> None:
        decrypted = await decrypt_payloads(self._ports.vault, event, [each.encrypted for each in payloads])
        for payload, data in zip(payloads, decrypted, strict=True):
            search.add(payload, data)

    async def _search_corrected(self, event: str, search: _KeySearch) -> None:
        """Find the data of registrations from before their address was corrected to the person's."""
        queries = self._ports.queries
        async for contact in earlier_contacts(queries, event, search.hash_to_erase):
            async for decision, _ in history_of(queries, event, contact.person):
                if decision.subject == contact.registration.id:
                    search.add_corrected(decision)

    async def _registration_of(self, command: str) -> str:
        decided = await self._ports.queries.decision(command)
        subject = "" if decided is None else decided[0].subject
        return subject if is_id(REGISTRATION, subject) else ""

    async def _reencrypt_registrations(
        self, cached_event: CachedEvent, search: _KeySearch, trace: str
    ) -> bool:
        """Re-encrypt the affected registrations without the person, and return whether there were any.

        A change based on the old data is refused afterwards, so it cannot bring the person back.
        """
        commands, versions = list[Command](), list[int]()
        usages = search.keys_to_attribute
        for registration_id in dict.fromkeys(
            usage.registration for usage in usages.values() if usage.registration
        ):
            registration = await self._ports.queries.registration(registration_id)
            if registration is None:
                continue
            if command := await self._build_reencryption_command(cached_event, registration, search):
                commands.append(command)
                versions.append(registration.version)
        if commands:
            await self._commands.submit_all(cached_event, commands, trace, versions)
        return bool(commands)

    async def _build_reencryption_command(
        self, cached_event: CachedEvent, registration: Registration, search: _KeySearch
    ) -> RemoveAttendee | None:
        """Build the command that re-encrypts the registration's first affected payload, or return None.

        The contact's payload is checked first, then the payloads of former holders.
        """
        usages = search.keys_to_attribute
        # Each item is (order id, address hash, payload). The order id is UNSET for the current contact.
        owners: list[tuple[str | UnsetType, str, EncryptedPayload]] = [
            (UNSET, registration.person, registration.payload),
            *((former.order, former.person, former.payload) for former in registration.former_holders or ()),
        ]
        for former_order, owner_hash, payload in owners:
            usage = usages.get(payload.key_id)
            is_former_holder = former_order is not UNSET
            if usage is None or (usage.is_own_data and is_former_holder):
                continue
            (data,) = await decrypt_payloads(self._ports.vault, cached_event.event.id, [payload])
            if data is None:
                continue
            remaining_data = (
                Person(name="", email="", locale=data.locale)
                if usage.is_own_data
                else _without_attendee(data, search.matches)
            )
            encrypted = await encrypt_replacement(
                self._submitter, cached_event, registration.id, remaining_data, payload
            )
            return RemoveAttendee(
                registration.id,
                search.hash_to_erase if usage.is_own_data else owner_hash,
                encrypted,
                order=former_order,
            )
        return None


def _without_attendee(person: Person, matches: EmailMatcher) -> Person:
    """A contact's data without the matching attendees and their answers."""
    removed = {
        index
        for index, attendee in enumerate(person.attendees)
        if attendee is not None and matches(attendee.email)
    }
    return msgspec.structs.replace(
        person,
        # Entries are blanked instead of removed, so that the other attendees keep their positions.
        attendees=[None if index in removed else attendee for index, attendee in enumerate(person.attendees)],
        ticket_answers=[
            None if index in removed else answers for index, answers in enumerate(person.ticket_answers)
        ],
    )
