"""Encrypted records that are stored outside the ledger and the command log: the generic store, distributed
locks, and the record types that several features share."""
