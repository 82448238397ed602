"""Rules for the steps of a draw, which allots tickets at random in a way that anybody can verify.

The order of the entries depends on a secret, whose hash (the commitment) is published in advance, and
optionally on a beacon: a public service that publishes an unpredictable signature in numbered rounds.

1. `close_draw` freezes the list of entries.
2. `fix_round` chooses a future round, so nobody can know the result yet.
3. `confirm_publication` records that the list and the round are public.
4. `reveal_draw` records the secret and the round's signature, which determine the order.
5. `continue_draw` gives each entry seats or a waitlist position in that order.

`event.spec.draw` holds the organizer's settings, and `event.draw` the progress since step 1. Repeating a
completed step is accepted and changes nothing.
"""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Cancel,
    CloseDraw,
    ConfirmPublication,
    ContinuePromotions,
    FixRound,
    GiveUpBeacon,
    RevealDraw,
)
from veltrix.domain.draws import protocol
from veltrix.domain.draws.files import hash_of_list, hash_of_results
from veltrix.domain.draws.model import DrawnPool, DrawProgress, Entry
from veltrix.domain.draws.protocol import EntryOutcome
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import DRAWN, FactKind
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.cancelling import cancel
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import finished_refusal, next_event_version
from veltrix.domain.rules.granting import join_waitlist, seat_winner
from veltrix.domain.rules.lookup import next_version
from veltrix.domain.state import EventState
from veltrix.domain.waitlist_promotion import wins_seats

_SECRET: Final = re.compile(r"[0-9a-f]{64}")
_SIGNATURE: Final = re.compile(r"(?:[0-9a-f]{2})+")


def close_draw(context: Context, body: CloseDraw) -> StepResult:
    event = context.event
    entries = context.event_state.entries
    if event.draw is not None:
        return accepted()
    if refusal := _not_running_refusal(event):
        return refusal
    if event.spec.draw is None or context.now_ms < event.spec.draw.closes_ms:
        return refused(Refusal.DRAW_NOT_DUE, "the time to enter is not over")
    round_number = protocol.round_after(context.now_ms) if event.spec.draw.beacon else None
    # Depending on its protocol, a draw freezes the free seats of each pool and the counts of removed entries.
    # Later steps recognize a draw that proves its winners by its `pools`.
    pools = _drawn_pools(context.event_state) if event.spec.draw.proves_winners else ()
    removals = context.event_state.counters.removals if event.spec.draw.publishes_removals else UNSET
    list_hash = hash_of_list(entries.listed, pools, removals, entries.public_ids.__getitem__)
    progress = DrawProgress(
        closed_ms=context.now_ms,
        entries=len(entries.listed),
        list_hash=list_hash,
        round=round_number,
        pools=pools or UNSET,
        removals=removals,
    )
    return _record_progress(context, FactKind.DRAW_CLOSED, progress)


def _drawn_pools(event: EventState) -> tuple[DrawnPool, ...]:
    """Return the free and taken seats of each pool that tickets use. Add-on pools are not in the proof."""
    spec = event.event.spec
    keys = {
        key for ticket_type in spec.ticket_types if ticket_type.addon_to is None for key in ticket_type.pools
    }
    return tuple(
        DrawnPool(pool.key, event.pools[pool.key].free, event.pools[pool.key].taken)
        for pool in spec.pools
        if pool.key in keys
    )


def fix_round(context: Context, body: FixRound) -> StepResult:
    progress = context.event.draw
    # The round is chosen once a relay (a server of the beacon) has reported its latest round.
    if progress is None or not progress.awaits_relay:
        return accepted()
    round_number = protocol.deciding_round(context.now_ms, body.latest_round)
    fixed = replace(
        progress, round=round_number, latest_round=body.latest_round, round_fixed_ms=context.now_ms
    )
    return _not_running_refusal(context.event) or _record_progress(context, FactKind.DRAW_ROUND_FIXED, fixed)


def confirm_publication(context: Context, body: ConfirmPublication) -> StepResult:
    """Record when the draw's list was published.

    The time of an earlier step does not prove that: `now_ms` is when a command was logged, and during an
    outage the command takes effect much later.
    """
    progress = context.event.draw
    if progress is None or not progress.awaits_publication:
        return accepted()
    published = replace(progress, published_ms=context.now_ms)
    return _not_running_refusal(context.event) or _record_progress(
        context, FactKind.DRAW_PUBLISHED, published
    )


def give_up_beacon(context: Context, body: GiveUpBeacon) -> StepResult:
    """Continue without an overdue beacon round.

    The secret alone gives a different result, so only the organizer may make this choice.
    """
    progress = context.event.draw
    if progress is not None and progress.given_up_ms is not None:
        return accepted()
    if refusal := _not_running_refusal(context.event):
        return refusal
    if progress is None or progress.give_up_from_ms is None or context.now_ms < progress.give_up_from_ms:
        return refused(Refusal.DRAW_NOT_DUE, "no round of the beacon is overdue")
    if context.envelope.actor is not Actor.ORGANIZER:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer gives up on the beacon")
    return _record_progress(
        context, FactKind.DRAW_BEACON_GIVEN_UP, replace(progress, given_up_ms=context.now_ms)
    )


