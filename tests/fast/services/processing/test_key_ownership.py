"""Tests that an encryption key is kept while stored data uses it, and that unused keys are destroyed.

Personal data in a command is an encrypted payload, usually under a new key in the vault. If the command is
refused or quarantined (set aside after an error), a sweep destroys that key. However, a command that corrects
an invoice reuses the stored invoice's key, so destroying it would make the invoice unreadable.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.invoices.business import (
    ADDRESS,
    SELLER,
    invoicing_platform,
)
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.processing.keys import erase, swept_keys, vault_audit, wait_for_relay
from veltrix.domain.commands import Actor, Envelope, IssueInvoice
from veltrix.domain.decider import refuse_record
from veltrix.domain.outcomes import Refusal
from veltrix.domain.state import PartitionState
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_command
from veltrix.services.processing.key_ownership import abandoned_keys

INVOICE_NUMBER_PREFIX = "PARTY-"
FAR_FUTURE_MS = 2**52
BOB = {"name": "Bob", "email": "bob@example.org"}
RECEIPTS = SELLER | {"receipts": True}
"""Invoice settings under which an order stores only a request (`invoice_wish`) until it is paid."""


async def refusal_of(platform, event, command, version=None):
    """Submit a system command, wait for the key cleanup that follows it, and return the reason for its
    refusal.
    """
    base = platform.service.foundation
    cached_event = await base.event_cache.latest(event)
    decided = await base.system_commands.submit_named(
        cached_event, command, "test", new_idempotency_key(), version
    )
    await wait_for_relay(platform, event)
    return decided.decision.refusal


async def order_with_invoice(platform, event):
    """Order with an invoice address and return the stored registration.

    A receipt is issued only on payment.
    """
    response = await platform.register(event, order_body("Ada", invoice=ADDRESS))
    return await platform.ledger.registration(response.json()["registration"]["id"])


async def transfer(platform, registration, **overrides):
    path = f"/v1/registrations/{registration}/transfer"
    assert (await platform.organizer.post(path, json={"contact": BOB, **overrides})).is_success


@pytest.mark.parametrize("details", [SELLER, RECEIPTS], ids=["issued", "requested"])
async def test_version_conflict_destroys_a_new_key_but_not_a_shared_one(details):
    """An automatic correction reuses the invoice's key, and a buyer's request has a new one."""
    async with invoicing_platform(details) as (platform, event):
        stored = await order_with_invoice(platform, event)
        shared = (stored.invoice_wish or stored.invoices[0]).payload
        [(new_key, _)] = await platform.vault.reserve(1)
        for payload in (shared, replace(shared, key_id=new_key)):
            command = IssueInvoice(stored.id, INVOICE_NUMBER_PREFIX, "en", payload)
            assert await refusal_of(platform, event, command, stored.version + 1) is Refusal.VERSION_CONFLICT
        assert await platform.vault.existing([shared.key_id, new_key]) == {shared.key_id}
        assert [key_id for _, key_id in await swept_keys(platform.ledger)] == [new_key]


async def test_the_sweep_keeps_the_key_of_a_correction_with_another_refusal():
    """A refused correction stays in the ledger, and each start sweeps it again."""
    async with invoicing_platform() as (platform, event):
        stored = await order_with_invoice(platform, event)
        await platform.organizer.post(f"/v1/registrations/{stored.id}/cancel")
        command = IssueInvoice(stored.id, INVOICE_NUMBER_PREFIX, "en", stored.invoices[0].payload)
        assert await refusal_of(platform, event, command) is Refusal.NOT_ACTIVE
        assert await swept_keys(platform.ledger) == []


async def test_a_quarantined_record_abandons_only_keys_that_cannot_be_in_use():
    """An invoice correction and a duplicate command both refer to keys that stored data uses."""
    async with invoicing_platform() as (platform, event):
        stored = await order_with_invoice(platform, event)
        register = decode_command(
            (await platform.log.read(partition=0, offset=stored.arrival, max_records=1, wait_s=0))[0].value
        )
        command = IssueInvoice(stored.id, INVOICE_NUMBER_PREFIX, "en", stored.invoices[0].payload)
        correction = Envelope(
            "cmd_" + "1" * 32, "acme", event, command, Actor.SYSTEM, stamp_ms=0, fingerprint=""
        )
        state = PartitionState(partition=0, generation=0)
        # Quarantine the order, its duplicate and the correction. Only the first has keys of its own.
        first, *others = (
            refuse_record(state, offset, Refusal.QUARANTINED, "", envelope).decision
            for offset, envelope in enumerate((register, register, correction))
        )
        assert await abandoned_keys(platform.ledger, 0, [first]) == [
            stored.payload.key_id,
            command.payload.key_id,
        ]
        assert await abandoned_keys(platform.ledger, 0, others) == []


@pytest.mark.parametrize(("erased", "is_kept"), [("bob", True), ("ada", False)])
async def test_a_requested_invoice_belongs_to_the_buyer_after_a_transfer(erased, is_kept):
    """The invoice address is erased with the buyer, not with the new holder."""
    async with invoicing_platform(RECEIPTS) as (platform, event):
        stored = await order_with_invoice(platform, event)
        await transfer(platform, stored.id)
        await erase(platform, event, f"{erased}@example.org")
        assert bool(await platform.vault.existing([stored.invoice_wish.payload.key_id])) is is_kept
        assert (await vault_audit(platform).run()).losses == []


async def run_retention(platform, event):
    """Go to the time when the only invoice key is due, and return whether it survives."""
    [record] = await platform.documents.due("invoice_key", FAR_FUTURE_MS, limit=9)
    ahead_ms = record.due_ms + 1 - wall_clock.now_ms()
    wall_clock.advance(ahead_ms)
    await platform.service.features.invoices.keys.work.run_round()
    wall_clock.advance(-ahead_ms)
    await wait_for_relay(platform, event)
    return bool(await platform.vault.existing([record.id]))


async def test_key_of_a_requested_invoice_is_kept_longer_for_a_postponed_event():
    async with invoicing_platform(RECEIPTS) as (platform, event):
        await order_with_invoice(platform, event)
        year = int((await platform.ledger.event(event)).event.spec.starts_local[:4]) + 2
        later = {"starts_at": f"{year}-05-01T19:00", "ends_at": f"{year}-05-01T22:00"}
        assert (await platform.organizer.patch(f"/v1/events/{event}", json=later)).is_success
        assert await run_retention(platform, event)
        assert not await run_retention(platform, event)


async def test_an_invoice_key_lasts_for_the_credit_note_of_a_transferred_ticket():
    """In the snapshot, rules 10 stored the credit note in the recipient's registration, a year later."""
    async with running_platform(snapshot="invoices/credit-note-of-recipient") as platform:
        await platform.wait_for_rules_adoption()
        event = platform.recorded["event"]
        assert await run_retention(platform, event)
        assert not await run_retention(platform, event)
