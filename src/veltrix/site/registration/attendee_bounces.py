"""Tells the contact of a registration whose mail to a friend came back, and lets them correct the address."""

from __future__ import annotations

from typing import Final, NamedTuple
from urllib.parse import quote

from veltrix.commands.submitter import canonical
from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.formatting.email_addresses import same_email
from veltrix.messaging.deliverability import MailReach, MailTrouble
from veltrix.ports.vault import Vault
from veltrix.registrations.actions import Subject
from veltrix.registrations.corrections import Corrections
from veltrix.schemas.email_typos import meant
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.pages import Pages
from veltrix.site.common.registration_view import can_change
from veltrix.site.registration.registration_page import RegistrationRenderer, seat_in
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call

_DONE: Final = "&done=friend"


class Unreached(NamedTuple):
    """A friend whose mail came back. `better` is what the address probably should be."""

    number: int
    name: str
    email: str
    better: str


class UnreachedFriends:
    """The part of the registration's page that lists them."""

    def __init__(self, vault: Vault, mail_reach: MailReach) -> None:
        self._vault = vault
        self._mail_reach = mail_reach

    async def unreached(self, _: Call, subject: Subject) -> list[Unreached]:
        """The friends of the contact whose tickets did not arrive."""
        registration, event = subject.registration, subject.entry.event
        own = {seat.number for seat in registration.tickets() if seat.active and seat.box is not None}
        own -= {seat.number for seat in registration.seats if seat.is_transferred}
        if not own or subject.seat is not None or not can_change(registration, event):
            return []
        (opened,) = await decrypt_registrations(self._vault, [registration])
        return [
            Unreached(number, person.name, person.email, meant(person.email) or "")
            for number, person in opened.seats.items()
            if number in own
            and person is not None
            and await self._mail_reach.mail_trouble(event.organizer, person.email) is MailTrouble.RETURNED
        ]


class FriendPages:
    """Handlers of the form."""

    def __init__(
        self,
        vault: Vault,
        pages: Pages,
        own_page: RegistrationRenderer,
        corrections: Corrections,
        friends: UnreachedFriends,
    ) -> None:
        self._vault = vault
        self._pages = pages
        self._own_page = own_page
        self._corrections = corrections
        self._friends = friends

    @html_page("GET", "/r/{link}/friend", "friendPage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's URL was opened with GET: redirect to the registration."""
        return self._pages.redirect(call, f"/r/{quote(call.params['link'])}")

    @html_page("POST", "/r/{link}/friend", "friendForm", Who.CONTACT)
    async def correct(self, call: Call) -> Answer:
        """Send a friend's ticket to another address."""
        values, subject = await self._pages.submitted(call)
        number, email = seat_in(values), values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1]
        try:
            request = self._pages.request(subject, "friend", values)
            if number not in [each.number for each in await self._friends.unreached(call, subject)]:
                if await self._has(subject, number, email):  # the form was sent twice
                    return self._pages.redirect(call, f"/r/{subject.link}", _DONE)
                raise Problem(Refusal.UNKNOWN_SEAT.value)
            assert number is not None, "it is among them"
            theirs, command = await self._corrections.of_friend(subject, number, email, request)
            return await self._pages.decide(call, theirs, request, command, canonical(values).decode())
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem, typed=values)

    async def _has(self, subject: Subject, number: int | None, email: str) -> bool:
        """Whether this ticket's attendee has the address."""
        (opened,) = await decrypt_registrations(self._vault, [subject.registration])
        person = None if number is None else opened.seats.get(number)
        return person is not None and same_email(person.email, email)
