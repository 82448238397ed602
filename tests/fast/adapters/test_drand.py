"""Tests of the client for drand, the public randomness beacon that seeds ticket lotteries (draws).

drand's "quicknet" network publishes a BLS signature for each numbered round, every three seconds, through
HTTP relays. The client must accept only a valid signature of the requested round. `drand_double` is a local
fake relay that signs with the test key `PUBLIC_KEY`.
"""

import threading

import pytest

from tests.support.drand import PUBLIC_KEY, REAL_ROUNDS, Fault, drand_double, sign
from veltrix.adapters.drand import signatures
from veltrix.adapters.drand.relays import DrandRelays
from veltrix.adapters.drand.signatures import is_valid_signature
from veltrix.domain.draws.protocol import QUICKNET
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

FIELD_PRIME = int(
    "1a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab", 16
)
"""The modulus of the coordinates on the curve BLS12-381."""
X_BITS = 381
"""A signature is a curve point in 48 bytes: its x coordinate in the low bits, and three flags above."""
FLAG_BITS = (381, 382, 383)
INFINITY_FLAGS = "c0"
"""The first byte of the encoded identity point. All other bytes are zero."""
HANGING_FAULTS = (Fault.SILENT, Fault.DRIPS)


@pytest.mark.parametrize(("round_number", "signature"), REAL_ROUNDS.items())
def test_real_rounds_are_valid_only_under_their_number_and_key(round_number, signature):
    assert is_valid_signature(QUICKNET.public_key, round_number, signature)
    assert not is_valid_signature(QUICKNET.public_key, round_number + 1, signature)
    assert not is_valid_signature(QUICKNET.public_key, round_number - 1, signature)
    assert not is_valid_signature(PUBLIC_KEY, round_number, signature)
    assert not is_valid_signature(QUICKNET.public_key, round_number, sign(round_number))


def test_only_canonical_signature_encoding_is_valid():
    """Another encoding (the prime added to x, other flags, extra bytes) would give a different seed."""
    # Find a signature whose x still fits into its bits after the prime is added.
    round_number = next(n for n in range(1, 99) if int(sign(n), 16) % 2**X_BITS + FIELD_PRIME < 2**X_BITS)
    signature = sign(round_number)
    value = int(signature, 16)
    variants = [f"{value + FIELD_PRIME:096x}", *(f"{value ^ (1 << bit):096x}" for bit in FLAG_BITS)]
    variants += [signature + "00", signature[:-2], signature.upper(), f" {signature}", "", "zz" * 48]
    assert is_valid_signature(PUBLIC_KEY, round_number, signature)
    assert [variant for variant in variants if is_valid_signature(PUBLIC_KEY, round_number, variant)] == []


def test_identity_point_and_out_of_range_rounds_are_refused():
    """With the curve's identity point as key and signature, the pairing check would pass for every round."""
    assert not is_valid_signature(INFINITY_FLAGS + "00" * 95, 1, INFINITY_FLAGS + "00" * 47)
    assert not is_valid_signature(PUBLIC_KEY, -1, sign(1))
    assert not is_valid_signature(PUBLIC_KEY, 2**64 + 1, sign(1))


async def test_latest_round_without_valid_signature_is_ignored():
    """Otherwise a relay could postpone a draw for years."""
    with drand_double() as lying, drand_double(lambda: QUICKNET.genesis_ms + 3_000) as honest:
        lying.fault = Fault.OTHER_ROUND
        assert await DrandRelays([lying.url, honest.url], PUBLIC_KEY, timeout_s=60).latest_round() == 2


async def test_quicknets_key_is_the_default():
    """The test double's own signatures are refused, and a real round that it relays is accepted."""
    with drand_double() as relay:
        relay.recorded = {1000: REAL_ROUNDS[1000]}
        beacon = DrandRelays([relay.url], timeout_s=60)
        assert await beacon.signature(1000) == REAL_ROUNDS[1000]
        with pytest.raises(Unavailable, match="wrong signature"):
            await beacon.signature(1001)


@pytest.mark.parametrize("fault", [fault for fault in Fault if fault not in HANGING_FAULTS])
async def test_the_next_relay_replaces_a_faulty_one(fault):
    """If the faulty relay is the only one, the error names it. Redirects are not followed."""
    with drand_double() as faulty, drand_double() as healthy:
        faulty.fault = fault
        with pytest.raises(Unavailable, match=faulty.url):
            await DrandRelays([faulty.url], PUBLIC_KEY, timeout_s=60).signature(5)
        assert await DrandRelays([faulty.url, healthy.url], PUBLIC_KEY, timeout_s=60).signature(5) == sign(5)
        assert faulty.requested == 2 * healthy.requested == 2 * [f"/{QUICKNET.chain_hash}/public/5"]


@pytest.mark.parametrize("fault", HANGING_FAULTS)
@pytest.mark.usefixtures("idle_time")
async def test_each_hanging_relay_times_out_separately(fault):
    with drand_double() as relay:
        relay.fault = fault
        with pytest.raises(Unavailable, match=r"Timeout.*; .*Timeout"):
            await DrandRelays([relay.url, relay.url], PUBLIC_KEY, timeout_s=0.2).signature(5)


async def test_relay_without_the_round_yet_is_skipped():
    with drand_double() as late, drand_double() as punctual:
        late.late_ms = 10**13
        assert await DrandRelays([late.url, punctual.url], PUBLIC_KEY, timeout_s=60).signature(5) == sign(5)


async def test_without_relays_the_error_names_the_setting():
    with pytest.raises(Unavailable, match=r"draws\.beacon_urls"):
        await DrandRelays([]).signature(5)


async def test_signatures_are_verified_off_the_event_loop(monkeypatch):
    """Verifying a BLS signature would block the loop for milliseconds."""
    threads = []

    def record_thread_and_accept(*_):
        threads.append(threading.get_ident())
        return True

    monkeypatch.setattr(signatures, "is_valid_signature", record_thread_and_accept)
    with drand_double() as relay:
        await DrandRelays([relay.url], PUBLIC_KEY, timeout_s=60).signature(5)
    assert len(threads) == 1
    assert threads != [threading.get_ident()]
