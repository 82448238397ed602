"""Encrypted documents beside the ledger: the store, locks, and records that several features share."""
