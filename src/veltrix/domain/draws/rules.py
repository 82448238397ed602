"""Rules for a draw: entries are verified, the list is fixed, the secret is revealed, and all are decided.

`rules/registering.py` makes the entries. Like applications, they have no seats, no charges and no waitlist
position. A draw goes on when registration is closed, and stops for good when its event is cancelled or over.
"""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.domain import draw_protocol, limits
from veltrix.domain.commands import (
    Actor,
    CloseDraw,
    ContinuePromotions,
    GiveUpBeacon,
    RevealDraw,
    VerifyEntry,
)
from veltrix.domain.draws.model import DrawPhase, DrawProgress, Entry
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.facts import DRAWN, MAILBOX_VERIFIED, FactKind
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.rules.admission import (
    closed_refusal,
    entries_refusal,
    mailbox_refusal,
    person_limit_refusal,
)
from veltrix.domain.rules.applications import admit, join_waitlist, take_free_seats
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import finished_refusal, next_event_version
from veltrix.domain.rules.lookup import find_any_registration, next_version, not_active
from veltrix.domain.rules.settlement import codes_have_uses_left

_SECRET: Final = re.compile(r"[0-9a-f]{64}")
_SIGNATURE: Final = re.compile(r"(?:[0-9a-f]{2})+")


def verify_entry(context: Context, body: VerifyEntry) -> Decided:
    """Put the entry on the list, or behind it if that is closed. After the draw it is a newcomer.

    What depends on other registrations is checked only now, so that nobody can use up or probe what belongs
    to an address that is not theirs.
    """
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    if registration.status is not RegistrationStatus.UNVERIFIED:
        return accepted() if registration.status in ACTIVE else not_active(registration)
    phase = context.event.event.draw_phase(context.now_ms)
    after = next_version(context, registration, status=RegistrationStatus.ENTERED)
    after.entry = Entry(body.mailbox, context.arrival, listed=phase is DrawPhase.OPEN)
    if phase is DrawPhase.OPEN:
        after.origin = UNSET  # one entry for each mailbox replaces the limit of unpaid seats
    else:
        after.arrival = context.arrival
        after.origin = after.origin and replace(after.origin, mailbox=body.mailbox, verified=True)
    if refusal := closed_refusal(context) or _verification_refusal(context, body, after):
        return refusal
    if phase is DrawPhase.DONE:
        return admit(context, after, MAILBOX_VERIFIED)
    return accepted(context.fact(FactKind.REGISTRATION_ENTERED, after))


def _verification_refusal(context: Context, body: VerifyEntry, after: Registration) -> Decided | None:
    if body.person != after.person:
        return refused(Refusal.VERSION_CONFLICT, "the contact's address has changed")
    if not codes_have_uses_left(context, after):
        return refused(Refusal.ACCESS_CODE_USED_UP, "others have used up the access code")
    if after.entry and after.entry.listed and body.mailbox in context.event.entries.mailboxes:
        return refused(Refusal.ALREADY_ENTERED, "this mailbox has an entry")
    priced = 0 if after.origin is UNSET else sum(ticket.price_minor > 0 for ticket in after.tickets())
    return (
        person_limit_refusal(context, after.person, len(after.tickets()))
        or entries_refusal(context)
        or mailbox_refusal(context, body.mailbox, priced)
    )


def close_draw(context: Context, body: CloseDraw) -> Decided:
    event, entries = context.event.event, context.event.entries
    if event.draw is not None:
        return accepted()
    if refusal := _not_running(event):
        return refusal
    if event.spec.draw is None or context.now_ms < event.spec.draw.closes_ms:
        return refused(Refusal.DRAW_NOT_DUE, "the time to enter is not over")
    round_number = draw_protocol.round_after(context.now_ms) if event.spec.draw.beacon else None
    draw = DrawProgress(context.now_ms, entries.listed, entries.list_hash(), round_number)
    return _progress(context, FactKind.DRAW_CLOSED, draw)


