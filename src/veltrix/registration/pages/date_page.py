"""Another date of the same series, on the page of a registration."""

from __future__ import annotations

from typing import Any

from msgspec import UNSET

from veltrix.formats import amount, day_and_time, short_day_and_time
from veltrix.registration.commands.core import Core
from veltrix.registration.commands.dates_together import is_same_person
from veltrix.registration.http.operations import html_page
from veltrix.registration.http.problems import Problem
from veltrix.registration.http.requests import Answer, Call
from veltrix.registration.http.who import Who
from veltrix.registration.pages.pages import Pages
from veltrix.registration.pages.registration_page import RegistrationPages
from veltrix.registration.registrations.actions import Registrations, Subject
from veltrix.registration.series.date_changes import DateChanges, due_again_minor
from veltrix.registration.series.places import places_of
from veltrix.texts import texts


class DatePages:
    """The form, and its part of the page."""

    def __init__(
        self,
        core: Core,
        pages: Pages,
        single: Registrations,
        own_page: RegistrationPages,
        changes: DateChanges,
    ) -> None:
        self._core = core
        self._pages = pages
        self._single = single
        self._own_page = own_page
        self._changes = changes
        own_page.add_part("other_dates", self.part)

    async def part(self, call: Call, subject: Subject) -> dict[str, Any] | None:
        """The `dates` to choose from: event, when, and how many places are left, with what is `due` there
        again; or the one that they have taken `instead`; or `why` they cannot. None if the registration
        cannot change."""
        if subject.seat is not None:
            return None
        if instead := await self._instead(call, subject):
            return {"dates": [], "instead": instead, "why": ""}
        if why := await self._why_not(call, subject):
            return {"dates": [], "instead": None, "why": why}
        found = await self._changes.offered(subject.registration, subject.entry.event)
        if found is None:
            return None
        language = self._pages.language(call)
        zone = subject.entry.event.spec.time_zone
        dates = [
            (
                each.event.id,
                short_day_and_time(each.event.spec.starts_ms(), zone, language),
                places_of(each).free,
            )
            for each in found
        ]
        due_minor = due_again_minor(subject.registration)
        due = amount(due_minor, subject.registration.seats[0].currency, language) if due_minor else ""
        from_ms = await self._changes.refunds_from_ms(subject.registration, subject.entry.event)
        return {"dates": dates, "instead": None, "why": "", "due": due, "same_refunds": from_ms is not None}

    async def _why_not(self, call: Call, subject: Subject) -> str:
        """Why somebody cannot change where others can."""
        found, words = subject.registration, texts(self._pages.language(call), "pages")
        by_card = found.visit is not UNSET
        if not (found.is_practice or by_card) or not await self._changes.allowed(found, subject.entry.event):
            return ""
        return str(words["date_by_card" if by_card else "date_practice"])

    async def _instead(self, call: Call, subject: Subject) -> tuple[str, str] | None:
        """When the new date is, and its link."""
        found = await self._changes.instead(subject.entry.event.organizer, subject.registration)
        if found is None or not await is_same_person(self._core, subject.registration, found):
            return None
        spec = (await self._core.event_cache.find(found.event)).event.spec
        when = day_and_time(spec.starts_local, self._pages.language(call))
        return when, self._core.signer.link(found.id, found.holder)

    @html_page("POST", "/r/{link}/date", "dateForm", Who.CONTACT, "date_taken")
    async def change(self, call: Call) -> Answer:
        """Take another date, and lead to its registration."""
        values, subject = await self._pages.submitted(call)
        if subject.seat is not None:
            raise Problem("organizers_only")
        try:
            made = await self._changes.change(
                subject.registration, subject.entry.event, values.get("date", "")
            )
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem)
        found = await self._core.ports.queries.registration(made)
        if found is None:
            raise Problem("overloaded").retry_after(1)
        link = self._core.signer.link(found.id, found.holder)
        return self._pages.redirect(call, f"/r/{link}", "&done=date")

    @html_page("GET", "/r/{link}/date", "datePage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """The form's address was opened: lead to the registration."""
        return self._pages.redirect(call, f"/r/{call.params['link']}")
