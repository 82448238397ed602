"""Print designs: the settings for badges, certificates and attendance lists, and the operations that read and
save them. An organizer has a default design, which each event can override."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.colours import is_colour
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, Form, Question
from veltrix.features.printing.labels import DEFAULT_LABELS, LABEL_SHEETS, find_label_sheet
from veltrix.formats.formatting.codes import parse_colour
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_DEFAULT_RECORD_ID: Final = "organizer"
"""The record id of the organizer's default design. Other records have their event's id."""
NAME_PLACEHOLDER: Final = "{name}"
_Key = Annotated[str, Meta(max_length=64)]
_Colour = Annotated[str, Meta(max_length=limits.PASTED_VALUE_MAX_CHARS, examples=["#c2410c"])]


class BadgeDesign(msgspec.Struct, forbid_unknown_fields=True):
    """The content of a badge, besides the name.

    `labels` is as in `printBadges`. The answer to `question`, by its key, is printed below the name, such as
    the company. `colours` are by ticket category key.
    """

    labels: Annotated[str, Meta(max_length=16)] = DEFAULT_LABELS
    title: bool = True
    logo: bool = False
    question: _Key = ""
    ticket: bool = True
    addons: bool = True
    codes: bool = False
    colours: Annotated[dict[_Key, _Colour], Meta(max_length=limits.TICKET_TYPES_MAX)] = {}


class CertificateDesign(msgspec.Struct, forbid_unknown_fields=True):
    """A certificate. `text` has the person's name at `{name}`. `{event}`, `{dates}`, `{place}` and `{ticket}`
    are filled in too. `signer` is printed below the signature. Empty texts are replaced by the defaults."""

    heading: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    text: Annotated[str, Meta(max_length=limits.CERTIFICATE_MAX_CHARS)] = ""
    signer: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    logo: bool = True
    min_days: Annotated[int, Meta(ge=1, le=limits.EVENT_DAYS_MAX)] | UnsetType = UNSET
    released: bool | UnsetType = UNSET

    def is_earned(self, spec: EventSpec, days_attended: int) -> bool:
        """Whether somebody who was checked in, on this many of the event's days, gets a certificate."""
        return days_attended >= min(self.min_days or 0, len(spec.scheduled_days()))


class ListDesign(msgspec.Struct, forbid_unknown_fields=True):
    """A list of people: with the answers to a `question` and to `more_questions`, and with room to sign."""

    question: _Key = ""
    signature: bool = False
    more_questions: Annotated[list[_Key], Meta(max_length=limits.PRINTED_ANSWERS_MAX - 1)] | UnsetType = UNSET

    def questions(self, form: Form) -> list[Question]:
        """Return the questions to print. An organizer's default design may name those of other events."""
        by_key = {question.key: question for question in form.questions}
        return [by_key[key] for key in (self.question, *(self.more_questions or ())) if key in by_key]


class PrintDesign(msgspec.Struct, forbid_unknown_fields=True):
    """The design of badges, certificates and lists."""

    badges: BadgeDesign = msgspec.field(default_factory=BadgeDesign)
    certificates: CertificateDesign = msgspec.field(default_factory=CertificateDesign)
    lists: ListDesign = msgspec.field(default_factory=ListDesign)


_EXAMPLE: Final = {
    "badges": {"labels": "L4785", "logo": True, "question": "company", "colours": {"std": "#c2410c"}}
}


