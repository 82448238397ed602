"""Turns facts into rows of the journal."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.facts import Fact, NumberedFact
from veltrix.domain.journal import Charge, Entry
from veltrix.ports.journal import JournalBatch, JournalRow


def concerns_journal(fact: Fact) -> bool:
    return bool(fact.charges or fact.entries)


class FactConverter:
    async def convert(self, partition: int, facts: Sequence[NumberedFact]) -> JournalBatch:
        batch = JournalBatch()
        for numbered in facts:
            fact, registration = numbered.fact, numbered.fact.registration
            assert registration is not None
            where = fact.organizer, fact.event, registration.id, registration.seats[0].currency
            rows: list[Charge | Entry] = [*fact.charges, *fact.entries]
            batch.rows += [
                JournalRow(*where, partition, numbered.seq, index, numbered.log_time_ms, row)
                for index, row in enumerate(rows)
            ]
        return batch
