"""An event's counters, stored in the same mapping as the use counts of its access codes."""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.draws.protocol import Removal


@dataclass(frozen=True, slots=True)
class _StoredCounter:
    """An attribute that is stored under `key`, and is 0 until it is set."""

    key: str

    def __get__(self, counters: Counters, owner: type) -> int:
        return counters.stored.get(self.key, 0)

    def __set__(self, counters: Counters, value: int) -> None:
        counters.stored[self.key] = value


class Counters:
    """Named access to the counters that an event keeps in its `code_uses` mapping.

    The keys never change and cannot collide with an access code's hash. The mapping is used because every
    database backend already stores it, and a process preserves the keys that it does not know.
    """

    last_invoice = _StoredCounter("invoices")
    """The number of the latest invoice or credit note."""
    open_applications = _StoredCounter("applications")
    """How many orders await the organizer's approval."""
    listed_entries = _StoredCounter("entries")
    """How many entries take part in the event's draw."""
    last_seated_place = _StoredCounter("last_seated_place")
    """The last rank so far that has won seats in the draw."""
    restored_ms = _StoredCounter("restored_ms")
    """The time of the last restore from backup, which identifies the current range of invoice numbers."""
    tickets_skipped = _StoredCounter("seats_skipped")
    """How many ticket numbers restores have skipped."""
    unpaid_tickets = _StoredCounter("unpaid_tickets")
    """The number of tickets in the index `EventState.unpaid`, available without loading the index."""
    held_mailboxes = _StoredCounter("held_mailboxes")
    """How many mailboxes `hold_mailbox` has reserved."""
    _turned_away = _StoredCounter("turned_away")
    _turned_away_ms = _StoredCounter("turned_away_ms")

    def __init__(self, stored: dict[str, int]) -> None:
        self.stored = stored

    @property
    def has_entries(self) -> bool:
        """Whether anybody has ever entered the event's draw, even without confirming."""
        return "entries" in self.stored

    @property
    def removals(self) -> dict[str, int]:
        """The number of entries removed before the draw closed, by `Removal` value."""
        return {removal.value: self.stored.get(removal, 0) for removal in Removal}

    def count_removal(self, removal: Removal) -> None:
        self.stored[removal.value] = self.removals[removal] + 1

    def holds_mailbox(self, mailbox: str) -> bool:
        return f"held_mailbox/{mailbox}" in self.stored

    def hold_mailbox(self, mailbox: str) -> None:
        """Reserve the old mailbox of a draw entry until the entry's corrected address is confirmed.

        Each mailbox may enter the draw only once, so no other entry can use it in the meantime.
        """
        self.stored[f"held_mailbox/{mailbox}"] = 1
        self.held_mailboxes += 1

    def release_mailbox(self, mailbox: str) -> None:
        if self.stored.pop(f"held_mailbox/{mailbox}", 0):
            self.held_mailboxes -= 1

    @property
    def holder_floors(self) -> list[int]:
        """For each restore from backup, the lowest holder version that later ticket transfers may use.

        A ticket's holder version rises with each transfer, which invalidates older links. The floor prevents
        the reuse of versions that were issued after the backup.
        """
        floors: list[int] = []
        while floor := self.stored.get(f"holder_floor/{len(floors)}"):
            floors.append(floor)
        return floors

    @property
    def holder_floor(self) -> int:
        return max(self.holder_floors, default=0)

    def add_holder_floor(self, floor: int) -> None:
        self.stored[f"holder_floor/{len(self.holder_floors)}"] = floor

    def turned_away(self, now_ms: int) -> int:
        """Return how many orders the limit on unpaid tickets has refused; 0 if the last refusal is too
        old.
        """
        return self._turned_away if now_ms - self._turned_away_ms < limits.TURNED_AWAY_SHOWN_MS else 0

    def count_turned_away(self, now_ms: int) -> None:
        self._turned_away = self.turned_away(now_ms) + 1
        self._turned_away_ms = now_ms
