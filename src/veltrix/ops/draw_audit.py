"""Checks draws against `docs/api/draw-protocol.md`, using only the facts.

A draw first publishes the hash of a secret (the commitment), and later closes its list of entries. It then
picks a future round of a public randomness beacon, which emits one unpredictable signature per round. To be
sure that the round is in the future, the draw asks a relay (a server of the beacon) for the latest one.
Finally, the revealed secret, the list and that signature determine the order in which entries get seats.

The audit deliberately does not use the business rules' code, so that it can detect bugs there. `veltrix
audit` and the simulator both use it. Each check yields a message per problem.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.domain.draws.files import hash_of_list, hash_of_results, seats_requested_by
from veltrix.domain.events.event import Draw, DrawProgress, Event
from veltrix.domain.facts import DRAWN, LAPSED, Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import ACTIVE, SEATED, Entry, Registration, RegistrationStatus

SignatureCheck = Callable[[int, str], bool]
"""A function that verifies the randomness beacon's signature for a round."""


@dataclass(slots=True)
class _Draw:
    """The audit's state for one draw."""

    terms: Draw
    progress: DrawProgress | None = None
    """The draw's recorded state; None until the list is closed."""
    listed_entries: dict[str, Entry] = field(default_factory=dict)
    """The entries on the draw's list, by registration id."""
    undecided: dict[str, int] = field(default_factory=dict)
    """The arrival numbers of the entries without a result, by registration id."""
    drawn_order: list[str] = field(default_factory=list)
    """The registration ids in drawn order; empty until the secret is revealed."""
    winners: set[str] = field(default_factory=set)
    """The registration ids of the winners."""
    next_position: int = 0
    """The index in `drawn_order` of the next entry to be decided."""
    removed_count: int = 0
    """How many entries were permanently removed before the list closed."""
    last_arrival: int = -1
    """The arrival number (position in the event's queue) of the entry that was decided last."""


class DrawAudit:
    """Audits draws from the facts passed to `read`, which must be in order within each partition."""

    def __init__(self, is_valid_signature: SignatureCheck) -> None:
        self._is_valid_signature = is_valid_signature
        self._draws: dict[str, _Draw] = {}
        self.problems: list[str] = []
        self.finished_count = 0

    def read(self, numbered: NumberedFact) -> None:
        fact = numbered.fact
        if fact.event_after is not None:
            problems = self._read_event(fact, fact.event_after, numbered.log_time_ms)
        elif fact.registration is not None and fact.registration.entry is not UNSET:
            problems = _read_entry(self._draws.get(fact.event), fact, fact.registration)
        else:
            return
        for problem in problems:
            if len(self.problems) < limits.AUDIT_PROBLEMS_SHOWN:
                self.problems.append(f"fact {numbered.partition}-{numbered.seq} of {fact.event}: {problem}")

    def _read_event(self, fact: Fact, event: Event, now_ms: int) -> Iterator[str]:
        terms = event.spec.draw
        progress = event.draw
        draw = self._draws.get(event.id)
        is_commitment_final = draw is not None and (draw.listed_entries or draw.progress is not None)
        if (
            draw is not None
            and is_commitment_final
            and (terms is None or terms.commitment != draw.terms.commitment)
        ):
            yield "the commitment changed after the first entry"
        if terms is None:
            return
        draw = self._draws.setdefault(event.id, _Draw(terms))
        previous, draw.terms, draw.progress = draw.progress, terms, progress
        if progress is None:
            return
        if fact.kind is FactKind.DRAW_CLOSED:
            if previous is None:
                yield from _check_closing(draw, progress, now_ms)
            else:
                yield "the list was fixed twice"
        elif fact.kind is FactKind.DRAW_ROUND_FIXED and previous is not None and previous.awaits_relay:
            expected_round = protocol.deciding_round(now_ms, progress.latest_round or 0)
            if (progress.list_hash, progress.round) != (previous.list_hash, expected_round):
                yield f"round {progress.round} does not follow from the time and the relay's latest round"
        elif previous is None or (previous.list_hash, previous.round) != (progress.list_hash, progress.round):
            yield "the list or the round changed after closing"
        elif fact.kind is FactKind.DRAW_REVEALED:
            if previous.secret is None:
                yield from self._check_reveal(draw, progress)
            else:
                yield "a second reveal"
        elif fact.kind is FactKind.DRAW_FINISHED:
            yield from _check_results(draw, progress)
            # Forget the entries of the finished draw.
            self._draws[event.id] = _Draw(terms, progress)
            self.finished_count += 1

    def _check_reveal(self, draw: _Draw, progress: DrawProgress) -> Iterator[str]:
        secret = progress.secret or ""
        signature = progress.signature
        if protocol.commitment(secret, draw.terms.chain_hash) != draw.terms.commitment:
            yield "the secret is not the one of the commitment"
        # The draw uses no beacon, or the organizer gave up waiting for it.
        if progress.round is None or progress.given_up_ms is not None:
            if signature is not None:
                yield "a draw without the beacon has a signature"
        elif signature is None or not self._is_valid_signature(progress.round, signature):
            yield f"the signature is not that of round {progress.round}"
        registration_by_entry = {
            protocol.entry_id(registration_id): registration_id for registration_id in draw.listed_entries
        }
        seed = protocol.seed(secret, progress.list_hash, signature)
        draw.drawn_order = [
            registration_by_entry[entry] for entry in protocol.drawn_order(seed, registration_by_entry)
        ]


