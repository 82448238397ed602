"""Sells a ticket at the door and checks it in: POST /v1/events/{event}/walk-ins."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import Queued, Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, content_of
from veltrix.domain import limits
from veltrix.domain.commands import (
    Cancel,
    CheckIn,
    Command,
    ConfirmHold,
    Envelope,
    RecordPayment,
    Register,
)
from veltrix.domain.event import EventSpec
from veltrix.domain.identifiers import KEY, command_id
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import MoneySource, PaymentMethod, Registration, RegistrationStatus, Source
from veltrix.domain.rules.door import CHECK_IN_LISTS
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.encoding.encryption import NONCE_BYTES, Person, seal
from veltrix.events.operations import owned
from veltrix.formatting.email_addresses import cleaned_email
from veltrix.formatting.formats import language_of
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.schemas.registration_requests import (
    Email,
    Key,
    Name,
    check_email,
    check_line,
    email_spellings,
)
from veltrix.schemas.registration_responses import CheckedIn
from veltrix.texts import texts
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call

_ROUTE: Final = "POST /v1/events/{event}/walk-ins"


class WalkInBody(msgspec.Struct, forbid_unknown_fields=True):
    """Somebody without a ticket at the door. Repeating a request with the same `scan_id` sells nothing twice.

    Name and address are optional; without an address they get no mail. `paid`: they paid at the door.
    `count`: how many tickets they take, for people who come together. `undo` takes a sale back, which
    was a mistake, with the cash that was recorded for it.
    """

    category: Key
    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    name: Name = ""
    email: Email | None = None
    paid: bool = False
    list: Key | None = None
    undo: bool = False
    count: Annotated[int, Meta(ge=1, le=limits.SEATS_PER_REGISTRATION_MAX)] = 1


_decoder = msgspec.json.Decoder(WalkInBody)


class WalkIns:
    """The handler for people who come without a ticket."""

    def __init__(
        self, queries: Queries, settings: LiveSettings, event_cache: EventCache, submitter: CommandSubmitter
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter

    @Operation(
        "POST",
        "/v1/events/{event}/walk-ins",
        "registerWalkIn",
        "Register somebody at the door",
        ORGANIZER,
        "Registers them, records the payment, and checks them in. Registration may be closed, but seats must"
        " be free.",
        scope=Scope.DOOR,
        body=(Shape(WalkInBody, example={"category": "regular", "scan_id": "door-1-0002", "paid": True}),),
        answers={200: Shape(CheckedIn, meaning="The ticket, checked in; of several the first one")},
        problems=(
            "unknown_event",
            "unknown_registration",
            "scan_reused",
            "upgrade_in_progress",
            Refusal.EVENT_CANCELLED,
            Refusal.EVENT_ENDED,
            Refusal.NOT_OPEN,
            Refusal.UNKNOWN_CATEGORY,
            Refusal.PARTY_TOO_LARGE,
            Refusal.ALREADY_REGISTERED,
            Refusal.SEATS_PER_PERSON,
            Refusal.PAYMENT_REFUSED,
            Refusal.NOT_CONFIRMED,
            Refusal.NOT_CHECKED_IN,
            Refusal.NOT_ON_LIST,
            Refusal.LIST_NOT_OPEN,
            Refusal.FULL,
        ),
    )
    async def sell(self, call: Call) -> Answer:
        """Register somebody, record the payment, and check them in."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        entry = await owned(self._event_cache, call)
        self._check(body, entry)
        await self._submitter.rules.require(entry.partition, CHECK_IN_LISTS)
        terms = entry.event.spec.payment
        if body.paid and not body.undo and terms is not None and not terms.cash_at_door:
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        sale = _Sale(self._queries, self._submitter, call, entry, body)
        if body.undo:
            await self._submitter.rules.require(entry.partition, VERSION_7)
            return await self._submitter.decided(call, await sale.undo())
        registration = await sale.register()
        due_minor = 0
        if registration.payment is not UNSET:
            due_minor = registration.total_minor() - registration.payment.paid_minor
        if body.paid and due_minor > 0:
            command = RecordPayment(
                registration.id, registration.person, due_minor, source=MoneySource.AT_DOOR
            )
            await sale.decide("pay", command)
        elif registration.status is RegistrationStatus.HELD:  # nobody at the door waits for a confirmation
            await sale.decide("confirm", ConfirmHold(registration.id))
        return await self._submitter.decided(call, await sale.check_in(registration))

    def _check(self, body: WalkInBody, entry: CachedEvent) -> None:
        """Raise `Problem` for an invalid body. Hidden tickets are for people with a code."""
        spec = entry.event.spec
        faults = list(check_line("/scan_id", body.scan_id))
        if body.name:
            faults += check_line("/name", body.name)
        if body.email:
            faults += check_email("/email", body.email, self._settings.current.private_domains)
        offered = [each.key for each in spec.categories if each.addon_to is None and not each.hidden]
        if body.category not in offered:
            faults.append(FaultAt("/category", "wrong_value", {"expected": ", ".join(offered)}))
        if body.list and spec.check_in_list(body.list) is None:
            known = ", ".join(each.key for each in spec.check_in_lists)
            faults.append(FaultAt("/list", "wrong_value", {"expected": known}))
        if faults:
            raise invalid_body(*faults)


