"""An event's presentation: the content that no business rule reads, such as speakers and instructions.

The registration service stores the presentation beside the ledger, and the notification service reads it.
`HolderDetails` is the part that only the holder of a valid ticket gets.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple, Protocol

import msgspec

from veltrix.domain.events.event import Event, EventSpec, EventStatus, Text
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.values import replace
from veltrix.formats.formatting.venues import Attendance, attendance_of, may_join, takes_online_seat


class Card(msgspec.Struct, frozen=True, omit_defaults=True):
    """A speaker, host or sponsor. `picture` is the name of an uploaded image."""

    key: str
    name: str
    line: Text | None = None
    url: str = ""
    picture: str = ""


class Section(msgspec.Struct, frozen=True, omit_defaults=True):
    key: str
    title: Text
    logos: bool = False
    cards: tuple[Card, ...] = ()


class Instruction(NamedTuple):
    """A plain text. `title` names its ticket type, and is empty if the text is for all types."""

    title: str
    text: str


class HolderDetails(NamedTuple):
    """What only the holder of a valid ticket may see, and how the reader's tickets admit, valid or not."""

    join_url: str = ""
    instructions: tuple[Instruction, ...] = ()
    attendance: Attendance | None = None
    """Set if the reader's tickets for a hybrid event are only for the venue, or only for online seats."""

    def as_attended(self, spec: EventSpec) -> EventSpec:
        """Return the event without the way to attend for which the reader has no ticket."""
        if self.attendance is Attendance.ONLINE:
            return replace(spec, venue=None)
        return replace(spec, join_url=None) if self.attendance else spec


NO_HOLDER: Final = HolderDetails()


class Presentation(msgspec.Struct, frozen=True, omit_defaults=True):
    sections: tuple[Section, ...] = ()
    instructions: Text | None = None
    ticket_type_instructions: dict[str, Text] = msgspec.field(
        default_factory=dict, name="category_instructions"
    )
    join_ticket_types: tuple[str, ...] | None = msgspec.field(default=None, name="join_categories")
    """The ticket types that get a hybrid event's link to join; None for all."""

    def pictures(self) -> set[str]:
        return {card.picture for section in self.sections for card in section.cards if card.picture}

    def online_types(self, spec: EventSpec) -> tuple[str, ...] | None:
        """Return the ticket types that get the link to join, or None for all.

        All types get the link if the event no longer has a venue, or if none of the named types still exists.
        """
        named = self.join_ticket_types
        if named is None or spec.join_url is None or attendance_of(spec) is not Attendance.HYBRID:
            return None
        if named and not any(map(spec.ticket_type, named)):
            return None
        return tuple(
            ticket_type.key for ticket_type in spec.ticket_types if _listed_step(spec, ticket_type.key, named)
        )

    def for_holder(
        self,
        event: Event,
        registration: Registration,
        ticket_numbers: Collection[int] | int | None = None,
        languages: Sequence[str] = (),
    ) -> HolderDetails:
        """Return the details for the holder of these ticket numbers, or else for the order's contact."""
        spec = event.spec
        if not (spec.join_url or self.instructions or self.ticket_type_instructions):
            return NO_HOLDER
        if spec.sells_passes or event.status is EventStatus.CANCELLED:
            return NO_HOLDER
        if isinstance(ticket_numbers, int):
            ticket_numbers = (ticket_numbers,)
        items = _held_items(registration, ticket_numbers)
        if not items:
            return NO_HOLDER
        held_types = list(dict.fromkeys(item.ticket_type for item in items))
        attendance = self._attendance(spec, items)
        if not may_join(event, registration):
            return HolderDetails(attendance=attendance)
        join_url = "" if attendance is Attendance.IN_PERSON else spec.join_url or ""
        return HolderDetails(join_url, self._instructions(spec, held_types, languages), attendance)

    def _attendance(self, spec: EventSpec, items: Sequence[Ticket]) -> Attendance | None:
        online_types = self.online_types(spec)
        if online_types is None:
            return None
        if not any(item.ticket_type in online_types for item in items):
            return Attendance.IN_PERSON
        is_only_online = all(
            takes_online_seat(ticket_type.pools)
            for item in items
            if item.admits and (ticket_type := spec.ticket_type(item.ticket_type))
        )
        return Attendance.ONLINE if is_only_online else None

    def _instructions(
        self, spec: EventSpec, held_types: Sequence[str], languages: Sequence[str]
    ) -> tuple[Instruction, ...]:
        instructions = [Instruction("", self.instructions.best(*languages))] if self.instructions else []
        keys = dict.fromkeys(_listed_step(spec, key, self.ticket_type_instructions) for key in held_types)
        for ticket_type in filter(None, map(spec.ticket_type, keys)):
            title = ticket_type.title.best(*languages)
            instructions.append(
                Instruction(title, self.ticket_type_instructions[ticket_type.key].best(*languages))
            )
        return tuple(instructions)


NO_PRESENTATION: Final = Presentation()
TEXT_FIELDS: Final = tuple(
    field.name for field in msgspec.structs.fields(Presentation) if field.type == Text | None
)
"""The fields with a single text. The API validates each, and the console has a dialog for each."""


def _listed_step(spec: EventSpec, key: str, listed: Collection[str]) -> str:
    """Return the key in `listed` that applies to the ticket type `key`, or "" if there is none.

    This is the type's own key, or else that of a later price step: a type that goes on sale after this type
    and uses no other pools.
    """
    step = spec.ticket_type(key) if listed else None
    # A type's `after` is the key of the type whose sale it follows. The first such type counts.
    successors = {ticket_type.after: ticket_type for ticket_type in reversed(spec.ticket_types)}
    while step is not None and step.key not in listed:
        later = successors.pop(step.key, None)
        # A later type with other pools, such as online tickets once the room is full, is not a price step.
        step = later if later and set(later.pools) <= set(step.pools) else None
    return step.key if step else ""


def _held_items(registration: Registration, ticket_numbers: Collection[int] | None) -> list[Ticket]:
    """Return the reader's tickets with their add-ons, without add-ons that wait for a place or a payment."""
    if ticket_numbers is None:  # the reader is the order's contact
        numbers = {ticket.number for ticket in registration.tickets() if not ticket.is_transferred}
    else:
        numbers = {ticket.number for ticket in registration.tickets() if ticket.number in ticket_numbers}
    return [
        item
        for item in registration.places()
        if (item.addon.ticket if item.addon else item.number) in numbers
        if item.has_place and item.held_until_ms is None
    ]


class Presentations(Protocol):
    async def find(self, event: Event) -> Presentation:
        """Return the presentation, which may be `limits.BRANDING_FRESH_S` old. Raises `PortError`."""
        ...
