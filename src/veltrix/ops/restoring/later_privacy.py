"""Finds the privacy requests made after a backup, so that `veltrix restore` can repeat them.

These are suppressions (addresses that must get no more mails), withdrawn consents and erasures. They are
found by comparing the restored data with the "later state", the surviving data that is newer than the backup.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from veltrix.domain.commands import ErasePerson
from veltrix.domain.events.event import Form
from veltrix.domain.orders.payloads import payload_of
from veltrix.features.messaging.lifted_suppressions import LiftedSuppressions
from veltrix.features.privacy.person_records import erased_addresses
from veltrix.features.registrations.consents import given_consents, withdraw_consent
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.restoring.comparison import Comparison, LaterChange, Origin
from veltrix.ops.restoring.later_erasures import LaterErasures
from veltrix.ops.restoring.later_state import surviving
from veltrix.ops.restoring.precautions import orders_of_all_events
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.ports.paging import read_pages
from veltrix.ports.queries import Filter

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession


async def later_suppressions(comparison: Comparison) -> AsyncIterator[LaterChange]:
    """Yield the new suppressions. Only those that an organizer entered can be skipped."""
    settings = comparison.session.foundation.notification.notification_settings
    for organizer in comparison.organizers:
        async for page in _suppression_pages(comparison, organizer):
            known = await settings.suppressed([(organizer, each.address) for each in page])
            for suppression in page:
                if suppression.category not in known.get((organizer, suppression.address), ()):
                    repeat = partial(comparison.session.features.mails.unsubscriptions.add, suppression)
                    text = f"suppress an address ({suppression.reason})"
                    origin = Origin(suppression.created_ms)
                    if suppression.reason is Reason.MANUAL:
                        yield comparison.removal(organizer, text, repeat, origin)
                    else:
                        yield LaterChange(organizer, text, repeat, origin)


async def _suppression_pages(comparison: Comparison, organizer: str) -> AsyncIterator[Sequence[Suppression]]:
    """Yield the later state's suppressions, and those that were lifted since the backup.

    A lifted unsubscription or complaint is applied again, because a thief may have lifted it.
    """
    read = partial(surviving(comparison.later.notification_settings).suppressions, organizer)
    async for page in read_pages(read, None, lambda each: (each.address, each.category)):
        yield page
    foundation = comparison.session.foundation
    restored, later = (
        LiftedSuppressions(documents, foundation.signer, foundation.ports.entropy).records
        for documents in (foundation.ports.documents, surviving(comparison.later.documents))
    )
    async for record in later.scan(organizer):
        if await restored.get(organizer, record.id) is None:
            yield [record.value]


async def withdrawn_consents(comparison: Comparison) -> AsyncIterator[LaterChange]:
    ports = comparison.session.foundation.ports
    later_queries, later_vault = surviving(comparison.later.queries), surviving(comparison.later.vault)
    async for event, order in orders_of_all_events(ports.queries):
        if (later_order := await later_queries.registration(order.id)) is None:
            continue
        guest_tickets = [ticket.number for ticket in order.guests(with_ended=True)]
        for ticket in (None, *guest_tickets):  # None stands for the order's contact
            payload = payload_of(order, ticket).payload
            later_payload = payload_of(later_order, ticket).payload
            if payload == later_payload:
                continue
            (person,) = await decrypt_payloads(ports.vault, event.id, [payload])
            (later,) = await decrypt_payloads(later_vault, event.id, [later_payload])
            time = format_timestamp(later_order.changed_ms)
            if not (person and later):
                continue
            withdrawal_times = _withdrawals(person, later, event.spec.form, order.changed_ms, time)
            if withdrawal_times:
                text = f"withdraw the consent to {', '.join(withdrawal_times)} in {order.id}"
                repeat = partial(_withdraw, comparison.session, order.id, ticket, person, withdrawal_times)
                yield LaterChange(event.organizer, text, repeat)


def _withdrawals(
    person: Person, later: Person, form: Form, since_ms: int, default_time: str
) -> dict[str, str]:
    """Return the time of each withdrawal, by consent.

    If the ticket has a new holder, a consent that is merely absent does not count as withdrawn.
    """
    recorded = {consent.key: consent.withdrawn for consent in later.consents if consent.withdrawn}
    # A consent that was given anew was withdrawn in between, and a thief may have given it.
    known_times = {consent.time for consent in person.consents}
    renewed = {
        consent.key
        for consent in later.consents
        if consent.time not in known_times and (parse_instant(consent.time or "") or 0) > since_ms
    }
    uninterrupted = given_consents(later, form) - renewed
    ended = given_consents(person, form) - uninterrupted
    is_same_holder = later.email == person.email
    return {
        key: recorded.get(key, default_time) for key in sorted(ended) if key in recorded or is_same_holder
    }


async def _withdraw(
    session: RestoreSession,
    order_id: str,
    ticket: int | None,
    person: Person,
    withdrawal_times: dict[str, str],
) -> None:
    for key, time in withdrawal_times.items():
        withdraw_consent(person, key, time)
    # Earlier steps of the restore may have changed the order's version.
    if order := await session.foundation.ports.queries.registration(order_id):
        await session.features.mails.news_consents.save_withdrawal(order, person, ticket)


async def erased_people(comparison: Comparison) -> AsyncIterator[LaterChange]:
    erasures, queries = LaterErasures(comparison.session), comparison.session.foundation.ports.queries
    for record in surviving(comparison.later.read_erasures)():
        envelope = decode_command(record)
        assert isinstance(envelope.body, ErasePerson), "only erasures are read"
        view = await queries.event(envelope.event)
        orders = await queries.registrations(
            Filter(envelope.event, person=envelope.body.person), after=-1, limit=1
        )
        who = f"a person of order {orders[0].id}" if orders else "a person"
        text = f"erase {who} in {view.event.spec.slug if view else envelope.event}"
        origin = comparison.origin_of_command(envelope, "erasePerson")
        yield comparison.removal(envelope.organizer, text, partial(erasures.repeat, envelope), origin)


async def erased_records(comparison: Comparison) -> AsyncIterator[LaterChange]:
    """Yield the erasures for a whole organization, whose records are in no event's log."""
    from veltrix.services.registration.wiring.personal_data import person_records  # loads all features

    foundation = comparison.session.foundation
    records = person_records(foundation, comparison.session.features)
    restored, later = (
        erased_addresses(documents, foundation.signer, foundation.ports.entropy)
        for documents in (foundation.ports.documents, surviving(comparison.later.documents))
    )
    for organizer in comparison.organizers:
        async for erasure in later.scan(organizer):
            if await restored.get(organizer, erasure.id) is None:
                repeat = partial(records.erase, organizer, erasure.value, erasure.id)
                origin = Origin(erasure.document.created_ms)
                yield comparison.removal(organizer, "erase the records of a person", repeat, origin)
