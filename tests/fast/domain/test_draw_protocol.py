"""Checks the ticket lottery's ("draw") hashing and ordering against the protocol's published test vectors.

The operator first publishes a commitment (hash) to a secret. The seed that orders the entries combines that
secret, the hash of the entry list and, optionally, the signature of a round of the public randomness beacon
drand (`QUICKNET`), which has one round every three seconds. The imported constants are the test vectors.
"""

from collections import Counter

import pytest

from tests.support.draw_vectors import ENTRIES, ENTRY_LINES, EXPECTED_VALUES, PROOF, ROUNDS, join_lines
from veltrix.domain.draws import protocol
from veltrix.foundation.schemas.registration_requests import parse_instant


def test_commitments_entry_ids_and_list_hashes_match_the_test_vectors():
    chain = protocol.QUICKNET
    assert (chain.chain_hash, chain.public_key) == (PROOF["chain_hash"], PROOF["public_key"])
    assert protocol.commitment(PROOF["secret"], chain.chain_hash) == PROOF["commitment"]
    assert protocol.commitment(PROOF["secret"], None) == EXPECTED_VALUES["commitment without a beacon"]
    for vector in ENTRIES:
        assert protocol.entry_id(vector.registration) == vector.entry
        assert protocol.short_entry(vector.entry) == vector.short
    assert protocol.list_file(reversed(ENTRY_LINES)) == join_lines(ENTRY_LINES).encode()
    assert protocol.list_hash(protocol.list_file(ENTRY_LINES)) == PROOF["list_hash"]
    assert protocol.list_hash(protocol.list_file([])) == EXPECTED_VALUES["hash of an empty list"]


def test_seeds_and_order_match_the_test_vectors_with_and_without_a_beacon_signature():
    seeds = [protocol.seed(PROOF["secret"], PROOF["list_hash"], sig) for sig in (PROOF["signature"], None)]
    assert seeds == [EXPECTED_VALUES["seed"], EXPECTED_VALUES["seed without the signature"]]
    signed, unsigned = (protocol.drawn_order(seed, reversed(ENTRY_LINES)) for seed in seeds)
    for vector in ENTRIES:
        assert signed[vector.place - 1] == unsigned[vector.place_without_signature - 1] == vector.entry


@pytest.mark.parametrize(("closed_at", "round_number"), ROUNDS.items())
def test_draw_uses_the_first_beacon_round_at_least_30_seconds_after_closing(closed_at, round_number):
    closed_ms = parse_instant(closed_at)
    assert protocol.round_after(closed_ms) == round_number
    assert 30_000 <= protocol.round_time_ms(round_number) - closed_ms < 33_000


def test_every_entry_is_equally_likely_to_be_first():
    """Over 2,000 seeds, each of five entries should be first 400 times, with a standard deviation of 18."""
    win_counts = Counter(protocol.drawn_order(f"{number:064x}", ENTRY_LINES)[0] for number in range(2_000))
    assert all(330 < win_counts[entry] < 470 for entry in ENTRY_LINES)


def test_secret_of_the_wrong_length_is_rejected():
    """Variable lengths would make the hashed concatenation ambiguous."""
    with pytest.raises(ValueError, match="32 bytes"):
        protocol.commitment("00" * 31, None)
