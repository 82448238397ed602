"""Checks what clients read during a simulation: registrations, seat counts and receipts.

An exchange is a recorded request with its response. Each check yields its violations as messages.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple, Self

from veltrix.lab.invariants.capacity import ObservedSeatCounts
from veltrix.lab.invariants.ledger import PartitionRecords
from veltrix.lab.simulator.exchanges import Exchange, link_in

_SEAT_COUNTS_SUFFIX: Final = "/seats"


def wrong_reads(
    exchanges: Sequence[Exchange], partitions: Mapping[int, PartitionRecords], lost_s: Sequence[float] = ()
) -> Iterator[str]:
    """Find reads with impossible results.

    `lost_s` has the times of the failovers that lost unreplicated writes. An ordinary read may have shown
    such a write, but a strong read must not.
    """
    yield from wrong_registration_reads(exchanges, lost_s)
    yield from wrong_seat_counts(exchanges, lost_s)
    yield from wrong_receipts(exchanges, partitions)


def seat_counts(exchanges: Iterable[Exchange]) -> dict[int, list[ObservedSeatCounts]]:
    """Return the seat counts that clients read, by partition, for `check_seats` to compare with the facts."""
    counts: dict[int, list[ObservedSeatCounts]] = defaultdict(list)
    for read in _seat_count_reads(exchanges):
        body, as_of = read.answer, read.answer["as_of"]
        numbers = {pool["key"]: (pool["capacity"], pool["taken"]) for pool in body["pools"]}
        counts[as_of["partition"]].append(
            ObservedSeatCounts(body["event"], as_of["offset"], numbers, body["waiting"])
        )
    return counts


def _seat_count_reads(exchanges: Iterable[Exchange]) -> Iterator[Exchange]:
    for exchange in exchanges:
        if (
            exchange.method == "GET"
            and exchange.status == 200
            and exchange.path.endswith(_SEAT_COUNTS_SUFFIX)
        ):
            yield exchange


class _Observation(NamedTuple):
    """A monotonic counter's value, when a client read it, and until when it must not decrease."""

    number: int
    received_s: float
    valid_until_s: float

    @classmethod
    def from_read(cls, read: Exchange, number: int, lost_s: Sequence[float]) -> Self:
        """Create an observation that holds until the next failover that loses writes."""
        next_loss = bisect_left(lost_s, read.sent_s)
        assert read.received_s is not None, "the read has no response"
        return cls(number, read.received_s, lost_s[next_loss] if next_loss < len(lost_s) else inf)


def _highest_observed(observed: Iterable[_Observation], read: Exchange) -> int:
    """Return the greatest number that was known before this read began and still valid when it ended."""
    ended_s = read.sent_s if read.received_s is None else read.received_s
    known = (
        item.number for item in observed if item.received_s <= read.sent_s and item.valid_until_s > ended_s
    )
    return max(known, default=0)


def wrong_seat_counts(exchanges: Iterable[Exchange], lost_s: Sequence[float] = ()) -> Iterator[str]:
    """Report seat counts that do not add up, or are older than the client's last read from that host."""
    observed: dict[tuple[str, str, str], list[_Observation]] = defaultdict(list)
    for read in _seat_count_reads(exchanges):
        body, as_of = read.answer, read.answer["as_of"]
        for pool in body["pools"]:
            if pool["free"] != max(0, pool["capacity"] - pool["taken"]):
                yield f"{read.host} told {pool} of {body['event']} at {read.sent_s:.3f} s"
        reader = read.client, read.host, body["event"]
        newest = _highest_observed(observed[reader], read)
        if as_of["offset"] < newest:
            yield f"{read.host} told seats as of {as_of['offset']} at {read.sent_s:.3f} s, after {newest}"
        observed[reader].append(_Observation.from_read(read, as_of["offset"], lost_s))


def wrong_receipts(
    exchanges: Sequence[Exchange], partitions: Mapping[int, PartitionRecords]
) -> Iterator[str]:
    """Find receipts of appended commands that are unknown or lead to the wrong decision."""
    appended: dict[str, Exchange] = {}
    for exchange in exchanges:
        if exchange.status == 202 and "location" in exchange.answer:
            appended.setdefault(exchange.answer["location"], exchange)
        original = appended.get(exchange.path)
        if original is None or exchange.method != "GET" or exchange.status is None:
            continue
        if exchange.status == 404:
            yield f"{original.key} was acknowledged, and its receipt unknown at {exchange.sent_s:.3f} s"
        decision = exchange.answer.get("decision") if exchange.status in (200, 409) else None
        if decision is not None:
            place = decision["partition"], decision["offset"]
            partition, offset = place
            stored = partitions[partition].decisions[offset]
            refused = stored.refusal is not None
            if refused is not (exchange.status == 409):
                yield f"{original.key} was told {exchange.status} at {place}, where {stored.outcome} stands"


def wrong_registration_reads(exchanges: Sequence[Exchange], lost_s: Sequence[float] = ()) -> Iterator[str]:
    """Find created registrations that are not found, and reads that go back to an older version."""
    created_s: dict[str, float] = {}
    observed: dict[str, list[_Observation]] = defaultdict(list)
    for exchange in exchanges:
        link = link_in(exchange)
        if link is not None and exchange.received_s is not None:
            created_s[link] = min(exchange.received_s, created_s.get(link, exchange.received_s))
    reads = [
        (*_parse_read(exchange), exchange)
        for exchange in sorted(exchanges, key=lambda exchange: exchange.received_s or 0.0)
        if exchange.method == "GET" and exchange.received_s is not None
    ]
    for link, strong, read in reads:
        if link not in created_s or read.received_s is None:
            continue
        if read.status == 404 and read.sent_s > created_s[link]:
            yield f"{link} was told at {created_s[link]:.3f} s, and not found at {read.sent_s:.3f} s"
        if read.status != 200:
            continue
        version = read.answer["registration"]["version"]
        # A strong read must not fall behind any earlier read of the link. An ordinary read is compared only
        # with the same client's reads at the same host.
        session = f"{link} by {read.client} at {read.host}"
        scope = link if strong else session
        newest = _highest_observed(observed[scope], read)
        if version < newest:
            reader = "a strong read" if strong else read.host
            yield f"{reader} gave version {version} of {link} at {read.sent_s:.3f} s, after {newest}"
        for key in (link, session):
            observed[key].append(_Observation.from_read(read, version, () if strong else lost_s))


def _parse_read(exchange: Exchange) -> tuple[str, bool]:
    """Return the link that is read, and whether the read must be linearizable."""
    path, _, query = exchange.path.partition("?")
    return path.removeprefix("/v1/registrations/"), "consistency=strong" in query
