"""The valid tickets behind a link."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.commands.feature_interfaces import OnlineSales
from veltrix.domain.event import Event
from veltrix.encoding.encryption import Person
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.pages import Pages
from veltrix.site.common.registration_view import RegistrationPageView, RegistrationViewer, SeatView
from veltrix.web.links import Links
from veltrix.web.problems import Problem
from veltrix.web.requests import Call


class Held(NamedTuple):
    """The valid tickets behind a link, with their registration and event in the reader's language. `person`
    is the contact, unless they were erased."""

    subject: Subject
    event: Event
    view: RegistrationPageView
    seats: list[SeatView]
    person: Person | None


class HeldTickets:
    """Finds them."""

    def __init__(
        self, ports: Ports, links: Links, online_sales: OnlineSales, pages: Pages, single: Registrations
    ) -> None:
        self._ports = ports
        self._links = links
        self._online_sales = online_sales
        self._pages = pages
        self._single = single

    async def held(self, call: Call) -> Held:
        """The valid tickets behind the link of a request. Raises `Problem` not_found if there is none."""
        pages = self._pages
        subject = await self._single.of_page(call)
        await pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        event = pages.translated(call, subject.entry.event)
        (opened,) = await decrypt_registrations(self._ports.vault, [subject.registration])
        language, now_ms = pages.language(call), self._ports.clock.now_ms()
        viewer = RegistrationViewer(
            subject.registration,
            event,
            opened,
            self._links.signer,
            self._links,
            language,
            now_ms,
            subject.seat,
        )
        viewer.takes_money = await self._online_sales.takes_money(event)
        view = viewer.view()
        seats = [each for each in view.seats if each.ticket]
        if not seats:
            raise Problem("not_found")
        return Held(subject, event, view, seats, opened.person)