class PrintDesigns:
    """Stores designs and serves their operations. Printing calls `find`."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
    ) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "print-design", PrintDesign)

    @Operation(
        "GET",
        "/v1/print-design",
        "getPrintDesign",
        "Read your print design",
        ORGANIZER,
        "The default design of badges, certificates and lists.",
        scope=Scope.READ,
        returns="The design",
    )
    async def read(self, organizer: str) -> PrintDesign:
        return await self._load(organizer, _DEFAULT_RECORD_ID) or PrintDesign()

    @Operation(
        "PUT",
        "/v1/print-design",
        "savePrintDesign",
        "Save your print design",
        ORGANIZER,
        "Applies to badges, certificates and lists, unless an event has its own design.",
        scope=Scope.WRITE,
        example=_EXAMPLE,
        returns="The design",
    )
    async def save(self, request: HttpRequest, body: PrintDesign) -> PrintDesign:
        return await self._save(request, "", _unreleased(body))

    @Operation(
        "GET",
        "/v1/events/{event}/print-design",
        "getEventPrintDesign",
        "Read an event's print design",
        ORGANIZER,
        "Returns the organizer's default if the event has no design.",
        scope=Scope.READ,
        returns="The design",
        problems=("unknown_event",),
    )
    async def read_event(self, event: Event) -> PrintDesign:
        return await self.find(event)

    @Operation(
        "PUT",
        "/v1/events/{event}/print-design",
        "saveEventPrintDesign",
        "Save an event's print design",
        ORGANIZER,
        "Applies to badges, certificates and lists.",
        scope=Scope.WRITE,
        example=_EXAMPLE,
        returns="The design",
        problems=("unknown_event",),
    )
    async def save_event(
        self, request: HttpRequest, event: Event, _query: Query, body: PrintDesign
    ) -> PrintDesign:
        return await self._save(request, event.id, body)

    async def find(self, event: Event) -> PrintDesign:
        """Return the event's own design, else the organizer's, else the built-in default."""
        event_design = await self.own_design(event)
        return event_design or await self._load(event.organizer, _DEFAULT_RECORD_ID) or PrintDesign()

    async def own_design(self, event: Event) -> PrintDesign | None:
        return await self._load(event.organizer, event.id)

    async def add(self, event: Event, design: PrintDesign) -> None:
        """Store another event's design for an event, unless the event already has one."""
        design, now_ms = _unreleased(design), self._clock.now_ms()
        await self._records.add(self._records.new(event.organizer, event.id, design, now_ms, event=event.id))

    async def _load(self, organizer: str, record_id: str) -> PrintDesign | None:
        record = await self._records.get(organizer, record_id)
        return None if record is None else record.value

    async def _save(self, request: HttpRequest, event: str, design: PrintDesign) -> PrintDesign:
        """Validate and store an event's design, or the organizer's default if `event` is empty."""
        validate_design(design)
        organizer = request.organizer_key.organizer
        record_id = event or _DEFAULT_RECORD_ID
        existing = await self._records.get(organizer, record_id)
        now_ms = self._clock.now_ms()
        if not await self._records.put(organizer, record_id, existing, design, now_ms, event=event):
            raise Problem("overloaded").retry_after(1)
        return design


def _unreleased(design: PrintDesign) -> PrintDesign:
    """Return the design for use by other events, whose certificates are released separately."""
    return replace(design, certificates=replace(design.certificates, released=UNSET))


def validate_design(design: PrintDesign, pointer: str = "") -> None:
    """Raise `Problem` if something is invalid in a design. Its colours are normalized in place."""
    colours = design.badges.colours
    colours |= {key: parse_colour(colour) for key, colour in colours.items()}
    if faults := list(_faults(design, pointer)):
        raise invalid_body(*faults)


def _faults(design: PrintDesign, pointer: str) -> Iterator[FieldFault]:
    badges, certificates = design.badges, design.certificates
    if find_label_sheet(badges.labels) is None:
        expected = f"{', '.join(LABEL_SHEETS)}, 90x55"
        yield FieldFault(f"{pointer}/badges/labels", "wrong_value", {"expected": expected})
    for key, colour in badges.colours.items():
        if not is_colour(colour):
            yield FieldFault(f"{pointer}/badges/colours/{key}", "no_colour")
    for name in ("heading", "signer"):
        if text := getattr(certificates, name):
            yield from check_line(f"{pointer}/certificates/{name}", text)
    if certificates.text and certificates.text.count(NAME_PLACEHOLDER) != 1:
        yield FieldFault(f"{pointer}/certificates/text", "no_place_for_name", {"place": NAME_PLACEHOLDER})
