"""The VAT histories (`Event.vat`) that release 1.1.0 wrote into facts, but not into the events' rows.

A later release that ran under the same rules did store them. Until its next change, such an event's row
therefore has either the history of its last fact or none, and commands are decided with whichever it has.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.events.event import Event, VatHistory
from veltrix.domain.facts import NumberedFact
from veltrix.domain.values import replace

STORED_VAT_SINCE: Final = 15
"""The first rules version under which every process stores the history."""


def without_vat_history(event: Event) -> Event:
    return replace(event, vat=VatHistory())


class UnstoredVat:
    """Finds the events whose row may lack its history. Call `read` with each partition's facts in order."""

    def __init__(self) -> None:
        self.events: dict[str, Event] = {}
        """These events by id, as their last fact shows them."""
        self._storing_partitions: set[int] = set()

    def read(self, numbered: NumberedFact) -> None:
        if (numbered.fact.rules_version or 0) >= STORED_VAT_SINCE:
            self._storing_partitions.add(numbered.partition)
        if event := numbered.fact.event_after:
            self.events.pop(event.id, None)
            if numbered.partition not in self._storing_partitions and event.vat != VatHistory():
                self.events[event.id] = event
