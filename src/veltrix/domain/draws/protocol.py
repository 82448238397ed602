"""The arithmetic of a draw, which anybody can repeat from the published files.

Entries are ranked by a seed made from a secret, the hash of the entry list and, optionally, a round of the
public randomness beacon drand. `docs/api/draw-protocol.md` is the specification. Published proofs depend on
every byte, so a change needs a new protocol name. Hashes, secrets and signatures are lower-case hex strings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256
from typing import Final

VERSION_1: Final = "veltrix-draw-1"
"""The protocol version that proves the ranking. All versions use this name in their tagged hashes."""
VERSION_2: Final = "veltrix-draw-2"
"""The protocol version that also proves who won."""
VERSION_3: Final = "veltrix-draw-3"
"""The protocol version that also counts removals before closing, and does not skip withdrawn entries."""
ROUND_DELAY_MS: Final = 30_000
"""The least time between fixing the list and the round that decides. Part of the protocol, not a limit."""
GIVE_UP_DELAY_MS: Final = 300_000
"""The minimum time after the deciding round before the draw may proceed without the beacon."""

_ZERO: Final = bytes(32)
_SHORT_ALPHABET: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"  # Crockford's base 32


Seats = tuple[int, ...]
"""A number of seats for each pool of a draw."""


class EntryOutcome(StrEnum):
    WON = "won"
    WAITLISTED = "waitlisted"
    WITHDRAWN = "withdrawn_by_entrant"
    CANCELLED = "cancelled_by_organizer"
    ERASED = "erased_by_organizer"


SKIPPED: Final = frozenset({EntryOutcome.WITHDRAWN, EntryOutcome.CANCELLED, EntryOutcome.ERASED})
"""The outcomes of entries that ended between closing and their turn."""


class Removal(StrEnum):
    """The reason why an entry was removed or altered before the list closed."""

    WITHDRAWN = "withdrawn_by_entrant"
    CANCELLED = "cancelled_by_organizer"
    ERASED = "erased_by_organizer"
    CHANGED = "changed_by_organizer"


@dataclass(frozen=True, slots=True)
class Chain:
    """A chain of the public randomness beacon drand. Round 1 appears at `genesis_ms`."""

    chain_hash: str
    public_key: str
    genesis_ms: int
    period_ms: int


QUICKNET: Final = Chain(
    chain_hash="52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971",
    public_key=(
        "83cf0f2896adee7eb8b5f01fcad3912212c437e0073e911fb90022d3e760183c8c4b450b6a0a6c3ac6a5776a2d106451"
        "0d1fec758c921cc22b0e17e63aaf4bcb5ed66304de9cf809bd274ca73bab4af5a6e9c76a4bc09e76eae8991ef5ece45a"
    ),
    genesis_ms=1_692_803_367_000,
    period_ms=3_000,
)


def commitment(secret: str, chain_hash: str | None) -> str:
    """Return the commitment published before the first entry. It also fixes whether a beacon is used."""
    chain = _ZERO if chain_hash is None else _bytes_of(chain_hash)
    return _tagged_hash("secret", _bytes_of(secret) + chain)


def entry_id(registration_id: str) -> str:
    """Return a registration's id on the public list, which does not reveal when it was made."""
    return _tagged_hash("entry", registration_id.encode("ascii"))


def short_entry(entry: str) -> str:
    """The first 40 bits of an entry id for people to read, such as 7KQ4-9XWD. Not always unique."""
    bits = int(entry[:10], 16)
    letters = "".join(_SHORT_ALPHABET[bits >> shift & 31] for shift in range(35, -1, -5))
    return f"{letters[:4]}-{letters[4:]}"


def seats_line(name: str, counts: Sequence[int]) -> str:
    return f"{name} {','.join(map(str, counts))}"


def removals_line(removals: Mapping[str, int]) -> str:
    return seats_line("removed", [removals.get(removal, 0) for removal in Removal])


def list_file(lines: Iterable[str], header: Iterable[str] = ()) -> bytes:
    """Return the content of a published file. The lines are sorted to hide the order of arrival."""
    return "".join(f"{line}\n" for line in (*header, *sorted(lines))).encode("ascii")


def list_hash(file: bytes) -> str:
    return sha256(file).hexdigest()


def round_after(closed_ms: int) -> int:
    """The round that decides a list fixed at `closed_ms`: the first that is at least 30 s later."""
    since_genesis_ms = max(0, closed_ms + ROUND_DELAY_MS - QUICKNET.genesis_ms)
    periods = -(-since_genesis_ms // QUICKNET.period_ms)  # integer division that rounds up
    return periods + 1


def deciding_round(fixed_ms: int, latest_round: int) -> int:
    """Return the first round at least 30 s after both `fixed_ms` and the relay's next round."""
    return round_after(max(fixed_ms, round_time_ms(latest_round + 1)))


def round_at(now_ms: int) -> int:
    """The latest round that has appeared."""
    return (now_ms - QUICKNET.genesis_ms) // QUICKNET.period_ms + 1


def round_time_ms(round_number: int) -> int:
    return QUICKNET.genesis_ms + (round_number - 1) * QUICKNET.period_ms


def seed(secret: str, list_hash: str, signature: str | None) -> str:
    """Return the draw's seed. `signature` is that of the deciding round, or None without a beacon."""
    randomness = _ZERO if signature is None else sha256(bytes.fromhex(signature)).digest()
    return _tagged_hash("seed", _bytes_of(secret) + _bytes_of(list_hash) + randomness)


def drawn_order(seed: str, entry_ids: Iterable[str]) -> list[str]:
    """Return the entry ids by rank. The order in which they are passed does not matter."""
    return sorted(entry_ids, key=rank_key(seed))


def rank_key(seed: str) -> Callable[[str], bytes]:
    """Return the sort key for entry ids. The entry with the lowest key gets rank 1."""
    prefix = _bytes_of(seed)
    return lambda entry: sha256(prefix + bytes.fromhex(entry)).digest()


def winners(order: Iterable[str], seats: Seats, requests: Mapping[str, Seats]) -> set[str]:
    """Return the winners: in order, each entry for which every pool has enough seats left.

    `order` must not contain skipped entries.
    """
    won = set()
    for entry in order:
        remaining = tuple(free - requested for free, requested in zip(seats, requests[entry], strict=True))
        if min(remaining) >= 0:
            seats = remaining
            won.add(entry)
    return won


def _tagged_hash(tag: str, content: bytes) -> str:
    return sha256(f"{VERSION_1}:{tag}:".encode("ascii") + content).hexdigest()


def _bytes_of(value: str) -> bytes:
    """Decode exactly 32 bytes of hex. Hash inputs have no separators, so their length must be fixed."""
    decoded = bytes.fromhex(value)
    if len(decoded) != 32:
        raise ValueError(f"expected 32 bytes in hex, got {len(decoded)}")
    return decoded
