"""The data with which `countdown.js` counts down to the opening of a sale."""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.pages.site.common.event_view import EventPageView
from veltrix.pages.site.common.ticket_types import TicketTypeAvailability, moment_text

_TICKET_COUNTDOWN_MS: Final = 24 * 3_600_000
"""The longest countdown to a ticket type's sale that an event page shows while others are on sale."""

_OLDEST_PAGE_S: Final = int(limits.EVENT_PAGE_FRESH_S) + limits.PAGE_SHARED_S + 1
"""The maximum age of a page that was cached by this server and then by a proxy."""


class Countdown(NamedTuple):
    """A countdown on an event's page."""

    opens_ms: int
    title: str
    adds_tickets: bool
    """Whether the page must reload at zero, to show tickets that were not on sale before."""
    refresh_s: int
    """When the page reloads without JavaScript. This is early enough even if the page came from a cache."""


def countdown_of(
    page_view: EventPageView, spec: EventSpec, fmt: Formatter, *, has_form: bool
) -> Countdown | None:
    """Return the countdown to the opening of registration, or else to the next ticket type that goes on sale.

    The latter is shown only shortly before that sale, and only if the page has no order form (`has_form`).
    """
    opens_ms_by_type = {
        ticket_type.key: ticket_type.window.opens_ms
        for ticket_type in spec.ticket_types
        if ticket_type.window is not None and ticket_type.window.opens_ms
    }
    # (opening time, title) of each ticket type whose later sale the page announces in a note.
    upcoming_sales = sorted(
        (opens_ms_by_type[ticket.key], ticket.title)
        for ticket in page_view.tickets
        if ticket.offer is TicketTypeAvailability.LATER and ticket.note
    )
    if page_view.opens:  # the text that says when registration opens; empty once it has opened
        opens_ms = fmt.now_ms + page_view.opens_in_ms
        title = page_view.opens
    elif upcoming_sales and not has_form and upcoming_sales[0][0] - fmt.now_ms <= _TICKET_COUNTDOWN_MS:
        opens_ms, ticket_title = upcoming_sales[0]
        template = texts(fmt.language, "pages")["ticket_opens"]
        title = template.format(ticket=ticket_title, time=moment_text(spec, opens_ms, fmt))
    else:
        return None
    adds_tickets = bool(page_view.closed) or any(at_ms <= opens_ms for at_ms, _ in upcoming_sales)
    return Countdown(opens_ms, title, adds_tickets, max(1, (opens_ms - fmt.now_ms) // 1000 - _OLDEST_PAGE_S))
