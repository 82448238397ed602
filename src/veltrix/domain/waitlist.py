"""The data structure of an event's waitlist. `waitlist_promotion.py` decides who gets free seats.

A party is the tickets of one registration, a pool is a capacity shared by ticket types, and an arrival number
is a request's position in the command log.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterator

PoolDemand = tuple[tuple[str, int], ...]
"""What a party takes from each pool, sorted by pool: `(("main", 2), ("vegetarian", 1))`."""


def addon_key(registration: str, number: int) -> str:
    """Return the waitlist key of an add-on. The keys of one registration sort by number."""
    return f"{registration}/{number:010d}"


def split_key(key: str) -> tuple[str, int | None]:
    """Split a waitlist key into the registration id and the add-on's number, if any."""
    registration, slash, number = key.partition("/")
    return registration, int(number) if slash else None


class WaitlistQueue:
    """The waitlisted parties and add-ons in order of arrival, grouped by the seats that they need.

    An add-on can wait only while its ticket has a seat. It counts as a separate party, keyed by `addon_key`.
    A promotion inspects only the first party of each group, so its cost depends on the number of groups and
    not on the length of the waitlist.

    `parties` counts all entries, and is stored because every command reads it. `addons` counts the add-ons.
    """

    __slots__ = ("_addons", "_by_need", "_needs", "_per_pool", "addons", "parties")

    def __init__(self) -> None:
        self.parties = 0
        self.addons = 0
        self._needs: dict[str, PoolDemand] = {}  # by waitlist key
        self._by_need: dict[PoolDemand, list[tuple[int, str]]] = {}  # sorted (arrival, key) pairs
        self._per_pool: dict[str, int] = {}  # the number of waiting parties
        self._addons: dict[PoolDemand, int] = {}  # the number of waiting add-ons

    def __len__(self) -> int:
        return self.parties

    def __contains__(self, registration: str) -> bool:
        return registration in self._needs

    def add(self, registration: str, arrival: int, need: PoolDemand) -> None:
        """Add a party at the position of its arrival number."""
        self.parties += 1
        self._needs[registration] = need
        insort(self._by_need.setdefault(need, []), (arrival, registration))
        for pool, _ in need:
            self._per_pool[pool] = self._per_pool.get(pool, 0) + 1

    def add_addon(self, registration: str, number: int, arrival: int, need: PoolDemand) -> None:
        """Add an add-on at the position of its arrival number."""
        self.addons += 1
        self._addons[need] = self._addons.get(need, 0) + 1
        self.add(addon_key(registration, number), arrival, need)

    def remove_addon(self, registration: str, number: int, arrival: int) -> None:
        key = addon_key(registration, number)
        self.addons -= 1
        self._addons[self._needs[key]] -= 1
        self.remove(key, arrival)

    def remove(self, registration: str, arrival: int) -> None:
        need = self._needs.pop(registration)
        self.parties -= 1
        queue = self._by_need[need]
        del queue[bisect_left(queue, (arrival, registration))]
        if not queue:
            del self._by_need[need]
        for pool, _ in need:
            self._per_pool[pool] -= 1

    def addons_for(self, need: PoolDemand) -> int:
        """How many add-ons with this need wait."""
        return self._addons.get(need, 0)

    def waits_for(self, need: PoolDemand) -> bool:
        """Whether any party waits for any of these pools."""
        return any(self._per_pool.get(pool, 0) > 0 for pool, _ in need)

    def lines(self) -> Iterator[tuple[PoolDemand, list[tuple[int, str]]]]:
        """Return each need with its sorted queue of (arrival, key) pairs.

        Callers must not modify the queues.
        """
        return iter(self._by_need.items())
