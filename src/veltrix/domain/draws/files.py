"""Builds the public entry list and result file with which anybody can verify a draw.

The rules record the files' hashes, and the API serves the files. `docs/api/draw-protocol.md` defines the
format.

The list has one hash, which `sha256sum` can check. A Merkle tree would prove that an entry is listed, but
checking the entry's rank needs the whole list anyway.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from msgspec import UnsetType

from veltrix.domain.draws.model import DrawnPool, Entry
from veltrix.domain.draws.protocol import Seats, entry_id, list_file, list_hash, removals_line, seats_line

_PublicId = Callable[[str], str]
"""Returns the `entry_id` of a registration id, perhaps from a cache."""


def list_header(pools: Sequence[DrawnPool], removals: Mapping[str, int] | UnsetType) -> list[str]:
    """Return the header lines of the entry list.

    They count the removed entries, each pool's seats in the draw, and its seats taken outside the draw.
    Version 1 of the protocol has no pools and no header.
    """
    if not pools:
        return []
    removal_lines = [removals_line(removals)] if removals else []
    return [
        *removal_lines,
        seats_line("seats", [pool.seats for pool in pools]),
        seats_line("outside", [pool.outside for pool in pools]),
    ]


def seats_requested_by(entry: Entry, pools: Sequence[DrawnPool]) -> Seats:
    """Return the number of seats that the entry requests from each pool, in the order of `pools`."""
    need = dict(entry.need or ())
    return tuple([need.get(pool.key, 0) for pool in pools])


def list_lines(
    listed: Mapping[str, Entry], pools: Sequence[DrawnPool], public_id: _PublicId = entry_id
) -> Iterator[str]:
    """Yield a line for each entry in `listed`, which is keyed by registration id."""
    endings_by_need = {}  # most entries request the same seats, so each line ending is formatted only once
    for registration_id, entry in listed.items():
        if entry.need not in endings_by_need:
            endings_by_need[entry.need] = seats_line("", seats_requested_by(entry, pools)) if pools else ""
        yield public_id(registration_id) + endings_by_need[entry.need]


def result_lines(listed: Mapping[str, Entry], public_id: _PublicId = entry_id) -> Iterator[str]:
    return (
        f"{public_id(registration_id)} {entry.published_outcome}" for registration_id, entry in listed.items()
    )


def hash_of_list(
    listed: Mapping[str, Entry],
    pools: Sequence[DrawnPool],
    removals: Mapping[str, int] | UnsetType,
    public_id: _PublicId = entry_id,
) -> str:
    return list_hash(list_file(list_lines(listed, pools, public_id), list_header(pools, removals)))


def hash_of_results(listed: Mapping[str, Entry], public_id: _PublicId = entry_id) -> str:
    return list_hash(list_file(result_lines(listed, public_id)))
