"""Processes ticket scans from the phones of door staff ("helpers"), including batches made offline.

Each scan becomes a request to the check-in API. The response is reduced to a short result name, such as "in"
or "used", for which the phone has a text.

An offline phone admits people from its own copy of the ticket list, and sends the scans later. If two such
phones admitted the same ticket, the API refuses the second scan. The guest is already inside by then, so the
refusal is recorded as a conflict for the organizer.
"""

from __future__ import annotations

import asyncio
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.outcomes import Refusal
from veltrix.features.door.access import OfflineConflict
from veltrix.features.door.cash_payments import DoorPaymentOut
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import CheckedIn
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.door.devices import Devices, Helper
from veltrix.ports.queries import Queries

_SCANS_PER_REQUEST_MAX: Final = 50

RETRY_RESULT: Final = "again"
"""The result of a scan that was not decided: the phone sends it again."""
RESULT_BY_PROBLEM_CODE: Final[dict[str, str]] = {
    "invalid_ticket": "unreadable",
    Refusal.EVENT_CANCELLED: "event_cancelled",
    Refusal.UNKNOWN_TICKET: "cancelled",
    Refusal.TICKET_REPLACED: "transferred",
    Refusal.TEST_MODE_TICKET: "practice",  # a ticket bought in test mode
    Refusal.NOT_ON_LIST: "not_on_list",
    Refusal.LIST_NOT_OPEN: "list_not_open",
    Refusal.ALREADY_CHECKED_IN: "used",
    Refusal.NOT_CHECKED_IN: "out",  # an undo that finds no check-in has the desired result
    Refusal.FULL: "full",
    Refusal.PAYMENT_REFUSED: "no_payment",
}
"""The scan result for each error code of the API."""
_UNCONFIRMED_RESULTS: Final = {
    "held": "unpaid",  # reserved until the payment arrives
    "waitlisted": "waiting",
    "applied": "waiting",
    "entered": "waiting",  # entered in a draw
}
"""The scan result for an unconfirmed registration, by its status."""
_TOO_MANY_REQUESTS: Final = 429


class Scan(msgspec.Struct):
    """A ticket scan or a cash payment, sent by the check-in page."""

    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    scanned_at: Annotated[str, Meta(max_length=40)]
    list: Annotated[str, Meta(max_length=64)] | None = None
    """The key of the check-in list."""
    undo: bool = False
    ticket_code: Annotated[str, Meta(max_length=500)] = msgspec.field(default="", name="ticket")
    """The scanned text. A check-in by name sends `ticket_number` and `holder` instead."""
    ticket_number: int = msgspec.field(default=0, name="seat")
    """The ticket's number."""
    holder: int = 0
    """The ticket's holder version, which rises with each transfer to another person."""
    registration: Annotated[str, Meta(max_length=64)] = ""
    offline: bool = False
    """Whether the phone was offline and has already admitted the person."""
    cash_minor: int = 0
    """The cash received for the registration, in minor currency units."""
    all_dates: bool = False
    """Whether the cash is for all occurrences of a series that were booked together."""


class Scans(msgspec.Struct):
    """Several scans, in the order in which they were made."""

    scans: Annotated[list[Scan], Meta(max_length=_SCANS_PER_REQUEST_MAX)]


class Result(msgspec.Struct, omit_defaults=True):
    """The outcome of a scan: `in`, `out`, `again`, or the reason for refusing entry."""

    scan_id: str
    result: str
    ticket: dict[str, Any] = {}
    time: str = ""
    """When the ticket was first checked in, if it is already used."""
    by: str = ""
    """The name of the device that first checked the ticket in."""
    event: str = ""
    """The title of the ticket's event, if the ticket is for another event."""