def _check_closing(draw: _Draw, progress: DrawProgress, now_ms: int) -> Iterator[str]:
    list_hash = hash_of_list(draw.listed_entries, progress.pools or (), progress.removals)
    if (progress.entries, progress.list_hash) != (len(draw.listed_entries), list_hash):
        yield f"the list is not that of the {len(draw.listed_entries)} entries"
    if len({entry.mailbox for entry in draw.listed_entries.values()}) != len(draw.listed_entries):
        yield "a mailbox is on the list twice"
    # The list publishes how many entries were withdrawn, cancelled or erased (the reasons in `SKIPPED`).
    if (
        progress.removals
        and sum(progress.removals[reason] for reason in protocol.SKIPPED) != draw.removed_count
    ):
        yield f"the list does not count the {draw.removed_count} entries that were removed"
    if now_ms < draw.terms.closes_ms:
        yield "the list was fixed before its time"
    if progress.round != (protocol.round_after(now_ms) if draw.terms.beacon else None):
        yield f"round {progress.round} does not follow from the time of closing"


def _check_results(draw: _Draw, progress: DrawProgress) -> Iterator[str]:
    if draw.undecided:
        yield f"the draw left out {min(draw.undecided)}"
    if not progress.pools:  # the list names no seats, so the winners cannot be recomputed
        return
    hashes = (
        hash_of_list(draw.listed_entries, progress.pools, progress.removals),
        hash_of_results(draw.listed_entries),
    )
    if hashes != (progress.list_hash, progress.results_hash):
        yield "the entries do not match the published files"
    requests = {
        registration_id: seats_requested_by(entry, progress.pools)
        for registration_id, entry in draw.listed_entries.items()
    }
    withdrawn = {
        registration_id for registration_id, entry in draw.listed_entries.items() if entry.withdrew_late
    }
    # Only entries that got a `place`, or withdrew after closing, take their turn. The latter use up seats but
    # do not win.
    order = (
        registration_id
        for registration_id in draw.drawn_order
        if draw.listed_entries[registration_id].place or registration_id in withdrawn
    )
    seats = tuple(pool.seats for pool in progress.pools)
    if draw.winners != protocol.winners(order, seats, requests) - withdrawn:
        yield "the winners do not follow from the list"


def _read_entry(draw: _Draw | None, fact: Fact, registration: Registration) -> Iterator[str]:
    registration_id, entry = registration.id, registration.entry
    assert entry is not UNSET
    if draw is None:
        yield f"{registration_id} is an entry without a draw"
        return
    # A winning entry counts as a winner even if it expires (`LAPSED`) at the moment it is drawn.
    is_lapsed_winner = fact.reason == LAPSED and registration_id in draw.undecided
    if fact.reason == DRAWN or is_lapsed_winner:
        yield from _check_decision_order(draw, registration, entry.place)
        if entry.listed and (registration.status in SEATED or is_lapsed_winner):
            draw.winners.add(registration_id)
    if entry.listed and (draw.progress is None or registration_id in draw.listed_entries):
        draw.listed_entries[registration_id] = entry
    elif draw.progress is None:
        # The list is still open. An entry that must verify its address again may return to the list.
        was_listed = draw.listed_entries.pop(registration_id, None) is not None
        if was_listed and registration.status is not RegistrationStatus.UNVERIFIED:
            draw.removed_count += 1
    elif draw.progress.finished_ms is None and entry.listed != (registration_id in draw.listed_entries):
        yield f"{registration_id} joined or left the list after closing"
    if registration.status is RegistrationStatus.ENTERED:
        draw.undecided[registration_id] = registration.arrival
        return
    was_undecided = draw.undecided.pop(registration_id, None) is not None
    if was_undecided and fact.reason != DRAWN and registration.status in ACTIVE:
        yield f"{registration_id} became {registration.status} without being drawn"


def _check_decision_order(draw: _Draw, registration: Registration, place: int | None) -> Iterator[str]:
    """Check that listed entries are decided in drawn order and before unlisted ones, and that arrival
    numbers increase.
    """
    registration_id = registration.id
    order = draw.drawn_order
    if draw.progress is None or draw.progress.revealed_ms is None:
        yield f"{registration_id} was drawn before the reveal"
    if registration_id not in draw.undecided:
        yield f"{registration_id} was drawn twice, or is no entry"
        return
    while draw.next_position < len(order) and order[draw.next_position] not in draw.undecided:
        draw.next_position += 1
    if draw.next_position < len(order):
        if (registration_id, place) != (order[draw.next_position], draw.next_position + 1):
            yield (
                f"{registration_id} got place {place}, but {order[draw.next_position]} is "
                f"next, at {draw.next_position + 1}"
            )
    elif place is not None or registration.arrival != draw.undecided[registration_id]:
        yield f"{registration_id} is not on the list, and did not keep its position"
    if registration.arrival <= draw.last_arrival:
        yield f"{registration_id} is lined up before an entry that was drawn earlier"
    draw.last_arrival = registration.arrival
