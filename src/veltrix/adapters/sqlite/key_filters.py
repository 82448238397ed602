"""Bloom filters that avoid database lookups for command ids and people that are certainly new.

Before deciding a command, the ledger looks up whether the command is a duplicate and which registrations its
person has. In a sales rush nearly all commands and people are new, and each lookup would search every block
of the index (see `decision_index`). A holder is a person who has been given a registration.
"""

from __future__ import annotations

import asyncio
import json
from array import array
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from itertools import product
from typing import Final

from veltrix.adapters.sqlite.blocks import Blocks
from veltrix.adapters.sqlite.decision_index import UnindexedDecisions
from veltrix.adapters.sqlite.schema import BLOCK_SHIFT
from veltrix.adapters.sqlite.snapshots import Snapshots
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.errors import Unavailable

LEDGER_KEYS_REMEMBERED: Final = 50_000_000  # six bytes each; further keys cause more lookups

_COMMANDS: Final = "SELECT command FROM decisions_by_command WHERE block = ?"
_HOLDERS: Final = "SELECT person FROM decisions_by_person WHERE block = ? AND holder = 1"
_PAGE_ROWS: Final = 500
_PAUSE_S: Final = 0.002
"""The pause between pages, which gives priority to startup and requests.

Loading a page takes about 0.5 ms.
"""
_PATTERNS: Final = [
    int.from_bytes(bytes(1 << bit for bit in bits), "little") for bits in product(range(8), repeat=4)
]
"""All 4,096 words of 32 bits that have one bit set in each byte."""
_KINDS_THAT_ASSIGN_HOLDER: Final = frozenset({"register", "transfer"})


class KeyFilter:
    """A growing Bloom filter of strings that uses three to six bytes per key.

    The low bits of a key's hash select a 32-bit word, and bits 48 to 59 select the pattern that is set in
    that word. A full filter grows by adding a larger segment. One lookup in several hundred is a false
    positive.
    """

    def __init__(self, expected: int) -> None:
        self._segments: list[tuple[array[int], int]] = []  # (words, bit mask for an index into them)
        self._free_capacity = self._capacity = 0
        self._grow(expected)

    def __contains__(self, key: str) -> bool:
        key_hash = hash(key)
        pattern = _PATTERNS[(key_hash >> 48) & 0xFFF]
        for words, mask in self._segments:  # noqa: SIM110 - `any` takes twice as long
            if (words[key_hash & mask] & pattern) == pattern:
                return True
        return False

    def add(self, key: str) -> bool:
        """Add a key, and return whether it may have been present already."""
        if key in self:
            return True
        if self._free_capacity <= 0 and self._capacity < LEDGER_KEYS_REMEMBERED:
            self._grow(3 * self._capacity)
        self._free_capacity -= 1
        key_hash = hash(key)
        words, mask = self._segments[-1]
        words[key_hash & mask] |= _PATTERNS[(key_hash >> 48) & 0xFFF]
        return False

    def _grow(self, extra_keys: int) -> None:
        """Add a segment with at least three words for every four keys, rounded up to a power of two."""
        min_words = min(extra_keys, LEDGER_KEYS_REMEMBERED) * 3 // 4
        word_count = 2 ** min_words.bit_length()
        self._segments.append((array("I", bytes(4 * word_count)), word_count - 1))
        self._free_capacity = self._capacity = word_count * 4 // 3


class LedgerKeyFilters:
    """Bloom filters of the commands and people in a ledger that only this process writes.

    Until the stored keys are loaded, every command and person counts as possibly present.
    """

    def __init__(self, blocks: Blocks, unindexed: UnindexedDecisions) -> None:
        self.blocks = blocks
        self.unindexed = unindexed
        self._loaded = False
        self._commands = self._people = self._repeat_holders = KeyFilter(1)
        self._load_task: asyncio.Task[None] | None = None

    def possibly_decided(self, commands: Collection[str]) -> Collection[str]:
        """Return the commands that may have been decided before."""
        return [command for command in commands if command in self._commands] if self._loaded else commands

    def may_hold_registration(self, person: str) -> bool:
        """Whether the person may have been given a registration."""
        return not self._loaded or person in self._people

    def may_hold_several(self, person: str) -> bool:
        """Whether the person may have been given more than one registration."""
        return not self._loaded or person in self._repeat_holders

    def add(self, decisions: Iterable[Decision]) -> list[str]:
        """Add the commands and people of a batch.

        Return the newly decided command ids that may already be stored.
        """
        possible_duplicates: list[str] = []
        for decision in decisions:
            if decision.original is None and decision.command:  # not already recognized as a duplicate
                may_be_known = self._commands.add(decision.command)
                if may_be_known or not self._loaded:
                    possible_duplicates.append(decision.command)
            if (
                decision.person is not None
                and decision.kind in _KINDS_THAT_ASSIGN_HOLDER
                and decision.outcome is Outcome.ACCEPTED
            ):
                self._add_person(decision.person)
        return possible_duplicates

    async def reload(self, snapshots: Snapshots) -> None:
        """Start reloading the stored keys in the background, because another process may have written."""
        await self.close()
        with snapshots.read() as connection:
            blocks = json.loads(self.blocks.as_json(connection))
        decisions_per_block = 1 << BLOCK_SHIFT
        expected = max(1, len(blocks)) * decisions_per_block
        self._commands, self._people, self._repeat_holders = (KeyFilter(expected) for _ in range(3))
        # Read unindexed decisions now: they may move to a block that the task has already scanned.
        with snapshots.read() as connection:
            for command, holder in self.unindexed.commands_and_holders(connection):
                if command:
                    self._commands.add(command)
                else:
                    self._add_person(holder)
        self._load_task = asyncio.create_task(self._load_blocks(snapshots, blocks))

    async def close(self) -> None:
        """Cancel the background load."""
        self._loaded = False
        if self._load_task is not None:
            self._load_task.cancel()
            await asyncio.gather(self._load_task, return_exceptions=True)

    async def _load_blocks(self, snapshots: Snapshots, blocks: list[int]) -> None:
        loaders: tuple[tuple[str, Callable[[str], object]], ...] = (
            (_COMMANDS, self._commands.add),
            (_HOLDERS, self._add_person),
        )
        with suppress(Unavailable):  # all keys then count as possibly present until the next reload
            for block in blocks:
                async with snapshots.scan() as connection:
                    for query, add in loaders:
                        rows = connection.execute(query, (block,))
                        while page := rows.fetchmany(_PAGE_ROWS):
                            for (key,) in page:
                                add(key)
                            await asyncio.sleep(_PAUSE_S)
            self._loaded = True

    def _add_person(self, person: str) -> None:
        if self._people.add(person):
            self._repeat_holders.add(person)
