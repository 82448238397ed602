"""Erases people: POST /v1/events/{event}/erasures.

An erasure destroys the encryption keys of a person's data in an event. Attendees are named in the data of the
contact who registered them. That is encrypted again without them first, under a new key.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, content_of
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
from veltrix.domain.decider import ATTENDEES_RULES
from veltrix.domain.facts import ADDRESS_CORRECTED, NumberedFact
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, Person, seal
from veltrix.encoding.wire import WireError, decode_command
from veltrix.events.operations import owned
from veltrix.formatting.email_addresses import spellings
from veltrix.jobs.system_commands import SystemCommands, identity_of
from veltrix.messaging.message_sending import forget_address
from veltrix.messaging.suppressions import hashes_of
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.registrations.attendee_lookup import Match, match, slices
from veltrix.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.schemas.registration_requests import Email, email_spellings
from veltrix.schemas.registration_responses import Erased, KeptInvoice, NotReturned
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer

_ERASE: Final = "POST /v1/events/{event}/erasures"
_ROUNDS: Final = 5


class EraseBody(msgspec.Struct, forbid_unknown_fields=True):
    """The person to erase."""

    email: Email


_decoder = msgspec.json.Decoder(EraseBody)


@dataclass(slots=True)
class _Named:
    """Encrypted data that names the person: its key, its command, and the registration that this made, if
    any.

    `whole`: the data belongs to the person, not to a contact who registered them.
    """

    key_id: str
    command: str
    whole: bool
    registration: str = ""


class _Search:
    """Collects the data of a person in an event, and chooses the hash under which they are search.

    That is the usual hash of the address. But release 0.1 gave some pairs of addresses the same hash: see
    `spellings`. If the event has data of both people, erasing that hash would erase both. Then a separate
    hash is used, and all keys of the person are attributed to it first.
    """

    def __init__(self, entry: CachedEvent, email: str) -> None:
        self._email = email
        self._usual = entry.hashes.person(email)
        self._separate = entry.hashes.person(f"{email} alone")  # no e-mail address has a space
        self._same = match(email)
        self._shared = False
        self._named: dict[str, _Named] = {}
        self._under_usual: dict[str, _Named] = {}

    @property
    def person(self) -> str:
        """The hash to erase."""
        return self._separate if self._shared else self._usual

    @property
    def named(self) -> dict[str, _Named]:
        """The person's data whose keys must be attributed to that hash, by key id."""
        return self._named | self._under_usual if self._shared else self._named

    def same(self, email: str | None) -> bool:
        """Whether an address is the person's."""
        return self._same(email)

    def add_corrected(self, decision: Decision) -> None:
        """Add data that the person gave under a wrong address."""
        for key_id in split_keys(decision.key_id):
            known = _Named(key_id, decision.command, whole=True, registration=decision.subject)
            self._named.setdefault(key_id, known)

    def add_guests(self, envelope: Envelope) -> None:
        """Check the attendees with own data in a command. Their hash is enough: release 0.1, which gave some
        addresses the same one, had no such data."""
        body = envelope.body
        for guest in body.guests or () if isinstance(body, Register) else ():
            if guest is not None and guest.person == self._usual:
                key_id = guest.box.key_id
                self._named.setdefault(key_id, _Named(key_id, envelope.id, whole=True))

    def add(self, envelope: Envelope, key_id: str, data: Person) -> None:
        """Check the data of one command."""
        if envelope.person == self._separate:
            return
        usual = envelope.person == self._usual
        other = usual and self._email in spellings(data.email)[1:]
        self._shared = self._shared or other
        whole = self._same(data.email) or (usual and not other)
        if whole or any(each is not None and self._same(each.email) for each in data.attendees):
            found = self._under_usual if usual else self._named
            found.setdefault(key_id, _Named(key_id, envelope.id, whole))


