"""Shows the state of an event's draw, which gives out tickets in a random order.

A draw normally waits for a number from the beacon, a public source of randomness. If the beacon does not
respond, the organizer can run the draw without it.
"""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.events.event import DrawPhase, Event
from veltrix.features.events.draw_proof import DrawProof
from veltrix.features.registrations.summaries import EventSummary
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients, has_confirmed
from veltrix.pages.console.common.events import count_draw_tickets, read_event, ticket_type_titles
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.ticket_types import ticket_types
from veltrix.pages.site.common.draw_paths import draw_page_path
from veltrix.ports.access import Scope


class DrawCounts(NamedTuple):
    """The numbers of undecided entries, of tickets they request, and of unverified entries."""

    entries: int
    tickets: int
    unverified: int


class DrawCard(NamedTuple):
    """The draw panel of the event's overview page."""

    sentences: list[str]
    counts: DrawCounts | None
    """The entry counts; None after the draw, and while the totals are being computed."""
    proof_path: str
    """The path of the public page on which the draw can be verified."""
    is_done: bool
    is_running: bool
    """Whether entries have closed and the result is expected shortly."""


def draw_card(
    visitor: Visitor, event: EventOut, domain_event: Event, totals: EventSummary | None
) -> DrawCard | None:
    """Build the draw panel; None if there is no draw, or the event was cancelled or ended before it."""
    now_ms = visitor.fmt.now_ms
    phase = domain_event.draw_phase(now_ms)
    is_done = phase is DrawPhase.DONE
    if not (is_done or domain_event.has_pending_draw):
        return None
    counts = None
    if totals and not is_done:
        statuses = totals.registrations
        counts = DrawCounts(
            statuses.get("entered", 0), count_draw_tickets(event, totals), statuses.get("unverified", 0)
        )
    is_running = phase in (DrawPhase.CLOSED, DrawPhase.DRAWING) and not domain_event.is_beacon_overdue(now_ms)
    return DrawCard(
        _sentences(visitor, domain_event), counts, draw_page_path(domain_event), is_done, is_running
    )


def requested_by_type(visitor: Visitor, event: EventOut, totals: EventSummary) -> list[tuple[str, int]]:
    """Return the title and the requested quantity of each ticket type or add-on in the pending draw."""
    requested = totals.draw.requested if totals.draw else {}
    titles = ticket_type_titles(visitor, event)
    counts = ((ticket, sum(requested.get(key, 0) for key in ticket.keys)) for ticket in ticket_types(event))
    return [(titles[ticket.key], count) for ticket, count in counts if count]


def _sentences(visitor: Visitor, event: Event) -> list[str]:
    words = visitor.text["draw"]
    fmt = visitor.fmt
    draw_settings = event.spec.draw
    progress = event.draw
    assert draw_settings is not None, "the event has a draw"
    zone = event.spec.time_zone
    # `given_up_ms` is set once the draw has stopped waiting for the beacon.
    has_beacon = draw_settings.beacon and not (progress and progress.given_up_ms)
    if progress and progress.finished_ms:
        time = fmt.when(progress.finished_ms, zone, short=True)
        last_winning_rank = progress.last_seated_place
        sentences = [
            words["done" if progress.entries else "done_zero"].format(count=progress.entries, time=time)
        ]
        if last_winning_rank:
            sentences.append(words["last_seated"].format(count=last_winning_rank))
    elif event.draw_phase(fmt.now_ms) is DrawPhase.OPEN:
        sentences = [words["open"].format(time=fmt.when(draw_settings.closes_ms, zone, short=True))]
    elif has_beacon and not (progress and progress.revealed_ms):
        sentences = [words["overdue" if event.is_beacon_overdue(fmt.now_ms) else "waiting"]]
    else:
        sentences = [words["drawing"]]
    return sentences if has_beacon else [*sentences, words["without_beacon"]]


class DrawPages(PageGroup):
    @console_page("GET", "/events/{event}/give-up-beacon", "askToGiveUpBeacon", Scope.WRITE)
    async def question(self, visitor: Visitor) -> HttpResponse:
        return await _ask_to_give_up(visitor)

    @console_form("/events/{event}/give-up-beacon", "drawWithoutBeacon", Scope.WRITE)
    async def give_up(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Run the draw without the beacon, unless the beacon has responded in the meantime."""
        event = await read_event(visitor)
        if not (has_confirmed(fields) and await _awaits_beacon(visitor, event)):
            return await _ask_to_give_up(visitor)
        await visitor.api.post(f"/v1/events/{event.id}/draw/give-up-beacon", key=fields.get("key", ""))
        return visitor.redirect(f"/console/events/{event.id}", "beacon_given_up")


async def _awaits_beacon(visitor: Visitor, event: EventOut) -> bool:
    """Return whether the draw has closed and still waits for the beacon's random number."""
    if event.draw is None or event.status == "draft":
        return False
    proof = await visitor.api.read(DrawProof, f"/v1/events/{event.id}/draw")
    # `chain_hash` identifies the beacon, and the secret is revealed only when the draw runs.
    return bool(proof.chain_hash and proof.closed_at) and proof.secret is None and proof.given_up_at is None


async def _ask_to_give_up(visitor: Visitor) -> HttpResponse:
    event = await read_event(visitor)
    overview = f"/console/events/{event.id}"
    if not await _awaits_beacon(visitor, event):
        return visitor.redirect(overview)
    entries = await count_recipients(visitor, event, ["entered"])
    note = visitor.text["draw"]["decides"].format(count=entries)
    return ask_confirmation(
        visitor, event, {"key": visitor.new_key()}, "give_up_beacon", entries, note, back_url=overview
    )
