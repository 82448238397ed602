"""Updates a series and the sale of its passes whenever one of the series' events changes.

The sale is the separate event that sells the passes. It ends with the series' last date. A sale that ended
for that reason can resume when dates are added, so this module records whether the organizer stopped it.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.events.local_times import local_time
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.features.series.passes.sync import PassSaleSync, endless_sale_end, is_pause
from veltrix.features.series.records import Series, SeriesStore
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore

_LONGEST_MONTH_MS: Final = 31 * limits.DAY_MS


class _Change(NamedTuple):
    """A change of an event. The other fields describe a sale of passes, and most match those of `PassSale`.

    They are taken from the fact, because the event's current state no longer shows them.
    """

    event: str
    open_version: int = 0
    valid_until_ms: int = 0
    stopped_version: int = 0
    stopped_ms: int = 0
    known_ms: int = 0
    """The sale is assumed to have known of all dates that were planned by this time."""


class DateFollower:
    def __init__(self, reactions: ReactionStore, store: SeriesStore, pass_sync: PassSaleSync) -> None:
        self._queries = reactions.ports.queries
        self._store = store
        self._pass_sync = pass_sync
        self.reaction = Reaction(ReactionName.SERIES, reactions, _change_of, self._follow)

    async def _follow(self, organizer: str, change: _Change) -> None:
        view = await self._queries.event(change.event)
        if view is None or view.event.spec.series is None:
            return
        record = await self._store.refresh_dates(organizer, view.event.spec.series.id, change.event)
        if record is None:
            return
        series, sales = record.value, self._store.pass_sales
        await self._store.slugs.register(organizer, record.id)
        if view.event.spec.sells_passes:
            is_stopped_by_organizer = change.stopped_version and await self._was_cut_short(
                series, view.event, change
            )
            await sales.raise_to(
                view.event,
                open_version=change.open_version,
                stopped_version=change.stopped_version if is_stopped_by_organizer else 0,
                valid_until_ms=change.valid_until_ms,
            )
            # A change of the sale itself needs a sync only if the sale has ended, because it may resume.
            if view.event.status is not EventStatus.ENDED:
                return
        elif series.pass_event and (sale := await self._queries.event(series.pass_event)):
            await sales.raise_to(sale.event, new_date_ms=_planned_ms(view.event))
        await self._pass_sync.sync_if_changed(record)

    async def _was_cut_short(self, series: Series, sale: Event, change: _Change) -> bool:
        """Whether the sale stopped while a published date was still to come.

        That shows that the organizer stopped it, because a sale does not stop by itself before its last date.
        """
        stopped_at = local_time(change.stopped_ms, sale.spec.time_zone)
        for occurrence in series.dates:
            if occurrence.event and (occurrence.undated or occurrence.starts > stopped_at):
                view = await self._queries.event(occurrence.event)
                if view and _was_awaited(view.event, change):
                    return True
        return False


def _planned_ms(date: Event) -> int:
    """Return when the date was created or last rescheduled."""
    return max(date.created_ms, date.moves.rescheduled_ms)


def _was_awaited(date: Event, change: _Change) -> bool:
    """Whether the date was published, not cancelled and known to the sale when the sale stopped."""
    if date.status is EventStatus.CANCELLED and date.changed_ms <= change.stopped_ms:
        return False
    if not date.spec.has_date() and change.known_ms < change.stopped_ms:
        return False  # the sale may have ended by itself at a postponed date's former start
    return date.status is not EventStatus.DRAFT and _planned_ms(date) <= change.known_ms


def _change_of(numbered: NumberedFact) -> _Change | None:
    fact = numbered.fact
    if fact.registration and fact.registration.pass_state and fact.registration.pass_state.until_ms:
        return _Change(fact.event, valid_until_ms=fact.registration.pass_state.until_ms)
    event = fact.event_after
    if event is None or event.spec.series is None:
        return None
    return _change_of_sale(numbered, event) if event.spec.sells_passes else _Change(event.id)


def _change_of_sale(numbered: NumberedFact, sale: Event) -> _Change:
    spec, kind = sale.spec, numbered.fact.kind
    ends_ms = spec.planned_end_ms()
    months = max(ticket_type.pass_terms.months for ticket_type in spec.ticket_types if ticket_type.pass_terms)
    change = _Change(
        sale.id,
        open_version=sale.version if sale.status is EventStatus.OPEN else 0,
        valid_until_ms=ends_ms + months * _LONGEST_MONTH_MS,
    )
    if kind is FactKind.EVENT_CLOSED and not is_pause(sale, numbered.command):
        stopped_ms = known_ms = sale.changed_ms
    elif kind is FactKind.EVENT_ENDED and spec.ends_local != endless_sale_end(spec.starts_local):
        # The sale follows new dates with a delay, so it may have missed those added just before its end.
        stopped_ms, known_ms = ends_ms, ends_ms - limits.SERIES_RECHECK_MS
    else:
        return change
    return change._replace(stopped_version=sale.version, stopped_ms=stopped_ms, known_ms=known_ms)
