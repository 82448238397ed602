"""Checks that each listed entry of a draw is decided once, in the order that the protocol gives.

The audit shares the protocol's arithmetic with the decider. It is written a second time here, from
`docs/api/draw-protocol.md`, so that a mistake in it is found too.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from hashlib import sha256

from veltrix.domain.draw_protocol import QUICKNET
from veltrix.domain.draws.model import DrawProgress
from veltrix.domain.facts import DRAWN, ERASURE, FactKind, NumberedFact
from veltrix.ops.draw_audit import DrawAudit, SignatureCheck
from veltrix.ports.notification.notice_partitions import FOLLOW_UPS
from veltrix.ports.notification.notices import Notice


def check_draws(facts: Iterable[NumberedFact], is_valid_signature: SignatureCheck) -> list[str]:
    """Check the facts of one partition. That a draw neither oversells nor skips a party is for `seats.py`."""
    audit = DrawAudit(is_valid_signature)
    for numbered in facts:
        audit.read(numbered)
    return audit.problems


def list_of(registrations: Iterable[str]) -> str:
    """The list file of these registrations."""
    return "".join(sorted(f"{_entry(identity).hex()}\n" for identity in registrations))


def expected_order(registrations: Iterable[str], secret: str, signature: str | None) -> list[str]:
    """The listed registrations, place 1 first."""
    listed = list(registrations)
    randomness = bytes(32) if signature is None else _hash(bytes.fromhex(signature))
    seed = _hash(b"veltrix-draw-1:seed:", bytes.fromhex(secret), _hash(list_of(listed).encode()), randomness)
    return sorted(listed, key=lambda identity: _hash(seed, _entry(identity)))


def _entry(registration: str) -> bytes:
    return _hash(b"veltrix-draw-1:entry:", registration.encode())


def _hash(*parts: bytes) -> bytes:
    return sha256(b"".join(parts)).digest()


def fixed_lists(facts: Iterable[NumberedFact]) -> dict[str, list[str]]:
    """For each closed draw, the registrations that entered in time and stayed until the list was fixed."""
    entered: dict[str, set[str]] = defaultdict(set)
    closes_ms: dict[str, int] = {}
    lists: dict[str, list[str]] = {}
    for numbered in facts:
        fact = numbered.fact
        if fact.event_after is not None and fact.event_after.spec.draw is not None:
            closes_ms[fact.event] = fact.event_after.spec.draw.closes_ms
        if fact.kind is FactKind.DRAW_CLOSED:
            lists[fact.event] = sorted(entered[fact.event])
        elif fact.registration is not None and fact.event in closes_ms:
            if fact.kind is FactKind.REGISTRATION_ENTERED and numbered.log_time_ms < closes_ms[fact.event]:
                entered[fact.event].add(fact.registration.id)
            elif fact.kind is FactKind.REGISTRATION_CANCELLED:
                entered[fact.event].discard(fact.registration.id)
    return lists


def check_places(
    facts: Iterable[NumberedFact], lists: Mapping[str, Sequence[str]], signature_of: Callable[[int], str]
) -> Iterator[str]:
    """Compare each place with the one that follows from the list, the secret and the beacon itself."""
    places: dict[str, int] = {}
    for numbered in facts:
        fact, registration = numbered.fact, numbered.fact.registration
        if fact.kind is FactKind.DRAW_REVEALED and fact.event_after and (draw := fact.event_after.draw):
            uses_beacon = draw.round is not None and draw.given_up_ms is None
            signature = signature_of(_deciding_round(draw)) if uses_beacon else None
            order = expected_order(lists[fact.event], draw.secret or "", signature)
            places |= {identity: place for place, identity in enumerate(order, start=1)}
        elif fact.reason == DRAWN and registration is not None and registration.entry:
            place, expected = registration.entry.place, places.get(registration.id)
            if place != expected:
                yield f"{registration.id} got place {place}, and the protocol gives it {expected}"


def _deciding_round(draw: DrawProgress) -> int:
    """The one after the last round that appears less than 30 s after closing."""
    return (draw.closed_ms + 29_999 - QUICKNET.genesis_ms) // QUICKNET.period_ms + 2


def check_result_notices(facts: Sequence[NumberedFact], notices: Iterable[Notice]) -> Iterator[str]:
    """Every entrant who is not erased gets one notice of their result."""
    sent: Counter[tuple[int, int, str]] = Counter()
    for notice in notices:
        partition = FOLLOW_UPS - notice.partition if notice.is_delayed_result else notice.partition
        sent[partition, notice.seq, notice.recipient] += 1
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
