"""The request bodies of the operations that change a registration."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.foundation.schemas.registration_requests import (
    Answers,
    Contact,
    Key,
    MembershipProof,
    Metadata,
    TicketNumber,
)


class ConfirmBody(msgspec.Struct, forbid_unknown_fields=True):
    """Confirm a hold. Organizers can add an `external_ref`, such as a payment number. A registration that
    `needs_mail_code` is confirmed with the `code` from the link in its mail."""

    external_ref: Annotated[str, Meta(min_length=1, max_length=limits.EXTERNAL_REF_MAX_CHARS)] | None = None
    mail_code: Annotated[str, Meta(max_length=64)] | UnsetType = UNSET


class CancelBody(msgspec.Struct, forbid_unknown_fields=True):
    """Cancel the registration, or some seats."""

    ticket_number: TicketNumber | None = msgspec.field(default=None, name="seat")
    # For organizers: the order is one of many unpaid orders from the same network or mailbox.
    suspicious: bool | UnsetType = UNSET
    # For organizers: the order ends only if the buyer does not confirm it by mail.
    unless_confirmed: bool | UnsetType = UNSET
    together: Annotated[tuple[TicketNumber, ...], Meta(max_length=limits.ORDER_ITEMS_MAX)] | UnsetType = UNSET


class MoveBody(msgspec.Struct, forbid_unknown_fields=True):
    """Move one seat to another category or time slot."""

    ticket_number: TicketNumber = msgspec.field(name="seat")
    ticket_type: Key = msgspec.field(name="category")
    slot: Key | UnsetType = UNSET
    # Further tickets that move to the same slot. If one of them cannot move, none does.
    together: (
        Annotated[tuple[TicketNumber, ...], Meta(max_length=limits.TICKETS_PER_REGISTRATION_MAX)] | UnsetType
    ) = UNSET
    whole_type: bool | UnsetType = msgspec.field(default=UNSET, name="whole_category")
    membership_proof: MembershipProof | UnsetType = UNSET


class AddOnBody(msgspec.Struct, forbid_unknown_fields=True):
    """Add an add-on to a ticket. `seat` is the ticket's number."""

    ticket_number: TicketNumber = msgspec.field(name="seat")
    ticket_type: Key = msgspec.field(name="category")
    slot: Key | UnsetType = UNSET


class TransferBody(msgspec.Struct, forbid_unknown_fields=True):
    """Transfer the registration, or one seat, to another person."""

    contact: Contact
    ticket_number: TicketNumber | None = msgspec.field(default=None, name="seat")
    answers: Answers = {}
    metadata: Metadata = {}


class ExtendBody(msgspec.Struct, forbid_unknown_fields=True):
    """Extend a hold to this many seconds from now."""

    ttl_s: Annotated[int, Meta(ge=limits.HOLD_TTL_MIN_S, le=limits.HOLD_TTL_MAX_S)]


class ReleaseBody(msgspec.Struct, forbid_unknown_fields=True):
    """Release a hold."""
