"""Validation of an event and of changes to it."""
