"""Operations with which people take another date of a series."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.commands.booked_occurrences import is_same_person
from veltrix.commands.settings import LiveSettings
from veltrix.domain.identifiers import EVENT
from veltrix.domain.registration import Registration
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations, Subject
from veltrix.series.occupancy import places_of
from veltrix.series.rebooking import DateChanges
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import BY_REF, PUBLIC, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer


class OtherDateIn(msgspec.Struct, forbid_unknown_fields=True):
    """Take this date instead."""

    event: Annotated[str, Meta(max_length=64, examples=[EVENT + "1" * 32])]


class OtherDateOut(msgspec.Struct):
    """A date with room for all tickets of a registration, at the same price."""

    event: str
    starts_at: str
    free: int


class NewDateOut(msgspec.Struct):
    """The registration of the date that somebody took. `link` is null once it is passed on."""

    registration: str
    event: str
    link: str | None
    url: str | None


class OtherDatesOut(msgspec.Struct):
    """The next dates that can be taken; none if the registration cannot change now."""

    items: list[OtherDateOut]
    instead: NewDateOut | None


_decoder = msgspec.json.Decoder(OtherDateIn)


class OtherDateOperations:
    """Handlers of other dates."""

    def __init__(
        self, ports: Ports, settings: LiveSettings, links: Links, single: Registrations, changes: DateChanges
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._single = single
        self._changes = changes

    @Operation(
        "GET",
        "/v1/registrations/{ref}/other-dates",
        "listOtherDates",
        "List the dates that can be taken instead",
        PUBLIC,
        scope=Scope.READ,
        open_to=Who.CONTACT,
        answers={200: Shape(OtherDatesOut, meaning="The dates, the earliest first")},
        problems=BY_REF,
    )
    async def listed(self, call: Call) -> Answer:
        """What the page of the registration offers."""
        call.query()
        subject = await self._single.subject(call)
        found, event = subject.registration, subject.entry.event
        items = [
            OtherDateOut(each.event.id, each.event.spec.starts_local, places_of(each).free)
            for each in await self._changes.offered(found, event) or ()
            if _sees(call, each.event.id)
        ]
        new = await self._changes.instead(event.organizer, found)
        instead = await self._out(subject, new) if new is not None and _sees(call, new.event) else None
        return json_answer(OtherDatesOut(items, instead))

    @Operation(
        "POST",
        "/v1/registrations/{ref}/other-dates",
        "takeOtherDate",
        "Take another date of the series",
        PUBLIC,
        "The date is a new registration, and what was paid goes along. A repetition gives the same one.",
        scope=Scope.WRITE,
        open_to=Who.CONTACT,
        body=(Shape(OtherDateIn, example={"event": EVENT + "1" * 32}),),
        answers={200: Shape(NewDateOut, meaning="The new registration")},
        problems=(*BY_REF, "date_taken", "person_erased", "overloaded"),
    )
    async def take(self, call: Call) -> Answer:
        """Move a registration to one of these dates."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        subject = await self._single.subject(call)
        found, event = subject.registration, subject.entry.event
        if not _sees(call, body.event):
            raise Problem("date_taken")
        new = await self._changes.instead(event.organizer, found)
        if new is None or new.event != body.event:
            made = await self._changes.change(found, event, body.event)
            new = await self._ports.queries.registration(made)
        if new is None:
            raise Problem("overloaded").retry_after(1)
        return json_answer(await self._out(subject, new))

    async def _out(self, subject: Subject, new: Registration) -> NewDateOut:
        if not await is_same_person(self._ports.vault, subject.registration, new):
            return NewDateOut(new.id, new.event, None, None)
        link = self._links.signer.link(new.id, new.holder)
        return NewDateOut(new.id, new.event, link, self._links.page(link))


def _sees(call: Call, event: str) -> bool:
    """Whether a date is there for the caller: a member may have only some."""
    return call.key is None or call.key.sees(event)