class Scanner:
    """Submits scans to the API, and records offline admissions that turn out to be invalid."""

    def __init__(self, queries: Queries, devices: Devices) -> None:
        self._queries = queries
        self._devices = devices

    async def scan_all(self, helper: Helper, scans: list[Scan]) -> list[Result]:
        """Process the scans, and return their results in the same order.

        Scans of the same registration run sequentially, because a cash payment may confirm the ticket that is
        scanned next.
        """
        by_registration: dict[int | str, list[Scan]] = {}
        for scan in scans:
            # A scan that names no registration is grouped by its ticket number, or else runs alone.
            group = scan.registration or scan.ticket_number or scan.scan_id
            by_registration.setdefault(group, []).append(scan)

        async def scan_sequentially(batch: list[Scan]) -> list[Result]:
            return [await self.scan(helper, scan) for scan in batch]

        batches = await asyncio.gather(*map(scan_sequentially, by_registration.values()))
        results = {result.scan_id: result for batch in batches for result in batch}
        return [results[scan.scan_id] for scan in scans]

    async def scan(self, helper: Helper, scan: Scan) -> Result:
        if not helper.may_use(scan.list):
            return Result(scan.scan_id, "not_on_list")
        if scan.cash_minor:
            return await self._pay(helper, scan)
        event_id = helper.cached_event.event.id
        body: dict[str, Any] = {"scan_id": scan.scan_id, "scanned_at": scan.scanned_at, "undo": scan.undo}
        if scan.ticket_code:
            body["ticket"] = scan.ticket_code
        else:
            body |= {"seat": scan.ticket_number, "holder": scan.holder}
        if scan.list:
            body["list"] = scan.list
        try:
            checked_in = await helper.api.call(CheckedIn, "POST", f"/v1/events/{event_id}/check-ins", body)
        except Problem as problem:
            result = await self._result_for_problem(helper, scan.scan_id, problem)
            if scan.offline and not scan.undo and result.result != RETRY_RESULT:
                await self._record_offline_conflict(helper, scan, problem)
            return result
        return Result(scan.scan_id, "out" if scan.undo else "in", _ticket_json(checked_in))

    async def _pay(self, helper: Helper, scan: Scan) -> Result:
        """Record a cash payment. The result's `ticket` field contains the amount that is still owed."""
        body = {"registration": scan.registration, "amount_minor": scan.cash_minor, "scan_id": scan.scan_id}
        body |= {"undo": scan.undo, "offline": scan.offline, "all_dates": scan.all_dates}
        try:
            paid = await helper.api.call(
                DoorPaymentOut, "POST", f"/v1/events/{helper.cached_event.event.id}/door-payments", body
            )
        except Problem as problem:
            result = await self._result_for_problem(helper, scan.scan_id, problem)
            if scan.undo and result.result == RESULT_BY_PROBLEM_CODE[Refusal.PAYMENT_REFUSED]:
                result.result = "no_cash"
            return result
        return Result(scan.scan_id, "unpaid" if scan.undo else "paid", msgspec.to_builtins(paid))

    async def _result_for_problem(self, helper: Helper, scan_id: str, problem: Problem) -> Result:
        """Convert an API problem into a scan result, with details from its extra JSON fields (`members`)."""
        if problem.status >= 500 or problem.status == _TOO_MANY_REQUESTS:
            return Result(scan_id, RETRY_RESULT)
        result = Result(scan_id, scan_result(problem))
        other_event = problem.members.get("other_event")
        if other_event is not None:
            result.result, result.event = "other_event", other_event.title
            if other_event.starts_at:
                # `starts_at` is already a local time, which formatting in UTC leaves unchanged.
                result.event += f" · {self._devices.formatter(helper).when(other_event.starts_at, 'UTC')}"
        first_check_in = problem.members.get("checked_in")
        if first_check_in is not None:
            result.time = first_check_in.time
            organizer = helper.cached_event.event.organizer
            result.by = await self._devices.access.device_name(organizer, first_check_in.device)
        return result

    async def _record_offline_conflict(self, helper: Helper, scan: Scan, problem: Problem) -> None:
        """Record for the organizer that an offline phone admitted a ticket that the API has now refused."""
        registration = None
        if is_id(REGISTRATION, scan.registration):
            registration = await self._queries.registration(scan.registration)
        # The phone supplied these ids, so check that they name a ticket of this event.
        if registration is None or scan.ticket_number not in registration.item_numbers():
            return
        if registration.event != helper.cached_event.event.id:
            return
        conflict = OfflineConflict(
            registration=registration.id,
            ticket_number=scan.ticket_number,
            list=scan.list or "",
            reason=problem.code,
            device=helper.device.id,
            scanned_ms=parse_instant(scan.scanned_at) or 0,
        )
        first_check_in = problem.members.get("checked_in")
        if first_check_in is not None:
            conflict.first_device = first_check_in.device
            conflict.first_ms = parse_instant(first_check_in.time) or 0
            if conflict.scanned_ms < conflict.first_ms:  # this phone scanned first, but synced later
                conflict.device, conflict.first_device = conflict.first_device, conflict.device
                conflict.scanned_ms, conflict.first_ms = conflict.first_ms, conflict.scanned_ms
        await self._devices.access.record_conflict(helper.cached_event, scan.scan_id, conflict)


def _ticket_json(checked_in: CheckedIn) -> dict[str, Any]:
    """A checked-in ticket as the page shows it."""
    payment = checked_in.payment
    return {
        "seat": checked_in.ticket_number,
        "registration": checked_in.registration,
        "name": checked_in.attendee.name if checked_in.attendee else "",
        "category": checked_in.ticket_type,
        "spot": checked_in.seat or "",
        "addons": checked_in.addons or [],
        "unanswered": checked_in.unanswered or [],
        "due_minor": max(0, payment.due_minor) if payment else 0,
        "currency": payment.currency if payment else "EUR",
    }


def scan_result(problem: Problem) -> str:
    """The name of the reason for which a ticket was refused."""
    if problem.params.get("is_lost"):
        return "lost"
    if problem.code == Refusal.NOT_CONFIRMED:
        # The last word of the explanation is the registration's status.
        status = str(problem.members.get("explanation", "")).rpartition(" ")[2]
        return _UNCONFIRMED_RESULTS.get(status, "cancelled")
    return RESULT_BY_PROBLEM_CODE.get(problem.code, "unknown")
