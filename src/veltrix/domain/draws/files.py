"""Builds the public entry list and result file with which anybody can verify a draw (ticket lottery).

The rules record the files' hashes, and the API serves the files. `docs/api/draw-protocol.md` defines the
format.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import UnsetType

from veltrix.domain.draws.model import DrawnPool, Entry
from veltrix.domain.draws.protocol import Seats, entry_id, list_file, list_hash, removals_line, seats_line


def list_header(pools: Sequence[DrawnPool], removals: Mapping[str, int] | UnsetType) -> list[str]:
    """Return the header lines of the entry list.

    They count the removed entries, each pool's seats in the draw, and its seats taken outside the draw.
    Version 1 of the protocol has no pools and no header.
    """
    if not pools:
        return []
    return [
        *([removals_line(removals)] if removals else []),
        seats_line("seats", [pool.seats for pool in pools]),
        seats_line("outside", [pool.outside for pool in pools]),
    ]


def seats_requested_by(entry: Entry, pools: Sequence[DrawnPool]) -> Seats:
    """Return the number of seats that the entry requests from each pool, in the order of `pools`."""
    need = dict(entry.need or ())
    return tuple([need.get(pool.key, 0) for pool in pools])


def list_lines(listed: Mapping[str, Entry], pools: Sequence[DrawnPool]) -> Iterator[str]:
    """Yield a line for each entry in `listed`, which is keyed by registration id."""
    for registration_id, entry in listed.items():
        yield (
            seats_line(entry_id(registration_id), seats_requested_by(entry, pools))
            if pools
            else entry_id(registration_id)
        )


def result_lines(listed: Mapping[str, Entry]) -> Iterator[str]:
    return (
        f"{entry_id(registration_id)} {entry.published_outcome}" for registration_id, entry in listed.items()
    )


def hash_of_list(
    listed: Mapping[str, Entry], pools: Sequence[DrawnPool], removals: Mapping[str, int] | UnsetType
) -> str:
    return list_hash(list_file(list_lines(listed, pools), list_header(pools, removals)))


def hash_of_results(listed: Mapping[str, Entry]) -> str:
    return list_hash(list_file(result_lines(listed)))
