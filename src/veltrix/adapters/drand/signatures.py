"""Verifies rounds of drand's scheme `bls-unchained-g1-rfc9380`: signatures on G1 of BLS12-381, keys on G2."""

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

    Only the canonical encoding is valid, since others would change the seed.
    """
    try:
        key = G2Point.from_compressed_bytes(bytes.fromhex(public_key))  # checks the subgroup too
        point = G1Point.from_compressed_bytes(bytes.fromhex(signature))
        message = message_point(round_number)
    except (ValueError, OverflowError):
        return False
    if point == G1Point.identity() or point.to_compressed_bytes().hex() != signature:
        return False
    return GT.pairing_check([point, -message], [G2Point(), key])
