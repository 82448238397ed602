"""A shared-memory table of timestamps by client address, so that rate limits apply across processes.

There are no locks: a process that is descheduled while it counts overwrites what others count meanwhile.
"""

from __future__ import annotations

import mmap
import os
import tempfile
from pathlib import Path
from typing import Final

from veltrix.domain import limits

_SLOTS_PER_BUCKET: Final = 8
"""The number of slots in which a given key can be stored."""
_BUCKETS: Final = 1 << (limits.RATE_ADDRESSES_MAX // _SLOTS_PER_BUCKET).bit_length()
_ARRAY_BYTES: Final = _BUCKETS * _SLOTS_PER_BUCKET * 8
"""The size of each of the two arrays (key hashes and timestamps), at 8 bytes per slot."""


class SharedTimes:
    """A fixed-size hash table of timestamps. A full bucket evicts its earliest timestamp.

    All processes must share one random PYTHONHASHSEED, which keeps clients from choosing colliding keys.
    """

    def __init__(self, file: int) -> None:
        self._memory = mmap.mmap(file, 2 * _ARRAY_BYTES)
        view = memoryview(self._memory)
        self._keys = view[:_ARRAY_BYTES].cast("q")
        self._times = view[_ARRAY_BYTES:].cast("d")

    def get(self, key: str, default: float) -> float:
        key_hash = hash(key) or 1  # 0 marks an empty slot
        first = (key_hash % _BUCKETS) * _SLOTS_PER_BUCKET
        for slot in range(first, first + _SLOTS_PER_BUCKET):
            if self._keys[slot] == key_hash:
                return self._times[slot]
        return default

    def put(self, key: str, time_s: float) -> None:
        key_hash = hash(key) or 1  # 0 marks an empty slot
        first = (key_hash % _BUCKETS) * _SLOTS_PER_BUCKET
        target = first
        for slot in range(first, first + _SLOTS_PER_BUCKET):
            if self._keys[slot] == key_hash:
                target = slot
                break
            if self._times[slot] < self._times[target]:
                target = slot
        self._keys[target] = key_hash
        self._times[target] = time_s

    def count_later_than(self, time_s: float) -> int:
        """Count the keys whose timestamp is after `time_s`."""
        return sum(stored_s > time_s for stored_s in self._times)


def shared_file(directory: Path) -> int:
    """Create the anonymous file behind `SharedTimes`, and return its descriptor for children to inherit.

    The file is in memory or preallocated, because writing to a sparse mapping on a full disk kills a process.
    """
    if hasattr(os, "memfd_create"):
        file = os.memfd_create("veltrix-rate-limits")
        os.ftruncate(file, 2 * _ARRAY_BYTES)
        return file
    with tempfile.TemporaryFile(dir=directory) as temporary:
        temporary.write(bytes(2 * _ARRAY_BYTES))
        temporary.flush()
        return os.dup(temporary.fileno())
