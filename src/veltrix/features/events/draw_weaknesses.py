"""Finds reasons why a draw may have been unfair although its proof is valid.

The pages and the verifier both use this module. A draw is decided by one round of a public randomness beacon,
which is read through a relay server.
"""

from __future__ import annotations

from enum import StrEnum

from veltrix.domain.draws import protocol
from veltrix.features.events.draw_proof import DrawProof
from veltrix.foundation.schemas.registration_requests import parse_instant


class Weakness(StrEnum):
    NO_BEACON = "no_beacon"
    GIVEN_UP = "given_up"
    """The draw stopped waiting for the beacon."""
    TEST_BEACON = "test_beacon"
    LATE = "late"
    """The entry list or the beacon round was fixed long after the announced closing time."""
    PUBLISHED_LATE = "published_late"
    """The entry list was published only once the deciding round was available."""
    INTERVENED_EARLY = "intervened_early"
    """Entries were removed for a reason other than a withdrawal."""
    INTERVENED = "intervened"
    """The results list entries that were cancelled or erased."""
    WINNER_WITHDRAWN = "winner_withdrawn"
    NO_RESULTS = "no_results"
    """The results were not available, so the winners could not be checked."""


def time_ms(time: str | None) -> int:
    """Parse a timestamp of a proof; return 0 if it is missing or invalid."""
    return parse_instant(time or "") or 0


def late_ms(proof: DrawProof) -> int:
    """Return how long after the announced closing time the entry list and the beacon round were fixed.

    If this server's clock and the relay's differ, the later time counts.
    """
    relay_ms = protocol.round_time_ms(proof.latest_round) if proof.latest_round else 0
    return max(time_ms(proof.closed_at), time_ms(proof.round_fixed_at), relay_ms) - time_ms(proof.closes_at)


def weaknesses_of(proof: DrawProof, *, is_test: bool) -> list[Weakness]:
    """Return the weaknesses that the proof alone reveals, without the entry list and the results."""
    applies = {
        Weakness.NO_BEACON: proof.chain_hash is None,
        Weakness.GIVEN_UP: proof.given_up_at is not None,
        Weakness.TEST_BEACON: is_test and proof.given_up_at is None,
        Weakness.LATE: late_ms(proof) >= protocol.ROUND_DELAY_MS,
        Weakness.PUBLISHED_LATE: proof.round is not None
        and proof.given_up_at is None
        and time_ms(proof.published_at) >= protocol.round_time_ms(proof.round),
        Weakness.INTERVENED_EARLY: any(
            count
            for removal, count in (proof.removals or {}).items()
            if removal != protocol.Removal.WITHDRAWN
        ),
    }
    return [weakness for weakness, is_present in applies.items() if is_present]
