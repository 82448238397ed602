"""Sends replies and published facts to child processes, each fact once.

The fact that answers a command comes with its reply, and again when it is published, which is how all
processes learn of it. So the deciding process encodes it once, and who has got it already gets its number.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.ports.feed import Published, Reply

_encode: Final = msgspec.msgpack.Encoder().encode


@dataclass(slots=True)
class _Batch:
    """A published batch. A number stands for the fact that the receiver has."""

    partition: int
    facts: list[NumberedFact | int]
    next_offset: int


_decode_replies: Final = msgspec.msgpack.Decoder(list[Reply]).decode
_decode_batch: Final = msgspec.msgpack.Decoder(_Batch).decode


class Outgoing:
    """The end of the deciding process."""

    def __init__(self) -> None:
        self._sent: dict[tuple[int, int], tuple[msgspec.Raw, str]] = {}
        """Facts that came with a reply and are not published yet, and the address that has them."""

    def replies(self, address: str, replies: Sequence[Reply]) -> bytes:
        """The message with these replies for one process."""
        if len(self._sent) > limits.RELAY_BUFFER_MAX:
            self._sent.clear()  # then they are sent twice
        told: list[dict[str, object]] = []
        for reply in replies:
            own = reply.own
            if own is not None:
                encoded = msgspec.Raw(_encode(own))
                self._sent[own.partition, own.seq] = encoded, address
                told.append({"decision": reply.decision, "own": encoded})
            else:
                told.append({"decision": reply.decision, "own": None})
        return _encode(told)

    def published(self, batch: Published, addresses: Sequence[str]) -> list[bytes]:
        """The message with this batch for each process."""
        partition = batch.partition
        facts = [
            (fact.seq, *(self._sent.pop((partition, fact.seq), None) or (msgspec.Raw(_encode(fact)), "")))
            for fact in batch.facts
        ]
        return [
            _encode(
                {
                    "partition": partition,
                    "facts": [seq if has == address else encoded for seq, encoded, has in facts],
                    "next_offset": batch.next_offset,
                }
            )
            for address in addresses
        ]


class Incoming:
    """The end of a child process."""

    def __init__(self) -> None:
        self._received: defaultdict[int, dict[int, NumberedFact]] = defaultdict(dict)
        """By partition and number, the facts of replies that are not published yet."""

    def replies(self, content: bytes) -> list[Reply]:
        """The replies in a message."""
        replies = _decode_replies(content)
        for reply in replies:
            if reply.own is not None:
                self._received[reply.own.partition][reply.own.seq] = reply.own
        return replies

    def published(self, content: bytes) -> Published:
        """The batch in a message. If a fact is missing, so are those before it: readers notice the gap."""
        batch = _decode_batch(content)
        received = self._received[batch.partition]
        facts: list[NumberedFact] = []
        for each in batch.facts:
            fact = received.get(each) if isinstance(each, int) else each
            if fact is None:
                facts.clear()
            else:
                facts.append(fact)
        if facts:
            last = facts[-1].seq
            while received and (oldest := next(iter(received))) <= last:
                del received[oldest]
        return Published(batch.partition, facts, batch.next_offset)
