"""Erases a person's data from an event: POST /v1/events/{event}/erasures.

The log is immutable, so an erasure destroys the keys under which the person's data is encrypted. This module
scans the log for those keys. If the person is an attendee in another contact's data, that data is first
re-encrypted without them under a new key.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence, Set
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.buyers import corrected_buyer
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.domain import limits
from veltrix.domain.commands import (
    AttributeKey,
    Command,
    Envelope,
    ErasePerson,
    IssueInvoice,
    Register,
    RemoveAttendee,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.money.orders import orders_of_person
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.domain.rules.billing import invoices_of
from veltrix.domain.statement import orders_statement
from veltrix.encoding.encryption import NONCE_BYTES, Person, encrypt_person
from veltrix.encoding.wire import WireError, decode_command
from veltrix.events.operations import load_own_event
from veltrix.formatting.email_addresses import stored_email_forms
from veltrix.jobs.system_commands import SystemCommands, system_command_id
from veltrix.messaging.message_sending import delete_messages_mentioning
from veltrix.messaging.suppressions import email_hashes
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.registrations.attendee_lookup import EmailMatcher, email_matcher, small_batches
from veltrix.registrations.transfers import follow_transfers
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.schemas.registration_requests import Email, email_spellings
from veltrix.schemas.registration_responses import Erased, KeptInvoice, NotReturned
from veltrix.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import HttpRequest, HttpResponse, json_response

_ERASE: Final = "POST /v1/events/{event}/erasures"
_ATTEMPTS: Final = 5


class EraseBody(msgspec.Struct, forbid_unknown_fields=True):
    """The person to erase."""

    email: Email


class RefundsDue(msgspec.Struct):
    """A person's refunds that are not on their way yet."""

    items: list[NotReturned]


_decoder = msgspec.json.Decoder(EraseBody)


@dataclass(slots=True)
class _KeyUsage:
    """An encryption key that protects data about the person, the command with that data, and the resulting
    registration, if any.

    `whole`: the data is the person's own, rather than that of a contact who registered them.
    """

    key_id: str
    command: str
    whole: bool
    registration: str = ""


class _KeySearch:
    """Collects the keys of a person's data in an event, and chooses the hash under which they are erased.

    That is normally the hash of the address. But release 0.1 gave some pairs of addresses the same hash (see
    `stored_email_forms`). If the event has data of both, erasing that hash would erase both people. Then a
    separate hash is used, and all keys of the person are first attributed to it.
    """

    def __init__(self, entry: CachedEvent, email: str) -> None:
        self._email = email
        self._usual_hash = entry.hashes.person(email)
        self._separate_hash = entry.hashes.person(f"{email} alone")  # no e-mail address has a space
        self._matches = email_matcher(email)
        self._hash_is_shared = False
        self._under_other_hashes: dict[str, _KeyUsage] = {}
        self._under_usual_hash: dict[str, _KeyUsage] = {}

    @property
    def person(self) -> str:
        """The hash to erase."""
        return self._separate_hash if self._hash_is_shared else self._usual_hash

    @property
    def keys_to_attribute(self) -> dict[str, _KeyUsage]:
        """The keys that must be attributed to the hash before it is erased, by key id."""
        return (
            self._under_other_hashes | self._under_usual_hash
            if self._hash_is_shared
            else self._under_other_hashes
        )

    def matches(self, email: str | None) -> bool:
        """Whether an address is the person's."""
        return self._matches(email)

    def add_corrected(self, decision: Decision) -> None:
        """Add the keys of data that the person submitted under an address that was later corrected."""
        for key_id in split_keys(decision.key_id):
            usage = _KeyUsage(key_id, decision.command, whole=True, registration=decision.subject)
            self._under_other_hashes.setdefault(key_id, usage)

    def add_guests(self, envelope: Envelope) -> None:
        """Add the person's keys as a guest in a command. Comparing hashes is enough, because release 0.1,
        whose hashes could collide, had no guest data."""
        body = envelope.body
        for guest in body.guests or () if isinstance(body, Register) else ():
            if guest is not None and guest.person == self._usual_hash:
                key_id = guest.box.key_id
                self._under_other_hashes.setdefault(key_id, _KeyUsage(key_id, envelope.id, whole=True))

    def add(self, envelope: Envelope, key_id: str, data: Person) -> None:
        """Add a command's key if its data mentions the person."""
        if envelope.person == self._separate_hash:
            return
        has_usual_hash = envelope.person == self._usual_hash
        is_other_person = has_usual_hash and self._email in stored_email_forms(data.email)[1:]
        self._hash_is_shared = self._hash_is_shared or is_other_person
        whole = self._matches(data.email) or (has_usual_hash and not is_other_person)
        if whole or any(
            attendee is not None and self._matches(attendee.email) for attendee in data.attendees
        ):
            usages = self._under_usual_hash if has_usual_hash else self._under_other_hashes
            usages.setdefault(key_id, _KeyUsage(key_id, envelope.id, whole))


class ErasureOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        notification_ports: NotificationPorts | None,
        forget_files: Callable[[str, str], Awaitable[None]],
        forget_wish: Callable[[Registration], Awaitable[None]],
    ) -> None:
        """The callbacks delete an event's temporary files, and the billing address for an invoice that was
        never issued."""
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._delete_files = forget_files
        self._delete_invoice_request = forget_wish
        self._notification_ports = notification_ports
        self._commands = system_commands

    @Operation(
        "POST",
        "/v1/events/{event}/erasures",
        "erasePerson",
        "Erase a person",
        ORGANIZER,
        "Destroys the keys of their personal data in this event. Seats and decisions stay. Erasing a "
        "contact keeps attendees whom they registered with an address of their own, and erases the others. "
        "Erasing an attendee erases only that person.",
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        body=(BodySchema(EraseBody, example={"email": "ada@example.org"}),),
        answers={200: BodySchema(Erased, meaning="The erasure is decided")},
        problems=("unknown_event",),
    )
    async def erase(self, request: HttpRequest) -> HttpResponse:
        body = await request.json(_decoder, self._settings.current.body_max_bytes)
        entry = await load_own_event(self._event_cache, request)
        email = email_spellings("/email", body.email)[0]
        if self._notification_ports is not None:
            # Test mails of release 0.1 have no stored recipient, so any of them may have gone to this
            # address.
            addresses = [*email_hashes(self._signer, entry.event.organizer, email), ""]
            await self._notification_ports.notification_settings.forget_mails(
                entry.event.organizer, addresses
            )
            await delete_messages_mentioning(
                self._ports.documents,
                self._ports.entropy,
                self._signer,
                self._notification_ports,
                entry.event,
                email,
            )
        identity = self._submitter.request(request, _ERASE)
        person = entry.hashes.person(email)
        envelope = self._submitter.envelope(
            identity, entry, ErasePerson(person), fingerprint_content((_ERASE, person))
        )
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            envelope.body = ErasePerson(await self._attribute_keys(entry, email, request.trace))
        response = await self._submitter.submit(request, identity, envelope, entry.partition)
        await self._delete_files(entry.event.organizer, entry.event.id)
        if response.status != HTTPStatus.OK:
            return response
        erased = msgspec.json.decode(response.body, type=Erased)
        registrations = await self._ports.queries.registrations(
            Filter(entry.event.id, person=person), -1, limits.PAGE_MAX_ROWS
        )
        for registration in registrations:
            await self._delete_invoice_request(registration)
        related = await self._with_transferred(entry.event, person, registrations)
        orders = {order for registration in related for order in orders_of_person(registration, person)}
        erased.kept_invoices = self._kept_invoices(related, orders) or UNSET
        erased.not_returned = _refunds_due(entry.event, related, orders) or UNSET
        return json_response(erased, response.status, response.headers)

    @Operation(
        "GET",
        "/v1/events/{event}/refunds-due",
        "listRefundsDue",
        "List what a person is still owed",
        ORGANIZER,
        "Also in registrations that they have passed on. Settle it before you erase them.",
        scope=Scope.READ,
        query=(
            QueryParam(
                "email", "The person's address.", {"type": "string", "format": "email"}, required=True
            ),
        ),
        answers={200: BodySchema(RefundsDue, meaning="The refunds")},
        problems=("unknown_event",),
    )
    async def list_refunds_due(self, request: HttpRequest) -> HttpResponse:
        query = request.query("email")
        entry = await load_own_event(self._event_cache, request)
        if "email" not in query:
            raise invalid_query("email", "missing")
        person = entry.hashes.person(email_spellings("query:email", query["email"])[0])
        held = await self._ports.queries.registrations(
            Filter(entry.event.id, person=person), -1, limits.PAGE_MAX_ROWS
        )
        related = await self._with_transferred(entry.event, person, held)
        orders = {order for registration in related for order in orders_of_person(registration, person)}
        return json_response(RefundsDue(_refunds_due(entry.event, related, orders)))

    async def _with_transferred(
        self, event: Event, person: str, held: Sequence[Registration]
    ) -> list[Registration]:
        """The person's registrations, and those with tickets that they transferred."""
        queries = self._ports.queries
        registrations = {registration.id: registration for registration in held}
        async for decision, _ in self._history(event.id, person):
            is_new = decision.subject not in registrations and is_id(REGISTRATION, decision.subject)
            if is_new and (registration := await queries.registration(decision.subject)) is not None:
                registrations[registration.id] = registration
        for origin in list(registrations.values()):
            registrations |= {target.id: target for target in await follow_transfers(queries, origin)}
        return list(registrations.values())

    def _kept_invoices(self, registrations: Sequence[Registration], orders: Set[str]) -> list[KeptInvoice]:
        """The invoices of these orders, which have their own keys and must be retained."""
        years = self._settings.current.invoice_years
        return [
            KeptInvoice(invoice.name, registration.kept_until(invoice, years))
            for registration in registrations
            for order in sorted(orders)
            for invoice in invoices_of(registration, order)
        ]

    async def _attribute_keys(self, entry: CachedEvent, email: str, trace: str) -> str:
        """Record which keys of the event protect data of this address, so that the erasure destroys all of
        them and no others. Returns the hash to erase. Raises `Problem` if this is not possible now.

        If the person was registered by a contact, the contact's data is first encrypted again without them.
        """
        search = _KeySearch(entry, email)
        first, _ = await self._ports.log.bounds(entry.partition)
        for _ in range(_ATTEMPTS):
            _, end = await self._ports.log.bounds(entry.partition)
            await self._scan_log(entry, first, end, search)
            await self._search_corrected(entry.event.id, search)
            first = end
            if not search.keys_to_attribute:
                return search.person
            await self._commands.wait_until_decided(entry.partition, end)
            # A lagging replica would show no registration for a key, and the contact's data would be lost.
            await self._ports.queries.barrier()
            for usage in search.keys_to_attribute.values():
                usage.registration = usage.registration or await self._registration_of(usage.command)
            if not await self._reencrypt_registrations(entry, search, trace):
                commands = [
                    AttributeKey(search.person, usage.key_id, usage.registration, usage.whole)
                    for usage in search.keys_to_attribute.values()
                ]
                if await self._commands.submit_all(entry, commands, trace):
                    return search.person
        raise Problem("unavailable").retry_after(1)  # the data kept changing

    async def _scan_log(self, entry: CachedEvent, first: int, end: int, search: _KeySearch) -> None:
        """Search the event's commands between two log offsets for the person's data."""
        ports, event = self._ports, entry.event.id
        marker = event.encode()
        while first < end:
            batch_size = min(limits.READ_BATCH_MAX, end - first)
            records = await ports.log.read(entry.partition, first, batch_size, limits.READ_WAIT_S)
            if not records:
                raise Problem("unavailable").retry_after(1)
            first = records[-1].offset + 1
            for batch in small_batches([record.value for record in records if marker in record.value]):
                payloads = [
                    (envelope, envelope.box)
                    for envelope in _decode_commands(batch)
                    if envelope.event == event
                    and envelope.box is not None
                    and not isinstance(envelope.body, IssueInvoice)  # invoices are retained by law
                ]
                decrypted = await decrypt_payloads(ports.vault, event, [box for _, box in payloads])
                for (envelope, box), data in zip(payloads, decrypted, strict=True):
                    search.add_guests(envelope)
                    if data is not None:
                        search.add(envelope, box.key_id, data)
                await asyncio.sleep(0)

    async def _search_corrected(self, event: str, search: _KeySearch) -> None:
        """Find the data of registrations from before their address was corrected to the person's."""
        queue = [(search.person, "")]
        for person, only_registration in queue:
            async for decision, numbered in self._history(event, person):
                corrected = (
                    None if numbered is None else await corrected_buyer(self._ports.queries, numbered.fact)
                )
                if corrected is None or only_registration not in ("", decision.subject):
                    continue
                wrong_hash = corrected[0].person
                async for earlier, _ in self._history(event, wrong_hash):
                    if earlier.subject == decision.subject:
                        search.add_corrected(earlier)
                if (wrong_hash, decision.subject) not in queue:
                    queue.append((wrong_hash, decision.subject))

    async def _history(self, event: str, person: str) -> AsyncIterator[tuple[Decision, NumberedFact | None]]:
        after = -1
        while page := await self._ports.queries.history(event, person, after, limits.PAGE_MAX_ROWS):
            for item in page:
                yield item
            after = page[-1][0].offset

    async def _registration_of(self, command: str) -> str:
        decided = await self._ports.queries.decision(command)
        subject = "" if decided is None else decided[0].subject
        return subject if is_id(REGISTRATION, subject) else ""

    async def _reencrypt_registrations(self, entry: CachedEvent, search: _KeySearch, trace: str) -> bool:
        """Re-encrypt, without the person, the registrations that use one of the keys. Returns whether there
        were any.

        A change based on the old data is refused afterwards, so it cannot bring the person back.
        """
        commands, versions = list[Command](), list[int]()
        usages = search.keys_to_attribute
        for registration_id in dict.fromkeys(
            usage.registration for usage in usages.values() if usage.registration
        ):
            registration = await self._ports.queries.registration(registration_id)
            if registration is not None and (
                command := await self._reencryption(entry, registration, search)
            ):
                commands.append(command)
                versions.append(registration.version)
        if commands:
            await self._commands.submit_all(entry, commands, trace, versions)
        return bool(commands)

    async def _reencryption(
        self, entry: CachedEvent, registration: Registration, search: _KeySearch
    ) -> RemoveAttendee | None:
        """The command for the first of the contact and the former holders whose data has to be replaced."""
        usages = search.keys_to_attribute
        owners: list[tuple[str | UnsetType, str, EncryptedPayload]] = [
            (UNSET, registration.person, registration.box),
            *((former.order, former.person, former.box) for former in registration.former_holders or ()),
        ]
        for order, owner, box in owners:
            usage = usages.get(box.key_id)
            if usage is None or (usage.whole and order is not UNSET):
                continue
            (data,) = await decrypt_payloads(self._ports.vault, entry.event.id, [box])
            if data is None:
                continue
            remaining = (
                Person("", "", data.locale) if usage.whole else _without_attendee(data, search.matches)
            )
            key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
            identity = system_command_id(entry, registration.id, key_id)
            nonce = self._submitter.random_bytes.token(NONCE_BYTES)
            encrypted = encrypt_person(
                remaining, key, nonce, entry.event.id, identity, key_id, box.form_version
            )
            return RemoveAttendee(
                registration.id, search.person if usage.whole else owner, encrypted, order=order
            )
        return None


def _refunds_due(event: Event, registrations: Sequence[Registration], orders: Set[str]) -> list[NotReturned]:
    """The refunds for these orders that are not on their way yet."""
    refunds = []
    for registration in registrations:
        statement = orders_statement(orders, [(event, registration)])
        amount_minor = statement.refundable_minor - statement.sending_minor
        if amount_minor and not registration.is_practice:
            refunds.append(NotReturned(registration.id, amount_minor, statement.currency))
    return refunds


def _without_attendee(person: Person, matches: EmailMatcher) -> Person:
    """A contact's data without the matching attendees and their answers."""
    removed = {
        index
        for index, attendee in enumerate(person.attendees)
        if attendee is not None and matches(attendee.email)
    }
    return msgspec.structs.replace(
        person,
        attendees=[None if index in removed else attendee for index, attendee in enumerate(person.attendees)],
        seat_answers=[
            None if index in removed else answers for index, answers in enumerate(person.seat_answers)
        ],
    )


def _decode_commands(values: Iterable[bytes]) -> Iterator[Envelope]:
    """Decode log records, and skip unreadable ones."""
    for value in values:
        try:
            yield decode_command(value)
        except WireError:
            continue
