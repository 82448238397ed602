"""Verifies signatures of drand, the public randomness beacon that helps to seed draws.

The beacon publishes a BLS signature of each round's number. In its scheme `bls-unchained-g1-rfc9380`,
signatures are points in the group G1 of the curve BLS12-381, and public keys are points in G2.
"""

from __future__ import annotations

from hashlib import sha256
from typing import Final

from py_arkworks_bls12381 import GT, G1Point, G2Point

_DOMAIN: Final = b"BLS_SIG_BLS12381G1_XMD:SHA-256_SSWU_RO_NUL_"


def message_point(round_number: int) -> G1Point:
    """Return the point that the beacon multiplies by its private key to sign this round."""
    return G1Point.hash_to_curve(sha256(round_number.to_bytes(8, "big")).digest(), _DOMAIN)


def is_valid_signature(public_key: str, round_number: int, signature: str) -> bool:
    """Verify a round's signature.

    Only the canonical encoding is valid, since others would change the draw's seed.
    """
    try:
        key = G2Point.from_compressed_bytes(bytes.fromhex(public_key))  # checks the subgroup too
        signature_point = G1Point.from_compressed_bytes(bytes.fromhex(signature))
        message = message_point(round_number)
    except (ValueError, OverflowError):
        return False
    if signature_point == G1Point.identity() or signature_point.to_compressed_bytes().hex() != signature:
        return False
    # The BLS equation: e(signature, generator) == e(message, key). `G2Point()` is the generator.
    return GT.pairing_check([signature_point, -message], [G2Point(), key])
