"""Gives tickets and add-ons their display names, like `domain/naming.py`, but from the API's responses."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from veltrix.domain.events.programme import row_key_of
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import TicketOut
from veltrix.pages.console.common.events import text_of, ticket_type_titles
from veltrix.pages.console.common.pages import Visitor


class TicketNames:
    def __init__(self, visitor: Visitor, event: EventOut) -> None:
        self._type_titles = ticket_type_titles(visitor, event)
        self._row_titles = {
            item.slots.key: text_of(item.title, visitor) for item in event.programme if item.slots
        }

    def title(self, ticket: TicketOut) -> str:
        """Return the ticket type's name, or for an add-on with a time slot the programme item's title."""
        title = self._type_titles.get(ticket.ticket_type, ticket.ticket_type)
        if ticket.slot and ticket.addon_to:
            return self._row_titles.get(row_key_of(ticket.slot), title)
        return title

    def summary(self, tickets: Iterable[TicketOut]) -> str:
        """List tickets and add-ons with their quantities. A group counts once."""
        # The further tickets of a group have the number of its first ticket in `part_of`.
        titles = {ticket.part_of or ticket.number: self.title(ticket) for ticket in tickets}
        counts = Counter(titles.values())
        return " · ".join(f"{count} × {title}" if count > 1 else title for title, count in counts.items())
