"""View models for applications (registrations that need approval) and the likely outcome of approving
them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal
from urllib.parse import urlencode

from veltrix.domain.events.event import WaitlistMode
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.foundation.schemas.seat_counts import Seats
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.sale_status import places_of
from veltrix.pages.console.common.ticket_names import TicketNames
from veltrix.pages.console.common.ticket_types import ticket_types
from veltrix.pages.console.people.answers_view import QuestionAnswerPairs, answers_of

APPLICATIONS_FILTER: Final = {"status": "applied"}
_PER_PAGE: Final = 25

Outlook = Literal["seats", "waitlist", "full"]
"""The likely outcome of an approval: the applicant gets seats, joins the waitlist, or does not fit."""


@dataclass(frozen=True, slots=True)
class Application:
    """An application as listed. `tickets` is empty for a single ticket of the only ticket type."""

    registration: RegistrationOut
    name: str
    email: str
    tickets: str
    answers: QuestionAnswerPairs
    outlook: Outlook


@dataclass(frozen=True, slots=True)
class Applications:
    """A page of pending applications, oldest first."""

    total: int
    shown: Sequence[Application]
    next_page: str
    seats_left: str
    mailed: str
    """The sentence that says that applicants are notified by mail."""
    may_answer: bool
    """Whether applications can still be approved or declined."""


async def read_applications(visitor: Visitor, event: EventOut, total: int, cursor: str) -> Applications:
    path = f"/v1/events/{event.id}/registrations"
    page = await visitor.api.read(
        RegistrationPage, path, **APPLICATIONS_FILTER, limit=_PER_PAGE, cursor=cursor
    )
    seats = await read_seats(visitor, event)
    return Applications(
        total=max(total, len(page.items)),
        shown=[_application(visitor, event, seats, registration) for registration in page.items],
        next_page=f"?{urlencode({'cursor': page.next_cursor})}" if page.next_cursor else "",
        seats_left=seats_left(visitor, seats),
        mailed=visitor.mail_notice(visitor.text["applications"]["mailed"]),
        may_answer=can_decide_applications(event),
    )


async def read_seats(visitor: Visitor, event: EventOut) -> Seats:
    return await visitor.api.read(Seats, f"/v1/events/{event.id}/seats")


def can_decide_applications(event: EventOut) -> bool:
    return event.status not in ("ended", "cancelled")


def seats_left(visitor: Visitor, seats: Seats) -> str:
    places, words = places_of(seats), visitor.text["applications"]
    return str(words["seats_left"].format(count=places.left, capacity=visitor.fmt.count(places.capacity)))


def outlook_of(event: EventOut, seats: Seats, registration: RegistrationOut) -> Outlook:
    """Estimate an approval's outcome. A pool is a capacity from which ticket types take seats.

    Of a ticket type with price steps (early bird, then regular), only the last step's pools count.
    """
    pools = {key: price_steps.last.pools for price_steps in ticket_types(event) for key in price_steps.keys}
    tickets = [
        ticket for ticket in registration.items if ticket.status != "cancelled" and not ticket.addon_to
    ]
    seats_needed = Counter(pool for ticket in tickets for pool in pools.get(ticket.ticket_type, ()))
    waitlist = event.waitlist
    # With a strict waitlist, nobody may overtake those who wait, even if seats are free.
    # Only with a single pool is it certain that they wait for the same seats as the applicant.
    must_queue = waitlist and waitlist.mode is WaitlistMode.STRICT and seats.waiting and len(seats.pools) == 1
    if not must_queue and all(pool.free >= seats_needed[pool.key] for pool in seats.pools):
        return "seats"
    could_fit = all(pool.capacity >= seats_needed[pool.key] for pool in seats.pools)
    return "waitlist" if waitlist and could_fit and seats.waiting < waitlist.size else "full"


def _application(
    visitor: Visitor, event: EventOut, seats: Seats, registration: RegistrationOut
) -> Application:
    contact = registration.contact
    active = [ticket for ticket in registration.items if ticket.status != "cancelled"]
    tickets = TicketNames(visitor, event).summary(active)
    answers_by_ticket = answers_of(visitor, event, registration)
    answers = list(answers_by_ticket[0])  # key 0 holds the answers for the order as a whole
    for position, ticket in enumerate((ticket for ticket in active if not ticket.addon_to), 1):
        if ticket.attendee and not (contact and contact.name == ticket.attendee.name):
            answers.append(
                (visitor.text["applications"]["attendee"].format(number=position), ticket.attendee.name)
            )
        answers += answers_by_ticket[ticket.number]
    return Application(
        registration,
        contact.name if contact else visitor.text["people"]["erased"],
        contact.email if contact else "",
        tickets if len(active) > 1 or len(event.ticket_types) > 1 else "",
        answers,
        outlook_of(event, seats, registration),
    )
