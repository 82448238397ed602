"""Checks that each entry of a draw is decided once, as the draw protocol prescribes.

When a draw closes, its list of entries is fixed and published. The ranking then follows from that list, a
secret, and the signature of a public randomness beacon. The checks replay the facts of a test run.
`DrawAudit` shares its implementation with the production code, so this module also reimplements the protocol
from `docs/api/draw-protocol.md` to find bugs in the shared code.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256

from veltrix.domain.draws.model import DrawProgress
from veltrix.domain.draws.protocol import QUICKNET, Removal
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import DRAWN, ERASURE, FactKind, NumberedFact
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus
from veltrix.ops.draw_audit import DrawAudit, SignatureCheck
from veltrix.ports.notification.notices import Notice


def check_draws(facts: Iterable[NumberedFact], is_valid_signature: SignatureCheck) -> list[str]:
    """Audit the draws of one partition. `capacity.py` checks that they neither oversell nor skip an entry."""
    audit = DrawAudit(is_valid_signature)
    for numbered in facts:
        audit.read(numbered)
    return audit.problems


@dataclass(frozen=True, slots=True)
class ClosedEntryList:
    """A draw's entry list at closing: the text of the published `file`, and the registrations by id."""

    file: str
    entries: Mapping[str, Registration]


def expected_order(registrations: Iterable[str], file: str, secret: str, signature: str | None) -> list[str]:
    """Return the registration ids in the order in which the protocol draws them."""
    randomness = bytes(32) if signature is None else _hash(bytes.fromhex(signature))
    seed = _hash(b"veltrix-draw-1:seed:", bytes.fromhex(secret), _hash(file.encode()), randomness)
    return sorted(registrations, key=lambda registration_id: _hash(seed, _entry_hash(registration_id)))


def _entry_hash(registration: str) -> bytes:
    return _hash(b"veltrix-draw-1:entry:", registration.encode())


def _hash(*parts: bytes) -> bytes:
    return sha256(b"".join(parts)).digest()


def closed_entry_lists(facts: Iterable[NumberedFact]) -> dict[str, ClosedEntryList]:
    """Return the entry list of each closed draw, by event id."""
    latest: dict[str, dict[str, Registration]] = defaultdict(dict)
    entered_ms: dict[str, int] = {}
    lists: dict[str, ClosedEntryList] = {}
    for numbered in facts:
        fact = numbered.fact
        if fact.registration is not None:
            latest[fact.event][fact.registration.id] = fact.registration
            if fact.kind is FactKind.REGISTRATION_ENTERED:
                entered_ms[fact.registration.id] = numbered.log_time_ms
        elif fact.kind is FactKind.DRAW_CLOSED and fact.event_after and fact.event_after.spec.draw:
            draw_settings = fact.event_after.spec.draw
            orders = latest[fact.event].values()
            entries = {
                order.id: order
                for order in orders
                if order.status is RegistrationStatus.ENTERED
                and entered_ms[order.id] < draw_settings.closes_ms
            }
            file = _list_file(fact.event_after.spec, orders, entries)
            draw = fact.event_after.draw
            # The file's first line counts the entries that were removed before closing, by reason.
            if draw and draw.removals:  # `DrawAudit` checks the sum of these counts
                file = f"removed {','.join(str(draw.removals[removal]) for removal in Removal)}\n{file}"
            lists[fact.event] = ClosedEntryList(file, entries)
    return lists


def _list_file(spec: EventSpec, orders: Iterable[Registration], entries: Mapping[str, Registration]) -> str:
    """Build the list file: free seats, seats taken outside the draw, and each entry's request, per pool."""
    pools_of = {ticket_type.key: ticket_type.pools for ticket_type in spec.ticket_types}
    non_addon_types = [ticket_type for ticket_type in spec.ticket_types if ticket_type.addon_to is None]
    ticket_pools = {pool for ticket_type in non_addon_types for pool in ticket_type.pools}
    capacities = Counter({pool.key: pool.capacity for pool in spec.pools if pool.key in ticket_pools})
    seated_tickets = [
        ticket for order in orders if order.status in SEATED for ticket in order.items if ticket.has_place
    ]
    taken = Counter(pool for ticket in seated_tickets for pool in pools_of[ticket.ticket_type])
    rows = {"seats": capacities - taken, "outside": taken}
    for registration_id in sorted(entries, key=_entry_hash):
        tickets = entries[registration_id].tickets()
        rows[_entry_hash(registration_id).hex()] = Counter(
            pool for ticket in tickets for pool in pools_of[ticket.ticket_type]
        )
    return "".join(
        f"{name} {','.join(str(row[pool]) for pool in capacities)}\n" for name, row in rows.items()
    )


