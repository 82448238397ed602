"""Finds every version of the encrypted personal data of some events, so that its keys can be destroyed.

The command log has all versions, and the ledger knows the offsets of an event's commands. If a part of the
log was lost, the only remaining copies are in the facts. Invoices are left out, because the law requires them
to be kept.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Collection, Iterator
from functools import partial
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.commands import IssueInvoice, Register
from veltrix.domain.orders.payloads import payloads_of
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.web.problems import Problem
from veltrix.ports.paging import read_pages
from veltrix.ports.registration import Ports


class StoredPayload(NamedTuple):
    """One version of a person's encrypted data."""

    event: str
    encrypted: EncryptedPayload
    person: str | None
    """The keyed hash of the person's e-mail address, if known."""
    is_guest: bool
    """Whether the data belongs to the attendee of a single ticket, and not to the order's contact."""


async def stored_payloads(
    ports: Ports, partition: int, events: Collection[str], offset: int, end: int
) -> AsyncIterator[list[StoredPayload]]:
    """Yield the payloads between two log offsets in batches. Raises `Problem` if some cannot be read now."""
    log_start, _ = await ports.log.bounds(partition)
    if offset < log_start and await ports.queries.log_ranges(partition, list(events), offset, log_start):
        async for payloads in _payloads_in_facts(ports, partition, events, log_start):
            yield payloads
    # A command that processing could not decode is stored under the empty event id. This process may be able
    # to decode it, so those offsets are read too.
    for offsets in await ports.queries.log_ranges(partition, [*events, ""], max(offset, log_start), end):
        async for payloads in _payloads_in_log(ports, partition, events, offsets.start, offsets.stop):
            yield payloads


async def _payloads_in_log(
    ports: Ports, partition: int, events: Collection[str], offset: int, end: int
) -> AsyncIterator[list[StoredPayload]]:
    mentions_event = re.compile("|".join(events).encode()).search
    while offset < end:
        batch_size = min(limits.READ_BATCH_MAX, end - offset)
        records = await ports.log.read(partition, offset, batch_size, limits.READ_WAIT_S)
        if not records:
            raise Problem("unavailable").retry_after(1)
        offset = records[-1].offset + 1
        for batch in small_batches([record.value for record in records if mentions_event(record.value)]):
            yield [
                payload
                for record in batch
                for payload in _payloads_in_record(record)
                if payload.event in events
            ]
            await asyncio.sleep(0)


def _payloads_in_record(record: bytes) -> Iterator[StoredPayload]:
    try:
        envelope = decode_command(record)
    except WireError:
        return
    if isinstance(envelope.body, Register):
        for guest in filter(None, envelope.body.guests or ()):
            yield StoredPayload(envelope.event, guest.payload, guest.person, is_guest=True)
    if envelope.payload is not None and not isinstance(envelope.body, IssueInvoice):
        yield StoredPayload(envelope.event, envelope.payload, envelope.person, is_guest=False)


async def _payloads_in_facts(
    ports: Ports, partition: int, events: Collection[str], end: int
) -> AsyncIterator[list[StoredPayload]]:
    """Yield each payload from the first fact that contains it, because that fact has its original owner."""
    seen_keys = set[str]()
    async for page in read_pages(
        partial(ports.queries.facts, partition), 0, lambda numbered_fact: numbered_fact.seq
    ):
        if page[0].offset >= end:
            return
        payloads = []
        for numbered_fact in page:
            registration = numbered_fact.fact.registration
            if registration is None or registration.event not in events or numbered_fact.offset >= end:
                continue
            for encrypted, person in payloads_of(registration):
                if person is not None and encrypted.key_id not in seen_keys:
                    seen_keys.add(encrypted.key_id)
                    is_guest = any(
                        ticket.payload is encrypted for ticket in registration.guests(with_ended=True)
                    )
                    payloads.append(StoredPayload(registration.event, encrypted, person, is_guest))
        yield payloads
