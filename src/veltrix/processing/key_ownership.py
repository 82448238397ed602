"""Decides who owns an encryption key, and therefore what may destroy it.

* A person owns the keys of their data. Erasure and the retention period of answers destroy them. If the
  person stays, `organizers/privacy/key_rotation.py` first moves their records to their current key.
* An invoice owns the key of its names and addresses. Only `invoices/retention.py` destroys it.
* A command that was not accepted owns the keys that it names, unless they have one of those owners: an
  automatic correction reuses the key of its invoice. Such abandoned keys are destroyed by relay and ticker.

Keys of people and invoices are destroyed through an erasure command in the log, so `ops/vault_audit.py` can
distinguish a deleted key from a lost key.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.commands import KIND_OF, IssueInvoice
from veltrix.domain.identifiers import REGISTRATION, is_id, split_arrival
from veltrix.domain.orders.payloads import payloads_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.state import RequiredKeys
from veltrix.ports.ledger import Ledger


def registered_offset(registration: Registration) -> int:
    """Return the log offset at which a registration was made. Earlier erasures do not apply to it."""
    # An arrival number is (log generation, offset). Use the original, as a draw assigns a new one.
    return split_arrival(registration.undrawn_arrival)[1]


async def abandoned_keys(ledger: Ledger, partition: int, unaccepted: Sequence[Decision]) -> list[str]:
    """Return the ids of the keys that these unaccepted commands name and that no stored registration uses."""
    # A decision's `subject` is the id of the object that its command concerned.
    registration_ids = {decision.subject for decision in unaccepted if is_id(REGISTRATION, decision.subject)}
    stored = (
        await ledger.load(partition, RequiredKeys(registrations=registration_ids))
    ).registrations.values()
    in_use = {
        payload.key_id for registration in stored if registration for payload, _ in payloads_of(registration)
    }
    return [
        key_id
        for decision in unaccepted
        if not _has_unknown_owner(decision)
        for key_id in split_keys(decision.key_id)
        if key_id not in in_use
    ]


def _has_unknown_owner(decision: Decision) -> bool:
    """Return whether a quarantined record's keys may be in use, and must be left to retention and erasure.

    Such a record names no registration. Its keys may be in use if it issues an invoice, or if it repeats a
    decided command (it then has no command id).
    """
    return not decision.subject and (decision.kind == KIND_OF[IssueInvoice] or not decision.command)
