"""Encodes replies and published facts for child processes, sending each fact to a child only once.

The reply to a command contains the resulting fact (`Reply.own`), and the same fact is later published to all
processes. The main process encodes it once, and publishes only its sequence number to the child that received
the reply.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.ports.feed import FactBatch, Reply

_encode: Final = msgspec.msgpack.Encoder().encode


@dataclass(slots=True)
class _Batch:
    """A published batch. An integer is the sequence number of a fact that the receiver already has."""

    partition: int
    facts: list[NumberedFact | int]
    next_offset: int


_decode_replies: Final = msgspec.msgpack.Decoder(list[Reply]).decode
_decode_batch: Final = msgspec.msgpack.Decoder(_Batch).decode


class FactEncoder:
    """Encodes replies and published batches in the main process."""

    def __init__(self) -> None:
        self._sent: dict[tuple[int, int], tuple[msgspec.Raw, str]] = {}
        """Facts sent in a reply but not yet published, each with the address of its recipient."""

    def encode_replies(self, address: str, replies: Sequence[Reply]) -> bytes:
        """Encode replies for the child at `address`."""
        if len(self._sent) > limits.RELAY_BUFFER_MAX:
            self._sent.clear()  # these facts will be sent twice
        items: list[dict[str, object]] = []
        for reply in replies:
            fact = reply.own
            if fact is not None:
                encoded = msgspec.Raw(_encode(fact))
                self._sent[fact.partition, fact.seq] = encoded, address
                items.append({"decision": reply.decision, "own": encoded})
            else:
                items.append({"decision": reply.decision, "own": None})
        return _encode(items)

    def encode_published(self, batch: FactBatch, addresses: Sequence[str]) -> list[bytes]:
        """Encode a batch, returning one message per address."""
        partition = batch.partition
        facts = []
        for fact in batch.facts:
            sent = self._sent.pop((partition, fact.seq), None)
            encoded, recipient = sent or (msgspec.Raw(_encode(fact)), "")
            facts.append((fact.seq, encoded, recipient))
        messages = []
        for address in addresses:
            items = [seq if recipient == address else encoded for seq, encoded, recipient in facts]
            messages.append(
                _encode({"partition": partition, "facts": items, "next_offset": batch.next_offset})
            )
        return messages


class FactDecoder:
    """Decodes replies and published batches in a child process."""

    def __init__(self) -> None:
        self._received: defaultdict[int, dict[int, NumberedFact]] = defaultdict(dict)
        """Facts received in replies but not yet published, by partition and sequence number."""

    def decode_replies(self, content: bytes) -> list[Reply]:
        """Decode replies, and keep their facts until they are published."""
        replies = _decode_replies(content)
        for reply in replies:
            if reply.own is not None:
                self._received[reply.own.partition][reply.own.seq] = reply.own
        return replies

    def decode_published(self, content: bytes) -> FactBatch:
        """Decode a batch. If a fact is missing, drop the earlier ones too, so that readers notice the gap."""
        batch = _decode_batch(content)
        received = self._received[batch.partition]
        facts: list[NumberedFact] = []
        for item in batch.facts:
            fact = received.get(item) if isinstance(item, int) else item
            if fact is None:
                facts.clear()
            else:
                facts.append(fact)
        if facts:  # forget the received facts that are now published
            last = facts[-1].seq
            while received and (oldest := next(iter(received))) <= last:
                del received[oldest]
        return FactBatch(batch.partition, facts, batch.next_offset)
