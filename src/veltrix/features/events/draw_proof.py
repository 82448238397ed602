"""The published data with which anyone can verify a draw.

`docs/api/draw-protocol.md` defines the fields. `chain_hash`, `public_key`, `round` and `signature` refer to
the public randomness beacon that decides the draw.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

Hash = Annotated[str, Meta(pattern="^[0-9a-f]{64}$", max_length=64)]
PublicKey = Annotated[str, Meta(pattern="^[0-9a-f]{192}$", max_length=192)]
Signature = Annotated[str, Meta(pattern="^[0-9a-f]{96}$", max_length=96)]


class DrawProof(Struct, kw_only=True):
    """The data needed to verify a draw, besides its list and its results. Values that are not known yet are
    null."""

    protocol: str
    event: str
    phase: str
    closes_at: str
    commitment: Hash
    chain_hash: Hash | None
    public_key: PublicKey | None
    closed_at: str | None = None
    entries: int | None = None
    list_hash: Hash | None = None
    round: int | None = None
    latest_round: int | None = None
    round_fixed_at: str | None = None
    published_at: str | None = None
    given_up_at: str | None = None
    signature: Signature | None = None
    secret: Hash | None = None
    results_hash: Hash | None = None
    removals: dict[str, int] | None = None