class _Sale:
    """The commands of one sale. Their ids follow from the scan, so that none has an effect twice."""

    def __init__(
        self, queries: Queries, submitter: CommandSubmitter, call: Call, entry: CachedEvent, body: WalkInBody
    ) -> None:
        self._queries = queries
        self._submitter = submitter
        self._call = call
        self._entry = entry
        self._body = body
        self._request = submitter.request(call, _ROUTE)

    async def register(self) -> Registration:
        """The new registration. Raises `Problem`, also if there is only a place on the waitlist."""
        entry, body = self._entry, self._body
        event, spec = entry.event, entry.event.spec
        language = language_of(spec.title.default)
        person = Person(body.name.strip() or texts(language, "documents")["door"]["nameless"], "", language)
        command = self._command("register")
        who = entry.hashes.person(command)  # somebody else each time
        if body.email:
            person.email = cleaned_email(body.email)
            who = entry.hashes.person(email_spellings("/email", body.email)[0])
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        nonce, version = self._submitter.random_bytes.token(NONCE_BYTES), spec.form.version
        box = seal(person, key, nonce, event.id, command, key_id, version)
        made = Register(who, box, (body.category,) * body.count, version, None, Source.ORGANIZER)
        method = _method(spec)
        if method is not None:
            made.payment = method
        settled = await self.decide("register", made)
        fact = settled.own
        assert fact is not None and fact.fact.registration is not None, "a registration has its fact"
        registration = fact.fact.registration
        if registration.status is RegistrationStatus.WAITLISTED:
            await self.decide("leave", Cancel(registration.id))
            raise Problem(Refusal.FULL.value)
        return registration

    async def check_in(self, registration: Registration, *, undo: bool = False) -> Settled:
        """Check all tickets in, or take that back. Returns the decision about the first one."""
        by, body, decided = self._call.organizer_key.id, self._body, []
        for index, ticket in enumerate(registration.seats):
            scan = CheckIn(ticket.number, ticket.holder, body.scan_id, undo=undo)
            if not undo:
                scan = replace(scan, list_key=body.list or UNSET, device=UNSET if by.startswith(KEY) else by)
            step = f"{'undo ' if undo else ''}check in{f' {index}' if index else ''}"
            decided.append(await self.decide(step, scan))
        return decided[0]

    async def undo(self) -> Settled:
        """Take back the check-ins, then the cash and the tickets. Returns the first decision."""
        queries = self._queries
        known = await queries.decision(self._command("register"))
        made = None if known is None or known[1] is None else known[1].fact.registration
        if made is None:
            raise Problem("unknown_registration")
        left = await self.check_in(made, undo=True)
        found = await queries.registration(made.id)
        payment = UNSET if found is None else found.payment
        money = () if payment is UNSET else payment.money or ()
        cash_minor = sum(each.amount_minor for each in money if each.source is MoneySource.AT_DOOR)
        if cash_minor:
            back = RecordPayment(made.id, made.person, -cash_minor, source=MoneySource.AT_DOOR, mistaken=True)
            back = replace(back, accept_less=True)  # nobody is asked for money before the tickets go, too
            await self.decide("undo pay", back)
        await self.decide("undo register", Cancel(made.id))
        return left

    async def decide(self, step: str, command: Command) -> Settled:
        """Append a command and wait for its decision. Raises `Problem` for a refusal."""
        entry = self._entry
        envelope: Envelope = self._submitter.envelope(
            self._request, entry, command, content_of((_ROUTE, step), self._body), self._command(step)
        )
        wait_s = self._submitter.gateway.wait_default_s
        try:
            settled = await self._submitter.gateway.append_and_wait(
                envelope, entry.partition, wait_s, self._call.trace
            )
        except Problem as problem:
            if problem.code == "key_reused":
                raise Problem("scan_reused") from None
            raise
        if isinstance(settled, Queued):
            raise Problem("overloaded").retry_after(5)
        if settled.decision.outcome is not Outcome.ACCEPTED:
            raise self._submitter.refused(self._call, settled)
        return settled

    def _command(self, step: str) -> str:
        event = self._entry.event
        return command_id((event.organizer, _ROUTE, event.id, step, self._body.scan_id))


def _method(spec: EventSpec) -> PaymentMethod | None:
    """People at the door pay there, if the event offers that."""
    return PaymentMethod.AT_DOOR if spec.payment is not None and spec.payment.at_door else None