def reveal_draw(context: Context, body: RevealDraw) -> StepResult:
    settings = context.event.spec.draw
    progress = context.event.draw
    if progress is not None and progress.revealed_ms is not None:
        return accepted()
    if refusal := _not_running_refusal(context.event):
        return refusal
    if settings is None or progress is None:
        return refused(Refusal.DRAW_NOT_DUE, "the list is not fixed")
    if progress.awaits_relay:
        return refused(Refusal.DRAW_NOT_DUE, "the round is not fixed")
    is_well_formed = _SECRET.fullmatch(body.secret) is not None
    if not is_well_formed or protocol.commitment(body.secret, settings.chain_hash) != settings.commitment:
        return refused(Refusal.INVALID_CHANGE, "the secret is not the one of the commitment")
    if progress.awaited_round is None and body.signature is not None:
        return refused(Refusal.INVALID_CHANGE, "the draw does not use the beacon")
    if progress.awaited_round is not None and not _SIGNATURE.fullmatch(body.signature or ""):
        return refused(Refusal.INVALID_CHANGE, f"the signature of round {progress.round} is missing")
    revealed = replace(progress, secret=body.secret, signature=body.signature, revealed_ms=context.now_ms)
    # A draw that proves its winners (`pools`) counts as published at the latest when it is revealed.
    if progress.pools and progress.published_ms is UNSET:
        revealed = replace(revealed, published_ms=context.now_ms)
    return _record_progress(context, FactKind.DRAW_REVEALED, revealed)


def continue_draw(context: Context, body: ContinuePromotions) -> StepResult:
    """Decide the next batch of entries. The caller handles the command's other job, waitlist promotions."""
    if not is_drawing(context.event, context.now_ms):
        return accepted()
    return _decide_next(context, limits.DRAWN_PER_DECISION)


def is_drawing(event: Event, now_ms: int) -> bool:
    """Whether `continue_draw` has something to do."""
    is_revealed = event.draw is not None and event.draw.revealed_ms is not None
    return is_revealed and event.has_pending_draw and not event.spec.has_ended(now_ms)


def _decide_next(context: Context, max_entries: int) -> StepResult:
    """Decide the next entry: it wins seats or joins the waitlist, even if the waitlist is full.

    The result's `then` decides the following entry, once this entry's change has been applied.
    """
    event = context.event_state
    progress = context.event.draw
    assert progress is not None, "only a revealed draw is continued"
    turn = event.entries.next_turn(progress)
    if turn is None:
        finished = replace(
            progress, finished_ms=context.now_ms, last_seated_place=event.counters.last_seated_place or None
        )
        if progress.pools:
            results_hash = hash_of_results(event.entries.listed, event.entries.public_ids.__getitem__)
            finished = replace(finished, results_hash=results_hash)
        return _record_progress(context, FactKind.DRAW_FINISHED, finished)
    before = event.registrations[turn.registration]
    assert before is not None and before.entry is not UNSET, "every undecided entry is loaded"
    after = next_version(context, before)
    entry = before.entry
    # The waitlist is sorted by `arrival`, so the entry gets the arrival number of its drawn rank.
    entry_context = Context(
        context.state, event, context.envelope, turn.arrival, context.now_ms, by_registrant=False
    )
    needed_seats = event.need_of(tuple(ticket.ticket_type for ticket in after.tickets()))
    outcome = entry.outcome
    # A verifiable draw uses the capacities frozen at closing, so that anybody can recompute the winners.
    if progress.pools and entry.listed:
        wins = event.entries.fits(needed_seats, progress.pools)
        outcome = EntryOutcome.WON if wins else EntryOutcome.WAITLISTED
    else:
        wins = wins_seats(event, needed_seats, turn.arrival)
    next_step = partial(_decide_next, context, max_entries - 1) if max_entries > 1 else None
    # An entry that was withdrawn after closing is on the frozen list, so it takes its turn and is then
    # cancelled. Any seats that it won go to the waitlist after the draw.
    if entry.withdrew_late:
        (cancellation,) = cancel(context, Cancel(before.id)).facts
        assert cancellation.registration is not None
        cancellation.registration.entry = replace(entry, outcome=outcome)
        return StepResult([cancellation], then=next_step)
    after.arrival = turn.arrival
    after.entry = Entry(
        entry.mailbox,
        entry.arrival,
        entry.listed,
        place=turn.rank,
        refusal=UNSET,
        need=entry.need,
        outcome=outcome,
    )
    decide = seat_winner if wins else join_waitlist
    fact = decide(entry_context, after, DRAWN)
    return StepResult([fact], then=next_step)


def _not_running_refusal(event: Event) -> StepResult | None:
    if event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "the event is a draft")
    return finished_refusal(event)


def _record_progress(context: Context, kind: FactKind, draw: DrawProgress) -> StepResult:
    return accepted(context.event_fact(kind, next_event_version(context, draw=draw)))
