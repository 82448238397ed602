"""The step of `veltrix restore` that pauses sales and draws (lotteries) until their organizers resume them.

Orders placed after the backup may be lost, so their seats could be sold twice. A draw that ran after the
backup could run again with different winners.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from veltrix.domain import limits
from veltrix.domain.commands import CloseEvent
from veltrix.domain.events.event import Event, EventStatus
from veltrix.features.payments.online.unaccounted import UnaccountedKind, UnaccountedState, UnaccountedStore
from veltrix.features.payments.sales_pauses import possible_events
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.restores import Pause, RestoreStore
from veltrix.ops.open_items import OpenItem, ReadOnlyStores
from veltrix.ops.restoring.precautions import event_item, submit
from veltrix.ports.paging import all_events

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

_RESUME_REMEDY: Final = "The organizer resumes each under Needs you in the console."
_MESSAGES: Final = {
    Pause.SALES: "sales are paused",
    Pause.DRAW: "the draw waits, because it may have run already",
}


async def pause_events(session: RestoreSession, *, all_sales: bool) -> None:
    """Pause overdue draws, and the sales of events with unknown payments (of all events if `all_sales`).

    Must run after the comparison with payment providers.
    """
    foundation = session.foundation
    restores = session.foundation.stores.restores
    queries = foundation.ports.queries
    restore = await restores.last()
    assert restore is not None, "take_precautions has saved the restore"
    for organizer in await queries.organizers(limits.ORGANIZERS_CHECKED_MAX):
        # Create the console task that tells the organizer which period was lost.
        await restores.announce(organizer, restore)
        events = [view.event async for view in all_events(queries, organizer)]
        try:
            affected = await _events_with_unknown_payments(foundation.stores.unaccounted, organizer, events)
        except DecryptionError:  # the master key was lost, and `open_items` reports it
            affected = set()
        for event in events:
            draw_terms = event.spec.draw
            if (
                draw_terms
                and event.has_pending_draw
                and not event.draw  # the backup has no progress of the draw
                and draw_terms.closes_ms <= restore.restored_ms
            ):
                await restores.pause(event, Pause.DRAW, restore)
            if event.status is EventStatus.OPEN and (all_sales or event.id in affected):
                await restores.pause(event, Pause.SALES, restore)
                await submit(foundation, event, CloseEvent(), "pause", restore)


async def _events_with_unknown_payments(
    store: UnaccountedStore, organizer: str, events: Sequence[Event]
) -> set[str]:
    """Return the ids of the events that may have a payment at the provider without a matching order.

    While a comparison with a provider is incomplete, every event that could have such a payment is included.
    """
    if not all(record.value.is_complete for record in await store.comparisons.load_all(organizer)):
        return {event.id for event in possible_events(events)}
    event_ids_and_titles = set[tuple[str, str]]()
    for record in await store.all_current(organizer):
        item = record.value
        if item.kind is UnaccountedKind.UNKNOWN_PAYMENT and item.state is UnaccountedState.OPEN:
            # If the event's id is unknown, the title in the provider's description (`listed`) narrows down
            # the possible events.
            event_ids_and_titles.add((record.document.event, item.listed.title if item.listed else ""))
    return {
        event.id
        for event_id, title in event_ids_and_titles
        for event in possible_events(events, event_id, title)
    }


async def paused_events(stores: ReadOnlyStores) -> list[OpenItem]:
    """List the pauses that organizers have not ended yet, for the operator."""
    restores = RestoreStore(stores.documents)
    if await restores.last() is None:
        return []
    items = []
    for organizer in await stores.queries.organizers(limits.ORGANIZERS_CHECKED_MAX):
        for event, pause in await restores.paused(stores.queries, organizer):
            items.append(event_item(pause.value, event, _MESSAGES[pause], _RESUME_REMEDY))
    return items
