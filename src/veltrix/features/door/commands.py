"""Submits the commands of one box office request, so that the request can be retried safely.

A sale may take three commands (steps): register, pay and check in. They do not form a transaction. Instead,
each command's id is derived from the step's name and the request's `scan_id`, and an id is decided only once.
If the connection drops after "pay", the device repeats the request: the first two steps return their stored
results, and only "check in" is new.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TypeVar

from msgspec import UNSET

from veltrix.domain.commands import (
    Cancel,
    CheckIn,
    ChosenAddOn,
    Command,
    ConfirmHold,
    RecordPayment,
    Register,
    ReversePayment,
)
from veltrix.domain.identifiers import KEY, command_id
from veltrix.domain.orders.registration import (
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.features.door.sale_schemas import DoorTicketIn
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import cleaned_email
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.gateway import DecidedCommand, QueuedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response

_Result = TypeVar("_Result")


@contextmanager
def ignoring(*refusals: Refusal) -> Iterator[None]:
    """Suppress a `Problem` whose code is one of these refusals."""
    try:
        yield
    except Problem as problem:
        if problem.code not in refusals:
            raise


@dataclass(slots=True)
class DoorCommands:
    """Submits the commands of one request. A refused command raises `Problem`."""

    submitter: CommandSubmitter
    request: HttpRequest
    cached_event: CachedEvent
    route: str
    scan_id: str
    """The idempotency key that the device chose for the request."""
    body: object = None
    """The values that a retry must repeat. Other values under the same `scan_id` raise `scan_reused`."""
    is_replayed: bool = False
    """Whether the last command had already been decided in an earlier attempt."""

    def respond(self, result: _Result) -> JsonResponse[_Result]:
        return json_response(result, headers=[REPLAYED] if self.is_replayed else [])

    def command_id(self, step: str) -> str:
        event = self.cached_event.event
        return command_id((event.organizer, self.route, event.id, step, self.scan_id))

    @property
    def device(self) -> str:
        """The caller's id, which is recorded as the seller or cashier."""
        return self.request.organizer_key.id

    async def submit(self, step: str, command: Command, content: bytes = b"") -> DecidedCommand:
        """Submit a command and wait for its decision.

        A retry is compared with the first attempt by `content`, which defaults to the request body.
        """
        submitter = self.submitter
        gateway = self.submitter.gateway
        envelope = submitter.envelope(
            submitter.request_identity(self.request, self.route),
            self.cached_event,
            command,
            content or fingerprint_content((self.route, step), self.body),
            self.command_id(step),
        )
        try:
            decided = await gateway.append_and_wait(
                envelope, self.cached_event.partition, gateway.wait_default_s, self.request.trace
            )
        except Problem as problem:
            if problem.code == "key_reused":
                raise Problem("scan_reused") from None
            raise
        # The command was not decided in time. The device can safely retry it.
        if isinstance(decided, QueuedCommand):
            raise Problem("overloaded").retry_after(5)
        if not decided.is_accepted:
            raise submitter.refusal_problem(self.request, decided)
        self.is_replayed = decided.replayed
        return decided

    async def new_order(self, tickets: Sequence[DoorTicketIn], name: str, email: str | None) -> Register:
        """Build the `Register` command for a sale.

        Limits per person go by a hash of the e-mail address. Without an address, the command id is hashed
        instead, so that each sale counts as another person.
        """
        event = self.cached_event.event
        spec = self.cached_event.event.spec
        register_id = self.command_id("register")
        language = language_of(spec.title.default)
        name = name.strip() or texts(language, "documents")["door"]["nameless"]
        person = Person(name, cleaned_email(email) if email else "", language)
        # The first spelling is the canonical one. "/email" names the field if the address is invalid.
        person_hash = self.cached_event.hashes.person(
            email_spellings("/email", email)[0] if email else register_id
        )
        encrypted_person = await self.submitter.encrypt(person, event.id, register_id, spec.form.version)
        type_keys = tuple(ticket.ticket_type for ticket in tickets)
        order = Register(
            person_hash,
            encrypted_person,
            type_keys,
            spec.form.version,
            access_code=None,
            source=Source.ORGANIZER,
        )
        # The command has flat lists: an add-on names its ticket by index, and the time slots of the tickets
        # precede those of the add-ons. A list without any choice is left out (`UNSET`).
        addons = [(index, addon) for index, ticket in enumerate(tickets) for addon in ticket.addons]
        order.addons = tuple(ChosenAddOn(index, addon.ticket_type) for index, addon in addons) or UNSET
        slots = (*(ticket.slot for ticket in tickets), *(addon.slot for _, addon in addons))
        reserved_seats = tuple(ticket.seat for ticket in tickets)
        order.slots = slots if any(slots) else UNSET
        order.seats = reserved_seats if any(reserved_seats) else UNSET
        order.device = self.device
        if spec.payment is not None and spec.payment.at_door:
            order.payment = PaymentMethod.AT_DOOR
        return order

    async def register(self, order: Register, paid_by: MoneySource | None) -> Registration:
        """Submit the order, and then record its payment or, without one, confirm its held seats.

        A buyer at the door cannot wait, so a waitlisted order is cancelled and reported as full.
        """
        registration = (await self.submit("register", order)).registration
        assert registration is not None, "a registration has its fact"
        if registration.status is RegistrationStatus.WAITLISTED:
            await self.submit("leave", Cancel(registration.id))
            raise Problem(Refusal.FULL.value)
        due_minor = statement_of(self.cached_event.event, registration).due_minor
        if paid_by and due_minor and registration.payment is not UNSET:
            payment = RecordPayment(
                registration.id, registration.person, due_minor, source=paid_by, device=self.device
            )
            return (await self.submit("pay", payment)).registration or registration
        if registration.status is RegistrationStatus.HELD:
            confirmed = await self.submit("confirm", ConfirmHold(registration.id))
            return confirmed.registration or registration
        return registration

    async def undo(self, registration: Registration, paid_minor: int) -> None:
        """Reverse a sale's payment and check-ins, and cancel its tickets."""
        if paid_minor:
            reversal = ReversePayment(
                registration.id,
                registration.person,
                paid_minor,
                MoneySource.AT_DOOR,
                accept_less=True,  # nothing is due again, because the tickets are cancelled next
                device=self.device,
            )
            await self.submit("reverse", reversal)
        for index, ticket in registration.indexed(registration.tickets(with_ended=True)):
            if ticket.checked_in_ms is not None:
                with ignoring(Refusal.NOT_CHECKED_IN, Refusal.NOT_CONFIRMED, Refusal.UNKNOWN_TICKET):
                    await self.check_in(registration, index, list_key=None, undo=True)
        await self.submit("cancel", Cancel(registration.id))

    async def check_in(
        self, registration: Registration, index: int, list_key: str | None, *, undo: bool = False
    ) -> DecidedCommand:
        """Check in the registration's ticket at this index, or undo its check-in."""
        caller = self.request.organizer_key.id
        ticket = registration.item(registration.item_numbers()[index])
        scan = CheckIn(ticket.number, ticket.holder, self.scan_id, undo=undo, list_key=list_key or UNSET)
        # Record the device or member that scanned. Ids with the prefix `KEY` are API keys and are left out.
        if not undo and not caller.startswith(KEY):
            scan = replace(scan, device=caller)
        # Each ticket needs its own step name: "check in", "check in 1", "undo check in 1" and so on.
        step = "undo check in" if undo else "check in"
        if index:
            step += f" {index}"
        return await self.submit(step, scan)
