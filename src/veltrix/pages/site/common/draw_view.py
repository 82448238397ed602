"""View models and status texts for a draw, which allocates tickets at random, on event and order pages.

Until a deadline, each order is only an entry in the draw. It gets on the list of participants (`listed`) if
it is placed, and its e-mail address verified, in time. The draw then gives each listed entry a random rank
(`place`), optionally using a public source of randomness, the beacon. Seats go to the entries in rank order,
and those who get none may move up from the waitlist later.

`event.spec.draw` has the draw's settings, and `event.draw` its progress.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain.draws.protocol import EntryOutcome, entry_id, short_entry
from veltrix.domain.events.event import DrawPhase, Event, EventSpec, EventStatus
from veltrix.domain.notices import drawn_place
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, RegistrationStatus
from veltrix.formats.encoding.wire import rfc3339
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import event_moment
from veltrix.formats.texts import texts
from veltrix.pages.site.common.draw_paths import draw_page_path

BEFORE_RESULT: Final = frozenset({RegistrationStatus.UNVERIFIED, RegistrationStatus.ENTERED})


class DrawView(NamedTuple):
    """A draw on the event page."""

    is_open: bool
    is_done: bool
    closes: str
    """The formatted entry deadline."""
    has_beacon: bool
    path: str
    """The path of the page that explains the draw."""


class FollowedDraw(NamedTuple):
    """The draw's state at render time. `draw_follow.js` compares it with the API response at `path`."""

    path: str
    phase: DrawPhase
    closes_at: str


class EntryView(NamedTuple):
    """The values that the order page shows about a draw entry."""

    code: str
    """The entry's short public id; empty unless the entry is on the list of participants."""
    time: str
    """The entry deadline; empty once it has passed."""
    place: str
    """The rank that the entry drew; empty before the draw."""
    entries: str
    """The total number of entries."""
    has_won: bool
    has_moved_up: bool
    """Whether the entry did not win, but got seats later."""
    why_waiting: str
    """The explanation for a waitlisted result."""
    is_drawn: bool
    is_withdrawn: bool
    followed: FollowedDraw | None


def draw_view(event: Event, fmt: Formatter) -> DrawView | None:
    draw = event.spec.draw
    if draw is None:
        return None
    phase = event.draw_phase(fmt.now_ms)
    closes = event_moment(min(draw.closes_ms, _registration_ends_ms(event.spec)), event.spec, fmt)
    return DrawView(
        is_open=phase is DrawPhase.OPEN,
        is_done=phase is DrawPhase.DONE,
        closes=closes,
        has_beacon=draw.beacon,
        path=draw_page_path(event),
    )


def _registration_ends_ms(spec: EventSpec) -> int:
    return max(
        (window.closes_ms or spec.effective_end_ms() for window in spec.windows),
        default=spec.effective_end_ms(),
    )


def awaits_draw(event: Event) -> bool:
    """Return whether the event has an unfinished draw, which makes free seats and the waitlist irrelevant."""
    return event.spec.draw is not None and (event.draw is None or event.draw.finished_ms is None)


def followed_draw(event: Event, now_ms: int) -> FollowedDraw | None:
    if event.spec.draw is None or not event.has_pending_draw:
        return None
    closes_ms = event.spec.draw.closes_ms
    is_open = event.draw_phase(now_ms) is DrawPhase.OPEN
    phase = DrawPhase.OPEN if is_open else DrawPhase.CLOSED
    return FollowedDraw(path=f"/v1/events/{event.id}/draw", phase=phase, closes_at=rfc3339(closes_ms))


def has_won(registration: Registration, event: Event) -> bool:
    """Return whether the holder got seats in the draw itself, not from the waitlist or by a ticket
    transfer.
    """
    entry = registration.entry
    progress = event.draw
    if (
        not (entry and entry.place and progress)
        or registration.status not in SEATED
        or registration.is_passed_on
    ):
        return False
    if entry.outcome:
        return entry.outcome is EntryOutcome.WON
    # Draws of protocol version 1 store no outcome. Their winners are those who have seats while the draw runs
    # or, afterwards, rank no lower than the last winner.
    return progress.finished_ms is None or entry.place <= (progress.last_seated_place or 0)


