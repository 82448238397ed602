"""The value of a member's key in etcd: what a process announces to the other processes."""

from __future__ import annotations

import msgspec

from veltrix.adapters.etcd.assignment import parse_ranges
from veltrix.domain.limits import BASE_RULES


class Membership(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state that a process announces to the other members."""

    wants: str = ""
    """The log partitions that the member owns or waits for, as ranges such as "0-3,7"."""
    rules: int = BASE_RULES
    """The newest version of the decision rules that the member supports."""
    clock: int | None = None
    """How many seconds the member's clock is ahead of the database's clock."""
    slow: bool = False
    """Whether the member is stalled or hung, and offers its partitions to healthy members."""

    @classmethod
    def decode(cls, value: bytes) -> Membership:
        """Read a key's value. A member with an unknown format wants no partition and no newer rules."""
        try:
            return msgspec.json.decode(value, type=cls)
        except msgspec.DecodeError:
            return cls()

    def encode(self) -> bytes:
        return msgspec.json.encode(self)

    @property
    def partitions(self) -> frozenset[int]:
        return parse_ranges(self.wants)
