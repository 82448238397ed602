"""Loads the events, registrations and people that a batch of commands refers to.

The business rules do no I/O, so the data must first be copied from the ledger (the main database) into the
partition's in-memory state.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from veltrix.domain import limits
from veltrix.domain.commands import Envelope, RecordPayment
from veltrix.domain.rules.transferred_payments import transfer_recipients
from veltrix.domain.state import PartitionState, RequiredKeys
from veltrix.ports.ledger import Ledger
from veltrix.services.processing.batch import Entry, merge, needs_of


async def load_state(
    state: PartitionState, entries: Sequence[Entry], ledger: Ledger, quarantined: Collection[int] = ()
) -> None:
    """Load everything into `state` that deciding these records needs.

    A payment may cover tickets that were transferred to new registrations. Each step of that chain is known
    only after the previous registration is loaded, so loading is repeated.

    `quarantined` has the log offsets of commands that are set aside because deciding them raised an error.
    """
    merge(state, entries, await ledger.load(state.partition, needs_of(state, entries, quarantined)))
    payments = [
        entry.decoded
        for entry in entries
        if isinstance(entry.decoded, Envelope) and type(entry.decoded.body) is RecordPayment
    ]
    if not payments:
        return
    # Allow one round for each successive transfer, and a final round for the last recipient's person.
    for _ in range(limits.PASSED_ON_FOLLOWED + 1):
        needs = _needs_of_transfers(state, payments)
        if not (needs.registrations or needs.people):
            return
        merge(state, entries, await ledger.load(state.partition, needs))


def _needs_of_transfers(state: PartitionState, payments: Sequence[Envelope]) -> RequiredKeys:
    """Return the registrations and people that received transferred tickets and are not loaded yet."""
    needs = RequiredKeys()
    for envelope in payments:
        event = state.events.get(envelope.event)
        registration = None if event is None else event.registrations.get(envelope.body.registration)  # type: ignore[union-attr] # it is a payment
        if event is None or registration is None:
            continue
        for registration_id, recipient in transfer_recipients(event, registration):
            if recipient is None:
                needs.registrations.add(registration_id)
            elif not event.is_fully_loaded and recipient.person not in event.people:
                needs.people.add((envelope.event, recipient.person))
    return needs