def entry_view(registration: Registration, event: Event, fmt: Formatter) -> EntryView | None:
    draw = event.spec.draw
    entry = registration.entry
    progress = event.draw
    if draw is None or not entry or event.status is EventStatus.CANCELLED:
        return None
    is_open = event.draw_phase(fmt.now_ms) is DrawPhase.OPEN
    rank = drawn_place(registration)
    entry_texts = texts(fmt.language, "pages")["entry"]
    why_waiting = ""
    is_winner = has_won(registration, event)
    # The last rank that got seats. Until the draw has finished, the entry's own rank stands in for it.
    last_winning_rank = (progress.last_seated_place or 0) if progress and progress.finished_ms else rank
    if rank and registration.status is RegistrationStatus.WAITLISTED:
        # If a worse rank still won, seats were left at this entry's turn, but too few for its tickets.
        seats_ran_out = 0 < last_winning_rank < rank
        why_waiting = entry_texts["last_seated" if seats_ran_out else "too_few"].format(
            place=fmt.count(last_winning_rank)
        )
    return EntryView(
        code=short_entry(entry_id(registration.id)) if entry.listed else "",
        time=event_moment(draw.closes_ms, event.spec, fmt) if is_open else "",
        place=fmt.count(rank) if rank and registration.status in ACTIVE else "",
        entries=fmt.count(progress.entries) if progress else "",
        has_won=is_winner,
        has_moved_up=bool(rank)
        and registration.status in SEATED
        and not (is_winner or registration.is_passed_on),
        why_waiting=why_waiting,
        is_drawn=progress is not None and progress.revealed_ms is not None,
        is_withdrawn=bool(entry.withdrew_late),
        followed=followed_draw(event, fmt.now_ms) if registration.status in BEFORE_RESULT else None,
    )


def is_withdrawn_entry(registration: Registration, event: Event) -> bool:
    """Return whether the entry was cancelled before the draw decided it."""
    entry = registration.entry
    finished_ms = event.draw and event.draw.finished_ms
    if registration.status is not RegistrationStatus.CANCELLED or not entry or entry.place:
        return False
    # An unlisted entry never gets a rank, so only the time of its cancellation tells.
    return entry.listed or not finished_ms or registration.changed_ms <= finished_ms


def ended_entry_heading(registration: Registration, language: str) -> str:
    """Return the heading that says whether the entrant or the organizer ended the entry."""
    entry = registration.entry
    by_organizer = entry and EntryOutcome.CANCELLED in (entry.outcome, entry.removal)
    return str(texts(language, "pages")["entry"]["removed" if by_organizer else "withdrawn"])


def refused_entry_status(refusal: str, language: str) -> tuple[str, str]:
    """Return the heading and explanation for an entry that ended because its confirmation was refused."""
    explanation = texts(language, "problems")[refusal]["detail"]
    return texts(language, "pages")["entry"]["refused"], explanation


def entry_status(registration: Registration, event: Event, fmt: Formatter) -> tuple[str, str]:
    """Return the heading and explanation for an order that awaits its confirmation or the draw's result."""
    text = texts(fmt.language, "pages")
    draw = event.spec.draw
    entry_texts = text["entry"]
    phase = event.draw_phase(fmt.now_ms)
    if event.status is EventStatus.ENDED:
        return text["status_over"], ""
    if registration.status is RegistrationStatus.UNVERIFIED:
        if draw is not None and phase is DrawPhase.OPEN:
            time = event_moment(draw.closes_ms, event.spec, fmt)
            return text["mail_code_heading"], entry_texts["not_yet"].format(time=time)
        return text["mail_code_heading"], "" if draw is None else entry_texts["confirm_late"]
    if not (registration.entry and registration.entry.listed):
        return entry_texts["late"], entry_texts["late_lead"]
    if registration.entry.withdrew_late:
        return entry_texts["withdrawn"], entry_texts["withdrawn_later"]
    if phase is DrawPhase.OPEN:
        return entry_texts["entered"], ""
    if event.is_beacon_overdue(fmt.now_ms):
        return entry_texts["entered"], entry_texts["overdue_lead"]
    # `given_up_ms` is set once the draw has stopped waiting for the beacon.
    has_given_up = event.draw is not None and event.draw.given_up_ms is not None
    awaits_beacon = phase is DrawPhase.CLOSED and draw is not None and draw.beacon and not has_given_up
    return entry_texts["entered"], entry_texts["beacon_lead" if awaits_beacon else "drawing_lead"]
