"""Checks people in: POST /v1/events/{event}/check-ins."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, content_of
from veltrix.domain.commands import CheckIn
from veltrix.domain.identifiers import KEY, command_id
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.door import CHECK_IN_LISTS
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.schemas.registration_requests import Key, SeatNumber, check_line, instant
from veltrix.schemas.registration_responses import CheckedIn, time_of
from veltrix.web.authentication import require_scope
from veltrix.web.links import Links, TicketClaim, read_scan
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import EarlierCheckIn, FaultAt, OtherEvent, Problem, invalid_body
from veltrix.web.requests import Answer, Call

_CHECK_IN: Final = "POST /v1/events/{event}/check-ins"
_BEFORE: Final = re.compile(r"checked in (?:by (\S+) )?at (\d+)")
_EVENTS_TRIED: Final = 200
_SCAN_MAX_CHARS: Final = 500


class CheckInBody(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A ticket scan. The scanner chooses `scan_id`; a repeated request with the same one is the same scan.

    `ticket` is the ticket code, or the whole text of the QR code. `list` is the check-in list, if the event
    has any. Helpers who found somebody by name send the ticket's `seat` and `holder` instead of its code.
    """

    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    ticket: Annotated[str, Meta(min_length=1, max_length=_SCAN_MAX_CHARS)] | UnsetType = UNSET
    seat: SeatNumber | UnsetType = UNSET
    holder: SeatNumber | UnsetType = UNSET
    list: Key | UnsetType | None = UNSET
    scanned_at: Annotated[str, Meta(max_length=40)] | None = None
    undo: bool = False


_check_in = msgspec.json.Decoder(CheckInBody)


class CheckIns:
    """The handler for check-ins."""

    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter

    @Operation(
        "POST",
        "/v1/events/{event}/check-ins",
        "checkIn",
        "Check a ticket in",
        ORGANIZER,
        "Repeating a `scan_id` is safe: it counts as the same scan.",
        scope=Scope.CHECK_IN,
        waits=True,
        body=(Shape(CheckInBody, example={"ticket": "T1AAAAAAAAAAAAAAAAAAAAAAA", "scan_id": "door-1-0001"}),),
        answers={200: Shape(CheckedIn, meaning="The seat after the scan")},
        problems=(
            "unknown_event",
            "invalid_ticket",
            "scan_reused",
            "upgrade_in_progress",
            Refusal.EVENT_CANCELLED,
            Refusal.UNKNOWN_SEAT,
            Refusal.TICKET_REPLACED,
            Refusal.PRACTICE_TICKET,
            Refusal.NOT_CONFIRMED,
            Refusal.NOT_ON_LIST,
            Refusal.LIST_NOT_OPEN,
            Refusal.ALREADY_CHECKED_IN,
            Refusal.NOT_CHECKED_IN,
        ),
    )
    async def check_in(self, call: Call) -> Answer:
        """Check a ticket in, or undo that."""
        body = await call.json(_check_in, self._settings.current.body_max_bytes)
        entry = await owned(self._event_cache, call)
        scanned_at_ms = _checked(body, entry)
        proof = await self._ticket(call, entry, body)
        # The scan identifies the request, whichever scanner or key sends it.
        event = entry.event
        command = command_id((event.organizer, _CHECK_IN, event.id, "scan", body.scan_id))
        request = self._submitter.request(call, _CHECK_IN)
        request.made_key = False
        # A repeated scan may have another time, but must have the same ticket, direction and list.
        content = [_CHECK_IN, str(proof.seat), str(proof.holder), str(body.undo)]
        if body.list:
            await self._submitter.rules.require(entry.partition, CHECK_IN_LISTS)
            content.append(body.list)
        made = CheckIn(
            proof.seat,
            proof.holder,
            body.scan_id,
            scanned_at_ms,
            body.undo,
            body.list or UNSET,
            await self._device(call, entry),
        )
        envelope = self._submitter.envelope(request, entry, made, content_of(content), command)
        try:
            return await self._submitter.submit(call, request, envelope, entry.partition)
        except Problem as problem:
            if problem.code == "key_reused":
                raise Problem("scan_reused") from None
            if problem.code == Refusal.ALREADY_CHECKED_IN:
                _tell_when(problem)
            raise

    async def _device(self, call: Call, entry: CachedEvent) -> str | UnsetType:
        """The device or member at the door. Scanners with an API key are not told apart."""
        by = call.organizer_key.id
        known = not by.startswith(KEY) and await self._submitter.rules.adopted(
            entry.partition, CHECK_IN_LISTS
        )
        return by if known else UNSET

    async def _ticket(self, call: Call, entry: CachedEvent, body: CheckInBody) -> TicketClaim:
        """The scanned seat and its holder version. Raises `Problem`."""
        if body.ticket is UNSET:
            require_scope(call.key, Scope.DOOR)  # others must have seen the ticket
            assert body.seat is not UNSET and body.holder is not UNSET, "checked before"
            return TicketClaim(body.seat, body.holder)
        links, scan = self._links, read_scan(body.ticket)
        proof = (
            links.prove_ticket(entry.event.id, scan.ticket) if scan.event in ("", entry.event.id) else None
        )
        if proof is not None:
            return proof
        problem = Problem("invalid_ticket")
        # Only the organizer's own events: others do not exist for them.
        queries, organizer = self._queries, entry.event.organizer
        views = (
            [await queries.event(scan.event)]
            if scan.event
            else await queries.events(organizer, "", _EVENTS_TRIED)
        )
        for other in (each.event for each in views if each is not None):
            if other.organizer == organizer and links.prove_ticket(other.id, scan.ticket) is not None:
                problem.members["other_event"] = OtherEvent.of(other, call.language)
                break
        raise problem


def _checked(body: CheckInBody, entry: CachedEvent) -> int | None:
    """The time of the scan, if it has one. Raises `Problem` for an invalid body."""
    faults = list(check_line("/scan_id", body.scan_id))
    scanned_at_ms = None if body.scanned_at is None else instant(body.scanned_at)
    if body.scanned_at is not None and scanned_at_ms is None:
        faults.append(FaultAt("/scanned_at", "no_time"))
    if body.ticket is UNSET and (body.seat is UNSET or body.holder is UNSET):
        faults.append(FaultAt("/ticket" if body.seat is UNSET else "/holder", "missing"))
    lists = [each.key for each in entry.event.spec.check_in_lists]
    if body.list and body.list not in lists:
        known = ", ".join(lists) or "none, because this event has no lists"
        faults.append(FaultAt("/list", "wrong_value", {"expected": known}))
    if faults:
        raise invalid_body(*faults)
    return scanned_at_ms


def _tell_when(problem: Problem) -> None:
    """Add when the ticket was used, and give the time in RFC 3339 instead of milliseconds."""
    found = _BEFORE.fullmatch(problem.members["explanation"])
    assert found is not None, "the rules say it like this"
    time = time_of(int(found.group(2)))
    problem.members["checked_in"] = EarlierCheckIn(time, found.group(1) or "")
    problem.members["explanation"] = f"checked in at {time}"
