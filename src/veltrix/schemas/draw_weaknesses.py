"""Why a valid proof may still not show that its draw was fair. Pages and the verifier say the same."""

from __future__ import annotations

from enum import StrEnum

from veltrix.domain.draws import protocol
from veltrix.schemas.draw_proof import DrawProof
from veltrix.schemas.registration_requests import parse_instant


class Weakness(StrEnum):
    NO_BEACON = "no_beacon"
    GIVEN_UP = "given_up"
    TEST_BEACON = "test_beacon"
    LATE = "late"
    PUBLISHED_LATE = "published_late"
    INTERVENED_EARLY = "intervened_early"
    INTERVENED = "intervened"
    WINNER_WITHDRAWN = "winner_withdrawn"
    NO_RESULTS = "no_results"


def time_ms(time: str | None) -> int:
    """A time of a proof; 0 if it is not known."""
    return parse_instant(time or "") or 0


def late_ms(proof: DrawProof) -> int:
    """How long after the announced time both list and round were fixed, by our clock or the relay's."""
    relay_ms = protocol.round_time_ms(proof.latest_round) if proof.latest_round else 0
    return max(time_ms(proof.closed_at), time_ms(proof.round_fixed_at), relay_ms) - time_ms(proof.closes_at)


def weaknesses_of(proof: DrawProof, *, is_test: bool) -> list[Weakness]:
    """Those that the proof shows without its files."""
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
    return [weakness for weakness, holds in applies.items() if holds]
