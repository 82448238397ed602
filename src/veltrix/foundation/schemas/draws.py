"""The API bodies of an event's draw, which gives out tickets in a random order.

Their docstrings are published in the OpenAPI description.

`beacon` says whether a public source of randomness is used. `commitment` is a hash that fixes the server's
secret before the draw.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.domain.draws.model import Draw
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.schemas.access_codes import Instant, parse_window
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault


class DrawIn(msgspec.Struct, forbid_unknown_fields=True):
    """Visitors enter until `closes_at`, and then get seats or join the waitlist in a drawn order."""

    closes_at: Instant
    beacon: bool = True
    payment_days: Annotated[int, Meta(ge=1, le=limits.PAYMENT_DAYS_MAX)] = limits.DRAW_PAYMENT_DAYS


class DrawOut(msgspec.Struct):
    """The terms of a draw."""

    closes_at: str
    beacon: bool
    payment_days: int
    commitment: str


def parse_draw(body: DrawIn | None, hashes: KeyedHashes, faults: list[FieldFault]) -> Draw | None:
    if body is None:
        return None
    window = parse_window("/draw", None, body.closes_at, faults)
    closes_ms = (window and window.closes_ms) or 0
    # `chain_hash` identifies the beacon, so the commitment fixes both the secret and the beacon.
    chain_hash = Draw(closes_ms, body.beacon).chain_hash
    commitment = protocol.commitment(hashes.draw_secret(), chain_hash)
    return Draw(closes_ms, body.beacon, body.payment_days, commitment)


def draw_out(draw: Draw | None) -> DrawOut | None:
    if draw is None:
        return None
    return DrawOut(format_timestamp(draw.closes_ms), draw.beacon, draw.payment_days, draw.commitment)


def editable_draw(draw: Mapping[str, Any] | None) -> dict[str, Any] | None:
    """Reduce a JSON `DrawOut` to the writable fields of `DrawIn`."""
    return None if draw is None else {name: draw[name] for name in DrawIn.__struct_fields__}
