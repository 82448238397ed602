"""Stops visitors from flooding a stranger's mailbox by entering its address in public forms.

Handlers call `MailLimit` before they submit a visitor's command (a write request, wrapped in an `Envelope`).
The mails that it would trigger count against a daily quota of the recipient, which all processes share. Mails
triggered by organizers, payments or the waitlist never count, and a registration counts only until it is
paid.

Suppose somebody registers ada@example.org six times for one event, and the quota is five. The sixth
registration is still accepted, but the command's encrypted personal data is marked as `combined`. The
notification service withholds the mails of such registrations, and Ada gets one combined mail a day with a
link to all her tickets.

Refusing such registrations would stop a teacher who registers a class, and would let a stranger lock an
address out. Dropping their mails could displace Ada's real ticket. Changes and cancellations must always
work, so only their receipts are withheld. Resent tickets are dropped silently, because the response must not
reveal who is registered. Each kind of mail has its own quota, so that one kind cannot block another.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Final, NamedTuple, Protocol

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Cancel,
    ChangeAnswers,
    ChangeSeats,
    ChooseAddOn,
    Envelope,
    Guest,
    IssueInvoice,
    Move,
    Register,
    ReleaseHold,
    Transfer,
)
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import COMMAND
from veltrix.domain.money.orders import buyer_in, order_of
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.domain.outcomes import Outcome
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person, decrypt_payload, encrypt_person
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_MAIL_UNDECIDED_COUNTED_MS: Final = 600_000  # how long a command without a decision counts as a mail
_GLOBAL_OWNER: Final = "-"  # no organizer has this name
"""Every record needs an organizer, but a mailbox's count spans all organizers."""
_MAX_UPDATE_ATTEMPTS: Final = 10
"""How often to try updating a mailbox's count when concurrent writes conflict."""
_COMMANDS_WITH_RECEIPT: Final = (
    AddTicket,
    Cancel,
    ChangeAnswers,
    ChangeSeats,
    ChooseAddOn,
    Move,
    ReleaseHold,
    Transfer,
)
"""Commands whose confirmation mail counts against `Allowance.RECEIPTS`."""


class Allowance(StrEnum):
    """A kind of mail with its own daily quota per mailbox."""

    TICKETS = "tickets"
    """Registrations and transferred tickets. Over the limit, their mails are combined."""
    ADDRESSES = "addresses"
    """Confirmations to a newly entered address. Over the limit, the request is refused."""
    INVOICES = "invoices"
    """Reissued invoices. Over the limit, the request is refused."""
    RECEIPTS = "receipts"
    """Confirmations of a change. Over the limit, the change is made without a mail."""
    LINKS = "links"
    """Resent tickets and links. Over the limit they are dropped, since earlier mails contain them."""
    SIGN_UPS = "sign_ups"
    """Links that confirm following, or waiting for a sale. Over the limit they are dropped."""


class MailRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request that counts against a mailbox's quota."""

    allowance: Allowance
    id: str
    """An id that retries share.

    If it is a command id, the request stops counting when the command is refused.
    """
    at_ms: int
    event: str = ""
    """The event id for a registration, and otherwise empty."""
    mails: int = 1
    """The number of mails that the request triggers."""

    @property
    def is_command(self) -> bool:
        return self.id.startswith(COMMAND)

    def is_repeated_in(self, requests: Iterable[MailRequest]) -> bool:
        return any((other.allowance, other.id) == (self.allowance, self.id) for other in requests)

    def is_within_quota(self, requests: Sequence[MailRequest]) -> bool:
        """Return whether the quota allows this request in addition to the already counted `requests`."""
        same_allowance = [other for other in requests if other.allowance is self.allowance]
        if self.allowance is not Allowance.TICKETS:
            return sum(other.mails for other in same_allowance) < limits.MAILS_PER_MAILBOX_MAX
        # Ticket mails have two quotas: a total, and a lower one for each event.
        same_event_count = sum(other.event == self.event for other in same_allowance) if self.event else 0
        return (
            len(same_allowance) < limits.TICKET_MAILS_PER_MAILBOX_MAX
            and same_event_count < limits.MAILS_PER_MAILBOX_MAX
        )


class _FirstTicketMail(NamedTuple):
    """The time of a mailbox's first ticket mail in this process, and its request if not yet stored."""

    at_ms: int
    unstored_request: MailRequest | None


