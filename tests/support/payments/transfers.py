"""Helpers for orders that are paid and refunded by bank transfer.

The default test ticket costs 2500 cents.
"""

from tests.support.platform import new_idempotency_key, order_body
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import Actor, BeginRefund, Envelope
from veltrix.domain.identifiers import command_id, partition_of

OWN_IBAN = "DE44500105175407324931"
"""The organizer's bank account."""
TRANSFER_PAYMENT = {
    "payment": {
        "at_door": True,
        "transfer": {"account_holder": "Acme", "iban": OWN_IBAN, "days": 10},
    }
}


async def order_by_transfer(platform, event, name, tickets=1):
    """Create a registration that is held until its bank transfer arrives."""
    registration = (await platform.register(event, order_body(name, tickets, payment="transfer"))).json()[
        "registration"
    ]
    assert (registration["status"], registration["payment"]["due_minor"]) == ("held", 2500 * tickets)
    return registration


async def begin_bank_refund(platform, registration_id, amount_minor):
    """Mark an amount as being refunded, as exporting a refund file for the bank does."""
    registration = await platform.ledger.registration(registration_id)
    payments = tuple(payment.id for payment in registration.account.payments)
    command = BeginRefund(
        registration.id,
        registration.person,
        refund="rfd_1",
        amount_minor=amount_minor,
        source=MoneySource.TRANSFER,
        reference="",
        payments=payments,
    )
    envelope = Envelope(
        command_id((new_idempotency_key(),)),
        "acme",
        registration.event,
        command,
        Actor.ORGANIZER,
        stamp_ms=platform.clock.now_ms(),
        fingerprint="",
    )
    # Append the command directly to the log, and wait up to 30 seconds for its decision.
    result = await platform.service.foundation.submitter.gateway.append_and_wait(
        envelope, partition_of(registration.event), 30, trace=""
    )
    assert result.decision.refusal is None, result.decision.detail
