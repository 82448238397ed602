"""Another date of the same series, or the money for a cancelled one, on the page of a registration."""

from __future__ import annotations

from typing import Any

from msgspec import UNSET

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.event_cache import EventCache
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain.commands import ReturnMoney
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.domain.money.refunds import returnable_minor, undecided_minor
from veltrix.domain.registration import ACTIVE
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.formatting.formats import amount, day_and_time, short_day_and_time
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.registrations.actions import Registrations, Subject
from veltrix.series.occupancy import places_of
from veltrix.series.rebooking import DateChanges, due_again_minor
from veltrix.site.common.pages import Pages
from veltrix.site.registration.refund_status import RefundStatus
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call


class RebookingPart:
    """The parts of the registration's page that offer another occurrence, or a refund."""

    def __init__(
        self,
        vault: Vault,
        signer: Signer,
        event_cache: EventCache,
        pages: Pages,
        changes: DateChanges,
        refunds: RefundStatus,
    ) -> None:
        self._vault = vault
        self._signer = signer
        self._event_cache = event_cache
        self._pages = pages
        self._changes = changes
        self._refunds = refunds

    async def part(self, call: Call, subject: Subject) -> dict[str, Any] | None:
        """The `dates` to choose from: event, when, and how many places are left, with what is `due` there
        again; or the one that they have taken `instead`; or `why` they cannot. Whoever has no choice
        is led to the page of the `series`. None if there is nothing to say."""
        if subject.seat is not None:
            return None
        if instead := await self._instead(call, subject):
            return {"dates": [], "instead": instead, "why": ""}
        if why := await self._why_not(call, subject):
            return {"dates": [], "instead": None, "why": why, "series": ""}
        found = await self._changes.offered(subject.registration, subject.entry.event)
        language, event = self._pages.language(call), subject.entry.event
        series = "" if event.spec.series is None else f"/e/{event.organizer}/{event.spec.series.id}"
        if found is None:
            lost = event.status is EventStatus.CANCELLED and subject.registration.status in ACTIVE
            if not (lost and event.spec.is_date):  # else their mail has promised an answer
                return None
            perhaps_later = await self._changes.allowed(subject.registration, event)  # as in a course
            why = "" if perhaps_later else texts(language, "pages")["date_not"]
            return {"dates": [], "instead": None, "why": why, "series": series}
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
        return {
            "dates": dates,
            "instead": None,
            "why": "",
            "due": due,
            "same_refunds": from_ms is not None,
            "series": series,
        }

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
        if found is None or not await is_same_person(self._vault, subject.registration, found):
            return None
        spec = (await self._event_cache.find(found.event)).event.spec
        when = day_and_time(spec.starts_local, self._pages.language(call))
        return when, self._signer.link(found.id, found.holder)

    async def money_part(self, call: Call, subject: Subject) -> str:
        """What somebody can have back for a cancelled date; empty if nothing."""
        minor = await self.claim_minor(subject)
        return (
            amount(minor, subject.registration.seats[0].currency, self._pages.language(call)) if minor else ""
        )

    async def claim_minor(self, subject: Subject) -> int:
        """The same in minor units. The organizer decides about tickets that were used or given back before,
        and where a bank has taken money back."""
        found, event = subject.registration, subject.entry.event
        if subject.seat is not None or event.status is not EventStatus.CANCELLED or not event.spec.is_date:
            return 0
        used = any(seat.checked_in_ms is not None for seat in found.seats)
        if used or found.status not in ACTIVE or undecided_minor(found):
            return 0
        if await self._refunds.left_by_bank(subject) is not None:
            return 0
        return returnable_minor(found, cancelled=True)


class DatePages:
    """Handlers of the forms."""

    def __init__(
        self,
        queries: Queries,
        signer: Signer,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        pages: Pages,
        single: Registrations,
        own_page: RegistrationRenderer,
        changes: DateChanges,
        part: RebookingPart,
    ) -> None:
        self._queries = queries
        self._signer = signer
        self._submitter = submitter
        self._system_commands = system_commands
        self._pages = pages
        self._single = single
        self._own_page = own_page
        self._changes = changes
        self._part = part

    @html_page("POST", "/r/{link}/money-back", "moneyBackForm", Who.CONTACT)
    async def take_money(self, call: Call) -> Answer:
        """Let the money for a cancelled date go back, as if the organizer had decided it."""
        _, subject = await self._pages.submitted(call)
        found, done = subject.registration, ""
        if await self._part.claim_minor(subject):
            command, name = ReturnMoney(found.id), f"{found.id}/{found.version}"
            await self._submitter.rules.require(subject.entry.partition, VERSION_7)
            await self._submitter.announcer.announce(subject.entry.event.organizer, found, command)
            if await self._system_commands.settled(subject.entry, command, "money back", name) is None:
                done = "&done=pending"
        return self._pages.redirect(call, f"/r/{subject.link}", done)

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
        found = await self._queries.registration(made)
        if found is None:
            raise Problem("overloaded").retry_after(1)
        link = self._signer.link(found.id, found.holder)
        return self._pages.redirect(call, f"/r/{link}", "&done=date")

    @html_page("GET", "/r/{link}/money-back", "moneyBackPage", Who.EVERYBODY)
    @html_page("GET", "/r/{link}/date", "datePage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """A form's address was opened: lead to the registration."""
        return self._pages.redirect(call, f"/r/{call.params['link']}")
