"""Limits the mails that visitors without an API key can cause to one mailbox in a day.

Anybody can type a stranger's address. So each request that leads to a mail is counted against an `Allowance`
of the recipient's mailbox, in a record that all processes share and that is named by a keyed hash. What
organizers, payments and the waitlist cause is never counted, and a registration only until it is paid.
docs/contributors/decisions.md gives the reasons.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Cancel,
    ChangeAnswers,
    ChooseAddOn,
    Envelope,
    IssueInvoice,
    Move,
    ReleaseHold,
    Transfer,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.identifiers import COMMAND
from veltrix.domain.money.orders import buyer_in, order_of
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.domain.statement import statement_of
from veltrix.formatting.email_addresses import mailbox_of
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports
from veltrix.records.store import RecordStore
from veltrix.records.withheld_receipts import WithheldReceiptStore
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.web.problems import Problem

_log = get_logger("registration")
_EVERYBODY: Final = "-"  # no organizer has this name
_ATTEMPTS: Final = 10
_WITH_RECEIPT: Final = (AddTicket, Cancel, ChangeAnswers, ChooseAddOn, Move, ReleaseHold, Transfer)


class Allowance(StrEnum):
    """Each is counted separately, so that using up one takes nothing from the others."""

    TICKETS = "tickets"
    """Registrations and transferred tickets. Beyond it, the request is refused."""
    ADDRESSES = "addresses"
    """Confirmations to a newly typed address. Refused."""
    INVOICES = "invoices"
    """Rewritten invoices. Refused."""
    RECEIPTS = "receipts"
    """Confirmations of a change. The change is made without a mail."""
    LINKS = "links"
    """Tickets and links that are sent again. They are not sent: the earlier mails have the same."""


class MailRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request for `mails` mails. `id` is the same when it is repeated; if it is a command's, it does not
    count once that is refused. `event` is set for a registration."""

    allowance: Allowance
    id: str
    at_ms: int
    event: str = ""
    mails: int = 1

    @property
    def is_command(self) -> bool:
        return self.id.startswith(COMMAND)

    def is_repeated_in(self, requests: Iterable[MailRequest]) -> bool:
        return any((other.allowance, other.id) == (self.allowance, self.id) for other in requests)

    def fits_beside(self, requests: Sequence[MailRequest]) -> bool:
        alike = [other for other in requests if other.allowance is self.allowance]
        if self.allowance is not Allowance.TICKETS:
            return sum(other.mails for other in alike) < limits.MAILS_PER_MAILBOX_MAX
        in_event = sum(other.event == self.event for other in alike) if self.event else 0
        return len(alike) < limits.TICKET_MAILS_PER_MAILBOX_MAX and in_event < limits.MAILS_PER_MAILBOX_MAX


class _Seen(NamedTuple):
    """When this process first had a ticket for a mailbox, and that request until it is stored."""

    at_ms: int
    unstored: MailRequest | None