class CombinedMailer(Protocol):
    async def send(self, organizer: str, event: str, person: Person) -> None:
        """Send today's combined mail to the person's mailbox, unless it was sent already."""
        ...


class MailLimit:
    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer, mailer: CombinedMailer) -> None:
        self._ports = ports
        self._settings = settings
        self._mailer = mailer
        self._records = RecordStore(ports.documents, signer, ports.entropy, "mail-count", list[MailRequest])
        self._withheld = WithheldMailStore(ports.documents, signer, ports.entropy)
        self._first_ticket_mails: OrderedDict[str, _FirstTicketMail] = OrderedDict()

    async def admit(self, allowance: Allowance, email: str, request_id: str, mails: int = 1) -> bool:
        """Count mails that are sent without a command, and return whether they may be sent."""
        request = MailRequest(allowance, request_id, self._ports.clock.now_ms(), mails=mails)
        return not self._settings.current.limit_per_recipient or await self._admit(email, request)

    async def check_registration(
        self, envelope: Envelope, emails: Iterable[str], first_envelope: Envelope | None = None
    ) -> None:
        """Count the mails to a registration's contact and guests, and mark those over the limit.

        A booking of several events in a series counts once; `first_envelope` is the command for its first
        event.
        """
        if self._applies_to(envelope):
            first_envelope = first_envelope or envelope
            request = self._request(Allowance.TICKETS, first_envelope, first_envelope.event)
            if mailboxes := await self._mailboxes_over_limit(envelope.organizer, emails, request):
                await self._mark_as_combined(envelope, mailboxes)

    async def check_rebooking(self, organizer: str, registration: Registration, target_event: str) -> None:
        """Count the mails of moving a registration to another event, and store who is over the limit.

        A background job creates the new registration later, and applies the result with `mark_rebooking`.
        """
        if self._settings.current.limit_per_recipient:
            request = MailRequest(
                Allowance.TICKETS,
                f"{registration.id} {target_event}",
                self._ports.clock.now_ms(),
                target_event,
            )
            payloads = [registration.payload, *(ticket.payload for ticket in registration.guests())]
            emails = await self._emails(registration.event, payloads)
            if mailboxes := await self._mailboxes_over_limit(organizer, emails, request):
                await self._withheld.add(organizer, request.id, mailboxes, request.at_ms)

    async def mark_rebooking(self, envelope: Envelope, rebooked: Registration) -> None:
        """Mark the people that `check_rebooking` found over the limit in the new registration's command."""
        if self._settings.current.limit_per_recipient:
            withheld = await self._withheld.recipients(
                envelope.organizer, [f"{rebooked.id} {envelope.event}"]
            )
            for mailboxes in withheld.values():
                await self._mark_as_combined(envelope, mailboxes)

    async def check_change(self, envelope: Envelope, event: Event, registration: Registration) -> None:
        """Count the mails of a command about a registration, and mark a new holder who is beyond the limit.
        Raises `Problem` too_many_mails for a rewritten invoice."""
        if not self._applies_to(envelope):
            return
        command = envelope.body
        if isinstance(command, ChangeAnswers) and command.difference:
            return  # `difference` is set only if the person would notice no change, so no mail follows
        if isinstance(command, IssueInvoice) and registration.invoices:
            buyer = buyer_in(registration, command.order or order_of(registration))
            emails = await self._emails(event.id, [None if buyer is None else buyer.payload])
            await self._admit_or_raise(emails, self._request(Allowance.INVOICES, envelope))
        if _names_new_holder(envelope, registration):
            emails = await self._emails(event.id, [envelope.payload])
            request = self._request(Allowance.TICKETS, envelope)
            if mailboxes := await self._mailboxes_over_limit(envelope.organizer, emails, request):
                await self._mark_as_combined(envelope, mailboxes)
        # The confirmation of a cancellation is never withheld if money was paid.
        cancels_paid_order = isinstance(command, Cancel) and statement_of(event, registration).payments
        if isinstance(command, _COMMANDS_WITH_RECEIPT) and not cancels_paid_order:
            await self._count_receipts(envelope, registration)

    def _applies_to(self, envelope: Envelope) -> bool:
        return envelope.actor is Actor.REGISTRANT and self._settings.current.limit_per_recipient

    def _request(self, allowance: Allowance, envelope: Envelope, event: str = "") -> MailRequest:
        return MailRequest(allowance, envelope.id, self._ports.clock.now_ms(), event)

    async def _emails(self, event: str, payloads: Sequence[EncryptedPayload | None]) -> list[str]:
        people = await decrypt_payloads(self._ports.vault, event, payloads)
        return [person.email for person in people if person is not None and person.email]

    async def _admit_or_raise(self, emails: Iterable[str], request: MailRequest) -> None:
        for email in emails:
            if not await self._admit(email, request):
                if request.is_command and await self._ports.queries.decision(request.id) is not None:
                    return  # a repeated request gets its first answer
                raise Problem("too_many_mails")

    async def _mailboxes_over_limit(
        self, organizer: str, emails: Iterable[str], request: MailRequest
    ) -> list[str]:
        """Count a request, and return the hashes of the mailboxes whose quota it exceeds."""
        return [
            self._withheld.mailbox(email)
            for email in emails
            if not await self._admit(email, request, organizer)
        ]

    async def _mark_as_combined(self, envelope: Envelope, mailboxes: Sequence[str]) -> None:
        """Mark each person in the command as `combined` if their mailbox is in `mailboxes`.

        If a store fails, the command stays unchanged and the usual mails are sent.
        """
        command = envelope.body
        assert isinstance(command, Register | Transfer | ChangeAnswers)
        try:
            command = replace(
                command,
                payload=await self._mark_payload(envelope, command.person, command.payload, mailboxes),
            )
            if isinstance(command, Register) and command.guests:
                guests = [
                    guest
                    and Guest(
                        guest.person,
                        await self._mark_payload(envelope, guest.person, guest.payload, mailboxes),
                    )
                    for guest in command.guests
                ]
                command.guests = tuple(guests)
            envelope.body = command
        except PortError as error:
            _log.warning("mails_not_counted", error=str(error))

    async def _mark_payload(
        self, envelope: Envelope, person_hash: str, payload: EncryptedPayload, mailboxes: Sequence[str]
    ) -> EncryptedPayload:
        """Return the payload re-encrypted with the `combined` mark, if the person's mailbox is listed.

        The combined mail is stored before the command, so that no crash leaves a ticket without any mail.
        """
        organizer, event = envelope.organizer, envelope.event
        keys = await self._ports.vault.keys([payload.key_id])
        person = decrypt_payload(payload, event, keys.get(payload.key_id))
        if person is None or (mailbox := self._withheld.mailbox(person.email)) not in mailboxes:
            return payload
        await self._withheld.add_combined(organizer, mailbox, event, person_hash, self._ports.clock.now_ms())
        await self._mailer.send(organizer, event, person)
        person.combined, nonce = mailbox, self._ports.entropy.token(NONCE_BYTES)
        return encrypt_person(
            person, keys[payload.key_id], nonce, event, payload.command, payload.key_id, payload.form_version
        )

    async def _count_receipts(self, envelope: Envelope, registration: Registration) -> None:
        """Count the confirmation mails of a change, and record the recipients whose mail must be withheld."""
        request = self._request(Allowance.RECEIPTS, envelope)
        withheld = [
            person
            for person, payload in _receipt_recipients(envelope, registration).items()
            for email in await self._emails(envelope.event, [payload])
            if not await self._admit(email, request, envelope.organizer)
        ]
        if withheld:
            await self._withheld.add(envelope.organizer, envelope.id, withheld, request.at_ms)

    async def _admit(self, email: str, request: MailRequest, organizer: str = "") -> bool:
        """Count the request, and return whether its mail may be sent.

        The recipient may have lifted the limit for `organizer`. If the store fails, every mail is allowed.
        """
        mailbox = self._withheld.mailbox(email)
        try:
            if request.allowance is Allowance.TICKETS and await self._is_first_in_process(mailbox, request):
                return True
            if await self._count(mailbox, request):
                return True
            return bool(organizer) and await self._withheld.is_lifted(organizer, email, request.at_ms)
        except PortError as error:
            _log.warning("mails_not_counted", error=str(error))
            return True

    async def _is_first_in_process(self, mailbox: str, request: MailRequest) -> bool:
        """Return whether this is the mailbox's first ticket mail of the day in this process.

        Most buyers register once, so the first request is only kept in memory, and a busy sale needs no
        database access here. A second request stores the first one. If the first no longer counts, the second
        takes its place in memory instead.
        """
        first_mail = self._first_ticket_mails.get(mailbox)
        if first_mail is not None and first_mail.at_ms > request.at_ms - limits.MAIL_LIMIT_WINDOW_MS:
            if first_mail.unstored_request is None:
                return False
            if request.is_repeated_in([first_mail.unstored_request]):
                return True
            self._first_ticket_mails[mailbox] = _FirstTicketMail(first_mail.at_ms, None)
            if await self._still_counts(first_mail.unstored_request, request.at_ms):
                await self._count(mailbox, first_mail.unstored_request)
                return False
        self._first_ticket_mails[mailbox] = _FirstTicketMail(request.at_ms, request)
        if len(self._first_ticket_mails) > limits.MAILBOXES_REMEMBERED_MAX:
            self._first_ticket_mails.popitem(last=False)
        return True

    async def _count(self, mailbox: str, request: MailRequest) -> bool:
        """Add the request to the mailbox's stored count if the quota allows it, and return whether it is
        counted.
        """
        for _ in range(_MAX_UPDATE_ATTEMPTS):
            record = await self._records.get(_GLOBAL_OWNER, mailbox)
            now_ms = self._ports.clock.now_ms()
            since_ms = now_ms - limits.MAIL_LIMIT_WINDOW_MS
            counted = [other for other in (record.value if record else ()) if other.at_ms > since_ms]
            if request.is_repeated_in(counted):
                return True
            if not request.is_within_quota(counted):
                # This check reads the database for each request, so it runs only when the quota is full.
                counted = [other for other in counted if await self._still_counts(other, now_ms)]
                if not request.is_within_quota(counted):
                    return False
            expires_ms = now_ms + limits.MAIL_LIMIT_WINDOW_MS
            if await self._records.put(
                _GLOBAL_OWNER, mailbox, record, [*counted, request], now_ms, expires_ms=expires_ms
            ):
                return True
        return False

    async def _still_counts(self, request: MailRequest, now_ms: int) -> bool:
        """Return whether an earlier request still counts against the limit.

        Commands that were refused or never reached the log do not, nor registrations paid with real money.
        """
        if not request.is_command:
            return True
        decided = await self._ports.queries.decision(request.id)
        if decided is None:
            return now_ms < request.at_ms + _MAIL_UNDECIDED_COUNTED_MS
        decision, _ = decided
        if decision.outcome is not Outcome.ACCEPTED:
            return False
        return not (request.event and await self._is_paid(decision.subject))

    async def _is_paid(self, registration_id: str) -> bool:
        registration = await self._ports.queries.registration(registration_id)
        if registration is None or registration.is_test_mode:
            return False
        view = await self._ports.queries.event(registration.event)
        # `arrivals` are the payments received, even if their money has since moved to another registration.
        return view is not None and bool(statement_of(view.event, registration).arrivals)


