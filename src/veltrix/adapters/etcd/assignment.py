"""Assigns partitions to members: an equal share for each, with few hand-overs. Pure functions.

Every member computes the same assignment from the same keys, and acts on its own part only. While members see
different keys, two may want the same partition, or none does. The transaction in etcd or the next round
resolves that. Safety does not depend on this module.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Member:
    """A running process: the etcd revision at which it joined, and the partitions that it owns or waits
    for.
    """

    join_revision: int
    wanted_partitions: frozenset[int]


@dataclass(frozen=True, slots=True)
class Plan:
    """The partition numbers that one member should acquire or release."""

    to_acquire: tuple[int, ...]
    """Unowned partitions to acquire."""
    to_hand_over: tuple[int, ...]
    """Owned partitions to hand over to members that wait for them."""


def plan_assignment(
    me: str, members: Mapping[str, Member], owners: Mapping[int, str], leaving: Collection[int] = ()
) -> Plan:
    """Return the plan for member `me`, given the current `owners` and its hand-overs in progress (`leaving`).

    Shares differ by one at most. The larger shares go to the members that own most, so that few partitions
    move. A partition goes only to a member that waits for it, preferably one below its share. A member might
    not ask for a partition, for example because its release is too old for the partition's decision rules.
    Then another member gets that partition, even above its share.
    """
    if me not in members:
        return Plan((), ())
    owned_counts = dict.fromkeys(members, 0)
    for owner in owners.values():
        if owner in owned_counts:
            owned_counts[owner] += 1
    share = _shares(members, owned_counts)
    planned_counts = dict(owned_counts)
    to_acquire = []
    wanted_partitions: set[int] = set()
    for member in members.values():
        wanted_partitions |= member.wanted_partitions
    for partition in sorted(wanted_partitions - owners.keys()):
        candidates = [name for name, member in members.items() if partition in member.wanted_partitions]
        # Prefer a member below its share, then the one with the fewest partitions, then the oldest.
        chosen = min(
            candidates,
            key=lambda name: (
                planned_counts[name] >= share[name],
                planned_counts[name],
                members[name].join_revision,
            ),
        )
        planned_counts[chosen] += 1
        if chosen == me:
            to_acquire.append(partition)
    deficits = {
        name: share[name] - planned_counts[name] for name in members if share[name] > planned_counts[name]
    }
    surplus = owned_counts[me] - len(leaving) - share[me]
    to_hand_over = _partitions_to_hand_over(me, members, owners, leaving, surplus, deficits)
    return Plan(tuple(to_acquire), tuple(to_hand_over))


def _shares(members: Mapping[str, Member], owned_counts: Mapping[str, int]) -> dict[str, int]:
    """Return how many partitions each member should own."""
    partitions = frozenset().union(*(member.wanted_partitions for member in members.values()))
    base_share, remainder = divmod(len(partitions), len(members))
    ranked_members = sorted(members, key=lambda name: (-owned_counts[name], members[name].join_revision))
    return {name: base_share + (1 if rank < remainder else 0) for rank, name in enumerate(ranked_members)}


def _partitions_to_hand_over(
    me: str,
    members: Mapping[str, Member],
    owners: Mapping[int, str],
    leaving: Collection[int],
    surplus: int,
    deficits: dict[str, int],
) -> Iterable[int]:
    """Yield up to `surplus` partitions that member `me` should hand over to members below their share.

    `deficits` counts the partitions that each member lacks, and is updated in place.
    """
    for partition in sorted((number for number, owner in owners.items() if owner == me), reverse=True):
        if surplus <= 0:
            return
        if partition in leaving:
            continue
        taker = next(
            (name for name in deficits if deficits[name] and partition in members[name].wanted_partitions),
            None,
        )
        if taker is not None:
            deficits[taker] -= 1
            surplus -= 1
            yield partition


def format_ranges(partitions: Iterable[int]) -> str:
    """Format partition numbers as ranges, such as "0-3,7", for a member's key."""
    runs: list[list[int]] = []
    for number in sorted(partitions):
        if runs and runs[-1][1] == number - 1:
            runs[-1][1] = number
        else:
            runs.append([number, number])
    return ",".join(f"{first}" if first == last else f"{first}-{last}" for first, last in runs)


def parse_ranges(text: str) -> frozenset[int]:
    """Parse the output of `format_ranges`, ignoring malformed parts."""
    partitions: set[int] = set()
    for run in text.split(","):
        first, dash, last = run.partition("-")
        if first.isdecimal() and (last.isdecimal() or not dash):
            partitions.update(range(int(first), int(last or first) + 1))
    return frozenset(partitions)
