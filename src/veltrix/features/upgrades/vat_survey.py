"""The first pass of the repair of VAT histories that release 1.1.0 lost, before `vat_reconstruction.py`.

An event's VAT history records whether a change of VAT was a correction, which also applies to tickets already
sold, or only for later sales. The survey reads all facts (the ledger's record of changes) to find the events
that had a history. It also collects two things that the facts of a single event cannot show:

- The VAT rates of tickets that were rebooked to another occurrence of a series.
- Unintended corrections. A series copies a change of VAT to its passes and later occurrences. With the
  history lost, the organizer's choice "only for later sales" was missing, so a copy could become a
  correction.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cached_property
from typing import NamedTuple

from veltrix.domain.accounts.account import Pot, Rates, TicketCharge
from veltrix.domain.events.event import Event, SeriesAnnouncement, VatHistory
from veltrix.domain.facts import NumberedFact
from veltrix.features.upgrades.versions import STORES_VAT_HISTORY

TicketKey = tuple[str, int]
"""A ticket's type and position among those of that type. Both stay the same in another registration."""


class _SeriesChange(NamedTuple):
    """A change of VAT in an occurrence of a series, or in the event that sells its passes."""

    at_ms: int
    is_correction: bool
    event: str
    is_copy: bool
    """Whether the change was made to the series, which copied it to this event."""
    sells_passes: bool
    rates_bp: frozenset[int]

    def repeats(self, first: _SeriesChange) -> bool:
        """Whether this change is a copy of `first`. The passes may have only some of its rates."""
        has_same_rates = (
            self.rates_bp <= first.rates_bp if self.sells_passes else self.rates_bp == first.rates_bp
        )
        return self.is_copy and has_same_rates


class VatSurvey:
    """Collects the survey's results. Call `read` with all facts, in order within each partition."""

    def __init__(self) -> None:
        self.affected_events: set[str] = set()
        self.departures: dict[str, dict[TicketKey, Rates]] = {}
        """The rates of rebooked tickets, by their old registration. `VatReconstruction` corrects them."""
        self._storing_partitions: set[int] = set()
        """The partitions that have adopted rules that store the VAT history."""
        self._changes_by_series = defaultdict[str, dict[tuple[str, int], _SeriesChange]](dict)

    def read(self, numbered: NumberedFact) -> None:
        fact = numbered.fact
        order = fact.registration
        if (fact.rules_version or 0) >= STORES_VAT_HISTORY:
            self._storing_partitions.add(numbered.partition)
        elif order and order.account and order.account.rebooked:
            self.departures[order.id] = rates_by_key(order.account.rebooked.charges)
        elif fact.event_after and numbered.partition not in self._storing_partitions:
            self._read_event(fact.event_after)

    @cached_property
    def unintended_corrections(self) -> set[tuple[str, int]]:
        """The event and time of each correction that copied a change meant only for later sales."""
        unintended = set()
        for changes in self._changes_by_series.values():
            # In order of time, each original change is followed by its copies, at most one for each event.
            original = None
            events_with_change: set[str] = set()
            for change in sorted(changes.values()):
                if original is None or change.event in events_with_change or not change.repeats(original):
                    original, events_with_change = change, set()
                events_with_change.add(change.event)
                if change.is_correction and not original.is_correction:
                    unintended.add((change.event, change.at_ms))
        return unintended

    def _read_event(self, event: Event) -> None:
        history, spec = event.vat, event.spec
        if history != VatHistory():
            self.affected_events.add(event.id)
        if spec.series and history.changed_ms:
            change = _SeriesChange(
                at_ms=history.changed_ms,
                is_correction=not history.last_change_kept,
                event=event.id,
                is_copy=spec.series.told is SeriesAnnouncement.CHANGE,
                sells_passes=spec.sells_passes,
                rates_bp=frozenset(
                    rate for ticket_type in spec.ticket_types for rate in ticket_type.tax_rates_bp
                ),
            )
            self._changes_by_series[spec.series.id].setdefault((event.id, history.changed_ms), change)


def charges_by_key(charges: Iterable[TicketCharge]) -> dict[TicketKey, TicketCharge]:
    """Return one charge for the price of each ticket."""
    by_number = {charge.ticket_number: charge for charge in charges if charge.pot is Pot.PRICE}
    by_key, counts = {}, Counter[str]()
    for _, charge in sorted(by_number.items()):
        counts[charge.ticket_type] += 1
        by_key[charge.ticket_type, counts[charge.ticket_type]] = charge
    return by_key


def rates_by_key(charges: Iterable[TicketCharge]) -> dict[TicketKey, Rates]:
    return {key: charge.rates for key, charge in charges_by_key(charges).items()}
