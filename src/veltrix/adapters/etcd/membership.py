"""The value of a member's key in etcd: what a process announces to the other processes."""

from __future__ import annotations

import msgspec

from veltrix.adapters.etcd.assignment import parse_ranges


class Membership(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state that a process announces to the other members.

    `wants` has the partitions that the member owns or waits for, as ranges. `rules` is the newest rules
    version that it supports; releases that announce none support version 2. `clock` is how many seconds its
    clock is ahead of the ledger's.
    """

    wants: str = ""
    rules: int = 2
    clock: int | None = None
    slow: bool = False

    @classmethod
    def decode(cls, value: bytes) -> Membership:
        """Read a key's value. A member with an unknown format wants no partition."""
        try:
            return msgspec.json.decode(value, type=cls)
        except msgspec.DecodeError:
            return cls()

    def encode(self) -> bytes:
        return msgspec.json.encode(self)

    @property
    def partitions(self) -> frozenset[int]:
        return parse_ranges(self.wants)
