"""Reads and changes the epoch in etcd.

A term, the fencing token of a partition's owner, is (epoch, etcd revision). Operators raise the epoch after
restoring etcd, so that new terms are greater than all earlier ones.
"""

from __future__ import annotations

from veltrix.adapters.etcd.client import Entry, EtcdClient, changed_at, put, read
from veltrix.adapters.etcd.names import KeyNames
from veltrix.ports.errors import Mismatch, OutcomeUnknown, Rejected, TermsBehind
from veltrix.ports.ledger import Term


def parse_epoch(entry: Entry | None) -> int:
    """Parse the epoch from its entry. A missing key means epoch 1."""
    if entry is None:
        return 1
    try:
        return int(entry.value)
    except ValueError:
        raise Mismatch(
            f"etcd's key {entry.key} holds {entry.value[:40]!r}, which is not an epoch; write a whole number"
        ) from None


def newest_term(client: EtcdClient) -> Term:
    """Return an upper bound of all terms granted so far: the epoch and etcd's current revision."""
    entry, revision = client.get_with_revision(KeyNames(client.prefix).epoch)
    return Term(parse_epoch(entry), revision)


def verify_term(client: EtcdClient, term: Term) -> None:
    """Raise `TermsBehind` if etcd cannot have granted this term yet."""
    newest = newest_term(client)
    if term > newest:
        raise TermsBehind(
            "etcd was restored from an older snapshot, or replaced: the ledger has newer terms. Run: "
            f"veltrix cluster epoch raise --to {term.epoch + 1}"
        )


def raise_epoch(client: EtcdClient, to: int | None = None, ledger_epoch: int = 0) -> int:
    """Raise the epoch to `to`, or just above both etcd's and the ledger's, and return the new epoch.

    Raises `Rejected` if `to` is not greater than the current epoch.
    """
    key = KeyNames(client.prefix).epoch
    entry, _ = client.get_with_revision(key)
    current = parse_epoch(entry)
    new_epoch = max(current, ledger_epoch) + 1 if to is None else to
    if new_epoch <= current:
        raise Rejected(f"the epoch is {current} and can only be raised; give a greater number")
    _write(client, key, entry, str(new_epoch).encode())
    return new_epoch


def prepare_epoch(client: EtcdClient) -> bool:
    """Write the first epoch if there is none; returns whether it was written. Several processes may call it
    at the same time."""
    key = KeyNames(client.prefix).epoch
    entry, _ = client.get_with_revision(key)
    if entry is not None:
        return False
    return client.txn([changed_at(key, revision=0)], [put(key, b"1")]).succeeded


def _write(client: EtcdClient, key: str, entry: Entry | None, value: bytes) -> None:
    """Replace a key that has not changed since it was read. Reads it back if the outcome is unknown."""
    condition = changed_at(key, entry.mod_revision if entry is not None else 0)
    try:
        result = client.txn([condition], [put(key, value)], [read(key)])
    except OutcomeUnknown:
        current, _ = client.get_with_revision(key)
        if current is None or current.value != value:
            raise
        return
    if not result.succeeded:
        raise Rejected(f"{key} was changed at the same time; check its value, and try again")
