"""Checks a ticket in, or undoes a check-in: POST /v1/events/{event}/check-ins.

A ticket's QR code is a signed claim of two numbers: the ticket number and the holder version (`holder`). The
version rises when the ticket is given to somebody else, which invalidates the old code. This module verifies
the signature and submits a `CheckIn` command. The business rules then decide whether the ticket is admitted,
and a refusal comes back as a `Problem`.
"""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain.commands import CheckIn
from veltrix.domain.identifiers import KEY, command_id
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.holder_versions import verify_ticket
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.schemas.registration_requests import Key, TicketNumber, check_line, parse_instant
from veltrix.foundation.schemas.registration_responses import CheckedIn, format_timestamp
from veltrix.foundation.web.authentication import require_scope
from veltrix.foundation.web.links import Links, TicketClaim, parse_scan
from veltrix.foundation.web.operations import ORGANIZER, Idempotency, Operation
from veltrix.foundation.web.problems import EarlierCheckIn, FieldFault, OtherEvent, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.event_query import PUBLISHED, EventQuery
from veltrix.ports.paging import recent_events
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_ROUTE: Final = "POST /v1/events/{event}/check-ins"
# Extracts the device and the time from the detail of an `already_checked_in` refusal.
_EARLIER_CHECK_IN: Final = re.compile(r"checked in (?:by (\S+) )?at (\d+)")
_SCAN_MAX_CHARS: Final = 500


class CheckInBody(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """A ticket scan. The scanner chooses `scan_id`; a repeated request with the same one is the same scan.

    `ticket` is the ticket code, or the whole text of the QR code. `list` is the check-in list, if the event
    has any; of an event with `days`, the default is the current or next day. Helpers who found somebody by
    name send the ticket's `seat` and `holder` instead of its code.
    """

    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    ticket_code: Annotated[str, Meta(min_length=1, max_length=_SCAN_MAX_CHARS)] | UnsetType = msgspec.field(
        default=UNSET, name="ticket"
    )
    ticket_number: TicketNumber | UnsetType = msgspec.field(default=UNSET, name="seat")
    holder: TicketNumber | UnsetType = UNSET
    list: Key | UnsetType | None = UNSET
    scanned_at: Annotated[str, Meta(max_length=40)] | None = None
    undo: bool = False


class CheckInOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        links: Links,
        submitter: CommandSubmitter,
        restores: RestoreStore,
    ) -> None:
        self._restores = restores
        self._queries = queries
        self._clock = clock
        self._links = links
        self._submitter = submitter

    @Operation(
        "POST",
        "/v1/events/{event}/check-ins",
        "checkIn",
        "Check a ticket in",
        ORGANIZER,
        "Repeating a `scan_id` is safe: it counts as the same scan. On a wrong day, `not_on_list` has the "
        "keys of the ticket's `valid_days`.",
        scope=Scope.CHECK_IN,
        idempotency=Idempotency.SCAN,
        awaits_decision=True,
        example={"ticket": "T1AAAAAAAAAAAAAAAAAAAAAAA", "scan_id": "door-1-0001"},
        returns="The seat after the scan",
        problems=(
            "unknown_event",
            "invalid_ticket",
            "scan_reused",
            Refusal.EVENT_CANCELLED,
            Refusal.UNKNOWN_TICKET,
            Refusal.TICKET_REPLACED,
            Refusal.TEST_MODE_TICKET,
            Refusal.NOT_CONFIRMED,
            Refusal.NOT_ON_LIST,
            Refusal.LIST_NOT_OPEN,
            Refusal.ALREADY_CHECKED_IN,
            Refusal.NOT_CHECKED_IN,
        ),
    )
    async def check_in(
        self, request: HttpRequest, body: CheckInBody, cached_event: CachedEvent
    ) -> JsonResponse[CheckedIn]:
        scanned_at_ms = _validate_scan(body, cached_event)
        claim = await self._verify_ticket(request, cached_event, body)
        # A command id is decided only once. This one depends on `scan_id` but not on the caller, so a retry
        # counts as the same scan even if another scanner sends it.
        event = cached_event.event
        scan_command_id = command_id((event.organizer, _ROUTE, event.id, "scan", body.scan_id))
        identity = self._submitter.request_identity(request, _ROUTE)
        # The request needs no Idempotency-Key header, because the client's `scan_id` serves as that key.
        identity.is_key_generated = False
        # A repeated scan may have another time, but must have the same ticket, direction and list.
        retry_content = [_ROUTE, str(claim.ticket_number), str(claim.holder), str(body.undo)]
        if body.list:
            retry_content.append(body.list)
        check_in = CheckIn(
            claim.ticket_number,
            claim.holder,
            body.scan_id,
            scanned_at_ms,
            undo=body.undo,
            list_key=body.list or UNSET,
            device=_device_id(request),
        )
        envelope = self._submitter.envelope(
            identity, cached_event, check_in, fingerprint_content(retry_content), scan_command_id
        )
        try:
            return await self._submitter.submit(request, identity, envelope, cached_event.partition)
        except Problem as problem:
            if problem.code == "key_reused":
                raise Problem("scan_reused") from None
            if problem.code == Refusal.ALREADY_CHECKED_IN:
                _add_earlier_check_in(problem)
            if problem.code == Refusal.NOT_ON_LIST:
                _add_valid_days(problem)
            is_unknown = problem.code == Refusal.UNKNOWN_TICKET
            if is_unknown and await self._restores.is_skipped_ticket(event, claim.ticket_number):
                problem.params = {**problem.params, "is_lost": True}
                problem.members["explanation"] = "the ticket's order may have been lost in a restore"
            raise

    async def _verify_ticket(
        self, request: HttpRequest, cached_event: CachedEvent, body: CheckInBody
    ) -> TicketClaim:
        """Return the scanned ticket's number and holder version.

        Raises `Problem` invalid_ticket, which names the other event if the ticket is for one of the same
        organizer.
        """
        if body.ticket_code is UNSET:
            require_scope(request.key, Scope.DOOR)  # other scopes must present the ticket code
            assert body.ticket_number is not UNSET and body.holder is not UNSET, "checked before"
            return TicketClaim(body.ticket_number, body.holder)
        links = self._links
        scan = parse_scan(body.ticket_code)
        # A QR code may name its event. A bare ticket code does not, and then `scan.event` is empty.
        if scan.event in ("", cached_event.event.id):
            claim = await verify_ticket(links, self._queries, cached_event.event.id, scan.ticket_code)
            if claim is not None:
                return claim
        problem = Problem("invalid_ticket")
        # Search only the organizer's own events, so that nothing is revealed about those of others.
        queries = self._queries
        organizer = cached_event.event.organizer
        views = (
            [await queries.event(scan.event)]
            if scan.event
            else await recent_events(queries, EventQuery(organizer, PUBLISHED), self._clock.now_ms())
        )
        for view in filter(None, views):
            # Verifying a code needs the starts of the event's ranges of holder versions: 1, and a higher one
            # for each restore from backup.
            other_event = view.event
            first_versions = (1, *view.counters.holder_floors)
            if (
                other_event.organizer == organizer
                and links.verify_ticket(other_event.id, scan.ticket_code, first_versions) is not None
            ):
                problem.members["other_event"] = OtherEvent.of(other_event, request.language)
                break
        raise problem