def check_places(
    facts: Iterable[NumberedFact], lists: Mapping[str, ClosedEntryList], signature_of: Callable[[int], str]
) -> Iterator[str]:
    """Check each entry's rank (`place`). `signature_of` returns the signature of a beacon round."""
    places: dict[str, int] = {}
    for numbered in facts:
        fact = numbered.fact
        registration = numbered.fact.registration
        if fact.kind is FactKind.DRAW_REVEALED and fact.event_after and (draw := fact.event_after.draw):
            uses_beacon = draw.round is not None and draw.given_up_ms is None
            signature = signature_of(_deciding_round(draw)) if uses_beacon else None
            entry_list = lists[fact.event]
            ranking = expected_order(entry_list.entries, entry_list.file, draw.secret or "", signature)
            places |= {registration_id: place for place, registration_id in enumerate(ranking, start=1)}
        elif fact.reason == DRAWN and registration is not None and registration.entry:
            place = registration.entry.place
            expected = places.get(registration.id)
            if place != expected:
                yield f"{registration.id} got place {place}, and the protocol gives it {expected}"


def _deciding_round(draw: DrawProgress) -> int:
    """Return the number of the beacon round that decides the draw.

    It is the first round that is due at least 30 s after `round_fixed_ms`, and that is at least 11 rounds
    after the latest known round.
    """
    # Rounds count from 1 at the beacon's genesis, so the quotient plus 1 is the last round within 29,999 ms.
    # The quotient plus 2 is the round after that.
    first_round_after_delay = (
        (draw.round_fixed_ms or 0) + 29_999 - QUICKNET.genesis_ms
    ) // QUICKNET.period_ms + 2
    return max(first_round_after_delay, (draw.latest_round or 0) + 11)


def check_winners(
    facts: Iterable[NumberedFact], entry_list: ClosedEntryList, draw: DrawProgress, results: str
) -> Iterator[str]:
    """Check that the winners match the published files, and get what they had requested at closing."""
    decided = {
        order.id: order
        for numbered in facts
        if numbered.fact.reason == DRAWN and (order := numbered.fact.registration)
    }
    rows = {
        name: list(map(int, row.split(","))) for name, row in map(str.split, entry_list.file.splitlines())
    }
    published = dict(map(str.split, results.splitlines()))
    free_seats = rows["seats"]
    for registration_id in expected_order(
        entry_list.entries, entry_list.file, draw.secret or "", draw.signature
    ):
        outcome = published.get(_entry_hash(registration_id).hex(), "missing")
        drawn_order = decided.get(registration_id)
        was_removed_by_organizer = "_by_organizer" in outcome and drawn_order is None
        if was_removed_by_organizer:  # its seats go to later entries
            continue
        remaining_seats = [
            free - requested
            for free, requested in zip(free_seats, rows[_entry_hash(registration_id).hex()], strict=True)
        ]
        if min(remaining_seats) >= 0:
            expected = "won"
            free_seats = remaining_seats
        else:
            expected = "waitlisted"
        if outcome == "withdrawn_by_entrant" and drawn_order is None:  # its seats stay subtracted
            continue
        actual = _outcome(drawn_order)
        if not expected == actual == outcome:
            yield f"{registration_id} is {actual} and published as {outcome}, but the files give {expected}"
        if drawn_order is not None and _request(drawn_order) != _request(entry_list.entries[registration_id]):
            yield f"{registration_id} changed between closing and its result"


def _outcome(drawn_order: Registration | None) -> str:
    if drawn_order is None:
        return "skipped"
    return "won" if drawn_order.status in SEATED else "waitlisted"


def _request(registration: Registration) -> tuple[str, ...]:
    """Return the person and the ticket types that an entry asks for."""
    return registration.person, *(ticket.ticket_type for ticket in registration.tickets_and_donations())


def check_result_notices(facts: Sequence[NumberedFact], notices: Iterable[Notice]) -> Iterator[str]:
    """Check that every entrant who is not erased gets exactly one notice of their result."""
    sent = Counter((notice.partition, notice.seq, notice.recipient) for notice in notices)
    erased = {
        numbered.fact.registration.id
        for numbered in facts
        if numbered.fact.registration is not None and numbered.fact.reason == ERASURE
    }
    for numbered in facts:
        registration = numbered.fact.registration
        if numbered.fact.reason != DRAWN or registration is None or registration.id in erased:
            continue
        if (count := sent[numbered.partition, numbered.seq, registration.person]) != 1:
            yield f"the entrant of {registration.id} got {count} notices of the result"
