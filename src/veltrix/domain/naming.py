"""Names what was bought. Invoices store these names, so a different name requires a new rules version."""

from __future__ import annotations

from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.slots.timetable import Slot


def ticket_title(spec: EventSpec, ticket_type: TicketType, slot: Slot | None, language: str) -> str:
    """Return the name of a ticket or add-on, without its time.

    An add-on in a slot is named after the slot's programme item, because several workshops share one type. A
    ticket is named after its type, plus the programme item if the type offers several.
    """
    title = ticket_type.title.best(language)
    if slot is None:
        return title
    if ticket_type.addon_to is not None:
        return slot.title.best(language)
    offered = (item for item in spec.programme if item.slots and ticket_type.key in item.slots.ticket_types)
    has_choice = any(item.title != slot.title for item in offered)
    return f"{title} · {slot.title.best(language)}" if has_choice else title
