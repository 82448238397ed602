"""Decides who owns an encryption key, and therefore what may destroy it.

The command log is immutable, so personal data in it is encrypted, and is deleted by destroying the key. A key
has one of three owners:

A person's keys are destroyed when the person is erased or their form answers expire. Records that must stay
readable are first re-encrypted by `features/privacy/key_rotation.py`.

An invoice's key protects its names and addresses. Only `features/invoices/retention.py` destroys it.

A command that was not accepted, such as an order for a full event, leaves "abandoned" keys, which the
background tasks in `relay.py` and `ticker.py` destroy. A key that also has another owner is not abandoned:
for example, a refused correction of an invoice names that invoice's key.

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
    loaded = await ledger.load(partition, RequiredKeys(registrations=registration_ids))
    stored = loaded.registrations.values()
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
    """Return whether the command's keys must be kept, because their use cannot be checked.

    If deciding a command raises an error, the command is set aside (quarantined), and its decision names no
    registration to look up. The keys may still be in use if the command issues an invoice, or if it repeats
    an earlier command, in which case the decision has no command id.
    """
    return not decision.subject and (decision.kind == KIND_OF[IssueInvoice] or not decision.command)