class MailLimit:
    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer) -> None:
        self._ports = ports
        self._settings = settings
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-mailbox").digest()
        self._records = RecordStore(ports.documents, signer, ports.entropy, "mail-count", list[MailRequest])
        self._withheld = WithheldReceiptStore(ports.documents, signer, ports.entropy)
        self._seen: OrderedDict[bytes, _Seen] = OrderedDict()

    async def admit(self, allowance: Allowance, email: str, request_id: str, mails: int = 1) -> bool:
        """Count mails that no command causes; False if they must not be sent."""
        request = MailRequest(allowance, request_id, self._ports.clock.now_ms(), mails=mails)
        return not self._settings.current.limit_per_recipient or await self._admit(email, request)

    async def check_registration(self, envelope: Envelope, emails: Iterable[str]) -> None:
        """Count the mails to a registration's contact and guests. Raises `Problem` too_many_mails."""
        if self._applies_to(envelope):
            await self._require(emails, self._request(Allowance.TICKETS, envelope, envelope.event))

    async def check_rebooking(self, registration: Registration, to: str) -> None:
        """The same before a registration is rebooked to another event."""
        if self._settings.current.limit_per_recipient:
            request_id, now_ms = f"{registration.id} {to}", self._ports.clock.now_ms()
            boxes = [registration.box, *(seat.box for seat in registration.active_seats())]
            emails = await self._emails(registration.event, boxes)
            await self._require(emails, MailRequest(Allowance.TICKETS, request_id, now_ms, event=to))

    async def check_change(self, envelope: Envelope, event: Event, registration: Registration) -> None:
        """Count the mails of a command about a registration. Raises `Problem` too_many_mails."""
        if not self._applies_to(envelope):
            return
        command = envelope.body
        if isinstance(command, IssueInvoice) and registration.invoices:
            buyer = buyer_in(registration, command.order or order_of(registration))
            emails = await self._emails(event.id, [None if buyer is None else buyer.box])
            await self._require(emails, self._request(Allowance.INVOICES, envelope))
        if _names_new_holder(envelope, registration):
            emails = await self._emails(event.id, [envelope.box])
            await self._require(emails, self._request(Allowance.TICKETS, envelope))
        is_about_money = isinstance(command, Cancel) and statement_of(event, registration).payments
        if isinstance(command, _WITH_RECEIPT) and not is_about_money:
            await self._count_receipts(envelope, registration)

    def _applies_to(self, envelope: Envelope) -> bool:
        return envelope.actor is Actor.REGISTRANT and self._settings.current.limit_per_recipient

    def _request(self, allowance: Allowance, envelope: Envelope, event: str = "") -> MailRequest:
        return MailRequest(allowance, envelope.id, self._ports.clock.now_ms(), event)

    async def _emails(self, event: str, boxes: Sequence[EncryptedPayload | None]) -> list[str]:
        people = await decrypt_payloads(self._ports.vault, event, boxes)
        return [person.email for person in people if person is not None and person.email]

    async def _require(self, emails: Iterable[str], request: MailRequest) -> None:
        for email in emails:
            if not await self._admit(email, request):
                if request.is_command and await self._ports.queries.decision(request.id) is not None:
                    return  # a repeated request gets its first answer
                raise Problem("too_many_mails")

    async def _count_receipts(self, envelope: Envelope, registration: Registration) -> None:
        request = self._request(Allowance.RECEIPTS, envelope)
        withheld = [
            person
            for person, box in _receipt_recipients(envelope, registration).items()
            for email in await self._emails(envelope.event, [box])
            if not await self._admit(email, request)
        ]
        if withheld:
            await self._withheld.add(envelope.organizer, envelope.id, withheld, request.at_ms)

    async def _admit(self, email: str, request: MailRequest) -> bool:
        """While the counts cannot be read or written, everything is admitted: people must be able to
        register."""
        mailbox = hashlib.blake2b(mailbox_of(email).encode(), key=self._key, digest_size=16).digest()
        try:
            if request.allowance is Allowance.TICKETS and await self._is_first_here(mailbox, request):
                return True
            return await self._count(mailbox, request)
        except PortError as error:
            _log.warning("mails_not_counted", error=str(error))
            return True

    async def _is_first_here(self, mailbox: bytes, request: MailRequest) -> bool:
        """Whether this is the first ticket of the day for a mailbox in this process. That one is kept only in
        memory until a second comes, so that a rush reads and writes nothing."""
        seen = self._seen.get(mailbox)
        if seen is not None and seen.at_ms > request.at_ms - limits.MAIL_LIMIT_WINDOW_MS:
            if seen.unstored is None:
                return False
            if request.is_repeated_in([seen.unstored]):
                return True
            self._seen[mailbox] = _Seen(seen.at_ms, None)
            if await self._still_counts(seen.unstored, request.at_ms):
                await self._count(mailbox, seen.unstored)
                return False
        self._seen[mailbox] = _Seen(request.at_ms, request)
        if len(self._seen) > limits.MAILBOXES_REMEMBERED_MAX:
            self._seen.popitem(last=False)
        return True

    async def _count(self, mailbox: bytes, request: MailRequest) -> bool:
        for _ in range(_ATTEMPTS):
            record, now_ms = await self._records.get(_EVERYBODY, mailbox.hex()), self._ports.clock.now_ms()
            since_ms = now_ms - limits.MAIL_LIMIT_WINDOW_MS
            counted = [other for other in (record.value if record else ()) if other.at_ms > since_ms]
            if request.is_repeated_in(counted):
                return True
            if not request.fits_beside(counted):
                counted = [other for other in counted if await self._still_counts(other, now_ms)]
                if not request.fits_beside(counted):
                    return False
            expires_ms = now_ms + limits.MAIL_LIMIT_WINDOW_MS
            if await self._records.put(
                _EVERYBODY, mailbox.hex(), record, [*counted, request], now_ms, expires_ms=expires_ms
            ):
                return True
        return False

    async def _still_counts(self, request: MailRequest, now_ms: int) -> bool:
        """False for a command that was refused, such as for a sold-out event, or never reached the log, and
        for a registration that real money has arrived for."""
        if not request.is_command:
            return True
        decided = await self._ports.queries.decision(request.id)
        if decided is None:
            return now_ms < request.at_ms + limits.MAIL_UNDECIDED_COUNTED_MS
        if decided[0].outcome is not Outcome.ACCEPTED:
            return False
        return not (request.event and await self._is_paid(decided[0].subject))

    async def _is_paid(self, registration_id: str) -> bool:
        registration = await self._ports.queries.registration(registration_id)
        if registration is None or registration.is_practice:
            return False
        view = await self._ports.queries.event(registration.event)
        return view is not None and bool(statement_of(view.event, registration).arrivals)


def _names_new_holder(envelope: Envelope, registration: Registration) -> bool:
    """Whether a ticket goes to the address in the command: it is transferred, or claimed by its link."""
    is_unclaimed = any(seat.number == envelope.seat and seat.box is None for seat in registration.seats)
    return isinstance(envelope.body, Transfer) or (isinstance(envelope.body, ChangeAnswers) and is_unclaimed)


def _receipt_recipients(envelope: Envelope, registration: Registration) -> dict[str, EncryptedPayload]:
    """The contact and the guest whose seat is concerned, by their hashes."""
    command = envelope.body
    number = envelope.seat or getattr(command, "seat", None)
    tickets = {number} | {
        seat.addon.ticket for seat in registration.seats if seat.number == number and seat.addon
    }
    recipients = {
        seat.person: seat.box
        for seat in registration.seats
        if seat.number in tickets and seat.person is not UNSET and seat.box is not None
    }
    if isinstance(command, ChangeAnswers) and envelope.seat is not None:
        return recipients
    return recipients | {registration.person: registration.box}