class Erasures:
    """The handler for erasures."""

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
        """`forget_files` deletes an organizer's files about an event, and `forget_wish` the address for an
        invoice that was never written."""
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._forget_files = forget_files
        self._forget_wish = forget_wish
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
        body=(Shape(EraseBody, example={"email": "ada@example.org"}),),
        answers={200: Shape(Erased, meaning="The erasure is decided")},
        problems=("unknown_event",),
    )
    async def erase(self, call: Call) -> Answer:
        """Erase a person from an event."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        entry = await owned(self._event_cache, call)
        email = email_spellings("/email", body.email)[0]
        if self._notification_ports is not None:
            # Test mails of release 0.1 do not say to whom they went: each may have gone to this address.
            addresses = [*hashes_of(self._signer, entry.event.organizer, email), ""]
            await self._notification_ports.notification_settings.forget_mails(
                entry.event.organizer, addresses
            )
            await forget_address(self._ports, self._signer, self._notification_ports, entry.event, email)
        request = self._submitter.request(call, _ERASE)
        person = entry.hashes.person(email)
        envelope = self._submitter.envelope(request, entry, ErasePerson(person), content_of((_ERASE, person)))
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            envelope.body = ErasePerson(await self._prepare(entry, email, call.trace))
        answer = await self._submitter.submit(call, request, envelope, entry.partition)
        await self._forget_files(entry.event.organizer, entry.event.id)
        if answer.status != HTTPStatus.OK:
            return answer
        erased = msgspec.json.decode(answer.body, type=Erased)
        left = await self._ports.queries.registrations(
            Filter(entry.event.id, person=person), -1, limits.PAGE_MAX_ROWS
        )
        erased.kept_invoices = await self._kept_invoices(left) or UNSET
        erased.not_returned = list(_not_returned(left)) or UNSET
        return json_answer(erased, answer.status, answer.headers)

    async def _kept_invoices(self, found: Sequence[Registration]) -> list[KeptInvoice]:
        """The invoices of a person, which have keys of their own."""
        years = self._settings.current.invoice_years
        for registration in found:
            await self._forget_wish(registration)
        return [
            KeptInvoice(invoice.name, registration.kept_until(invoice, years))
            for registration in found
            for invoice in registration.invoices or ()
        ]

    async def _prepare(self, entry: CachedEvent, email: str, trace: str) -> str:
        """Record which keys of the event protect data of this address, so that the erasure destroys all of
        them and no others. Returns the hash to erase. Raises `Problem` if this is not possible now.

        If the person was registered by a contact, the contact's data is first encrypted again without them.
        """
        search = _Search(entry, email)
        first, _ = await self._ports.log.bounds(entry.partition)
        for _ in range(_ROUNDS):
            _, end = await self._ports.log.bounds(entry.partition)
            await self._search(entry, first, end, search)
            await self._search_corrected(entry.event.id, search)
            first = end
            if not search.named:
                return search.person
            await self._check_rules(entry.partition)
            await self._commands.decided(entry.partition, end)
            # A lagging replica would show no registration for a key, and the contact's data would be lost.
            await self._ports.queries.barrier()
            for each in search.named.values():
                each.registration = each.registration or await self._registration_of(each.command)
            if not await self._remove(entry, search, trace):
                commands = [
                    AttributeKey(search.person, each.key_id, each.registration, each.whole)
                    for each in search.named.values()
                ]
                if await self._commands.ask(entry, commands, trace):
                    return search.person
        raise Problem("unavailable").retry_after(1)  # the data kept changing

    async def _check_rules(self, partition: int) -> None:
        head = await self._ports.queries.head(partition)
        if head is None or head.rules_version < ATTENDEES_RULES:  # during an upgrade
            raise Problem("unavailable").retry_after(60)

    async def _search(self, entry: CachedEvent, first: int, end: int, search: _Search) -> None:
        """Check all data of the event in a part of the log."""
        ports, event = self._ports, entry.event.id
        marker = event.encode()
        while first < end:
            most = min(limits.READ_BATCH_MAX, end - first)
            records = await ports.log.read(entry.partition, first, most, limits.READ_WAIT_S)
            if not records:
                raise Problem("unavailable").retry_after(1)
            first = records[-1].offset + 1
            for some in slices([each.value for each in records if marker in each.value]):
                found = [
                    (envelope, envelope.box)
                    for envelope in _decoded(some)
                    if envelope.event == event
                    and envelope.box is not None
                    and not isinstance(envelope.body, IssueInvoice)  # kept as long as the law wants
                ]
                opened = await decrypt_payloads(ports.vault, event, [box for _, box in found])
                for (envelope, box), data in zip(found, opened, strict=True):
                    search.add_guests(envelope)
                    if data is not None:
                        search.add(envelope, box.key_id, data)
                await asyncio.sleep(0)

    async def _search_corrected(self, event: str, search: _Search) -> None:
        """Find the data of registrations from before their address was corrected to the person's."""
        waiting = [(search.person, "")]
        for person, only in waiting:
            async for decision, numbered in self._history(event, person):
                fact = None if numbered is None else numbered.fact
                if fact is None or fact.reason != ADDRESS_CORRECTED or only not in ("", decision.subject):
                    continue
                assert fact.previous is not None, "it had another address"
                wrong = fact.previous.person
                async for earlier, _ in self._history(event, wrong):
                    if earlier.subject == decision.subject:
                        search.add_corrected(earlier)
                if (wrong, decision.subject) not in waiting:
                    waiting.append((wrong, decision.subject))

    async def _history(self, event: str, person: str) -> AsyncIterator[tuple[Decision, NumberedFact | None]]:
        after = -1
        while page := await self._ports.queries.history(event, person, after, limits.PAGE_MAX_ROWS):
            for each in page:
                yield each
            after = page[-1][0].offset

    async def _registration_of(self, command: str) -> str:
        decided = await self._ports.queries.decision(command)
        subject = "" if decided is None else decided[0].subject
        return subject if is_id(REGISTRATION, subject) else ""

    async def _remove(self, entry: CachedEvent, search: _Search, trace: str) -> bool:
        """Replace registrations' data that is encrypted under one of these keys; whether there was any.

        A change that was made from the old data is refused afterwards, so it cannot bring the person back.
        """
        commands, versions = list[Command](), list[int]()
        named = search.named
        for registration in dict.fromkeys(each.registration for each in named.values() if each.registration):
            found = await self._ports.queries.registration(registration)
            if found is None or found.box.key_id not in named:
                continue
            (opened,) = await decrypt_registrations(self._ports.vault, [found])
            if opened.person is None:
                continue
            if named[found.box.key_id].whole:
                nothing = Person("", "", opened.person.locale)
                commands.append(await self._replaced(entry, found, search.person, nothing))
            else:
                left = _without(opened.person, search.same)
                commands.append(await self._replaced(entry, found, found.person, left))
            versions.append(found.version)
        if commands:
            await self._commands.ask(entry, commands, trace, versions)
        return bool(commands)

    async def _replaced(
        self, entry: CachedEvent, found: Registration, person: str, data: Person
    ) -> RemoveAttendee:
        """The command that gives a registration this data, under a new key that is the person's."""
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        command = identity_of(entry, found.id, key_id)
        nonce, form = self._submitter.random_bytes.token(NONCE_BYTES), found.box.form_version
        return RemoveAttendee(found.id, person, seal(data, key, nonce, entry.event.id, command, key_id, form))


def _not_returned(found: Sequence[Registration]) -> Iterator[NotReturned]:
    """What a person is still owed."""
    for each in found:
        paid_minor = 0 if each.payment is UNSET else each.payment.paid_minor
        if paid_minor > each.total_minor() and not each.is_practice:
            yield NotReturned(each.id, paid_minor - each.total_minor(), each.seats[0].currency)


def _without(person: Person, same: Match) -> Person:
    """A contact's data without somebody whom they registered."""
    gone = {index for index, each in enumerate(person.attendees) if each is not None and same(each.email)}
    return msgspec.structs.replace(
        person,
        attendees=[None if index in gone else each for index, each in enumerate(person.attendees)],
        seat_answers=[None if index in gone else each for index, each in enumerate(person.seat_answers)],
    )


def _decoded(values: Iterable[bytes]) -> Iterator[Envelope]:
    """The records that are readable commands."""
    for value in values:
        try:
            yield decode_command(value)
        except WireError:
            continue
