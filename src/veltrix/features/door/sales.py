"""Creates, reads and undoes box office sales and reservations: /v1/events/{event}/door-sales.

A cashier picks tickets on a device and takes cash or a card. The sale is stored as an ordinary registration,
whose id is the `sale` in the path. A reservation is a sale that is paid later.

Devices are trusted only with their own sales. If device A reserves tickets and device B takes the money, both
may print the tickets, but only B may undo the sale, because B has the money to hand back.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from veltrix.domain.accounts.account import DOOR_SOURCES, MoneySource
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.commands import KIND_OF, JoinOccurrence, Register
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.history.devices import records_device
from veltrix.domain.money.pricing import ticket_types_across_steps
from veltrix.domain.orders.registration import SEATED, Arrangement, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.features.door.access import DoorAccess
from veltrix.features.door.commands import DoorCommands, ignoring
from veltrix.features.door.sale_schemas import DoorSaleIn, DoorSaleOut, DoorUndoIn
from veltrix.features.door.ticket_list import DoorTicketReader
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.restores import Pause, RestoreStore
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import check_email, check_line
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_PATH: Final = "/v1/events/{event}/door-sales"
_SALE_PROBLEMS: Final = (
    "unknown_event",
    "scan_reused",
    "upgrade_in_progress",
    Refusal.EVENT_CANCELLED,
    Refusal.EVENT_ENDED,
    Refusal.NOT_OPEN,
    Refusal.UNKNOWN_TICKET_TYPE,
    Refusal.TICKET_TYPE_NOT_ON_SALE,
    Refusal.NOT_ON_LIST,
    Refusal.PARTY_TOO_LARGE,
    Refusal.SLOT_NOT_OFFERED,
    Refusal.ALREADY_REGISTERED,
    Refusal.TICKETS_PER_PERSON,
    Refusal.PAYMENT_REFUSED,
    Refusal.FULL,
    Refusal.ADDON_NOT_ALLOWED,
    Refusal.PRICE_REFUSED,
    Refusal.SEAT_NOT_OFFERED,
)


class _SaleRights(NamedTuple):
    may_print: bool
    may_undo: bool


class DoorSaleOperations:
    def __init__(
        self,
        queries: Queries,
        restores: RestoreStore,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        tickets: DoorTicketReader,
        access: DoorAccess,
    ) -> None:
        self._access = access
        self._queries = queries
        self._restores = restores
        self._clock = clock
        self._settings = settings
        self._signer = signer
        self._submitter = submitter
        self._reads = reads
        self._tickets = tickets

    @Operation(
        "POST",
        _PATH,
        "sellAtDoor",
        "Sell or reserve tickets at the box office",
        ORGANIZER,
        "The sale and its payment are one decision, also while registration is closed. If a price step runs "
        "out, the next one is sold. Tickets that cannot be checked in now are sold all the same. "
        "A reservation is collected with `recordDoorPayment`.",
        scope=Scope.DOOR,
        idempotency=Idempotency.SCAN,
        example={"scan_id": "door-1-0004", "seats": [{"category": "regular"}], "paid_by": "terminal"},
        returns="The sale",
        problems=_SALE_PROBLEMS,
    )
    async def sell(
        self, request: HttpRequest, body: DoorSaleIn, cached_event: CachedEvent
    ) -> JsonResponse[DoorSaleOut]:
        spec = cached_event.event.spec
        faults = [
            *_buyer_faults(body, self._settings),
            *_list_faults(spec, body),
            *_ticket_type_faults(spec, body),
        ]
        if faults:
            raise invalid_body(*faults)
        paid_by = None if body.paid_by is None else MoneySource(body.paid_by)
        if paid_by and paid_by not in offered_sources(spec):
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        commands = DoorCommands(self._submitter, request, cached_event, f"POST {_PATH}", body.scan_id, body)
        registration = await commands.register(await self._build_order(commands, body, paid_by), paid_by)
        if body.check_in:
            for index, _ in list(registration.indexed(registration.tickets(with_ended=True))):
                with ignoring(Refusal.NOT_ON_LIST, Refusal.LIST_NOT_OPEN):
                    scanned = await commands.check_in(registration, index, body.check_in_list)
                    registration = scanned.registration or registration
        return commands.respond(await self._sale_out(request, cached_event, registration))

    @Operation(
        "GET",
        _PATH + "/{sale}",
        "getDoorSale",
        "Read a sale at the box office",
        ORGANIZER,
        "Only the device that sold or collected tickets of the box office gets their codes. "
        "Every device gets those of a sale without an address that was moved from another date.",
        scope=Scope.DOOR,
        returns="The sale",
        problems=("unknown_event", "unknown_registration"),
    )
    async def read(self, request: HttpRequest, cached_event: CachedEvent, sale: str) -> DoorSaleOut:
        # A buyer without an e-mail address gets tickets only at the box office. After a rebooking, the
        # selling device is unknown, so any device may print them (see `_rights`).
        return await self._sale_out(request, cached_event, await self._find(cached_event, sale))

    @Operation(
        "POST",
        _PATH + "/{sale}/undo",
        "undoDoorSale",
        "Undo a sale, or release a reservation",
        ORGANIZER,
        "Reverses the payments and cancels the tickets. Refused unless a box office made the registration, "
        "and nobody but the caller took money for it.",
        scope=Scope.DOOR,
        idempotency=Idempotency.SCAN,
        example={"scan_id": "door-1-0005"},
        returns="The cancelled sale",
        problems=(
            "unknown_event",
            "unknown_registration",
            "scan_reused",
            Refusal.PAYMENT_REFUSED,
        ),
    )
    async def undo(
        self, request: HttpRequest, body: DoorUndoIn, cached_event: CachedEvent, sale: str
    ) -> JsonResponse[DoorSaleOut]:
        if faults := list(check_line("/scan_id", body.scan_id)):
            raise invalid_body(*faults)
        registration = await self._find(cached_event, sale)
        paid_minor = statement_of(cached_event.event, registration).paid_minor
        handed_back_minor = paid_minor if body.paid_minor is None else body.paid_minor
        # The cashier must hand back all that was paid. A larger amount passes here, because a retry finds the
        # payment already reversed. The business rules refuse that amount in a first attempt.
        if (
            handed_back_minor < paid_minor
            or not (await self._rights(request, cached_event, registration)).may_undo
        ):
            raise Problem(Refusal.PAYMENT_REFUSED.value)
        retry_content = sale, body.paid_minor
        commands = DoorCommands(
            self._submitter, request, cached_event, f"POST {_PATH}/undo", body.scan_id, retry_content
        )
        await commands.undo(registration, handed_back_minor)
        return commands.respond(
            await self._sale_out(request, cached_event, await self._find(cached_event, sale))
        )

    async def _build_order(
        self, commands: DoorCommands, body: DoorSaleIn, paid_by: MoneySource | None
    ) -> Register:
        """Build the `Register` command. If a price step such as early bird is sold out, use the next."""
        event = commands.cached_event.event
        view = await self._queries.event(event.id)
        free_by_pool = {} if view is None else {pool.key: pool.free for pool in view.pools}
        requested = with_whole_groups(event.spec, body.tickets)
        type_keys = ticket_types_across_steps(
            event.spec, [ticket.ticket_type for ticket in requested], self._clock.now_ms(), free_by_pool
        )
        tickets = [
            replace(ticket, ticket_type=type_key)
            for ticket, type_key in zip(requested, type_keys, strict=True)
        ]
        rights = await self._access.rights(commands.request.organizer_key)
        rights.require_sale(event.spec, tickets)
        order = await commands.new_order(tickets, body.name, body.email)
        if body.max_total_minor is not None:
            order.max_total_minor = body.max_total_minor
        # "Pay later" exempts the sale from payment deadlines, so that a reservation does not expire.
        order.arrangement = Arrangement.PAY_LATER
        # The box office may sell while registration is closed, except during the pause after a restore from
        # backup, when the seats of lost sales look free.
        if not await self._restores.is_paused(event, Pause.SALES):
            order.while_closed = True
        if paid_by:
            order.paid, order.paid_by = True, paid_by
        return order

    async def _find(self, cached_event: CachedEvent, sale: str) -> Registration:
        registration = await self._reads.registration(sale)
        if registration is None or registration.event != cached_event.event.id:
            raise Problem("unknown_registration")
        return registration

    async def _rights(
        self, request: HttpRequest, cached_event: CachedEvent, registration: Registration
    ) -> _SaleRights:
        """Return whether the caller may print and undo a sale.

        The registration's history shows which device sold it (the seller) and which devices took money for it
        (the cashiers). None stands for anybody other than a known box office device.
        """
        caller = request.organizer_key.id
        seller = None
        cashiers = set[str | None]()
        async for decision, change in history_of(self._queries, cached_event.event.id, registration.person):
            if change is None or decision.subject != registration.id:
                continue
            device = change.fact.device
            # A sale without an e-mail address has the hash of its command id as the person. Its buyer gets
            # tickets only here, so if no device was recorded, every caller counts as the seller.
            if registration.person == cached_event.hashes.person(decision.command):
                device = device or caller
            elif not records_device(decision):
                device = seller
            if decision.kind == "register":
                seller = device
            if any(entry.kind is EntryKind.PAYMENT for entry in change.fact.entries):
                cashiers.add(device)
            # The sale was moved here from another date with its money, which the caller did not take here.
            if decision.kind == KIND_OF[JoinOccurrence] and change.fact.entries:
                cashiers.add(None)
        if seller is None:  # not a box office sale
            return _SaleRights(may_print=False, may_undo=False)
        payment_lines = statement_of(cached_event.event, registration).payments
        took_all_payments = cashiers <= {caller} and all(
            line.payment.source in DOOR_SOURCES for line in payment_lines
        )
        link_rights = await self._access.rights(request.organizer_key)
        may_sell = link_rights.may_sell and link_rights.covers_sold_tickets(
            cached_event.event.spec, registration, registration.tickets_and_donations()
        )
        may_undo = may_sell and took_all_payments and cached_event.event.status is not EventStatus.CANCELLED
        return _SaleRights(may_print=caller in (seller, *cashiers), may_undo=may_undo)

    async def _sale_out(
        self, request: HttpRequest, cached_event: CachedEvent, registration: Registration
    ) -> DoorSaleOut:
        statement = statement_of(cached_event.event, registration)
        rights = await self._rights(request, cached_event, registration)
        # Show only the newest payment, if it was made at the door. `held_minor` is its unrefunded part.
        last_payment = statement.reversible
        if last_payment and last_payment.payment.source not in DOOR_SOURCES:
            last_payment = None
        door_tickets = (await self._tickets.tickets_of([registration]))[0]
        tickets = [ticket for ticket in door_tickets if ticket.code]
        codes = [
            self._signer.ticket_code(cached_event.event.id, ticket.ticket_number, ticket.holder)
            for ticket in tickets
        ]
        paid_minor = last_payment.held_minor if last_payment else 0
        return DoorSaleOut(
            registration.id,
            registration.status,
            statement.currency,
            statement.due_minor,
            paid_minor=paid_minor,
            paid_by=last_payment.payment.source if last_payment else None,
            can_undo=rights.may_undo and registration.status in SEATED and paid_minor == statement.paid_minor,
            # `wished_seat` is set only if a ticket got another seat than the requested one.
            other_seats=any(ticket.wished_seat for ticket in registration.tickets(with_ended=True)),
            tickets=tickets,
            codes=codes if rights.may_print else [],
        )


def offered_sources(spec: EventSpec) -> tuple[MoneySource, ...]:
    """Return the payment methods (cash, card terminal) that the box office accepts for this event."""
    if spec.payment is None:
        return ()
    return DOOR_SOURCES if spec.payment.cash_at_door else (MoneySource.TERMINAL,)


def _buyer_faults(body: DoorSaleIn, settings: LiveSettings) -> Iterator[FieldFault]:
    yield from check_line("/scan_id", body.scan_id)
    if body.name:
        yield from check_line("/name", body.name)
    if body.email:
        yield from check_email("/email", body.email, settings.current.private_domains)


def _list_faults(spec: EventSpec, body: DoorSaleIn) -> Iterator[FieldFault]:
    if body.check_in_list and spec.check_in_list(body.check_in_list) is None:
        expected = ", ".join(check_in_list.key for check_in_list in spec.all_check_in_lists())
        yield FieldFault("/check_in_list", "wrong_value", {"expected": expected})


def _ticket_type_faults(spec: EventSpec, body: DoorSaleIn) -> Iterator[FieldFault]:
    """Yield a fault for each unknown or hidden ticket type. Hidden types are not sold at the door."""
    offered = [ticket_type.key for ticket_type in spec.ticket_types if not ticket_type.hidden]
    for index, ticket in enumerate(body.tickets):
        type_key_by_pointer = {f"/seats/{index}/category": ticket.ticket_type}
        for number, addon in enumerate(ticket.addons):
            type_key_by_pointer[f"/seats/{index}/addons/{number}/category"] = addon.ticket_type
        for pointer, key in type_key_by_pointer.items():
            if key not in offered:
                yield FieldFault(pointer, "wrong_value", {"expected": ", ".join(offered)})