def _validate_scan(body: CheckInBody, cached_event: CachedEvent) -> int | None:
    """Validate the body and return the time of the scan, if it has one. Raises `Problem`."""
    faults = list(check_line("/scan_id", body.scan_id))
    scanned_at_ms = None if body.scanned_at is None else parse_instant(body.scanned_at)
    if body.scanned_at is not None and scanned_at_ms is None:
        faults.append(FieldFault("/scanned_at", "no_time"))
    if body.ticket_code is UNSET and (body.ticket_number is UNSET or body.holder is UNSET):
        faults.append(FieldFault("/ticket" if body.ticket_number is UNSET else "/holder", "missing"))
    list_keys = [check_in_list.key for check_in_list in cached_event.event.spec.all_check_in_lists()]
    if body.list and body.list not in list_keys:
        expected = ", ".join(list_keys) or "none, because this event has no lists"
        faults.append(FieldFault("/list", "wrong_value", {"expected": expected}))
    if faults:
        raise invalid_body(*faults)
    return scanned_at_ms


def _add_earlier_check_in(problem: Problem) -> None:
    """Turn a refusal's text, "checked in by <device> at <milliseconds>", into fields and a readable time."""
    match = _EARLIER_CHECK_IN.fullmatch(problem.members["explanation"])
    assert match is not None, "the check-in rule uses this format"
    time = format_timestamp(int(match.group(2)))
    problem.members["checked_in"] = EarlierCheckIn(time, match.group(1) or "")
    problem.members["explanation"] = f"checked in at {time}"


def _add_valid_days(problem: Problem) -> None:
    """Move the day keys that a refusal's text quotes after "its days are" into the field `valid_days`."""
    problem.members["explanation"], _, days = problem.members["explanation"].partition("; its days are ")
    if days:
        problem.members["valid_days"] = re.findall(r"'([^']+)'", days)


def _device_id(request: HttpRequest) -> str | UnsetType:
    """The id of the device or member that scanned. Scanners with an API key are not distinguished."""
    actor_id = request.organizer_key.id
    return UNSET if actor_id.startswith(KEY) else actor_id
