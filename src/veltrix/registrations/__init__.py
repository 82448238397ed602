"""Registers people, and reads, changes, transfers, lists, exports and counts registrations."""
