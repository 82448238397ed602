"""The request and response schemas of the box office API.

`scan_id` is an idempotency key chosen by the device. `at_door` means cash, and `terminal` a card payment.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.door.ticket_list import DoorTicket
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.schemas.registration_requests import Email, Key, Name

ScanId = Annotated[str, Meta(min_length=1, max_length=200)]


class DoorAddOnIn(msgspec.Struct, forbid_unknown_fields=True):
    """An add-on of a ticket that the box office sells."""

    ticket_type: Key = msgspec.field(name="category")
    slot: Key | None = None


@published_as("DoorSeatIn")
class DoorTicketIn(msgspec.Struct, forbid_unknown_fields=True):
    """A ticket that the box office sells. By default it gets the next time slot and the best seat."""

    ticket_type: Key = msgspec.field(name="category")
    slot: Key | None = None
    seat: Annotated[str, Meta(min_length=1, max_length=200)] | None = msgspec.field(default=None, name="spot")
    addons: Annotated[list[DoorAddOnIn], Meta(max_length=limits.ADDONS_PER_TICKET_MAX)] = []
    # Whether this person takes a vacant place in the preceding group ticket of the same type.
    joins_group: bool | UnsetType = UNSET


class DoorSaleIn(msgspec.Struct, forbid_unknown_fields=True):
    """A basket. Without `paid_by`, the tickets are reserved. Without an address, no mail is sent."""

    scan_id: ScanId
    tickets: Annotated[
        list[DoorTicketIn], Meta(min_length=1, max_length=limits.TICKETS_PER_REGISTRATION_MAX)
    ] = msgspec.field(name="seats")
    paid_by: Literal["at_door", "terminal"] | None = None
    # The sale is refused if it would cost more than this.
    max_total_minor: (
        Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR * limits.TICKETS_PER_REGISTRATION_MAX)] | None
    ) = None
    name: Name = ""
    email: Email | None = None
    check_in: bool = False
    check_in_list: Key | None = None


class DoorSaleOut(msgspec.Struct):
    """A registration as the box office sees it."""

    registration: str
    status: RegistrationStatus
    currency: str
    due_minor: int
    paid_minor: int
    paid_by: MoneySource | None
    can_undo: bool
    # Whether a ticket got another seat than the requested one.
    other_seats: bool = msgspec.field(name="other_spots")
    tickets: list[DoorTicket]
    # The ticket codes; empty unless the caller may print the tickets.
    codes: list[str]


class DoorUndoIn(msgspec.Struct, forbid_unknown_fields=True):
    """A request to undo a sale."""

    scan_id: ScanId
    paid_minor: Annotated[
        Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)] | None,
        Meta(description="What the cashier hands back. Refused if the sale holds another amount by now."),
    ] = None


class DoorRefundIn(msgspec.Struct, forbid_unknown_fields=True):
    """A ticket that its buyer returns."""

    scan_id: ScanId
    ticket_code: Annotated[str, Meta(min_length=1, max_length=500)] = msgspec.field(name="ticket")
    dry_run: bool = False


class DoorRefundOut(msgspec.Struct):
    """What the buyer gets back."""

    registration: str
    ticket_type: str = msgspec.field(name="category")
    currency: str
    cash_minor: int
    terminal_minor: int


class DoorTotal(msgspec.Struct):
    """The sum of one device's payments, reversals or refunds on one day."""

    device: str
    day: str
    currency: str
    source: MoneySource
    kind: EntryKind
    first_at: str
    orders: int = 0
    tickets: int = 0
    amount_minor: int = 0


class DoorReceipt(msgspec.Struct):
    """What was paid at the door for one registration."""

    registration: str
    recorded_at: str
    currency: str
    amount_minor: int = 0


class DoorSummaryOut(msgspec.Struct):
    """The money that was taken and returned at the door, and what is yet to be collected."""

    totals: list[DoorTotal]
    last_sales: list[DoorReceipt]
    reserved: list[DoorTicket]