def _names_new_holder(envelope: Envelope, registration: Registration) -> bool:
    """Whether the command gives a ticket to a new address.

    It does so by a transfer, or when a guest fills in a ticket that has no personal data yet.
    """
    is_unclaimed = any(
        ticket.number == envelope.ticket_number and ticket.payload is None
        for ticket in registration.tickets_and_donations(with_ended=True)
    )
    return isinstance(envelope.body, Transfer) or (isinstance(envelope.body, ChangeAnswers) and is_unclaimed)


def _receipt_recipients(envelope: Envelope, registration: Registration) -> dict[str, EncryptedPayload]:
    """Return the encrypted data of the people who get a confirmation of this change, by person hash.

    These are the person who registered and the guest named on the changed ticket.
    """
    command = envelope.body
    # The envelope has a ticket number if the request came through a single ticket's link.
    changed_number = envelope.ticket_number or getattr(command, "ticket_number", None)
    # A change to an add-on also concerns the guest of the ticket that it belongs to.
    ticket_numbers = {changed_number} | {
        ticket.addon.ticket
        for ticket in registration.addons(with_ended=True)
        if ticket.number == changed_number and ticket.addon
    }
    recipients = {
        ticket.person: ticket.payload
        for ticket in registration.guests(with_ended=True)
        if ticket.number in ticket_numbers and ticket.person is not UNSET and ticket.payload is not None
    }
    if isinstance(command, ChangeAnswers) and envelope.ticket_number is not None:
        return recipients  # a guest edited their own answers
    return recipients | {registration.person: registration.payload}