def give_up_beacon(context: Context, body: GiveUpBeacon) -> Decided:
    """Only the organizer may, because whoever gives up chooses between two results."""
    draw = context.event.event.draw
    if draw is not None and draw.given_up_ms is not None:
        return accepted()
    if refusal := _not_running(context.event.event):
        return refusal
    if draw is None or draw.give_up_from_ms is None or context.now_ms < draw.give_up_from_ms:
        return refused(Refusal.DRAW_NOT_DUE, "no round of the beacon is overdue")
    if context.envelope.actor is not Actor.ORGANIZER:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer gives up on the beacon")
    return _progress(context, FactKind.DRAW_BEACON_GIVEN_UP, replace(draw, given_up_ms=context.now_ms))


def reveal_draw(context: Context, body: RevealDraw) -> Decided:
    terms, draw = context.event.event.spec.draw, context.event.event.draw
    if draw is not None and draw.revealed_ms is not None:
        return accepted()
    if refusal := _not_running(context.event.event):
        return refusal
    if terms is None or draw is None:
        return refused(Refusal.DRAW_NOT_DUE, "the list is not fixed")
    is_secret = _SECRET.fullmatch(body.secret) is not None
    if not is_secret or draw_protocol.commitment(body.secret, terms.chain_hash) != terms.commitment:
        return refused(Refusal.INVALID_CHANGE, "the secret is not the one of the commitment")
    if draw.awaited_round is None and body.signature is not None:
        return refused(Refusal.INVALID_CHANGE, "the draw does not use the beacon")
    if draw.awaited_round is not None and not _SIGNATURE.fullmatch(body.signature or ""):
        return refused(Refusal.INVALID_CHANGE, f"the signature of round {draw.round} is missing")
    revealed = replace(draw, secret=body.secret, signature=body.signature, revealed_ms=context.now_ms)
    return _progress(context, FactKind.DRAW_REVEALED, revealed)


def continue_draw(context: Context, body: ContinuePromotions) -> Decided:
    """Decide the next entries. Promotions need no step: the decider makes them around every command."""
    if not is_drawing(context.event.event, context.now_ms):
        return accepted()
    return _decide_next(context, limits.DRAWN_PER_DECISION)


def is_drawing(event: Event, now_ms: int) -> bool:
    """Whether `continue_draw` has something to do."""
    is_revealed = event.draw is not None and event.draw.revealed_ms is not None
    return is_revealed and event.has_pending_draw and now_ms < event.spec.ends_ms()


def _decide_next(context: Context, most: int) -> Decided:
    """Treat the entry like a newcomer that arrives at its place, but let it wait whatever the limit."""
    event, draw = context.event, context.event.event.draw
    assert draw is not None, "it is revealed"
    turn = event.entries.next_turn(draw)
    if turn is None:
        finished = replace(draw, finished_ms=context.now_ms, last_seated_place=event.last_seated_place)
        return _progress(context, FactKind.DRAW_FINISHED, finished)
    before = event.registrations[turn.registration]
    assert before is not None and before.entry is not UNSET, "every undecided entry is loaded"
    after, entry = next_version(context, before), before.entry
    after.arrival, after.entry = turn.arrival, Entry(entry.mailbox, entry.arrival, entry.listed, turn.place)
    arriving = Context(context.state, event, context.envelope, turn.arrival, context.now_ms, False)
    fact = take_free_seats(arriving, after, DRAWN) or join_waitlist(arriving, after, DRAWN)
    return Decided([fact], then=partial(_decide_next, context, most - 1) if most > 1 else None)


def _not_running(event: Event) -> Decided | None:
    if event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "the event is a draft")
    return finished_refusal(event)


def _progress(context: Context, kind: FactKind, draw: DrawProgress) -> Decided:
    return accepted(context.event_fact(kind, next_event_version(context, draw=draw)))
