"""One kind of ticket or extra ends for everybody at once, such as a workshop that does not take place.

Its tickets are cancelled, or moved to another kind. Those who wait for one come first, so that nobody is
offered what becomes free. Before that it is taken off sale, and people get a message if the organizer wrote
one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
from msgspec import UNSET

from veltrix.domain.event import EventSpec
from veltrix.domain.registration import ACTIVE, Registration, Seat
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.runner import AnyJobContext, JobContext
from veltrix.messaging.message_schemas import Texts
from veltrix.organizers.bulk.job_reports import ReportProgress
from veltrix.ports.system import Clock
from veltrix.schemas.registration_responses import time_of
from veltrix.web.problems import FaultAt, Problem, invalid_body

_LOOK_MS: Final = 1_000
_SENT: Final = ("sent", "stopped")
_TRIES: Final = 5


def check(spec: EventSpec, category: str, to: str | None) -> None:
    """Raise `Problem` unless this kind can end. `to` is the one to move to, None if tickets are cancelled."""
    kinds = {each.key: each.addon_to is not None for each in spec.categories}
    if category not in kinds:
        raise _unknown("/category", category, kinds)
    others = [key for key, is_addon in kinds.items() if is_addon == kinds[category] and key != category]
    if to is not None and to not in others:
        raise _unknown("/to", to, others)


def _unknown(field: str, given: str, known: Iterable[str]) -> Problem:
    return invalid_body(FaultAt(field, "no_category", {"given": given, "expected": ", ".join(known)}))


def concerns(found: Registration, category: str) -> bool:
    """Whether a registration has such a ticket or extra, or waits for one."""
    return found.status in ACTIVE and any(seat.category == category for seat in found.active_seats())


def requests_for(found: Registration, category: str, to: str) -> list[tuple[str, Any]]:
    """The requests that end its tickets of this kind; with `to`, they are moved there."""
    path = f"/v1/registrations/{found.id}"
    seats = [seat.number for seat in found.active_seats() if seat.category == category]
    if to:
        return [(f"{path}/move", {"seat": number, "category": to}) for number in seats]
    return [(f"{path}/cancel", {"seat": number}) for number in seats]


def give_back_minor(spec: EventSpec, found: Registration, category: str, to: str) -> int:
    """How much more money is to be given back to this registration than now."""
    if found.payment is UNSET:
        return 0
    target = spec.category(to)
    ending = {seat.number for seat in found.active_seats() if seat.category == category}

    def left_minor(seat: Seat) -> int:
        ends = seat.number in ending or (seat.addon is not UNSET and seat.addon.ticket in ending)
        if not ends:
            return seat.price_minor
        return target.price_minor if target is not None and seat.number in ending else 0

    paid_minor, now_minor = found.payment.paid_minor, found.total_minor()
    then_minor = sum(left_minor(seat) for seat in found.seats if seat.has_place) if now_minor else 0
    return max(0, paid_minor - then_minor) - max(0, paid_minor - now_minor)


class DiscontinuationProgress(ReportProgress):
    """Which parts of `TicketEndings.prepare` are done."""

    off_sale: bool = msgspec.field(default=False, name="closed")
    message_sent: bool = msgspec.field(default=False, name="told")


class TicketEndings:
    """What is done before the first ticket ends. Each part is safe to repeat."""

    def __init__(self, clock: Clock, requests: JobRequests) -> None:
        self._clock = clock
        self._requests = requests

    async def prepare(
        self,
        context: JobContext[object, DiscontinuationProgress],
        category: str,
        people: Mapping[str, str],
        texts: Texts | None,
    ) -> int | None:
        """Take it off sale, and write to people. Returns when to look again; None if tickets can end now."""
        progress = context.progress
        if not progress.off_sale:
            await self._take_off_sale(context, category)
            progress.off_sale = True
        if not texts or progress.message_sent:
            return None
        path = f"/v1/events/{context.event}/messages"
        message = {"to": people, "texts": texts, "send": {"when": "now"}}
        made = await self._requests.ask(context, "POST", path, message, key="message")
        view = await self._requests.ask(context, "GET", f"{path}/{made['message']['id']}")
        if view["message"]["status"] not in _SENT:  # it chooses people while it is sent
            return self._clock.now_ms() + _LOOK_MS
        progress.message_sent = True
        return None

    async def _take_off_sale(self, context: AnyJobContext, category: str) -> None:
        """End the sale of this kind, if it goes on."""
        path, now_ms = f"/v1/events/{context.event}", self._clock.now_ms()
        for turn in range(_TRIES):
            event = await self._requests.ask(context, "GET", path)
            kinds = event["categories"]
            (kind,) = (each for each in kinds if each["key"] == category)
            if kind.get("closes_at") and kind["closes_at"] <= time_of(now_ms):
                return
            kind["closes_at"] = time_of(now_ms)
            if kind.get("opens_at") and kind["opens_at"] >= kind["closes_at"]:
                kind["opens_at"] = None
            version, key = event["version"], f"off-sale-{turn}-{event['version']}"
            body = {"categories": kinds}
            try:
                await self._requests.ask(context, "PATCH", path, body, key=key, version=version)
            except Problem as problem:
                if problem.status not in (409, 412):  # somebody else changed the event
                    raise
            else:
                return
        raise Problem("overloaded")
