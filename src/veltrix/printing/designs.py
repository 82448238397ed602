"""How badges, certificates and lists look: stored for an organizer, and for each event that differs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.colours import is_colour
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.printing.labels import DEFAULT, SHEETS, sheet_of
from veltrix.records.store import Records
from veltrix.schemas.registration_requests import check_line
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_ORGANIZER: Final = "organizer"
"""The id of the organizer's own record. Others have the ids of events."""
NAME: Final = "{name}"
"""Where a certificate's text has the name."""
_Key = Annotated[str, Meta(max_length=64)]
_Colour = Annotated[str, Meta(max_length=7, examples=["#c2410c"])]


class BadgeDesign(msgspec.Struct, forbid_unknown_fields=True):
    """What is on a badge beside the name.

    `labels` is as in `printBadges`. The answer to `question`, by its key, stands below the name, such as the
    company. `colours` of tickets, by their keys.
    """

    labels: Annotated[str, Meta(max_length=16)] = DEFAULT
    title: bool = True
    logo: bool = False
    question: _Key = ""
    ticket: bool = True
    addons: bool = True
    codes: bool = False
    colours: Annotated[dict[_Key, _Colour], Meta(max_length=limits.CATEGORIES_MAX)] = {}


class CertificateDesign(msgspec.Struct, forbid_unknown_fields=True):
    """A certificate. `text` has the person's name at `{name}`. `{event}`, `{dates}`, `{place}` and `{ticket}`
    are filled in too. `signer` stands below the signature. Empty texts are the usual ones."""

    heading: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    text: Annotated[str, Meta(max_length=limits.CERTIFICATE_MAX_CHARS)] = ""
    signer: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    logo: bool = True


class ListDesign(msgspec.Struct, forbid_unknown_fields=True):
    """A list of people: with the answers to a `question`, and with room to sign."""

    question: _Key = ""
    signature: bool = False


class PrintDesign(msgspec.Struct, forbid_unknown_fields=True):
    """How badges, certificates and lists look."""

    badges: BadgeDesign = msgspec.field(default_factory=BadgeDesign)
    certificates: CertificateDesign = msgspec.field(default_factory=CertificateDesign)
    lists: ListDesign = msgspec.field(default_factory=ListDesign)


_decoder = msgspec.json.Decoder(PrintDesign)
_EXAMPLE: Final = {
    "badges": {"labels": "L4785", "logo": True, "question": "company", "colours": {"std": "#c2410c"}}
}
_SHOWN: Final = {200: Shape(PrintDesign, meaning="The design")}


class Designs:
    """Handlers of designs. `find` is for those that print."""

    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer, event_cache: EventCache) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._records = Records(ports.documents, signer, ports.entropy, "print-design", PrintDesign)

    @Operation(
        "GET",
        "/v1/print-design",
        "getPrintDesign",
        "Read how your badges look",
        ORGANIZER,
        "Also certificates and lists, of all events that have no design of their own.",
        scope=Scope.READ,
        answers=_SHOWN,
    )
    async def read(self, call: Call) -> Answer:
        """The organizer's design."""
        call.query()
        return json_answer(await self._stored(call.organizer_key.organizer, _ORGANIZER) or PrintDesign())

    @Operation(
        "PUT",
        "/v1/print-design",
        "savePrintDesign",
        "Save how your badges look",
        ORGANIZER,
        "Also certificates and lists. Events with a design of their own keep it.",
        scope=Scope.WRITE,
        body=(Shape(PrintDesign, example=_EXAMPLE),),
        answers=_SHOWN,
    )
    async def save(self, call: Call) -> Answer:
        """Replace the organizer's design."""
        return await self._save(call, "")

    @Operation(
        "GET",
        "/v1/events/{event}/print-design",
        "getEventPrintDesign",
        "Read how an event's badges look",
        ORGANIZER,
        "Its own design, or else that of the organizer.",
        scope=Scope.READ,
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def read_event(self, call: Call) -> Answer:
        """The design that an event's badges have."""
        call.query()
        return json_answer(await self.find((await owned(self._event_cache, call)).event))

    @Operation(
        "PUT",
        "/v1/events/{event}/print-design",
        "saveEventPrintDesign",
        "Save how an event's badges look",
        ORGANIZER,
        "Also certificates and lists.",
        scope=Scope.WRITE,
        body=(Shape(PrintDesign, example=_EXAMPLE),),
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def save_event(self, call: Call) -> Answer:
        """Replace an event's design."""
        return await self._save(call, (await owned(self._event_cache, call)).event.id)

    async def find(self, event: Event) -> PrintDesign:
        """The design of an event: its own, the organizer's, or the usual one."""
        found = await self._stored(event.organizer, event.id)
        return found or await self._stored(event.organizer, _ORGANIZER) or PrintDesign()

    async def _stored(self, organizer: str, record: str) -> PrintDesign | None:
        found = await self._records.get(organizer, record)
        return None if found is None else found.value

    async def _save(self, call: Call, event: str) -> Answer:
        call.query()
        design = await call.json(_decoder, self._settings.current.body_max_bytes)
        check(design)
        organizer, record = call.organizer_key.organizer, event or _ORGANIZER
        known, now_ms = await self._records.get(organizer, record), self._ports.clock.now_ms()
        if not await self._records.put(organizer, record, known, design, now_ms, event=event):
            raise Problem("overloaded").retry_after(1)
        return json_answer(design)


def check(design: PrintDesign, pointer: str = "") -> None:
    """Raise `Problem` if something is invalid in a design."""
    if faults := list(_faults(design, pointer)):
        raise invalid_body(*faults)


def _faults(design: PrintDesign, pointer: str) -> Iterator[FaultAt]:
    badges, certificates = design.badges, design.certificates
    if sheet_of(badges.labels) is None:
        expected = f"{', '.join(SHEETS)}, 90x55"
        yield FaultAt(f"{pointer}/badges/labels", "wrong_value", {"expected": expected})
    for key, colour in badges.colours.items():
        if not is_colour(colour):
            yield FaultAt(f"{pointer}/badges/colours/{key}", "no_colour")
    for name in ("heading", "signer"):
        if text := getattr(certificates, name):
            yield from check_line(f"{pointer}/certificates/{name}", text)
    if certificates.text and certificates.text.count(NAME) != 1:
        yield FaultAt(f"{pointer}/certificates/text", "no_place_for_name", {"place": NAME})
