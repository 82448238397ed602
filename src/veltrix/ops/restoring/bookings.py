"""The step of `veltrix restore` that recovers multi-date bookings, rebookings and visits paid with a pass.

A cluster's command log can be newer than its restored database. Replaying the log recreates registrations,
but not the separately stored records that link them, nor the jobs that move money between them.
`registration.pass_state` is set on a pass, and `registration.visit` on an order paid with a pass.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING

from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.ops.restoring.precautions import orders_of_all_events

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession


async def recover_bookings(session: RestoreSession) -> None:
    """Recreate the lost records and jobs. The services complete any remaining work after they start."""
    features = session.features
    # By organizer and booking id: the id of the booking's registration in each event.
    bookings = defaultdict[tuple[str, str], dict[str, str]](dict)
    passes, orders_by_visit = list[tuple[str, Registration]](), dict[str, Registration]()
    with suppress(DecryptionError):  # expected after `--new-keys`, and reported separately
        async for event, registration in orders_of_all_events(session.foundation.ports.queries):
            if event.spec.series is not None:
                await features.series.rebooking.resume(registration, event)
            is_from_rebooking = registration.account and registration.account.origin
            if registration.booking and not is_from_rebooking:
                # Keep the first per event; later ones are transfers.
                bookings[event.organizer, registration.booking].setdefault(event.id, registration.id)
            if registration.pass_state:
                passes.append((event.organizer, registration))
            if registration.visit:
                orders_by_visit.setdefault(registration.visit.id, registration)
        for organizer, visit_pass in passes:
            await features.passes.visits.recover(organizer, visit_pass, orders_by_visit)
        for (organizer, booking_id), registrations in bookings.items():
            await features.bookings.coordinator.recover(organizer, booking_id, registrations)
